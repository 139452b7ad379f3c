//! Clients in Rust.

use super::source::{Source, summary};
use crate::{Content, Interface, Object, Shape, names::Names};

/// Keywords, and the name of the constructor.
const RESERVED: &str = "abstract as async await become box break const continue crate do dyn else enum extern false final \
    fn for gen if impl in let loop macro match mod move mut new override priv pub ref return self static struct super trait \
    true try type typeof unsafe unsized use virtual where while yield";

/// A client in Rust, on `reqwest`.
#[must_use]
pub fn rust(interface: Interface<'_>) -> String {
    let (mut source, mut names) = (Source::default(), Names::with_reserved(RESERVED));
    for endpoint in interface.endpoints() {
        let name = &endpoint.operation.name;
        let (parameter, argument) = match endpoint.argument() {
            Content::Empty => (String::new(), "Argument::Bytes(Vec::new())"),
            Content::Bytes(_) => (", argument: Vec<u8>".into(), "Argument::Bytes(argument)"),
            Content::Json(shape) => (
                format!(
                    ", argument: &{}",
                    type_of(&mut source, &shape, &format!("{name} argument"))
                ),
                "Argument::Json(serde_json::to_string(argument)?)",
            ),
        };
        let (method, key_parameter, key) = match endpoint.is_command {
            true => ("POST", ", idempotency_key: Option<&str>", "idempotency_key"),
            false => ("GET", "", "None"),
        };
        let (reply, result) = match endpoint.reply() {
            Content::Empty => ("()".into(), "reply.map(drop)"),
            Content::Bytes(_) => ("Vec<u8>".into(), "reply"),
            Content::Json(shape) => (
                type_of(&mut source, &shape, &format!("{name} reply")),
                "Ok(serde_json::from_slice(&reply?)?)",
            ),
        };
        source.methods += &format!(
            "\n    /// {}\n    pub async fn {}(&self{parameter}{key_parameter}) -> Result<{reply}, Error> {{\n        \
             let reply = call(self, Method::{method}, {name:?}, {argument}, {key}).await;\n        {result}\n    }}\n",
            summary(endpoint),
            names.snake(name),
        );
    }
    source.finish(include_str!("rust.tmpl"), interface)
}

fn type_of(source: &mut Source, shape: &Shape, name: &str) -> String {
    let of = match shape.simplified() {
        Shape::Any | Shape::Null | Shape::Union(_) => return "serde_json::Value".into(),
        Shape::Boolean => "bool".into(),
        Shape::Integer(bounds) if bounds.min >= 0.0 => "u64".into(),
        Shape::Integer(_) => "i64".into(),
        Shape::Number(_) => "f64".into(),
        Shape::String(_) | Shape::Literal(_) => "String".into(),
        Shape::List(item, _) => format!("Vec<{}>", type_of(source, item, name)),
        Shape::Map(value) => {
            format!("std::collections::BTreeMap<String, {}>", type_of(source, value, name))
        }
        Shape::Object(object) => {
            source.object_type(object, name, |source, name| declare(source, object, name))
        }
    };
    if shape.is_nullable() { format!("Option<{of}>") } else { of }
}

fn declare(source: &mut Source, object: &Object, name: &str) -> String {
    let mut text = format!(
        "#[derive(Debug, Clone, Default, PartialEq, serde::Serialize, serde::Deserialize)]\npub struct {name} {{\n"
    );
    let mut names = Names::with_reserved(RESERVED);
    for (key, field) in &object.fields {
        let (identifier, nested) = (names.snake(key), format!("{name} {key}"));
        if identifier != *key {
            text += &format!("    #[serde(rename = {key:?})]\n");
        }
        let of = if field.is_required {
            type_of(source, &field.shape, &nested)
        } else {
            text += "    #[serde(skip_serializing_if = \"Option::is_none\")]\n";
            format!("Option<{}>", type_of(source, field.shape.simplified(), &nested))
        };
        text += &format!("    pub {identifier}: {of},\n");
    }
    text + "}\n\n"
}
