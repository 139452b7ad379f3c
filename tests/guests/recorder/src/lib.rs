//! An entity that records serials, so that a test can find them in the journal.

use stead_sdk::prelude::*;

/// The number of serials, and the last one.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
pub struct Recorder {
    count: u64,
    last: String,
}

/// The events of a recorder.
#[derive(Event)]
pub enum RecorderEvent {
    /// A serial was recorded.
    Recorded {
        /// The serial.
        serial: String,
    },
}

/// The rejections of a recorder.
#[derive(Rejection)]
pub enum RecorderError {
    /// The serial is the same as the last one.
    #[reject(status = 409)]
    Repeated,
}

/// The reply to commands and queries.
#[derive(Serialize, JsonSchema)]
pub struct Totals {
    count: u64,
    last: String,
}

#[stead_sdk::entity]
impl Recorder {
    /// Records a serial.
    #[command]
    fn record(
        &self,
        ctx: &mut Context<Self>,
        serial: String,
    ) -> Result<After<Self, Totals>, RecorderError> {
        ctx.record(RecorderEvent::Recorded { serial });
        Ok(ctx.after(Self::totals))
    }

    /// Records a serial several times, in one outcome.
    #[command]
    fn record_many(
        &self,
        ctx: &mut Context<Self>,
        serial: String,
        times: u32,
    ) -> Result<After<Self, Totals>, RecorderError> {
        for _ in 0..times {
            ctx.record(RecorderEvent::Recorded { serial: serial.clone() });
        }
        Ok(ctx.after(Self::totals))
    }

    /// Records a serial unless it is the same as the last one.
    #[command]
    fn record_new(
        &self,
        ctx: &mut Context<Self>,
        serial: String,
    ) -> Result<After<Self, Totals>, RecorderError> {
        if self.last == serial {
            return Err(RecorderError::Repeated);
        }
        ctx.record(RecorderEvent::Recorded { serial });
        Ok(ctx.after(Self::totals))
    }

    /// Records a serial after a delay. The timer has the serial's name.
    #[command]
    fn record_later(&self, ctx: &mut Context<Self>, serial: String, after_ms: u64) {
        let argument = std::collections::BTreeMap::from([("serial", &serial)]);
        ctx.set_timer(Timer::after_ms(&serial, after_ms, "record", argument));
    }

    /// Records some serials within one second from a time on: the times at which they are due.
    #[command]
    fn record_at(&self, ctx: &mut Context<Self>, times: u64, at_ms: u64) {
        for nth in 0..times {
            let due = at_ms + nth * 1_000 / times;
            let argument = json!({ "serial": due.to_string() });
            ctx.set_timer(Timer::at_ms(&nth.to_string(), due, "record", argument));
        }
    }

    /// Records a serial, and sends it to another recorder.
    #[command]
    fn forward(&self, ctx: &mut Context<Self>, serial: String) {
        let argument = std::collections::BTreeMap::from([("serial", &serial)]);
        ctx.send(Message::new(format!("recorder/copy-of-{}", ctx.id()), "record", argument));
        ctx.record(RecorderEvent::Recorded { serial });
    }

    /// Publishes a serial to the topic `serials`, with the serial as its key. Records nothing.
    #[command]
    fn publish(&self, ctx: &mut Context<Self>, serial: String) {
        ctx.publish("serials", &serial, json!({ "serial": serial }));
    }

    /// Records who sent this command.
    #[command]
    fn record_sender(&self, ctx: &mut Context<Self>, #[body] _argument: Value) {
        ctx.record(RecorderEvent::Recorded { serial: format!("{:?}", ctx.sender()) });
    }

    /// Triggers `record-sender` by a message, its response and a timer.
    #[command]
    fn trigger_record_sender(&self, ctx: &mut Context<Self>, to: String) {
        ctx.send(Message::new(to, "record-sender", json!({})).respond_with("record-sender"));
        ctx.set_timer(Timer::after_ms("soon", 0, "record-sender", json!({})));
    }

    /// Records a serial at the times of a cron expression.
    #[command]
    fn record_regularly(&self, ctx: &mut Context<Self>, serial: String, cron: String) {
        ctx.set_timer(Timer::cron(&serial, &cron, "record", json!({ "serial": serial })));
    }

    /// Sends an HTTP request, and records the response as a serial.
    #[command]
    fn fetch(&self, ctx: &mut Context<Self>, url: String, retry_ms: u64) {
        let request = HttpRequest::post(url).body(json!({ "recorder": ctx.id() }));
        let request = request.secret_header("authorization", "token").retry_ms(retry_ms);
        ctx.request(request.respond_with("fetched"));
    }

    /// Gets the response to a request.
    #[command]
    fn fetched(&self, ctx: &mut Context<Self>, #[body] response: Response<HttpResponse<String>>) {
        let serial = match response.result {
            ResponseResult::Reply(response) => {
                format!("{} {}", response.status, response.body.unwrap_or_default())
            }
            ResponseResult::ReplyBase64(reply) => reply,
            ResponseResult::Rejection(rejection) => rejection.code,
        };
        ctx.record(RecorderEvent::Recorded { serial });
    }

    /// Deletes the recorder. Its events are kept or purged.
    #[command]
    fn close(&self, ctx: &mut Context<Self>, purge: bool) -> Result<(), RecorderError> {
        ctx.delete(if purge { Deletion::PurgeEvents } else { Deletion::KeepEvents });
        Ok(())
    }

    /// Returns the number of serials, and the last one.
    #[query]
    fn totals(&self) -> Totals {
        Totals { count: self.count, last: self.last.clone() }
    }

    fn apply(&mut self, event: RecorderEvent) {
        let RecorderEvent::Recorded { serial } = event;
        self.count += 1;
        self.last = serial;
    }
}

stead_sdk::export!(Recorder);
