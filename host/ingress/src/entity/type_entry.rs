//! A deployed type with its commands and queries, prepared for fast lookups.

use std::{
    collections::HashMap,
    sync::{Arc, OnceLock},
};

use bytes::Bytes;
use http::{HeaderValue, StatusCode};
use stead_api::DeployedType;
use stead_auth::CallerTokens;
use stead_model::{EntityType, Operation, is_json, media_type};
use stead_schemas::{Interface, protobuf::GrpcService};

use crate::{arguments::Fields, problem::Problem};

/// A deployed type.
pub struct TypeEntry {
    /// The deployment from which the entry was built.
    pub deployed: Arc<DeployedType>,
    /// The type's name.
    pub entity_type: EntityType,
    /// Set if callers need a token.
    pub tokens: Option<Arc<CallerTokens>>,
    /// Whether the type is a topic.
    pub is_topic: bool,
    operations: HashMap<Box<str>, Arc<OperationEntry>>,
    /// The names of the type's commands.
    pub commands: Vec<String>,
    /// The names of the type's queries.
    pub queries: Vec<String>,
    /// The OpenAPI document of this type, built on first use.
    pub openapi: OnceLock<Bytes>,
    grpc_service: OnceLock<Result<GrpcService, String>>,
}

/// A command or a query.
pub struct OperationEntry {
    /// Whether this is a command or a query.
    pub kind: OperationKind,
    /// The command's or query's name.
    pub name: Arc<str>,
    /// The media type of the argument; empty if there is none.
    pub request_type: Box<str>,
    /// Whether the argument is JSON.
    pub takes_json: bool,
    /// The content type of the reply, if the type declares one.
    pub reply_type: Option<HeaderValue>,
    /// Whether the reply is JSON.
    pub replies_json: bool,
    /// The fields of the argument.
    pub fields: Fields,
}

/// Distinguishes commands from queries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OperationKind {
    /// May record events; called with `POST`.
    Command,
    /// Records nothing; called with `GET`.
    Query,
}

impl TypeEntry {
    /// Builds the entry. This parses schemas, which is expensive.
    pub fn new(deployed: &Arc<DeployedType>, previous: Option<&Self>) -> Self {
        // Known keys are kept, because their issuer may be down at present.
        let tokens = deployed.manifest.authentication.as_ref().map(|settings| {
            let known = previous
                .and_then(|previous| previous.tokens.clone())
                .filter(|tokens| tokens.settings() == settings);
            known.unwrap_or_else(|| Arc::new(CallerTokens::new(settings.clone())))
        });
        let description = &deployed.description;
        let internal = &deployed.manifest.internal_commands;
        let is_public = |operation: &&Operation| !internal.contains(&operation.name);
        let names = |operations: &[Operation]| {
            let public = operations.iter().filter(is_public);
            public.map(|operation| operation.name.clone()).collect::<Vec<_>>()
        };
        let commands = description.commands.iter().filter(is_public);
        let commands = commands.map(|o| (OperationKind::Command, o));
        let queries = description.queries.iter().map(|o| (OperationKind::Query, o));
        let operations = commands.chain(queries).map(|(kind, operation)| {
            (operation.name.as_str().into(), Arc::new(OperationEntry::new(kind, operation)))
        });
        Self {
            entity_type: deployed.manifest.entity_type.clone(),
            tokens,
            is_topic: deployed.is_topic(),
            operations: operations.collect(),
            commands: names(&description.commands),
            queries: names(&description.queries),
            deployed: Arc::clone(deployed),
            openapi: OnceLock::new(),
            grpc_service: OnceLock::new(),
        }
    }

    /// What callers see of the type.
    pub fn interface(&self) -> Interface<'_> {
        Interface { manifest: &self.deployed.manifest, description: &self.deployed.description }
    }

    /// The type's gRPC service. The first call derives it.
    pub fn grpc_service(&self) -> Result<&GrpcService, Problem> {
        let derive = || {
            GrpcService::new(self.interface())
                .map_err(|error| format!("the type's schemas can't be expressed in gRPC: {error}"))
        };
        let service = self.grpc_service.get_or_init(derive).as_ref();
        service.map_err(|detail| {
            Problem::new(StatusCode::NOT_IMPLEMENTED, "unsupported-schema", detail)
        })
    }

    /// Finds a command or query by name. No name is both.
    pub fn operation(&self, name: &str) -> Option<&Arc<OperationEntry>> {
        self.operations.get(name)
    }
}

impl OperationEntry {
    fn new(kind: OperationKind, operation: &Operation) -> Self {
        let request_type = media_type(&operation.request_type);
        let reply_type = Some(operation.reply_type.as_str()).filter(|text| !text.is_empty());
        Self {
            kind,
            name: operation.name.as_str().into(),
            takes_json: is_json(&request_type),
            request_type,
            replies_json: reply_type.is_none_or(|text| is_json(&media_type(text))),
            reply_type: reply_type.and_then(|text| HeaderValue::from_str(text).ok()),
            fields: Fields::from_schema(operation.request_schema.as_deref()),
        }
    }
}
