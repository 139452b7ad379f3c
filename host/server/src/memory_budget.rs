//! How a node divides its memory among its parts and its child processes.
//!
//! `docs/operating/memory.md` shows the result for some machines.

use stead_cluster::ViewOptions;
use stead_config::{ByteSize, NodeConfig};
use stead_terminal::CliError;

const MIB: u64 = 1 << 20;
/// The least memory into which the default limits fit.
const NODE_BYTES_MIN: u64 = 256 * MIB;
/// What the node keeps for an active entity, outside of the entity's instance.
const ACTIVE_ENTITY_BYTES: u64 = 512;
const ACTIVE_ENTITIES_MAX: u64 = 1_000_000;
/// A pool has at most one thread for each such part of the memory. Each thread has a stack and a heap of
/// its own, and a small container may see a hundred cores.
const BYTES_PER_THREAD: u64 = 128 * MIB;
const THREADS_MIN: u64 = 4;

/// The limits on the memory of the node's parts, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MemoryBudget {
    /// The memory of the node with its child processes.
    pub total: u64,
    pub store_caches: u64,
    pub request_heads: u64,
    pub bodies: u64,
    pub views: u64,
    pub guests: u64,
    /// The limit of the collections. Beyond `collections_reserved`, they borrow what the other parts don't use.
    pub collections: u64,
    collections_reserved: u64,
    /// The limit of the compiler. Beyond `compiler_reserved`, it borrows what the other parts don't use.
    pub compiler: u64,
    compiler_reserved: u64,
    /// For everything without a setting: threads, the journal's buffers, machine code, queues.
    reserve: u64,
}

impl MemoryBudget {
    /// Derives the limits that aren't set from the memory that the node may use.
    pub fn new(config: &NodeConfig, total: u64) -> Self {
        let section = &config.memory;
        let set_or = |set: ByteSize, default: u64| if set == ByteSize(0) { default } else { set.0 };
        let bodies = (total / 16).min(512 * MIB).max(config.requests.body_size_max.0 * 2);
        let views = (total / 8).max(ViewOptions::MEMORY_BYTES_MIN);
        let compiler = (total / 4).min(4_096 * MIB);
        let others = Self {
            total,
            store_caches: set_or(section.store_caches, (total / 16).min(256 * MIB)),
            request_heads: set_or(section.request_heads_max, total / 16),
            bodies: set_or(config.ingress.bodies_size_max, bodies),
            views: set_or(section.views_max, views).min(ViewOptions::MEMORY_BYTES_MAX),
            guests: 0,
            collections: set_or(section.collections_max, total / 8),
            // Most nodes have few or no collections.
            collections_reserved: section.collections_max.0,
            compiler: set_or(section.compiler_max, compiler.max((total / 2).min(1_024 * MIB))),
            compiler_reserved: set_or(section.compiler_max, compiler).min(compiler),
            reserve: (total / 8).max(64 * MIB),
        };
        // The kernel's page cache needs room, too. And even the smallest node must run some entities.
        let guests = total.saturating_sub(others.sum()).clamp(total / 8, total / 2);
        Self { guests: set_or(section.guests_max, guests), ..others }
    }

    /// Logs the limits, and warns if the node can't afford them.
    pub fn log(&self) {
        match self.warning() {
            Some(warning) => tracing::warn!("{warning}"),
            None => {
                tracing::info!("the node has {} of memory: {}", rounded(self.total), self.limits())
            }
        }
    }

    /// Says so if the limits add up to more than the node's memory.
    pub fn warning(&self) -> Option<String> {
        (self.sum() > self.total).then(|| {
            format!(
                "the node has {} of memory, but may need {} under load, and would then be killed; \
                 give it more (memory.total, memory.nodes), or lower a limit: {}",
                rounded(self.total),
                rounded(self.sum()),
                self.limits()
            )
        })
    }

    fn limits(&self) -> String {
        format!(
            "memory.guests-max={}, memory.compiler-max={}, memory.views-max={}, memory.collections-max={}, \
             memory.store-caches={}, memory.request-heads-max={}, ingress.bodies-size-max={}",
            rounded(self.guests),
            rounded(self.compiler),
            rounded(self.views),
            rounded(self.collections),
            rounded(self.store_caches),
            rounded(self.request_heads),
            rounded(self.bodies),
        )
    }

    /// The most memory of the node's process and the compiler together. The rest is for query processes,
    /// and for what the compiler allocates between two measurements.
    pub fn host_and_compiler(&self) -> u64 {
        self.total.saturating_sub(self.views.min(self.total / 4) + self.total / 16)
    }

    /// The size of each of the journal's buffers, if its usual size doesn't fit into the reserve.
    pub fn journal_buffer(&self) -> u64 {
        self.reserve / 8
    }

    /// The most entities in memory. They take up to half of the reserve.
    pub fn active_entities_max(&self) -> u64 {
        (self.reserve / 2 / ACTIVE_ENTITY_BYTES).min(ACTIVE_ENTITIES_MAX)
    }

    /// The size of a pool with one thread for each of these cores.
    pub fn threads(&self, cores: usize) -> usize {
        let max = (self.total / BYTES_PER_THREAD).max(THREADS_MIN);
        cores.min(usize::try_from(max).unwrap_or(usize::MAX))
    }

    fn sum(&self) -> u64 {
        let Self { store_caches, request_heads, bodies, views, guests, .. } = *self;
        [store_caches, request_heads, bodies, views, guests, self.compiler_reserved, self.reserve]
            .into_iter()
            .fold(self.collections_reserved, u64::saturating_add)
    }
}

/// Fails if `memory.total` leaves too little for each node. Without that setting, a node starts with
/// whatever the machine has, and warns.
pub fn check_total(config: &NodeConfig) -> Result<(), CliError> {
    let (total, nodes) = (config.memory.total, config.memory.nodes);
    let total_min = ByteSize(NODE_BYTES_MIN * u64::from(nodes));
    if total == ByteSize(0) || total >= total_min {
        return Ok(());
    }
    Err(CliError::usage(format!(
        "memory.total={total} is too little for {nodes} nodes: each needs {}",
        ByteSize(NODE_BYTES_MIN)
    ))
    .hint(format!("set memory.total to {total_min} or more, or run fewer nodes (memory.nodes)")))
}

/// A size for messages: whole MiB, unless it is small.
fn rounded(bytes: u64) -> ByteSize {
    ByteSize(if bytes < 16 * MIB { bytes } else { bytes / MIB * MIB })
}

#[cfg(test)]
mod tests {
    use super::*;
    use stead_config::Settings;

    fn defaults() -> NodeConfig {
        NodeConfig::from_settings(&Settings::defaults())
    }

    fn limits_mib(config: &NodeConfig, total_mib: u64) -> [u64; 6] {
        let MemoryBudget { guests, compiler, views, store_caches, request_heads, bodies, .. } =
            MemoryBudget::new(config, total_mib * MIB);
        [guests, compiler, views, store_caches, request_heads, bodies].map(|bytes| bytes / MIB)
    }

    #[test]
    fn limits_follow_from_the_nodes_memory() {
        assert_eq!(limits_mib(&defaults(), 512), [160, 256, 64, 32, 32, 32]);
        assert_eq!(limits_mib(&defaults(), 3_072), [960, 1_024, 384, 192, 192, 192]);
        assert_eq!(limits_mib(&defaults(), 65_536), [32_768, 4_096, 1_472, 256, 4_096, 512]);
    }

    #[test]
    fn derived_limits_fit_into_the_nodes_memory() {
        for total in (256..70_000).step_by(7).map(|mib| mib * MIB) {
            let budget = MemoryBudget::new(&defaults(), total);
            assert!(budget.sum() <= total, "{budget:?}");
            assert!(budget.compiler + budget.reserve <= budget.host_and_compiler(), "{budget:?}");
        }
    }

    #[test]
    fn set_limits_apply_and_guests_get_the_rest() {
        let mut config = defaults();
        config.memory.compiler_max = ByteSize::mib(200);
        config.memory.views_max = ByteSize::mib(100);
        config.memory.store_caches = ByteSize::mib(500);
        config.memory.request_heads_max = ByteSize::mib(300);
        config.ingress.bodies_size_max = ByteSize::mib(400);
        assert_eq!(limits_mib(&config, 2_048), [292, 200, 100, 500, 300, 400]);
        config.memory.guests_max = ByteSize::mib(900);
        assert_eq!(limits_mib(&config, 2_048), [900, 200, 100, 500, 300, 400]);
    }

    #[test]
    fn collections_take_from_guests_only_if_their_limit_is_set() {
        let mut config = defaults();
        let limits = |config: &NodeConfig| {
            let budget = MemoryBudget::new(config, 512 * MIB);
            (budget.collections / MIB, budget.guests / MIB)
        };
        assert_eq!(limits(&config), (64, 160));
        config.memory.collections_max = ByteSize::mib(80);
        assert_eq!(limits(&config), (80, 80));
    }

    #[test]
    fn total_is_checked_for_each_node() {
        let mut config = defaults();
        config.memory.nodes = 3;
        assert!(check_total(&config).is_ok(), "nothing is set");
        config.memory.total = ByteSize::mib(768);
        assert!(check_total(&config).is_ok());
        config.memory.total = ByteSize::mib(767);
        let error = check_total(&config).expect_err("too little");
        assert!(error.message.contains("memory.total=767MiB"), "{error:?}");
    }

    #[test]
    fn tiny_limit_is_not_shown_as_zero() {
        let mut config = defaults();
        config.memory.guests_max = ByteSize::kib(1);
        assert!(MemoryBudget::new(&config, 512 * MIB).limits().contains("guests-max=1KiB"));
    }

    #[test]
    fn small_node_on_many_cores_has_few_threads() {
        let threads = |mib, cores| MemoryBudget::new(&defaults(), mib * MIB).threads(cores);
        assert_eq!([threads(512, 1), threads(512, 128), threads(65_536, 128)], [1, 4, 128]);
    }
}
