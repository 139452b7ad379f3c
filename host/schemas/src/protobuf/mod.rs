//! The gRPC service of a type, and the conversion between its messages and JSON.
//!
//! The type `cart` has the service `stead.cart.Cart`. A request has the fields `id` and `argument`, and a response the
//! field `reply`. The number of a field is a hash of its name, so it is the same in every version and language.

mod descriptor;
pub mod health;
mod json;

use std::collections::BTreeMap;

use prost::Message as _;
use prost_reflect::{
    DescriptorError, DescriptorPool, DynamicMessage, MethodDescriptor,
    prost_types::{FileDescriptorProto, MethodDescriptorProto, ServiceDescriptorProto},
};

use self::descriptor::field_number;
use crate::{Content, Interface, Shape, names::Names};

/// What the names of all services begin with.
pub const PACKAGE_PREFIX: &str = "stead.";
/// The file that defines `google.protobuf.Value`.
pub const STRUCT_FILE: &str = "google/protobuf/struct.proto";

/// The largest request with a JSON argument. While a message is converted, it may take a hundred times its size.
const REQUEST_BYTES_MAX: usize = 256 << 10;

/// The service of a type.
pub struct GrpcService {
    /// The full name.
    pub name: String,
    /// The encoded descriptor of the service's file.
    pub file: Vec<u8>,
    /// The methods, by name.
    pub methods: BTreeMap<String, GrpcMethod>,
}

/// The method for a command or query.
pub struct GrpcMethod {
    /// The name of the command or query.
    pub operation: String,
    descriptor: MethodDescriptor,
    argument: Content,
    reply: Content,
}

/// Why a message or reply can't be converted.
#[derive(Debug, thiserror::Error)]
pub enum ConversionError {
    /// The bytes are not the expected message.
    #[error("{0}")]
    Message(#[from] prost::DecodeError),
    /// The reply is not JSON.
    #[error("{0}")]
    Json(#[from] serde_json::Error),
    /// A value doesn't have the type that its schema declares.
    #[error("the value of {0} does not fit its schema")]
    Mismatch(String),
    /// The request is too large to be converted.
    #[error("the request exceeds {REQUEST_BYTES_MAX} bytes; use HTTP for larger arguments")]
    TooLarge,
    /// JSON has no such number.
    #[error("a number is not finite")]
    NotFinite,
    /// A `google.protobuf.Value` has only doubles.
    #[error("the integer {0} would be rounded in a google.protobuf.Value; use HTTP for this call")]
    Inexact(serde_json::Number),
}

/// The full name of a type's service.
#[must_use]
pub fn service_name(entity_type: &str) -> String {
    format!("{}.{}", package(entity_type), Names::default().upper_camel(entity_type))
}

/// The type to which the full name of a symbol or file belongs.
#[must_use]
pub fn entity_type_of(name: &str) -> Option<String> {
    Some(name.strip_prefix(PACKAGE_PREFIX)?.split('.').next()?.replace('_', "-"))
}

/// The encoded descriptor of [`STRUCT_FILE`].
#[must_use]
pub fn struct_file() -> Vec<u8> {
    DescriptorPool::global()
        .get_file_by_name(STRUCT_FILE)
        .map(|file| file.encode_to_vec())
        .unwrap_or_default()
}

fn package(entity_type: &str) -> String {
    format!("{PACKAGE_PREFIX}{}", entity_type.replace('-', "_"))
}

impl GrpcService {
    /// Derives the service of a type.
    ///
    /// # Errors
    /// If the schemas lead to an invalid descriptor.
    pub fn new(interface: Interface<'_>) -> Result<Self, DescriptorError> {
        let (file, name) = (file(interface), service_name(interface.name()));
        let (encoded, mut pool) = (file.encode_to_vec(), DescriptorPool::global());
        pool.add_file_descriptor_proto(file)?;
        let service = pool.get_service_by_name(&name).expect("the file has the service");
        let methods = service.methods().zip(interface.endpoints()).map(|(descriptor, endpoint)| {
            let (operation, argument, reply) =
                (endpoint.operation.name.clone(), endpoint.argument(), endpoint.reply());
            (descriptor.name().to_owned(), GrpcMethod { operation, descriptor, argument, reply })
        });
        Ok(Self { methods: methods.collect(), name, file: encoded })
    }
}

fn file(interface: Interface<'_>) -> FileDescriptorProto {
    let package = package(interface.name());
    let (mut names, mut method_names, mut messages) =
        (Names::default(), Names::default(), Vec::new());
    let mut service = ServiceDescriptorProto {
        name: Some(names.upper_camel(interface.name())),
        ..Default::default()
    };
    let id = Content::Json(Shape::Literal(String::new()));
    for endpoint in interface.endpoints() {
        let operation = &endpoint.operation.name;
        let mut add = |role: &str, fields: &[(&str, &Content)]| {
            let full_name =
                format!(".{package}.{}", names.upper_camel(&format!("{operation} {role}")));
            messages.push(descriptor::envelope(&full_name, fields));
            Some(full_name)
        };
        service.method.push(MethodDescriptorProto {
            name: Some(method_names.upper_camel(operation)),
            input_type: add("request", &[("id", &id), ("argument", &endpoint.argument())]),
            output_type: add("response", &[("reply", &endpoint.reply())]),
            ..Default::default()
        });
    }
    FileDescriptorProto {
        name: Some(format!("{package}.proto")),
        package: Some(package),
        dependency: vec![STRUCT_FILE.into()],
        message_type: messages,
        service: vec![service],
        syntax: Some("proto3".into()),
        ..Default::default()
    }
}

impl GrpcMethod {
    /// Returns the entity's id and the argument of a request.
    ///
    /// # Errors
    /// If the message is malformed.
    pub fn decode_request(&self, message: &[u8]) -> Result<(String, Vec<u8>), ConversionError> {
        if message.len() > REQUEST_BYTES_MAX && !matches!(self.argument, Content::Bytes(_)) {
            return Err(ConversionError::TooLarge);
        }
        let request = DynamicMessage::decode(self.descriptor.input(), message)?;
        let field = |name| request.get_field_by_number(field_number(name));
        let id = field("id").and_then(|id| id.as_str().map(str::to_owned)).unwrap_or_default();
        let body = match (&self.argument, field("argument")) {
            (Content::Json(shape), _) => match json::get(&request, "argument", shape, true)? {
                Some(value) => serde_json::to_vec(&value)?,
                None => Vec::new(),
            },
            (_, value) => {
                value.and_then(|value| Some(value.as_bytes()?.to_vec())).unwrap_or_default()
            }
        };
        Ok((id, body))
    }

    /// Returns the response message with a reply.
    ///
    /// # Errors
    /// If the reply doesn't fit its schema.
    pub fn encode_response(&self, reply: &[u8]) -> Result<Vec<u8>, ConversionError> {
        let mut response = DynamicMessage::new(self.descriptor.output());
        match self.reply {
            Content::Json(_) if !reply.is_empty() => {
                json::set(&mut response, "reply", serde_json::from_slice(reply)?)?
            }
            Content::Bytes(_) => {
                response.set_field_by_number(
                    field_number("reply"),
                    prost_reflect::Value::Bytes(reply.to_vec().into()),
                );
            }
            Content::Json(_) | Content::Empty => {}
        }
        Ok(response.encode_to_vec())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use stead_model::{Description, Manifest, Operation};

    use super::*;

    fn service(schema: &Value) -> GrpcService {
        let operation = Operation {
            name: "put".into(),
            summary: String::new(),
            request_type: "application/json".into(),
            request_schema: Some(schema.to_string()),
            reply_type: String::new(),
            reply_schema: None,
        };
        let description = Description { commands: vec![operation], ..Description::default() };
        let manifest = Manifest::new("put-request".parse().expect("a name"));
        GrpcService::new(Interface { manifest: &manifest, description: &description })
            .expect("a valid descriptor")
    }

    /// A client that knows `written` sends the value to a version with the schema `read`.
    #[track_caller]
    fn check(written: &Value, read: &Value, value: &Value) {
        let mut request = DynamicMessage::new(service(written).methods["Put"].descriptor.input());
        json::set(&mut request, "argument", value.clone()).expect("the value fits");
        let (_, body) = service(read).methods["Put"]
            .decode_request(&request.encode_to_vec())
            .expect("a request");
        assert_eq!(serde_json::from_slice::<Value>(&body).expect("JSON"), *value);
    }

    #[test]
    fn values_survive_the_conversion() {
        let list = |items: Value| json!({"type": "array", "items": items});
        let (integer, map) = (json!({"type": "integer"}), json!({"type": "object"}));
        let odd_names = json!({"a-b": map, "a_b": map, "a b entry": {"type": "object", "properties": {}}, "1": integer, "": integer});
        for (schema, value) in [
            (integer.clone(), json!(i64::MIN)),
            (json!({"type": "integer", "minimum": 0}), json!(u64::MAX)),
            (json!({"type": "boolean"}), json!(false)),
            (list(integer.clone()), json!([])),
            (list(list(integer.clone())), json!([[1], []])),
            (list(json!({"type": ["string", "null"]})), json!(["a", null])),
            (json!({}), json!({"a": [1, 1.5, null, true]})),
            (
                json!({"type": "object", "properties": odd_names}),
                json!({"a-b": {"x": 1}, "a_b": {"y": 2}, "1": 0, "": 3}),
            ),
        ] {
            check(&schema, &schema, &value);
        }
    }

    #[test]
    fn untyped_value_refuses_to_round_an_integer() {
        let mut request =
            DynamicMessage::new(service(&json!({})).methods["Put"].descriptor.input());
        let mut set = |integer: u64| json::set(&mut request, "argument", json!({"a": [integer]}));
        assert!(set(1 << 63).is_ok());
        assert!(matches!(set((1 << 53) + 1), Err(ConversionError::Inexact(_))));
    }

    #[test]
    fn field_numbers_do_not_depend_on_other_fields() {
        let text = json!({"type": "string"});
        let old = json!({"type": "object", "properties": {"m": text, "z": text}});
        let new = json!({"type": "object", "properties": {"a": text, "b": text, "m": text}});
        check(&old, &new, &json!({"m": "kept"}));
        assert_eq!(field_number("id"), 9_598_403, "generated clients depend on the hash function");
    }
}
