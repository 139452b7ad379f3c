//! Opens the connections of a source. All have the same settings, so that the copy and the stream write values alike.

use super::replication::Replication;
use crate::{
    error::Result,
    systems::postgres::{database::Database, server::Server},
};

/// Opens a connection for SQL.
pub async fn database(server: &Server) -> Result<Database> {
    let database = Database::connect(server).await?;
    database.run(&settings(server)).await?;
    Ok(database)
}

/// Opens a connection for replication. The server closes it if the connector is silent, which frees the slot.
pub async fn replication(server: &Server) -> Result<Replication> {
    let mut replication = Replication::connect(server).await?;
    let timeout_ms = server.timeout.as_millis();
    let timeouts =
        format!("set wal_sender_timeout = {timeout_ms}; set idle_session_timeout = {timeout_ms}");
    replication.query(&format!("{}; {timeouts}", settings(server))).await?;
    Ok(replication)
}

/// Without `row_security`, a policy makes the copy fail. With it, the copy would lack rows that the stream has.
/// TCP keep-alives stop a firewall from dropping a connection that waits for the first copy.
fn settings(server: &Server) -> String {
    let timeout_ms = server.timeout.as_millis();
    format!(
        "set datestyle = iso; set timezone = 'UTC'; set intervalstyle = iso_8601; \
         set extra_float_digits = 3; set bytea_output = hex; set row_security = off; \
         set synchronous_commit = on; set default_transaction_isolation = 'read committed'; \
         set tcp_keepalives_idle = 30; set statement_timeout = 0; set lock_timeout = {}; \
         set idle_in_transaction_session_timeout = {timeout_ms}",
        timeout_ms * 3 / 4
    )
}
