//! Server reflection: clients ask for the list of services and for their descriptors.

use std::{sync::Arc, time::Duration};

use futures::{Stream, stream};
use http::StatusCode;
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use prost::Message;
use stead_schemas::protobuf::{self, health};

use super::{framing, status};
use crate::{
    entity::{Ingress, translation},
    problem::Problem,
    server::Phase,
};

/// Both versions have the same messages.
pub const PATHS: [&str; 2] = [
    "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
    "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo",
];
const REQUEST_BYTES_MAX: usize = 1 << 10;
/// A stream without requests ends after this time. Clients then open another one.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Message)]
struct ReflectionRequest {
    #[prost(string, optional, tag = "3")]
    file_by_filename: Option<String>,
    #[prost(string, optional, tag = "4")]
    file_containing_symbol: Option<String>,
    #[prost(string, optional, tag = "7")]
    list_services: Option<String>,
}

#[derive(Message)]
struct ReflectionResponse {
    #[prost(bytes = "vec", tag = "2")]
    original_request: Vec<u8>,
    #[prost(message, optional, tag = "4")]
    files: Option<MessageList>,
    #[prost(message, optional, tag = "6")]
    services: Option<MessageList>,
    #[prost(message, optional, tag = "7")]
    error: Option<ErrorResponse>,
}

#[derive(Message)]
struct MessageList {
    #[prost(bytes = "vec", repeated, tag = "1")]
    encoded: Vec<Vec<u8>>,
}

#[derive(Message)]
struct ServiceResponse {
    #[prost(string, tag = "1")]
    name: String,
}

#[derive(Message)]
struct ErrorResponse {
    #[prost(int32, tag = "1")]
    code: i32,
    #[prost(string, tag = "2")]
    message: String,
}

/// Responds to each request in a body.
pub fn serve(
    ingress: Arc<Ingress>,
    body: Incoming,
) -> impl Stream<Item = Result<Vec<u8>, Problem>> {
    stream::try_unfold((ingress, body, Vec::new()), async |(ingress, mut body, mut buffer)| {
        let mut phase = ingress.phase.clone();
        let request = tokio::select! {
            request = read_request(&mut body, &mut buffer) => request?,
            () = async { drop(phase.wait_for(|phase| *phase != Phase::Serving).await) } => None,
            () = tokio::time::sleep(IDLE_TIMEOUT) => None,
        };
        let response = request.map(|request| respond(&ingress, request)).transpose()?;
        Ok(response.map(|response| (response, (ingress, body, buffer))))
    })
}

async fn read_request(
    body: &mut Incoming,
    buffer: &mut Vec<u8>,
) -> Result<Option<Vec<u8>>, Problem> {
    loop {
        if let Some((message, rest)) = framing::split_message(buffer)? {
            let message = message.to_vec();
            *buffer = rest.to_vec();
            return Ok(Some(message));
        }
        if buffer.len() > REQUEST_BYTES_MAX {
            return Err(framing::malformed(format_args!("it exceeds {REQUEST_BYTES_MAX} bytes")));
        }
        let Some(frame) = body.frame().await else { return Ok(None) };
        buffer.extend(frame.map_err(framing::malformed)?.into_data().unwrap_or_default());
    }
}

fn respond(ingress: &Ingress, original_request: Vec<u8>) -> Result<Vec<u8>, Problem> {
    let request =
        ReflectionRequest::decode(original_request.as_slice()).map_err(framing::malformed)?;
    let mut response = ReflectionResponse { original_request, ..Default::default() };
    if request.list_services.is_some() {
        let table = ingress.type_table.get(ingress.service.types());
        let services = table
            .type_names
            .iter()
            .map(|name| protobuf::service_name(name))
            .chain([health::SERVICE.into()])
            .map(|name| ServiceResponse { name }.encode_to_vec());
        response.services = Some(MessageList { encoded: services.collect() });
    } else {
        match files(
            ingress,
            &request.file_by_filename.or(request.file_containing_symbol).unwrap_or_default(),
        ) {
            Ok(encoded) => response.files = Some(MessageList { encoded }),
            Err(problem) => {
                response.error = Some(ErrorResponse {
                    code: status::code(&problem) as i32,
                    message: problem.to_string(),
                })
            }
        }
    }
    Ok(response.encode_to_vec())
}

/// The file with this name or symbol, and the files that it imports.
fn files(ingress: &Ingress, name: &str) -> Result<Vec<Vec<u8>>, Problem> {
    if name == protobuf::STRUCT_FILE || name.starts_with("google.protobuf.") {
        return Ok(vec![protobuf::struct_file()]);
    }
    if name == health::FILE || name.starts_with(health::PACKAGE) {
        return Ok(vec![health::file()]);
    }
    let unknown =
        || Problem::new(StatusCode::NOT_FOUND, "unknown-symbol", "there is no such file or symbol");
    let entity_type =
        translation::find_type(ingress, &protobuf::entity_type_of(name).ok_or_else(unknown)?)?;
    Ok(vec![entity_type.grpc_service()?.file.clone(), protobuf::struct_file()])
}
