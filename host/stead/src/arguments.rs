//! Positional arguments that several commands take: an entity's address, and the argument
//! of a command or query.

use bytes::Bytes;
use http::HeaderValue;
use stead_model::Address;
use stead_terminal::{
    CliError, Screen,
    text_file::{decode, read_all},
};

/// The maximum size of an argument. It bounds memory; the node's own limit is lower.
const ARGUMENT_BYTES_MAX: u64 = 64 << 20;

/// Parses `TYPE/ID`, for clap.
pub fn address(text: &str) -> Result<Address, String> {
    let address: Address =
        text.parse().map_err(|error| format!("{error}; expected TYPE/ID, as in cart/42"))?;
    if text.ends_with('/') {
        Screen::new(false).warning(format_args!(
            "the id {:?} ends with a slash, so it differs from the id without it",
            address.id.as_str()
        ));
    }
    Ok(address)
}

/// The argument of a command or query.
#[derive(Debug, PartialEq)]
pub struct Argument {
    /// The request body.
    pub body: Bytes,
    /// The content type of the body.
    pub content_type: HeaderValue,
}

/// Reads an argument: literal JSON, `@FILE`, or `-` for standard input.
///
/// The argument is checked to be JSON unless `content_type` is given.
pub fn argument(
    text: Option<&str>,
    content_type: Option<&str>,
) -> Result<Option<Argument>, CliError> {
    let Some(text) = text else { return Ok(None) };
    let (mut body, origin) = match text {
        "-" => {
            (read_all(std::io::stdin(), "standard input", ARGUMENT_BYTES_MAX)?, "standard input")
        }
        _ => match text.strip_prefix('@') {
            Some(path) => {
                let file = std::fs::File::open(path)
                    .map_err(|error| CliError::file("open", path.as_ref(), &error))?;
                (read_all(file, path, ARGUMENT_BYTES_MAX)?, path)
            }
            None => (text.as_bytes().to_vec(), "the argument"),
        },
    };
    let content_type = match content_type {
        Some(text) => HeaderValue::from_str(text)
            .map_err(|_| CliError::usage(format!("invalid content type {text:?}")))?,
        None => {
            body = decode(&body, origin)?.into_bytes();
            check_json(&body, origin)?;
            HeaderValue::from_static("application/json")
        }
    };
    Ok(Some(Argument { body: body.into(), content_type }))
}

fn check_json(body: &[u8], origin: &str) -> Result<(), CliError> {
    serde_json::from_slice::<serde::de::IgnoredAny>(body).map(|_| ()).map_err(|error| {
        CliError::usage(format!("{origin} is not valid JSON: {error}"))
            .hint("quote JSON for the shell: '{\"sku\": \"tea\"}'")
            .hint("@FILE reads a file, - reads standard input")
            .hint("for other formats, pass --content-type")
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use stead_terminal::ExitCode;

    #[test]
    fn invalid_json_is_refused_with_its_position() {
        let parsed = argument(Some("{\"a\": 1}"), None).expect("valid").expect("an argument");
        assert_eq!(parsed.body, "{\"a\": 1}");
        assert_eq!(parsed.content_type, "application/json");
        let error = argument(Some("{a: 1}"), None).expect_err("invalid JSON");
        assert_eq!(error.exit_code, ExitCode::Usage);
        assert!(error.message.contains("line 1 column 2"), "{}", error.message);
    }

    #[test]
    fn argument_with_content_type_is_not_checked() {
        let parsed = argument(Some("{a"), Some("text/plain")).expect("valid").expect("an argument");
        assert_eq!(parsed.body, "{a");
        assert_eq!(parsed.content_type, "text/plain");
        assert!(argument(Some("x"), Some("text\n")).is_err());
    }

    #[test]
    fn at_sign_reads_a_file_and_names_a_missing_one() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(file.path(), "[1]").expect("written");
        let text = format!("@{}", file.path().display());
        assert_eq!(argument(Some(&text), None).expect("valid").expect("an argument").body, "[1]");
        std::fs::write(file.path(), b"\xff\xfe[\x002\0]\0").expect("written");
        assert_eq!(argument(Some(&text), None).expect("UTF-16").expect("an argument").body, "[2]");
        let error = argument(Some("@/nonexistent/x"), None).expect_err("no file");
        assert_eq!(error.exit_code, ExitCode::NotFound);
        assert!(error.message.contains("/nonexistent/x"), "{}", error.message);
    }
}
