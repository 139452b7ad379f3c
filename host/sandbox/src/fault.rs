//! Faults: why a guest call did not return a result.

/// A guest call failed.
///
/// Most faults break the instance ([`crate::Instance::is_broken`]): later calls fail at once, and
/// the instance must be dropped together with all its entities.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SandboxFault {
    /// The guest trapped: by a panic, an exception, an invalid instruction, or a host function that
    /// isn't allowed in this phase.
    #[error("the entity's code trapped: {0}")]
    Trap(String),
    /// The call exceeded its deadline, given in milliseconds.
    #[error("the entity's code ran for more than {0} ms")]
    Deadline(u64),
    /// The guest needed more memory than its limits allow.
    #[error("the entity's code exceeded its memory limit: {0}")]
    Memory(String),
    /// The guest's stack overflowed.
    #[error("the entity's code exceeded its stack limit")]
    Stack,
    /// The result exceeds a limit, or has an event or effect that the component doesn't describe.
    /// The instance stays usable. The entity must be released, because its state may include the
    /// invalid events.
    #[error("the entity's code returned an invalid result: {0}")]
    InvalidOutput(String),
    /// The host couldn't run the call, or the caller misused the instance.
    #[error("the host could not run the entity's code: {0}")]
    Host(String),
}

/// The error by which a host function traps the guest. The text addresses the component's author.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Refusal(pub(crate) String);

impl Refusal {
    pub(crate) fn trap(text: impl Into<String>) -> wasmtime::Error {
        wasmtime::Error::new(Self(text.into()))
    }
}

/// The error by which a host function ends a call although the guest has done nothing wrong.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct HostFailure(pub(crate) String);

/// Whether the operating system refused something, such as memory or address space.
pub(crate) fn is_system_error(error: &wasmtime::Error) -> bool {
    error.chain().any(|cause| cause.is::<std::io::Error>() || cause.is::<rustix::io::Errno>())
}
