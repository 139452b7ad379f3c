//! Independent programs use OpenAPI, gRPC and MCP. The programs are in `tests/callers`, and `tests/tools.sh` installs their
//! packages.

use serde_json::json;
use stead_guest_builder::{Build, guest, sample as build_sample};
use stead_tests::{environment, sample};

use super::{
    fixture::{FEW_PARTITIONS, Fixture},
    languages::projects::{component, project, shell, succeed},
};

/// Runs a script beside a node with some types. `$URL` is the ingress, and `$CALLERS` the directory of the programs.
async fn check(script: &str) {
    let fixture = Fixture::new();
    let node = fixture.start(&[FEW_PARTITIONS]).await;
    for name in ["cart", "account", "sensor"] {
        sample::deploy(&node, name, Build::CargoTarget).await;
    }
    let manifest = json!({"type": "open-cart", "mcp": true, "internal-commands": ["discard"]});
    node.deploy(&build_sample("cart", Build::CargoTarget), &manifest).await;
    node.deploy(&component("account", "c"), &json!({"type": "c-account"})).await;
    let manifest = json!({"type": "probe", "mcp": true, "internal-commands": ["misbehave", "notify", "add", "observe", "count", "tag", "untag", "read-late"]});
    node.deploy(&guest("probe"), &manifest).await;
    let map = json!({"kind": "map", "fields": {"name": "register", "visits": "counter"}});
    let manifest = json!({"type": "profiles", "collection": map});
    node.deploy_bytes(stead_model::collection::COMPONENT, &manifest).await;
    let mut command = shell(
        fixture.path(),
        &format!(
            "PATH=$REPOSITORY/target/callers/bin:$PATH; CALLERS=$REPOSITORY/tests/callers\n{script}"
        ),
    );
    command
        .env("URL", format!("http://{}", node.ingress))
        .env("STEAD_ADMIN", node.admin.to_string())
        .env("PYTHONPATH", ".");
    println!("{}", succeed(&mut command));
}

#[tokio::test(flavor = "multi_thread")]
async fn openapi_is_valid_and_gives_a_working_client() {
    check(
        r#"curl -fsS $URL/openapi.json > all.json
        openapi-spec-validator --schema 3.1 all.json
        openapi-python-client generate --url $URL/openapi/cart.json --meta none --output-path generated
        python "$CALLERS/openapi_client.py""#,
    )
    .await;
}

/// `STEAD_FUZZ_SECONDS` repeats the run with further seeds.
#[tokio::test(flavor = "multi_thread")]
async fn fuzzer_finds_no_violation_of_the_openapi_document() {
    let seconds = environment::number("STEAD_FUZZ_SECONDS", 0);
    check(&format!(r#"bash "$CALLERS/fuzz.sh" {seconds}"#)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn grpc_and_mcp_clients_list_and_call_types() {
    check(r#"python "$CALLERS/grpc_client.py"; python "$CALLERS/mcp_client.py""#).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn typed_clients_in_python_and_typescript_work() {
    // This project has the compiler.
    component("probe", "ts");
    check(&format!(
        r#"for type in cart probe; do stead types $type --lang python > $type.py; stead types $type --lang ts > $type.mts; done
        python "$CALLERS/typed_client.py"
        cp "$CALLERS/typed_client.mts" .; ln -s {:?}/node_modules
        node_modules/.bin/tsc --strict --skipLibCheck --module nodenext --types node typed_client.mts
        node typed_client.mjs"#,
        project("ts")
    ))
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "builds an HTTP library; tests/languages.sh runs it"]
async fn typed_client_in_rust_works() {
    check(
        r#"cargo new client; cd client
        cargo add serde serde_json thiserror tokio --features serde/derive,tokio/macros,tokio/rt
        cargo add reqwest --no-default-features
        for type in cart probe; do stead types $type --lang rust > src/$type.rs; done
        cp "$CALLERS/typed_client.rs" src/main.rs; cargo run"#,
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn callers_need_valid_tokens_and_own_their_keys() {
    check("stead deploy $REPOSITORY/samples/account/balances.sql; python $CALLERS/tokens.py").await;
}
