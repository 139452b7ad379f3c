//! Turns rows and their changes into records.

use std::sync::Arc;

use bytes::Bytes;
use stead_model::{ProducerName, ProducerSequence};

use super::{
    config::{Operation, Selection, UnchangedValues},
    json_form::{JsonForm, write_string},
    pgoutput::{Cell, Change},
};
use crate::source::{Identity, Record};

/// A column, and how records use it.
#[derive(Debug)]
pub struct Field {
    pub name: String,
    pub form: JsonForm,
    /// Whether the column is a part of `{@key}`.
    pub is_key: bool,
    /// Whether an old row has the column's value.
    pub is_identity: bool,
}

/// Makes the records of one table.
pub struct RecordBuilder {
    pub producer: Arc<ProducerName>,
    pub table: Arc<str>,
    pub selection: Selection,
    /// The columns of the next rows.
    pub fields: Vec<Field>,
}

impl RecordBuilder {
    /// How many numbers each change takes, whether it becomes no record, one or two. So the numbers of a repeated
    /// transaction don't depend on the connector's settings.
    pub const NUMBERS_PER_CHANGE: u64 = 2;

    /// Appends the records of a change. An update of the key is a delete and an insert, since it has two entities.
    pub fn change(&self, number: ProducerSequence, change: Change<'_>, records: &mut Vec<Record>) {
        let is_selected = |operation| self.selection.operations.contains(&operation);
        match change {
            Change::Insert { new } if is_selected(Operation::Insert) => {
                records.push(self.row(number, Operation::Insert, &new));
            }
            Change::Delete { old } if is_selected(Operation::Delete) => {
                records.push(self.row(number, Operation::Delete, &old));
            }
            Change::Update { old, mut new } if is_selected(Operation::Update) => {
                restore_unchanged(&mut new, old.as_deref().unwrap_or_default());
                let second = ProducerSequence(number.0, number.1 + 1);
                let Some(old) = old.filter(|old| self.key(old) != self.key(&new)) else {
                    return records.push(self.row(second, Operation::Update, &new));
                };
                self.change(number, Change::Delete { old }, records);
                records.push(self.row(second, Operation::Insert, &new));
            }
            Change::Insert { .. } | Change::Update { .. } | Change::Delete { .. } => {}
        }
    }

    /// The record of a row. A delete has only the columns of the replica identity.
    pub fn row(
        &self,
        number: ProducerSequence,
        operation: Operation,
        cells: &[Cell<'_>],
    ) -> Record {
        let mut json = vec![b'{'];
        let mut defect = self.mismatch(cells);
        for (field, cell) in self.fields.iter().zip(cells) {
            let is_known = operation != Operation::Delete || field.is_identity;
            if !is_known || !self.selection.has_column(&field.name) {
                continue;
            }
            match (cell, self.selection.unchanged_values) {
                (Cell::Null, _) => begin_member(&field.name, &mut json).extend_from_slice(b"null"),
                (Cell::Text(text), _) => {
                    field.form.write(text, begin_member(&field.name, &mut json))
                }
                (Cell::Unchanged, UnchangedValues::Omit) => {}
                (Cell::Unchanged, UnchangedValues::Refuse) => defect = Some(self.unchanged(field)),
            }
        }
        json.push(b'}');
        Record {
            key: self.key(cells),
            payload: json.into(),
            defect,
            ..self.empty(number, operation)
        }
    }

    /// A record that can only become a dead letter.
    pub fn defective(
        &self,
        number: ProducerSequence,
        operation: Operation,
        reason: String,
    ) -> Record {
        Record { defect: Some(reason), ..self.empty(number, operation) }
    }

    fn empty(&self, number: ProducerSequence, operation: Operation) -> Record {
        Record {
            identity: Identity::Sequence(self.producer.clone(), number),
            topic: self.table.clone(),
            operation: Some(operation.name()),
            ..Record::default()
        }
    }

    /// The text of the key. Several columns are joined by colons, and escaped so that different keys stay different.
    fn key(&self, cells: &[Cell<'_>]) -> Option<Bytes> {
        let parts = self.fields.iter().zip(cells).filter(|(field, _)| field.is_key);
        let parts =
            parts.map(|(_, cell)| if let Cell::Text(text) = cell { Some(*text) } else { None });
        match parts.collect::<Option<Vec<_>>>()?.as_slice() {
            [] => None,
            [only] => Some(Bytes::copy_from_slice(only.as_bytes())),
            parts => {
                let parts = parts.iter().map(|part| part.replace('~', "~0").replace(':', "~1"));
                Some(parts.collect::<Vec<_>>().join(":").into())
            }
        }
    }

    fn mismatch(&self, cells: &[Cell<'_>]) -> Option<String> {
        if cells.len() != self.fields.len() {
            return Some(format!("the row does not have the columns of {}", self.table));
        }
        let mut selected = self.selection.columns.iter().flatten();
        let missing =
            selected.find(|name| !self.fields.iter().any(|field| field.name == **name))?;
        Some(format!("the row has no column `{missing}`"))
    }

    fn unchanged(&self, field: &Field) -> String {
        format!(
            "the update lacks the large, unchanged value of `{}`: run `alter table {} replica identity full` \
             for later updates, leave the column out of `columns`, or set unchanged-values = \"omit\"",
            field.name, self.table
        )
    }
}

fn restore_unchanged<'a>(new: &mut [Cell<'a>], old: &[Cell<'a>]) {
    for (new, old) in new.iter_mut().zip(old) {
        // Null stands for a column that the old row lacks: an unchanged large value isn't null.
        if *new == Cell::Unchanged && *old != Cell::Null {
            *new = *old;
        }
    }
}

fn begin_member<'a>(name: &str, json: &'a mut Vec<u8>) -> &'a mut Vec<u8> {
    if json.len() > 1 {
        json.push(b',');
    }
    write_string(name, json);
    json.push(b':');
    json
}

#[cfg(test)]
mod tests {
    use super::{Cell::*, *};

    /// The table has the key (a, b) and the column c. Each record is described by number, operation, key and payload.
    #[track_caller]
    fn check(settings: &str, change: Change<'_>, expected: &[&str]) {
        let field = |name: &str| {
            let is_key = name != "c";
            Field { name: name.into(), form: JsonForm::Text, is_key, is_identity: is_key }
        };
        let builder = RecordBuilder {
            producer: Arc::new("p".parse().unwrap()),
            table: "t".into(),
            selection: toml::from_str(&format!("table = 't'\n{settings}")).unwrap(),
            fields: ["a", "b", "c"].map(field).into(),
        };
        let mut records = Vec::new();
        builder.change(ProducerSequence(9, 4), change, &mut records);
        let describe = |record: &Record| {
            let Identity::Sequence(_, ProducerSequence(9, index)) = record.identity else {
                panic!()
            };
            let text = |bytes: &Bytes| str::from_utf8(bytes).unwrap().to_owned();
            let content =
                if record.defect.is_some() { "defect".into() } else { text(&record.payload) };
            format!(
                "{index} {} {} {content}",
                record.operation.unwrap(),
                text(record.key.as_ref().unwrap())
            )
        };
        let found: Vec<_> = records.iter().map(describe).collect();
        assert_eq!(found, expected);
    }

    #[test]
    fn changed_key_is_a_delete_and_an_insert() {
        let change = || Change::Update {
            old: Some(vec![Text("x:y"), Text("z"), Null]),
            new: vec![Text("x"), Text("y:z"), Null],
        };
        let insert = r#"5 insert x:y~1z {"a":"x","b":"y:z","c":null}"#;
        check("", change(), &[r#"4 delete x~1y:z {"a":"x:y","b":"z"}"#, insert]);
        check("operations = ['insert', 'update']", change(), &[insert]);
    }

    #[test]
    fn unchanged_value_never_becomes_null() {
        let change = |old| Change::Update {
            old: Some(vec![Text("x"), Text("y"), old]),
            new: vec![Unchanged, Text("y"), Unchanged],
        };
        let without = r#"5 update x:y {"a":"x","b":"y"}"#;
        check("", change(Null), &["5 update x:y defect"]);
        check("unchanged-values = 'omit'", change(Null), &[without]);
        check("columns = ['a', 'b']", change(Null), &[without]);
        check("", change(Text("z")), &[r#"5 update x:y {"a":"x","b":"y","c":"z"}"#]);
    }

    #[test]
    fn row_without_a_selected_column_is_defective() {
        let change = Change::Insert { new: vec![Text("x"), Text("y"), Null] };
        check("columns = ['d']", change, &["4 insert x:y defect"]);
    }
}
