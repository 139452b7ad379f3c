//! Cases with collections, run against the sample `presence`.

use serde_json::{Value, json};
use stead_cases::Case;
use stead_guest_builder::{Build, root, sample};
use stead_model::EntityType;

/// The failure of each case, or an empty text.
fn failures(cases: &[Case]) -> Vec<String> {
    let component = std::fs::read(sample("presence", Build::CargoTarget)).expect("a component");
    let entity_type = EntityType::new("presence").expect("a name");
    let results = stead_cases::run(&component, &entity_type, None, cases).expect("it loads");
    results
        .iter()
        .map(|result| result.as_ref().err().map(ToString::to_string).unwrap_or_default())
        .collect()
}

#[test]
fn cases_of_the_sample_pass() {
    let cases = stead_cases::read(&root().join("samples/presence/cases.json")).expect("cases");
    assert_eq!(failures(&cases), ["", "", ""]);
}

#[test]
fn wrong_values_and_refused_updates_fail_a_case() {
    let open = json!({"kind": "set"});
    let full = json!({"kind": "set", "keys-max": 1, "keys": {"games": ["ben"]}});
    let has = |value: Value| json!({"collections": {"online": {"lobby": value}}});
    let table = [
        (&open, has(json!(["1"])), ""),
        (&open, has(json!(["2"])), "wrong value of online/lobby"),
        (&open, has(json!(null)), "wrong value of online/lobby"),
        (&open, json!({"collections": {"away": {"lobby": null}}}), "has no collection away"),
        (&open, json!({"refused-update": ""}), "wrong refused update"),
        (&full, json!({}), "would become a dead letter: online/lobby: online has 1 keys"),
        (&full, json!({"refused-update": "keys-max"}), ""),
        (&full, json!({"refused-update": "64-bit"}), "wrong refused update"),
        (&json!({"kind": "counter"}), json!({}), "the update of a counter is"),
    ];
    let case = |(online, expectations, _): &(&Value, Value, &str)| {
        let mut step = expectations.clone();
        step["when"] = json!("join");
        step["body"] = json!({"room": "lobby"});
        let case = json!({"name": "", "collections": {"online": online}, "steps": [step]});
        serde_json::from_str(&case.to_string()).expect("a case")
    };
    let cases: Vec<Case> = table.iter().map(case).collect();
    for ((_, step, reason), failure) in table.iter().zip(failures(&cases)) {
        let is_expected = failure.contains(reason) && failure.is_empty() == reason.is_empty();
        assert!(is_expected, "{step}: {failure}");
    }
}
