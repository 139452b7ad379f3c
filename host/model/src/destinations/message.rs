//! The effect `message`: a command to another entity.

use std::sync::Arc;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::{
    Address, Command, Effect, EffectError, Outgoing, Principal, Receiver, Rejection, SendPolicy,
    effect,
};

/// A command that an entity sends to another one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Message {
    /// The receiver.
    pub to: Address,
    /// The name of the command.
    pub command: Arc<str>,
    /// The argument.
    pub body: Bytes,
    /// The sender's command that gets the response, if the sender wants it.
    pub respond_with: Option<Arc<str>>,
    /// A JSON value of the sender that the response repeats.
    pub context: Option<Box<str>>,
    /// Marks a response that is sent again after it was a dead letter. Ignored unless sender and receiver
    /// are the same entity.
    pub is_response: bool,
    /// For a deferred command: the id of the client's request. Ignored unless sender and receiver are the same
    /// entity.
    pub deferred_id: Option<Box<str>>,
    /// For a deferred command: the authenticated client.
    pub principal: Option<Arc<Principal>>,
}

/// What became of a message: the receiver's reply or its rejection. The receiver's partition records
/// both, so that a late copy of the message gets the same result.
pub type MessageResult = Result<Vec<u8>, Rejection>;

/// The JSON of the effect.
#[derive(Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct MessageBody<'a> {
    to: String,
    command: String,
    #[serde(borrow)]
    body: Option<&'a RawValue>,
    body_base64: Option<String>,
    respond_with: Option<String>,
    #[serde(borrow)]
    context: Option<&'a RawValue>,
    #[serde(default)]
    is_response: bool,
    deferred_id: Option<String>,
    principal: Option<Arc<Principal>>,
}

/// The argument of the command that returns a response.
#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
struct ResponseBody<'a> {
    from: &'a str,
    command: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    context: Option<&'a RawValue>,
    #[serde(flatten)]
    result: ResponseResult<'a>,
}

/// The JSON of an effect that the host creates.
#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
struct ResponseMessage<'a> {
    to: String,
    command: &'a str,
    body: &'a RawValue,
    is_response: bool,
}

/// The JSON of the effect that handles a deferred command.
#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
struct DeferredMessage<'a> {
    to: String,
    command: &'a str,
    body_base64: String,
    deferred_id: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    principal: Option<&'a Principal>,
}

#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
enum ResponseResult<'a> {
    Reply(&'a RawValue),
    ReplyBase64(String),
    Rejection(RejectionBody<'a>),
}

#[derive(Serialize)]
struct RejectionBody<'a> {
    status: u16,
    code: &'a str,
    message: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    details: Option<&'a RawValue>,
}

impl Message {
    /// The kind of the effect.
    pub const KIND: &str = "message";

    /// Parses the body of a `message` effect.
    ///
    /// # Errors
    /// If it is malformed.
    pub fn parse(body: &[u8]) -> Result<Self, EffectError> {
        let parsed: MessageBody<'_> = serde_json::from_slice(body)?;
        Ok(Self {
            to: parsed.to.parse()?,
            command: effect::command_name("command", parsed.command)?,
            body: effect::argument(parsed.body, parsed.body_base64)?,
            respond_with: parsed
                .respond_with
                .map(|text| effect::command_name("respond-with", text))
                .transpose()?,
            context: parsed.context.map(|json| json.get().into()),
            is_response: parsed.is_response,
            deferred_id: parsed.deferred_id.map(String::into_boxed_str),
            principal: parsed.principal,
        })
    }

    /// The effect that lets an entity handle a deferred command.
    #[must_use]
    pub fn deferred_effect(command: &Command) -> Effect {
        let message = DeferredMessage {
            to: command.address.to_string(),
            command: &command.name,
            body_base64: STANDARD.encode(&command.body),
            deferred_id: command.request_id.to_string(),
            principal: command.principal.as_deref(),
        };
        let body = serde_json::to_vec(&message).expect("the keys are texts");
        Effect { kind: Self::KIND.to_owned(), body }
    }

    /// The id of the client's request, if the message is its deferred command.
    #[must_use]
    pub fn deferred_by(&self, sender: &Address) -> Option<&str> {
        self.deferred_id.as_deref().filter(|_| self.to == *sender)
    }

    /// Encodes a result as the reply to the message.
    #[must_use]
    pub fn encode_result(result: &MessageResult) -> Vec<u8> {
        postcard::to_stdvec(result).expect("the types are encodable")
    }

    /// Decodes what [`Self::encode_result`] returned. `None` if it is malformed.
    #[must_use]
    pub fn decode_result(reply: &[u8]) -> Option<MessageResult> {
        postcard::from_bytes(reply).ok()
    }
}

impl Outgoing for Message {
    fn receiver(&self, _: bool) -> Receiver {
        Receiver::Entity(self.to.clone())
    }

    fn policy(&self, is_event: bool) -> SendPolicy {
        match is_event {
            true => SendPolicy { sending_max: 32, keeps_rejected: true, ..SendPolicy::COMMAND },
            false => SendPolicy::COMMAND,
        }
    }

    fn receiver_text(&self) -> String {
        self.to.to_string()
    }

    fn operation(&self) -> &str {
        &self.command
    }

    fn memory_bytes(&self) -> usize {
        256 + self.body.len()
    }

    fn respond_with(&self) -> Option<&Arc<str>> {
        self.respond_with.as_ref()
    }

    fn context(&self) -> Option<&str> {
        self.context.as_deref()
    }
}

/// The argument of the sender's command that gets the response to a request.
pub(crate) fn response_body(
    from: &str,
    command: &str,
    context: Option<&str>,
    result: &MessageResult,
) -> Bytes {
    let json = |bytes| serde_json::from_slice::<&RawValue>(bytes).ok();
    let context = context.and_then(|text| json(text.as_bytes()));
    let result = match result {
        Ok(reply) if reply.is_empty() => ResponseResult::Reply(RawValue::NULL),
        Ok(reply) => match json(reply) {
            Some(reply) => ResponseResult::Reply(reply),
            None => ResponseResult::ReplyBase64(STANDARD.encode(reply)),
        },
        Err(rejection) => ResponseResult::Rejection(RejectionBody {
            status: rejection.status,
            code: &rejection.code,
            message: &rejection.message,
            details: rejection.details.as_deref().and_then(json),
        }),
    };
    let body = ResponseBody { from, command, context, result };
    serde_json::to_vec(&body).expect("the keys are texts").into()
}

/// A response as a message of the sender to itself. `None` if the response is malformed.
pub(crate) fn response_effect(
    sender: &Address,
    respond_with: &str,
    response: &[u8],
) -> Option<Effect> {
    let (to, body) = (sender.to_string(), serde_json::from_slice(response).ok()?);
    let message = ResponseMessage { to, command: respond_with, body, is_response: true };
    let body = serde_json::to_vec(&message).expect("the keys are texts");
    Some(Effect { kind: Message::KIND.to_owned(), body })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::OutgoingRequest;

    fn parse(body: &str) -> Result<Message, String> {
        Message::parse(body.as_bytes()).map_err(|error| error.to_string())
    }

    #[test]
    fn message_keeps_the_json_of_its_argument() {
        let message = parse(
            r#"{"to": "account/a/b", "command": "deposit", "body": {"amount": 12345678901234567890123},
                "respond-with": "deposited", "context": [1]}"#,
        );
        let message = message.expect("a message");
        assert_eq!(message.to.to_string(), "account/a/b");
        assert_eq!(message.body, r#"{"amount": 12345678901234567890123}"#);
        let request = OutgoingRequest::Message(message);
        let response = |result: MessageResult| {
            let result = Message::decode_result(&Message::encode_result(&result));
            let body = request.response_body(&result.expect("a result"));
            String::from_utf8(body.into()).expect("text")
        };
        let start = r#"{"from":"account/a/b","command":"deposit","context":[1],"#;
        assert_eq!(response(Ok(b"{\"a\": 1}".to_vec())), format!(r#"{start}"reply":{{"a": 1}}}}"#));
        assert_eq!(response(Ok(vec![])), format!(r#"{start}"reply":null}}"#));
        assert_eq!(response(Ok(vec![255])), format!(r#"{start}"reply-base64":"/w=="}}"#));
        let rejection = Rejection {
            status: 409,
            code: "closed".into(),
            message: "It is closed.".into(),
            details: Some(b"[2]".to_vec()),
        };
        let sender = "order/1".parse().expect("an address");
        let effect = request.response_effect(&sender, b"{\"reply\":1}").expect("an effect");
        let effect = Message::parse(&effect.body).expect("a message");
        assert_eq!((&effect.to, &*effect.command), (&sender, "deposited"));
        assert_eq!((effect.body, effect.respond_with), ("{\"reply\":1}".into(), None));
        assert!(effect.is_response);
        let rejected = r#""rejection":{"status":409,"code":"closed","message":"It is closed.","details":[2]}}"#;
        assert_eq!(response(Err(rejection)), format!("{start}{rejected}"));
    }

    #[test]
    fn binary_argument_is_decoded() {
        let message = parse(r#"{"to": "a/b", "command": "c", "body-base64": "AP8="}"#);
        assert_eq!(message.expect("a message").body, &[0, 255][..]);
    }

    #[test]
    fn malformed_message_is_refused() {
        for (body, error) in [
            ("", "EOF"),
            (r#"{"to": "b", "command": "c"}"#, "to: "),
            (r#"{"to": "a/b", "command": "C"}"#, "command: "),
            (r#"{"to": "a/b", "command": "c", "respond-with": ""}"#, "respond-with: "),
            (r#"{"to": "a/b", "command": "c", "body-base64": "?"}"#, "body-base64: "),
            (r#"{"to": "a/b", "command": "c", "boddy": 1}"#, "unknown field"),
        ] {
            let found = parse(body).expect_err(body);
            assert!(found.contains(error), "{body}: {found}");
        }
    }
}
