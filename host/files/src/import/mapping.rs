//! Makes a message of a row.

use stead_model::{EntityId, topic::DEFAULT_KEY};
use stead_terminal::CliError;

use super::{
    cell::{Fault, Notation, Value, no_value, shortened, shown},
    columns::{Column, TITLE_HINT, Target, UNKNOWN_HINT, repeated},
    number,
    options::ColumnOptions,
    rows::{LINE_COLUMN, Layout, REASON_COLUMN, Row, RowContent, TEXT_MEMBER},
    source::Source,
};
use crate::{Delimiter, JsonObject, json_object::text_of};

/// What is sent for a row.
#[derive(Debug, PartialEq, Eq)]
pub struct Message {
    /// The entity's id, or the topic's key.
    pub id: EntityId,
    /// One line of JSON, if the command takes an argument.
    pub body: Option<String>,
}

/// Converts the rows of one file for one command.
pub struct Mapping {
    source: Source,
    target: Target,
    options: ColumnOptions,
    notation: Notation,
    /// The columns of a table, or the members of the latest JSON object.
    columns: Vec<Column>,
}

impl Mapping {
    /// Fails if the columns of a table don't fit the command.
    pub fn new(
        source: &Source,
        layout: &Layout,
        target: &Target,
        options: &ColumnOptions,
    ) -> Result<Self, CliError> {
        let (columns, has_semicolons) = match layout {
            Layout::JsonLines => (Vec::new(), false),
            Layout::Table { delimiter, header } => (
                target.columns(source.name(), header, options)?,
                *delimiter == Delimiter::SEMICOLON,
            ),
        };
        let notation = Notation::new(options, has_semicolons);
        let (source, target, options) = (source.clone(), target.clone(), options.clone());
        Ok(Self { source, target, options, notation, columns })
    }

    /// The message, or the reason why the row is rejected. Fails if the row casts doubt on the whole file.
    pub fn convert(&mut self, row: &Row) -> Result<Result<Message, String>, CliError> {
        let converted = match &row.content {
            RowContent::Cells(cells) => self.convert_cells(cells),
            RowContent::Json(text) => self.convert_object(text),
        };
        match converted {
            Ok(message) => Ok(Ok(message)),
            Err(Fault::Row(reason)) => Ok(Err(reason)),
            Err(Fault::File { fault, hint }) => {
                Err(self.source.refusal(row.line, fault).hint(hint))
            }
        }
    }

    fn convert_cells(&self, cells: &[String]) -> Result<Message, Fault> {
        let lacks_cells = self.columns.iter().skip(cells.len()).any(|lost| !lost.name.is_empty());
        if lacks_cells || cells.iter().skip(self.columns.len()).any(|cell| !cell.trim().is_empty())
        {
            let (found, expected) = (cells.len(), self.columns.len());
            let noun = if found == 1 { "cell" } else { "cells" };
            return Err(Fault::Row(format!(
                "the row has {found} {noun}, but the header has {expected}"
            )));
        }
        let pairs = || self.columns.iter().zip(cells);
        if pairs().all(|(column, cell)| cell.trim_start_matches('\u{feff}').trim() == column.name) {
            return Err(Fault::Row("the row repeats the header".into()));
        }
        if let Some(index) =
            pairs().position(|(column, cell)| column.is_unknown && !cell.trim().is_empty())
        {
            let fault = format!("column {} has a value, but no name in the header", index + 1);
            let hint = format!("--ignore-unknown leaves it out; {TITLE_HINT}");
            return Err(Fault::File { fault, hint });
        }
        self.message(cells.iter().map(|cell| Value::Cell(cell)))
    }

    fn convert_object(&mut self, text: &str) -> Result<Message, Fault> {
        let JsonObject(mut members) = serde_json::from_str(text).map_err(|error| {
            let cause = error.to_string().replace(" at line 1 column ", " at column ");
            Fault::Row(format!("the line is no JSON object: {cause}"))
        })?;
        members.retain(|(name, _)| name != LINE_COLUMN && name != REASON_COLUMN);
        if members.iter().any(|(name, _)| name == TEXT_MEMBER) {
            return Err(Fault::Row(format!("replace the line by the corrected {TEXT_MEMBER}")));
        }
        let names = members.iter().map(|(name, _)| name);
        if !names.clone().eq(self.columns.iter().map(|column| &column.name)) {
            self.columns = names.map(|name| self.target.column(name, &self.options)).collect();
        }
        self.check_members()?;
        self.message(members.iter().map(|(_, value)| Value::Json(value.get())))
    }

    fn check_members(&self) -> Result<(), Fault> {
        if let Some(unknown) = self.columns.iter().find(|column| column.is_unknown) {
            let (command, name) = (&self.target.command, shown(&unknown.name));
            let fault = format!("the command {command} has no field for {name}");
            return Err(Fault::File { fault, hint: UNKNOWN_HINT.into() });
        }
        if let Some(name) = repeated(&self.columns.iter().collect::<Vec<_>>()).next() {
            return Err(Fault::Row(format!("{} is repeated", shown(name))));
        }
        self.target.unfilled(&self.columns).next().map_or(Ok(()), |name| Err(no_value(name)))
    }

    fn message<'a>(&self, values: impl Iterator<Item = Value<'a>>) -> Result<Message, Fault> {
        let (mut id, mut body) = (None, String::from("{"));
        for (column, value) in self.columns.iter().zip(values) {
            if column.is_id {
                id = Some(value);
            }
            if let Some((field, json_name)) = &column.field
                && let Some(json) = self.notation.convert(field, value)?
            {
                body.extend([if body.len() > 1 { "," } else { "" }, json_name, ":", &json]);
            }
        }
        body.push('}');
        Ok(Message { id: self.id(id)?, body: self.target.takes_argument.then_some(body) })
    }

    fn id(&self, value: Option<Value<'_>>) -> Result<EntityId, Fault> {
        let name = self.options.id.as_deref().unwrap_or_default();
        let text = match value {
            _ if self.options.id.is_none() => DEFAULT_KEY.into(),
            None | Some(Value::Json("null")) => String::new(),
            Some(Value::Cell(text)) => text.into(),
            Some(Value::Json(json)) if json.bytes().all(|b| b == b'-' || b.is_ascii_digit()) => {
                json.into()
            }
            Some(Value::Json(json)) => text_of(json)
                .ok_or_else(|| Fault::Row(format!("{name} must be a string or an integer")))?,
        };
        if text.trim().is_empty() || self.notation.is_null(&text) {
            return Err(no_value(name));
        }
        if text.trim() != text {
            let text = shown(&text);
            let advice =
                "which would be another id than without them; --trim removes them from cells";
            return Err(Fault::Row(format!("{name} is {text} with outer spaces, {advice}")));
        }
        if number::is_shortened(&text) {
            return Err(shortened(name, &text));
        }
        EntityId::new(&text).map_err(|error| Fault::Row(format!("{name}: {error}")))
    }
}
