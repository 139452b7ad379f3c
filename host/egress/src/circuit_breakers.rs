//! Circuit breakers: a host that keeps failing gets few requests until it responds again.

use std::{
    collections::HashMap,
    time::{Duration, Instant},
};

use parking_lot::Mutex;

/// After so many failures in a row, the circuit opens.
const FAILURES_MAX: u32 = 5;
/// How long an open circuit lets no request pass. Then one request tests the host.
const OPEN_TIME: Duration = Duration::from_secs(5);
/// The most hosts with failures. Beyond it, hosts that may get a request are forgotten.
const HOSTS_MAX: usize = 4_096;

struct Breaker {
    failures: u32,
    /// When the next request may test the host.
    next_test: Instant,
    last_error: String,
}

/// The circuit breakers of all hosts.
#[derive(Default)]
pub struct CircuitBreakers(Mutex<HashMap<Box<str>, Breaker>>);

impl CircuitBreakers {
    /// Lets a request to a host pass, or returns the host's last error. The request that tests an open circuit passes once.
    pub fn try_pass(&self, host: &str, now: Instant) -> Result<(), String> {
        match self.0.lock().get_mut(host) {
            Some(breaker) if breaker.failures >= FAILURES_MAX => {
                if now < breaker.next_test {
                    return Err(breaker.last_error.clone());
                }
                breaker.next_test = now + OPEN_TIME;
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Records that a host has responded, or how it has failed.
    pub fn record(&self, host: &str, error: Option<&str>, now: Instant) {
        let mut hosts = self.0.lock();
        let Some(error) = error else {
            hosts.remove(host);
            return;
        };
        if hosts.len() >= HOSTS_MAX {
            hosts.retain(|_, breaker| breaker.failures >= FAILURES_MAX && breaker.next_test > now);
        }
        let next_test = now + OPEN_TIME;
        let breaker = hosts.entry(host.into()).or_insert(Breaker {
            failures: 0,
            next_test,
            last_error: String::new(),
        });
        breaker.failures = breaker.failures.saturating_add(1);
        breaker.next_test = next_test;
        error.clone_into(&mut breaker.last_error);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failing_host_gets_one_request_at_a_time() {
        let (breakers, now) = (CircuitBreakers::default(), Instant::now());
        for _ in 0..FAILURES_MAX {
            assert_eq!(breakers.try_pass("a", now), Ok(()));
            breakers.record("a", Some("status 503"), now);
        }
        assert_eq!(breakers.try_pass("a", now), Err("status 503".into()));
        assert_eq!(breakers.try_pass("b", now), Ok(()));
        let later = now + OPEN_TIME;
        assert!(breakers.try_pass("a", later).is_ok() && breakers.try_pass("a", later).is_err());
        breakers.record("a", None, later);
        assert_eq!(breakers.try_pass("a", later), Ok(()));
    }
}
