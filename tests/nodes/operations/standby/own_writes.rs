//! A caller writes to the primary, and reads the write on the standby, which has no leaders.

use http::Method;
use serde_json::json;
use stead_guest_builder::Build;
use stead_tests::sample;

use super::pair::{Pair, ingress_url};
use crate::single_node::fixture::{Fixture, ok_json, problem};

const BALANCE: &str = "/entities/account/a/balance";
const RICHEST: &str = "/views/balances/richest";
const AFTER: (&str, &str) = ("stead-after", "account/a");

#[tokio::test(flavor = "multi_thread")]
async fn standby_shows_callers_their_own_writes() {
    let fixture = Fixture::new();
    let pair = Pair::start(fixture.path(), 1, 1).await;
    let (primary, standby) = (pair.eu.node(0), pair.us.node(0));
    let get = async |path, headers: &[(&str, &str)]| {
        standby.request(Method::GET, path, headers, "").await
    };
    let deposit = async || {
        let response = primary.call("account/a", "deposit", &json!({"amount": 1})).await;
        response.header("stead-sequence").to_owned()
    };
    sample::deploy(primary, "account", Build::CargoTarget).await;
    sample::deploy_view(primary, "account", "balances").await;
    let is_loaded = async || {
        get(BALANCE, &[("stead-max-staleness-ms", "5000")]).await.status == 200
            && get(RICHEST, &[AFTER]).await.status == 200
    };
    standby.wait_until("the standby has the type and the view", is_loaded).await;

    for round in 0..5 {
        let sequence = deposit().await;
        let response = get(BALANCE, &[("stead-min-sequence", &sequence)]).await;
        assert_eq!(ok_json(&response)["balance"], 2 * round + 1);
        deposit().await;
        assert_eq!(ok_json(&get(RICHEST, &[AFTER]).await)[0]["balance"], 2 * round + 2);
    }

    pair.proxies.set_cut(true);
    let sequence = deposit().await;
    let location = format!("{}{BALANCE}", ingress_url(&pair.eu));
    for headers in
        [&[("stead-min-sequence", &*sequence)][..], &[("stead-max-staleness-ms", "500")], &[]]
    {
        let response = get(BALANCE, headers).await;
        problem(&response, 307, "not-primary");
        assert_eq!(response.header("location"), location);
    }
    problem(&get(RICHEST, &[AFTER]).await, 503, "unavailable");
    assert_eq!(ok_json(&get(RICHEST, &[]).await)[0]["balance"], 10);
    assert_eq!(ok_json(&get(BALANCE, &[("stead-max-staleness-ms", "any")]).await)["balance"], 10);
}
