//! The values of parameters. They travel as text, so the server parses them, and nothing is rounded on the way.

use std::{borrow::Cow, error::Error};

use bytes::BytesMut;
use serde_json::value::RawValue;
use tokio_postgres::types::{Format, IsNull, Kind, ToSql, Type, to_sql_checked};

use super::script::Parameter;
use crate::{event::Event, format::Unusable, json::Document};

/// PostgreSQL's limit.
const ARRAY_DIMENSIONS_MAX: usize = 6;

/// The text of a value, or null.
#[derive(Debug, PartialEq, Eq)]
pub struct Argument(pub Option<String>);

impl Argument {
    /// The value of a parameter to which the server has given this type. Fields need the event's `document`.
    pub fn new(
        parameter: &Parameter,
        of_type: &Type,
        event: &Event,
        document: Option<&Document<'_>>,
    ) -> Result<Self, Unusable> {
        let text = match parameter {
            Parameter::Entity => event.address.to_string(),
            Parameter::Id => event.address.id.as_str().to_owned(),
            Parameter::Event => event.name.clone(),
            Parameter::Sequence => event.sequence.get().to_string(),
            Parameter::Time => event.time.get().to_string(),
            Parameter::Data if event.data.is_empty() => "{}".into(),
            Parameter::Data => String::from_utf8(event.data.to_vec())
                .map_err(|_| Unusable("the event's data is not JSON".into()))?,
            Parameter::Field(name) => {
                let Some(value) = document.and_then(|document| document.member(name)) else {
                    return Ok(Self(None));
                };
                let text = text_of(value, of_type, 0)
                    .map_err(|error| Unusable(format!("the field `{name}` is invalid: {error}")))?;
                return Ok(Self(text.map(Cow::into_owned)));
            }
        };
        Ok(Self(Some(text)))
    }
}

fn text_of<'a>(
    value: &'a RawValue,
    of_type: &Type,
    depth: usize,
) -> serde_json::Result<Option<Cow<'a, str>>> {
    let json = value.get();
    Ok(Some(match of_type.kind() {
        _ if json == "null" => return Ok(None),
        Kind::Domain(base) => return text_of(value, base, depth),
        _ if matches!(*of_type, Type::JSON | Type::JSONB) => json.into(),
        Kind::Array(element) if json.starts_with('[') => array_text(json, element, depth)?.into(),
        _ if json.starts_with('"') => serde_json::from_str::<String>(json)?.into(),
        _ => json.into(),
    }))
}

fn array_text(json: &str, element: &Type, depth: usize) -> serde_json::Result<String> {
    let nests = depth < ARRAY_DIMENSIONS_MAX && !matches!(*element, Type::JSON | Type::JSONB);
    let item_text = |item: &RawValue| {
        if nests && item.get().starts_with('[') {
            return array_text(item.get(), element, depth + 1);
        }
        let quote =
            |text: Cow<'_, str>| format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""));
        Ok(text_of(item, element, depth + 1)?.map_or("NULL".into(), quote))
    };
    let items: Vec<&RawValue> = serde_json::from_str(json)?;
    let items = items.into_iter().map(item_text).collect::<serde_json::Result<Vec<_>>>()?;
    Ok(format!("{{{}}}", items.join(",")))
}

impl ToSql for Argument {
    fn to_sql(&self, _: &Type, out: &mut BytesMut) -> Result<IsNull, Box<dyn Error + Sync + Send>> {
        let Some(text) = &self.0 else { return Ok(IsNull::Yes) };
        out.extend_from_slice(text.as_bytes());
        Ok(IsNull::No)
    }

    fn accepts(_: &Type) -> bool {
        true
    }

    fn encode_format(&self, _: &Type) -> Format {
        Format::Text
    }

    to_sql_checked!();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_values_become_the_text_of_their_type() {
        let cases = [
            ("18446744073709551615.10", Type::NUMERIC, Some("18446744073709551615.10")),
            (r#""it's \"a\"""#, Type::TEXT, Some(r#"it's "a""#)),
            (r#""a""#, Type::JSONB, Some(r#""a""#)),
            ("null", Type::JSONB, None),
            (
                r#"[["a\"\\",null],["NULL",1]]"#,
                Type::TEXT_ARRAY,
                Some(r#"{{"a\"\\",NULL},{"NULL","1"}}"#),
            ),
            ("[[1]]", Type::JSONB_ARRAY, Some(r#"{"[1]"}"#)),
        ];
        for (json, of_type, expected) in cases {
            let text = text_of(serde_json::from_str(json).unwrap(), &of_type, 0).unwrap();
            assert_eq!(text.as_deref(), expected);
        }
    }
}
