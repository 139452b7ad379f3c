//! Turns the text form of PostgreSQL's values into JSON, without passing through binary numbers.

use tokio_postgres::types::{Oid, Type};

/// How the values of a type appear in JSON.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum JsonForm {
    /// A string with PostgreSQL's text.
    Text,
    /// A number with all its digits. `NaN` and the infinities are strings.
    Number,
    Boolean,
    /// The value itself.
    Json,
    /// A string as in RFC 3339.
    Timestamp,
    /// An array of this form.
    Array(Box<JsonForm>),
}

impl JsonForm {
    /// The form of a type that is neither a domain nor an array.
    pub fn of_base_type(id: Oid) -> Self {
        match Type::from_oid(id) {
            Some(
                Type::INT2 | Type::INT4 | Type::INT8 | Type::FLOAT4 | Type::FLOAT8 | Type::NUMERIC,
            ) => Self::Number,
            Some(Type::BOOL) => Self::Boolean,
            Some(Type::JSON | Type::JSONB) => Self::Json,
            Some(Type::TIMESTAMP | Type::TIMESTAMPTZ) => Self::Timestamp,
            _ => Self::Text,
        }
    }

    /// Appends a value, which the server has written with ISO dates in UTC.
    pub fn write(&self, text: &str, json: &mut Vec<u8>) {
        match self {
            Self::Number if text.ends_with(|c: char| c.is_ascii_digit()) => {
                json.extend_from_slice(text.as_bytes());
            }
            Self::Boolean => json.extend_from_slice(if text == "t" { b"true" } else { b"false" }),
            Self::Json => json.extend_from_slice(text.as_bytes()),
            Self::Timestamp if !text.ends_with("BC") => {
                write_string(&text.replacen(' ', "T", 1).replacen("+00", "Z", 1), json);
            }
            Self::Array(element) => element.write_array(text, json),
            Self::Text | Self::Number | Self::Timestamp => write_string(text, json),
        }
    }

    /// Appends an array such as `{{1,NULL},{"a b",c}}`. Bounds before it, as in `[0:1]={1,2}`, are left out.
    fn write_array(&self, text: &str, json: &mut Vec<u8>) {
        let mut chars = text.chars().skip_while(|c| *c != '{').peekable();
        while let Some(first) = chars.next() {
            let mut element = String::new();
            match first {
                '{' => json.push(b'['),
                '}' => json.push(b']'),
                ',' => json.push(b','),
                '"' => {
                    while let Some(c) = chars.next().filter(|c| *c != '"') {
                        element.extend(if c == '\\' { chars.next() } else { Some(c) });
                    }
                    self.write(&element, json);
                }
                _ => {
                    element.push(first);
                    element.extend(std::iter::from_fn(|| chars.next_if(|c| !",}".contains(*c))));
                    match element.as_str() {
                        "NULL" => json.extend_from_slice(b"null"),
                        element => self.write(element, json),
                    }
                }
            }
        }
    }
}

/// Appends a JSON string.
pub fn write_string(text: &str, json: &mut Vec<u8>) {
    serde_json::to_writer(json, text).expect("a vector takes any string");
}

#[cfg(test)]
mod tests {
    use super::{JsonForm::*, *};

    #[track_caller]
    fn check(form: &JsonForm, text: &str, expected: &str) {
        let mut json = Vec::new();
        form.write(text, &mut json);
        assert_eq!(String::from_utf8(json).unwrap(), expected);
    }

    #[test]
    fn numbers_keep_their_digits() {
        for number in ["9223372036854775807", "-0.10000000000000000000000000010", "1e+100"] {
            check(&Number, number, number);
        }
        check(&Number, "NaN", r#""NaN""#);
        check(&Number, "-Infinity", r#""-Infinity""#);
        check(&Text, "007", r#""007""#);
    }

    #[test]
    fn timestamps_follow_rfc_3339_where_it_has_them() {
        check(&Timestamp, "2024-02-29 03:04:05.678+00", r#""2024-02-29T03:04:05.678Z""#);
        check(&Timestamp, "2024-02-29 03:04:05", r#""2024-02-29T03:04:05""#);
        check(&Timestamp, "0044-03-15 12:00:00+00 BC", r#""0044-03-15 12:00:00+00 BC""#);
        check(&Timestamp, "infinity", r#""infinity""#);
    }

    #[test]
    fn arrays_keep_nesting_nulls_and_quotes() {
        let array = |form| Array(Box::new(form));
        check(&array(Number), "[0:1][1:2]={{1,NULL},{NaN,4}}", r#"[[1,null],["NaN",4]]"#);
        check(&array(Text), r#"{"NULL","","a,\"}\\",é}"#, r#"["NULL","","a,\"}\\","é"]"#);
        check(&array(Json), r#"{"{\"a\": 1}"}"#, r#"[{"a": 1}]"#);
        check(&array(Boolean), "{}", "[]");
    }
}
