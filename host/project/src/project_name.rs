//! Names of new projects.

use stead_model::EntityType;
use stead_terminal::CliError;

/// Names that the languages, their SDKs or the templates use in the generated code.
const RESERVED_NAMES: &str = "\
    abstract after alloc as async await become box break build bytes const context continue \
    core crate debug decremented default deps deserialize do dyn else ending entity enum err \
    error event examples extern false final fn for gen given guest if impl in incremented \
    incremental info json-schema let loop macro match mod move mut none ok option override \
    priv proc-macro pub query-context ref rejection result return schemars self serde \
    serde-json serialize some static std stead-sdk stead-sdk-macros string struct super test \
    trace trait true try type typeof unsafe unsized use value vec virtual warn where while \
    yield amount annotated below-zero limits stead";

/// The name of a new project, checked to give valid code in all languages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProjectName {
    /// The name of the project and of its entity type: `shopping-cart`.
    pub entity_type: EntityType,
    /// The name of the struct or class: `ShoppingCart`.
    pub type_name: String,
}

impl ProjectName {
    /// Checks a name.
    pub fn new(name: &str) -> Result<Self, CliError> {
        let invalid =
            |reason: &str| CliError::usage(format!("invalid project name {name:?}: {reason}"));
        let entity_type = EntityType::new(name).map_err(|_| {
            let error = invalid(
                "use lower case letters, digits and hyphens, a letter first, at most 64 characters",
            );
            match kebab_case(name) {
                Some(valid) => error.hint(format!("did you mean {valid}?")),
                None => error,
            }
        })?;
        if name.ends_with('-') || name.contains("--") {
            return Err(invalid("hyphens must be single and between words"));
        }
        if RESERVED_NAMES.split(' ').any(|reserved| reserved == name) {
            return Err(invalid("it has another meaning in a language or its SDK"));
        }
        let type_name = name.split('-').map(capitalize).collect();
        Ok(Self { entity_type, type_name })
    }
}

/// A valid name that is similar to an invalid one.
fn kebab_case(name: &str) -> Option<String> {
    let lower = name.to_lowercase().replace(['_', ' ', '.'], "-");
    let kebab = lower.trim_matches('-');
    (kebab != name && EntityType::new(kebab).is_ok()).then(|| kebab.to_owned())
}

fn capitalize(word: &str) -> String {
    let mut letters = word.chars();
    letters.next().map(|first| first.to_ascii_uppercase()).into_iter().chain(letters).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn type_name_is_in_camel_case() {
        let name = ProjectName::new("shopping-cart2").expect("a valid name");
        assert_eq!(name.type_name, "ShoppingCart2");
    }

    #[test]
    fn invalid_names_are_refused_with_a_reason() {
        for (name, part) in [
            ("ShoppingCart", "did you mean shoppingcart?"),
            ("my_counter", "did you mean my-counter?"),
            ("2nd", "a letter first"),
            ("", "lower case letters"),
            ("a--b", "hyphens must be single"),
            ("a-", "hyphens must be single"),
            ("../x", "lower case letters"),
            ("struct", "another meaning"),
            ("context", "another meaning"),
        ] {
            let error = ProjectName::new(name).expect_err(name);
            let text = format!("{} {}", error.message, error.hints.join(" "));
            assert!(text.contains(part), "{name}: {text}");
        }
    }
}
