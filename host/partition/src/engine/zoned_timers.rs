//! Timers with a time zone. The leader logs their due times, so that replicas need no database of zones.

use stead_model::{Command, FormatLevel, Item, Outcome, RequestId, Timer};

use super::{Engine, EngineContext};
use crate::{GuestFault, Guests, StoreReader};

impl<G: Guests, C> Engine<G, C> {
    /// The items that follow an outcome: the due time of the command's timer, and those of the timers that it sets.
    pub(super) fn zoned_due_times<S: StoreReader>(
        &self,
        command: &Command,
        outcome: &Outcome,
        cx: &EngineContext<'_, G, S, C>,
    ) -> Result<Vec<Item>, GuestFault> {
        let (address, mut items) = (&command.address, Vec::new());
        if let RequestId::Timer(timer) = &command.request_id {
            let schedule = cx.store.timer_schedule(address, &timer.name);
            let schedule = schedule.map_err(|fault| GuestFault::Host(fault.to_string()))?;
            if let Some(schedule) = schedule.filter(|schedule| schedule.zoned_cron().is_some()) {
                let (name, due) = (timer.name.clone(), schedule.next_due(timer.due, cx.now));
                items.push(Item::TimerDue { address: address.clone(), name, due });
            }
        }
        let effects = outcome.effects.iter().filter(|effect| effect.kind == Timer::SET);
        let timers = effects.filter_map(|effect| Timer::parse(&effect.body).ok());
        for timer in timers.filter(|timer| timer.zoned_cron().is_some()) {
            if self.level < FormatLevel::DELETIONS {
                return Err(GuestFault::Trap(format!(
                    "a timer with a time zone needs format level {}: upgrade all nodes",
                    FormatLevel::DELETIONS.0
                )));
            }
            let due = timer.first_due(cx.now);
            items.push(Item::TimerDue { address: address.clone(), name: timer.name, due });
        }
        Ok(items)
    }
}
