//! A local read shows a committed state. That state has each command that was acknowledged longer ago than the
//! reported staleness, and the write that the caller has named. The staleness is within the caller's bound.

use std::{collections::BTreeMap, time::Duration};

use stead_model::{Address, Item, OutcomeItem, RequestId};

use super::{Observation, Property};
use crate::{clients::LocalRead, test_entity::State};

/// The committed outcomes of an entity, numbered from 1.
#[derive(Default)]
struct History {
    state: State,
    count: usize,
    /// The last outcome after which the entity had each state.
    states: BTreeMap<String, usize>,
    outcomes: BTreeMap<RequestId, usize>,
    /// When outcomes were acknowledged.
    acknowledged: Vec<(u64, usize)>,
}

impl History {
    fn commit(&mut self, outcome: &OutcomeItem) {
        outcome.events.iter().for_each(|event| self.state.apply(event));
        if outcome.lifecycle.is_deleted() {
            self.state = State::default();
        }
        self.count += 1;
        self.states.insert(self.state.to_text(), self.count);
        self.outcomes.insert(outcome.request_id.clone(), self.count);
    }

    fn check(
        &self,
        read: &LocalRead,
        sent_at: u64,
        state: &str,
        staleness: Option<Duration>,
    ) -> Result<(), String> {
        let initial = (state == State::default().to_text()).then_some(0);
        let shown = self.states.get(state).copied().or(initial).ok_or("it is not committed")?;
        let bound = read.freshness.staleness_max;
        if bound.is_some_and(|bound| staleness.is_none_or(|staleness| staleness > bound)) {
            return Err(format!("the bound is {bound:?}"));
        }
        // A forced promotion may have lost the write.
        let written = read.written.as_ref().and_then(|id| self.outcomes.get(id));
        if let Some(written) = written.filter(|written| shown < **written) {
            return Err(format!("that is outcome {shown}, and the caller has written {written}"));
        }
        let Some(staleness) = staleness else { return Ok(()) };
        let is_missed = |(at, outcome): &&(u64, usize)| {
            *outcome > shown && Duration::from_millis(sent_at.saturating_sub(*at)) > staleness
        };
        match self.acknowledged.iter().find(is_missed) {
            Some((at, missed)) => {
                Err(format!("that is outcome {shown}, and {missed} was acknowledged at {at}"))
            }
            None => Ok(()),
        }
    }
}

#[derive(Default)]
pub(super) struct LocalReads {
    histories: BTreeMap<Address, History>,
}

impl Property for LocalReads {
    fn name(&self) -> &'static str {
        "local reads are as fresh as they claim"
    }

    fn check(&mut self, observation: &Observation<'_>) -> Result<(), String> {
        match observation {
            Observation::Committed { entry } => {
                for (outcome, _) in Item::outcomes(&entry.items) {
                    self.histories.entry(outcome.address.clone()).or_default().commit(outcome);
                }
                Ok(())
            }
            Observation::Acknowledged { operation, at, .. } => {
                let history = self.histories.entry(operation.address.clone()).or_default();
                let outcome = operation.request_id.as_ref().and_then(|id| history.outcomes.get(id));
                history.acknowledged.extend(outcome.map(|outcome| (*at, *outcome)));
                Ok(())
            }
            Observation::ReadLocally { operation, sent_at, state, staleness } => {
                let Some(read) = &operation.local_read else { return Ok(()) };
                let history = self.histories.entry(operation.address.clone()).or_default();
                history.check(read, *sent_at, state, *staleness).map_err(|problem| {
                    format!(
                        "{operation:?}, sent at {sent_at}, returned {state:?} with staleness \
                         {staleness:?}; {problem}"
                    )
                })
            }
            _ => Ok(()),
        }
    }
}
