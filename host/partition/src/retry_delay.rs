//! How long a partition waits before it sends a failed command again.

use stead_model::Backoff;

/// The delay after the first failure.
pub const RETRY_DELAY_MIN_MS: u64 = 100;
/// The longest delay.
pub const RETRY_DELAY_MAX_MS: u64 = 30_000;

/// The delay after some failures. It doubles with each, up to the maximum.
pub fn retry_delay_ms(failures: u32) -> u64 {
    let backoff = Backoff::from_millis(RETRY_DELAY_MIN_MS, RETRY_DELAY_MAX_MS);
    u64::try_from(backoff.delay(failures.saturating_sub(1)).as_millis()).unwrap_or(u64::MAX)
}

/// Adds up to half of a delay, so that requests that failed together aren't repeated together.
pub fn with_jitter(delay_ms: u64, number: u64) -> u64 {
    // Fibonacci hashing spreads consecutive numbers.
    let spread = number.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 32;
    delay_ms + spread % (delay_ms / 2 + 1)
}
