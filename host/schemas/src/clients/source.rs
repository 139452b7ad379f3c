//! The source file of a client.

use heck::ToUpperCamelCase as _;

use crate::{Endpoint, Interface, Object, names::Names};

/// The parts of a client that depend on the type.
#[derive(Default)]
pub struct Source {
    pub declarations: String,
    pub methods: String,
    names: Names,
    objects: Vec<(Object, String)>,
}

impl Source {
    /// The name of an object's type. Equal objects share a type; `declare` returns the declaration of a new one.
    pub fn object_type(
        &mut self,
        object: &Object,
        name: &str,
        declare: impl FnOnce(&mut Self, &str) -> String,
    ) -> String {
        if let Some((_, name)) = self.objects.iter().find(|(known, _)| known == object) {
            return name.clone();
        }
        let name = self.names.upper_camel(name);
        let declaration = declare(self, &name);
        self.declarations += &declaration;
        self.objects.push((object.clone(), name.clone()));
        name
    }

    /// Fills a template.
    pub fn finish(self, template: &str, interface: Interface<'_>) -> String {
        let class = format!("{}Client", interface.name().to_upper_camel_case());
        let template = template.replace("{{name}}", interface.name()).replace("{{Client}}", &class);
        // Texts of the guest may look like placeholders, so they are not searched.
        let (head, rest) = template.split_once("{{declarations}}").expect("a placeholder");
        let (middle, tail) = rest.split_once("{{methods}}").expect("a placeholder");
        [head, &self.declarations, middle, &self.methods, tail].concat()
    }
}

/// The summary on one line. Characters that control a terminal, or the direction of text, are escaped.
pub fn summary(endpoint: Endpoint<'_>) -> String {
    let visible = |c: char| match c {
        '\t'..='\r' | '\u{2028}' | '\u{2029}' => " ".into(),
        '\0'..='\x1f' | '\x7f'..='\u{9f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => {
            c.escape_unicode().to_string()
        }
        _ => c.to_string(),
    };
    endpoint.operation.summary.chars().map(visible).collect()
}

/// A string literal of JavaScript or Python.
pub fn quote(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}
