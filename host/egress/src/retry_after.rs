//! The header `Retry-After`: a URL gets no requests until the time that its service has named.

use std::{
    collections::HashMap,
    hash::{BuildHasher, RandomState},
    time::{Duration, Instant, SystemTime},
};

use http::{HeaderMap, Uri, header};
use parking_lot::Mutex;
use stead_model::EntityType;

/// The longest wait. A webhook's event is sent for three days.
const DELAY_MAX: Duration = Duration::from_secs(24 * 3_600);
/// The most waits. Beyond it, the wait that ends first is forgotten.
const WAITS_MAX: usize = 4_096;

/// The URLs that wait. A wait applies to one type, because other types may use other credentials.
#[derive(Default)]
pub struct Waits {
    /// By a hash of type and URL, which can be long.
    waits: Mutex<HashMap<u64, Wait>>,
    hasher: RandomState,
}

struct Wait {
    until: Instant,
    reason: String,
}

impl Waits {
    /// Starts a wait, unless a longer wait is in progress.
    pub fn start(&self, sender: &EntityType, url: &Uri, until: Instant, reason: &str) {
        let (key, mut waits) = (self.hasher.hash_one((sender, url)), self.waits.lock());
        if waits.get(&key).is_some_and(|wait| wait.until >= until) {
            return;
        }
        if waits.len() >= WAITS_MAX
            && let Some((&first, _)) = waits.iter().min_by_key(|(_, wait)| wait.until)
        {
            waits.remove(&first);
        }
        waits.insert(key, Wait { until, reason: reason.into() });
    }

    /// Why no request may be sent at present.
    pub fn reason(&self, sender: &EntityType, url: &Uri, now: Instant) -> Option<String> {
        let waits = self.waits.lock();
        let wait = waits.get(&self.hasher.hash_one((sender, url)));
        wait.filter(|wait| now < wait.until).map(|wait| wait.reason.clone())
    }
}

/// The delay that a response asks for, in seconds or as a date (RFC 9110, 10.2.3).
pub fn delay(headers: &HeaderMap, now: SystemTime) -> Option<Duration> {
    let text = |name| headers.get(name)?.to_str().ok().map(str::trim);
    let value = text(header::RETRY_AFTER).filter(|value| !value.is_empty())?;
    let delay = match value.bytes().all(|byte| byte.is_ascii_digit()) {
        true => Duration::from_secs(value.parse().unwrap_or(u64::MAX)),
        false => {
            // The service's clock may differ from this machine's.
            let sent = text(header::DATE).and_then(|date| httpdate::parse_http_date(date).ok());
            httpdate::parse_http_date(value).ok()?.duration_since(sent.unwrap_or(now)).ok()?
        }
    };
    Some(delay.min(DELAY_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delay_is_a_number_or_a_date() {
        let seconds = |lines: &[(&'static str, &'static str)]| {
            let lines = lines.iter().map(|(name, value)| {
                (http::HeaderName::from_static(name), http::HeaderValue::from_static(value))
            });
            delay(&lines.collect(), SystemTime::UNIX_EPOCH).map(|delay| delay.as_secs())
        };
        let date = ("retry-after", "Thu, 01 Jan 1970 00:02:00 GMT");
        assert_eq!(seconds(&[("retry-after", "90")]), Some(90));
        assert_eq!(seconds(&[date]), Some(120));
        assert_eq!(seconds(&[date, ("date", "Thu, 01 Jan 1970 00:01:30 GMT")]), Some(30));
        assert_eq!(seconds(&[date, ("date", "Thu, 01 Jan 1970 00:03:00 GMT")]), None);
        assert_eq!(seconds(&[("retry-after", "99999999999999999999999")]), Some(86_400));
        for invalid in ["", "-1", "soon"] {
            assert_eq!(seconds(&[("retry-after", invalid)]), None, "{invalid}");
        }
    }

    #[test]
    fn wait_applies_to_one_type_and_url_until_it_ends() {
        let (waits, now) = (Waits::default(), Instant::now());
        let [order, cart] = ["order", "cart"].map(|name| name.parse().expect("a type"));
        let [url, other] = ["https://a/1", "https://a/2"].map(Uri::from_static);
        let end = now + Duration::from_secs(9);
        waits.start(&order, &url, end, "long");
        waits.start(&order, &url, now, "short");
        assert_eq!(waits.reason(&order, &url, now).as_deref(), Some("long"));
        assert_eq!(waits.reason(&order, &url, end), None);
        assert_eq!(
            (waits.reason(&cart, &url, now), waits.reason(&order, &other, now)),
            (None, None)
        );
    }
}
