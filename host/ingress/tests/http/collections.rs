//! The endpoints of collections, for callers and operators.

use std::{future::pending, net::SocketAddr, time::Duration};

use serde_json::json;
use stead_api::{CollectionError, TypeService as _};
use stead_ingress::{AdminOptions, IngressOptions, Listener, listen, serve_ingress};
use stead_model::{CollectionUpdate, Consistency};

use crate::support::{Client, FakeService, Server, cart, collection, deployed, get, post, send};

const FOLLOW: (&str, &str) = ("accept", "text/event-stream");

fn service() -> FakeService {
    let service = FakeService::new();
    let fields = json!({"kind": "map", "fields": {"name": "register", "tags": "set"}});
    // The fake accepts any update, whatever the kind is.
    let likes = collection("likes", json!({"kind": "register"}));
    let visits = collection("visits", json!({"kind": "counter"}));
    service.set_types(vec![cart(), likes, visits, collection("users", fields)]);
    service
}

async fn start() -> (FakeService, Server) {
    let service = service();
    let server = Server::ingress(&service, IngressOptions::default()).await;
    (service, server)
}

async fn put(at: SocketAddr, key: &str, value: &str) {
    let response =
        send(at, "PUT", &format!("/collections/likes/{key}"), &[], value.as_bytes()).await;
    assert_eq!(response.status, 204, "{}", response.text());
}

async fn follow(at: SocketAddr, path: &str, headers: &str) -> Client {
    let mut client = Client::connect(at).await;
    let head = format!("GET {path} HTTP/1.1\r\nhost: localhost\r\naccept: text/event-stream\r\n");
    client.send(format!("{head}{headers}\r\n")).await;
    let response = client.head().await.expect("a response");
    assert_eq!((response.status, response.header("content-type")), (200, Some(FOLLOW.1)));
    client
}

async fn next_event(client: &mut Client) -> String {
    String::from_utf8(client.chunk().await.expect("an event")).unwrap()
}

#[tokio::test]
async fn values_keep_their_digits_and_have_a_context() {
    let (service, Server { address: at, .. }) = &start().await;
    let path = "/collections/likes/a%2Fb%20%C3%A9";
    let absent = get(*at, path).await;
    absent.problem(404, "no-key");
    assert_eq!(absent.header("stead-context"), Some("0"));
    let counted = post(*at, path, r#"{"increment": 9007199254740993}"#).await;
    assert_eq!((counted.text(), counted.header("stead-context")), ("9007199254740993", Some("1")));
    assert_eq!(&*service.key_updates()[0].key, "a/b é");
    let read = get(*at, path).await;
    assert_eq!((read.text(), read.header("stead-context")), ("9007199254740993", Some("1")));
    assert_eq!(read.header("content-type"), Some("application/json"));
    put(*at, "n", "\u{feff}[1e400,\n 0.10]").await;
    assert_eq!(get(*at, "/collections/likes/n").await.text(), "[1e400,0.10]");
    let deleted = send(*at, "DELETE", path, &[], b"").await;
    assert_eq!((deleted.status, deleted.header("stead-context")), (204, Some("3")));
    get(*at, path).await.problem(404, "no-key");
}

#[tokio::test]
async fn short_forms_equal_their_updates() {
    let (service, server) = start().await;
    for (method, query, body, update) in [
        ("PUT", "", "null", r#"{"set": null}"#),
        ("PUT", "?field=a+%22&ttl-ms=5", "[1]", r#"{"set": [1], "field": "a \"", "ttl-ms": 5}"#),
        ("DELETE", "", "", r#"{"delete": true}"#),
        ("DELETE", "?field=a", "", r#"{"delete": true, "field": "a"}"#),
    ] {
        let path = format!("/collections/users/ann{query}");
        assert_eq!(send(server.address, method, &path, &[], body.as_bytes()).await.status, 204);
        let received = service.key_updates().pop().unwrap().update;
        assert_eq!(received, CollectionUpdate::parse(update.as_bytes()).unwrap());
    }
}

#[tokio::test]
async fn options_of_a_request_reach_the_service() {
    let (service, server) = start().await;
    let headers = [("stead-context", "0"), ("stead-deadline-ms", "700"), ("idempotency-key", "k")];
    let path = "/collections/likes/a?consistency=majority";
    for replayed in [None, Some("true")] {
        let response = send(server.address, "POST", path, &headers, br#"{"increment": 2}"#).await;
        assert_eq!((response.text(), response.header("stead-replayed")), ("2", replayed));
    }
    let call = service.collection_calls().remove(0);
    assert_eq!((call.collection.as_str(), call.context.as_deref()), ("likes", Some("0")));
    assert_eq!(call.consistency, Some(Consistency::Majority));
    assert!(call.timeout <= Duration::from_millis(700));
    get(server.address, "/collections/likes?context=1&consistency=two").await;
    let call = service.collection_calls().pop().unwrap();
    assert_eq!((call.context.as_deref(), call.consistency), (Some("1"), Some(Consistency::Two)));
}

#[tokio::test]
async fn listing_has_pages_within_a_prefix() {
    let (_, server) = start().await;
    for (key, value) in [("a", "0"), ("b%221", "null"), ("b2", "1.10"), ("b3", "3"), ("c", "4")] {
        put(server.address, key, value).await;
    }
    let first = get(server.address, "/collections/likes?prefix=b&limit=2").await;
    let keys = r#"[{"key":"b\"1","value":null},{"key":"b2","value":1.10}]"#;
    assert_eq!(first.text(), format!(r#"{{"keys":{keys},"next":"b2"}}"#));
    assert_eq!(first.header("stead-context"), Some("5"));
    let last = get(server.address, "/collections/likes?prefix=b&after=b2").await;
    assert_eq!(last.json(), json!({"keys": [{"key": "b3", "value": 3}], "next": null}));
}

#[tokio::test]
async fn malformed_requests_never_reach_the_service() {
    let (service, server) = start().await;
    let (long_key, large) = (format!("/{}", "k".repeat(513)), "1".repeat(70_000));
    let (none, context) = (("x-none", "1"), ("stead-context", "0"));
    for (method, path, header, body, status, code, words) in [
        ("POST", "/a", none, "", 400, "malformed-body", "EOF"),
        ("POST", "/a", none, r#"{"increment": 1.5}"#, 400, "malformed-body", "expected i64"),
        ("POST", "/a", none, r#"{"set": 1, "add": 2}"#, 400, "malformed-body", "exactly one"),
        ("PUT", "/a", none, r#"1, "field": "x""#, 400, "malformed-body", "trailing"),
        ("PUT", "/a", none, &large, 400, "malformed-body", "the limit is 65536"),
        ("PUT", "/a?field=", none, "1", 400, "malformed-body", "a field must not be empty"),
        ("DELETE", "/a", none, r#"{"field": "x"}"#, 400, "malformed-body", "?field="),
        ("DELETE", "/a?feild=x", none, "", 400, "malformed-argument", "it has field,"),
        ("POST", "/a?field=x", none, "{}", 400, "malformed-argument", "no parameter"),
        ("PUT", "/a?ttl-ms=0", none, "1", 400, "malformed-argument", "at least 1"),
        ("GET", "?limit=1&limit=2", none, "", 400, "malformed-argument", "more than once"),
        ("GET", "/a?consistency=all", none, "", 400, "malformed-argument", "majority"),
        ("GET", "/a?context=0", context, "", 400, "malformed-argument", "either"),
        ("GET", "/a", ("stead-context", "é"), "", 400, "malformed-header", "Stead-Context"),
        ("GET", "/a", ("stead-deadline-ms", "0"), "", 400, "malformed-deadline", "at least 1"),
        ("PUT", "/a", ("idempotency-key", "a b"), "1", 400, "malformed-idempotency-key", "ASCII"),
        ("PUT", "/a", ("content-type", "text/plain"), "1", 415, "unsupported-content-type", "json"),
        ("PUT", "/a", ("content-length", "2000000"), "", 413, "body-too-large", "1048576"),
        ("PUT", "/a", ("origin", "http://localhost:1"), "1", 403, "foreign-origin", "origins"),
        ("GET", "/a%zz", none, "", 400, "malformed-path", "the key"),
        ("GET", "/a%00", none, "", 400, "malformed-id", "a key"),
        ("GET", &long_key, none, "", 400, "malformed-id", "512"),
        ("DELETE", "/", none, "", 400, "malformed-id", "ends with a slash"),
        ("GET", "/a/b", none, "", 404, "unknown-route", "%2F"),
        ("DELETE", "", none, "", 405, "method-not-allowed", "/collections/likes/KEY"),
        ("GET", "?limit=1", FOLLOW, "", 400, "malformed-argument", "it has prefix,"),
    ] {
        let path = format!("/collections/likes{path}");
        let response = send(server.address, method, &path, &[header], body.as_bytes()).await;
        let problem = response.problem(status, code);
        assert!(problem["detail"].as_str().unwrap().contains(words), "{method} {path}: {problem}");
    }
    assert!(service.collection_calls().is_empty());
}

#[tokio::test]
async fn each_error_of_the_service_has_a_status_and_a_code() {
    let (service, server) = start().await;
    let text = || "the reason".to_owned();
    for (error, status, code) in [
        (CollectionError::UnknownCollection("likes".parse().unwrap()), 404, "unknown-collection"),
        (CollectionError::Invalid(text()), 400, "request-refused"),
        (CollectionError::Limit(text()), 409, "limit-reached"),
        (CollectionError::Memory(text()), 507, "collections-full"),
        (CollectionError::KeyReused(text()), 422, "idempotency-key-reused"),
        (CollectionError::Unavailable(text()), 503, "unavailable"),
        (CollectionError::Unconfirmed(text()), 504, "outcome-unknown"),
    ] {
        service.fail_collections(error.clone());
        let key = [("idempotency-key", "k")];
        let response = send(server.address, "PUT", "/collections/likes/a", &key, b"1").await;
        let problem = response.problem(status, code);
        assert_eq!(
            (&problem["detail"], &problem["request-id"]),
            (&json!(error.to_string()), &json!("k"))
        );
        assert_eq!(response.header("retry-after").is_some(), matches!(status, 503 | 507));
    }
}

#[tokio::test]
async fn wrong_names_get_advice() {
    let (service, server) = start().await;
    for (path, code, advice) in [
        ("/collections/flags/a", "unknown-collection", "stead deploy --collection flags --kind"),
        ("/collections/No%zz", "unknown-collection", "stead deploy --collection NAME"),
        ("/collections/cart/1", "unknown-collection", "/entities/cart/"),
        ("/entities/likes/a/get", "unknown-type", "/collections/likes/KEY"),
        ("/entities/likes/a", "unknown-type", "/collections/likes/KEY"),
    ] {
        let problem = get(server.address, path).await.problem(404, code);
        assert!(problem["detail"].as_str().unwrap().contains(advice), "{problem}");
    }
    let problem = get(server.address, "/entities/order/1/get").await.problem(404, "unknown-type");
    assert_eq!(problem["known"], json!(["cart"]));
    service.set_types_synced(false);
    get(server.address, "/collections/flags/a").await.problem(503, "unavailable");
}

#[tokio::test]
async fn custom_route_gets_all_names_but_those_of_collections() {
    let (service, server) = start().await;
    let route = json!({"method": "GET", "path": "/collections/{id}/total", "query": "total"});
    let album = deployed(json!({"type": "album", "route": [route]}), cart().description.clone());
    service.set_types([service.types().as_slice(), &[album]].concat());
    assert_eq!(get(server.address, "/collections/stamps/total").await.status, 204);
    get(server.address, "/collections/likes/total").await.problem(404, "no-key");
    assert_eq!(service.queries(), [("album/stamps".into(), "total".into(), String::new())]);

    let admin = Server::admin(&service, AdminOptions::default()).await;
    let deploy = async |name: &str, manifest: serde_json::Value| {
        let body = json!({"component": "07".repeat(32), "manifest": manifest}).to_string();
        let response =
            send(admin.address, "PUT", &format!("/types/{name}"), &[], body.as_bytes()).await;
        response.json()["warnings"].as_array().map_or(0, Vec::len)
    };
    assert_eq!(deploy("flags", json!({"collection": {"kind": "flag"}})).await, 1);
    assert_eq!(deploy("album", json!({"route": [route]})).await, 4);
    assert_eq!(deploy("album", json!({})).await, 0);
}

#[tokio::test]
async fn follower_of_a_key_gets_its_value_and_its_absence() {
    let (_, server) = start().await;
    let mut client = follow(server.address, "/collections/likes/a", "").await;
    assert_eq!(next_event(&mut client).await, "id: 0\ndata: {\"key\":\"a\"}\n\n");
    put(server.address, "a", "null").await;
    assert_eq!(next_event(&mut client).await, "id: 1\ndata: {\"key\":\"a\",\"value\":null}\n\n");
    let stopped = server.start_shutdown();
    assert_eq!(client.chunk().await, None);
    drop(client);
    stopped.await.unwrap();
}

#[tokio::test]
async fn follower_of_a_prefix_gets_a_framed_listing() {
    let (_, server) = start().await;
    put(server.address, "a", "1").await;
    put(server.address, "b", "2").await;
    let mut client = follow(server.address, "/collections/likes?prefix=b", "").await;
    assert_eq!(next_event(&mut client).await, "event: reset\ndata: {}\n\n");
    assert_eq!(next_event(&mut client).await, "data: {\"key\":\"b\",\"value\":2}\n\n");
    assert_eq!(next_event(&mut client).await, "event: complete\nid: 2\ndata: {}\n\n");
}

#[tokio::test]
async fn reconnection_gives_up_a_context_that_no_node_has() {
    let (service, server) = start().await;
    // A browser repeats the URL, and adds the last id.
    let path = "/collections/likes/a?context=5";
    let refused = send(server.address, "GET", path, &[FOLLOW], b"").await;
    assert!(refused.text().starts_with("retry: 1000\nevent: problem"), "{}", refused.text());
    for id in ["0", "7"] {
        let mut client = follow(server.address, path, &format!("last-event-id: {id}\r\n")).await;
        assert!(next_event(&mut client).await.starts_with("id: 0\n"));
    }
    let calls = service.collection_calls();
    let contexts: Vec<_> = calls.iter().map(|call| call.context.as_deref()).collect();
    assert_eq!(contexts, [Some("5"), Some("0"), Some("7"), None]);
}

#[tokio::test]
async fn followers_leave_connections_for_others() {
    let mut options = IngressOptions::default();
    options.connections.connections_max = 8;
    let server = Server::ingress(&service(), options).await;
    let path = "/collections/likes";
    let _followers =
        [follow(server.address, path, "").await, follow(server.address, path, "").await];
    send(server.address, "GET", path, &[FOLLOW], b"").await.problem(503, "too-many-followers");
    assert_eq!(get(server.address, path).await.status, 200);
}

#[tokio::test]
async fn allowed_page_can_read_the_context() {
    let origin = ("origin", "http://localhost:5173");
    let socket = listen(([127, 0, 0, 1], 0).into()).unwrap();
    let at = socket.local_addr().unwrap();
    let listener = Listener { allowed_hosts: vec![origin.1.parse().unwrap()], ..socket.into() };
    let ready = std::future::ready(service());
    tokio::spawn(serve_ingress(listener, ready, IngressOptions::default(), pending()));
    for method in ["GET", "DELETE"] {
        let response = send(at, method, "/collections/likes/a", &[origin], b"").await;
        let exposed = response.header("access-control-expose-headers").unwrap();
        assert!(exposed.contains("stead-context"), "{exposed}");
    }
}

#[tokio::test]
async fn openapi_has_the_operations_of_each_kind() {
    let (_, server) = start().await;
    let all = get(server.address, "/openapi.json").await.json();
    let visits = &all["paths"]["/collections/visits/{key}"];
    assert_eq!(Vec::from_iter(visits.as_object().unwrap().keys()), ["delete", "get", "post"]);
    let refused = send(server.address, "PUT", "/collections/visits/a", &[], b"1").await;
    refused.problem(405, "method-not-allowed");
    assert_eq!(refused.header("allow"), Some("GET, HEAD, POST, DELETE, OPTIONS"));
    let value = &visits["get"]["responses"]["200"]["content"]["application/json"]["schema"];
    assert_eq!(value["format"], "int64");
    assert_eq!(all["paths"]["/collections/likes"]["get"]["operationId"], "likes.list");
    let one = get(server.address, "/openapi/users.json").await.json();
    assert_eq!(one["paths"].as_object().unwrap().len(), 2);
    let users = &one["paths"]["/collections/users/{key}"];
    assert_eq!(users["put"]["parameters"][1]["name"], "field");
    let updates = &users["post"]["requestBody"]["content"]["application/json"]["schema"]["anyOf"];
    let required: Vec<_> = updates.as_array().unwrap().iter().map(|one| &one["required"]).collect();
    let expected = json!([["field", "set"], ["add", "field"], ["field", "remove"], ["delete"]]);
    assert_eq!(json!(required), expected);
}

#[tokio::test]
async fn operator_sees_clears_and_forgets() {
    let (service, server) = start().await;
    let admin = Server::admin(&service, AdminOptions::default()).await;
    let (at, node) = (admin.address, "ab".repeat(16));
    put(server.address, "a", "1").await;
    let metrics = get(at, "/metrics").await;
    for line in [
        r#"stead_collection_keys{collection="likes"} 1.0"#,
        r#"stead_collection_bytes{collection="likes"} 100.0"#,
        &format!(r#"stead_collections_member_lag_updates{{node="{node}"}} 4.0"#),
        &format!(r#"stead_collections_member_absent_seconds{{node="{node}"}} 90.0"#),
        "stead_collections_unsent_age_seconds 1.5",
        "stead_collections_lost_updates_total 2",
    ] {
        assert!(metrics.text().lines().any(|one| one == line), "{line}\n{}", metrics.text());
    }
    send(at, "DELETE", "/collections/cart/keys", &[], b"").await.problem(404, "unknown-collection");
    let cleared = send(at, "DELETE", "/collections/likes/keys", &[], b"").await;
    assert_eq!(cleared.json(), json!({"deleted": 1}));
    assert_eq!(
        send(at, "DELETE", &format!("/collection-members/{node}"), &[], b"").await.status,
        204
    );
    let status = get(at, "/collections").await.json();
    assert_eq!((&status["collections"][0]["keys"], &status["members"]), (&json!(0), &json!([])));
    for path in ["/types/likes/entities", "/entities/likes/a"] {
        get(at, path).await.problem(404, "unknown-type");
    }
}
