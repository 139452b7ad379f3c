//! The interface through which the engine runs entities.

use stead_model::{Address, Command, Event, Outcome, Query, Rejection};

/// Runs entities: the sandbox in production, native code in simulation.
///
/// Calls return at once; none waits for I/O. An inner error text comes from the component
/// itself: its instance is still sound.
pub trait Guests {
    /// A loaded component. Cheap to clone.
    type Component: Clone;
    /// An instance of a component, which holds many entities.
    type Instance;
    /// A handle of an entity in its instance.
    type Entity;

    /// Creates an instance without entities.
    fn instantiate(&mut self, component: &Self::Component) -> Result<Self::Instance, GuestFault>;

    /// Creates an entity without events.
    fn create(
        &mut self,
        instance: &mut Self::Instance,
        address: &Address,
    ) -> Result<Self::Entity, GuestFault>;

    /// Creates an entity from a snapshot. The inner error says why the component can't
    /// read the snapshot.
    fn restore(
        &mut self,
        instance: &mut Self::Instance,
        address: &Address,
        snapshot: &[u8],
    ) -> Result<Result<Self::Entity, String>, GuestFault>;

    /// Applies recorded events. The inner error says why the component can't apply one of
    /// them; the entity must not be used afterwards.
    fn apply(
        &mut self,
        instance: &mut Self::Instance,
        entity: &mut Self::Entity,
        address: &Address,
        events: &[Event],
    ) -> Result<Result<(), String>, GuestFault>;

    /// Handles a command and applies its events.
    fn handle(
        &mut self,
        instance: &mut Self::Instance,
        entity: &mut Self::Entity,
        command: &Command,
    ) -> Result<Result<Outcome, Rejection>, GuestFault>;

    /// Answers a query.
    fn query(
        &mut self,
        instance: &mut Self::Instance,
        entity: &mut Self::Entity,
        query: &Query,
    ) -> Result<Result<Vec<u8>, Rejection>, GuestFault>;

    /// Returns a snapshot of the entity's state.
    fn snapshot(
        &mut self,
        instance: &mut Self::Instance,
        entity: &mut Self::Entity,
        address: &Address,
    ) -> Result<Vec<u8>, GuestFault>;

    /// Drops an entity.
    fn release(
        &mut self,
        instance: &mut Self::Instance,
        entity: Self::Entity,
    ) -> Result<(), GuestFault>;

    /// The linear memory of an instance, in bytes.
    fn memory_bytes(&self, instance: &Self::Instance) -> usize;

    /// Whether the node has little room for further instances or their memory. The partition then
    /// keeps to its share of the memory, and discards idle instances early.
    fn is_room_scarce(&self, _instance: &Self::Instance) -> bool {
        true
    }

    /// A monotonic clock in microseconds, which measures replays for the entity's status.
    /// No decision depends on it. It may stand still.
    fn clock_us(&self) -> u64 {
        0
    }
}

/// Why a guest call failed. Except after `OutputTooLarge`, the instance and all entities in
/// it must be discarded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum GuestFault {
    /// The code trapped: a panic, an exception or an invalid instruction.
    #[error("the entity's code trapped: {0}")]
    Trap(String),
    /// The call exceeded its time limit, in milliseconds.
    #[error("the entity's code ran for over {0} ms")]
    Deadline(u64),
    /// The code exceeded its memory limit.
    #[error("the entity's code exceeded its memory limit: {0}")]
    Memory(String),
    /// The code exceeded its stack.
    #[error("the entity's code ran out of stack")]
    Stack,
    /// The outcome, reply or snapshot is over a size limit. The instance is sound, but the
    /// entity may have changed its state without an event.
    #[error("the entity's code returned an invalid result: {0}")]
    OutputTooLarge(String),
    /// The host failed, not the guest: for example, no instance could be created.
    #[error("the host could not run the entity's code: {0}")]
    Host(String),
}

impl GuestFault {
    /// Whether the call reached a limit. That says nothing about the correctness of the code.
    pub(crate) fn is_limit(&self) -> bool {
        match self {
            Self::Deadline(_) | Self::Memory(_) | Self::Stack | Self::OutputTooLarge(_) => true,
            Self::Trap(_) | Self::Host(_) => false,
        }
    }
}
