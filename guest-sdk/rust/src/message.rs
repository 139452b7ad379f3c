//! Messages to other entities, and the responses to them.

use std::fmt::Display;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// A command that an entity sends to another one, with [`Context::send`](crate::Context::send).
///
/// ```
/// # use stead_sdk::Message;
/// # use serde_json::json;
/// let message = Message::new("account/7", "deposit", json!({ "amount": 100 }))
///     .respond_with("deposited")
///     .context("order-1");
/// ```
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Message {
    pub(crate) to: String,
    command: String,
    #[serde(skip_serializing_if = "Value::is_null")]
    body: Value,
    #[serde(skip_serializing_if = "Option::is_none")]
    respond_with: Option<String>,
    #[serde(skip_serializing_if = "Value::is_null")]
    context: Value,
}

impl Message {
    /// Creates a message. `to` is the receiver's address, such as `account/7`. `()` sends no
    /// argument.
    ///
    /// # Panics
    /// If the argument has no JSON form.
    #[must_use]
    pub fn new(to: impl Display, command: &str, argument: impl Serialize) -> Self {
        Self {
            to: to.to_string(),
            command: command.into(),
            body: json_of(argument),
            respond_with: None,
            context: Value::Null,
        }
    }

    /// Names the command of the sender that gets the response. Its argument is a [`Response`]. Without
    /// this, the sender doesn't learn whether the receiver has rejected the message.
    #[must_use]
    pub fn respond_with(mut self, command: &str) -> Self {
        self.respond_with = Some(command.into());
        self
    }

    /// Sets a value that the response repeats, so that the sender knows what it is about.
    ///
    /// # Panics
    /// If the value has no JSON form.
    #[must_use]
    pub fn context(mut self, context: impl Serialize) -> Self {
        self.context = json_of(context);
        self
    }
}

/// The JSON of a value.
///
/// # Panics
/// If it has none.
pub fn json_of(value: impl Serialize) -> Value {
    match serde_json::to_value(value) {
        Ok(json) => json,
        Err(error) => panic!("the value has no JSON form: {error}"),
    }
}

/// The response to a [`Message`], as the argument of the sender's command:
/// `#[body] response: Response<Balance, String>`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Response<Reply, Context = Value> {
    /// The address of the entity that responds.
    pub from: String,
    /// The command that it handled.
    pub command: String,
    /// The context of the message.
    #[serde(default)]
    pub context: Option<Context>,
    /// The reply or the rejection.
    #[serde(flatten)]
    pub result: ResponseResult<Reply>,
}

/// What became of a message.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ResponseResult<Reply> {
    /// The reply.
    Reply(Reply),
    /// A reply that isn't JSON.
    ReplyBase64(String),
    /// The rejection. The receiver recorded nothing.
    Rejection(MessageRejection),
}

/// Why the receiver rejected a message.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct MessageRejection {
    /// The status, from 400 to 499.
    pub status: u16,
    /// A name of the error for programs.
    pub code: String,
    /// A sentence for people.
    pub message: String,
    /// Details for programs.
    #[serde(default)]
    pub details: Value,
}
