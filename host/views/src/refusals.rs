//! Explains why the [authorizer](crate::authorizer) has refused a statement. SQLite only says "not authorized".

use crate::authorizer::{Access, SYSTEM_PREFIX};

/// Why a statement isn't allowed, and what to do instead.
pub fn explain(sql: &str, access: Access) -> String {
    let sql = sql.to_ascii_lowercase();
    let words: Vec<&str> = sql.split(|c: char| !c.is_ascii_alphabetic()).take(40).collect();
    let words: Vec<&str> = words.into_iter().filter(|word| !word.is_empty()).collect();
    let reason = match (words.as_slice(), access) {
        (["pragma", ..], _) => {
            "a view can't have a `pragma`, because Stead sets up its database; remove the statement"
        }
        (["begin" | "commit" | "end" | "rollback" | "savepoint" | "release", ..], _) => {
            "a view can't control transactions; remove the statement. The statements for an event take effect together"
        }
        (["create", "trigger", ..] | ["create", "temp" | "temporary", "trigger", ..], _) => {
            "a view can't have triggers; put the trigger's statements after `-- on: TYPE/EVENT`"
        }
        (["create", "temp" | "temporary", ..], _) => {
            "a view can't have temporary tables; remove `temp`, or use `with`"
        }
        (["alter" | "drop", ..], _) => {
            "a view can't alter or drop its tables; change the `create` statement. Each version begins with an empty database"
        }
        (["attach" | "detach" | "vacuum" | "analyze", ..], _) => {
            "Stead manages the database of a view; remove the statement"
        }
        (["create", ..], Access::Handler | Access::Query) => {
            "tables and indexes are created before the first `-- on:` or `-- query:`; move the statement there"
        }
        (["create", "virtual", ..], Access::Schema) => "the only module of virtual tables is fts5",
        (["insert" | "replace" | "update" | "delete", ..], Access::Query) => {
            "a query can only read; statements that change rows follow `-- on: TYPE/EVENT`"
        }
        _ => {
            return format!(
                "a view can only use its own tables, whose names don't begin with `{SYSTEM_PREFIX}` or `sqlite_`"
            );
        }
    };
    reason.into()
}
