//! Texts with placeholders for fields and attributes: `orders.{@event}.{customer.country}`.

use std::{borrow::Cow, fmt, str::FromStr};

use serde::{Deserialize, Deserializer, de::Error as _};
use serde_json::value::RawValue;

use crate::{
    format::Unusable,
    json::{self, Document, Path},
};

/// Appends a value to a text, in the form that the text's reader needs.
pub type Escape = fn(&str, &mut String);

/// Appends a value as it is.
pub fn verbatim(value: &str, out: &mut String) {
    out.push_str(value);
}

/// What `{@NAME}` can stand for.
pub trait Attribute: Sized {
    /// What has the attributes.
    type Owner<'a>;
    /// All attributes, for errors.
    const KNOWN: &'static str;

    /// Finds an attribute by its name without `@`.
    fn parse(name: &str) -> Option<Self>;

    /// The attribute's value, if the owner has it.
    fn value<'a>(&self, owner: &'a Self::Owner<'_>) -> Result<Option<Value<'a>>, Unusable>;
}

/// The value of a placeholder.
#[derive(Debug)]
pub enum Value<'a> {
    /// A text.
    Text(Cow<'a, str>),
    /// A whole number.
    Number(u64),
    /// Any JSON value.
    Json(&'a RawValue),
}

/// A text with placeholders. `{{` and `}}` stand for braces.
#[derive(Debug, Clone)]
pub struct Template<A> {
    text: String,
    parts: Vec<Part<A>>,
}

#[derive(Debug, Clone)]
enum Part<A> {
    Literal(String),
    Placeholder(Placeholder<A>),
}

#[derive(Debug, Clone)]
struct Placeholder<A> {
    /// The text between the braces, without the cast.
    name: String,
    origin: Origin<A>,
    cast: Option<Cast>,
}

#[derive(Debug, Clone)]
enum Origin<A> {
    Field(Path),
    Attribute(A),
}

/// The suffix `|text` or `|number`, which sets the JSON type of a mapped field.
#[derive(Debug, Clone, Copy)]
enum Cast {
    Text,
    Number,
}

/// The text is not a [`Template`].
#[derive(Debug, thiserror::Error)]
#[error("invalid template {text:?}: {reason}")]
pub struct InvalidTemplate {
    text: String,
    reason: String,
}

impl<A: Attribute> Template<A> {
    /// The text, if it has no placeholders.
    pub fn as_literal(&self) -> Option<&str> {
        match self.parts.as_slice() {
            [] => Some(""),
            [Part::Literal(text)] => Some(text),
            _ => None,
        }
    }

    /// Whether a placeholder needs the data.
    pub fn has_fields(&self) -> bool {
        self.field_names().next().is_some()
    }

    /// The members of the data that the placeholders use.
    pub fn field_names(&self) -> impl Iterator<Item = &str> {
        self.parts.iter().filter_map(|part| match part {
            Part::Placeholder(Placeholder { origin: Origin::Field(path), .. }) => path.first_step(),
            Part::Placeholder(_) | Part::Literal(_) => None,
        })
    }

    /// The attributes that the placeholders use.
    pub fn attributes(&self) -> impl Iterator<Item = &A> {
        self.parts.iter().filter_map(|part| match part {
            Part::Placeholder(Placeholder { origin: Origin::Attribute(it), .. }) => Some(it),
            Part::Placeholder(_) | Part::Literal(_) => None,
        })
    }

    /// Whether [`Self::render_json`] always gives a string.
    pub fn is_text(&self) -> bool {
        !matches!(self.parts.as_slice(), [Part::Placeholder(_)])
    }

    /// The text with `value` for each placeholder.
    pub fn with_placeholder(&self, value: &str) -> String {
        let parts = self.parts.iter().map(|part| match part {
            Part::Literal(text) => text,
            Part::Placeholder(_) => value,
        });
        parts.collect()
    }

    /// Fills in the placeholders. Each must have a string, a number or a boolean.
    pub fn render(
        &self,
        owner: &A::Owner<'_>,
        document: Option<&Document<'_>>,
        escape: Escape,
    ) -> Result<String, Unusable> {
        let mut out = String::new();
        for part in &self.parts {
            match part {
                Part::Literal(text) => out.push_str(text),
                Part::Placeholder(placeholder) => {
                    let value = placeholder.value(owner, document)?;
                    let value = value.ok_or_else(|| placeholder.unusable("is missing"))?;
                    escape(&placeholder.text(value)?, &mut out);
                }
            }
        }
        Ok(out)
    }

    /// The JSON of a mapped field. A lone placeholder keeps the type of its value, and may be missing.
    pub fn render_json<'a>(
        &self,
        owner: &'a A::Owner<'_>,
        document: Option<&Document<'a>>,
    ) -> Result<Option<Cow<'a, str>>, Unusable> {
        match self.parts.as_slice() {
            [Part::Placeholder(placeholder)] => {
                placeholder.value(owner, document)?.map(|value| placeholder.json(value)).transpose()
            }
            _ => Ok(Some(json::quote(&self.render(owner, document, verbatim)?).into())),
        }
    }
}

impl<A: Attribute> Placeholder<A> {
    /// Parses the text between the braces. The error is a reason.
    fn parse(text: &str) -> Result<Self, String> {
        let (name, cast) = match text.rsplit_once('|') {
            Some((name, "text")) => (name, Some(Cast::Text)),
            Some((name, "number")) => (name, Some(Cast::Number)),
            Some((name, _)) if !name.ends_with('\\') => {
                return Err("expected |text or |number".into());
            }
            _ => (text, None),
        };
        let origin = match name.strip_prefix('@') {
            Some(attribute) => Origin::Attribute(
                A::parse(attribute)
                    .ok_or_else(|| format!("unknown attribute {name}; known: {}", A::KNOWN))?,
            ),
            None => Origin::Field(name.parse::<Path>().map_err(|error| error.to_string())?),
        };
        Ok(Self { name: name.into(), origin, cast })
    }

    fn value<'a>(
        &self,
        owner: &'a A::Owner<'_>,
        document: Option<&Document<'a>>,
    ) -> Result<Option<Value<'a>>, Unusable> {
        match &self.origin {
            Origin::Field(path) => Ok(document.and_then(|it| it.get(path)).map(Value::Json)),
            Origin::Attribute(attribute) => attribute.value(owner),
        }
    }

    fn text<'a>(&self, value: Value<'a>) -> Result<Cow<'a, str>, Unusable> {
        match value {
            Value::Text(text) => Ok(text),
            Value::Number(number) => Ok(number.to_string().into()),
            Value::Json(value) if value.get() == "null" => Err(self.unusable("is null")),
            Value::Json(value) => json::text(value)
                .ok_or_else(|| self.unusable("is not a valid string, a number or a boolean")),
        }
    }

    fn json<'a>(&self, value: Value<'a>) -> Result<Cow<'a, str>, Unusable> {
        match (self.cast, value) {
            (cast, Value::Json(value)) if cast.is_none() || value.get() == "null" => {
                Ok(value.get().into())
            }
            (None, Value::Number(number)) => Ok(number.to_string().into()),
            (None | Some(Cast::Text), value) => Ok(json::quote(&self.text(value)?).into()),
            (Some(Cast::Number), value) => {
                let text = self.text(value)?;
                let is_number = text.starts_with(|c: char| c == '-' || c.is_ascii_digit())
                    && serde_json::from_str::<&RawValue>(&text).is_ok();
                if is_number { Ok(text) } else { Err(self.unusable("is not a number")) }
            }
        }
    }

    fn unusable(&self, predicate: &str) -> Unusable {
        Unusable(format!("{{{}}} {predicate}", self.name))
    }
}

impl<A: Attribute> FromStr for Template<A> {
    type Err = InvalidTemplate;

    fn from_str(text: &str) -> Result<Self, InvalidTemplate> {
        let invalid = |reason: String| InvalidTemplate { text: text.into(), reason };
        let (mut parts, mut rest) = (Vec::new(), text);
        while let Some(start) = rest.find(['{', '}']) {
            let (literal, tail) = rest.split_at(start);
            push_literal(&mut parts, literal);
            if let Some(after) = tail.strip_prefix("{{").or_else(|| tail.strip_prefix("}}")) {
                push_literal(&mut parts, tail.split_at(1).0);
                rest = after;
                continue;
            }
            let braces = tail.strip_prefix('{').and_then(|tail| tail.split_once('}'));
            let (inner, after) = braces
                .ok_or_else(|| invalid("a brace has no partner; write {{ or }} for one".into()))?;
            parts.push(Part::Placeholder(Placeholder::parse(inner).map_err(invalid)?));
            rest = after;
        }
        push_literal(&mut parts, rest);
        Ok(Self { text: text.into(), parts })
    }
}

fn push_literal<A>(parts: &mut Vec<Part<A>>, text: &str) {
    match parts.last_mut() {
        Some(Part::Literal(literal)) => literal.push_str(text),
        _ if text.is_empty() => {}
        _ => parts.push(Part::Literal(text.into())),
    }
}

impl<'de, A: Attribute> Deserialize<'de> for Template<A> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
    }
}

impl<A> fmt::Display for Template<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests {
    use crate::event::{Event, EventTemplate};

    fn render(template: &str) -> Result<String, String> {
        let event = Event::example("order/a.b", 3, "placed", r#"{"n": 1.50, "o": {}, "z": null}"#);
        let template = template.parse::<EventTemplate>().map_err(|error| error.to_string())?;
        let escape = |value: &str, out: &mut String| out.push_str(&value.replace('.', "_"));
        event.render(&template, escape).map_err(|error| error.0)
    }

    #[test]
    fn only_values_are_escaped() {
        let rendered = render("{@type}.{@id}.{@event}.{@sequence}.{{{n}}}");
        assert_eq!(rendered.as_deref(), Ok("order.a_b.placed.3.{1_50}"));
    }

    #[test]
    fn mistakes_are_named() {
        for (template, error) in [
            ("{x}", "{x} is missing"),
            ("{z}", "{z} is null"),
            ("{o}", "{o} is not a valid string"),
            ("{n", "no partner"),
            ("n}", "no partner"),
            ("{}", "invalid path"),
            ("{@key}", "unknown attribute @key; known: @type"),
            ("{n|int}", "expected |text or |number"),
        ] {
            assert!(render(template).is_err_and(|text| text.contains(error)), "{template}");
        }
    }
}
