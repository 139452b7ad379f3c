//! Views: tables that follow the events of entities.

use bytes::Bytes;
use futures::{future::BoxFuture, stream::BoxStream};
use serde::{Deserialize, Serialize};
use stead_model::{Address, EntityType, SequenceNumber, ViewName};
use utoipa::ToSchema;

/// Deploys views, and queries this node's copies.
pub trait ViewService {
    /// Deploys a view: `sql` is the content of its file. Returns the view's version once it is stored. Each
    /// node then builds it, and replaces an earlier version when the new one has read all events.
    fn deploy_view(
        &self,
        name: ViewName,
        sql: String,
    ) -> BoxFuture<'_, Result<SequenceNumber, ViewError>>;

    /// Deletes a view.
    fn delete_view(&self, name: ViewName) -> BoxFuture<'_, Result<(), ViewError>>;

    /// Returns the status of the views on this node, by name.
    fn views(&self) -> Vec<ViewStatus>;

    /// Returns how many entities this node's copy of a view ignores.
    fn ignored_entities(&self, name: &ViewName) -> u64;

    /// Returns the types whose events a view has, or will have in its next version.
    fn view_sources(&self, name: &ViewName) -> Result<Vec<EntityType>, ViewError>;

    /// Queries this node's copy of a view. Returns the rows as a JSON array of objects. They include all events
    /// that the entities in `after` have now.
    fn query_view(
        &self,
        name: ViewName,
        query: ViewQuery,
        after: Vec<Address>,
    ) -> BoxFuture<'_, Result<Vec<u8>, ViewError>>;

    /// Follows a query of this node's copy of a view.
    fn follow_view(&self, query: LiveQuery) -> BoxFuture<'_, Result<LiveRows, ViewError>>;
}

/// A node's copy of a view.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub struct ViewStatus {
    /// The name.
    #[schema(value_type = String)]
    pub name: ViewName,
    /// The version that is queried, or will be once it is built. It grows with each deployment.
    #[schema(value_type = u64)]
    pub version: SequenceNumber,
    /// Whether the view can be queried.
    pub state: ViewState,
    /// The newer version that is being built, and will replace this one.
    #[schema(value_type = Option<u64>)]
    pub next_version: Option<SequenceNumber>,
    /// The queries, each with the parameters that its callers must give: `above?least=LEAST`.
    pub queries: Vec<String>,
    /// The events that the newest version applies, each as `TYPE/EVENT`.
    #[serde(default)]
    pub source_events: Vec<String>,
    /// The fields that the newest version reads.
    #[serde(default)]
    pub source_fields: Vec<SourceField>,
    /// Whether the newest version also applies the events that are stored under other names of its events.
    #[serde(default)]
    pub follows_aliases: bool,
    /// What the newest version does otherwise than its author probably expects.
    #[serde(default)]
    pub warnings: Vec<String>,
    /// How many events the copy has applied.
    pub events: u64,
    /// How many entities the view ignores, because one of their events could not be applied.
    pub failed_entities: u64,
    /// An event that could not be applied, or why the copy makes no progress.
    pub problem: Option<String>,
}

/// A field that a statement of a view reads.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SourceField {
    /// The events for which the statement runs, each as `TYPE/EVENT`.
    pub events: Vec<String>,
    /// The field's name, or a path such as `address.city`.
    pub path: String,
    /// The line on which the statement begins.
    pub line: u64,
}

/// Whether a copy of a view can be queried.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ViewState {
    /// The copy is still reading earlier events.
    Building,
    /// The copy follows the events as they are committed.
    Ready,
}

/// A query of a view.
#[derive(Debug, Clone, PartialEq)]
pub enum ViewQuery {
    /// A query that the view defines, with its arguments as text.
    Named {
        /// The name of the query.
        name: String,
        /// The arguments by name.
        arguments: Vec<(String, String)>,
    },
    /// Any statement that only reads.
    Sql {
        /// The statement.
        sql: String,
        /// The values of its parameters by name, without the colon.
        parameters: Vec<(String, ViewParameter)>,
    },
}

/// A query that a view defines, and that clients follow.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct LiveQuery {
    /// The view.
    pub view: ViewName,
    /// The name of the query.
    pub name: String,
    /// The arguments by name.
    pub arguments: Vec<(String, String)>,
}

/// The rows of a live query as a JSON array of objects: the latest result, and another one after each change. A slow
/// reader skips results. An error is the last item.
pub type LiveRows = BoxStream<'static, Result<Bytes, ViewError>>;

/// The value of a parameter in a query.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum ViewParameter {
    /// `null`.
    Null,
    /// `true` and `false`, which are 1 and 0 in SQL.
    Boolean(bool),
    /// A whole number.
    Integer(i64),
    /// Any other number.
    Real(f64),
    /// A text.
    Text(String),
}

/// Why a view was not changed or not queried.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum ViewError {
    /// The SQL file is not a valid view.
    #[error("line {line}: {reason}")]
    Definition {
        /// The line, from 1.
        line: u64,
        /// What is wrong.
        reason: String,
    },
    /// There is no such view.
    #[error("there is no view {name}")]
    UnknownView {
        /// The name.
        name: ViewName,
        /// The existing views.
        known: Vec<String>,
    },
    /// The view has no such query.
    #[error("the view has no query {name:?}")]
    UnknownQuery {
        /// The name.
        name: String,
        /// The existing queries.
        known: Vec<String>,
    },
    /// The statement or an argument is wrong.
    #[error("{0}")]
    Query(String),
    /// The view's file is too large.
    #[error("{0}")]
    FileTooLarge(String),
    /// The result has too many rows or bytes.
    #[error("{0}")]
    ResultTooLarge(String),
    /// The query was stopped.
    #[error("the query took longer than {0} ms")]
    TimeLimit(u64),
    /// Too many queries are running.
    #[error("too many queries of views are running on this node")]
    Busy,
    /// The view has not read all earlier events yet.
    #[error("the view is still being built on this node; it has applied {events} events")]
    Building {
        /// The events that were applied.
        events: u64,
    },
    /// A limit on views is reached.
    #[error("{0}")]
    Limit(String),
    /// The view could not be changed or read. The reason says whether it may have changed.
    #[error("{0}")]
    Unavailable(String),
}
