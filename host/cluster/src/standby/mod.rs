//! A pair of clusters, in which a standby follows a primary. `docs/internals/standby.md` explains the protocol.

mod dispatch;
mod follower;
mod gate;
mod history_check;
mod log_copy;
mod meetings;
pub(crate) mod messages;
mod promotion;
mod role;
mod role_change;
mod seal;
mod source;
mod state;
mod storage;
mod store_copy;

pub use self::{
    gate::{FollowedPosition, Gate},
    messages::Failure as StandbyFailure,
    state::{Standby, StandbyOptions},
    storage::{RoleStorage, RoleStorageError, cluster_mode},
};
pub(crate) use self::{state::StandbyParts, storage::RoleFile};
