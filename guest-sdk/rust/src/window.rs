//! Tumbling and sliding windows over event time.
//!
//! [`Windows`] is a part of an entity's state, with one aggregate for each open window. The *watermark* is the latest
//! time that the entity has seen, minus the allowed lateness. A window closes when the watermark reaches its end.
//!
//! A command asks which windows a value closes, publishes their results, and records the value. `apply` then adds it.
//!
//! ```
//! use stead_sdk::window::{Windowing, Windows};
//!
//! const MINUTES: Windowing = Windowing::tumbling(60_000).allowed_lateness_ms(5_000);
//!
//! let mut counts = Windows::<u64>::default();
//! for at_ms in [1_000, 61_000, 59_000] {
//!     counts.add(MINUTES, at_ms, |count| *count += 1);
//! }
//! let closed: Vec<_> = counts.closed_by(MINUTES, 65_000).collect();
//! assert_eq!(closed, [(0..60_000, &2)]);
//! counts.advance(MINUTES, 65_000);
//! assert!(counts.is_late(MINUTES, 59_999));
//! ```

use std::{collections::BTreeMap, ops::Range};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The most windows that can be open at the same time.
pub const OPEN_WINDOWS_MAX: u64 = 10_000;

/// How times are assigned to windows. Windows start at the multiples of the slide, counted from 1970 in UTC.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Windowing {
    size_ms: u64,
    slide_ms: u64,
    lateness_ms: u64,
}

impl Windowing {
    /// Windows that follow each other. Each time is in one window.
    ///
    /// # Panics
    /// If the size is zero.
    #[must_use]
    pub const fn tumbling(size_ms: u64) -> Self {
        Self::sliding(size_ms, size_ms)
    }

    /// Windows that overlap: a window starts every `slide_ms`.
    ///
    /// # Panics
    /// If the slide is zero or longer than the size, or more than [`OPEN_WINDOWS_MAX`] windows overlap.
    #[must_use]
    pub const fn sliding(size_ms: u64, slide_ms: u64) -> Self {
        assert!(0 < slide_ms && slide_ms <= size_ms, "the slide must be from 1 ms to the size");
        Self { size_ms, slide_ms, lateness_ms: 0 }.allowed_lateness_ms(0)
    }

    /// Keeps windows open for `lateness_ms` after their end.
    ///
    /// # Panics
    /// If more than [`OPEN_WINDOWS_MAX`] windows could be open.
    #[must_use]
    pub const fn allowed_lateness_ms(self, lateness_ms: u64) -> Self {
        let open = self.size_ms.saturating_add(lateness_ms).div_ceil(self.slide_ms);
        assert!(open <= OPEN_WINDOWS_MAX, "too many windows would be open; use a longer slide");
        Self { lateness_ms, ..self }
    }

    fn window(self, start_ms: u64) -> Range<u64> {
        start_ms..start_ms.saturating_add(self.size_ms)
    }

    fn is_closed(self, start_ms: u64, latest_ms: u64) -> bool {
        self.window(start_ms).end <= latest_ms.saturating_sub(self.lateness_ms)
    }

    /// The starts of the open windows that contain a time.
    fn open_starts(self, at_ms: u64, latest_ms: u64) -> impl Iterator<Item = u64> {
        let last = at_ms - at_ms % self.slide_ms;
        std::iter::successors(Some(last), move |start| start.checked_sub(self.slide_ms)).take_while(
            move |start| at_ms - start < self.size_ms && !self.is_closed(*start, latest_ms),
        )
    }
}

/// The open windows of one key, each with an aggregate `A`. Pass the same [`Windowing`] to all methods.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Windows<A> {
    /// The aggregates, by the start of their window. A window without values is missing.
    open: BTreeMap<u64, A>,
    /// The latest time that was added, or advanced to.
    latest_ms: u64,
}

impl<A: Default> Windows<A> {
    /// Whether all windows that contain this time are closed.
    #[must_use]
    pub fn is_late(&self, windowing: Windowing, at_ms: u64) -> bool {
        windowing.open_starts(at_ms, self.latest_ms).next().is_none()
    }

    /// The open windows with their aggregates so far, oldest first.
    pub fn open(&self, windowing: Windowing) -> impl Iterator<Item = (Range<u64>, &A)> {
        self.open.iter().map(move |(start, aggregate)| (windowing.window(*start), aggregate))
    }

    /// The windows that [`Self::add`] or [`Self::advance`] would close at this time, with their final aggregates.
    pub fn closed_by(
        &self,
        windowing: Windowing,
        at_ms: u64,
    ) -> impl Iterator<Item = (Range<u64>, &A)> {
        self.open(windowing).take_while(move |(window, _)| windowing.is_closed(window.start, at_ms))
    }

    /// Advances to a time, and updates the aggregate of each open window that contains it.
    pub fn add(&mut self, windowing: Windowing, at_ms: u64, mut update: impl FnMut(&mut A)) {
        self.advance(windowing, at_ms);
        for start in windowing.open_starts(at_ms, self.latest_ms) {
            update(self.open.entry(start).or_default());
        }
    }

    /// Advances to a time without a value, and removes the windows that close. A timer can do this for an idle key.
    pub fn advance(&mut self, windowing: Windowing, at_ms: u64) {
        self.latest_ms = self.latest_ms.max(at_ms);
        while let Some(oldest) = self.open.first_entry()
            && windowing.is_closed(*oldest.key(), at_ms)
        {
            oldest.remove();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The result of each window by its definition: the times in it that came before it closed.
    fn expected(
        times: &[u64],
        size: u64,
        slide: u64,
        lateness: u64,
    ) -> Vec<(Range<u64>, Vec<u64>)> {
        let windows = (0..1_000).map(|nth| nth * slide..nth * slide + size).map(|window| {
            let while_open = times.iter().copied().take_while(|at| *at < window.end + lateness);
            let values: Vec<_> = while_open.filter(|at| window.contains(at)).collect();
            (window, values)
        });
        windows.filter(|(_, values)| !values.is_empty()).collect()
    }

    #[test]
    fn each_window_closes_once_with_its_timely_values() {
        let times: Vec<u64> = (0..300).map(|nth| nth * 2 + nth * nth * 7 % 41).collect();
        for (size, slide, lateness) in
            [(10, 10, 0), (10, 10, 15), (12, 4, 3), (10, 3, 0), (1, 1, 9)]
        {
            let windowing = Windowing::sliding(size, slide).allowed_lateness_ms(lateness);
            let (mut windows, mut closed, mut late) =
                (Windows::<Vec<u64>>::default(), Vec::new(), 0);
            for at in times.iter().copied().chain([u64::MAX - 100]) {
                closed.extend(
                    windows
                        .closed_by(windowing, at)
                        .map(|(window, values)| (window, values.clone())),
                );
                let (before, is_late) = (windows.clone(), windows.is_late(windowing, at));
                windows.add(windowing, at, |values| values.push(at));
                assert_eq!(is_late, windows == before);
                late += u32::from(is_late);
            }
            assert!(late > 0);
            assert_eq!(closed, expected(&times, size, slide, lateness), "{windowing:?}");
        }
    }
}
