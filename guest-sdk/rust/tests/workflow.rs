//! Processes with steps.

#![expect(clippy::indexing_slicing, reason = "a test that panics has failed")]

use serde_json::{Value, json};
use stead_sdk::{
    prelude::*,
    test::{Scenario, given},
    workflow::{Action, Failure, Process, ProcessEvent, ProcessStatus, Progress, Steps, Workflow},
};

/// An order.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
struct Order {
    item: String,
}

impl Workflow for Order {
    fn steps() -> Steps<Self> {
        Steps::new()
            .step("reserve", reserve)
            .undo(release)
            .step("pause", |_| Action::Wait(500))
            .step("charge", charge)
            .undo(refund)
            .time_limit_ms(60_000)
            .step("ship", ship)
            .removed("greet")
    }
}

fn reserve(order: &Progress<'_, Order>) -> Message {
    Message::new(format!("stock/{}", order.item), "reserve", ())
}

fn release(order: &Progress<'_, Order>) -> Message {
    Message::new(format!("stock/{}", order.item), "release", order.result("reserve"))
}

fn charge(_: &Progress<'_, Order>) -> HttpRequest {
    HttpRequest::post("https://pay.example.com/charges")
}

fn refund(_: &Progress<'_, Order>) -> HttpRequest {
    HttpRequest::post("https://pay.example.com/refunds")
}

fn ship(order: &Progress<'_, Order>) -> Message {
    Message::new("shipping/1", "ship", order.result("charge")["body"].clone())
}

fn order() -> Order {
    Order { item: "tea".into() }
}

fn step(name: &str, result: Value) -> ProcessEvent<Order> {
    ProcessEvent::Step { name: name.into(), result }
}

/// The context of an action, which the response repeats.
fn context(step: &str, action: u64, is_http: bool) -> Value {
    json!({ "step": step, "action": action, "is_http": is_http })
}

fn sent(message: Message, step: &str, action: u64) -> Message {
    message.respond_with("continue").context(context(step, action, false))
}

fn requested(request: HttpRequest, key: &str, step: &str, action: u64) -> HttpRequest {
    let request = request.header("idempotency-key", format!("test/1/{key}"));
    request.respond_with("continue").context(context(step, action, true))
}

/// The response to an action.
fn responded(step: &str, action: u64, is_http: bool, result: (&str, Value)) -> Value {
    let mut response = json!({ "from": "stock/tea", "command": "reserve" });
    response["context"] = context(step, action, is_http);
    response[result.0] = result.1;
    response
}

fn rejection() -> (&'static str, Value) {
    ("rejection", json!({ "status": 409, "code": "sold-out", "message": "Sold out." }))
}

fn has_status(
    scenario: Scenario<Process<Order>>,
    status: ProcessStatus,
) -> Scenario<Process<Order>> {
    scenario.inspect(|process| assert_eq!(process.status(), status))
}

#[test]
fn steps_follow_each_other_with_their_results() {
    let wait = |action| json!({ "step": "pause", "action": action, "is_time_limit": false });
    let mut limited = context("charge", 3, true);
    limited["deadline_ms"] = json!(1_700_000_060_000_u64);
    let process = given::<Process<Order>>([])
        .when("start", order())
        .then([ProcessEvent::Started(order())])
        .sends([sent(reserve_of_tea(), "reserve", 1)])
        .with_sender(Sender::Response)
        .when("continue", responded("reserve", 1, false, ("reply", json!(7))))
        .then([step("reserve", json!(7))])
        .sets_timers([Timer::after_ms("step", 500, "continue", wait(2))])
        .with_sender(Sender::Timer("step".into()))
        .when("continue", wait(2))
        .then([step("pause", Value::Null)])
        .requests([requested(
            HttpRequest::post("https://pay.example.com/charges"),
            "charge/do",
            "charge",
            3,
        )
        .context(limited)])
        .sets_timers([])
        .with_sender(Sender::Response)
        .when(
            "continue",
            responded("charge", 3, true, ("reply", json!({"status": 201, "body": 5}))),
        )
        .sends([sent(Message::new("shipping/1", "ship", 5), "ship", 4)])
        .when("continue", responded("ship", 4, false, ("reply", Value::Null)))
        .then([step("ship", Value::Null), ProcessEvent::Completed]);
    let _ = has_status(process, ProcessStatus::Completed);
}

fn reserve_of_tea() -> Message {
    Message::new("stock/tea", "reserve", ())
}

#[test]
fn failed_step_undoes_the_steps_before_it() {
    let failed = |reason: &str| {
        let (step, reason) = ("charge".into(), reason.into());
        ProcessEvent::StepFailed(Failure { step, reason, may_have_effect: false })
    };
    let events =
        [ProcessEvent::Started(order()), step("reserve", json!(7)), step("pause", Value::Null)];
    let release = Message::new("stock/tea", "release", 7);
    let process = given::<Process<Order>>(events)
        .with_sender(Sender::Response)
        .when(
            "continue",
            responded("charge", 3, true, ("reply", json!({"status": 402, "body": "no"}))),
        )
        .then([failed("status 402: \"no\""), ProcessEvent::StepUndone("pause".into())])
        .sends([sent(release.clone(), "reserve", 5)])
        .when("continue", responded("reserve", 5, false, rejection()));
    let process = has_status(process, ProcessStatus::Stopped)
        .with_sender(Sender::Client)
        .when("retry", ())
        .then([ProcessEvent::Retried])
        .sends([sent(release, "reserve", 7)])
        .when("retry", ())
        .rejects(409, "not-stopped")
        .with_sender(Sender::Response)
        .when("continue", responded("reserve", 7, false, ("reply", Value::Null)))
        .then([ProcessEvent::StepUndone("reserve".into())]);
    let _ = has_status(process, ProcessStatus::Failed);
}

/// The charge may have been made, so it is refunded.
#[test]
fn step_with_an_unknown_outcome_is_undone_too() {
    let events =
        || [ProcessEvent::Started(order()), step("reserve", json!(7)), step("pause", Value::Null)];
    let refund = || {
        let refund = HttpRequest::post("https://pay.example.com/refunds");
        requested(refund, "charge/undo", "charge", 4)
    };
    let late = json!({ "step": "charge", "action": 3, "is_time_limit": true });
    let mut charged = responded("charge", 3, true, ("reply", json!({"status": 201})));
    charged["from"] = json!("https://pay.example.com/charges");
    let timed_out = given::<Process<Order>>(events())
        .with_sender(Sender::Timer("step".into()))
        .when("continue", &late)
        .requests([refund()])
        .when("continue", &late)
        .then_no_events()
        .with_sender(Sender::Response)
        .when("continue", charged)
        .then_no_events();
    let _ = has_status(timed_out, ProcessStatus::Undoing);

    let lost = json!({ "status": 502, "code": "request-failed", "message": "No response." });
    let _ = given::<Process<Order>>(events())
        .with_sender(Sender::Response)
        .when("continue", responded("charge", 3, true, ("rejection", lost)))
        .requests([refund()]);
}

/// `Value` can't hold every valid JSON. Without an event, the process would wait forever.
#[test]
fn unreadable_result_completes_the_step() {
    let context = context("reserve", 1, false);
    let body =
        format!(r#"{{"from": "a/b", "command": "c", "context": {context}, "reply": 1e999}}"#);
    let _ = given::<Process<Order>>([ProcessEvent::Started(order())])
        .with_sender(Sender::Response)
        .when_bytes("continue", body.as_bytes())
        .then([step("reserve", Value::Null)]);
}

#[test]
fn process_continues_with_other_steps_than_it_began_with() {
    // The result of a step that the code doesn't have any more, and no result of the first one.
    let events =
        [ProcessEvent::Started(order()), step("greet", Value::Null), step("pause", Value::Null)];
    let _ = given::<Process<Order>>(events)
        .with_sender(Sender::Response)
        .when("continue", responded("sing", 3, false, ("reply", Value::Null)))
        .then([ProcessEvent::StepDropped("sing".into())])
        .sends([sent(reserve_of_tea(), "reserve", 4)]);
}

#[test]
fn only_responses_and_timers_have_results() {
    let result = responded("reserve", 1, false, ("reply", json!(7)));
    let _ = given::<Process<Order>>([ProcessEvent::Started(order())])
        .when("continue", &result)
        .rejects(404, "unknown-command")
        .with_sender(Sender::Entity("stock/tea".into()))
        .when("continue", &result)
        .rejects(404, "unknown-command")
        .with_sender(Sender::Client)
        .when("start", order())
        .rejects(409, "already-started");
}
