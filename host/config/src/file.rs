//! Settings from `stead.toml`.

use std::path::{Path, PathBuf};

use stead_terminal::{
    ExitCode,
    text_file::{invisible_mistake, read_text},
};
use toml::de::{DeTable, DeValue};

use crate::{
    InvalidValue,
    definition::Definition,
    settings::{SECTIONS, Settings},
    source::Source,
    suggestion::{closest, for_setting},
    value::TomlType,
};

/// The file that is read if no other is named. It may be missing.
const DEFAULT_FILE: &str = "stead.toml";
/// Guards against reading something that is not a configuration file.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// Reads the configuration file. Returns `None` if there is no `stead.toml` and no other file
/// was named.
pub fn read(named: Option<&Path>) -> Result<Option<(PathBuf, String)>, InvalidValue> {
    let path = named.unwrap_or(Path::new(DEFAULT_FILE));
    match read_text(path, FILE_BYTES_MAX) {
        Ok(text) => Ok(Some((path.to_owned(), text))),
        Err(error) if error.exit_code == ExitCode::NotFound && named.is_none() => Ok(None),
        Err(error) => Err(error.message.into()),
    }
}

/// Applies all settings of a file. Errors are collected, each with its line.
pub fn apply(settings: &mut Settings, path: &Path, text: &str, errors: &mut Vec<String>) {
    let line_at = |offset: usize| format!("{}:{}", path.display(), line_of(text, offset));
    let table = match DeTable::parse(text) {
        Ok(table) => table.into_inner(),
        Err(error) => {
            let place = error.span().map_or(path.display().to_string(), |span| line_at(span.start));
            let line = error.span().map(|span| line_of(text, span.start));
            let cause = line.and_then(|line| invisible_mistake(text, line));
            errors.push(format!("{place}: {}", cause.unwrap_or(error.message())));
            return;
        }
    };
    for (section, value) in &table {
        let section_name: &str = section.get_ref();
        let place = line_at(section.span().start);
        let Some((_, _, definitions)) = SECTIONS.iter().find(|(name, _, _)| *name == section_name)
        else {
            errors.push(format!("{place}: {}", unknown_section(section_name)));
            continue;
        };
        let DeValue::Table(keys) = value.get_ref() else {
            errors.push(format!("{place}: {section_name} is a section: write [{section_name}]"));
            continue;
        };
        for (key, value) in keys {
            let place = line_at(key.span().start);
            let key: &str = key.get_ref();
            let Some(definition) = definitions.iter().find(|known| known.key() == key) else {
                let hint = for_setting(section_name, key);
                errors
                    .push(format!("{place}: unknown setting {key:?} in [{section_name}]; {hint}"));
                continue;
            };
            let source =
                Source::File { path: path.to_owned(), line: line_of(text, value.span().start) };
            let applied = to_text(definition, value.get_ref())
                .and_then(|value| settings.set(definition, &value, source));
            if let Err(reason) = applied {
                errors.push(format!("{place}: {section_name}.{key}: {reason}"));
            }
        }
    }
}

fn unknown_section(name: &str) -> String {
    let known = SECTIONS.map(|(name, _, _)| name);
    match closest(name, known) {
        Some(closest) => format!("unknown section [{name}]; did you mean [{closest}]?"),
        None => format!("unknown section [{name}]; expected one of {}", known.join(", ")),
    }
}

/// The value as text, which all sources have in common.
fn to_text(definition: &Definition, value: &DeValue<'_>) -> Result<String, InvalidValue> {
    let expected = match (definition.toml_type, value) {
        (TomlType::String | TomlType::Size | TomlType::Duration, DeValue::String(text)) => {
            return Ok(text.to_string());
        }
        (TomlType::Integer | TomlType::Size, DeValue::Integer(number)) => {
            return u64::from_str_radix(number.as_str(), number.radix())
                .map(|number| number.to_string())
                .map_err(|_| {
                    format!("{number} is out of range: expected 0 to {}", u64::MAX).into()
                });
        }
        (TomlType::Boolean, DeValue::Boolean(value)) => return Ok(value.to_string()),
        (TomlType::String, DeValue::Array(_)) => "a string; write a list as \"a, b\"",
        (TomlType::String, _) => "a string",
        (TomlType::Integer, _) => "a number without quotes",
        (TomlType::Size, _) => "a size in quotes, as in \"64MiB\"",
        (TomlType::Duration, _) => "a duration in quotes, as in \"10s\"",
        (TomlType::Boolean, _) => "true or false, without quotes",
    };
    Err(format!("expected {expected}").into())
}

fn line_of(text: &str, offset: usize) -> usize {
    text.bytes().take(offset).filter(|byte| *byte == b'\n').count() + 1
}
