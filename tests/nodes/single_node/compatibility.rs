//! `stead deploy` refuses versions that would break callers or replay.

use serde_json::json;
use stead_tests::cli;

use super::{
    fixture::{FEW_PARTITIONS, Fixture, ok_json},
    languages::projects::shell,
};

#[tokio::test(flavor = "multi_thread")]
async fn breaking_changes_are_refused_unless_forced() {
    let fixture = Fixture::new();
    let node = fixture.start(&[FEW_PARTITIONS]).await;
    let check = async |script: &str, exit: i32, message: &str| {
        let edit = r#"deploy() { sed "$1" original > counter/src/entity.c; stead deploy counter --build "${@:2}"; }"#;
        let mut command = shell(fixture.path(), &format!("{edit}; {script}"));
        command.env("STEAD_ADMIN", node.admin.to_string());
        let output = cli::run(command).await;
        assert!(output.exit == exit && output.stderr.contains(message), "{script}: {output:?}");
    };
    check("stead new counter --lang c; cp counter/src/entity.c original; deploy ''", 0, "").await;
    for by in [1, 3_000_000_000_u32] {
        ok_json(&node.call("counter/a", "increment", &json!({"by": by})).await);
    }
    let narrower = "deploy 's/(Incremented, (uint32_t/(Incremented, (int32_t/'";
    check(narrower, 10, "so event 2 of counter/a can't be replayed").await;
    check(
        r#"deploy 's/, by, "1"/, by/'"#,
        10,
        "the command increment: argument.by is now required",
    )
    .await;
    assert_eq!(node.admin_get_json("/types/counter").await["version"], 1);
    check(
        r#"deploy 's/"decremented"/"lowered"/'"#,
        0,
        "the event decremented was removed; no event",
    )
    .await;
    check(r#"deploy 's/"value"/"number"/' --force"#, 0, "the query value was removed").await;
    check(&format!("stead undeploy counter; {narrower}"), 10, "event 2 of counter/a").await;
}
