//! What the system catalogs say about the server, the table, its publication and its types.

use postgres_protocol::escape::escape_identifier;
use tokio_postgres::{
    error::SqlState,
    types::{Kind, Oid, Type},
};

use super::{
    config::{Operation, Selection},
    json_form::JsonForm,
};
use crate::{
    error::{Error, Result},
    systems::postgres::database::{CREATION_LOCK, Database, field},
};

/// Bounds the domains and arrays that a type is nested in.
const TYPE_DEPTH_MAX: usize = 32;

/// Fails unless the server and the user can do logical replication.
pub async fn verify_server(database: &Database) -> Result<()> {
    let server = &database.server;
    let level: String = database.value("select current_setting('wal_level')", &[]).await?;
    if level != "logical" {
        return Err(Error::fatal(format!(
            "{server} has wal_level = {level}, but a source needs logical"
        ))
        .hint("run `alter system set wal_level = logical`, and restart the server"));
    }
    if database.value("select pg_is_in_recovery()", &[]).await? {
        return Err(server.lost("the server is a standby, but a source needs the primary"));
    }
    Ok(())
}

/// The table of a source.
#[derive(Debug, Clone)]
pub struct Table {
    pub id: Oid,
    /// The name with its schema, quoted where SQL needs it.
    pub name: String,
    is_partitioned: bool,
    /// Whether updates and deletes log the whole old row.
    pub has_full_identity: bool,
    /// Whether updates and deletes log anything that identifies the row, in all partitions.
    has_identity: bool,
    /// The columns of the replica identity's index, or else of the primary key.
    pub key: Vec<String>,
    /// The columns that logical replication can send, in order.
    pub columns: Vec<String>,
}

const TABLE_QUERY: &str = "
    select c.oid, format('%I.%I', n.nspname, c.relname), c.relkind = 'p', c.relreplident = 'f',
        not exists (
            select from pg_class p
            where (p.oid = c.oid or p.oid in (select relid from pg_partition_tree(c.oid)))
            and p.relkind = 'r' and p.relreplident <> 'f' and pg_get_replica_identity_index(p.oid) is null),
        array(
            select attname::text from pg_attribute where attrelid = c.oid and attnum in (
                select unnest((indkey::int2[])[0:indnkeyatts - 1]) from pg_index where indexrelid = (
                    select indexrelid from pg_index where indrelid = c.oid and (indisreplident or indisprimary)
                    order by indisreplident desc limit 1))
            order by attnum),
        array(
            select attname::text from pg_attribute
            where attrelid = c.oid and attnum > 0 and not attisdropped and attgenerated = '' order by attnum)
    from pg_class c join pg_namespace n on n.oid = c.relnamespace
    where c.oid = to_regclass($1) and c.relkind in ('r', 'p')";

impl Table {
    /// Looks up a name as SQL does.
    pub async fn find(database: &Database, name: &str) -> Result<Self> {
        let Some(row) = database.row(TABLE_QUERY, &[&name]).await? else {
            return Err(Error::not_found(format!("{} has no table {name}", database.server))
                .hint(r#"write the name as in SQL: table = 'sales."Orders"'"#));
        };
        Ok(Self {
            id: field(&row, 0)?,
            name: field(&row, 1)?,
            is_partitioned: field(&row, 2)?,
            has_full_identity: field(&row, 3)?,
            has_identity: field(&row, 4)?,
            key: field(&row, 5)?,
            columns: field(&row, 6)?,
        })
    }

    /// The table in a `from` clause. Replication sends the rows of partitions, but not those of inheriting tables.
    pub fn own_rows(&self) -> String {
        format!("{}{}", if self.is_partitioned { "" } else { "only " }, self.name)
    }

    /// Fails if the table lacks what the source selects.
    pub fn verify(&self, selection: &Selection) -> Result<()> {
        let Self { name, .. } = self;
        if let Some(column) = selection.columns.iter().flatten().find(|c| !self.columns.contains(c))
        {
            return Err(Error::not_found(format!(
                "{name} has no column `{column}` that is replicated"
            ))
            .hint("`columns` has names without quotes; generated columns are not replicated"));
        }
        let changes_rows = |operation| matches!(operation, &Operation::Update | &Operation::Delete);
        if !self.has_identity && selection.operations.iter().any(changes_rows) {
            return Err(Error::fatal(format!(
                "{name} has no primary key or other replica identity, so PostgreSQL would refuse \
                 its updates and deletes once they are published"
            ))
            .hint(format!("add a primary key, or run `alter table {name} replica identity full`"))
            .hint(r#"for a table that only grows, set operations = ["insert"]"#));
        }
        Ok(())
    }
}

/// What a publication sends of the table.
pub struct Publication {
    /// The columns, if the publication lists them.
    pub columns: Option<Vec<String>>,
    /// The condition for rows, in SQL.
    pub row_filter: Option<String>,
}

/// `to_jsonb` makes the query valid for PostgreSQL 14, which has neither lists of columns nor filters.
const PUBLICATION_QUERY: &str = "
    select t.pubname is not null,
        array(select o from unnest($3::text[]) o where not (to_jsonb(p) ->> ('pub' || o))::boolean),
        nullif(array(select jsonb_array_elements_text(to_jsonb(t) -> 'attnames')), '{}'),
        to_jsonb(t) ->> 'rowfilter'
    from pg_publication p left join pg_publication_tables t on t.pubname = p.pubname
        and (t.schemaname, t.tablename) = (
            select nspname, relname from pg_class c join pg_namespace n on n.oid = relnamespace where c.oid = $2)
    where p.pubname = $1::text::name";

impl Publication {
    /// Returns the publication if it exists. Fails if it doesn't send the table's changes.
    pub async fn find(
        database: &Database,
        name: &str,
        table: &Table,
        operations: &[Operation],
    ) -> Result<Option<Self>> {
        let operations: Vec<_> = operations.iter().map(|operation| operation.name()).collect();
        let Some(row) = database.row(PUBLICATION_QUERY, &[&name, &table.id, &operations]).await?
        else {
            return Ok(None);
        };
        if !field::<bool>(&row, 0)? {
            return Err(Error::fatal(format!(
                "the publication {name} does not have the table {}, or the table was dropped",
                table.name
            ))
            .hint("a partitioned table needs a publication with publish_via_partition_root")
            .hint("a connector that has started gets no change that was made meanwhile"));
        }
        if let Some(operation) = field::<Vec<String>>(&row, 1)?.first() {
            return Err(Error::fatal(format!(
                "the publication {name} does not publish {operation}"
            ))
            .hint("change its parameter `publish`, or the connector's `operations`"));
        }
        Ok(Some(Self { columns: field(&row, 2)?, row_filter: field(&row, 3)? }))
    }

    /// Creates a publication.
    pub async fn create(
        database: &Database,
        name: &str,
        table: &Table,
        operations: &[Operation],
    ) -> Result<()> {
        let operations: Vec<_> = operations.iter().map(|operation| operation.name()).collect();
        let statement = format!(
            "create publication {} for table {} with (publish = '{}', publish_via_partition_root = true)",
            escape_identifier(name),
            table.own_rows(),
            operations.join(", ")
        );
        let sql = format!("{CREATION_LOCK}; {statement}");
        match database.server.in_time(database.client.batch_execute(&sql)).await? {
            Ok(()) => Ok(()),
            Err(error) if error.code() == Some(&SqlState::DUPLICATE_OBJECT) => Ok(()),
            Err(error) => Err(database
                .server
                .failure(&error)
                .hint(format!("an administrator can run `{statement}`"))),
        }
    }
}

/// The JSON form of a type. A type that was dropped meanwhile is text.
pub async fn json_form(database: &Database, mut type_id: Oid) -> Result<JsonForm> {
    let sql = "select typbasetype, typelem, typoutput = 'array_out'::regproc and typdelim = ',' \
        from pg_type where oid = $1";
    let mut arrays = 0;
    for _ in 0..TYPE_DEPTH_MAX {
        if Type::from_oid(type_id).is_some_and(|known| *known.kind() == Kind::Simple) {
            break;
        }
        let Some(row) = database.row(sql, &[&type_id]).await? else { break };
        match (field::<Oid>(&row, 0)?, field(&row, 2)?) {
            (0, false) => break,
            (0, true) => (type_id, arrays) = (field(&row, 1)?, arrays + 1),
            (base_of_domain, _) => type_id = base_of_domain,
        }
    }
    Ok((0..arrays).fold(JsonForm::of_base_type(type_id), |form, _| JsonForm::Array(form.into())))
}
