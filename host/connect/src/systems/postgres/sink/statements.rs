//! The prepared statements for events, and their pipelined execution.

use futures::{FutureExt as _, future::maybe_done};
use tokio_postgres::error::DbError;

use super::{
    argument::Argument,
    script::{self, Parameter, Section, Statement},
};
use crate::{
    error::{Error, ErrorKind, Result},
    event::Event,
    format::Unusable,
    systems::postgres::database::Database,
};

/// The statements of all sections, prepared on one connection.
pub struct Statements(Vec<Prepared>);

struct Prepared {
    events: Vec<(String, String)>,
    source: Statement,
    handle: tokio_postgres::Statement,
}

/// An event that the database can't take.
pub struct Refusal {
    /// The event's place among those that were applied together.
    pub index: usize,
    pub reason: Unusable,
}

impl Statements {
    /// Prepares the statements, and finds what would fail for every event.
    pub async fn prepare(database: &Database, sections: Vec<Section>) -> Result<Self> {
        let mut all = Vec::new();
        for Section { events, statements } in sections {
            for source in statements {
                let handle = prepare(database, &source).await.map_err(|e| at_line(e, &source))?;
                all.push(Prepared { events: events.clone(), source, handle });
            }
        }
        Ok(Self(all))
    }

    /// Whether any statement runs for the event.
    pub fn handles(&self, event: &Event) -> bool {
        self.0.iter().any(|statement| statement.handles(event))
    }

    /// Fails if a parameter would have another type now. A value may fit a widened column, but not its old type.
    pub async fn verify_types(&self, database: &Database) -> Result<()> {
        for Prepared { source, handle, .. } in &self.0 {
            let current = database.wait(database.client.prepare(&source.sql)).await?;
            if current.params() != handle.params() {
                return Err(at_line(database.server.lost("a column has changed its type"), source));
            }
        }
        Ok(())
    }

    /// Runs the statements of the events, up to the first refusal. After a refusal, the caller must roll back.
    pub async fn apply(&self, database: &Database, events: &[Event]) -> Result<Option<Refusal>> {
        let mut requests = Vec::new();
        let mut unusable = None;
        for (index, event) in events.iter().enumerate() {
            let calls = match self.calls(event) {
                Ok(calls) => calls,
                Err(reason) => {
                    unusable = Some(Refusal { index, reason });
                    break;
                }
            };
            for (statement, arguments) in calls {
                let request = database.client.execute_raw(&statement.handle, arguments);
                let mut request = Box::pin(maybe_done(request));
                // The first poll sends the request, and so fixes the order.
                request.as_mut().now_or_never();
                requests.push((index, &statement.source, request));
            }
        }
        for (index, statement, mut request) in requests {
            database.server.in_time(request.as_mut()).await?;
            let Some(Err(error)) = request.as_mut().take_output() else { continue };
            return match error.as_db_error().filter(|error| is_caused_by_values(error)) {
                Some(cause) => Ok(Some(Refusal { index, reason: reason(cause, statement) })),
                // A table may have changed. Preparing the statement again shows whether it is still valid.
                None => {
                    let failure = at_line(database.server.failure(&error), statement);
                    Err(Error { kind: ErrorKind::Transient, ..failure })
                }
            };
        }
        Ok(unusable)
    }

    fn calls(&self, event: &Event) -> Result<Vec<(&Prepared, Vec<Argument>)>, Unusable> {
        let statements = self.0.iter().filter(|statement| statement.handles(event));
        let mut parameters = statements.clone().flat_map(|statement| &statement.source.parameters);
        let has_fields = parameters.any(|parameter| matches!(parameter, Parameter::Field(_)));
        let document =
            (has_fields && !event.data.is_empty()).then(|| event.document()).transpose()?;
        let arguments = |statement: &Prepared| -> Result<Vec<_>, _> {
            let typed = statement.source.parameters.iter().zip(statement.handle.params());
            typed
                .map(|(name, of_type)| Argument::new(name, of_type, event, document.as_ref()))
                .collect()
        };
        statements.map(|statement| Ok((statement, arguments(statement)?))).collect()
    }
}

impl Prepared {
    fn handles(&self, event: &Event) -> bool {
        script::lists(&self.events, event)
    }
}

/// Runs inside a transaction.
async fn prepare(database: &Database, statement: &Statement) -> Result<tokio_postgres::Statement> {
    let Database { client, server, .. } = database;
    let handle = server.in_time(client.prepare(&statement.sql)).await?.map_err(|error| {
        let failure = server.failure(&error);
        match error.code().map(|code| code.code()) {
            Some("42P18" | "42725") => {
                failure.hint("give the parameter a type, as in :amount::bigint")
            }
            _ => failure,
        }
    })?;
    if statement.verb == "call" {
        return Ok(handle);
    }
    // Only planning finds a missing privilege, or an `on conflict` without its index.
    database.run("savepoint plan").await?;
    let explain = format!("explain {}", statement.sql);
    let nulls = statement.parameters.iter().map(|_| Argument(None));
    let planned = server.in_time(client.execute_raw(explain.as_str(), nulls)).await?;
    if let Err(error) = planned
        && !error.as_db_error().is_some_and(is_caused_by_values)
    {
        return Err(server.failure(&error));
    }
    database.run("rollback to plan; release plan").await?;
    Ok(handle)
}

/// The classes of SQLSTATE: cardinality, data, constraints, check options, exceeded limits, and `raise exception`.
fn is_caused_by_values(error: &DbError) -> bool {
    ["21", "22", "23", "44", "54", "P0"].iter().any(|class| error.code().code().starts_with(class))
}

fn reason(error: &DbError, statement: &Statement) -> Unusable {
    let (line, code) = (statement.line, error.code().code());
    Unusable(format!("line {line} of the SQL: {} (SQLSTATE {code})", error.message()))
}

/// Names the statement in an error.
pub fn at_line(error: Error, statement: &Statement) -> Error {
    Error { message: format!("{} (line {} of the SQL)", error.message, statement.line), ..error }
}
