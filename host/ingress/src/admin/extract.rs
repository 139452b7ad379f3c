//! Extractors for path parameters, query strings and bodies.

use axum::extract::{FromRequestParts, Query, RawPathParams, Request};
use http::request::Parts;
use serde::de::DeserializeOwned;
use stead_api::{CallError, DeployError};
use stead_model::{Address, EntityId, EntityType, NodeId, ViewName};

use super::{AdminInner, AdminState};
use crate::{
    percent::{self, PercentError},
    problem::Problem,
    request_body::BufferedBody,
    service_errors,
};

/// The result of a handler.
pub type AdminResult<T> = Result<T, Problem>;

/// Bytes. Generators of clients skip a body without a schema.
#[derive(utoipa::ToSchema)]
#[schema(value_type = String, format = Binary)]
pub struct Binary(#[expect(dead_code, reason = "only the schema is used")] Vec<u8>);

/// `{type}` of the path.
pub struct PathType(pub EntityType);

/// `{type}` and `{id}` of the path.
pub struct PathAddress(pub Address);

/// `{node}` of the path: a node's id.
pub struct PathNode(pub NodeId);

/// `{view}` of the path.
pub struct PathView(pub ViewName);

/// The query string, parsed into a struct.
pub struct QueryParameters<T>(pub T);

impl<S: Send + Sync> FromRequestParts<S> for PathType {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        let text = path_parameter(parts, state, "type").await?;
        let malformed = |error: stead_model::AddressError| {
            Problem::bad_request("malformed-type", error.to_string())
        };
        EntityType::new(&text).map(Self).map_err(malformed)
    }
}

impl FromRequestParts<AdminState> for PathAddress {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &AdminState) -> Result<Self, Problem> {
        let PathType(entity_type) = PathType::from_request_parts(parts, state).await?;
        state.check_has_entities(&entity_type)?;
        let text = path_parameter(parts, state, "id").await?;
        let id = EntityId::new(&text)
            .map_err(|error| Problem::bad_request("malformed-id", error.to_string()))?;
        Ok(Self(Address::new(entity_type, id)))
    }
}

impl<S: Send + Sync> FromRequestParts<S> for PathNode {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        let text = path_parameter(parts, state, "node").await?;
        NodeId::parse(&text).map(Self).ok_or_else(|| {
            Problem::bad_request("malformed-node", "a node's id is 32 hexadecimal digits")
        })
    }
}

impl<S: Send + Sync> FromRequestParts<S> for PathView {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        let text = path_parameter(parts, state, "view").await?;
        let malformed = |error: stead_model::ViewNameError| {
            Problem::bad_request("malformed-view", error.to_string())
        };
        ViewName::new(&text).map(Self).map_err(malformed)
    }
}

impl<S: Send + Sync, T: DeserializeOwned> FromRequestParts<S> for QueryParameters<T> {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        match Query::try_from_uri(&parts.uri) {
            Ok(Query(value)) => Ok(Self(value)),
            Err(error) => Err(Problem::bad_request("malformed-argument", error.body_text())),
        }
    }
}

async fn path_parameter<S: Send + Sync>(
    parts: &mut Parts,
    state: &S,
    name: &str,
) -> Result<String, Problem> {
    // axum decodes parameters, but leaves malformed percent-encoding unchanged.
    let path = percent::decode(parts.uri.path());
    let malformed = |error: PercentError| {
        Problem::bad_request("malformed-path", format!("the path {}", error.reason()))
    };
    path.map_err(malformed)?;
    let parameters = RawPathParams::from_request_parts(parts, state).await;
    let parameters = parameters.map_err(|_| malformed(PercentError::Utf8))?;
    let found = parameters.iter().find(|(parameter, _)| *parameter == name);
    Ok(found.map(|(_, value)| value.to_owned()).unwrap_or_default())
}

/// Reads a body of at most `bytes_max` bytes.
pub async fn read_body(
    admin: &AdminInner,
    request: Request,
    bytes_max: usize,
) -> AdminResult<BufferedBody> {
    let (parts, body) = request.into_parts();
    admin.body_budget.read(&parts.headers, body, bytes_max).await
}

/// Parses a JSON body into a struct.
pub async fn read_json<T: DeserializeOwned>(
    admin: &AdminInner,
    request: Request,
) -> AdminResult<T> {
    let body = read_body(admin, request, admin.options.json_bytes_max).await?;
    crate::json::parse(&body.bytes).map_err(Problem::unparsable_body)
}

impl AdminInner {
    /// Refuses the name of a collection.
    pub fn check_has_entities(&self, name: &EntityType) -> AdminResult<()> {
        let types = self.service.types();
        match types.iter().any(|one| one.is_collection() && one.manifest.entity_type == *name) {
            true => Err(service_errors::no_entities_problem(name)),
            false => Ok(()),
        }
    }

    /// The problem for a failed call.
    pub fn call_problem(&self, error: CallError) -> Problem {
        service_errors::call_problem(error, &self.type_names())
    }

    /// The problem for a failed upload or deployment.
    pub fn deploy_problem(&self, error: DeployError) -> Problem {
        service_errors::deploy_problem(error, &self.type_names())
    }
}
