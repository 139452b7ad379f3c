//! Suggestions for misspelled names.

use crate::{definition::Definition, settings};

/// The known name that is most similar to `name`, if one is similar enough.
pub fn closest<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    known
        .into_iter()
        .map(|known| (strsim::jaro_winkler(name, known), known))
        .filter(|(similarity, _)| *similarity > 0.75)
        .max_by(|a, b| a.0.total_cmp(&b.0))
        .map(|(_, known)| known)
}

/// A hint for a setting that doesn't exist.
pub fn for_setting(section: &str, key: &str) -> String {
    let keys: Vec<String> =
        settings::definitions().filter(|d| d.section == section).map(Definition::key).collect();
    if let Some(key) = closest(&key.replace('_', "-"), keys.iter().map(String::as_str)) {
        return format!("did you mean {key}?");
    }
    let all: Vec<(String, String)> = settings::definitions().map(|d| (d.key(), d.name())).collect();
    match closest(key, all.iter().map(|(key, _)| key.as_str())) {
        Some(closest) => {
            let setting = all.iter().find(|(key, _)| key == closest);
            format!("did you mean {}?", setting.map_or(closest, |(_, name)| name))
        }
        None => "`stead config` lists all settings".into(),
    }
}
