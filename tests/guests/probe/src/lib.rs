//! Uses every feature of the SDK. The same entity exists in each language, and `cases.json` specifies it.

use std::{collections::BTreeMap, hint::black_box, time::UNIX_EPOCH};

use stead_sdk::prelude::*;

#[derive(Default, Serialize, Deserialize, JsonSchema)]
pub struct Probe {
    total: i64,
    notes: Vec<String>,
}

#[derive(Event)]
pub enum ProbeEvent {
    #[event(alias = "increased")]
    Added {
        amount: i64,
    },
    Noted {
        text: String,
    },
    Stamped,
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Values {
    ratio: f64,
    flag: bool,
    items: Vec<u32>,
    labels: BTreeMap<String, String>,
    inner: Option<Inner>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Inner {
    text: String,
}

/// An event of another type, as far as the probe needs it.
#[derive(Deserialize, JsonSchema)]
pub struct Observed {
    inner: Inner,
}

/// The values of one key in four collections.
#[derive(Serialize, JsonSchema)]
pub struct Found {
    flag: Option<bool>,
    note: Option<Inner>,
    tags: Vec<String>,
    scores: BTreeMap<String, i64>,
}

#[stead_sdk::entity]
impl Probe {
    #[command]
    fn add(
        &self,
        ctx: &mut Context<Self>,
        amount: i64,
        #[serde(default = "one")] times: u32,
    ) -> Result<After<Self, i64>, Rejection> {
        (0..times).for_each(|_| ctx.record(ProbeEvent::Added { amount }));
        if amount < 0 {
            return Err(Rejection::new("negative", "It is negative.")
                .with_status(409)
                .with_details(&json!({"amount": amount})));
        }
        Ok(ctx.after(|probe| probe.total))
    }

    #[command]
    fn note(&self, ctx: &mut Context<Self>, text: String) -> Vec<String> {
        info!("noting {text}");
        ctx.record(ProbeEvent::Noted { text });
        self.notes.clone()
    }

    #[command]
    fn stamp(&self, ctx: &mut Context<Self>) -> u64 {
        ctx.record(ProbeEvent::Stamped);
        clock_s()
    }

    #[command]
    fn inspect(&self, ctx: &mut Context<Self>) -> String {
        assert_ne!(ctx.random_uuid(), ctx.random_uuid());
        let sender = match ctx.sender() {
            Sender::Client => "client:".into(),
            Sender::Entity(address) => format!("entity:{address}"),
            Sender::Timer(name) => format!("timer:{name}"),
            Sender::Response => "response:".into(),
        };
        let (subject, claims) =
            (ctx.subject().unwrap_or_default(), ctx.claims::<serde_json::Value>().expect("JSON"));
        format!("{}/{} {} {sender}{subject} {claims}", ctx.entity_type(), ctx.id(), ctx.now_ms())
    }

    #[command]
    fn notify(&self, ctx: &mut Context<Self>) {
        ctx.send(
            Message::new("probe/2", "add", json!({"amount": 1}))
                .respond_with("answered")
                .context("first"),
        );
        ctx.publish("news", "a", 7);
        ctx.request(
            HttpRequest::post("https://example.com/")
                .body(7)
                .header("a", "b")
                .secret_header("authorization", "token")
                .retry_ms(1_000),
        );
        ctx.set_timer(Timer::after_ms("after", 0, "add", json!({"amount": 1})));
        ctx.set_timer(Timer::at_ms("at", 5_000, "stamp", ()));
        ctx.set_timer(Timer::every_ms("every", 60_000, "stamp", ()));
        ctx.set_timer(Timer::cron("cron", "0 8 * * *", "stamp", ()));
        ctx.cancel_timer("every");
    }

    #[command]
    fn answered(&self, ctx: &mut Context<Self>, #[body] response: Response<i64, String>) {
        match response.result {
            ResponseResult::Reply(amount) => ctx.record(ProbeEvent::Added { amount }),
            ResponseResult::Rejection(rejection) => {
                ctx.record(ProbeEvent::Noted { text: rejection.code })
            }
            ResponseResult::ReplyBase64(_) => {}
        }
    }

    #[command]
    fn observe(&self, ctx: &mut Context<Self>, #[body] event: Observed) {
        ctx.record(ProbeEvent::Noted { text: event.inner.text });
    }

    #[command]
    fn remove(&self, ctx: &mut Context<Self>, #[body] purge: bool) {
        ctx.delete(if purge { Deletion::PurgeEvents } else { Deletion::KeepEvents });
    }

    #[command]
    fn misbehave(&self, ctx: &mut Context<Self>, #[body] how: String) {
        ctx.record(ProbeEvent::Stamped);
        match how.as_str() {
            "loop" => while black_box(true) {},
            "recurse" => recurse(),
            "allocate" => drop(black_box(vec![0_u8; 200 << 20])),
            _ => panic!("on purpose"),
        }
    }

    /// Amount and reply are decimal text, because not all languages have 64-bit integers in arguments.
    #[command]
    fn count(
        &self,
        ctx: &mut Context<Self>,
        key: String,
        amount: String,
    ) -> Result<String, Rejection> {
        let amount = amount.parse().expect("an integer");
        let mut counts = ctx.collection("counts");
        counts.increment(&key, amount);
        if amount == 0 {
            return Err(Rejection::new("zero", "It is zero."));
        }
        Ok(counts.get::<i64>(&key).map_or("none".into(), |count| count.to_string()))
    }

    #[command]
    fn tag(&self, ctx: &mut Context<Self>, key: String) {
        ctx.collection("flags").set(&key, true);
        ctx.cancel_timer("between");
        ctx.collection("notes").ttl_ms(1_000).set(&key, Inner { text: "é\"😀".into() });
        ctx.collection("notes").set("nothing", ());
        ctx.collection("tags").add(&key, "a");
        ctx.collection("tags").ttl_ms(2_000).add(&key, "b");
        ctx.collection("scores").field("x").increment(&key, -2);
        ctx.collection("scores").field("y").ttl_ms(3_000).increment(&key, 3);
    }

    #[command]
    fn untag(&self, ctx: &mut Context<Self>, key: String) {
        ctx.collection("flags").set(&key, false);
        ctx.collection("notes").delete(&key);
        ctx.collection("tags").remove(&key, "a");
        ctx.collection("scores").field("x").delete(&key);
    }

    /// Reads a collection after `begin-apply`. The SDK's types prevent that, so this calls the contract directly.
    #[command]
    fn read_late(&self, ctx: &mut Context<Self>) -> After<Self, bool> {
        use stead_sdk::__private::bindings::stead::entity::host::read_collection;
        ctx.record(ProbeEvent::Stamped);
        ctx.after(|_| read_collection("counts", "a").is_some())
    }

    #[query]
    fn look_up(&self, ctx: &QueryContext, key: String) -> Found {
        Found {
            flag: ctx.collection("flags").get(&key),
            note: ctx.collection("notes").get(&key),
            tags: ctx.collection("tags").get(&key).unwrap_or_default(),
            scores: ctx.collection("scores").get(&key).unwrap_or_default(),
        }
    }

    #[query]
    fn state(&self) -> &Probe {
        self
    }

    #[query]
    fn echo(&self, #[body] values: Values) -> Values {
        values
    }

    #[query]
    fn echo_bytes(&self, #[body] bytes: Bytes) -> Bytes {
        bytes
    }

    fn apply(&mut self, event: ProbeEvent) {
        match event {
            ProbeEvent::Added { amount } => self.total += amount,
            ProbeEvent::Noted { text } => self.notes.push(text),
            ProbeEvent::Stamped => self.notes.push(clock_s().to_string()),
        }
    }
}

fn one() -> u32 {
    1
}

fn clock_s() -> u64 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_secs()
}

fn recurse() {
    black_box(recurse as fn())();
    black_box(());
}

stead_sdk::export!(Probe);
