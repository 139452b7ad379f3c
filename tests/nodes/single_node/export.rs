//! `stead export` writes all that was selected, or fails without leaving a file.

use std::fs;

use serde_json::{Value, json};
use stead_tests::{cli, node::Node, recorder};

use super::{
    fixture::{FEW_PARTITIONS, Fixture},
    import::shell,
};

async fn export(fixture: &Fixture, node: &Node, arguments: &str) -> cli::Output {
    cli::run(shell(fixture, node, &format!("\"$STEAD\" export {arguments}"))).await
}

async fn lines(fixture: &Fixture, node: &Node, arguments: &str) -> Vec<String> {
    let output = export(fixture, node, arguments).await;
    assert_eq!(output.exit, 0, "{}", output.stderr);
    output.stdout.lines().map(String::from).collect()
}

async fn events(fixture: &Fixture, node: &Node, arguments: &str) -> Vec<Value> {
    let lines = lines(fixture, node, arguments).await;
    lines.iter().map(|line| serde_json::from_str(line).expect("JSON")).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn events_are_selected_by_type_entity_and_time() {
    let fixture = Fixture::new();
    let node = fixture.start(&[FEW_PARTITIONS]).await;
    recorder::deploy(&node, json!({})).await;
    recorder::fill(&node, "recorder/a", 12_000, false).await;
    let script = r#""$STEAD" deploy --topic prices
        printf 'sku,price\n007,-12345678901234567890.10\n' | "$STEAD" import - --topic prices --key sku --type price=number"#;
    let imported = cli::run(shell(&fixture, &node, script)).await;
    assert_eq!(imported.exit, 0, "{imported:?}");
    assert!(node.call("recorder/=b", "record", &json!({"serial": "@x"})).await.status.is_success());

    let entity = events(&fixture, &node, "recorder/a").await;
    assert!(entity.iter().map(|event| event["sequence"].as_u64()).eq((1..=12_000).map(Some)));
    let mut of_type = events(&fixture, &node, "recorder").await;
    assert_eq!(of_type.len(), 12_001);
    of_type.retain(|event| event["id"] == "a");
    assert!(of_type == entity);

    let published = &lines(&fixture, &node, "prices").await[0];
    assert!(
        published.ends_with(r#""body":{"sku":"007","price":-12345678901234567890.10}}"#),
        "{published}"
    );
    let time = events(&fixture, &node, "prices/007").await[0]["time"].clone();
    assert_eq!(lines(&fixture, &node, &format!("--since {time}")).await.len(), 2);
    assert_eq!(lines(&fixture, &node, &format!("--until {time}")).await.len(), 12_000);

    let table = lines(&fixture, &node, "recorder/=b --event recorded --format csv").await;
    assert_eq!(table[0], "type,id,sequence,time,event,body.serial,body,body-base64");
    assert!(
        table[1].starts_with("recorder,'=b,1,") && table[1].ends_with("Z,recorded,'@x,,"),
        "{table:?}"
    );
    assert_eq!(export(&fixture, &node, "recorder -o a.xlsx").await.exit, 2);
    for unknown in ["recorders", "recorder/c", "recorder/=b --event recorder"] {
        assert_eq!(export(&fixture, &node, unknown).await.exit, 5, "{unknown}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn large_result_of_a_view_is_paged_or_refused() {
    let fixture = Fixture::new();
    let node = fixture.start(&[FEW_PARTITIONS]).await;
    recorder::deploy(&node, json!({})).await;
    recorder::fill(&node, "recorder/a", 12_000, false).await;
    let view = "create table log (n integer primary key, id text);
        -- on: recorder/recorded
        insert into log (id) values (@id);
        -- query: first(count integer)
        select -n as n, id from log order by log.n limit :count;";
    node.deploy_view("log", view).await;
    let count = "--view log --sql 'select count(*) from log' --format csv";
    let is_built = async || export(&fixture, &node, count).await.stdout.ends_with("12000\n");
    node.wait_until("the view has all events", is_built).await;

    let first =
        lines(&fixture, &node, "--view log --query first --param count=2 --format tsv").await;
    assert_eq!(first, ["n\tid", "-1\ta", "-2\ta"]);
    let none = "--view log --sql 'select * from log where n < 0' --format csv";
    assert_eq!(lines(&fixture, &node, none).await, ["n,id"]);
    for (flags, cause) in [
        ("'select * from log'", "--page-by"),
        ("'select min(n, 11000) as n from log' --page-by n", "11000 in several rows"),
        ("'select cast(n as blob) as n from log' --page-by n", "neither numbers nor text"),
    ] {
        let output = export(&fixture, &node, &format!("-o log.csv --view log --sql {flags}")).await;
        assert!(output.exit != 0 && output.stderr.contains(cause), "{output:?}");
        let names = fs::read_dir(fixture.path()).expect("a directory").flatten();
        let names: Vec<_> = names.map(|entry| entry.file_name().display().to_string()).collect();
        assert!(
            !names.iter().any(|name| name.ends_with(".csv") || name.ends_with(".partial")),
            "{names:?}"
        );
    }
    // 5,000 of these rows exceed the limit on the bytes of a result.
    let wide = "--view log --sql 'select n, hex(zeroblob(1000)) from log;' --page-by n";
    let output = export(&fixture, &node, &format!("-o log.csv --json {wide}")).await;
    assert_eq!(output.json(), json!({"rows": 12_000, "file": "log.csv"}));
    let text = fs::read_to_string(fixture.path().join("log.csv")).expect("a file");
    let keys = text.lines().skip(1).map(|line| line.split(',').next()?.parse().ok());
    assert!(keys.eq((1..=12_000).map(Some)));
}
