//! `stead config --example`: a `stead.toml` with every setting.

use std::fmt::Write as _;

use crate::{definition::Definition, settings::SECTIONS, value::TomlType};

/// A configuration file with all settings at their defaults, commented out.
pub fn example_file() -> String {
    let mut text = String::from(
        "# All settings with their defaults. Uncomment what you want to change.\n\
         # The environment variable STEAD_SECTION_KEY overrides this file, and the flag\n\
         # --set section.key=value overrides both.\n",
    );
    for (section, doc, definitions) in SECTIONS {
        text.push('\n');
        for line in doc {
            let _ = writeln!(text, "#{line}");
        }
        let _ = writeln!(text, "[{section}]");
        for definition in definitions {
            let _ = writeln!(text);
            for line in definition.doc {
                let _ = writeln!(text, "#{line}");
            }
            let _ = writeln!(text, "# {} = {}", definition.key(), toml_default(definition));
        }
    }
    text
}

fn toml_default(definition: &Definition) -> String {
    match definition.toml_type {
        TomlType::Integer | TomlType::Boolean => definition.default.to_owned(),
        TomlType::String | TomlType::Size | TomlType::Duration => {
            format!("{:?}", definition.default)
        }
    }
}
