//! Each record of a source counts once, or is a dead letter.

use serde_json::{Value, json};
use stead_terminal::ExitCode;
use stead_tests::recorder;

use super::Fixture;
use crate::error::{Error, ErrorKind};

const TO_TOPIC: &str = "[from.memory]; [to.stead]; topic = 't'";
const TO_RECORDER: &str = "[from.memory]; [to.stead]; type = 'recorder'; id = '{id}'";

impl Fixture {
    fn produce(&self, payloads: impl IntoIterator<Item = impl ToString>) {
        self.server.lock().payloads.extend(payloads.into_iter().map(|it| it.to_string().into()));
    }

    async fn all_committed(&self) {
        let total = self.server.lock().payloads.len();
        self.wait("all records are committed", || self.server.lock().committed == total).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn records_count_once_although_commits_fail() {
    let fixture = Fixture::new("once").await;
    fixture.produce(0..3000);
    fixture.server.lock().errors = [Error::transient("down"), Error::fenced("taken")].into();
    let instance = fixture.instance(&format!("timeout = '1s'; {TO_TOPIC}"));
    instance.run_during(fixture.all_committed()).await;
    assert_eq!(fixture.bodies("t/default").await, (0..3000).map(Value::from).collect::<Vec<_>>());
    assert!(instance.status().duplicates > 0 && !instance.status().is_standby);
}

#[tokio::test(flavor = "multi_thread")]
async fn frozen_node_bounds_reading_and_holds_commits() {
    let fixture = Fixture::new("frozen").await;
    fixture.produce(0..12_000);
    fixture.node.signal("STOP");
    let instance = fixture.instance(&format!("timeout = '1s'; {TO_TOPIC}"));
    let work = async {
        fixture.wait("the source is kept alive", || fixture.server.lock().keep_alives >= 2).await;
        let (read, status) = (fixture.server.lock().read, instance.status());
        assert!((4096..10_000).contains(&read), "{read}");
        assert_eq!(fixture.server.lock().committed, 0);
        assert!(!status.is_connected() && status.errors > 0 && status.behind_since.is_some());
        fixture.node.signal("CONT");
        fixture.all_committed().await;
    };
    instance.run_during(work).await;
    assert_eq!(fixture.bodies("t/default").await.len(), 12_000);
    assert!(instance.status().is_connected() && instance.status().behind_since.is_none());
}

#[tokio::test(flavor = "multi_thread")]
async fn unusable_records_are_dead_letters_once() {
    let fixture = Fixture::new("unusable").await;
    recorder::deploy(&fixture.node, json!({})).await;
    let record = |command: &str, serial: &str| {
        json!({"id": 1, "command": command, "serial": serial}).to_string()
    };
    let large = "x".repeat(5 << 20);
    fixture.produce([
        record("record", "a"),
        "{".into(),
        record("record-new", "a"),
        record("explode", "b"),
    ]);
    fixture.produce([record("record", &large), record("totals", "b"), record("record", "c")]);
    let mapping =
        format!("{TO_RECORDER}; command = '{{command}}'; fields = {{ serial = '{{serial}}' }}");

    let error = fixture.instance(&format!("{mapping}; on-rejection = 'skip'")).fatal_error().await;
    assert!(error.message.starts_with("can't use the record 1 of memory"), "{error}");
    assert_eq!(fixture.server.lock().committed, 0);

    for _ in 0..2 {
        fixture.server.lock().committed = 0;
        let instance = fixture.instance(&format!("dead-letter-topic = 'bad'; {mapping}"));
        instance.run_during(fixture.all_committed()).await;
    }
    assert_eq!(
        fixture.bodies("recorder/1").await,
        [json!({"serial": "a"}), json!({"serial": "c"})]
    );
    let mut letters = fixture.dead_letters().await;
    letters.sort_by_key(|letter| letter["position"].to_string());
    let facts = letters
        .iter()
        .map(|letter| json!([letter["position"], letter["code"], letter["truncated"]]));
    let expected = json!([
        ["1", null, null],
        ["2", "repeated", null],
        ["3", "unknown-command", null],
        ["4", "body-too-large", true],
        ["5", "malformed-line", null],
    ]);
    assert_eq!(facts.collect::<Value>(), expected);
    assert_eq!(letters.first().map(|letter| &letter["payload"]), Some(&json!("{")));
}

#[tokio::test(flavor = "multi_thread")]
async fn rejection_is_skipped_or_its_letter_names_the_template() {
    let fixture = Fixture::new("rejected").await;
    recorder::deploy(&fixture.node, json!({})).await;
    fixture.produce([json!({"id": 1, "s": "a"}), json!({"id": 1})]);
    let mapping = format!("{TO_RECORDER}; command = 'record'; fields = {{ serial = '{{s}}' }}");
    let instance = fixture.instance(&format!("{mapping}; on-rejection = 'skip'"));
    instance.run_during(fixture.all_committed()).await;
    assert_eq!((instance.status().rejections, instance.status().dead_letters), (1, 0));

    fixture.produce([json!({"id": 2})]);
    fixture
        .instance(&format!("dead-letter-topic = 'bad'; {mapping}"))
        .run_during(fixture.all_committed())
        .await;
    let letters = Value::from(fixture.dead_letters().await).to_string();
    assert!(letters.contains("(the record has no value for {s})"), "{letters}");
}

#[tokio::test(flavor = "multi_thread")]
async fn failing_entity_holds_the_source_or_gives_a_letter() {
    let fixture = Fixture::new("failing").await;
    recorder::deploy(&fixture.node, json!({})).await;
    // The first command exceeds the limit of events.
    fixture.produce([5000, 1].map(|times| json!({"id": 1, "times": times})));
    let fields = "fields = { serial = 'a', times = '{times}' }";
    let file =
        &format!("dead-letter-topic = 'bad'; {TO_RECORDER}; command = 'record-many'; {fields}");
    let instance = fixture.instance(file);
    instance
        .run_during(fixture.wait("the record is retried", || instance.status().errors >= 4))
        .await;
    assert_eq!((fixture.server.lock().committed, instance.status().dead_letters), (0, 0));
    assert!(fixture.node.events("recorder/1").await.is_empty());

    fixture
        .instance(&format!("{file}; on-failure = 'dead-letter'"))
        .run_during(fixture.all_committed())
        .await;
    assert_eq!(fixture.node.events("recorder/1").await.len(), 1);
    let letters = fixture.dead_letters().await;
    assert!(matches!(&letters[..], [letter] if letter["code"] == "entity-failed"), "{letters:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn check_names_what_stead_would_refuse_and_records_nothing() {
    let fixture = Fixture::new("checked").await;
    recorder::deploy(&fixture.node, json!({})).await;
    let issuer =
        json!({"issuer": "i", "audience": "a", "jwks": fixture.directory.path().join("keys")});
    let manifest = json!({"type": "guarded", "authentication": issuer});
    fixture.node.deploy_bytes(stead_model::topic::COMPONENT, &manifest).await;
    let events = fixture.node.status().await.events;
    let to_recorder = format!("dead-letter-topic = 'bad'; {TO_RECORDER}");
    let record = format!("{to_recorder}; command = 'record'");
    for (file, exit_code, words) in [
        (TO_TOPIC.replace("'t'", "'none'"), ExitCode::NotFound, "none"),
        (TO_TOPIC.replace("'t'", "'guarded'"), ExitCode::Unauthorized, "token"),
        (
            format!("dead-letter-topic = 'none'; {TO_TOPIC}"),
            ExitCode::NotFound,
            "`dead-letter-topic`",
        ),
        (format!("{to_recorder}; command = 'recrod'"), ExitCode::NotFound, "recrod"),
        (format!("{to_recorder}; command = 'totals'"), ExitCode::Failed, "totals"),
        (
            format!("{to_recorder}; commands = {{ insert = 'recrod' }}"),
            ExitCode::NotFound,
            "recrod",
        ),
        (record.clone(), ExitCode::Usage, "the field `id`, which record doesn't take"),
        (format!("{record}; fields = {{ cereal = 1 }}"), ExitCode::Usage, "no field `cereal`"),
        (format!("{record}; fields = {{}}"), ExitCode::Usage, "needs the field `serial`"),
        (
            format!("{to_recorder}; commands.insert = {{ name = 'record', fields = {{}} }}"),
            ExitCode::Usage,
            "needs the field",
        ),
        (
            format!("{to_recorder}; command = 'close'; fields = {{ purge = '${{p}}' }}"),
            ExitCode::Usage,
            "`purge` is a string",
        ),
    ] {
        let error = fixture.instance(&file).connector.check_stead().await.expect_err(&file);
        assert!(
            error.kind == ErrorKind::Fatal(exit_code) && error.message.contains(words),
            "{error:?}"
        );
    }
    let variable = format!("{to_recorder}; command = '{{c}}'");
    for file in [TO_TOPIC.into(), variable, format!("{record}; fields = {{ serial = '{{s}}' }}")] {
        fixture.instance(&file).connector.check_stead().await.expect(&file);
    }
    let constant = format!("{record}; fields = {{ serial = 'a' }}").replace("{id}", "id");
    let findings = fixture.instance(&constant).connector.check_stead().await.expect("findings");
    assert!(findings.concat().contains("warning: all records go to recorder/id"), "{findings:?}");
    assert_eq!(fixture.node.status().await.events, events);
}
