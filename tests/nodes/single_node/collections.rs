//! Callers and operators use the collections of one node.

use std::{path::Path, time::SystemTime};

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use http::Method;
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use serde_json::{Value, json};
use stead_model::collection::COMPONENT;
use stead_tests::{cli::stead, client::Response, node::Node, node_api::TIMEOUT};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines},
    net::TcpStream,
};

use super::fixture::{FEW_PARTITIONS, Fixture, assert_detail, ok_json, ok_text, problem};

#[tokio::test(flavor = "multi_thread")]
async fn each_kind_keeps_its_value_after_a_crash() {
    let fixture = Fixture::new();
    let mut node = fixture.start(&[FEW_PARTITIONS]).await;
    let fields = json!({"kind": "map", "values": "counter", "fields": {"tags": "set"}});
    let cases: [(Value, &[&str], &str); 6] = [
        (
            json!({"kind": "counter"}),
            &[r#"{"increment": 9007199254740995}"#, r#"{"increment": -2}"#],
            "9007199254740993",
        ),
        (json!({"kind": "flag"}), &[r#"{"set": true}"#, r#"{"set": false}"#], "false"),
        (
            json!({"kind": "register"}),
            &[r#"{"set": 1}"#, r#"{"set": {"b": 0.10, "a": null}}"#],
            r#"{"a":null,"b":0.10}"#,
        ),
        (
            json!({"kind": "multi-value-register"}),
            &[r#"{"set": 1}"#, r#"{"set": "é"}"#],
            r#"["é"]"#,
        ),
        (
            json!({"kind": "set"}),
            &[
                r#"{"add": 2}"#,
                r#"{"add": 1}"#,
                r#"{"add": 3}"#,
                r#"{"add": 1}"#,
                r#"{"remove": 2}"#,
            ],
            "[1,3]",
        ),
        (
            fields,
            &[
                r#"{"field": "a", "increment": 1}"#,
                r#"{"field": "tags", "add": "x"}"#,
                r#"{"field": "b", "increment": 2}"#,
                r#"{"field": "a", "delete": true}"#,
            ],
            r#"{"b":2,"tags":["x"]}"#,
        ),
    ];
    let name = |settings: &Value| settings["kind"].as_str().expect("a kind").to_owned();
    let mut context = String::new();
    for (settings, updates, _) in &cases {
        let name = name(settings);
        deploy(&node, &name, settings.clone()).await;
        for key in ["a%2Fb", "deleted"] {
            for body in *updates {
                assert_stored(&update(&node, &format!("{name}/{key}"), body).await);
            }
        }
        let path = format!("/collections/{name}/deleted");
        let deleted = node.request(Method::DELETE, &path, &[], "").await;
        context = deleted.header("stead-context").to_owned();
        let refusal = if name == "set" { r#"{"increment": 1}"# } else { r#"{"add": 1}"# };
        problem(&update(&node, &format!("{name}/a%2Fb"), refusal).await, 400, "request-refused");
    }
    node.kill();
    node = fixture.start(&[FEW_PARTITIONS]).await;
    for (settings, _, value) in &cases {
        let path = format!("/collections/{}", name(settings));
        let seen = [("stead-context", context.as_str())];
        let read = node.request(Method::GET, &format!("{path}/a%2Fb"), &seen, "").await;
        assert_eq!(ok_text(&read), *value);
        let listed = node.get(&format!("{path}?consistency=majority")).await;
        assert_eq!(
            ok_text(&listed),
            format!(r#"{{"keys":[{{"key":"a/b","value":{value}}}],"next":null}}"#)
        );
    }
    problem(&node.get("/collections/flag/a?context=x").await, 400, "request-refused");
}

#[tokio::test(flavor = "multi_thread")]
async fn idempotency_key_counts_once_after_a_crash() {
    let fixture = Fixture::new();
    let mut node = fixture.start(&[FEW_PARTITIONS]).await;
    deploy(&node, "likes", json!({"kind": "counter"})).await;
    let like = async |node: &Node, body: &'static str| {
        node.request(Method::POST, "/collections/likes/a", &[("idempotency-key", "k")], body).await
    };
    let first = like(&node, r#"{"increment": 2}"#).await;
    assert_eq!((ok_text(&first).as_str(), first.header("stead-replayed")), ("2", ""));
    node.kill();
    node = fixture.start(&[FEW_PARTITIONS]).await;
    let again = like(&node, r#"{"increment": 2}"#).await;
    assert_eq!((ok_text(&again).as_str(), again.header("stead-replayed")), ("2", "true"));
    problem(&like(&node, r#"{"increment": 3}"#).await, 422, "idempotency-key-reused");
    assert_eq!(node.get_json("/collections/likes/a").await, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn followers_see_updates_expiry_and_deletion() {
    let fixture = Fixture::new();
    let node = fixture.start(&[FEW_PARTITIONS]).await;
    deploy(&node, "online", json!({"kind": "set", "ttl-ms": 3_600_000})).await;
    for key in ["online/room-1", "online/hall"] {
        assert_stored(&update(&node, key, r#"{"add": "ann"}"#).await);
    }
    let mut one = Follower::start(&node, "online/room-1", "").await;
    let mut all = Follower::start(&node, "online?prefix=room-", "").await;
    let room =
        |members: &[&str]| ("message".to_owned(), json!({"key": "room-1", "value": members}));
    assert_eq!(one.next().await, room(&["ann"]));
    assert_eq!(all.next().await.0, "reset");
    assert_eq!(all.next().await, room(&["ann"]));
    assert_eq!(all.next().await.0, "complete");
    let absent = ("message".to_owned(), json!({"key": "room-1"}));
    for (body, event) in [
        (r#"{"add": "bob"}"#, room(&["ann", "bob"])),
        (r#"{"add": "ann", "ttl-ms": 1}"#, room(&["bob"])),
        (r#"{"delete": true}"#, absent.clone()),
    ] {
        assert_stored(&update(&node, "online/hall", body).await);
        assert_stored(&update(&node, "online/room-1", body).await);
        for follower in [&mut one, &mut all] {
            follower.wait_for(&event).await;
        }
    }
    let header = format!("last-event-id: {}\r\n", one.last_id);
    assert_eq!(Follower::start(&node, "online/room-1", &header).await.next().await, absent);

    deploy(&node, "brief", json!({"kind": "flag", "ttl-ms": 50})).await;
    assert_stored(&node.request(Method::PUT, "/collections/brief/a", &[], "true").await);
    assert_stored(
        &node.request(Method::PUT, "/collections/brief/b?ttl-ms=3600000", &[], "true").await,
    );
    let left = json!([{"key": "b", "value": true}]);
    node.wait_until("a expires", async || {
        node.get_json("/collections/brief").await["keys"] == left
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn limits_refuse_growth_but_not_deletion() {
    let fixture = Fixture::new();
    let node = fixture.start(&[FEW_PARTITIONS, ("STEAD_MEMORY_COLLECTIONS_MAX", "128KiB")]).await;
    deploy(&node, "few", json!({"kind": "counter", "keys-max": 1})).await;
    assert_eq!(
        ok_json(&update(&node, "few/a", &json!({"increment": i64::MAX}).to_string()).await),
        i64::MAX
    );
    for (key, words) in [("few/a", "64-bit"), ("few/b", "keys-max")] {
        let refused = update(&node, key, r#"{"increment": 1}"#).await;
        assert_detail(&problem(&refused, 409, "limit-reached"), words);
    }
    assert_eq!(node.get_json("/collections/few/a").await, i64::MAX);

    deploy(&node, "large", json!({"kind": "register"})).await;
    let large = json!({"set": "x".repeat(60_000)}).to_string();
    for key in ["large/1", "large/2", "large/3"] {
        assert_stored(&update(&node, key, &large).await);
    }
    let refused = problem(&update(&node, "large/4", &large).await, 507, "collections-full");
    assert_detail(&refused, "collections-max");
    assert!(stead(&node, &["collections"]).await.stderr.contains("memory.collections-max"));
    assert_stored(&update(&node, "large/1", r#"{"delete": true}"#).await);
    assert_stored(&update(&node, "large/4", &large).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_need_a_token_and_listings_its_scope() {
    let fixture = Fixture::new();
    let node = fixture.start(&[FEW_PARTITIONS]).await;
    let jwks = fixture.path().join("jwks.json");
    let issuer = Issuer::new(&jwks);
    let protect = async |audience: &str| {
        let authentication = json!({"issuer": "id", "audience": audience, "jwks": jwks});
        let collection = json!({"kind": "counter"});
        let manifest =
            json!({"type": "likes", "collection": collection, "authentication": authentication});
        node.deploy_bytes(COMPONENT, &manifest).await
    };
    protect("shop").await;
    let (ann, reader) = (issuer.bearer("ann", ""), issuer.bearer("bob", "stead:read"));
    let send = async |method: Method, path: &str, bearer: &str, accept: &str| {
        let headers = [("authorization", bearer), ("idempotency-key", "k"), ("accept", accept)];
        let body = if method == Method::POST { r#"{"increment": 1}"# } else { "" };
        node.request(method, &format!("/collections/likes{path}"), &headers, body).await
    };
    for accept in ["*/*", "text/event-stream"] {
        for method in [Method::GET, Method::POST, Method::DELETE] {
            problem(&send(method, "/a", "", accept).await, 401, "missing-token");
        }
        problem(&send(Method::GET, "", "Bearer x", accept).await, 401, "invalid-token");
        problem(&send(Method::GET, "", &ann, accept).await, 403, "forbidden");
    }
    // Each caller has its own idempotency keys.
    for (bearer, count) in [(&ann, 1), (&ann, 1), (&reader, 2)] {
        assert_eq!(ok_json(&send(Method::POST, "/a", bearer, "*/*").await), count);
    }
    assert_eq!(ok_json(&send(Method::GET, "/a", &ann, "*/*").await), 2);
    assert_eq!(ok_json(&send(Method::GET, "", &reader, "*/*").await)["keys"][0]["value"], 2);

    let mut follower =
        Follower::start(&node, "likes/a", &format!("authorization: {ann}\r\n")).await;
    assert_eq!(follower.next().await.1["value"], 2);
    protect("another").await;
    let (name, refusal) = follower.next().await;
    assert_eq!((name.as_str(), &refusal["code"]), ("problem", &json!("invalid-token")));

    let manifest = fixture.path().join("open.toml");
    std::fs::write(&manifest, "[collection]\nkind = 'counter'").expect("written");
    let open = format!("deploy --collection likes --manifest {}", manifest.display());
    fails(&node, &open, 10, "authentication was removed").await;
    succeeds(&node, "undeploy likes").await;
    fails(&node, &open, 10, "anyone can call it").await;
    fails(&node, &open.replace("--collection likes ", ""), 2, "--collection NAME").await;
    succeeds(&node, "rollback likes --to 1").await;
    assert_eq!(node.get("/collections/likes/a").await.status, 401);
    assert!(succeeds(&node, "ls likes").await.contains("tokens of"));
}

#[tokio::test(flavor = "multi_thread")]
async fn command_line_deploys_and_keeps_the_kind() {
    let fixture = Fixture::new();
    let node = fixture.start(&[FEW_PARTITIONS]).await;
    fails(&node, "deploy --kind set", 2, "--collection").await;
    fails(&node, "deploy --topic users --kind set", 2, "cannot be used with").await;
    fails(&node, "deploy --collection users", 2, "--kind is counter").await;
    fails(&node, "deploy --collection users --kind map", 2, "--values").await;
    fails(&node, "deploy --collection users --kind set --values flag", 2, "only a map").await;
    let deployed = succeeds(&node, "deploy --collection users --kind map --values flag").await;
    let example = deployed.split('\'').nth(1).expect("an example");
    assert_stored(&update(&node, "users/1", example).await);
    fails(&node, "deploy --collection users --kind set", 2, "can't change").await;
    fails(&node, "deploy --collection users --values set", 1, "can't change").await;
    fails(&node, "deploy --topic users", 1, "choose another name").await;
    fails(&node, "types users --lang rust", 1, "/openapi/users.json").await;
    for command in ["entities users", "inspect users/1", "call users/1 set"] {
        fails(&node, command, 5, "is a collection").await;
    }

    let manifest = fixture.path().join("users.toml");
    let settings = "[collection]\nkind = 'map'\nvalues = 'flag'\nkeys-max = 1";
    std::fs::write(&manifest, settings).expect("written");
    succeeds(&node, &format!("deploy --collection users --manifest {}", manifest.display())).await;
    assert_eq!(json_of(&node, "deploy --collection users --kind map").await["unchanged"], true);
    assert!(succeeds(&node, "ls users").await.contains("most keys       1\n"));
    problem(&update(&node, "users/2", example).await, 409, "limit-reached");
    fails(&node, "rollback users", 5, "deploy the earlier manifest again").await;

    assert!(succeeds(&node, "undeploy users").await.contains("stead collections clear users"));
    problem(&node.get("/collections/users/1").await, 404, "unknown-collection");
    assert!(succeeds(&node, "collections").await.contains("(undeployed)"));
    fails(&node, "deploy --collection users --kind set", 1, "can't change").await;
    succeeds(&node, "deploy --collection users --kind map --values flag").await;
    assert_eq!(node.get_json("/collections/users/1").await, json!({"a": true}));
    assert_stored(&update(&node, "users/2", example).await);
    assert!(succeeds(&node, "rollback users").await.contains("settings of version 1"));
    problem(&update(&node, "users/3", example).await, 409, "limit-reached");
}

#[tokio::test(flavor = "multi_thread")]
async fn command_line_reads_updates_and_clears() {
    let fixture = Fixture::new();
    let node = fixture.start(&[FEW_PARTITIONS]).await;
    succeeds(&node, "deploy --collection likes --kind counter").await;
    let like = r#"collections update likes a/é&1 {"increment":9007199254740993} --key once"#;
    assert_eq!(succeeds(&node, like).await, "9007199254740993\n");
    let repeated = json_of(&node, like).await;
    assert_eq!(repeated["replayed"], true);
    let context = repeated["context"].as_str().expect("a context");
    let get = format!("collections get likes a/é&1 --context {context} --consistency majority");
    assert_eq!(json_of(&node, &get).await["value"], 9_007_199_254_740_993_u64);
    // Without `--key`, the update has a generated one.
    succeeds(&node, r#"collections update likes a/é&1 {"increment":0}"#).await;
    assert_eq!(json_of(&node, "collections").await["request-records"], 2);
    fails(&node, "collections get likes b", 5, "has no key").await;
    fails(&node, r#"collections update likes b {"set":1}"#, 1, "the update of a counter").await;

    // More than one page.
    let updates = (0..1_001).map(|number| format!("likes/n-{number:04}")).collect::<Vec<_>>();
    for keys in updates.chunks(100) {
        let sent = keys.iter().map(|key| update(&node, key, r#"{"increment": 1}"#));
        futures::future::join_all(sent).await.iter().for_each(assert_stored);
    }
    let all = json_of(&node, "collections list likes --prefix n- --all").await;
    assert_eq!((all["keys"].as_array().map(Vec::len), &all["next"]), (Some(1_001), &Value::Null));
    let page = json_of(&node, "collections list likes --after a/é&1 --limit 1").await;
    assert_eq!(
        (&page["keys"], &page["next"]),
        (&json!([{"key": "n-0000", "value": 1}]), &json!("n-0000"))
    );
    assert_row(&succeeds(&node, "collections list likes").await, "a/é&1 9007199254740993");
    assert_row(&succeeds(&node, "collections").await, "likes counter 1,002");
    let metrics = node.admin_get("/metrics").await.text();
    assert!(metrics.contains("stead_collection_keys{collection=\"likes\"} 1002"), "{metrics}");

    let own = node.status().await.node;
    fails(&node, &format!("collections forget {own} --accept-data-loss"), 1, "only an absent node")
        .await;
    fails(&node, "collections forget z --accept-data-loss", 5, "known: ").await;
    fails(&node, "collections clear likes", 2, "--accept-data-loss").await;
    fails(&node, "collections clear liks --accept-data-loss", 5, "no collection").await;
    assert_eq!(
        json_of(&node, "collections clear likes --accept-data-loss").await,
        json!({"deleted": 1_002})
    );
    assert_eq!(json_of(&node, "collections list likes").await["keys"], json!([]));
    assert!(
        node.log_text().contains("DELETE /collections/likes/keys"),
        "the audit log has the change"
    );
}

async fn deploy(node: &Node, name: &str, settings: Value) {
    node.deploy_bytes(COMPONENT, &json!({"type": name, "collection": settings})).await;
}

/// `key` is `NAME/KEY`.
async fn update(node: &Node, key: &str, body: &str) -> Response {
    node.request(Method::POST, &format!("/collections/{key}"), &[], body.to_owned()).await
}

#[track_caller]
fn assert_stored(response: &Response) {
    assert!(response.status.is_success(), "{}", response.text());
}

/// Expects a row of a table that begins with these words.
#[track_caller]
fn assert_row(table: &str, words: &str) {
    let words = Vec::from_iter(words.split(' '));
    let mut rows = table.lines().map(|line| Vec::from_iter(line.split_whitespace()));
    assert!(rows.any(|row| row.starts_with(&words)), "{words:?} is missing in\n{table}");
}

/// Runs `stead`, and returns its standard output. Spaces separate the arguments.
async fn succeeds(node: &Node, command: &str) -> String {
    let output = stead(node, &Vec::from_iter(command.split(' '))).await;
    assert_eq!(output.exit, 0, "{command}: {output:?}");
    output.stdout
}

async fn json_of(node: &Node, command: &str) -> Value {
    serde_json::from_str(&succeeds(node, &format!("{command} --json")).await).expect("JSON")
}

async fn fails(node: &Node, command: &str, exit: i32, words: &str) {
    let output = stead(node, &Vec::from_iter(command.split(' '))).await;
    assert!(output.exit == exit && output.stderr.contains(words), "{command}: {output:?}");
}

/// A client of server-sent events. It uses HTTP/1.0, which has no chunks.
struct Follower {
    lines: Lines<BufReader<TcpStream>>,
    last_id: String,
}

impl Follower {
    async fn start(node: &Node, path: &str, headers: &str) -> Self {
        let mut stream = TcpStream::connect(node.ingress).await.expect("a connection");
        let head = format!(
            "GET /collections/{path} HTTP/1.0\r\naccept: text/event-stream\r\n{headers}\r\n"
        );
        stream.write_all(head.as_bytes()).await.expect("sent");
        Self { lines: BufReader::new(stream).lines(), last_id: String::new() }
    }

    /// The type and the data of the next event.
    async fn next(&mut self) -> (String, Value) {
        let mut name = "message".to_owned();
        let read = async {
            loop {
                let line = self.lines.next_line().await.expect("no error").expect("a line");
                match line.split_once(": ") {
                    Some(("event", value)) => name = value.into(),
                    Some(("id", value)) => self.last_id = value.into(),
                    Some(("data", value)) => return serde_json::from_str(value).expect("JSON"),
                    _ => {}
                }
            }
        };
        let data = tokio::time::timeout(TIMEOUT, read).await.expect("an event in time");
        (name, data)
    }

    /// Skips other values of the same key.
    async fn wait_for(&mut self, wanted: &(String, Value)) {
        for _ in 0..3 {
            let event = self.next().await;
            assert_eq!(event.1["key"], wanted.1["key"]);
            if event == *wanted {
                return;
            }
        }
        panic!("no event is {wanted:?}");
    }
}

/// Signs the tokens of callers.
pub struct Issuer(Ed25519KeyPair);

impl Issuer {
    /// Writes the public key to a file.
    pub fn new(jwks: &Path) -> Self {
        let pair = Ed25519KeyPair::from_seed_unchecked(&[7; 32]).expect("a key");
        let x = BASE64_URL_SAFE_NO_PAD.encode(pair.public_key().as_ref());
        let key = json!({"kty": "OKP", "crv": "Ed25519", "kid": "1", "x": x});
        std::fs::write(jwks, json!({"keys": [key]}).to_string()).expect("written");
        Self(pair)
    }

    /// The value of the header `Authorization`.
    pub fn bearer(&self, subject: &str, scope: &str) -> String {
        let expiry = SystemTime::UNIX_EPOCH.elapsed().expect("a time").as_secs() + 3_600;
        let claims =
            json!({"iss": "id", "aud": "shop", "sub": subject, "scope": scope, "exp": expiry});
        let parts = [json!({"alg": "EdDSA", "kid": "1"}), claims];
        let signed = parts.map(|part| BASE64_URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        let signature = BASE64_URL_SAFE_NO_PAD.encode(self.0.sign(signed.as_bytes()).as_ref());
        format!("Bearer {signed}.{signature}")
    }
}
