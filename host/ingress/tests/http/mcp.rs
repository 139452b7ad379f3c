//! Tests of the transport and the authorization of the Model Context Protocol.

use std::net::SocketAddr;

use serde_json::{Value, json};
use stead_ingress::IngressOptions;

use crate::support::{FakeService, Response, Server, cart, deployed, get, post, send};

const NEWEST: &str = "2026-07-28";
const VERSION: &str = "mcp-protocol-version";

/// A server with the open type `cart`, and a protected type for each issuer.
async fn start(issuers: &[&str]) -> (FakeService, Server) {
    let protected = issuers.iter().map(|name| {
        let issuer = format!("https://{name}.example");
        json!({"type": name, "mcp": true, "authentication": {"issuer": issuer, "audience": "a", "jwks": "/missing"}})
    });
    let manifests = protected.chain([json!({"type": "cart", "mcp": true})]);
    let service = FakeService::new();
    service.set_types(
        manifests.map(|manifest| deployed(manifest, cart().description.clone())).collect(),
    );
    let server = Server::ingress(&service, IngressOptions::default()).await;
    (service, server)
}

async fn request(
    at: SocketAddr,
    method: &str,
    params: &Value,
    headers: &[(&str, &str)],
) -> Response {
    let body = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params});
    send(at, "POST", "/mcp", headers, body.to_string().as_bytes()).await
}

fn checkout(version: &str) -> Value {
    json!({"name": "cart_checkout", "arguments": {"id": "1"}, "_meta": {
        "io.modelcontextprotocol/protocolVersion": version,
        "io.modelcontextprotocol/clientCapabilities": {},
    }})
}

#[tokio::test]
async fn both_eras_are_served() {
    let (service, server) = start(&[]).await;
    let stateless = async |method| {
        let headers = [
            (VERSION, NEWEST),
            ("mcp-method", method),
            ("mcp-name", "=?base64?Y2FydF9jaGVja291dA==?="),
        ];
        request(server.address, method, &checkout(NEWEST), &headers).await
    };
    let discovered = stateless("server/discover").await.json();
    assert_eq!(
        discovered["result"]["supportedVersions"],
        json!([NEWEST, "2025-11-25", "2025-06-18"])
    );
    let listed = &stateless("tools/list").await.json()["result"];
    assert!(listed["resultType"] == "complete" && listed["ttlMs"].is_u64(), "{listed}");
    assert_eq!(listed["tools"][0]["inputSchema"]["properties"]["argument"]["type"], "object");
    assert_eq!(stateless("tools/call").await.json()["result"]["isError"], false);
    assert_eq!(service.commands().len(), 1);
    let removed = stateless("ping").await;
    assert_eq!((removed.status, &removed.json()["error"]["code"]), (404, &json!(-32_601)));

    for (requested, expected) in [("2025-06-18", "2025-06-18"), (NEWEST, "2025-11-25")] {
        let response =
            request(server.address, "initialize", &json!({"protocolVersion": requested}), &[])
                .await;
        assert_eq!(response.json()["result"]["protocolVersion"], expected);
    }
    let ping =
        post(server.address, "/mcp/", r#"{"id": "a", "method": "ping", "params": null}"#).await;
    assert_eq!(ping.json(), json!({"jsonrpc": "2.0", "id": "a", "result": {}}));
    assert_eq!(
        post(server.address, "/mcp", r#"{"method": "notifications/initialized"}"#).await.status,
        202
    );
}

#[tokio::test]
async fn invalid_request_gets_400_and_calls_nothing() {
    let (service, server) = start(&[]).await;
    let (method, name) = (("mcp-method", "tools/call"), ("mcp-name", "cart_checkout"));
    let without_meta = json!({"name": "cart_checkout", "arguments": {"id": "1"}});
    for (params, headers, code) in [
        (checkout(NEWEST), vec![method, name], -32_020),
        (checkout(NEWEST), vec![(VERSION, "2025-11-25"), method, name], -32_020),
        (checkout(NEWEST), vec![(VERSION, NEWEST), name], -32_020),
        (checkout(NEWEST), vec![(VERSION, NEWEST), method, ("mcp-name", "cart_total")], -32_020),
        (
            checkout(NEWEST),
            vec![(VERSION, NEWEST), method, name, ("mcp-name", "cart_total")],
            -32_020,
        ),
        (checkout("2099-01-01"), vec![(VERSION, "2099-01-01"), method, name], -32_022),
        (without_meta.clone(), vec![(VERSION, "nonsense")], -32_022),
        (without_meta, vec![(VERSION, NEWEST), method, name], -32_602),
    ] {
        let response = request(server.address, "tools/call", &params, &headers).await;
        assert_eq!(
            (response.status, &response.json()["error"]["code"]),
            (400, &json!(code)),
            "{headers:?}"
        );
    }
    for (body, code) in [
        ("{", -32_700),
        (r#"[{"id": 1, "method": "ping"}]"#, -32_600),
        (r#"{"id": null, "method": "ping"}"#, -32_600),
        (r#"{"method": "tools/call"}"#, -32_600),
    ] {
        let problem = post(server.address, "/mcp", body).await.problem(400, "malformed-body");
        assert_eq!(problem["error"]["code"], code, "{body}");
    }
    assert_eq!(service.commands(), []);
}

#[tokio::test]
async fn refused_token_leads_to_the_issuer() {
    const METADATA: &str = "/.well-known/oauth-protected-resource/mcp";
    let call = json!({"name": "shop_checkout", "arguments": {"id": "1"}});
    let proxy = [("x-forwarded-proto", "https"), ("x-forwarded-host", "api.example")];
    for (issuers, query) in [(&["shop"][..], ""), (&["bank", "shop"], "?type=shop")] {
        let (service, server) = start(issuers).await;
        let missing = request(server.address, "tools/call", &call, &proxy).await;
        missing.problem(401, "missing-token");
        let challenge =
            format!(r#"Bearer resource_metadata="https://api.example{METADATA}{query}""#);
        assert_eq!(missing.header("www-authenticate"), Some(&*challenge));
        let invalid =
            request(server.address, "tools/call", &call, &[("authorization", "Bearer x")]).await;
        invalid.problem(401, "invalid-token");
        let start = r#"Bearer error="invalid_token", resource_metadata="http://localhost/"#;
        assert!(invalid.header("www-authenticate").is_some_and(|value| value.starts_with(start)));
        let metadata =
            send(server.address, "GET", &format!("{METADATA}{query}"), &proxy, b"").await.json();
        assert_eq!(metadata["resource"], "https://api.example/mcp");
        assert_eq!(metadata["authorization_servers"], json!(["https://shop.example"]));
        assert_eq!(service.commands(), []);
    }
    get(start(&[]).await.1.address, METADATA).await.problem(404, "unknown-route");
}
