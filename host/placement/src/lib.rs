//! Placement: plans which nodes hold each partition's replicas, and which node leads it.
//!
//! The metadata leader regularly passes a [`ClusterView`] to [`plan`] and gets a [`Plan`]: the
//! [`Target`], the next [`Step`]s towards it, and an explanation for each partition. The leaders
//! of the partitions carry out the steps. The result shows in the next view, so a step that
//! failed or got lost is planned again. The metadata partition has a rule of its own:
//! [`next_metadata_step`].
//!
//! The planner is pure: it has no clock, no randomness and no I/O, and the same input gives the
//! same plan.
//!
//! # Target
//!
//! The target starts from the current replicas and changes as little as possible. What happens
//! to a node's replicas depends on the node's [`Availability`].
//!
//! 1. Each partition has the configured number of replicas, or one on every node if there are
//!    fewer nodes. Two nodes hold two voters each: the partition stops when either node fails,
//!    but both disks hold every acknowledged write.
//! 2. No region, no machine and no zone has a majority of a partition's replicas, in this order, as far
//!    as the nodes allow. A replica is not replaced if that would give a region a majority.
//! 3. Each preferred region has a replica, as far as rule 2 allows.
//! 4. Missing replicas are placed by rendezvous hashing with a limit on each node's load.
//! 5. The number of replicas per node differs by at most one, as far as rules 2 and 3 allow. Replicas
//!    whose copy hasn't begun are moved first.
//! 6. Replicas are spread further over regions and zones, as far as the balance allows.
//!
//! The target changes only if the nodes' availability or domains, the preferred regions, or the number of
//! replicas change. So the steps always arrive at the target.
//!
//! # Leaders
//!
//! A partition is led from the most preferred region that has a voter able to lead. Within that limit,
//! nodes lead equally many partitions.
//!
//! # Safety
//!
//! - A partition gets no step while it has no leader, no quorum, or a change in progress.
//! - After a change, a majority of the voters is alive. The number of alive voters doesn't drop
//!   below its earlier value, unless the partition had too many replicas.
//! - While an unreachable voter may return, no alive voter is removed without a replacement.
//! - A leader is never removed: it transfers its leadership first.
//! - No change spreads the voters worse than they are before the move or in the target.

#![forbid(unsafe_code)]

mod assignment;
mod cluster;
mod domains;
mod leader_balance;
mod majorities;
mod metadata_group;
mod partition_plan;
mod partition_planner;
mod plan;
mod rendezvous;
mod settings;
mod step;
mod target;
mod view;
mod voter_change;
mod zones;

pub use cluster::Availability;
pub use metadata_group::next_metadata_step;
pub use partition_plan::{Blocker, PartitionPlan, PlanStatus, Reason, Replica, Role};
pub use plan::{Plan, plan};
pub use settings::{Replicas, ReplicasError, Settings};
pub use step::Step;
pub use target::Target;
pub use view::{Change, ClusterView, NodeState, NodeView, PartitionView, Progress};
