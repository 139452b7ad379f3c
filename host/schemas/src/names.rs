//! Identifiers for generated code.

use std::collections::BTreeSet;

use heck::{ToLowerCamelCase as _, ToSnakeCase as _, ToUpperCamelCase as _};

/// The identifiers of one scope. Any text gives a valid identifier that is new in the scope.
#[derive(Default)]
pub struct Names(BTreeSet<String>);

impl Names {
    /// A scope in which these words are taken.
    pub fn with_reserved(words: &str) -> Self {
        Self(words.split_whitespace().map(key).collect())
    }

    pub fn upper_camel(&mut self, text: &str) -> String {
        self.add(words(text).to_upper_camel_case())
    }

    pub fn lower_camel(&mut self, text: &str) -> String {
        self.add(words(text).to_lower_camel_case())
    }

    pub fn snake(&mut self, text: &str) -> String {
        self.add(words(text).to_snake_case())
    }

    fn add(&mut self, name: String) -> String {
        let (mut unique, mut number) = (name.clone(), 1);
        while !self.0.insert(key(&unique)) {
            // After the second name, skip ahead, so that many equal names don't take quadratic time.
            number = if number == 1 { 2 } else { self.0.len().max(number + 1) };
            unique = format!("{name}{number}");
        }
        unique
    }
}

/// Protocol Buffers forbid fields whose names differ only in underscores.
fn key(name: &str) -> String {
    name.replace('_', "")
}

fn words(text: &str) -> String {
    let words: String =
        text.chars().take(200).map(|c| if c.is_ascii_alphanumeric() { c } else { ' ' }).collect();
    match words.trim_start().starts_with(char::is_alphabetic) {
        true => words,
        false => format!("x {words}"),
    }
}
