//! Converts the fields of messages to JSON and back. Unlike in the standard mapping, all integers are JSON numbers.

use prost::Message as _;
use prost_reflect::{
    DynamicMessage, Kind, MapKey, ReflectMessage as _, Value as Proto,
    prost_types::{self, ListValue, Struct, value::Kind as Untyped},
};
use serde_json::{Map, Number, Value};

use super::{ConversionError, descriptor::field_number};
use crate::Shape;

const UNTYPED_VALUE: &str = "google.protobuf.Value";

/// The JSON of a field. `None` if the field is missing. A required list or map is empty instead.
pub fn get(
    message: &DynamicMessage,
    name: &str,
    shape: &Shape,
    is_required: bool,
) -> Result<Option<Value>, ConversionError> {
    let Some(field) = message.descriptor().get_field(field_number(name)) else { return Ok(None) };
    if message.has_field(&field) || (is_required && !field.supports_presence()) {
        return to_json(&message.get_field(&field), shape).map(Some);
    }
    Ok((is_required && shape.alternatives().contains(&Shape::Null)).then_some(Value::Null))
}

fn to_json(value: &Proto, shape: &Shape) -> Result<Value, ConversionError> {
    match (value, shape.simplified()) {
        (Proto::Bool(value), _) => Ok((*value).into()),
        (Proto::I64(value), _) => Ok((*value).into()),
        (Proto::U64(value), _) => Ok((*value).into()),
        (Proto::F64(value), _) => number(*value),
        (Proto::String(value), _) => Ok(value.as_str().into()),
        (Proto::List(items), Shape::List(item, _)) => {
            items.iter().map(|value| to_json(value, item)).collect()
        }
        (Proto::Map(entries), Shape::Map(item)) => entries
            .iter()
            .map(|(key, value)| Ok((key.as_str().unwrap_or_default(), to_json(value, item)?)))
            .collect(),
        (Proto::Message(message), _) if message.descriptor().full_name() == UNTYPED_VALUE => {
            from_untyped(message.transcode_to()?)
        }
        (Proto::Message(message), Shape::Object(object)) => {
            let mut members = Map::new();
            for (name, field) in &object.fields {
                members.extend(
                    get(message, name, &field.shape, field.is_required)?
                        .map(|value| (name.clone(), value)),
                );
            }
            Ok(members.into())
        }
        _ => Err(ConversionError::Mismatch("the argument".into())),
    }
}

/// Sets a field. `null` and fields that the schema lacks are left out.
pub fn set(message: &mut DynamicMessage, name: &str, value: Value) -> Result<(), ConversionError> {
    let Some(field) = message.descriptor().get_field(field_number(name)) else { return Ok(()) };
    let value = match (value, field.kind()) {
        (Value::Null, _) => return Ok(()),
        (Value::Array(items), kind) if field.is_list() => Proto::List(
            items.into_iter().map(|item| to_proto(item, &kind, name)).collect::<Result<_, _>>()?,
        ),
        (Value::Object(members), Kind::Message(entry)) if field.is_map() => {
            let kind = entry.map_entry_value_field().kind();
            let entry = |(key, value)| {
                to_proto(value, &kind, name).map(|value| (MapKey::String(key), value))
            };
            Proto::Map(members.into_iter().map(entry).collect::<Result<_, _>>()?)
        }
        _ if field.is_list() || field.is_map() => {
            return Err(ConversionError::Mismatch(name.into()));
        }
        (value, kind) => to_proto(value, &kind, name)?,
    };
    message.try_set_field(&field, value).map_err(|_| ConversionError::Mismatch(name.into()))
}

fn to_proto(value: Value, kind: &Kind, name: &str) -> Result<Proto, ConversionError> {
    let converted = match (kind, value) {
        (Kind::Bool, value) => value.as_bool().map(Proto::Bool),
        (Kind::Int64, value) => value.as_i64().map(Proto::I64),
        (Kind::Uint64, value) => value.as_u64().map(Proto::U64),
        (Kind::Double, value) => value.as_f64().map(Proto::F64),
        (Kind::String, Value::String(text)) => Some(Proto::String(text)),
        (Kind::Message(descriptor), value) if descriptor.full_name() == UNTYPED_VALUE => {
            Some(Proto::Message(DynamicMessage::decode(
                descriptor.clone(),
                to_untyped(value)?.encode_to_vec().as_slice(),
            )?))
        }
        (Kind::Message(descriptor), Value::Object(members)) => {
            let mut message = DynamicMessage::new(descriptor.clone());
            members.into_iter().try_for_each(|(name, value)| set(&mut message, &name, value))?;
            Some(Proto::Message(message))
        }
        _ => None,
    };
    converted.ok_or_else(|| ConversionError::Mismatch(name.into()))
}

/// A whole number is written without a fraction, so that guests can read it as an integer.
fn number(value: f64) -> Result<Value, ConversionError> {
    if value.fract() == 0.0 && value.abs() < 2_f64.powi(53) {
        return Ok((value as i64).into());
    }
    Number::from_f64(value).map(Value::Number).ok_or(ConversionError::NotFinite)
}

fn from_untyped(value: prost_types::Value) -> Result<Value, ConversionError> {
    match value.kind {
        None | Some(Untyped::NullValue(_)) => Ok(Value::Null),
        Some(Untyped::BoolValue(value)) => Ok(value.into()),
        Some(Untyped::NumberValue(value)) => number(value),
        Some(Untyped::StringValue(value)) => Ok(value.into()),
        Some(Untyped::ListValue(list)) => list.values.into_iter().map(from_untyped).collect(),
        Some(Untyped::StructValue(object)) => object
            .fields
            .into_iter()
            .map(|(name, value)| Ok((name, from_untyped(value)?)))
            .collect(),
    }
}

fn to_untyped(value: Value) -> Result<prost_types::Value, ConversionError> {
    let kind = match value {
        Value::Null => Untyped::NullValue(0),
        Value::Bool(value) => Untyped::BoolValue(value),
        Value::Number(value) => Untyped::NumberValue(double(value)?),
        Value::String(value) => Untyped::StringValue(value),
        Value::Array(items) => Untyped::ListValue(ListValue {
            values: items.into_iter().map(to_untyped).collect::<Result<_, _>>()?,
        }),
        Value::Object(members) => {
            let field = |(name, value)| to_untyped(value).map(|value| (name, value));
            Untyped::StructValue(Struct {
                fields: members.into_iter().map(field).collect::<Result<_, _>>()?,
            })
        }
    };
    Ok(prost_types::Value { kind: Some(kind) })
}

/// Refuses an integer that a double would round. JavaScript and Go write large doubles as integers, with the fewest digits.
fn double(number: Number) -> Result<f64, ConversionError> {
    let double = number.as_f64().ok_or(ConversionError::NotFinite)?;
    let is_exact =
        |integer: i128| double as i128 == integer || double.to_string() == integer.to_string();
    if number.as_i128().is_none_or(is_exact) {
        Ok(double)
    } else {
        Err(ConversionError::Inexact(number))
    }
}
