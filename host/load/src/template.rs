//! Request bodies with placeholders.

/// A request body with placeholders: `{{number}}` is the number of the request, from 0,
/// `{{entity}}` the number of the entity, and `{{random}}` a random number.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Template {
    parts: Vec<Part>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Part {
    Text(Vec<u8>),
    Number,
    Random,
    Entity,
}

const PLACEHOLDERS: [(&str, Part); 3] =
    [("{{number}}", Part::Number), ("{{random}}", Part::Random), ("{{entity}}", Part::Entity)];

impl Template {
    /// Parses a template. Other double braces stay as they are: they occur in JSON.
    pub fn new(text: &str) -> Self {
        let mut parts = Vec::new();
        let mut literal = String::new();
        let mut rest = text;
        while let Some(c) = rest.chars().next() {
            if let Some((placeholder, part)) =
                PLACEHOLDERS.iter().find(|(placeholder, _)| rest.starts_with(placeholder))
            {
                if !literal.is_empty() {
                    parts.push(Part::Text(std::mem::take(&mut literal).into_bytes()));
                }
                parts.push(part.clone());
                rest = rest.get(placeholder.len()..).unwrap_or_default();
            } else {
                literal.push(c);
                rest = rest.get(c.len_utf8()..).unwrap_or_default();
            }
        }
        if !literal.is_empty() {
            parts.push(Part::Text(literal.into_bytes()));
        }
        Self { parts }
    }

    /// Writes the body of one request.
    pub fn write(&self, output: &mut Vec<u8>, number: u64, entity: u64) {
        use std::io::Write as _;
        for part in &self.parts {
            // Writing to a vector never fails.
            let _ = match part {
                Part::Text(text) => output.write_all(text),
                Part::Number => write!(output, "{number}"),
                // JSON numbers are exact up to 2^53.
                Part::Random => write!(output, "{}", rand::random_range(..1_u64 << 53)),
                Part::Entity => write!(output, "{entity}"),
            };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn placeholders_are_replaced_and_other_braces_kept() {
        let template = Template::new(r#"{"a":{"n":{{number}},"e":"é{{entity}}"}}"#);
        let mut text = Vec::new();
        template.write(&mut text, 7, 42);
        assert_eq!(String::from_utf8(text).expect("text"), r#"{"a":{"n":7,"e":"é42"}}"#);
    }

    #[test]
    fn random_placeholder_gives_different_numbers() {
        let template = Template::new("{{random}}");
        let draw = || {
            let mut text = Vec::new();
            template.write(&mut text, 0, 0);
            String::from_utf8(text).expect("text").parse::<u64>().expect("a number")
        };
        assert_ne!([draw(), draw(), draw()], [draw(), draw(), draw()]);
    }
}
