//! Splits a query string into names and values.

use std::borrow::Cow;

use crate::{percent, problem::Problem};

/// The decoded names and values, in order.
pub fn parse(query: &str) -> Result<Vec<(String, String)>, Problem> {
    let decode = |text| {
        percent::decode_form(text).map(Cow::into_owned).map_err(|error| {
            let detail = format!("the query string {}", error.reason());
            Problem::bad_request("malformed-argument", detail)
        })
    };
    let pairs = query.split('&').filter(|pair| !pair.is_empty());
    let pairs = pairs.map(|pair| {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        Ok((decode(name)?, decode(value)?))
    });
    pairs.collect()
}
