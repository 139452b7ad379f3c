//! What an operator does with a pair: switchovers, forced promotions, and the rebuilding of fenced nodes.

use std::sync::Arc;

use stead_api::{ClusterRole, StandbyError};
use stead_model::{ClusterId, Random};
use tokio::sync::oneshot::{self, error::TryRecvError};

use crate::{
    faults::Fault,
    layout::MachineId,
    pair::{PendingChange, RoleChange},
    properties::Observation,
    world::World,
};

impl World {
    /// Whether the operator may send a command. After a forced promotion, the old primary is rebuilt first.
    pub fn may_change_roles(&self, change: RoleChange) -> bool {
        self.pair.pending.is_none()
            && !self.properties.is_forked()
            && match self.pair.interrupted {
                None => true,
                Some(RoleChange::Switchover) => change == RoleChange::Switchover,
                // Forcing a second promoter would split the standby itself, so the operator first sees all its nodes.
                Some(RoleChange::Forced) => {
                    change == RoleChange::Forced
                        && self.standby_machines().all(|at| self.has_joined(at))
                }
            }
    }

    /// Sends a command to a node of the standby, if the operator may.
    pub fn change_roles(&mut self, change: RoleChange, random: &mut Random) {
        let machines: Vec<MachineId> =
            self.standby_machines().filter(|at| self.has_joined(*at)).collect();
        let Some(machine) = random.choose(&machines).copied() else { return };
        let running = self.machines.get(machine).and_then(|state| state.running.as_ref());
        let Some(running) = running.filter(|_| self.may_change_roles(change)) else { return };
        self.trace.note(format_args!("operator: {change:?} on m{machine}"));
        let (node, (sender, answer)) = (Arc::clone(&running.node), oneshot::channel());
        running.spawn(async move {
            let result = match change {
                RoleChange::Switchover => node.core.standby.switch_over().await,
                RoleChange::Forced => node.core.standby.promote(false).await,
            };
            let lost_after = result.as_ref().ok().and_then(|promotion| promotion.lost_after);
            let _ = sender.send((result, lost_after.map(|time| node.clock.run_ms_at(time))));
        });
        self.pair.pending = Some(PendingChange { change, answer, primary: self.pair.primary });
        self.properties.observe(machine, &Observation::PromotionRequested { machine });
    }

    /// Takes the answer to the operator's command, if it has arrived.
    pub fn poll_role_change(&mut self) {
        let Some(pending) = &mut self.pair.pending else { return };
        let answer = match pending.answer.try_recv() {
            Err(TryRecvError::Empty) => return,
            Err(TryRecvError::Closed) => None,
            Ok(answer) => Some(answer),
        };
        let (change, is_promoted) = (pending.change, pending.primary != self.pair.primary);
        self.pair.pending = None;
        self.trace.note(format_args!("operator: {change:?}: {answer:?}"));
        match answer {
            Some((Ok(_), _)) if !is_promoted => {
                self.properties.fail("promotions do what they report", format!("{answer:?}"));
            }
            Some((Ok(_), lost_after)) if change == RoleChange::Forced => {
                self.check_loss(lost_after)
            }
            Some((Ok(_) | Err(StandbyError::Refused(_)), _)) => {}
            Some((Err(StandbyError::Incomplete(_)), _)) | None => {
                if change == RoleChange::Switchover {
                    self.faults.count(Fault::InterruptedSwitchover);
                }
                self.pair.interrupted = (!is_promoted).then_some(change);
            }
        }
    }

    fn check_loss(&mut self, lost_after: Option<u64>) {
        // After a restart, only the wall clock knows the age of a cut.
        let machines = self.primary_machines();
        let has_restarted = machines.iter().any(|machine| machine.starts > 1);
        if has_restarted && machines.iter().any(|machine| machine.clock.has_jumped()) {
            return;
        }
        if let Some(at) =
            self.pair.first_loss_at.filter(|at| lost_after.is_none_or(|after| *at < after))
        {
            let violation =
                format!("a command of {at} is lost; reported are those after {lost_after:?}");
            self.properties.fail("a promotion loses no more than it reports", violation);
        }
    }

    /// Whether all nodes run, and know which cluster is the primary.
    pub fn have_roles_settled(&self) -> bool {
        let is_settled = |machine: MachineId| match self.role(machine) {
            Some(ClusterRole::Primary) => self.primary_range().contains(&machine),
            Some(ClusterRole::Standby) => {
                !self.primary_range().contains(&machine) && !self.properties.is_abandoned(machine)
            }
            Some(ClusterRole::Fenced) => self.properties.is_abandoned(machine),
            Some(ClusterRole::Sealed) | None => false,
        };
        self.pair.pending.is_none()
            && (0..self.machines.len()).all(|at| self.has_joined(at) && is_settled(at))
    }

    /// Empties the disks of the fenced nodes, and makes the old primary a new standby.
    pub fn rebuild_standby(&mut self, random: &mut Random) {
        self.trace.note(format_args!("operator: the old primary becomes a new standby"));
        let old = self.standby_machines();
        // A node that was ahead of its promoted cluster is fenced, too.
        let mut emptied: Vec<MachineId> = (0..self.machines.len()).collect();
        emptied.retain(|at| old.contains(at) || self.role(*at) == Some(ClusterRole::Fenced));
        for machine in &emptied {
            self.crash(*machine, None);
            self.empty_disk(*machine);
        }
        self.properties.forget_abandoned();
        self.detector.forget_nodes_on(&old);
        let cluster = ClusterId(random.next_u64().into());
        self.machines
            .iter_mut()
            .take(old.end)
            .skip(old.start)
            .for_each(|state| state.cluster = cluster);
        self.create_standby();
        emptied.into_iter().for_each(|machine| self.start(machine));
    }

    /// Lets the first machine of the standby create it at its start.
    pub fn create_standby(&mut self) {
        let creator = self.standby_machines().start;
        if let Some(state) = self.machines.get_mut(creator) {
            state.creates_standby = true;
        }
    }
}
