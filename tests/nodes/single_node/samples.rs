//! The samples, each built with both tools.

use std::time::{SystemTime, UNIX_EPOCH};

use http::Method;
use serde_json::{Value, json};
use stead_guest_builder::Build;
use stead_model::SequenceNumber;
use stead_tests::{
    node::Node,
    sample::{deploy, deploy_view},
};

use super::{
    event_stream::EventStream,
    fixture::{BUILDS, Fixture, assert_detail, names, ok_json, problem, sequences},
};

#[tokio::test(flavor = "multi_thread")]
async fn cart_sample_works_with_either_build() {
    let fixture = Fixture::new();
    let node = fixture.start(&[]).await;
    for (nth, build) in BUILDS.into_iter().enumerate() {
        deploy(&node, "cart", build).await;
        shop(&node, &format!("cart-{nth}")).await;
    }
    let listed = node.admin_get_json("/types/cart/entities").await;
    assert_eq!(listed["entities"], json!(["cart-0", "cart-1"]));
    let page = node.admin_get_json("/types/cart/entities?limit=1").await;
    assert_eq!(page, json!({"entities": ["cart-0"], "next": "cart-0"}));
    let page = node.admin_get_json("/types/cart/entities?limit=1&after=cart-0").await;
    assert_eq!(page, json!({"entities": ["cart-1"], "next": null}));
    check_description(&node).await;
}

async fn shop(node: &Node, id: &str) {
    let items = format!("/carts/{id}/items");
    let reply = node.post(&items, &json!({"sku": "tea", "quantity": 2, "unit_price": 350})).await;
    assert_eq!(reply.header("stead-sequence"), "1");
    assert!(!reply.header("stead-request-id").is_empty());
    assert_eq!(ok_json(&reply)["total"], 700);
    // The entity has a default for the quantity.
    let address = format!("cart/{id}");
    let reply = node.call(&address, "add-item", &json!({"sku": "cup", "unit_price": 1200})).await;
    assert_eq!(ok_json(&reply)["lines"]["cup"]["quantity"], 1);

    let response = node.request(Method::DELETE, &format!("{items}/pot"), &[], "").await;
    assert_detail(&problem(&response, 404, "unknown-item"), "There is no \"pot\" in the cart.");
    let body = json!({"sku": "cup", "quantity": 999, "unit_price": 1});
    let refused =
        problem(&node.call(&address, "add-item", &body).await, 422, "quantity-out-of-range");
    assert_eq!(refused["type"], "urn:stead:problem:rejected");
    let response = node.request(Method::DELETE, &format!("{items}/cup"), &[], "").await;
    assert_eq!(ok_json(&response)["lines"], json!({"tea": {"quantity": 2, "unit_price": 350}}));

    let response = node.request(Method::POST, &format!("/carts/{id}/check-out"), &[], "").await;
    assert_eq!(ok_json(&response)["checked_out"], true);
    let again = node.request(Method::POST, &format!("/carts/{id}/check-out"), &[], "").await;
    problem(&again, 409, "already-checked-out");
    let contents = node.get_json(&format!("/carts/{id}")).await;
    assert_eq!(contents["total"], 700);
    assert_eq!(contents, node.get_json(&format!("/entities/cart/{id}/contents")).await);

    let events = node.events(&address).await;
    assert_eq!(sequences(&events), [1, 2, 3, 4]);
    assert_eq!(names(&events), ["item-added", "item-added", "item-removed", "checked-out"]);
    assert_eq!(events[0]["body"], json!({"sku": "tea", "quantity": 2, "unit_price": 350}));
    let page = node.admin_get_json(&format!("/entities/{address}/events?from=2&to=3")).await;
    assert_eq!(page["last-sequence"], 4);
    assert_eq!(sequences(page["events"].as_array().expect("events")), [2, 3]);
}

/// Checks that the admin API returns the component's description.
async fn check_description(node: &Node) {
    let types = node.admin_get_json("/types").await;
    assert_eq!(types["types"].as_array().map(Vec::len), Some(1));
    let cart = node.admin_get_json("/types/cart").await;
    assert_eq!(cart, types["types"][0]);
    let description = &cart["description"];
    let names_of = |what: &str| -> Vec<String> {
        let list = description[what].as_array().expect("a list");
        list.iter().map(|one| one["name"].as_str().unwrap_or_default().to_owned()).collect()
    };
    assert_eq!(names_of("commands"), ["add-item", "remove-item", "check-out", "discard"]);
    assert_eq!(names_of("queries"), ["contents"]);
    assert_eq!(names_of("events"), ["item-added", "item-removed", "checked-out"]);
    assert!(cart["component-bytes"].as_u64().is_some_and(|bytes| bytes > 10_000));
    assert!(
        description["commands"][0].to_string().contains("unit_price"),
        "the schema names the fields: {}",
        description["commands"][0]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn account_sample_works_with_either_build() {
    let fixture = Fixture::new();
    let node = fixture.start(&[]).await;
    for (nth, build) in BUILDS.into_iter().enumerate() {
        deploy(&node, "account", build).await;
        bank(&node, &format!("a{nth}")).await;
    }
}

async fn bank(node: &Node, id: &str) {
    let path = format!("/accounts/{id}");
    ok_json(&node.post(&format!("{path}/deposits"), &json!({"amount": 10_000})).await);
    let hold = json!({"amount": 2_500, "hold": "order-1"});
    let placed = ok_json(&node.post(&format!("{path}/holds"), &hold).await);
    assert_eq!(placed["hold"], "order-1");
    let balance = json!({"balance": 10_000, "held": 2_500, "available": 7_500});
    assert_eq!(node.get_json(&path).await, balance);

    let response = node.post(&format!("{path}/withdrawals"), &json!({"amount": 7_501})).await;
    problem(&response, response.status.as_u16(), "insufficient-funds");
    assert!(response.status.is_client_error());
    let twice = node.post(&format!("{path}/holds"), &hold).await;
    problem(&twice, twice.status.as_u16(), "hold-exists");
    let capture = format!("{path}/holds/order-1/capture");
    problem(&node.post(&capture, &json!({"amount": 2_501})).await, 409, "exceeds-hold");
    assert_eq!(ok_json(&node.post(&capture, &json!({"amount": 2_400})).await)["balance"], 7_600);

    // A hold without a name gets a random one, which the event has.
    let placed = ok_json(&node.post(&format!("{path}/holds"), &json!({"amount": 100})).await);
    let name = placed["hold"].as_str().expect("a name").to_owned();
    assert_eq!(name.len(), 36, "{name} is a UUID");
    let events = node.events(&format!("account/{id}")).await;
    assert_eq!(events.last().expect("an event")["body"]["hold"], name);
    let released = node.request(Method::DELETE, &format!("{path}/holds/{name}"), &[], "").await;
    assert_eq!(ok_json(&released)["held"], 0);
    let conflict = format!("{path}/holds/other/capture");
    problem(&node.post(&conflict, &json!({"hold": "order-1"})).await, 400, "malformed-argument");
}

#[tokio::test(flavor = "multi_thread")]
async fn sensor_sample_works_with_either_build() {
    let fixture = Fixture::new();
    let node = fixture.start(&[]).await;
    for (nth, build) in BUILDS.into_iter().enumerate() {
        deploy(&node, "sensor", build).await;
        measure(&node, &format!("s{nth}")).await;
    }
}

async fn measure(node: &Node, id: &str) {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_millis() as u64;
    let begin = now - 3_600_000;
    let configured =
        node.call(&format!("sensor/{id}"), "configure", &json!({"alarm_above": 80})).await;
    assert_eq!(configured.status, 204, "a command without a reply: {}", configured.text());
    let path = format!("/sensors/{id}/readings");
    for batch in 0..10 {
        let readings: Vec<Value> =
            (0..100).map(|n| json!({"at_ms": begin + batch * 60_000 + n, "value": 50.5})).collect();
        let reported = ok_json(&node.post(&path, &json!({"readings": readings})).await);
        assert_eq!(reported, json!({"count": (batch + 1) * 100, "alarmed": false}));
    }
    let hot = json!({"readings": [{"at_ms": begin + 600_000, "value": 81.25}]});
    assert_eq!(ok_json(&node.post(&path, &hot).await)["alarmed"], true);
    let future = json!({"readings": [{"at_ms": now + 3_600_000, "value": 1}]});
    problem(&node.post(&path, &future).await, 422, "from-the-future");
    problem(&node.post(&path, &json!({"readings": []})).await, 422, "batch-out-of-range");

    let summary = node.get_json(&format!("/sensors/{id}")).await;
    assert_eq!(summary["ever"]["count"], 1_001);
    assert_eq!(summary["ever"]["max"], 81.25);
    // The schema makes the query's parameter a number.
    let minutes = node.get_json(&format!("/sensors/{id}/minutes?last=2")).await;
    assert_eq!(minutes.as_array().map(Vec::len), Some(2), "{minutes}");
    problem(&node.get(&format!("/sensors/{id}/minutes?last=two")).await, 400, "malformed-argument");

    let events = node.events(&format!("sensor/{id}")).await;
    let last_two = names(&events).split_off(11);
    assert_eq!(last_two, ["readings-reported", "alarm-raised"], "one command, two events");
}

#[tokio::test(flavor = "multi_thread")]
async fn incident_sample_gets_the_alarms_of_sensors() {
    let fixture = Fixture::new();
    let node = fixture.start(&[]).await;
    for name in ["sensor", "incident"] {
        deploy(&node, name, Build::CargoTarget).await;
    }
    let configured = node.call("sensor/7", "configure", &json!({"alarm_above": 80})).await;
    assert_eq!(configured.status, 204, "{}", configured.text());
    for minute in 1..=3 {
        let readings = [81, 79].map(|value| json!({"at_ms": minute * 60_000, "value": value}));
        for reading in readings {
            let reading = json!({"readings": [reading]});
            ok_json(&node.post("/sensors/7/readings", &reading).await);
        }
    }
    let is_open = async || {
        let status = node.get_json("/entities/incident/7/status").await;
        status == json!({"is_open": true, "alarms": 3})
    };
    node.wait_until("the third alarm opens an incident", is_open).await;
    let alarm = json!({"reading": {"at_ms": 1}});
    let refused = node.call("incident/7", "add-alarm", &alarm).await;
    assert_eq!(refused.status, 404, "only the subscription sends it: {}", refused.text());
}

#[tokio::test(flavor = "multi_thread")]
async fn sales_view_is_a_dashboard_over_all_carts() {
    let fixture = Fixture::new();
    let node = fixture.start(&[]).await;
    deploy(&node, "cart", Build::CargoTarget).await;
    deploy_view(&node, "cart", "sales").await;
    shop(&node, "1").await;
    shop(&node, "2").await;
    ok_json(&node.post("/carts/3/items", &json!({"sku": "cup", "unit_price": 1200})).await);
    let has_revenue = async || {
        let hours = node.get("/views/sales/by-hour").await;
        hours.status == 200 && sum(&hours.json(), "revenue") == 1_400
    };
    node.wait_until("the view has both purchases", has_revenue).await;
    let sold = node.get_json("/views/sales/best-sellers").await;
    assert_eq!(sold, json!([{"sku": "tea", "sold": 4}]));
    let has_abandoned = async || {
        let carts = node.get_json("/views/sales/abandoned?before=9999999999999").await;
        carts.as_array().is_some_and(|carts| carts.len() == 1 && carts[0]["cart"] == "3")
    };
    node.wait_until("the third cart is listed", has_abandoned).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn statement_view_merges_the_events_of_two_types() {
    let fixture = Fixture::new();
    let node = fixture.start(&[]).await;
    for name in ["account", "transfer"] {
        deploy(&node, name, Build::CargoTarget).await;
    }
    deploy_view(&node, "transfer", "statement").await;
    ok_json(&node.call("account/a", "deposit", &json!({"amount": 100})).await);
    let order = json!({"from": "a", "to": "b", "amount": 30});
    let started = node.call("transfer/1", "start", &order).await;
    assert!(started.status.is_success(), "{}", started.text());
    for (account, expected) in [
        ("a", ["deposited", "transfer-started", "withdrawn"]),
        ("b", ["deposited", "transfer-started", ""]),
    ] {
        let is_complete = async || {
            let entries = node.get(&format!("/views/statement/of?account={account}")).await;
            let entries = entries.json().as_array().cloned().unwrap_or_default();
            let mut found: Vec<_> =
                entries.iter().filter_map(|entry| entry["what"].as_str()).collect();
            found.sort_unstable();
            found.into_iter().eq(expected.into_iter().filter(|what| !what.is_empty()))
        };
        node.wait_until(&format!("the statement of {account} is complete"), is_complete).await;
    }
}

/// The sum of a column.
fn sum(rows: &Value, column: &str) -> u64 {
    rows.as_array().into_iter().flatten().filter_map(|row| row[column].as_u64()).sum()
}

#[tokio::test(flavor = "multi_thread")]
async fn admin_api_shows_entity_snapshot_and_node_status() {
    let fixture = Fixture::new();
    let node = fixture.start(&[]).await;
    deploy(&node, "cart", Build::CargoTarget).await;
    let add = json!({"sku": "tea", "quantity": 1, "unit_price": 350});
    for _ in 0..3 {
        ok_json(&node.call("cart/7", "add-item", &add).await);
    }

    let entity = node.entity_status("cart/7").await;
    assert_eq!(entity.address, "cart/7");
    assert_eq!((entity.active, entity.last_sequence.get()), (true, 3));
    assert_eq!(entity.snapshot_sequence, None);
    assert_eq!(node.admin_get("/entities/cart/7/snapshot").await.status, 404);

    let taken =
        ok_json(&node.admin_request(Method::POST, "/entities/cart/7/snapshot", &Value::Null).await);
    assert_eq!(taken["sequence"], 3);
    assert_eq!(taken["state"]["lines"]["tea"]["quantity"], 3);
    let shown = node.admin_get_json("/entities/cart/7/snapshot").await;
    assert_eq!(shown["state"], taken["state"]);
    let entity = node.entity_status("cart/7").await;
    assert_eq!(entity.snapshot_sequence.map(SequenceNumber::get), Some(3));

    let unknown = node.entity_status("cart/never").await;
    assert_eq!((unknown.active, unknown.last_sequence.get()), (false, 0));

    let status = node.status().await;
    assert!(status.ready && status.problems.is_empty(), "{status:?}");
    assert_eq!((status.commands, status.events, status.snapshots), (3, 3, 1));
    assert_eq!((status.partitions, status.types), (12, 1));
    assert!(status.log_fsyncs >= 3, "{status:?}");
    assert_eq!(node.admin_get("/healthz").await.status, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn event_stream_delivers_new_events_in_order() {
    let fixture = Fixture::new();
    let node = fixture.start(&[]).await;
    deploy(&node, "cart", Build::CargoTarget).await;
    let add = json!({"sku": "tea", "quantity": 1, "unit_price": 350});
    ok_json(&node.call("cart/1", "add-item", &add).await);
    let mut stream = EventStream::open(&node, "cart/1", 1).await;
    assert_eq!(stream.next().await["sequence"], 1);
    for expected in 2..=20 {
        ok_json(&node.call("cart/1", "add-item", &add).await);
        let event = stream.next().await;
        assert_eq!(event["sequence"], expected);
        assert_eq!(event["name"], "item-added");
    }
}
