//! Compares a sink's SQL with a sample of events, for `--check`. A mistyped field would only be null.

use std::collections::BTreeSet;

use super::script::{self, Parameter, Script, Section};
use crate::event::Event;

/// The fields that no event of the sample has, and the events that no header lists.
pub fn findings(script: &Script, sample: &[Event]) -> Vec<String> {
    let is_listed = |event| script.sections.iter().any(|it| script::lists(&it.events, event));
    let skipped = sample.iter().filter(|event| !is_listed(event));
    let skipped = skipped.map(|event| format!("{}/{}", event.address.entity_type, event.name));
    let skipped = skipped.collect::<BTreeSet<_>>().into_iter();
    let fields = script.sections.iter().flat_map(|section| field_findings(section, sample));
    let headers = skipped.map(|kind| format!("warning: the SQL has no header for {kind:?}"));
    fields.chain(headers).collect()
}

/// A statement for several events may use a field that only some have.
fn field_findings(section: &Section, sample: &[Event]) -> BTreeSet<String> {
    let events: Vec<_> = sample.iter().filter(|it| script::lists(&section.events, it)).collect();
    let documents: Vec<_> = events.iter().filter_map(|event| event.document().ok()).collect();
    let mut findings = BTreeSet::new();
    for statement in &section.statements {
        let line = statement.line;
        for parameter in &statement.parameters {
            let Parameter::Field(name) = parameter else { continue };
            if events.is_empty() {
                findings.insert(format!(
                    "no event was read to test the fields in line {line} of the SQL"
                ));
            } else if documents.iter().all(|document| document.member(name).is_none()) {
                findings.insert(format!(
                    "warning: line {line} of the SQL uses :{name}, which no event of the sample has, so it is null"
                ));
            }
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_fields_and_headers_are_named() {
        let sql = "-- on: a/b, a/c\nselect :x, :y, :typo;\n-- on: a/d\nselect :z;";
        let sample = [("b", r#"{"x": null}"#), ("c", r#"{"y": 1}"#), ("e", r#"{"typo": 1}"#)];
        let sample = sample.map(|(name, data)| Event::example("a/1", 1, name, data));
        let found = findings(&Script::parse(sql).unwrap(), &sample);
        let expected =
            ["warning: line 2 of the SQL uses :typo", "fields in line 4", r#"for "a/e""#];
        assert_eq!(found.len(), expected.len(), "{found:?}");
        assert!(found.iter().zip(expected).all(|(line, part)| line.contains(part)), "{found:?}");
    }
}
