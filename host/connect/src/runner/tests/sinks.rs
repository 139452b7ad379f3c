//! Each event reaches a sink once, or is a dead letter.

use http::Method;
use serde_json::{Value, json};
use stead_tests::recorder;

use super::Fixture;

const FROM_TOPIC: &str = "[to.memory]; [from.stead]; type = 't'";

impl Fixture {
    async fn publish(&self, bodies: impl IntoIterator<Item = impl Into<Value>>) {
        for body in bodies {
            let response = self.node.post("/topics/t/k", &body.into()).await;
            assert!(response.status.is_success(), "{}", response.text());
        }
    }

    async fn written(&self, count: usize) {
        self.wait("the events are written", || self.server.lock().events.len() >= count).await;
    }

    fn data(&self) -> Value {
        let parse = |event: &crate::event::Event| {
            serde_json::from_slice::<Value>(&event.data).expect("JSON")
        };
        self.server.lock().events.iter().map(parse).collect()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn fenced_sink_stands_by_until_the_other_stops() {
    let fixture = Fixture::new("standby").await;
    let [first, second] =
        [(); 2].map(|()| fixture.instance(&format!("timeout = '2s'; {FROM_TOPIC}")));
    let second_works = async {
        fixture.wait("the second instance opens", || fixture.server.lock().epoch == 2).await;
        // Longer than the patience of the first instance.
        for number in 1..6 {
            fixture.publish([number]).await;
            tokio::time::sleep(std::time::Duration::from_millis(600)).await;
        }
        fixture.written(6).await;
        assert!(first.status().is_standby && first.status().is_connected());
        assert_eq!(fixture.server.lock().epoch, 2);
    };
    let work = async {
        fixture.publish([0]).await;
        fixture.written(1).await;
        second.run_during(second_works).await;
        fixture.publish([6]).await;
        fixture.written(7).await;
    };
    first.run_during(work).await;
    assert_eq!(fixture.data(), json!([0, 1, 2, 3, 4, 5, 6]));
    assert_eq!((first.status().records, first.status().is_standby), (2, false));
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_sink_gets_smaller_pages() {
    let fixture = Fixture::new("slow").await;
    fixture.publish(0..8).await;
    fixture.server.lock().page_events_max = Some(4);
    fixture.instance(&format!("timeout = '1s'; {FROM_TOPIC}")).run_during(fixture.written(8)).await;
    assert_eq!(fixture.data(), (0..8).collect::<Value>());
}

#[tokio::test(flavor = "multi_thread")]
async fn start_now_is_stored_and_unfit_events_are_letters() {
    let fixture = Fixture::new("now").await;
    fixture.publish([json!({"n": "1"})]).await;
    let file = format!(
        "dead-letter-topic = 'bad'; {FROM_TOPIC}; start = 'now'; fields = {{ m = '{{n|number}}' }}"
    );
    let is_stored = fixture.wait("the start is stored", || fixture.server.lock().cursor.is_some());
    fixture.instance(&file).run_during(is_stored).await;
    fixture.publish([json!({"n": "two"}), json!({"n": "3"})]).await;
    fixture.instance(&file).run_during(fixture.written(1)).await;
    assert_eq!(fixture.data(), json!([{"m": 3}]));
    let letters = fixture.dead_letters().await;
    let facts =
        letters.iter().map(|it| json!([it["entity"], it["sequence"], it["payload"], it["reason"]]));
    assert_eq!(
        facts.collect::<Value>(),
        json!([["t/k", 2, r#"{"n":"two"}"#, "{n} is not a number"]])
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn private_events_need_the_admin_api() {
    let fixture = Fixture::new("private").await;
    recorder::deploy(&fixture.node, json!({})).await;
    fixture.node.call("recorder/1", "record", &json!({"serial": "a"})).await;
    let file = "[to.memory]; [from.stead]; type = 'recorder'";
    let error = fixture.instance(file).fatal_error().await;
    assert!(error.hints.concat().contains("private = true"), "{error:?}");
    fixture.instance(&format!("{file}; private = true")).run_during(fixture.written(1)).await;
    assert_eq!(fixture.data(), json!([{"serial": "a"}]));
}

#[tokio::test(flavor = "multi_thread")]
async fn gap_stops_the_sink_unless_it_is_accepted() {
    let fixture = Fixture::new("gap").await;
    fixture.publish([0]).await;
    fixture.instance(FROM_TOPIC).run_during(fixture.written(1)).await;
    // These are too large to be read from the log in memory.
    fixture.publish([(); 2].map(|()| "x".repeat(700_000))).await;
    fixture.publish([3, 4]).await;
    let snapshot =
        fixture.node.admin_request(Method::POST, "/entities/t/k/snapshot", &Value::Null).await;
    assert!(snapshot.status.is_success(), "{}", snapshot.text());
    let error = fixture.instance(FROM_TOPIC).fatal_error().await;
    assert!(error.hints.concat().contains("on-gap"), "{error:?}");
    let instance = fixture.instance(&format!("{FROM_TOPIC}; on-gap = 'continue'"));
    instance.run_during(fixture.written(3)).await;
    assert_eq!((fixture.data(), instance.status().gaps), (json!([0, 3, 4]), 1));
}
