//! A connection for SQL, whose requests have a time limit.

use futures::FutureExt as _;
use postgres_protocol::escape::escape_identifier;
use tokio_postgres::{
    Client, Row,
    types::{FromSql, ToSql},
};
use tokio_util::task::AbortOnDropHandle;

use super::server::Server;
use crate::error::{Error, Result};

/// The parameters of a statement.
pub type Parameters<'a> = &'a [&'a (dyn ToSql + Sync)];

/// Makes connectors create shared objects in turn: `if not exists` alone fails in a race.
pub const CREATION_LOCK: &str = "select pg_advisory_xact_lock(hashtext('stead-connect'))";

/// A connection. Dropping it closes the socket, also in the middle of a request.
pub struct Database {
    pub client: Client,
    pub server: Server,
    _socket_task: AbortOnDropHandle<()>,
}

impl Database {
    /// Connects and logs in.
    pub async fn connect(server: &Server) -> Result<Self> {
        // Without the box, the compiler can't prove that the callers' futures are `Send`.
        let login = server.login.connect_raw(server.socket().await?, server.tls()).boxed();
        let (client, connection) =
            server.in_time(login).await?.map_err(|error| server.failure(&error))?;
        let label = server.to_string();
        let socket_task = tokio::spawn(async move {
            // Requests only learn that the connection is closed.
            if let Some(cause) = connection.await.err().as_ref().and_then(|e| e.as_db_error()) {
                tracing::warn!("{label} has closed the connection: {}", cause.message());
            }
        });
        let _socket_task = AbortOnDropHandle::new(socket_task);
        Ok(Self { client, server: server.clone(), _socket_task })
    }

    /// Waits for a request of the client.
    pub async fn wait<T>(
        &self,
        request: impl Future<Output = Result<T, tokio_postgres::Error>>,
    ) -> Result<T> {
        self.server.in_time(request).await?.map_err(|error| self.server.failure(&error))
    }

    /// Runs statements without parameters. Outside a transaction, they form one.
    pub async fn run(&self, sql: &str) -> Result<()> {
        self.wait(self.client.batch_execute(sql)).await
    }

    /// Runs a statement that returns at most one row.
    pub async fn row(&self, sql: &str, parameters: Parameters<'_>) -> Result<Option<Row>> {
        self.wait(self.client.query_opt(sql, parameters)).await
    }

    /// Runs a statement that returns one value.
    pub async fn value<T>(&self, sql: &str, parameters: Parameters<'_>) -> Result<T>
    where
        T: for<'a> FromSql<'a>,
    {
        field(&self.wait(self.client.query_one(sql, parameters)).await?, 0)
    }

    /// The quoted name of one of the connector's own tables.
    pub fn state_table(&self, name: &str) -> String {
        format!("{}.{}", escape_identifier(&self.server.state_schema), escape_identifier(name))
    }

    /// Whether the table with this quoted name exists.
    pub async fn has_table(&self, table: &str) -> Result<bool> {
        self.value("select to_regclass($1) is not null", &[&table]).await
    }

    /// Creates one of the connector's own tables, and its schema. Needs no privilege for what exists.
    pub async fn create_state_table(&self, table: &str, columns: &str) -> Result<()> {
        if self.has_table(table).await? {
            return Ok(());
        }
        let schema = escape_identifier(&self.server.state_schema);
        let mut sql = format!("{CREATION_LOCK};");
        if self.value("select to_regnamespace($1) is null", &[&schema]).await? {
            sql += &format!("create schema if not exists {schema};");
        }
        sql += &format!("create table if not exists {table} ({columns})");
        self.run(&sql).await.map_err(|error| {
            let user = escape_identifier(self.server.login.get_user().unwrap_or_default());
            error.hint(format!(
                "the connector keeps its position in {table}; an administrator can run \
                 `create schema {schema} authorization {user}`"
            ))
        })
    }
}

/// A column of a row.
pub fn field<'a, T: FromSql<'a>>(row: &'a Row, index: usize) -> Result<T> {
    row.try_get(index).map_err(|error| {
        Error::fatal(format!("PostgreSQL has returned a row of an unexpected form: {error}"))
    })
}
