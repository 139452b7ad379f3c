//! A workflow with each kind of step. The same workflow exists in each language, and `cases.json` specifies it.

use stead_sdk::{
    prelude::*,
    workflow::{Action, Process, Steps, Workflow},
};

const URL: &str = "https://example.com/";

#[derive(Clone, Serialize, Deserialize, JsonSchema)]
pub struct Order {
    item: String,
}

impl Workflow for Order {
    fn steps() -> Steps<Self> {
        Steps::<Self>::new()
            .step("reserve", |order| {
                Message::new(format!("stock/{}", order.item), "reserve", order.id())
            })
            .undo(|order| Message::new(format!("stock/{}", order.item), "release", ()))
            .time_limit_ms(2_000)
            .step("pause", |_| Action::Wait(1_000))
            .step("charge", |order| HttpRequest::put(URL).body(order.result("reserve")))
            .undo(|order| HttpRequest::delete(URL).body(order.result("reserve")))
            .time_limit_ms(5_000)
            .removed("approve")
    }
}

stead_sdk::export!(Process<Order>);
