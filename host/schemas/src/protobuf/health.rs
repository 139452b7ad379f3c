//! The descriptor of gRPC's standard health service.

use prost::Message as _;
use prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, EnumValueDescriptorProto, FieldDescriptorProto,
    FileDescriptorProto, MethodDescriptorProto, ServiceDescriptorProto,
    field_descriptor_proto::Type,
};

use super::descriptor::{named, scalar};

/// The package of the service and its messages.
pub const PACKAGE: &str = "grpc.health.v1";
/// The full name of the service.
pub const SERVICE: &str = "grpc.health.v1.Health";
/// The name of the service's file.
pub const FILE: &str = "grpc/health/v1/health.proto";

/// The encoded descriptor of [`FILE`].
#[must_use]
pub fn file() -> Vec<u8> {
    let statuses = ["UNKNOWN", "SERVING", "NOT_SERVING", "SERVICE_UNKNOWN"].into_iter().zip(0..);
    let statuses = statuses.map(|(name, number)| EnumValueDescriptorProto {
        name: Some(name.into()),
        number: Some(number),
        options: None,
    });
    let status = FieldDescriptorProto {
        type_name: Some(format!(".{PACKAGE}.HealthCheckResponse.ServingStatus")),
        ..scalar(Type::Enum)
    };
    let request = DescriptorProto {
        name: Some("HealthCheckRequest".into()),
        field: vec![named("service", 1, scalar(Type::String))],
        ..Default::default()
    };
    let response = DescriptorProto {
        name: Some("HealthCheckResponse".into()),
        field: vec![named("status", 1, status)],
        enum_type: vec![EnumDescriptorProto {
            name: Some("ServingStatus".into()),
            value: statuses.collect(),
            ..Default::default()
        }],
        ..Default::default()
    };
    let method = |name: &str, is_stream| MethodDescriptorProto {
        name: Some(name.into()),
        input_type: Some(format!(".{PACKAGE}.HealthCheckRequest")),
        output_type: Some(format!(".{PACKAGE}.HealthCheckResponse")),
        server_streaming: Some(is_stream),
        ..Default::default()
    };
    let service = ServiceDescriptorProto {
        name: Some("Health".into()),
        method: vec![method("Check", false), method("Watch", true)],
        options: None,
    };
    FileDescriptorProto {
        name: Some(FILE.into()),
        package: Some(PACKAGE.into()),
        message_type: vec![request, response],
        service: vec![service],
        syntax: Some("proto3".into()),
        ..Default::default()
    }
    .encode_to_vec()
}
