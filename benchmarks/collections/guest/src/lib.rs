//! The entity of the benchmark of collections: a counter that can also read a collection.

use stead_sdk::prelude::*;

/// A prime. Steps of this size visit all keys, and successive keys are far apart in memory.
const KEY_STEP: u64 = 611_953;

/// The sum of the increments.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
pub struct Counter {
    value: u64,
}

/// The events of a counter.
#[derive(Event)]
pub enum CounterEvent {
    /// The number was counted up.
    Incremented { by: u64 },
}

#[stead_sdk::entity]
impl Counter {
    /// Records an event, and replies with the sum.
    #[command]
    fn increment(&self, ctx: &mut Context<Self>, by: u64) -> After<Self, u64> {
        ctx.record(CounterEvent::Incremented { by });
        ctx.after(|counter| counter.value)
    }

    /// Reads `reads` of the `keys` keys of a collection, and returns how many of them exist.
    #[query]
    fn read(
        &self,
        ctx: &QueryContext,
        collection: String,
        keys: u64,
        first: u64,
        reads: u64,
    ) -> usize {
        let collection = ctx.collection(&collection);
        let numbers = (0..reads).map(|nth| (first + nth * KEY_STEP) % keys);
        numbers.filter_map(|number| collection.get::<i64>(format_args!("k{number}"))).count()
    }

    fn apply(&mut self, event: CounterEvent) {
        let CounterEvent::Incremented { by } = event;
        self.value += by;
    }
}

stead_sdk::export!(Counter);
