//! The definition of a setting, and the macro that derives it from a section's fields.

use serde_json::Value;

use crate::{
    InvalidValue,
    value::{SettingValue, TomlType},
};

/// Everything about a setting except its current value.
#[derive(Debug)]
pub struct Definition {
    /// The section: `ingress`.
    pub section: &'static str,
    /// The field of the section's struct: `idle_timeout`. Users write [`Definition::key`].
    pub field: &'static str,
    /// The description, line by line.
    pub doc: &'static [&'static str],
    /// The default value, as a user would write it.
    pub default: &'static str,
    /// How the value is written in `stead.toml`.
    pub toml_type: TomlType,
    /// The unit of the JSON value, or empty.
    pub unit: &'static str,
    /// Whether the value must not be printed.
    pub is_secret: bool,
    /// A second, shorter environment variable.
    pub environment_alias: Option<&'static str>,
    /// Parses a value and checks its bounds.
    pub parse: fn(&str) -> Result<ValidValue, InvalidValue>,
}

/// A value that was parsed and is within its bounds.
#[derive(Debug, PartialEq)]
pub struct ValidValue {
    /// The value in its shortest form: `1d` for `24h`.
    pub text: String,
    /// The value for JSON output.
    pub json: Value,
}

impl Definition {
    /// The name within the section: `idle-timeout`.
    pub fn key(&self) -> String {
        self.field.replace('_', "-")
    }

    /// The full name: `ingress.idle-timeout`.
    pub fn name(&self) -> String {
        format!("{}.{}", self.section, self.key())
    }

    /// The environment variable: `STEAD_INGRESS_IDLE_TIMEOUT`.
    pub fn environment(&self) -> String {
        format!("STEAD_{}_{}", self.section, self.field).to_ascii_uppercase()
    }

    /// The description on one line.
    pub fn doc_line(&self) -> String {
        self.doc.iter().map(|line| line.trim()).collect::<Vec<_>>().join(" ")
    }
}

/// A section of the configuration, as `section!` defines it.
pub trait Section {
    /// The name in `stead.toml`.
    const NAME: &'static str;
    /// The description, line by line.
    const DOC: &'static [&'static str];
    /// The settings in this section.
    const DEFINITIONS: &'static [Definition];

    /// Parses the section from the valid text of each field.
    fn from_texts<'a>(text_of: impl Fn(&str) -> &'a str) -> Self;
}

/// Defines a section: a struct with one field per setting, and the [`Definition`] of each.
///
/// No setting may be called `port` or start with `port_` or `service_`. For a service named
/// `stead-ingress`, Kubernetes sets variables such as `STEAD_INGRESS_PORT` in every container.
macro_rules! section {
    (
        $(#[doc = $section_doc:literal])+
        $section:ident in $section_name:literal {
            $(
                $(#[doc = $doc:literal])+
                $field:ident: $kind:ty = $default:literal
                    $(also $alias:literal)?
                    $(, $low:expr => $high:expr)?;
            )+
        }
    ) => {
        $(#[doc = $section_doc])+
        #[derive(Debug, Clone, PartialEq)]
        pub struct $section {
            $($(#[doc = $doc])+ pub $field: $kind,)+
        }

        impl $crate::definition::Section for $section {
            const NAME: &'static str = $section_name;
            const DOC: &'static [&'static str] = &[$($section_doc),+];
            const DEFINITIONS: &'static [$crate::definition::Definition] = &[$(
                $crate::definition::Definition {
                    section: $section_name,
                    field: stringify!($field),
                    doc: &[$($doc),+],
                    default: $default,
                    toml_type: <$kind as $crate::value::SettingValue>::TOML_TYPE,
                    unit: <$kind as $crate::value::SettingValue>::UNIT,
                    is_secret: <$kind as $crate::value::SettingValue>::IS_SECRET,
                    environment_alias: $crate::definition::section!(@alias $($alias)?),
                    parse: |text| {
                        let value = <$kind as $crate::value::SettingValue>::parse(text)?;
                        $($crate::definition::check_range(
                            &value, $default, &$low, &$high,
                        )?;)?
                        Ok($crate::definition::ValidValue {
                            text: $crate::value::SettingValue::to_text(&value),
                            json: $crate::value::SettingValue::to_json(&value),
                        })
                    },
                },
            )+];

            fn from_texts<'a>(text_of: impl Fn(&str) -> &'a str) -> Self {
                Self {
                    $($field: <$kind as $crate::value::SettingValue>::parse(
                        text_of(stringify!($field)),
                    ).expect("`Settings` holds only valid values"),)+
                }
            }
        }
    };
    (@alias) => { None };
    (@alias $alias:literal) => { Some($alias) };
}
pub(crate) use section;

/// Checks that a value is between `low` and `high`, both included. The default is always valid: 0
/// may mean that the node derives the value.
pub fn check_range<V: SettingValue>(
    value: &V,
    default: &str,
    low: &V,
    high: &V,
) -> Result<(), InvalidValue> {
    let is_outside = |value: &V| value < low || value > high;
    if !is_outside(value) || value.to_text() == default {
        return Ok(());
    }
    let or_default = match V::parse(default)? {
        default if is_outside(&default) => format!("{} or ", default.to_text()),
        _ => String::new(),
    };
    let (value, low, high) = (value.to_text(), low.to_text(), high.to_text());
    Err(format!("{value} is out of range: expected {or_default}{low} to {high}").into())
}
