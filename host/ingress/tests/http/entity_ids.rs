//! Tests of entity ids in paths.

use stead_ingress::IngressOptions;

use crate::support::{FakeService, Server, get};

#[track_caller]
fn last_id(service: &FakeService) -> String {
    let queries = service.queries();
    let (address, _, _) = queries.last().expect("a query");
    address.strip_prefix("cart/").expect("a cart").to_owned()
}

#[tokio::test]
async fn percent_encoded_ids_are_decoded() {
    let service = FakeService::new();
    let server = Server::ingress(&service, IngressOptions::default()).await;
    let longest = "x".repeat(512);
    for (encoded, id) in [
        ("42", "42"),
        ("a%2Fb", "a/b"),
        ("a%2fb%2F", "a/b/"),
        ("%2F", "/"),
        ("%2e%2e", ".."),
        ("..", ".."),
        (".", "."),
        ("a+b", "a+b"),
        ("a%20b", "a b"),
        ("100%25", "100%"),
        ("%25zz", "%zz"),
        ("%3Fq%3D1%23", "?q=1#"),
        ("a;b=c,d@e:f&g$h", "a;b=c,d@e:f&g$h"),
        ("%C3%A9%20%E6%BC%A2%2F%F0%9F%9B%92", "é 漢/🛒"),
        ("é", "é"),
        ("%7Bid%7D", "{id}"),
        (&longest, &longest),
    ] {
        for path in [format!("/entities/cart/{encoded}/total"), format!("/carts/{encoded}")] {
            let response = get(server.address, &path).await;
            assert_eq!(response.status, 204, "{path}: {}", response.text());
            assert_eq!(last_id(&service), id, "{path}");
        }
    }
    let _ = get(server.address, "/entities/c%61rt/1/tot%61l").await;
    assert_eq!(last_id(&service), "1", "types and names may be encoded too");
}

#[tokio::test]
async fn invalid_ids_are_refused() {
    let service = FakeService::new();
    let server = Server::ingress(&service, IngressOptions::default()).await;
    let too_long = "x".repeat(513);
    let ten_thousand = "x".repeat(10_000);
    let encoded = "%C3%A9".repeat(257);
    let enormous = "x".repeat(15_000);
    for (encoded, status, code) in [
        ("", 400, "malformed-id"),
        (too_long.as_str(), 414, "uri-too-long"),
        (&ten_thousand, 414, "uri-too-long"),
        (&encoded, 414, "uri-too-long"),
        (&enormous, 414, "uri-too-long"),
        ("a%0Ab", 400, "malformed-id"),
        ("%00", 400, "malformed-id"),
        ("%C2%85", 400, "malformed-id"),
        ("%ff", 400, "malformed-path"),
        ("%c3", 400, "malformed-path"),
        ("%ed%a0%80", 400, "malformed-path"),
        ("%c0%af", 400, "malformed-path"),
        ("a%", 400, "malformed-path"),
        ("%zz", 400, "malformed-path"),
        ("%u0041", 400, "malformed-path"),
    ] {
        let response = get(server.address, &format!("/entities/cart/{encoded}/total")).await;
        response.problem(status, code);
    }
    get(server.address, &format!("/carts/{too_long}/top/1")).await.problem(414, "uri-too-long");
    get(server.address, "/carts/%ff/top/1").await.problem(400, "malformed-path");
    get(server.address, "/carts//top/1").await.problem(404, "unknown-route");
    assert!(service.queries().is_empty());
}

#[tokio::test]
async fn trailing_slash_selects_no_other_entity() {
    let service = FakeService::new();
    let topic = crate::support::deployed(
        serde_json::json!({"type": "news"}),
        stead_model::topic::description(),
    );
    service.set_types(vec![crate::support::cart(), topic]);
    let server = Server::ingress(&service, IngressOptions::default()).await;
    let send =
        async |method, path| crate::support::send(server.address, method, path, &[], b"1").await;
    for path in ["/topics/news/ann/", "/topics/news/a/b/", "/topics/news/ann%2F"] {
        assert_eq!(send("POST", path).await.status, 200, "{path}");
    }
    for (method, path) in [
        ("POST", "/topics/news/"),
        ("DELETE", "/carts/7/"),
        ("POST", "/entities/cart/7/checkout/"),
        ("GET", "/events/cart/"),
        ("GET", "/views/orders/open/"),
    ] {
        let detail = send(method, path).await.json()["detail"].to_string();
        assert!(detail.contains("ends with a slash"), "{path}: {detail}");
    }
    let addresses: Vec<_> = service.commands().into_iter().map(|command| command.0).collect();
    assert_eq!(addresses, ["news/ann", "news/a/b", "news/ann/"]);
}
