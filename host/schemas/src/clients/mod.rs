//! Generates typed HTTP clients. Each language has a template with the code that all types share.

mod python;
mod rust;
mod source;
mod typescript;

pub use python::python;
pub use rust::rust;
pub use typescript::typescript;

#[cfg(test)]
mod tests {
    use stead_model::{Description, Manifest, Operation};

    use super::*;
    use crate::Interface;

    #[test]
    fn summaries_keep_their_text_and_end_no_comment() {
        let operation = Operation {
            name: "total".into(),
            summary: "a * b, \"c\" \\d */ \"\"\"\n\u{1b}\u{202e} \"e\"".into(),
            request_type: String::new(),
            request_schema: None,
            reply_type: String::new(),
            reply_schema: None,
        };
        let description = Description { queries: vec![operation], ..Description::default() };
        let manifest = Manifest::new("cart".parse().expect("a name"));
        let interface = Interface { manifest: &manifest, description: &description };
        for (source, expected) in [
            (rust(interface), r#"/// a * b, "c" \d */ """ \u{1b}\u{202e} "e""#),
            (typescript(interface), r#"/** a * b, "c" \d *\/ """ \u{1b}\u{202e} "e" */"#),
            (python(interface), r#""""a * b, "c" \\d */ \"\"" \\u{1b}\\u{202e} "e\"""""#),
        ] {
            assert!(source.lines().any(|line| line.trim() == expected), "{expected}\n{source}");
        }
    }
}
