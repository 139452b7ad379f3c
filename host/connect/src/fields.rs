//! The key `fields`: builds a JSON object from fields, attributes and constants.

use serde::{Deserialize, Deserializer};

use crate::{
    format::Unusable,
    json::{self, Document},
    template::{Attribute, Template},
};

/// The members of an object, by name.
#[derive(Debug, Clone)]
pub struct Fields<A>(Vec<Field<A>>);

#[derive(Debug, Clone)]
struct Field<A> {
    name: String,
    /// The JSON of the name.
    quoted_name: String,
    value: FieldValue<A>,
}

#[derive(Debug, Clone)]
enum FieldValue<A> {
    /// The JSON of a constant.
    Constant(String),
    /// A text with at least one placeholder.
    Template(Template<A>),
    /// An array. A missing item becomes `null`.
    Array(Vec<Self>),
    /// An object. A missing member is left out.
    Object(Fields<A>),
}

impl<A: Attribute> Fields<A> {
    /// The JSON of the object.
    pub fn render(
        &self,
        owner: &A::Owner<'_>,
        document: Option<&Document<'_>>,
    ) -> Result<String, Unusable> {
        let mut out = String::with_capacity(128);
        out.push('{');
        for field in &self.0 {
            let start = out.len();
            out.extend([if start > 1 { "," } else { "" }, &field.quoted_name, ":"]);
            if !field.value.append(owner, document, &mut out)? {
                out.truncate(start);
            }
        }
        out.push('}');
        Ok(out)
    }

    /// The name of each member, and whether its value is always a string.
    pub fn names(&self) -> impl Iterator<Item = (&str, bool)> {
        self.0.iter().map(|field| {
            let is_text = match &field.value {
                FieldValue::Constant(json) => json.starts_with('"'),
                FieldValue::Template(template) => template.is_text(),
                FieldValue::Array(_) | FieldValue::Object(_) => false,
            };
            (field.name.as_str(), is_text)
        })
    }

    /// All templates, also nested ones.
    pub fn templates(&self) -> Vec<&Template<A>> {
        self.0.iter().flat_map(|field| field.value.templates()).collect()
    }

    /// Whether a placeholder needs the data.
    pub fn has_fields(&self) -> bool {
        self.templates().into_iter().any(Template::has_fields)
    }

    fn from_toml<E: serde::de::Error>(table: toml::Table) -> Result<Self, E> {
        let fields = table.into_iter().map(|(name, value)| {
            let value = FieldValue::from_toml::<E>(value)?;
            Ok(Field { quoted_name: json::quote(&name), name, value })
        });
        fields.collect::<Result<_, E>>().map(Self)
    }
}

impl<A: Attribute> FieldValue<A> {
    /// Appends the JSON. Returns false if the value is missing.
    fn append(
        &self,
        owner: &A::Owner<'_>,
        document: Option<&Document<'_>>,
        out: &mut String,
    ) -> Result<bool, Unusable> {
        match self {
            Self::Constant(json) => out.push_str(json),
            Self::Template(template) => match template.render_json(owner, document)? {
                Some(json) => out.push_str(&json),
                None => return Ok(false),
            },
            Self::Object(fields) => out.push_str(&fields.render(owner, document)?),
            Self::Array(items) => {
                out.push('[');
                for (index, item) in items.iter().enumerate() {
                    out.push_str(if index > 0 { "," } else { "" });
                    if !item.append(owner, document, out)? {
                        out.push_str("null");
                    }
                }
                out.push(']');
            }
        }
        Ok(true)
    }

    fn templates(&self) -> Vec<&Template<A>> {
        match self {
            Self::Constant(_) => Vec::new(),
            Self::Template(template) => vec![template],
            Self::Array(items) => items.iter().flat_map(Self::templates).collect(),
            Self::Object(fields) => fields.templates(),
        }
    }

    fn from_toml<E: serde::de::Error>(value: toml::Value) -> Result<Self, E> {
        Ok(match value {
            toml::Value::String(text) => {
                let template: Template<A> = text.parse().map_err(E::custom)?;
                match template.as_literal() {
                    Some(text) => Self::Constant(json::quote(text)),
                    None => Self::Template(template),
                }
            }
            toml::Value::Integer(number) => Self::Constant(number.to_string()),
            toml::Value::Float(number) => {
                let number = serde_json::Number::from_f64(number);
                Self::Constant(
                    number.ok_or_else(|| E::custom("JSON has no nan or inf"))?.to_string(),
                )
            }
            toml::Value::Boolean(value) => Self::Constant(value.to_string()),
            toml::Value::Datetime(time) => Self::Constant(json::quote(&time.to_string())),
            toml::Value::Array(items) => {
                Self::Array(items.into_iter().map(Self::from_toml).collect::<Result<_, E>>()?)
            }
            toml::Value::Table(table) => Self::Object(Fields::from_toml::<E>(table)?),
        })
    }
}

impl<'de, A: Attribute> Deserialize<'de> for Fields<A> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::from_toml(toml::Table::deserialize(deserializer)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::event::{Event, EventAttribute};

    fn render(fields: &str) -> Result<String, Unusable> {
        let data =
            r#"{"n": 98765432109876543210.10, "s": "a\"b", "d": "12", "z": null, "id": "007"}"#;
        let event = Event::example("order/7", 3, "placed", data);
        let fields: Fields<EventAttribute> = toml::from_str(fields).expect("fields");
        fields.render(&event, Some(&event.document()?))
    }

    #[test]
    fn fields_keep_their_types_and_digits() {
        for (fields, json) in [
            (r#"a = "{n}""#, r#"{"a":98765432109876543210.10}"#),
            (r#"a = "{n|text}""#, r#"{"a":"98765432109876543210.10"}"#),
            (r#"a = "{d|number}""#, r#"{"a":12}"#),
            (r#"a = "{z|number}""#, r#"{"a":null}"#),
            (r#"a = "{@id}: {s}""#, r#"{"a":"7: a\"b"}"#),
            ("a = '{none}'\nb = '{@sequence}'\nc = '{none}'", r#"{"b":3}"#),
            ("a = { b = ['{none}', 1.5, true, 'x'] }", r#"{"a":{"b":[null,1.5,true,"x"]}}"#),
        ] {
            assert_eq!(render(fields).as_deref(), Ok(json));
        }
    }

    #[test]
    fn text_that_is_no_number_is_not_cast() {
        assert_eq!(render("a = '{id|number}'"), Err(Unusable("{id} is not a number".into())));
    }
}
