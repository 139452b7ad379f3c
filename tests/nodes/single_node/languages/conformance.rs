//! The conformance kit: `stead test` runs the same cases against the components of all SDKs.

use std::{collections::BTreeMap, path::Path};

use serde_json::{Value, json};
use stead_guest_builder::root;

use super::projects::{LANGUAGES, component, is_included, shell, sources, succeed};

/// Runs a file of cases. Returns the failure of each case by its name, or an empty text.
fn run_cases(component: &Path, cases: &Path) -> BTreeMap<String, String> {
    let mut command = shell(Path::new("."), r#"stead test --json "$0" --cases "$1""#);
    let output = command.args([component, cases]).output().expect("it starts");
    let report: Value =
        serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let cases = report["cases"].as_array().expect("a list");
    assert_eq!(output.status.success(), cases.iter().all(|case| case["failure"].is_null()));
    cases.iter().map(|case| (text(&case["name"]), text(&case["failure"]))).collect()
}

/// The failure of a case with one step.
fn failure_of(language: &str, step: &Value) -> String {
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&file, json!([{"name": "", "steps": [step]}]).to_string()).expect("written");
    run_cases(&component("probe", language), file.path())[""].clone()
}

#[test]
fn all_sdks_pass_the_same_cases() {
    let mut failures = Vec::new();
    println!("\n| case | {} |", LANGUAGES.join(" | "));
    for entity in ["probe", "saga", "cart", "account"] {
        let cases = sources(entity).join("cases.json");
        let run = |language| {
            is_included(entity, language).then(|| run_cases(&component(entity, language), &cases))
        };
        let columns = LANGUAGES.map(run);
        for name in columns[0].as_ref().expect("Rust is included").keys() {
            let cells = LANGUAGES.iter().zip(&columns).map(|(language, column)| match column {
                None => "-",
                Some(results) if results[name].is_empty() => "ok",
                Some(results) => {
                    failures.push(format!("{language}: {name}: {}", results[name]));
                    "FAILED"
                }
            });
            println!("| {entity}: {name} | {} |", cells.collect::<Vec<_>>().join(" | "));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    crashes_name_file_and_line();
}

fn crashes_name_file_and_line() {
    let files = ["src/lib.rs", "entity.ts", "entity.py", "entity.go", "entity.c", "entity.cpp"];
    for (language, file) in LANGUAGES.into_iter().zip(files) {
        let source = std::fs::read_to_string(sources("probe").join(file)).expect("the source");
        let line = 1 + source.lines().position(|line| line.contains("on purpose")).expect("a line");
        let failure = failure_of(language, &json!({"when": "misbehave", "body": "crash"}));
        // The C library names the function between the two.
        assert!(
            failure.replace(" misbehave: ", "").contains(&format!("{file}:{line}")),
            "{file}:{line}: {failure}"
        );
    }
}

#[test]
fn each_sdk_follows_the_conventions_of_its_language() {
    let add =
        |amount: &str| json!({"when": "add", "body-text": format!(r#"{{"amount": {amount}}}"#)});
    for language in ["rust", "c"] {
        let mut exact = add("9007199254740993.0");
        exact["reply"] = json!(9_007_199_254_740_993_u64);
        assert_eq!(failure_of(language, &exact), "", "{language}");
    }
    let values =
        json!({"ratio": 9_007_199_254_740_993_u64, "flag": true, "items": [], "labels": {}});
    let failure = failure_of("ts", &json!({"when": "echo", "body": values}));
    assert!(failure.contains("field ratio: 9007199254740993 has more digits"), "{failure}");
    succeed(&mut shell(&root().join("guest-sdk/go"), "go test ./internal/codec"));
    succeed(&mut shell(
        &sources("probe"),
        "PYTHONPATH=$REPOSITORY/guest-sdk/python python3 -B -m unittest test_entity",
    ));
}

#[test]
fn wrong_expectations_and_hidden_changes_fail_a_case() {
    for (step, reason) in [
        (json!({"when": "stamp", "events": []}), "wrong events"),
        (json!({"when": "stamp", "reply": null}), "wrong reply"),
        (json!({"when": "state", "reply": {"total": 0}}), "wrong reply"),
        (json!({"when": "notify", "effects": []}), "wrong effects"),
        (json!({"when": "stamp", "lifecycle": "deleted-purging-events"}), "wrong lifecycle"),
        (json!({"when": "stamp", "rejection": {}}), "wrong rejection"),
        (json!({"when": "add"}), "wrong rejection"),
        (json!({"when": "stamp", "fault": ""}), "wrong fault"),
        (json!({"when": "tag", "body": {"key": "a"}}), "dead letter: the case has no collection"),
        (json!({"when": "missing"}), "no such command"),
        (json!({"when": "misbehave", "body": "change"}), "differs after a replay"),
    ] {
        let failure = failure_of(if step["when"] == "misbehave" { "ts" } else { "c" }, &step);
        assert!(failure.contains(reason), "{step}: {failure}");
    }
}
