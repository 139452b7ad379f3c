//! Reads the declarations of a view's tables, and finds those that SQLite takes otherwise than an SQL user expects.

use rusqlite::{Connection, config::DbConfig};

use crate::statement::SqlStatement;

/// The types with SQLite's numeric affinity whose values are numbers, or texts that never look like numbers.
const NUMERIC_TYPES: [&str; 7] = ["num", "dec", "bool", "bit", "date", "time", "money"];
/// What gives each node another value.
const VOLATILE: [&str; 7] = [
    "random(",
    "randomblob(",
    "current_timestamp",
    "current_date",
    "current_time",
    "'now'",
    "unixepoch()",
];
/// The ordinary tables, without full-text indexes and the tables behind them. Only virtual tables have no root page.
/// `pragma table_list` would compile all SQL views, which no limit applies to.
const TABLES: &str = "
    select rowid as schema_row, name from sqlite_schema
    where type = 'table' and name not like 'sqlite\\_%' escape '\\' and name not like 'stead\\_%' escape '\\'
        and rootpage > 0 and name not in (
            select name || column1 from sqlite_schema, (values ('_config'), ('_content'), ('_data'), ('_docsize'), ('_idx'))
            where type = 'table' and rootpage = 0
        )";

/// A column of an ordinary table.
pub struct Column {
    /// The row of `sqlite_schema` that has the table.
    pub schema_row: i64,
    /// The table's name.
    pub table: String,
    /// The column's name.
    pub name: String,
    /// The declared type, in lower case.
    declared_type: String,
}

/// How SQLite converts the values of a column.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Affinity {
    Integer,
    Text,
    Blob,
    Real,
    Numeric,
}

/// The foreign keys of a table.
pub struct ForeignKeys {
    /// The row of `sqlite_schema` that has the table.
    pub schema_row: i64,
    /// The table's name.
    pub table: String,
    /// Whether a key has an action such as `on delete cascade`.
    pub has_action: bool,
}

/// Lists the columns, table by table.
pub fn columns(database: &Connection) -> rusqlite::Result<Vec<Column>> {
    let sql = format!(
        "select schema_row, tables.name, columns.name, lower(columns.type)
        from ({TABLES}) as tables, pragma_table_xinfo(tables.name) as columns order by schema_row, cid"
    );
    let mut statement = database.prepare(&sql)?;
    let columns = statement.query_map([], |row| {
        let (schema_row, table, name, declared_type) = row.try_into()?;
        Ok(Column { schema_row, table, name, declared_type })
    })?;
    columns.collect()
}

/// Lists the tables that have foreign keys.
pub fn foreign_keys(database: &Connection) -> rusqlite::Result<Vec<ForeignKeys>> {
    let sql = format!(
        "select schema_row, name, max(on_delete not in ('NO ACTION', 'RESTRICT') or on_update not in ('NO ACTION', 'RESTRICT'))
        from ({TABLES}) as tables, pragma_foreign_key_list(tables.name) group by schema_row"
    );
    let mut statement = database.prepare(&sql)?;
    let keys = statement.query_map([], |row| {
        let (schema_row, table, has_action) = row.try_into()?;
        Ok(ForeignKeys { schema_row, table, has_action })
    })?;
    keys.collect()
}

impl Column {
    /// The rules are those of <https://sqlite.org/datatype3.html>.
    pub fn affinity(&self) -> Affinity {
        match () {
            () if self.type_has(&["int"]) => Affinity::Integer,
            () if self.type_has(&["char", "clob", "text"]) => Affinity::Text,
            () if self.type_has(&["blob"]) || self.declared_type.is_empty() => Affinity::Blob,
            () if self.type_has(&["real", "floa", "doub"]) => Affinity::Real,
            () => Affinity::Numeric,
        }
    }

    /// Warns of a type such as `string` or `uuid`, which SQLite doesn't know.
    pub fn warning(&self) -> Option<String> {
        let Self { table, name, declared_type, .. } = self;
        if self.type_has(&["serial"]) {
            return Some(format!(
                "SQLite doesn't number the rows in {table}.{name}; declare the column as `integer primary key`"
            ));
        }
        let is_unknown = self.affinity() == Affinity::Numeric
            && !self.type_has(&NUMERIC_TYPES)
            && declared_type != "any";
        is_unknown.then(|| {
            format!(
                "SQLite has no type `{declared_type}`, so {table}.{name} stores a text such as '007' as a number; \
                 declare the column as `text`"
            )
        })
    }

    fn type_has(&self, parts: &[&str]) -> bool {
        parts.iter().any(|part| self.declared_type.contains(part))
    }
}

impl ForeignKeys {
    /// Says what the keys don't do. `has_actions` is whether the view carries out their actions.
    pub fn warning(&self, has_actions: bool) -> String {
        let actions = match self.has_action && !has_actions {
            true => ". Their `on delete` and `on update` have no effect in this view",
            false => "",
        };
        let table = &self.table;
        format!(
            "the foreign keys of {table} aren't checked, because a row may refer to one that comes later{actions}"
        )
    }
}

/// Whether a statement has `replace into` or `on conflict replace`.
pub fn replaces_rows(statement: &SqlStatement) -> bool {
    let sql = statement.sql.to_ascii_lowercase();
    let words = sql.split(|c: char| !c.is_ascii_alphabetic()).filter(|word| !word.is_empty());
    let words: Vec<_> = words.collect();
    words.windows(2).any(|pair| matches!(pair, ["replace", "into"] | ["conflict", "replace"]))
}

/// Warns of a statement that stores the clock or a random value.
pub fn volatile_value(statement: &SqlStatement) -> Option<String> {
    let sql = statement.sql.to_ascii_lowercase();
    // An SQL view is evaluated by queries.
    let is_view = sql.split_whitespace().take(2).eq(["create", "view"]);
    let found = VOLATILE.iter().find(|text| !is_view && sql.contains(**text))?;
    Some(format!(
        "`{}` has another value on each node, and after each deployment; use the values of the event, such as @time",
        found.trim_end_matches('(')
    ))
}

/// Warns of a name in double quotes that is no column. SQLite takes such a name as a text.
pub fn quoted_name(
    database: &Connection,
    statement: &SqlStatement,
) -> rusqlite::Result<Option<String>> {
    if !statement.sql.contains('"') {
        return Ok(None);
    }
    let setting = DbConfig::SQLITE_DBCONFIG_DQS_DML;
    database.set_db_config(setting, false)?;
    let error = database.prepare(&statement.sql).err();
    database.set_db_config(setting, true)?;
    let reason = error.map(|error| match error {
        rusqlite::Error::SqlInputError { msg, .. } => msg,
        error => error.to_string(),
    });
    Ok(reason.map(|reason| format!("a name in double quotes is taken as a text: {reason}")))
}
