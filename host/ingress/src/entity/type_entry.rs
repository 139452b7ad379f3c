//! A deployed type with its commands and queries, prepared for fast lookups.

use std::{collections::HashMap, sync::Arc};

use http::HeaderValue;
use stead_api::DeployedType;
use stead_model::{EntityType, Operation};

use crate::arguments::Fields;

/// A deployed type.
pub struct TypeEntry {
    /// The deployment from which the entry was built.
    pub deployed: Arc<DeployedType>,
    /// The type's name.
    pub entity_type: EntityType,
    /// Whether the type is a topic.
    pub is_topic: bool,
    operations: HashMap<Box<str>, Arc<OperationEntry>>,
    /// The names of the type's commands.
    pub commands: Vec<String>,
    /// The names of the type's queries.
    pub queries: Vec<String>,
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
    pub fn new(deployed: &Arc<DeployedType>) -> Self {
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
            is_topic: deployed.is_topic(),
            operations: operations.collect(),
            commands: names(&description.commands),
            queries: names(&description.queries),
            deployed: Arc::clone(deployed),
        }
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
            reply_type: reply_type.and_then(|text| HeaderValue::from_str(text).ok()),
            fields: Fields::from_schema(operation.request_schema.as_deref()),
        }
    }
}

/// The media type of a `Content-Type`: in lower case and without parameters.
pub fn media_type(content_type: &str) -> Box<str> {
    let media_type = content_type.split(';').next().unwrap_or_default();
    media_type.trim().to_ascii_lowercase().into()
}

/// Whether a media type, as [`media_type`] returns it, is JSON.
pub fn is_json(media_type: &str) -> bool {
    media_type == "application/json" || media_type.ends_with("+json")
}
