//! Tests of the admin API on the clusters of a pair.

use std::time::Duration;

use stead_api::{ClusterRole, PEER_MESSAGE_BYTES_MAX, StandbyService as _, StandbyStatus};
use stead_auth::{OperatorToken, Role, Secret};
use stead_ingress::AdminOptions;

use crate::support::{Client, FakeService, Server, get, post, send};

const PRIMARY: &str = "https://eu.example.com";

async fn start(role: ClusterRole) -> (FakeService, Server) {
    let service = FakeService::new();
    service.set_standby(StandbyStatus {
        role,
        primary: Some(PRIMARY.into()),
        ..StandbyStatus::default()
    });
    let server = Server::admin(&service, AdminOptions::default()).await;
    (service, server)
}

#[tokio::test]
async fn only_the_primary_accepts_changes() {
    for role in [ClusterRole::Standby, ClusterRole::Sealed, ClusterRole::Fenced] {
        let (_, server) = start(role).await;
        let at = server.address;
        for (method, path) in
            [("DELETE", "/types/cart"), ("POST", "/components"), ("POST", "/cluster/recover")]
        {
            let problem = send(at, method, path, &[], b"").await.problem(409, "not-primary");
            assert_eq!(problem["primary"], PRIMARY);
            assert!(problem["detail"].as_str().unwrap().contains(PRIMARY), "{problem}");
        }
        assert_eq!(get(at, "/types/cart").await.status, 200);
        // This reaches the service, which has no cluster.
        send(at, "PUT", "/cluster", &[], b"").await.problem(409, "refused");
        assert_eq!(post(at, "/views/rows/query", r#"{"sql": "select 1"}"#).await.status, 200);
    }
}

#[tokio::test]
async fn promotion_is_a_dry_run_unless_the_loss_is_accepted() {
    let (_, server) = start(ClusterRole::Standby).await;
    let at = server.address;
    assert_eq!(post(at, "/standby/promote", "{}").await.json()["done"], false);
    assert_eq!(get(at, "/status").await.json()["standby"]["role"], "standby");
    assert_eq!(
        post(at, "/standby/promote", r#"{"accept-data-loss": true}"#).await.json()["done"],
        true
    );
    assert_eq!(get(at, "/standby").await.json()["role"], "primary");
}

#[tokio::test]
async fn switchover_continues_after_its_client_has_left() {
    let (service, server) = start(ClusterRole::Standby).await;
    let reaches = async |role| {
        let poll = async {
            while service.standby_status().role != role {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(20), poll).await.expect("the role changes");
    };
    let mut client = Client::connect(server.address).await;
    client
        .send("POST /standby/switchover HTTP/1.1\r\nhost: localhost\r\ncontent-length: 0\r\n\r\n")
        .await;
    reaches(ClusterRole::Sealed).await;
    drop(client);
    reaches(ClusterRole::Primary).await;
}

#[tokio::test]
async fn role_standby_allows_exchanges_but_no_changes() {
    let secret: Secret = "s".repeat(32).parse().unwrap();
    let options = AdminOptions {
        secret: Some(secret.clone()),
        trusts_loopback: false,
        ..AdminOptions::default()
    };
    let server = Server::admin(&FakeService::new(), options).await;
    let call = async |role, path| {
        let token = OperatorToken::new("us", role, Duration::from_secs(600)).sign(&secret);
        send(
            server.address,
            "POST",
            path,
            &[("authorization", &format!("Bearer {token}"))],
            b"\0\xff",
        )
        .await
    };
    for role in [Role::Standby, Role::Operate] {
        assert_eq!(call(role, "/standby/exchange").await.body, b"\0\xff");
    }
    let refused = call(Role::Read, "/standby/exchange").await.problem(403, "forbidden");
    assert_eq!(refused["needed-role"], "standby");
    let anonymous =
        post(server.address, "/standby/exchange", "").await.problem(401, "missing-token");
    assert_eq!(anonymous["needed-role"], "standby");
    for path in ["/standby/switchover", "/standby/promote", "/components"] {
        call(Role::Standby, path).await.problem(403, "forbidden");
    }
}

#[tokio::test]
async fn size_of_an_exchanged_message_is_limited() {
    let (_, server) = start(ClusterRole::Primary).await;
    let largest = vec![7; PEER_MESSAGE_BYTES_MAX];
    assert!(send(server.address, "POST", "/standby/exchange", &[], &largest).await.body == largest);
    let mut client = Client::connect(server.address).await;
    let length = PEER_MESSAGE_BYTES_MAX + 1;
    client
        .send(format!(
            "POST /standby/exchange HTTP/1.1\r\nhost: localhost\r\ncontent-length: {length}\r\n\r\n"
        ))
        .await;
    assert_eq!(client.response().await.expect("a response").status, 413);
}
