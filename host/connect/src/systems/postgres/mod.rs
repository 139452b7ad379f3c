//! PostgreSQL: the changes of a table come in by logical replication, and events go out through SQL statements.

mod database;
mod server;
mod sink;
mod source;

pub use sink::PostgresSink;
pub use source::PostgresSource;
