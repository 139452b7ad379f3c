//! Converts the value of one cell, or of one member of a JSON object, to the type of its field.

use stead_schemas::ValueTypes;

use super::{
    number,
    options::{ColumnOptions, DecimalMark},
};
use crate::json_object::{on_one_line, text_of};

/// What R, pandas and databases write for a missing value.
const USUAL_NULLS: [&str; 7] = ["NA", "N/A", "#N/A", "NULL", "NaN", "None", "\\N"];
/// How much of a value a message shows.
const SHOWN_CHARS_MAX: usize = 80;

/// A value in a row.
#[derive(Debug, Clone, Copy)]
pub enum Value<'a> {
    /// A cell of a table.
    Cell(&'a str),
    /// Valid JSON.
    Json(&'a str),
}

/// A field of the command.
#[derive(Debug, Clone)]
pub struct Field {
    pub name: String,
    pub types: ValueTypes,
    /// Whether the command needs a value.
    pub is_required: bool,
}

/// Why a row can't be sent.
#[derive(Debug)]
pub enum Fault {
    /// The row is rejected, for this reason.
    Row(String),
    /// The file is refused, because other rows may be misread without an error.
    File { fault: String, hint: String },
}

/// How the cells of a file are written.
pub struct Notation {
    nulls: Vec<String>,
    decimal_mark: Option<DecimalMark>,
    /// Spreadsheets write semicolons where the decimal mark is a comma.
    has_semicolons: bool,
}

impl Notation {
    pub fn new(options: &ColumnOptions, has_semicolons: bool) -> Self {
        Self { nulls: options.nulls.clone(), decimal_mark: options.decimal_mark, has_semicolons }
    }

    /// Whether the user has named the text as a missing value.
    pub fn is_null(&self, text: &str) -> bool {
        self.nulls.iter().any(|null| null == text.trim())
    }

    /// The JSON for a field. `None` leaves the field out.
    pub fn convert(&self, field: &Field, value: Value<'_>) -> Result<Option<String>, Fault> {
        match value {
            Value::Cell(text) => self.convert_cell(field, text),
            Value::Json("null") => missing(field),
            Value::Json(json) => match text_of(json) {
                Some(text) if self.is_null(&text) => missing(field),
                Some(text) if !field.types.allows_text() => self.convert_cell(field, &text),
                Some(_) => Ok(Some(json.into())),
                None if field.types.is_untyped() => Ok(Some(json.into())),
                None => convert_json(field, json).map(Some),
            },
        }
    }

    fn convert_cell(&self, field: &Field, text: &str) -> Result<Option<String>, Fault> {
        let types = &field.types;
        let text = if types.allows_text() { text } else { text.trim() };
        let needs_text = field.is_required && types.allows_text() && !types.allows_null();
        if self.is_null(text) || (text.is_empty() && !needs_text) {
            return missing(field);
        }
        let json = match types.allows_text() {
            true => convert(types, text),
            false => self.convert_typed(field, text)?,
        };
        json.map(Some).ok_or_else(|| self.mismatch(field, text))
    }

    /// Converts a cell whose field takes no text.
    fn convert_typed(&self, field: &Field, text: &str) -> Result<Option<String>, Fault> {
        let types = &field.types;
        if types.is_numeric() {
            self.check_number(field, text)?;
            let mark = self.decimal_mark.unwrap_or(DecimalMark::Point);
            match number::to_json(text, mark) {
                Some(json) => return Ok(convert(types, &json)),
                // Among decimal commas, `1.5` is a mistake.
                None if number::to_json(text, DecimalMark::Point).is_some() => return Ok(None),
                None => {}
            }
        }
        let boolean = match text.to_ascii_lowercase().as_str() {
            "true" | "t" | "yes" | "1" => convert(types, "true"),
            "false" | "f" | "no" | "0" => convert(types, "false"),
            _ => None,
        };
        // The ingress takes `null` as a missing value. In a file, --null decides that.
        Ok(boolean.or_else(|| convert(types, text).filter(|json| json != "null")))
    }

    fn check_number(&self, field: &Field, text: &str) -> Result<(), Fault> {
        let is_integer = !field.types.has_fractions();
        if is_integer && number::is_shortened(text) {
            return Err(shortened(&field.name, text));
        }
        let has_points =
            (is_integer || self.has_semicolons) && number::may_have_thousands_points(text);
        if self.decimal_mark.is_some() || !(has_points || number::has_comma(text)) {
            return Ok(());
        }
        Err(Fault::File {
            fault: format!("{} is {}, which depends on the decimal mark", field.name, shown(text)),
            hint:
                "pass --decimal-comma for numbers such as 1.234,5, or --decimal-point for 1,234.5"
                    .into(),
        })
    }

    fn mismatch(&self, field: &Field, text: &str) -> Fault {
        let fault = field.types.type_error(&field.name, text).0;
        if self.nulls.is_empty() && USUAL_NULLS.iter().any(|null| null.eq_ignore_ascii_case(text)) {
            // Columns of text would take the same marker as a value.
            let hint = format!(
                "if that is a missing value in all columns, pass --null '{text}'; --null '' rejects such rows"
            );
            return Fault::File { fault, hint };
        }
        Fault::Row(fault)
    }
}

/// The fault of a long number that a spreadsheet has saved with an exponent.
pub fn shortened(name: &str, text: &str) -> Fault {
    let text = shown(text);
    Fault::Row(format!(
        "{name} is {text}: a spreadsheet has dropped digits; format the column as text"
    ))
}

/// A user's text for a message: in quotes, and shortened.
pub fn shown(text: &str) -> String {
    format!("{:?}", text.chars().take(SHOWN_CHARS_MAX).collect::<String>())
}

/// The fault of a row without a value that it needs.
pub fn no_value(name: &str) -> Fault {
    Fault::Row(format!("{name} has no value"))
}

fn missing(field: &Field) -> Result<Option<String>, Fault> {
    match (field.types.allows_null(), field.is_required) {
        (true, _) => Ok(Some("null".into())),
        (false, false) => Ok(None),
        (false, true) => Err(no_value(&field.name)),
    }
}

/// Checks the type of a value that is no string.
fn convert_json(field: &Field, json: &str) -> Result<String, Fault> {
    match convert(&field.types, json) {
        Some(converted) if !converted.starts_with('"') => Ok(converted),
        Some(_) => Err(Fault::Row(format!("{} must be a valid JSON string", field.name))),
        None => Err(Fault::Row(field.types.type_error(&field.name, json).0)),
    }
}

fn convert(types: &ValueTypes, text: &str) -> Option<String> {
    let json = String::from_utf8(types.convert(text)?).ok()?;
    Some(if json.starts_with(['{', '[']) { on_one_line(&json).into_owned() } else { json })
}
