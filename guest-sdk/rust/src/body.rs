//! Parses request bodies, and explains what is wrong with a malformed one.

mod json_path;

use serde::{Serialize, de::DeserializeOwned};
use serde_json::error::Category;

pub use self::json_path::end_of_string;
use crate::{Rejection, whole_numbers};

/// The code of rejections for malformed bodies.
pub const MALFORMED_BODY: &str = "malformed-body";

/// The position of an error in the body.
#[derive(Serialize)]
struct ErrorPosition {
    path: String,
    line: usize,
    column: usize,
}

/// Parses a body that is one value.
///
/// # Errors
/// A rejection with the reason and the position.
#[inline]
pub fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, Rejection> {
    let parse =
        |body: &[u8]| serde_json::from_slice(body).map_err(|error| describe_error(body, &error));
    parse(body).or_else(|rejection| parse(&whole_numbers::rewrite(body).ok_or(rejection)?))
}

/// Parses a body whose fields are the parameters of a method. An empty body counts as `{}`, so
/// that the error names the missing field, or there is none if all fields are optional.
///
/// # Errors
/// A rejection with the reason and the position.
#[inline]
pub fn parse_fields<T: DeserializeOwned>(body: &[u8]) -> Result<T, Rejection> {
    let body = if body.is_empty() { b"{}" } else { body };
    // serde also accepts an array of the fields' values, which `describe` doesn't mention.
    match body.iter().find(|byte| !byte.is_ascii_whitespace()) {
        Some(b'[') => Err(malformed("the body must be a JSON object, not an array".into())),
        _ => parse(body),
    }
}

/// Checks that the body of a method without parameters is empty, `{}` or `null`.
///
/// # Errors
/// If the body has anything else.
#[inline]
pub fn parse_nothing(body: &[u8]) -> Result<(), Rejection> {
    match body.trim_ascii() {
        b"" | b"{}" | b"null" => Ok(()),
        _ => Err(malformed(
            "this command or query has no argument, so the body must be empty or {}".into(),
        )),
    }
}

#[cold]
fn describe_error(body: &[u8], error: &serde_json::Error) -> Rejection {
    if body.trim_ascii().is_empty() {
        return malformed("the body is empty, but must be JSON".into());
    }
    let (line, column) = (error.line(), error.column());
    let path = json_path::path_at(body, line, column);
    let message = match error.classify() {
        Category::Data if path.is_empty() => format!("the body: {error}"),
        Category::Data => format!("the body's field {path}: {error}"),
        Category::Syntax | Category::Eof | Category::Io => format!("the body is not JSON: {error}"),
    };
    malformed(message).with_details(&ErrorPosition { path, line, column })
}

#[cold]
fn malformed(message: String) -> Rejection {
    Rejection::new(MALFORMED_BODY, message).with_status(400)
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    use super::*;

    #[derive(Debug, PartialEq, Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Order {
        lines: Vec<Line>,
        #[serde(default)]
        note: Option<String>,
    }

    #[derive(Debug, PartialEq, Deserialize)]
    struct Line {
        quantity: u32,
    }

    #[track_caller]
    fn check(body: &str, message: &str, path: &str) {
        let rejection = parse_fields::<Order>(body.as_bytes()).expect_err("a malformed body");
        assert_eq!((rejection.status(), rejection.code()), (400, MALFORMED_BODY));
        assert_eq!(rejection.message(), message);
        let details: serde_json::Value =
            serde_json::from_slice(rejection.details().expect("details")).expect("JSON");
        assert_eq!(details["path"], path);
    }

    #[test]
    fn malformed_body_error_names_the_field() {
        check(
            r#"{"lines":[{"quantity":1},{"quantity":"two"}]}"#,
            "the body's field lines[1].quantity: invalid type: string \"two\", expected u32 at line 1 column 42",
            "lines[1].quantity",
        );
        check(
            r#"{"lines":[],"notes":""}"#,
            "the body's field notes: unknown field `notes`, expected `lines` or `note` at line 1 column 19",
            "notes",
        );
        check("", "the body: missing field `lines` at line 1 column 2", "");
        check(
            r#"{"lines":[}"#,
            "the body is not JSON: expected value at line 1 column 11",
            "lines",
        );
        check(
            r#"{"lines":[]} and more"#,
            "the body is not JSON: trailing characters at line 1 column 14",
            "",
        );
    }

    #[test]
    fn valid_body_is_parsed() {
        let order = Order { lines: vec![Line { quantity: 2 }], note: None };
        assert_eq!(parse_fields(br#" {"lines":[{"quantity":2}]} "#), Ok(order));
    }

    #[test]
    fn array_of_fields_is_refused() {
        let rejection = parse_fields::<Order>(b" [[], null]").expect_err("an array");
        assert_eq!(rejection.message(), "the body must be a JSON object, not an array");
    }

    #[test]
    fn body_without_parameters_must_be_empty() {
        for body in ["", " ", "{}", "null", "\n{}\n"] {
            assert_eq!(parse_nothing(body.as_bytes()), Ok(()), "{body:?}");
        }
        assert_eq!(parse_nothing(b"{\"by\":1}").map_err(|r| r.status()), Err(400));
    }
}
