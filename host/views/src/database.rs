//! The SQLite database of a view. Its rows and its positions in the feeds change in one transaction.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use rusqlite::{Connection, ErrorCode, OpenFlags, Transaction, TransactionBehavior, ffi, params};
use stead_api::{FeedEvent, FeedPage};
use stead_model::{EntityType, Event, EventNames, FeedPosition, PartitionId, TypeVersion};

use crate::{
    PlantedBug, authorizer,
    definition::{SCHEMA_TIMEOUT, ViewDefinition},
    event_data::EventData,
    event_parameters::{AppliedEvent, EventParameter},
    number_guard::NumberGuard,
    rules::ViewRules,
    statement::{SqlStatement, parameter_names},
    time_limit::TimeLimit,
};

/// How long the statements for one event may take.
const EVENT_TIMEOUT: Duration = Duration::from_secs(5);
/// After this time, a transaction is committed although further events are waiting.
const TRANSACTION_DURATION: Duration = Duration::from_secs(1);
/// The most entities that a view ignores because of failed events.
const FAILED_ENTITIES_MAX: usize = 10_000;
/// From this size of SQLite's write-ahead log (WAL) on, the writer waits for the running queries and empties the WAL.
const WAL_BYTES_MAX: u64 = 16 << 20;
/// How long the writer waits for locks. Emptying the WAL can wait for two queries, one after the other.
const BUSY_TIMEOUT: Duration = Duration::from_secs(12);

/// The tables for the state of the copy.
const SYSTEM_TABLES: &str = "
    create table stead_view (
        definition text not null,
        is_complete integer not null,
        events integer not null,
        revision integer not null
    );
    create table stead_positions (partition integer primary key, position text not null);
    create table stead_failures
        (entity text primary key, sequence integer not null, event text not null, reason text not null);
";

/// The names of the events of each type that a view reads.
pub type NamesByType = HashMap<EntityType, Arc<EventNames>>;

/// The database of a view, opened by its only writer.
pub struct ViewDatabase {
    connection: Connection,
    wal_path: PathBuf,
    /// Whether the view may use the conflict resolution `fail`, which keeps the earlier changes of a failed statement.
    may_use_fail: bool,
    rules: ViewRules,
    has_key_actions: bool,
    /// Installed for the first event with a long number.
    number_guard: Option<NumberGuard>,
    handlers: HashMap<EntityType, HashMap<String, Vec<Handler>>>,
    positions: BTreeMap<PartitionId, FeedPosition>,
    events: u64,
    /// Grows with each transaction, so that a writer notices changes by another one.
    revision: i64,
    /// The entities whose events are ignored, and the event that failed.
    failures: BTreeMap<String, Failure>,
    /// How many failures are stored.
    saved_failures: usize,
    time_limit: TimeLimit,
    /// The last event whose statements took too long. The process may have been paused, so it is tried again.
    interrupted: Option<(PartitionId, FeedPosition)>,
    /// The deletions whose statements have failed since the last commit. A transaction that is repeated skips them.
    failed_deletions: BTreeSet<(PartitionId, FeedPosition)>,
    is_stopped: Arc<AtomicBool>,
    planted_bug: Option<PlantedBug>,
}

/// A statement for an event, and the sources of its parameters in order.
struct Handler {
    sql: String,
    parameters: Vec<EventParameter>,
}

/// What a database says about itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredView {
    /// The content of the view's file, from which the database was created.
    pub definition: String,
    /// Whether the view has once read all events, so that it can be queried.
    pub is_complete: bool,
}

/// An event that could not be applied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// The event's sequence number. Earlier events of the entity were applied.
    pub sequence: u64,
    /// The event's name.
    pub event: String,
    /// Why.
    pub reason: String,
}

/// Why events were not applied. The database is unchanged.
#[derive(Debug, thiserror::Error)]
pub enum DatabaseError {
    /// The database is damaged, or belongs to another view. It has to be built again.
    #[error("the database can't be used: {0}")]
    Damaged(String),
    /// The same events can be applied later.
    #[error("the database can't be changed: {0}{advice}", advice = storage_advice(.0))]
    Storage(rusqlite::Error),
    /// Another writer has changed the database since it was opened. After a restart, the node's previous
    /// process may still commit a transaction. The database has to be opened again.
    #[error("the database was changed by another writer")]
    ChangedByOther,
    /// The view ignores too many entities.
    #[error(
        "events of more than {FAILED_ENTITIES_MAX} entities could not be applied; one of them: {0}"
    )]
    TooManyFailures(String),
    /// An event may have a new name of an event that the view reads. The same events can be applied later.
    #[error("this node has not loaded version {1} of the type {0}")]
    UnknownVersion(EntityType, TypeVersion),
    /// The copy is not needed any more.
    #[error("the view is being stopped")]
    Stopped,
}

/// Why the statements for an event stopped.
enum EventError {
    /// The event's data and the statements don't fit.
    Failed(String),
    /// The statements took too long, or the copy is being stopped.
    Interrupted,
    Storage(rusqlite::Error),
}

/// The result of a transaction.
enum Applied {
    /// All events were applied.
    All,
    /// The events before this index were applied.
    Until(usize),
    /// The transaction was rolled back because of one event, and has to be repeated.
    RolledBack,
    /// The transaction was rolled back, and has to be repeated with the [`NumberGuard`].
    NeedsGuard,
}

fn storage_advice(error: &rusqlite::Error) -> &'static str {
    let is_memory = error.sqlite_error_code() == Some(ErrorCode::OutOfMemory);
    if is_memory { "; memory.views-max limits the memory of all views" } else { "" }
}

impl From<rusqlite::Error> for DatabaseError {
    fn from(error: rusqlite::Error) -> Self {
        match error.sqlite_error_code() {
            Some(ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase) => {
                Self::Damaged(error.to_string())
            }
            _ => Self::Storage(error),
        }
    }
}

impl ViewDatabase {
    /// Opens a database, or creates it. `text` is the content of the view's file.
    ///
    /// # Errors
    /// If the file can't be read or written.
    pub fn open(
        path: &Path,
        text: &str,
        definition: &ViewDefinition,
        is_stopped: Arc<AtomicBool>,
        planted_bug: Option<PlantedBug>,
    ) -> Result<Self, DatabaseError> {
        let mut connection = Connection::open(path)?;
        authorizer::limit(&connection)?;
        connection.busy_timeout(BUSY_TIMEOUT)?;
        connection.pragma_update(None, "journal_mode", "wal")?;
        // A loss of power can undo the last transactions. Their events are then applied again.
        connection.pragma_update(None, "synchronous", "normal")?;
        // On macOS, a plain fsync doesn't order writes, so a loss of power could damage the file.
        #[cfg(target_os = "macos")]
        connection.pragma_update(None, "checkpoint_fullfsync", true)?;
        // Events of different entities have no common order, so a row may refer to one that comes later.
        connection.pragma_update(None, "foreign_keys", false)?;
        let time_limit = TimeLimit::install(&mut connection, Arc::clone(&is_stopped))?;
        if !connection.table_exists(None, "stead_view")? {
            let transaction = connection.transaction()?;
            transaction.execute_batch(SYSTEM_TABLES)?;
            transaction.execute("insert into stead_view values (?, 0, 0, 0)", [text])?;
            for statement in &definition.schema {
                time_limit.run(SCHEMA_TIMEOUT, || transaction.execute_batch(&statement.sql))?;
            }
            transaction.commit()?;
        }
        if definition.has_key_actions {
            connection.pragma_update(None, "foreign_keys", true)?;
        }
        let handlers = handlers(&connection, definition)?;
        let read = connection.transaction()?;
        let sql = "select definition, events, revision from stead_view";
        let (stored, events, revision): (String, i64, i64) =
            read.query_row(sql, [], |row| Ok((row.get(0)?, row.get(1)?, row.get(2)?)))?;
        if stored != text {
            return Err(DatabaseError::Damaged("it was created from another file".into()));
        }
        let (positions, failures) = (read_positions(&read)?, read_failures(&read)?);
        drop(read);
        let mut wal_path = path.as_os_str().to_owned();
        wal_path.push("-wal");
        Ok(Self {
            connection,
            wal_path: wal_path.into(),
            may_use_fail: text.to_ascii_lowercase().contains("fail"),
            rules: definition.rules,
            has_key_actions: definition.has_key_actions,
            number_guard: None,
            handlers,
            positions,
            events: events.unsigned_abs(),
            revision,
            saved_failures: failures.len(),
            failures,
            time_limit,
            interrupted: None,
            failed_deletions: BTreeSet::new(),
            is_stopped,
            planted_bug,
        })
    }

    /// Reads what a database says about itself.
    ///
    /// # Errors
    /// If the file is no database of a view.
    pub fn describe(path: &Path) -> Result<StoredView, DatabaseError> {
        let connection = Connection::open_with_flags(path, OpenFlags::SQLITE_OPEN_READ_ONLY)?;
        let sql = "select definition, is_complete from stead_view";
        let read = connection.query_row(sql, [], |row| {
            Ok(StoredView { definition: row.get(0)?, is_complete: row.get(1)? })
        });
        Ok(read?)
    }

    /// Stores that the view has read all events.
    ///
    /// # Errors
    /// If the file can't be written.
    pub fn set_complete(&self) -> Result<(), DatabaseError> {
        self.connection.execute("update stead_view set is_complete = 1", [])?;
        Ok(())
    }

    /// The position after the last event that was read from a partition's feed.
    #[must_use]
    pub fn position(&self, partition: PartitionId) -> FeedPosition {
        self.positions.get(&partition).copied().unwrap_or_default()
    }

    /// How many events were applied.
    #[must_use]
    pub fn events(&self) -> u64 {
        self.events
    }

    /// The entities whose events are ignored.
    #[must_use]
    pub fn failures(&self) -> &BTreeMap<String, Failure> {
        &self.failures
    }

    /// Applies the events of these pages from an index on, in one transaction. Returns the index of the next
    /// event if the transaction took too long for all of them. If an event can't be applied, it and all later
    /// events of its entity are ignored.
    ///
    /// # Errors
    /// See [`DatabaseError`].
    pub fn apply(
        &mut self,
        pages: &[(PartitionId, FeedPage)],
        from: usize,
        names: &NamesByType,
    ) -> Result<Option<usize>, DatabaseError> {
        self.limit_wal()?;
        loop {
            match self.try_apply(pages, from, names)? {
                Applied::All => return Ok(None),
                Applied::Until(next) => return Ok(Some(next)),
                Applied::RolledBack => {}
                Applied::NeedsGuard => {
                    self.number_guard = Some(NumberGuard::install(&mut self.connection)?);
                }
            }
        }
    }

    /// SQLite's own checkpoints don't wait for queries. So while queries overlap, the WAL would grow without limit.
    fn limit_wal(&self) -> rusqlite::Result<()> {
        if std::fs::metadata(&self.wal_path).is_ok_and(|wal| wal.len() > WAL_BYTES_MAX) {
            // After a timeout, the next transaction tries again.
            self.connection.query_row("pragma wal_checkpoint(truncate)", [], |_| Ok(()))?;
        }
        Ok(())
    }

    fn try_apply(
        &mut self,
        pages: &[(PartitionId, FeedPage)],
        from: usize,
        names: &NamesByType,
    ) -> Result<Applied, DatabaseError> {
        let begin = Instant::now();
        let behavior = TransactionBehavior::Immediate;
        let mut transaction = self.connection.transaction_with_behavior(behavior)?;
        let revision: i64 = transaction
            .prepare_cached("select revision from stead_view")?
            .query_row([], |row| row.get(0))?;
        if revision != self.revision {
            return Err(DatabaseError::ChangedByOther);
        }
        if PlantedBug::PositionsBeforeRows.is_in(self.planted_bug) {
            save_positions(&transaction, &last_positions(pages))?;
            transaction.commit()?;
            pause_between_transactions(&self.is_stopped)?;
            transaction = self.connection.transaction_with_behavior(behavior)?;
        }
        if self.has_key_actions {
            // SQLite carries out the actions, and only counts the violations.
            transaction.pragma_update(None, "defer_foreign_keys", true)?;
        }
        let (mut applied, mut events) = (Applied::All, self.events);
        let mut positions = BTreeMap::new();
        let all = pages
            .iter()
            .flat_map(|(partition, page)| page.events.iter().map(move |event| (*partition, event)));
        for (index, (partition, event)) in all.enumerate().skip(from) {
            if self.is_stopped.load(Ordering::Relaxed) {
                return Err(DatabaseError::Stopped);
            }
            if index > from && begin.elapsed() >= TRANSACTION_DURATION {
                applied = Applied::Until(index);
                break;
            }
            positions.insert(partition, event.position);
            let Some(of_type) = self.handlers.get(&event.address.entity_type) else { continue };
            let names =
                names.get(&event.address.entity_type).filter(|_| self.rules == ViewRules::Second);
            let Some((name, handlers)) = find_handlers(of_type, event, names.map(Arc::as_ref))?
            else {
                continue;
            };
            let sequence = event.event.sequence.get();
            let is_deletion = event.event.name == Event::DELETED;
            if is_deletion && self.failed_deletions.contains(&(partition, event.position)) {
                continue;
            }
            // The rows of an ignored entity must be deleted, too.
            if !self.failures.is_empty() && !is_deletion {
                let failure = self.failures.get(&event.address.to_string());
                if failure.is_some_and(|failure| failure.sequence <= sequence) {
                    continue;
                }
            }
            let data = EventData::parse(&event.event.body, self.rules);
            let input = AppliedEvent { stored: event, name, data };
            let numbers = input.data.numbers_at_risk();
            let guard = match (numbers, &self.number_guard) {
                ([], _) => None,
                (_, Some(guard)) => Some(guard),
                (_, None) => return Ok(Applied::NeedsGuard),
            };
            // Otherwise SQLite itself undoes a single statement that fails.
            let needs_savepoint = handlers.len() > 1 || self.may_use_fail || guard.is_some();
            let apply = || apply_event(&transaction, handlers, &input, needs_savepoint);
            let run = || guard.map_or_else(apply, |guard| guard.run(numbers, apply));
            let reason = match self.time_limit.run(EVENT_TIMEOUT, run) {
                Ok(()) => {
                    events += 1;
                    continue;
                }
                Err(EventError::Failed(reason)) => reason,
                Err(EventError::Interrupted) if self.is_stopped.load(Ordering::Relaxed) => {
                    return Err(DatabaseError::Stopped);
                }
                Err(EventError::Interrupted)
                    if self.interrupted != Some((partition, event.position)) =>
                {
                    self.interrupted = Some((partition, event.position));
                    return Ok(Applied::RolledBack);
                }
                Err(EventError::Interrupted) => {
                    format!("the statements took longer than {} s", EVENT_TIMEOUT.as_secs())
                }
                Err(EventError::Storage(error)) => return Err(error.into()),
            };
            self.failed_deletions.extend(is_deletion.then_some((partition, event.position)));
            let (entity, event) = (event.address.to_string(), event.event.name.clone());
            if self.failures.len() >= FAILED_ENTITIES_MAX {
                return Err(DatabaseError::TooManyFailures(format!(
                    "{event} of {entity}: {reason}"
                )));
            }
            tracing::warn!(
                entity,
                event,
                sequence,
                reason,
                "a view ignores an entity from this event on"
            );
            self.failures.entry(entity).or_insert(Failure { sequence, event, reason });
            // SQLite does this after some errors. What follows would be committed event by event.
            if transaction.is_autocommit() {
                return Ok(Applied::RolledBack);
            }
        }
        if self.has_key_actions {
            // This resets the count of violations, so that the commit succeeds.
            transaction.pragma_update(None, "defer_foreign_keys", false)?;
        }
        if matches!(applied, Applied::All) {
            positions.extend(last_positions(pages));
        }
        if self.failures.len() > self.saved_failures {
            save_failures(&transaction, &self.failures)?;
        }
        if PlantedBug::RowsBeforePositions.is_in(self.planted_bug) {
            transaction.commit()?;
            pause_between_transactions(&self.is_stopped)?;
            transaction = self.connection.transaction_with_behavior(behavior)?;
        }
        save_positions(&transaction, &positions)?;
        let sql = "update stead_view set events = ?, revision = ?";
        let mut save = transaction.prepare_cached(sql)?;
        save.execute([i64::try_from(events).unwrap_or(i64::MAX), revision + 1])?;
        drop(save);
        transaction.commit()?;
        self.revision += 1;
        self.failed_deletions.retain(|(partition, failed)| positions.get(partition) < Some(failed));
        (self.events, self.saved_failures) = (events, self.failures.len());
        self.positions.extend(positions);
        Ok(applied)
    }
}

/// The statements for an event, with the name in their header. Without `names`, only the stored name counts.
fn find_handlers<'a>(
    handlers: &'a HashMap<String, Vec<Handler>>,
    FeedEvent { address, event, .. }: &FeedEvent,
    names: Option<&EventNames>,
) -> Result<Option<(&'a str, &'a [Handler])>, DatabaseError> {
    let find = |name: &str| handlers.get_key_value(name).map(|(name, found)| (&**name, &**found));
    match (find(&event.name), names) {
        (None, Some(names)) if !names.knows(&event.name, event.version) => {
            Err(DatabaseError::UnknownVersion(address.entity_type.clone(), event.version))
        }
        (None, Some(names)) => Ok(names.others(&event.name).find_map(find)),
        (found, _) => Ok(found),
    }
}

/// Runs all statements for an event, or none.
fn apply_event(
    transaction: &Transaction<'_>,
    handlers: &[Handler],
    event: &AppliedEvent<'_>,
    needs_savepoint: bool,
) -> Result<(), EventError> {
    let execute_all =
        || handlers.iter().try_for_each(|handler| execute(transaction, handler, event));
    if !needs_savepoint {
        return execute_all();
    }
    run(transaction, "savepoint event")?;
    let result = execute_all();
    // After some errors, SQLite has rolled back the whole transaction with the savepoint.
    if !transaction.is_autocommit() {
        if result.is_err() {
            run(transaction, "rollback to event")?;
        }
        run(transaction, "release event")?;
    }
    result
}

fn run(transaction: &Transaction<'_>, sql: &str) -> Result<(), EventError> {
    let done = transaction.prepare_cached(sql).and_then(|mut statement| statement.execute([]));
    done.map(drop).map_err(EventError::Storage)
}

fn execute(
    transaction: &Transaction<'_>,
    handler: &Handler,
    event: &AppliedEvent<'_>,
) -> Result<(), EventError> {
    let mut statement = transaction.prepare_cached(&handler.sql)?;
    if !event.data.is_json() && handler.parameters.iter().any(EventParameter::is_field) {
        return Err(EventError::Failed("the event's data is not JSON".into()));
    }
    for (index, parameter) in handler.parameters.iter().enumerate() {
        parameter.bind(&mut statement, index + 1, event)?;
    }
    statement.raw_execute()?;
    Ok(())
}

impl From<rusqlite::Error> for EventError {
    fn from(error: rusqlite::Error) -> Self {
        let extended_code = error.sqlite_error().map(|error| error.extended_code.get());
        match error.sqlite_error_code() {
            Some(ErrorCode::OperationInterrupted) => Self::Interrupted,
            // Statements cause this error in full-text indexes. The file is not damaged.
            _ if extended_code == Some(ffi::SQLITE_CORRUPT_VTAB) => Self::Failed(error.to_string()),
            // `Unknown` are errors that a statement reports, for example about malformed JSON.
            Some(
                ErrorCode::ConstraintViolation
                | ErrorCode::TypeMismatch
                | ErrorCode::TooBig
                | ErrorCode::ParameterOutOfRange
                | ErrorCode::Unknown,
            ) => Self::Failed(error.to_string()),
            _ => Self::Storage(error),
        }
    }
}

fn handlers(
    connection: &Connection,
    definition: &ViewDefinition,
) -> Result<HashMap<EntityType, HashMap<String, Vec<Handler>>>, DatabaseError> {
    let mut count = 16;
    let mut types = HashMap::new();
    for (entity_type, events) in &definition.handlers {
        let mut of_type = HashMap::new();
        for (event, statements) in events {
            count += statements.len();
            let handlers = statements.iter().map(|statement| handler(connection, statement));
            of_type.insert(event.clone(), handlers.collect::<Result<_, _>>()?);
        }
        types.insert(entity_type.clone(), of_type);
    }
    connection.set_prepared_statement_cache_capacity(count);
    Ok(types)
}

fn handler(connection: &Connection, statement: &SqlStatement) -> Result<Handler, DatabaseError> {
    let names = parameter_names(&connection.prepare(&statement.sql)?);
    let parameters = names.iter().filter_map(|name| EventParameter::parse(name).ok()).collect();
    Ok(Handler { sql: statement.sql.clone(), parameters })
}

fn read_positions(
    connection: &Connection,
) -> Result<BTreeMap<PartitionId, FeedPosition>, DatabaseError> {
    let mut statement = connection.prepare("select partition, position from stead_positions")?;
    let rows = statement.query_map([], |row| Ok((PartitionId(row.get(0)?), row.get(1)?)))?;
    let mut positions = BTreeMap::new();
    for row in rows {
        let (partition, position): (_, String) = row?;
        let damaged = |error| DatabaseError::Damaged(format!("{position:?}: {error}"));
        positions.insert(partition, position.parse().map_err(damaged)?);
    }
    Ok(positions)
}

fn read_failures(connection: &Connection) -> Result<BTreeMap<String, Failure>, DatabaseError> {
    let mut statement =
        connection.prepare("select entity, sequence, event, reason from stead_failures")?;
    let rows = statement.query_map([], |row| {
        let sequence: i64 = row.get(1)?;
        let sequence = sequence.unsigned_abs();
        Ok((row.get(0)?, Failure { sequence, event: row.get(2)?, reason: row.get(3)? }))
    })?;
    Ok(rows.collect::<Result<_, _>>()?)
}

/// Where to continue after these pages.
fn last_positions(pages: &[(PartitionId, FeedPage)]) -> BTreeMap<PartitionId, FeedPosition> {
    pages.iter().map(|(partition, page)| (*partition, page.position)).collect()
}

fn save_positions(
    transaction: &Transaction<'_>,
    positions: &BTreeMap<PartitionId, FeedPosition>,
) -> Result<(), DatabaseError> {
    let sql = "insert or replace into stead_positions values (?, ?)";
    let mut save = transaction.prepare_cached(sql)?;
    for (partition, position) in positions {
        save.execute(params![partition.get(), position.to_string()])?;
    }
    Ok(())
}

/// Lets a stop fall between the two transactions of a planted bug.
fn pause_between_transactions(is_stopped: &AtomicBool) -> Result<(), DatabaseError> {
    std::thread::sleep(Duration::from_millis(1));
    if is_stopped.load(Ordering::Relaxed) { Err(DatabaseError::Stopped) } else { Ok(()) }
}

fn save_failures(
    transaction: &Transaction<'_>,
    failures: &BTreeMap<String, Failure>,
) -> rusqlite::Result<()> {
    let sql = "insert or ignore into stead_failures values (?, ?, ?, ?)";
    let mut save = transaction.prepare_cached(sql)?;
    for (entity, failure) in failures {
        let sequence = i64::try_from(failure.sequence).unwrap_or(i64::MAX);
        save.execute(params![entity, sequence, failure.event, failure.reason])?;
    }
    Ok(())
}
