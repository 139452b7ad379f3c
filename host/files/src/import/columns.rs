//! Matches the columns of a file with the fields of a command.

use stead_model::Operation;
use stead_schemas::{Content, Endpoint, Fields, Shape, ValueTypes};
use stead_terminal::CliError;

use super::{
    cell::{Field, shown},
    options::ColumnOptions,
};

/// The most names in a message.
const LISTED_MAX: usize = 40;
pub const TITLE_HINT: &str = "--skip-lines COUNT skips a title above the header";
pub const UNKNOWN_HINT: &str = "--rename COLUMN=FIELD fills another field; --ignore COLUMN or --ignore-unknown leaves columns out";

/// The command that rows are sent to.
#[derive(Debug, Clone)]
pub struct Target {
    pub(super) command: String,
    /// Sorted by name.
    pub(super) fields: Vec<Field>,
    /// Whether the command takes fields that its schema doesn't name.
    is_open: bool,
    pub(super) takes_argument: bool,
}

/// What becomes of a column.
#[derive(Debug, Clone, Default)]
pub struct Column {
    pub name: String,
    pub is_id: bool,
    /// The field that the column fills, and the field's name as JSON.
    pub field: Option<(Field, String)>,
    /// Whether the column has no use, and the user hasn't said to leave it out.
    pub is_unknown: bool,
}

impl Target {
    /// Reads the fields from a command's schema. Fails if the argument is no JSON object.
    pub fn new(operation: &Operation) -> Result<Self, CliError> {
        let argument = Endpoint { operation, is_command: true }.argument();
        let known = Fields::from_schema(operation.request_schema.as_deref());
        let shape = match &argument {
            Content::Empty => &Shape::Null,
            Content::Json(shape) if shape.alternatives().iter().any(is_object) => {
                shape.simplified()
            }
            Content::Json(_) | Content::Bytes(_) => {
                let name = &operation.name;
                let message =
                    format!("the argument of {name} is no JSON object, so no row fits it");
                return Err(CliError::usage(message));
            }
        };
        let field = |(name, types): (&str, &ValueTypes)| Field {
            name: name.into(),
            types: types.clone(),
            is_required: matches!(shape, Shape::Object(object)
                if object.fields.get(name).is_some_and(|field| field.is_required)),
        };
        let mut fields: Vec<Field> = known.iter().map(field).collect();
        fields.sort_by(|a, b| a.name.cmp(&b.name));
        let is_open = matches!(shape, Shape::Map(_)) || (*shape == Shape::Any && fields.is_empty());
        let takes_argument = argument != Content::Empty;
        Ok(Self { command: operation.name.clone(), fields, is_open, takes_argument })
    }

    /// The use of the column with this name.
    pub(super) fn column(&self, name: &str, options: &ColumnOptions) -> Column {
        let is_id = options.id.as_deref() == Some(name);
        let is_ignored = options.ignored.iter().any(|ignored| ignored == name);
        let renamed = value_for(name, &options.renamed);
        let mut field = self.field(renamed.map_or(name, String::as_str)).filter(|_| !is_ignored);
        if let (Some(field), Some(types)) = (&mut field, value_for(name, &options.types)) {
            field.types = types.clone();
        }
        let may_be_unused = is_id || is_ignored || options.ignores_unknown;
        let is_unknown = field.is_none() && (renamed.is_some() || !may_be_unused);
        let field = field.map(|field| {
            let json_name = serde_json::Value::from(field.name.as_str()).to_string();
            (field, json_name)
        });
        Column { name: name.into(), is_id, field, is_unknown }
    }

    fn field(&self, name: &str) -> Option<Field> {
        let unnamed =
            || Field { name: name.into(), types: ValueTypes::default(), is_required: false };
        let known = find(&self.fields, |field| &field.name, name).cloned();
        known.or_else(|| (self.is_open && !name.is_empty()).then(unnamed))
    }

    /// The use of each column of a table. The error names all columns that are unknown, missing or repeated.
    pub(super) fn columns(
        &self,
        file: &str,
        header: &[String],
        options: &ColumnOptions,
    ) -> Result<Vec<Column>, CliError> {
        let (mut options, mut absent) = (options.clone(), Vec::new());
        for name in named_columns(&mut options) {
            match find(header, |name| name, name) {
                Some(spelled) => name.clone_from(spelled),
                None => absent.push(name.clone()),
            }
        }
        let columns: Vec<Column> = header.iter().map(|name| self.column(name, &options)).collect();
        let absent = absent.iter().map(String::as_str).chain(self.unfilled(&columns));
        let unknown = columns.iter().filter(|column| column.is_unknown && !column.name.is_empty());
        let faults = [
            ("missing", list(absent)),
            ("unknown", list(unknown.map(|column| column.name.as_str()))),
            ("repeated", list(repeated(&columns.iter().collect::<Vec<_>>()))),
        ];
        let faults = faults.into_iter().filter(|(_, names)| !names.is_empty());
        let faults: Vec<_> =
            faults.map(|(kind, names)| format!("{kind} columns: {names}")).collect();
        if faults.is_empty() {
            return Ok(columns);
        }
        let fields = self.fields.iter().map(|field| field.name.as_str());
        let (command, faults) = (&self.command, faults.join("; "));
        Err(CliError::usage(format!("{file} doesn't fit the command {command}: {faults}"))
            .hint(format!("the file's header: {}", list(header.iter().map(String::as_str))))
            .hint(format!("the command's fields: {}", list(fields)))
            .hint(UNKNOWN_HINT)
            .hint(TITLE_HINT))
    }

    /// The required fields that none of the columns fills.
    pub(super) fn unfilled<'a>(
        &'a self,
        columns: impl IntoIterator<Item = &'a Column> + Clone,
    ) -> impl Iterator<Item = &'a str> {
        let required = self.fields.iter().filter(|field| field.is_required);
        required.map(|field| field.name.as_str()).filter(move |name| {
            !columns.clone().into_iter().any(|column| column.field_name() == Some(*name))
        })
    }
}

impl Column {
    fn field_name(&self) -> Option<&str> {
        self.field.as_ref().map(|(field, _)| field.name.as_str())
    }
}

/// The columns that have the same use as an earlier one.
pub fn repeated<'a>(columns: &[&'a Column]) -> impl Iterator<Item = &'a str> {
    let (mut fields, mut has_id) = (std::collections::HashSet::new(), false);
    columns.iter().filter_map(move |column| {
        let repeats_id = column.is_id && std::mem::replace(&mut has_id, true);
        let repeats_field = column.field_name().is_some_and(|name| !fields.insert(name));
        (repeats_id || repeats_field).then_some(column.name.as_str())
    })
}

fn is_object(shape: &Shape) -> bool {
    matches!(shape, Shape::Object(_) | Shape::Map(_) | Shape::Any)
}

fn named_columns(options: &mut ColumnOptions) -> impl Iterator<Item = &mut String> {
    let renamed = options.renamed.iter_mut().map(|(column, _)| column);
    let typed = options.types.iter_mut().map(|(column, _)| column);
    options.id.iter_mut().chain(&mut options.ignored).chain(renamed).chain(typed)
}

fn value_for<'a, T>(name: &str, pairs: &'a [(String, T)]) -> Option<&'a T> {
    pairs.iter().find(|(column, _)| column == name).map(|(_, value)| value)
}

/// The item with exactly this name, or else the only one that differs just in case, spaces, `_` and `-`.
fn find<'a, T>(items: &'a [T], name_of: impl Fn(&T) -> &String, name: &str) -> Option<&'a T> {
    fn letters(name: &str) -> impl Iterator<Item = char> {
        let is_letter = |c: &char| !c.is_whitespace() && !matches!(c, '_' | '-');
        name.chars().filter(is_letter).flat_map(char::to_lowercase)
    }
    items.iter().find(|item| name_of(item) == name).or_else(|| {
        let mut similar = items.iter().filter(|item| letters(name_of(item)).eq(letters(name)));
        similar.next().filter(|_| similar.next().is_none())
    })
}

fn list<'a>(mut names: impl Iterator<Item = &'a str>) -> String {
    let mut listed: Vec<String> = names.by_ref().take(LISTED_MAX).map(shown).collect();
    listed.extend(names.next().map(|_| "…".into()));
    listed.join(", ")
}
