//! The address space that the linear memories of instances reserve.

use rustix::process::{Resource, getrlimit};
use serde::{Deserialize, Serialize};

/// The reservation of a memory in a process with limited address space. A memory that outgrows it
/// is copied to a larger one.
const SMALL_RESERVATION_BYTES: u64 = 16 << 20;
/// The smallest address space with room for the full reservations of 10,000 instances.
const FULL_ADDRESS_SPACE_BYTES_MIN: u64 = 1 << 46;
/// The mappings of an instance: the parts of its linear memory, and the guards around them.
const MAPPINGS_PER_INSTANCE: usize = 6;

/// How much address space each linear memory reserves.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MemoryReservation {
    /// The space for the memory itself.
    pub(crate) bytes: u64,
    /// The unmapped space before and after the memory.
    pub(crate) guard_bytes: u64,
}

impl MemoryReservation {
    /// With 4 GiB and large guards, the code needs no bounds checks and a memory never moves. There
    /// is address space for 32,000 memories, twice as many as the system's limit on mappings
    /// allows.
    const FULL: Self = Self { bytes: 4 << 30, guard_bytes: 32 << 20 };
    /// The code checks bounds. Calls to a small entity take as long as with [`Self::FULL`]
    /// (measured with `examples/guest_cost.rs`).
    const SMALL: Self = Self { bytes: SMALL_RESERVATION_BYTES, guard_bytes: 64 << 10 };

    /// The reservation in a process with this limit on its address space.
    pub(crate) fn within(address_space_bytes: Option<u64>) -> Self {
        if address_space_bytes.is_none() { Self::FULL } else { Self::SMALL }
    }
}

/// The limit on this process's address space, if `ulimit -v` or the kernel sets a low one.
pub(crate) fn address_space_bytes() -> Option<u64> {
    // Linux puts stacks near the end of the address space. Other systems don't.
    let on_stack = 0_u8;
    let stack_address = std::ptr::from_ref(&on_stack).addr() as u64;
    let kernel = small_address_space_bytes(stack_address).filter(|_| cfg!(target_os = "linux"));
    [getrlimit(Resource::As).current, kernel].into_iter().flatten().min()
}

/// The size of an address space that is too small for full reservations. Some kernels for ARM have 39 bits:
/// enough for 120 instances.
fn small_address_space_bytes(stack_address: u64) -> Option<u64> {
    stack_address.checked_next_power_of_two().filter(|bytes| *bytes < FULL_ADDRESS_SPACE_BYTES_MIN)
}

/// The limit on this process's memory mappings (`vm.max_map_count`), if the system has one.
pub(crate) fn mappings_max() -> Option<usize> {
    std::fs::read_to_string("/proc/sys/vm/max_map_count").ok()?.trim().parse().ok()
}

/// How many instances a process can have: a quarter of its address space is for their reservations.
/// The host needs the rest, and some mappings, because a host that can't allocate memory aborts.
pub(crate) fn instances_max(
    address_space_bytes: Option<u64>,
    mappings_max: Option<usize>,
) -> usize {
    let by_space = address_space_bytes.map(|bytes| bytes / 4 / SMALL_RESERVATION_BYTES);
    let by_space = by_space.and_then(|max| usize::try_from(max).ok());
    let by_mappings = mappings_max.map(|max| (max - max / 16) / MAPPINGS_PER_INSTANCE);
    [by_space, by_mappings].into_iter().flatten().min().unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_mappings_allow_few_instances() {
        assert!(instances_max(None, Some(65_530)) >= 10_000, "Linux's default is enough");
        assert_eq!(instances_max(None, Some(6_400)), 1_000);
        assert_eq!(instances_max(Some(4 << 30), Some(6_400)), 64);
    }

    #[test]
    fn kernel_with_39_address_bits_gets_small_reservations() {
        let reservation = |stack| MemoryReservation::within(small_address_space_bytes(stack));
        assert_eq!(reservation(0x7f_e000_0000), MemoryReservation::SMALL);
        assert_eq!(reservation(0x7ffc_0000_0000), MemoryReservation::FULL);
    }
}
