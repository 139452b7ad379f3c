//! The settings of a collection, as `stead deploy` takes them and `stead ls` shows them.

use std::time::Duration;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use serde_json::json;
use stead_config::{NodeUrl, duration};
use stead_model::{CollectionSettings, CrdtKind, EntityType, Manifest, collection};
use stead_terminal::{CliError, Table, format_count};

const FIELD_KINDS: [&str; 5] = ["counter", "flag", "register", "multi-value-register", "set"];

/// The flags that can replace the table `[collection]` of a manifest.
#[derive(Debug, clap::Args)]
// clap doesn't require `--collection` beside an argument that conflicts with it.
#[group(requires = "collection", conflicts_with_all = ["path", "entity_type", "topic", "build", "build_command"])]
pub struct KindFlags {
    /// What each key of the collection holds
    #[arg(long, value_parser = kind_parser(&["map"]))]
    kind: Option<CrdtKind>,
    /// What each field holds, if the kind is map
    #[arg(long, value_name = "KIND", value_parser = kind_parser(&[]))]
    values: Option<CrdtKind>,
}

impl KindFlags {
    /// Adds the kinds to a manifest.
    pub fn complete(&self, mut manifest: Manifest) -> Result<Manifest, CliError> {
        let name = &manifest.entity_type;
        let settings = manifest.collection.take().or(self.kind.map(CollectionSettings::new));
        let mut settings = settings.ok_or_else(|| {
            CliError::usage(format!("the collection {name} needs a kind"))
                .hint(format!("--kind is {} or map", FIELD_KINDS.join(", ")))
                .hint("or: --manifest names a file with the table [collection]")
        })?;
        if let Some(kind) = self.kind.filter(|kind| *kind != settings.kind) {
            return Err(CliError::usage(format!(
                "{name} has the kind {}, not {kind}",
                settings.kind
            ))
            .hint("the kind of a collection can't change; use another name"));
        }
        settings.values = self.values.or(settings.values);
        if settings.kind == CrdtKind::Map && settings.values.is_none() && settings.fields.is_empty()
        {
            return Err(CliError::usage(format!("the map {name} needs the kind of its fields"))
                .hint("--values KIND sets it for all fields, and a manifest for each field"));
        }
        let manifest = Manifest { collection: Some(settings), ..manifest };
        let checked = manifest.check(&collection::description());
        checked.map(|()| manifest).map_err(|error| CliError::usage(error.to_string()))
    }
}

/// Adds a row for each setting.
pub fn add_rows(table: &mut Table, settings: &CollectionSettings) {
    table.add("kind", settings.kind.to_string());
    for (field, kind) in &settings.fields {
        table.add(&format!("field {field}"), kind.to_string());
    }
    if let Some(kind) = settings.values {
        table.add(
            if settings.fields.is_empty() { "fields" } else { "other fields" },
            kind.to_string(),
        );
    }
    let ttl =
        settings.ttl_ms.map(|ms| format!("after {}", duration::format(Duration::from_millis(ms))));
    table.add("expiry", ttl.unwrap_or_else(|| "only with ttl-ms in an update".into()));
    table.add("most keys", format_count(settings.keys_max));
    table.add("consistency", json!(settings.consistency).as_str().unwrap_or_default());
}

/// A command that updates a key.
pub fn example_update(
    name: &EntityType,
    settings: &CollectionSettings,
    ingress: &NodeUrl,
) -> String {
    let listed = settings.fields.iter().next().map(|(field, kind)| (field.as_str(), *kind));
    let field = listed.or(settings.values.map(|kind| ("a", kind)));
    let action = match field.map_or(settings.kind, |(_, kind)| kind) {
        CrdtKind::Counter => r#""increment": 1"#,
        CrdtKind::Flag => r#""set": true"#,
        CrdtKind::Set => r#""add": "text""#,
        CrdtKind::Register | CrdtKind::MultiValueRegister | CrdtKind::Map => r#""set": "text""#,
    };
    let field =
        field.map(|(field, _)| format!(r#""field": {}, "#, json!(field)).replace('\'', r"'\''"));
    format!(
        "curl --json '{{{}{action}}}' {ingress}/collections/{name}/1",
        field.unwrap_or_default()
    )
}

fn kind_parser(further: &[&'static str]) -> impl TypedValueParser<Value = CrdtKind> + use<> {
    let names = PossibleValuesParser::new([&FIELD_KINDS, further].concat());
    names.try_map(|name| serde_json::from_value(name.into()))
}
