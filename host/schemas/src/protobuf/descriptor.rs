//! Derives the descriptors of messages from shapes.

use std::collections::BTreeSet;

use heck::ToUpperCamelCase as _;
use prost_reflect::prost_types::{
    DescriptorProto, FieldDescriptorProto, MessageOptions, OneofDescriptorProto,
    field_descriptor_proto::{Label, Type},
};

use crate::{Content, Object, Shape, names::Names};

/// The numbers of fields. They are above the reserved range, and their tags have at most four bytes.
const NUMBERS: std::ops::Range<u64> = 20_000..1 << 25;

/// The number of the field with this name in JSON. Changing this function breaks all generated clients.
pub fn field_number(name: &str) -> u32 {
    let hash = xxhash_rust::xxh3::xxh3_64(name.as_bytes());
    u32::try_from(NUMBERS.start + hash % (NUMBERS.end - NUMBERS.start)).expect("below 2^25")
}

/// The message of a request or response.
pub fn envelope(full_name: &str, fields: &[(&str, &Content)]) -> DescriptorProto {
    let mut builder = MessageBuilder::new(full_name);
    for (name, content) in fields {
        match content {
            Content::Empty => {}
            Content::Json(shape) => builder.add(name, shape),
            Content::Bytes(_) => {
                builder.message.field.push(named(name, field_number(name), scalar(Type::Bytes)))
            }
        }
    }
    builder.message
}

struct MessageBuilder<'a> {
    full_name: &'a str,
    message: DescriptorProto,
    names: Names,
}

impl<'a> MessageBuilder<'a> {
    fn new(full_name: &'a str) -> Self {
        let name = full_name.rsplit('.').next().map(str::to_owned);
        Self {
            full_name,
            message: DescriptorProto { name, ..Default::default() },
            names: Names::default(),
        }
    }

    fn add(&mut self, json_name: &str, shape: &Shape) {
        let name = self.names.snake(json_name);
        let repeated =
            |field| FieldDescriptorProto { label: Some(Label::Repeated.into()), ..field };
        let field = match shape.simplified() {
            Shape::List(item, _) => repeated(self.element(&name, item)),
            Shape::Map(value) => repeated(self.map_entry(&name, value)),
            shape => {
                // `optional` distinguishes a missing value from zero. It needs a `oneof` of its own.
                let oneof_index = i32::try_from(self.message.oneof_decl.len()).ok();
                self.message
                    .oneof_decl
                    .push(OneofDescriptorProto { name: Some(format!("_{name}")), options: None });
                FieldDescriptorProto {
                    proto3_optional: Some(true),
                    oneof_index,
                    ..self.element(&name, shape)
                }
            }
        };
        self.message.field.push(named(&name, field_number(json_name), field));
    }

    /// The type of a single value. `google.protobuf.Value` stands for what Protocol Buffers can't express.
    fn element(&mut self, field: &str, shape: &Shape) -> FieldDescriptorProto {
        match if shape.is_nullable() { &Shape::Any } else { shape.simplified() } {
            Shape::Boolean => scalar(Type::Bool),
            Shape::Integer(bounds) if bounds.min >= 0.0 => scalar(Type::Uint64),
            Shape::Integer(_) => scalar(Type::Int64),
            Shape::Number(_) => scalar(Type::Double),
            Shape::String(_) => scalar(Type::String),
            Shape::Object(object) if has_distinct_numbers(object) => {
                // Only the entries of maps end with `Entry`.
                let suffix = if field.ends_with("entry") { " value" } else { "" };
                let full_name = format!(
                    "{}.{}",
                    self.full_name,
                    self.names.upper_camel(&format!("{field}{suffix}"))
                );
                let mut nested = MessageBuilder::new(&full_name);
                object.fields.iter().for_each(|(name, field)| nested.add(name, &field.shape));
                self.message.nested_type.push(nested.message);
                message(full_name)
            }
            _ => message(".google.protobuf.Value".into()),
        }
    }

    fn map_entry(&mut self, field: &str, value: &Shape) -> FieldDescriptorProto {
        let name = format!("{}Entry", field.to_upper_camel_case());
        let entry = DescriptorProto {
            name: Some(name.clone()),
            field: vec![
                named("key", 1, scalar(Type::String)),
                named("value", 2, self.element(field, value)),
            ],
            options: Some(MessageOptions { map_entry: Some(true), ..Default::default() }),
            ..Default::default()
        };
        self.message.nested_type.push(entry);
        message(format!("{}.{name}", self.full_name))
    }
}

fn has_distinct_numbers(object: &Object) -> bool {
    object.fields.keys().map(|name| field_number(name)).collect::<BTreeSet<_>>().len()
        == object.fields.len()
}

pub(super) fn scalar(of: Type) -> FieldDescriptorProto {
    FieldDescriptorProto {
        r#type: Some(of.into()),
        label: Some(Label::Optional.into()),
        ..Default::default()
    }
}

fn message(full_name: String) -> FieldDescriptorProto {
    FieldDescriptorProto { type_name: Some(full_name), ..scalar(Type::Message) }
}

pub(super) fn named(name: &str, number: u32, field: FieldDescriptorProto) -> FieldDescriptorProto {
    FieldDescriptorProto { name: Some(name.into()), number: i32::try_from(number).ok(), ..field }
}
