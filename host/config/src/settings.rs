//! All settings with their current values.

use crate::{
    InvalidValue,
    definition::{Definition, Section, ValidValue},
    sections::{
        AdminSection, BackupSection, ChaosSection, ClientSection, ClusterSection,
        CollectionsSection, EgressSection, EntitiesSection, GuestsSection, IngressSection,
        JournalSection, LogSection, MemorySection, MonitoringSection, NodeSection, RequestsSection,
        StandbySection,
    },
    source::Source,
};

/// A section's name, description and settings.
pub type SectionInfo = (&'static str, &'static [&'static str], &'static [Definition]);

/// All sections, in the order in which they are printed.
pub const SECTIONS: [SectionInfo; 17] = [
    info::<NodeSection>(),
    info::<IngressSection>(),
    info::<ClusterSection>(),
    info::<StandbySection>(),
    info::<AdminSection>(),
    info::<MonitoringSection>(),
    info::<RequestsSection>(),
    info::<GuestsSection>(),
    info::<EntitiesSection>(),
    info::<EgressSection>(),
    info::<CollectionsSection>(),
    info::<MemorySection>(),
    info::<JournalSection>(),
    info::<ChaosSection>(),
    info::<LogSection>(),
    info::<BackupSection>(),
    info::<ClientSection>(),
];

const fn info<S: Section>() -> SectionInfo {
    (S::NAME, S::DOC, S::DEFINITIONS)
}

/// The definitions of all settings, in the order in which they are printed.
pub fn definitions() -> impl Iterator<Item = &'static Definition> {
    SECTIONS.iter().flat_map(|(_, _, definitions)| definitions.iter())
}

/// A setting with its current value.
#[derive(Debug)]
pub struct Setting {
    /// The setting.
    pub definition: &'static Definition,
    /// The current value.
    pub value: ValidValue,
    /// Where the value comes from.
    pub source: Source,
}

/// All settings with their current values.
#[derive(Debug)]
pub struct Settings(Vec<Setting>);

impl Settings {
    /// All settings at their defaults.
    pub fn defaults() -> Self {
        let default = |definition: &'static Definition| Setting {
            definition,
            value: (definition.parse)(definition.default).expect("a test parses all defaults"),
            source: Source::Default,
        };
        Self(definitions().map(default).collect())
    }

    /// Sets a value. Overrides all earlier sources.
    pub fn set(
        &mut self,
        definition: &Definition,
        text: &str,
        source: Source,
    ) -> Result<(), InvalidValue> {
        let value = (definition.parse)(text)?;
        let setting = self
            .0
            .iter_mut()
            .find(|setting| setting.definition.name() == definition.name())
            .expect("there is a setting for each definition");
        setting.value = value;
        setting.source = source;
        Ok(())
    }

    /// The typed values of a section.
    pub fn section<S: Section>(&self) -> S {
        S::from_texts(|field| &self.find(S::NAME, field).value.text)
    }

    /// Whether no source sets this setting.
    pub fn is_default(&self, section: &str, field: &str) -> bool {
        self.find(section, field).source == Source::Default
    }

    fn find(&self, section: &str, field: &str) -> &Setting {
        self.0
            .iter()
            .find(|s| s.definition.section == section && s.definition.field == field)
            .expect("callers name settings that exist")
    }

    /// All settings, in the order in which they are printed.
    pub fn iter(&self) -> impl Iterator<Item = &Setting> {
        self.0.iter()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn defaults_are_valid_and_in_canonical_form() {
        for definition in definitions() {
            let value = (definition.parse)(definition.default).map(|value| value.text);
            // 24h is formatted as 1d, but reads better in the list of settings.
            if definition.default != "24h" {
                assert_eq!(value.as_deref(), Ok(definition.default), "{}", definition.name());
            }
        }
    }

    #[test]
    fn variables_are_unique_and_not_those_of_kubernetes() {
        let mut names = BTreeSet::new();
        for definition in definitions() {
            let variable = definition.environment();
            assert!(names.insert(variable.clone()), "{variable} is defined twice");
            if let Some(alias) = definition.environment_alias {
                assert!(names.insert(alias.to_owned()), "{alias} is defined twice");
            }
            let key = definition.key();
            assert!(!key.starts_with("port") && !key.starts_with("service"), "{key}");
        }
    }

    #[test]
    fn every_setting_is_described_in_sentences() {
        for definition in definitions() {
            let doc = definition.doc_line();
            assert!(doc.ends_with('.'), "{}: {doc}", definition.name());
        }
    }
}
