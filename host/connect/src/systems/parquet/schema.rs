//! The columns of the files, and the row of an event.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use parquet::{
    basic::{Repetition, Type as PhysicalType},
    errors::ParquetError,
    schema::types::Type,
};
use serde::{Deserialize, Deserializer, de::Error as _};

use super::column_type::{Cell, ColumnType};
use crate::{
    event::Event,
    format::Unusable,
    json::{Document, Path},
};

/// The column with the data of events, if the data is JSON.
pub const DATA: &str = "data";
/// The column with all other data.
const DATA_BYTES: &str = "data_bytes";
/// The first columns of every file. [`DATA_BYTES`] and the columns for fields follow.
const EVENT_COLUMNS: [(&str, ColumnType); 6] = [
    ("entity", ColumnType::String),
    ("id", ColumnType::String),
    ("sequence", ColumnType::Integer),
    ("event", ColumnType::String),
    ("time", ColumnType::Timestamp),
    (DATA, ColumnType::Json),
];
const COLUMNS_MAX: usize = 1_000;

/// The columns for fields, ordered by name.
#[derive(Debug, Clone, Default)]
pub struct Schema(Vec<Column>);

#[derive(Debug, Clone)]
struct Column {
    name: String,
    column_type: ColumnType,
    field: Path,
}

/// An entry of `[to.parquet.columns]`.
#[derive(Deserialize)]
#[serde(
    untagged,
    deny_unknown_fields,
    expecting = "expected a type such as \"integer\", or { type = \"integer\", field = \"a.b\" }"
)]
enum Declaration {
    Type(String),
    Field { r#type: String, field: String },
}

impl Schema {
    /// The name and the type of each column for a field.
    pub fn types(&self) -> impl Iterator<Item = (String, String)> {
        self.0.iter().map(|column| (column.name.clone(), column.column_type.to_string()))
    }

    /// The name and the field of each column whose field no event has. Without events, there is none.
    pub fn absent_fields(&self, events: &[Event]) -> impl Iterator<Item = (&str, &Path)> {
        let documents: Vec<_> = events.iter().filter_map(|event| event.document().ok()).collect();
        let is_absent = move |column: &&Column| {
            !events.is_empty() && documents.iter().all(|one| one.get(&column.field).is_none())
        };
        self.0.iter().filter(is_absent).map(|column| (column.name.as_str(), &column.field))
    }

    /// The schema of a file. All columns are optional.
    pub fn parquet_type(&self) -> Result<Type, ParquetError> {
        let columns = EVENT_COLUMNS
            .into_iter()
            .map(|(name, column_type)| column_type.parquet_type(name))
            .chain([Type::primitive_type_builder(DATA_BYTES, PhysicalType::BYTE_ARRAY)])
            .chain(self.0.iter().map(|column| column.column_type.parquet_type(&column.name)))
            .map(|column| column.with_repetition(Repetition::OPTIONAL).build().map(Arc::new));
        Type::group_type_builder("event").with_fields(columns.collect::<Result<_, _>>()?).build()
    }

    /// The cells of an event, in the order of [`Self::parquet_type`].
    pub fn row<'a>(&self, event: &'a Event) -> Result<Vec<Cell<'a>>, Unusable> {
        let integer = |value: u64| {
            let too_large = |_| Unusable("the event's number or time is too large".into());
            value.try_into().map(Cell::Int64).map_err(too_large)
        };
        let json = event.is_json.then(|| str::from_utf8(&event.data).ok()).flatten();
        let mut row = Vec::with_capacity(EVENT_COLUMNS.len() + 1 + self.0.len());
        row.extend([
            Cell::Text(event.address.to_string().into()),
            Cell::Text(event.address.id.as_str().into()),
            integer(event.sequence.get())?,
            Cell::Text(event.name.as_str().into()),
            integer(event.time.get().saturating_mul(1_000))?,
        ]);
        row.extend(match json {
            Some(json) => [Cell::Text(json.into()), Cell::Null],
            None => [Cell::Null, Cell::Binary(&event.data)],
        });
        // An event without data has no fields.
        if self.0.is_empty() || event.data.is_empty() {
            row.extend(self.0.iter().map(|_| Cell::Null));
            return Ok(row);
        }
        let document = event.document()?;
        for column in &self.0 {
            row.push(column.cell(&document)?);
        }
        Ok(row)
    }
}

impl Column {
    fn cell<'a>(&self, document: &Document<'a>) -> Result<Cell<'a>, Unusable> {
        let Some(value) = document.get(&self.field) else { return Ok(Cell::Null) };
        self.column_type.convert(value).ok_or_else(|| {
            Unusable(format!("the column {:?} needs {}", self.name, self.column_type.expected()))
        })
    }
}

impl<'de> Deserialize<'de> for Schema {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let declarations = BTreeMap::<String, Declaration>::deserialize(deserializer)?;
        if declarations.len() > COLUMNS_MAX {
            return Err(D::Error::custom(format!("expected at most {COLUMNS_MAX} columns")));
        }
        // DuckDB, Spark and Athena ignore the case of names.
        let mut taken: BTreeSet<String> = EVENT_COLUMNS.map(|(name, _)| name.into()).into();
        taken.insert(DATA_BYTES.into());
        let columns = declarations.into_iter().map(|(name, declaration)| {
            let invalid =
                |reason: &dyn std::fmt::Display| D::Error::custom(format!("column {name:?}: {reason}"));
            let (column_type, field) = match &declaration {
                Declaration::Type(column_type) => (column_type, &name),
                Declaration::Field { r#type, field } => (r#type, field),
            };
            if name.is_empty() || !taken.insert(name.to_lowercase()) {
                return Err(invalid(&format_args!(
                    "the name is empty or taken; write OTHER_NAME = {{ type = {column_type:?}, field = {field:?} }}"
                )));
            }
            Ok(Column {
                column_type: column_type.parse().map_err(|error| invalid(&error))?,
                field: field.parse().map_err(|error| invalid(&error))?,
                name: name.clone(),
            })
        });
        columns.collect::<Result<_, _>>().map(Self)
    }
}
