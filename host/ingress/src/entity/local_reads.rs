//! The headers of local reads: what a query requires of the state, and how stale its reply may be.

use std::time::Duration;

use http::{HeaderMap, HeaderName, HeaderValue};
use stead_api::Freshness;
use stead_model::SequenceNumber;

use crate::problem::Problem;

/// In a response: the state includes all commands that were acknowledged more than this long before the query.
pub const STALENESS_MS: HeaderName = HeaderName::from_static("stead-staleness-ms");
const MAX_STALENESS_MS: HeaderName = HeaderName::from_static("stead-max-staleness-ms");
const MIN_SEQUENCE: HeaderName = HeaderName::from_static("stead-min-sequence");

/// What a query requires. `None` if it asks for no local read, and is linearizable.
pub fn freshness(headers: &HeaderMap) -> Result<Option<Freshness>, Problem> {
    let staleness = parse(headers, &MAX_STALENESS_MS, |text| match text {
        "any" => Some(None),
        _ => Some(Some(Duration::from_millis(text.parse().ok()?))),
    })
    .map_err(|Malformed| {
        malformed("Stead-Max-Staleness-Ms takes one whole number of milliseconds, or `any`")
    })?;
    let sequence = parse(headers, &MIN_SEQUENCE, |text| {
        let deleted = text.strip_suffix("-deleted");
        Some((SequenceNumber(deleted.unwrap_or(text).parse().ok()?), deleted.is_some()))
    })
    .map_err(|Malformed| {
        malformed(
            "Stead-Min-Sequence takes the Stead-Sequence of one command, as in `7` or `7-deleted`",
        )
    })?;
    if staleness.is_none() && sequence.is_none() {
        return Ok(None);
    }
    let (sequence_min, is_after_deletion) = sequence.unwrap_or_default();
    Ok(Some(Freshness { staleness_max: staleness.flatten(), sequence_min, is_after_deletion }))
}

/// The value of [`STALENESS_MS`].
pub fn staleness_value(staleness: Option<Duration>) -> HeaderValue {
    match staleness {
        Some(staleness) => u64::try_from(staleness.as_millis()).unwrap_or(u64::MAX).into(),
        None => HeaderValue::from_static("unknown"),
    }
}

/// A header has an invalid value, or several values.
struct Malformed;

fn parse<T>(
    headers: &HeaderMap,
    name: &HeaderName,
    parse_text: impl FnOnce(&str) -> Option<T>,
) -> Result<Option<T>, Malformed> {
    let mut values = headers.get_all(name).iter();
    let Some(value) = values.next() else { return Ok(None) };
    let parsed = value.to_str().ok().and_then(|text| parse_text(text.trim()));
    parsed.filter(|_| values.next().is_none()).map(Some).ok_or(Malformed)
}

fn malformed(detail: &str) -> Problem {
    Problem::bad_request("malformed-header", detail)
}
