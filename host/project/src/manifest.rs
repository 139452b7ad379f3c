//! Reads `entity.toml`, the manifest of an entity type.

use std::path::Path;

use serde::Deserialize as _;
use stead_model::{EntityType, Manifest};
use stead_terminal::{
    CliError,
    text_file::{invisible_mistake, read_text},
};
use toml::de::{DeTable, DeValue, Deserializer};

/// The file name of the manifest in a project.
pub const MANIFEST_FILE: &str = "entity.toml";
/// Guards against reading something that is not a manifest.
const MANIFEST_BYTES_MAX: u64 = 1 << 20;

/// A syntax error or invalid value, with its line if known.
struct ManifestError {
    line: Option<usize>,
    reason: String,
}

/// Reads a manifest. `name` replaces the type's name in the file, which can then be missing.
pub fn read_manifest(path: &Path, name: Option<&EntityType>) -> Result<Manifest, CliError> {
    let text = read_text(path, MANIFEST_BYTES_MAX)?;
    parse(&text, name).map_err(|ManifestError { line, reason }| {
        let hints =
            Vec::from_iter(line.and_then(|line| invisible_mistake(&text, line)).map(Into::into));
        let line = line.map_or(String::new(), |line| format!(":{line}"));
        CliError { hints, ..CliError::usage(format!("{}{line}: {reason}", path.display())) }
    })
}

fn parse(text: &str, name: Option<&EntityType>) -> Result<Manifest, ManifestError> {
    let with_type;
    let (text, added_lines) = match name {
        Some(name) if !has_type(text) => {
            with_type = format!("type = \"{name}\"\n{text}");
            (with_type.as_str(), 1)
        }
        _ => (text, 0),
    };
    let parsed = DeTable::parse(text).and_then(|mut table| {
        table.get_mut().iter_mut().for_each(|(_, value)| dates_to_strings(value.get_mut()));
        Manifest::deserialize(Deserializer::from(table))
    });
    let mut manifest = parsed.map_err(|error| ManifestError {
        line: error.span().map(|span| {
            let breaks = text.bytes().take(span.start).filter(|byte| *byte == b'\n').count();
            (breaks + 1).saturating_sub(added_lines).max(1)
        }),
        reason: error.message().lines().collect::<Vec<_>>().join("; "),
    })?;
    if let Some(name) = name {
        manifest.entity_type = name.clone();
    }
    Ok(manifest)
}

/// TOML has dates without quotes. A manifest has them as strings, as in JSON.
fn dates_to_strings(value: &mut DeValue<'_>) {
    match value {
        DeValue::Datetime(date) => *value = DeValue::String(date.to_string().into()),
        DeValue::Array(items) => items.iter_mut().for_each(|item| dates_to_strings(item.get_mut())),
        DeValue::Table(table) => {
            table.iter_mut().for_each(|(_, value)| dates_to_strings(value.get_mut()));
        }
        DeValue::String(_) | DeValue::Integer(_) | DeValue::Float(_) | DeValue::Boolean(_) => {}
    }
}

fn has_type(text: &str) -> bool {
    toml::from_str::<toml::Table>(text).is_ok_and(|table| table.contains_key("type"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(name: &str) -> EntityType {
        EntityType::new(name).expect("a valid name")
    }

    fn error_in(text: &str, flag: Option<&str>) -> (Option<usize>, String) {
        match parse(text, flag.map(name).as_ref()) {
            Ok(manifest) => panic!("{manifest:?} is valid"),
            Err(ManifestError { line, reason }) => (line, reason),
        }
    }

    #[test]
    fn type_flag_overrides_the_manifest() {
        for (text, flag, expected) in [
            ("type = \"cart\"", None, "cart"),
            ("type = \"cart\"", Some("basket"), "basket"),
            ("", Some("basket"), "basket"),
            ("[snapshot]\nevery-events = 1\n", Some("basket"), "basket"),
        ] {
            let Ok(manifest) = parse(text, flag.map(name).as_ref()) else { panic!("{text:?}") };
            assert_eq!(manifest.entity_type, name(expected), "{text:?} {flag:?}");
        }
    }

    #[test]
    fn manifests_in_the_guide_of_webhooks_are_valid() {
        let guide = include_str!("../../../docs/guides/webhooks.md");
        let blocks = guide.split("```toml\n").skip(1).filter_map(|rest| rest.split("```").next());
        let manifests: Vec<_> = blocks.filter_map(|text| parse(text, None).ok()).collect();
        assert_eq!((manifests.len(), manifests[0].webhooks.len()), (2, 1));
        assert!(manifests[0].allows_host("shipping.example.com"));
        assert_eq!(manifests[1].public_events.len(), 2);
    }

    #[test]
    fn dates_need_no_quotes_but_a_time_zone() {
        let text = |since| format!("[consumer-groups.g]\nevents = [\"e\"]\nsince = {since}\n");
        let [plain, quoted] = ["2026-12-24 19:00:00+01:00", "'2026-12-24T18:00:00Z'"]
            .map(|since| parse(&text(since), Some(&name("t"))).ok().expect("a manifest"));
        assert_eq!(plain, quoted);
        let (line, reason) = error_in(&text("2026-12-24"), Some("t"));
        assert!(line == Some(3) && reason.contains("time zone"), "{line:?} {reason}");
    }

    #[test]
    fn file_with_a_byte_order_mark_takes_the_type_flag() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(file.path(), "\u{feff}mcp = true\r\n").expect("written");
        assert!(read_manifest(file.path(), Some(&name("t"))).expect("a manifest").mcp);
    }

    #[test]
    fn errors_name_the_line_in_the_file() {
        let (line, reason) = error_in("type = \"cart\"\n\nisolatoin = \"shared\"\n", None);
        assert_eq!(line, Some(3));
        assert!(reason.contains("isolatoin") && reason.contains("isolation"), "{reason}");
        let (line, _) = error_in("[snapshot]\nevery = 1\n", Some("cart"));
        assert_eq!(line, Some(2), "the line of the type's name doesn't count");
        assert!(error_in("", None).1.contains("type"));
        error_in("type = \"Not A Type\"", None);
    }
}
