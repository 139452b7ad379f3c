//! Decides when the open batch is appended to the log.

use stead_model::TimestampMs;

use super::{Engine, EngineContext};
use crate::{Action, Guests};

/// The bytes in flight at which paced appends pause, as a multiple of the size of a batch.
const PACED_BATCH_SIZES_MAX: usize = 4;

impl<G: Guests, C> Engine<G, C> {
    /// Appends the open batch, unless too many are in flight or the last append was too recent.
    pub(crate) fn append_open_batch<S>(&mut self, cx: &mut EngineContext<'_, G, S, C>) {
        if !self.pacer.may_start(self.batches.in_flight(), cx.now) || self.exceeds_paced_bytes() {
            return;
        }
        let closes_empty_batch = std::mem::take(&mut self.appends_empty_batch);
        if let Some((batch, items)) = self.batches.close(closes_empty_batch) {
            self.pacer.record_start(cx.now);
            cx.actions.push(Action::Append { term: self.term, batch, appended_at: cx.now, items });
        }
    }

    /// When the open batch is appended even if no other batch is committed before.
    pub(crate) fn next_append(&self) -> Option<TimestampMs> {
        let at = self.pacer.next_start(self.batches.in_flight())?;
        let has_batch = self.batches.open_items() > 0 || self.appends_empty_batch;
        (has_batch && !self.exceeds_paced_bytes()).then_some(at)
    }

    fn exceeds_paced_bytes(&self) -> bool {
        let bytes_max = self.config.batch_bytes_max.saturating_mul(PACED_BATCH_SIZES_MAX);
        self.batches.in_flight() >= self.config.in_flight_max
            && self.batches.in_flight_bytes() >= bytes_max
    }
}
