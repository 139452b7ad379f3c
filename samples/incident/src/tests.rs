use serde_json::{Value, json};
use stead_sdk::test::given;

use crate::{
    Incident,
    IncidentEvent::{AlarmAdded, Opened, Resolved},
};

fn alarm(minute: u64) -> Value {
    json!({ "reading": { "at_ms": minute * 60_000, "value": 81.5 } })
}

#[test]
fn third_alarm_within_ten_minutes_opens_an_incident() {
    let added = |minute: u64| AlarmAdded { at_ms: minute * 60_000 };
    let _ = given::<Incident>([added(100), added(105)])
        .when("add-alarm", alarm(111))
        .then([added(111)])
        // It is late, but belongs to the window.
        .when("add-alarm", alarm(103))
        .then([added(103), Opened { alarms: 3 }])
        .when("add-alarm", alarm(112))
        .then([added(112)])
        .query("status", ())
        .replies(json!({ "is_open": true, "alarms": 4 }))
        .when("resolve", json!({ "note": "a new fan" }))
        .then([Resolved { note: "a new fan".into() }])
        .when("resolve", json!({ "note": "" }))
        .rejects(409, "not-open");
}
