//! The simulation's checks: responses against the committed history, and the engine's
//! internal counts.

use std::collections::BTreeMap;

use stead_model::{Address, RequestId, TimestampMs};

use super::{
    super::{
        harness::{address, deployment},
        native_guests::Code,
    },
    MANIFESTS, Pending, SentCommand, Simulation,
};
use crate::{
    Response,
    engine::{entities::Activation, instances::InstanceId},
};

impl Simulation {
    pub(super) fn check_nothing_pending(&mut self) {
        self.check_responses();
        let queued = self.harness.engine.counters(&self.harness.guests).queued;
        assert_eq!(self.harness.engine.batches.remembered(), 0, "the store has all replies");
        if queued > 0 || !self.pending.is_empty() {
            let pending = self.pending.len();
            let violation = format!("{queued} requests queued and {pending} pending when settled");
            self.violations.push(violation);
        }
    }

    pub(super) fn check_counts(&mut self) {
        let engine = &mut self.harness.engine;
        let (mut active, mut queued) = (0, 0);
        for (_, entity) in engine.entities.iter_mut() {
            active += usize::from(entity.activation.is_active());
            queued += entity.mailbox_len();
        }
        assert_eq!((engine.active, engine.queued), (active, queued));
        self.check_instances();
        let engine = &self.harness.engine;
        assert!(queued <= engine.config.queued_max);
        let held_max = engine.config.held_responses_max + engine.config.batch_items_max;
        assert!(engine.batches.held_responses() <= held_max);
    }

    /// Each instance, and each handle in it, must belong to an entity.
    fn check_instances(&mut self) {
        let engine = &mut self.harness.engine;
        let mut handles: BTreeMap<InstanceId, usize> = BTreeMap::new();
        for (_, entity) in engine.entities.iter_mut() {
            match &entity.activation {
                Activation::Active { instance, .. } => *handles.entry(*instance).or_default() += 1,
                Activation::Replaying(replay) => *handles.entry(replay.instance).or_default() += 1,
                Activation::Inactive
                | Activation::Empty
                | Activation::Queued
                | Activation::Failed(_) => {}
            }
        }
        let checks = engine.snapshot_check.iter().chain(&engine.rebuilds.running);
        let scratch: Vec<_> =
            checks.filter_map(|check| Some(check.scratch.as_ref()?.instance)).collect();
        for (id, instance, is_owned) in engine.instances.all() {
            let expected = handles.get(&id).copied().unwrap_or_default();
            if !scratch.contains(&id) {
                assert_eq!(instance.entity_count(), expected, "handles in {id:?}");
                assert!(!is_owned || expected == 1, "{id:?} has no owner any more");
            }
        }
    }

    pub(super) fn check_responses(&mut self) {
        let new = self.harness.responses[self.checked..].to_vec();
        self.checked = self.harness.responses.len();
        for (caller, response) in new {
            let Some(pending) = self.pending.remove(&caller) else {
                self.violations.push(format!("{caller:?} got a second response: {response:?}"));
                continue;
            };
            if let Err(violation) = self.check_response(&pending, &response) {
                self.violations.push(violation);
            }
        }
    }

    fn check_response(&self, pending: &Pending, response: &Response) -> Result<(), String> {
        let history = &self.history;
        match (pending, response) {
            (Pending::Command { address, request_id, since }, response) => {
                self.check_command(address, request_id, *since, response)
            }
            (Pending::Query { address, since }, Response::QueryReply(body)) => {
                if history.had_state(address, body, *since) {
                    return Ok(());
                }
                let body = String::from_utf8_lossy(body);
                Err(format!("a query of {address} showed {body:?}, which is not committed"))
            }
            (Pending::Snapshot { address }, Response::SnapshotStored(sequence)) => {
                if history.has_snapshot(address, sequence.get()) {
                    return Ok(());
                }
                Err(format!("{address}: the snapshot at {sequence} is not committed"))
            }
            (_, _) => Ok(()),
        }
    }

    fn check_command(
        &self,
        address: &Address,
        request_id: &RequestId,
        since: usize,
        response: &Response,
    ) -> Result<(), String> {
        let recorded = self.history.reply(address, request_id);
        match (response, recorded) {
            (Response::Reply { body, sequence, .. }, Some((reply, at))) => {
                if (body, sequence.get()) == (reply, *at) {
                    return Ok(());
                }
                Err(format!("{address} {request_id}: the reply is {body:?}, not {reply:?}"))
            }
            // A command that changed nothing is not recorded. Its reply must show committed
            // state.
            (Response::Reply { body, .. }, None)
                if matches!(request_id, RequestId::Generated(_))
                    && self.history.had_state(address, body, since) =>
            {
                Ok(())
            }
            (Response::Reply { .. }, None) => {
                Err(format!("{address} {request_id}: {response:?} is not recorded"))
            }
            (
                Response::DiskFull(_) | Response::Rejected(_) | Response::RequestIdReused,
                Some(_),
            ) => Err(format!("{address} {request_id}: {response:?}, but it is recorded")),
            (_, _) => Ok(()),
        }
    }

    /// Ends all faults. Then every command must succeed, and every state must be right.
    pub(super) fn finish(&mut self) {
        *self.harness.store.is_damaged.borrow_mut() = false;
        self.harness.guests.calls.borrow_mut().no_instances = false;
        let code = Code { formats: vec![0, 1, 2], ..Code::default() };
        self.harness.deploy(deployment(self.version + 1, code, MANIFESTS[0]));
        self.harness.now = self.harness.now.plus_ms(1_000);
        self.settle();
        self.check_nothing_pending();
        for command in std::mem::take(&mut self.sent) {
            self.check_retry(&command);
        }
        self.check_nothing_pending();
        self.check_states();
        self.check_eviction();
    }

    fn check_retry(&mut self, command: &SentCommand) {
        let SentCommand { request_id, entity, name, .. } = command;
        if matches!(*name, "trap" | "refuse" | "no") {
            if self.history.reply(&address(entity), request_id).is_some() {
                self.violations.push(format!("{name} under {request_id} was recorded"));
            }
            return;
        }
        let caller = self.send(command, false);
        self.settle();
        self.check_responses();
        if !matches!(self.harness.response(caller), Some(Response::Reply { .. })) {
            let response = self.harness.response(caller);
            self.violations.push(format!("{name} under {request_id} ends with {response:?}"));
        }
    }

    /// Compares all states with the history: first as they are in memory, then replayed.
    fn check_states(&mut self) {
        for _ in 0..2 {
            for address in self.history.addresses().cloned().collect::<Vec<_>>() {
                let (state, last) = self.history.state(&address);
                let caller = self.harness.query(address.id.as_str());
                self.settle();
                match self.harness.response(caller) {
                    Some(Response::QueryReply(body)) if body == state.as_bytes() => {}
                    other => self.violations.push(format!("{address}: {other:?}, not {state}")),
                }
                let stored = self.harness.store.get(&address).last;
                if stored != last {
                    self.violations.push(format!("{address}: {stored} events, not {last}"));
                }
            }
            self.checked = self.harness.responses.len();
            self.harness.restart();
        }
    }

    /// Idle entities must be evicted, and leave nothing behind.
    fn check_eviction(&mut self) {
        self.harness.now = TimestampMs(self.harness.now.get() + 100_000);
        self.settle();
        let engine = &mut self.harness.engine;
        assert_eq!(engine.entities.iter_mut().count(), 0);
        assert!(engine.is_idle());
        let instances = self.harness.guests.calls().instances;
        if instances > 1 {
            self.violations.push(format!("{instances} instances are left without entities"));
        }
    }
}
