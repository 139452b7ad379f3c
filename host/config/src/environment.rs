//! Settings from `STEAD_…` environment variables.

use crate::{
    settings::{self, SECTIONS, Settings},
    source::Source,
    suggestion::closest,
};

/// Applies all variables that name a setting.
///
/// Returns a warning for each variable that looks like a setting but is none. These are not
/// errors, because others may set such variables. Those of Kubernetes services are ignored.
pub fn apply(
    settings: &mut Settings,
    variables: &[(String, String)],
    errors: &mut Vec<String>,
) -> Vec<String> {
    let value_of =
        |name: &str| variables.iter().find(|(key, _)| key == name).map(|(_, value)| value);
    let mut known = vec!["STEAD_CONFIG".to_owned()];
    for definition in settings::definitions() {
        // The full name is applied last, so it overrides the alias.
        let alias = definition.environment_alias.map(str::to_owned);
        for name in alias.into_iter().chain([definition.environment()]) {
            if let Some(value) = value_of(&name)
                && let Err(reason) =
                    settings.set(definition, value, Source::Environment(name.clone()))
            {
                errors.push(format!("{name}: {reason}"));
            }
            known.push(name);
        }
    }
    variables
        .iter()
        .map(|(name, _)| name.as_str())
        .filter(|name| looks_like_setting(name) && !known.iter().any(|known| known == name))
        .map(|name| match closest(name, known.iter().map(String::as_str)) {
            Some(closest) => format!("ignored unknown setting {name}; did you mean {closest}?"),
            None => format!("ignored unknown setting {name}"),
        })
        .collect()
}

fn looks_like_setting(variable: &str) -> bool {
    SECTIONS.iter().any(|(section, _, _)| {
        let prefix = format!("STEAD_{}_", section.to_ascii_uppercase());
        variable
            .strip_prefix(&prefix)
            .is_some_and(|key| !key.starts_with("PORT") && !key.starts_with("SERVICE_"))
    })
}
