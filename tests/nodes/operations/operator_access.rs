//! Tokens of operators, the audit log, and requests of foreign web pages.

use http::Method;
use stead_tests::{
    network::Network,
    node::{Endpoints, Node},
    secret::SECRET,
};

use crate::single_node::{
    fixture::{FEW_PARTITIONS, Fixture, problem},
    languages::projects::{shell, succeed},
};

const SCRIPT: &str = r#"
exits() { local code=0; "${@:2}" || code=$?; [ $code = "$1" ] || { echo "$*: exit $code" >&2; false; }; }
as() { STEAD_ADMIN_TOKEN=$1 stead "${@:2}"; }
stale=$(stead token ada --valid-for 1s)
foreign=$(STEAD_CLUSTER_SECRET=x$STEAD_CLUSTER_SECRET stead token ada)
reader=$(stead token bob)
operator=$(stead token ada --role operate)
forged=${operator%.*}.${reader##*.}
as "$operator" deploy --topic news
as "$reader" ls
exits 11 as "$reader" undeploy news
# A stream ends with its token.
curl -fsS -m 60 --oauth2-bearer "$(stead token bob --valid-for 5s)" "$STEAD_ADMIN/entities/news/1/events?follow=true"
sleep 1
for token in "" garbage "$stale" "$foreign" "$forged"; do exits 11 as "$token" ls; done
for path in healthz readyz metrics; do curl -fsS "$MONITORING/$path"; done
exits 22 curl -fsS "$MONITORING/types"
exits 1 grep "$STEAD_CLUSTER_SECRET" <(stead config; stead config --json)
STEAD_CLUSTER_SECRET= exits 2 timeout 60 stead node --admin-listen 0.0.0.0:0
"#;

#[tokio::test(flavor = "multi_thread")]
async fn operator_on_another_machine_needs_a_valid_token() {
    let Some(mut network) = Network::new() else { return };
    let (fixture, host) = (Fixture::new(), network.add_host());
    let monitoring = network.socket(host, 8083).to_string();
    let settings = [
        FEW_PARTITIONS,
        ("STEAD_MONITORING_LISTEN", &monitoring),
        ("STEAD_LOG_FORMAT", "json"),
        ("STEAD_LOG_FILTER", "error"),
    ];
    let node = Node::spawn_at(&Endpoints::on_host(&network, host), &fixture.data(), &settings)
        .wait_ready()
        .await;
    let admin = node.admin.to_string();
    succeed(shell(fixture.path(), SCRIPT).envs([
        ("STEAD_CLUSTER_SECRET", SECRET),
        ("STEAD_ADMIN", &admin),
        ("MONITORING", &monitoring),
        ("no_proxy", "*"),
    ]));
    let summary = |line| {
        let line: serde_json::Value = serde_json::from_str(line).expect("JSON");
        ["operator", "request", "result"]
            .map(|field| line[field].as_str().unwrap_or_default())
            .join(" ")
    };
    let log = node.log_text();
    let audit: Vec<_> = log.lines().map(summary).collect();
    assert_eq!(
        audit,
        ["ada POST /components 201", "ada PUT /types/news 200", "bob DELETE /types/news 403"]
    );
}

/// With `kubectl port-forward`, the servers listen on all addresses, and a browser's requests come from loopback.
#[tokio::test(flavor = "multi_thread")]
async fn rebound_name_is_refused_through_a_forwarded_port() {
    let (fixture, loopback) = (Fixture::new(), Endpoints::on_loopback());
    let [ingress, admin] =
        [loopback.ingress, loopback.admin].map(|address| ([0; 4], address.port()).into());
    let settings = [
        FEW_PARTITIONS,
        ("STEAD_INGRESS_ALLOWED_HOSTS", "a.example, shop.example"),
        ("STEAD_ADMIN_TRUST_LOOPBACK", "false"),
    ];
    let node =
        Node::spawn_at(&Endpoints { ingress, admin, namespace: None }, &fixture.data(), &settings);
    let get = async |server, header| {
        node.client.send(Method::GET, server, "/openapi.json", &[header], "").await
    };
    node.wait_until("an allowed host is served", async || {
        get(loopback.ingress, ("host", "shop.example"))
            .await
            .is_ok_and(|response| response.status == 200)
    })
    .await;
    for server in [loopback.ingress, loopback.admin] {
        for header in [("host", "evil.example"), ("origin", "http://evil.example")] {
            problem(&get(server, header).await.expect("a response"), 403, "foreign-origin");
        }
    }
    node.wait_until("loopback needs a token", async || {
        get(loopback.admin, ("host", "localhost"))
            .await
            .is_ok_and(|response| response.status == 401)
    })
    .await;
}
