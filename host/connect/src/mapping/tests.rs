//! Records become the lines that the file describes.

use stead_client::{LineBody, LineIdentity, LineTarget};

use super::RecordMapping;
use crate::{format::Format, source::Record};

fn record(payload: &str, operation: &'static str, headers: &[(&str, &'static str)]) -> Record {
    Record {
        topic: "plant/7/heat".into(),
        key: Some("k".into()),
        operation: Some(operation),
        headers: headers.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect(),
        payload: payload.to_owned().into(),
        ..Record::default()
    }
}

/// The line as `TARGET BODY KEY`, or why there is none.
fn map(table: &str, format: Format, record: &Record) -> String {
    let mapping: RecordMapping = toml::from_str(&table.replace("; ", "\n")).expect(table);
    let mut text = String::from("skipped");
    let result = mapping.map(record, format, '/', |line| {
        text = match line.target {
            LineTarget::Entity { entity_type, id, command } => {
                format!("{entity_type}/{id}/{command}")
            }
            LineTarget::Topic { topic, key } => format!("{topic}/{}", key.unwrap_or("default")),
        };
        match line.body {
            LineBody::Empty => {}
            LineBody::Json(json) => text += &format!(" {json}"),
            LineBody::Bytes(bytes) => text += &format!(" {bytes:?}"),
        }
        if let LineIdentity::Key(key) = line.identity {
            text += &format!(" {key}");
        }
    });
    result.map_or_else(|reason| reason.0, |_| text)
}

#[test]
fn json_keeps_its_digits_and_names_its_receiver() {
    let json = r#"{"id":18446744073709551617,"n":0.10,"e":""}"#;
    let record = record(json, "insert", &[("h", "old"), ("h", "new")]);
    for (table, expected) in [
        ("topic = 't'", format!("t/k {json}")),
        ("type = 'a'; id = '{id}'; command = 'c'", format!("a/18446744073709551617/c {json}")),
        ("topic = 't'; key = '{@topic.1}'; fields = { a = '{n}' }", r#"t/7 {"a":0.10}"#.into()),
        ("topic = 't'; fields = {}; idempotency-key = '{@header.h}'", "t/k {} new".into()),
        ("topic = 't'; idempotency-key = '{e}'", "the idempotency key is empty".into()),
        ("topic = 't'; key = '{none}'", "{none} is missing".into()),
    ] {
        assert_eq!(map(table, Format::Json, &record), expected);
    }
    assert!(map("topic = 't'; key = '{e}'", Format::Json, &record).starts_with("invalid id"));
    let spaced = map("topic = 't'; fields = {}; idempotency-key = 'ü {n}'", Format::Json, &record);
    assert!(spaced.starts_with("t/k {} sha256:"), "{spaced}");
}

#[test]
fn operations_choose_commands_and_their_fields() {
    let table = "type = 'a'; fields = { n = '{n}' }; [commands]; truncate = false; delete = 'close'; \
                 insert = { name = 'open', fields = { first = '{n}' } }";
    for (payload, operation, expected) in [
        (r#"{"n":1}"#, "insert", r#"a/k/open {"first":1}"#),
        (r#"{"n":2}"#, "update", r#"a/k/update {"n":2}"#),
        ("", "delete", "a/k/close {}"),
        ("{}", "truncate", "skipped"),
    ] {
        assert_eq!(map(table, Format::Json, &record(payload, operation, &[])), expected);
    }
    assert!(
        map(table, Format::Json, &record("", "update", &[])).starts_with("the data is not JSON")
    );
}

#[test]
fn cloud_events_come_in_the_payload_or_in_headers() {
    let table = "topic = 't'; key = '{@ce.subject}'";
    for (payload, headers, expected) in [
        (r#"{"specversion":"1.0","subject":"s","data":{"n":1}}"#, &[][..], r#"t/s {"n":1}"#),
        (r#"{"specversion":"1.0","subject":"s","data_base64":"/w=="}"#, &[], "t/s [255]"),
        (r#"{"specversion":"1.0","subject":"s"}"#, &[], "t/s"),
        ("7", &[("ce_specversion", "1.0"), ("ce_subject", "kafka")], "t/kafka 7"),
        ("x", &[("ce-specversion", "1.0"), ("ce-subject", "nats")], "t/nats [120]"),
        ("7", &[("specversion", "1.0"), ("subject", "mqtt")], "t/mqtt 7"),
        ("{}", &[], "the record is no CloudEvent: it has no `specversion`"),
    ] {
        assert_eq!(map(table, Format::CloudEvents, &record(payload, "upsert", headers)), expected);
    }
    assert_eq!(map("topic = 't'", Format::Bytes, &record("7", "upsert", &[])), "t/k [55]");
}

#[test]
fn contradicting_keys_are_refused() {
    for (table, expected) in [
        ("", "either `type` or `topic`"),
        ("type = 'a'; topic = 't'", "either `type` or `topic`"),
        ("type = 'a'", "needs a `command`"),
        ("type = 'a'; command = 'c'; key = 'k'", "`key` is for a topic"),
        ("topic = 't'; id = 'i'", "are for a type"),
        ("topic = 't'; idempotency-key = 'id'", "must differ between records"),
        ("type = 'a'; commands = { insert = true }", "or false"),
    ] {
        let error = toml::from_str::<RecordMapping>(&table.replace("; ", "\n")).expect_err(table);
        assert!(error.message().contains(expected), "{error}");
    }
}

#[test]
fn keys_and_operations_must_exist_in_the_source() {
    let mapping: RecordMapping =
        toml::from_str("type = 'a'\ncommands.INSERT = 'c'").expect("a table");
    assert!(mapping.conflict(false, &[]).is_some_and(|it| it.contains("no {@key}")));
    assert!(mapping.conflict(true, &["insert"]).is_some_and(|it| it.contains("`INSERT`")));
    assert_eq!(mapping.conflict(true, &["INSERT"]), None);
}
