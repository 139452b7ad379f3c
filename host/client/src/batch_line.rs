//! A line of `POST /batch`, and its encoding.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde::Serialize;
use stead_model::{ProducerName, ProducerSequence};

/// A command or a publication.
#[derive(Debug, Clone, Copy)]
pub struct Line<'a> {
    /// The receiver.
    pub target: LineTarget<'a>,
    /// The argument.
    pub body: LineBody<'a>,
    /// How the node recognizes the line if it comes again.
    pub identity: LineIdentity<'a>,
}

/// The receiver of a [`Line`].
#[derive(Debug, Clone, Copy)]
pub enum LineTarget<'a> {
    /// An entity.
    Entity {
        /// The entity's type.
        entity_type: &'a str,
        /// The entity's id.
        id: &'a str,
        /// The command's name.
        command: &'a str,
    },
    /// A topic.
    Topic {
        /// The topic's name.
        topic: &'a str,
        /// The key, if it is not the default.
        key: Option<&'a str>,
    },
}

/// The argument of a [`Line`].
#[derive(Debug, Clone, Copy)]
pub enum LineBody<'a> {
    /// No argument.
    Empty,
    /// One JSON value. The caller has checked or written the text.
    Json(&'a str),
    /// Any bytes.
    Bytes(&'a [u8]),
}

/// How the node recognizes a repeated [`Line`].
#[derive(Debug, Clone, Copy)]
pub enum LineIdentity<'a> {
    /// Not at all: a retry can double the line.
    None,
    /// By an idempotency key.
    Key(&'a str),
    /// By a producer's number.
    Sequence(&'a ProducerName, ProducerSequence),
}

impl Line<'_> {
    /// Appends the JSON and a line break.
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        match self.target {
            LineTarget::Entity { entity_type, id, command } => {
                append(out, r#"{"entity":"#, &format_args!("{entity_type}/{id}"));
                append(out, r#","command":"#, command);
            }
            LineTarget::Topic { topic, key } => {
                append(out, r#"{"topic":"#, topic);
                if let Some(key) = key {
                    append(out, r#","key":"#, key);
                }
            }
        }
        match self.identity {
            LineIdentity::None => {}
            LineIdentity::Key(key) => append(out, r#","idempotency-key":"#, key),
            LineIdentity::Sequence(producer, sequence) => {
                append(out, r#","producer":"#, producer.as_str());
                append(out, r#","producer-sequence":"#, &sequence);
            }
        }
        match self.body {
            LineBody::Empty => {}
            LineBody::Bytes(bytes) => append(out, r#","body-base64":"#, &STANDARD.encode(bytes)),
            LineBody::Json(text) => {
                out.extend_from_slice(br#","body":"#);
                // JSON strings contain no raw line breaks, so only white space is replaced.
                out.extend(text.bytes().map(|b| if matches!(b, b'\n' | b'\r') { b' ' } else { b }));
            }
        }
        out.extend_from_slice(b"}\n");
    }
}

fn append(out: &mut Vec<u8>, name: &str, value: &(impl Serialize + ?Sized)) {
    out.extend_from_slice(name.as_bytes());
    serde_json::to_writer(out, value).expect("texts and numbers are JSON");
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encode(target: LineTarget<'_>, body: LineBody<'_>, identity: LineIdentity<'_>) -> String {
        let mut out = Vec::new();
        Line { target, body, identity }.encode(&mut out);
        String::from_utf8(out).expect("text")
    }

    #[test]
    fn command_is_one_line_with_exact_numbers() {
        let producer = "p".parse().expect("a name");
        let line = encode(
            LineTarget::Entity { entity_type: "a", id: "\"7\n", command: "c" },
            LineBody::Json("{\r\n\"n\": 98765432109876543210.10}"),
            LineIdentity::Sequence(&producer, ProducerSequence(17, 3)),
        );
        let expected = r#"{"entity":"a/\"7\n","command":"c","producer":"p","producer-sequence":[17,3],"body":{  "n": 98765432109876543210.10}}"#;
        assert_eq!(line, format!("{expected}\n"));
    }

    #[test]
    fn bytes_are_encoded() {
        let target = LineTarget::Topic { topic: "t", key: Some("k") };
        assert_eq!(
            encode(target, LineBody::Bytes(&[255]), LineIdentity::Key("i")),
            "{\"topic\":\"t\",\"key\":\"k\",\"idempotency-key\":\"i\",\"body-base64\":\"/w==\"}\n"
        );
    }
}
