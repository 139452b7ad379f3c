//! The part of a type that callers see.

use stead_model::{CrdtKind, Description, EventKind, Manifest, Operation, is_json, media_type};

use crate::Shape;

/// A version of a type.
#[derive(Debug, Clone, Copy)]
pub struct Interface<'a> {
    /// The manifest.
    pub manifest: &'a Manifest,
    /// The component's description.
    pub description: &'a Description,
}

/// A command or query.
#[derive(Debug, Clone, Copy)]
pub struct Endpoint<'a> {
    /// The description.
    pub operation: &'a Operation,
    /// Whether this is a command.
    pub is_command: bool,
}

/// What an argument, reply or event consists of.
#[derive(Debug, Clone, PartialEq)]
pub enum Content {
    /// Nothing.
    Empty,
    /// JSON.
    Json(Shape),
    /// Bytes of another media type.
    Bytes(Box<str>),
}

impl<'a> Interface<'a> {
    /// The name of the type.
    #[must_use]
    pub fn name(self) -> &'a str {
        self.manifest.entity_type.as_str()
    }

    /// Whether this is a collection with something that an update can `set`.
    #[must_use]
    pub fn takes_put(self) -> bool {
        self.manifest.collection.as_ref().is_some_and(|settings| {
            let mut kinds =
                settings.fields.values().chain(&settings.values).chain([&settings.kind]);
            kinds.any(|kind| {
                matches!(kind, CrdtKind::Flag | CrdtKind::Register | CrdtKind::MultiValueRegister)
            })
        })
    }

    /// The commands and queries that clients can call.
    pub fn endpoints(self) -> impl Iterator<Item = Endpoint<'a>> {
        self.all_endpoints().filter(move |endpoint| !self.is_internal(*endpoint))
    }

    pub(crate) fn all_endpoints(self) -> impl Iterator<Item = Endpoint<'a>> {
        let of = |operations: &'a [Operation], is_command| {
            operations.iter().map(move |operation| Endpoint { operation, is_command })
        };
        of(&self.description.commands, true).chain(of(&self.description.queries, false))
    }

    pub(crate) fn is_internal(self, endpoint: Endpoint<'_>) -> bool {
        self.manifest.internal_commands.contains(&endpoint.operation.name)
    }
}

impl Endpoint<'_> {
    /// The content of the argument.
    #[must_use]
    pub fn argument(self) -> Content {
        Content::new(&self.operation.request_type, self.operation.request_schema.as_deref())
    }

    /// The content of the reply.
    #[must_use]
    pub fn reply(self) -> Content {
        Content::new(&self.operation.reply_type, self.operation.reply_schema.as_deref())
    }
}

impl Content {
    pub(crate) fn new(content_type: &str, schema: Option<&str>) -> Self {
        match media_type(content_type) {
            media_type if media_type.is_empty() => Self::Empty,
            media_type if is_json(&media_type) => Self::Json(Shape::parse(schema)),
            media_type => Self::Bytes(media_type),
        }
    }

    pub(crate) fn of_event(kind: &EventKind) -> Self {
        Self::new(&kind.content_type, kind.schema.as_deref())
    }

    /// Whether an empty body is a valid argument.
    pub(crate) fn is_optional(&self) -> bool {
        match self {
            Self::Json(Shape::Object(object)) => {
                !object.fields.values().any(|field| field.is_required)
            }
            Self::Json(_) => false,
            Self::Empty | Self::Bytes(_) => true,
        }
    }
}
