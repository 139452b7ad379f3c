//! The rows for events. In a table, each field of the events' schemas has a column.

use std::collections::BTreeSet;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::value::RawValue;
use stead_model::{EventKind, RecordedEvent, format_timestamp};
use stead_schemas::event_fields;

use crate::JsonObject;

const FIRST_COLUMNS: [&str; 5] = ["type", "id", "sequence", "time", "event"];
const BODY: &str = "body";
const BODY_BASE64: &str = "body-base64";

/// Makes a row of an event.
pub struct EventRows {
    /// The fields that have columns of their own.
    fields: BTreeSet<String>,
}

impl EventRows {
    /// Gives each outermost field of these events a column.
    pub fn new<'a>(kinds: impl Iterator<Item = &'a EventKind>) -> Self {
        Self { fields: kinds.flat_map(event_fields::names).collect() }
    }

    /// All columns that a row may have.
    pub fn columns(&self) -> Vec<String> {
        let fields = self.fields.iter().map(|field| column_of(field));
        let first = FIRST_COLUMNS.into_iter().map(String::from);
        first.chain(fields).chain([BODY.into(), BODY_BASE64.into()]).collect()
    }

    /// The row. `body` has what no other column has, such as the fields of earlier versions.
    pub fn row(&self, recorded: &RecordedEvent) -> JsonObject {
        let RecordedEvent { from, sequence, at, event } = recorded;
        let [entity_type, id, number, time, name] = FIRST_COLUMNS;
        let mut row = JsonObject::default();
        row.push(entity_type, &from.entity_type);
        row.push(id, &from.id);
        row.push(number, &sequence.get());
        row.push(time, &format_timestamp(*at));
        row.push(name, &event.name);
        match serde_json::from_slice::<Box<RawValue>>(&event.body) {
            Ok(body) => self.push_body(&mut row, body),
            Err(_) => row.push(BODY_BASE64, &BASE64_STANDARD.encode(&event.body)),
        }
        row
    }

    fn push_body(&self, row: &mut JsonObject, body: Box<RawValue>) {
        let object = (!self.fields.is_empty()).then(|| serde_json::from_str(body.get()).ok());
        let Some(JsonObject(members)) = object.flatten() else {
            return row.0.push((BODY.into(), body));
        };
        let mut rest = JsonObject::default();
        for (name, value) in members {
            let column = column_of(&name);
            match self.fields.contains(&name) && row.get(&column).is_none() {
                true => row.0.push((column, value)),
                false => rest.0.push((name, value)),
            }
        }
        if !rest.0.is_empty() {
            row.push(BODY, &rest);
        }
    }
}

fn column_of(field: &str) -> String {
    format!("{BODY}.{field}")
}

#[cfg(test)]
mod tests {
    use stead_model::{Event, SequenceNumber, TimestampMs};

    use super::*;

    #[test]
    fn no_part_of_a_body_is_lost() {
        let rows = EventRows { fields: ["amount".into()].into() };
        for (body, members) in [
            (&br#"{"amount":1.10}"#[..], r#""body.amount":1.10"#),
            (br#"{"old":2,"amount":1}"#, r#""body.amount":1,"body":{"old":2}"#),
            (b"[1,\n2]", r#""body":[1, 2]"#),
            (b"\xff", r#""body-base64":"/w==""#),
        ] {
            let event = Event { name: "paid".into(), body: body.into() };
            let (from, sequence) = ("account/007".parse().unwrap(), SequenceNumber(3));
            let row = rows.row(&RecordedEvent { from, sequence, at: TimestampMs(0), event });
            let first = r#""type":"account","id":"007","sequence":3,"time":"1970-01-01T00:00:00.000Z","event":"paid""#;
            assert_eq!(row.to_string(), format!("{{{first},{members}}}"));
            assert!(row.0.iter().all(|(name, _)| rows.columns().contains(name)));
        }
    }
}
