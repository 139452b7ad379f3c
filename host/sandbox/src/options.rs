//! The options of a sandbox.

use std::{fmt, path::PathBuf, process::Command, sync::Arc, time::SystemTime};

use stead_model::{GuestLimits, TimestampMs};

use crate::collection_reader::CollectionReader;

/// Returns the time for guests.
pub type Clock = Arc<dyn Fn() -> TimestampMs + Send + Sync>;
/// Fills a slice with random bytes for guests.
pub type Randomness = Arc<dyn Fn(&mut [u8]) + Send + Sync>;

/// The options of a sandbox.
#[derive(Clone)]
pub struct SandboxOptions {
    /// The limits on guest calls.
    pub limits: GuestLimits,
    /// The maximum linear memory of all instances together.
    pub memory_bytes_max: usize,
    /// The maximum number of instances. Each takes a few memory mappings of the process. The system
    /// allows 65,530 by default (`vm.max_map_count`), and a process that reaches this number can't
    /// allocate memory for anything else either. A process with limited address space or fewer
    /// mappings may have fewer instances.
    pub instances_max: usize,
    /// The limits on components and their compilation.
    pub load: LoadLimits,
    /// The directory of the compile cache, if there is one. The secret key that authenticates the
    /// cached files is stored next to the directory. Nodes on one machine can share the directory.
    pub cache_dir: Option<PathBuf>,
    /// The maximum size of the compile cache.
    pub cache_bytes_max: u64,
    /// Where components are compiled.
    pub compiler: Compiler,
    /// The clock for guests. Tests replace it.
    pub clock: Clock,
    /// The source of random bytes for guests. It is secure, unless a test replaces it.
    pub randomness: Randomness,
    /// The collections that guests read. `None` if no collection is deployed.
    pub collections: Option<Arc<dyn CollectionReader>>,
}

impl SandboxOptions {
    /// The default options: no cache, and compilation in this process.
    #[must_use]
    pub fn new(limits: GuestLimits) -> Self {
        Self {
            limits,
            memory_bytes_max: usize::MAX,
            instances_max: 10_000,
            load: LoadLimits::default(),
            cache_dir: None,
            cache_bytes_max: 4 << 30,
            compiler: Compiler::InProcess,
            clock: Arc::new(system_time),
            randomness: Arc::new(system_randomness),
            collections: None,
        }
    }
}

/// Where components are compiled.
#[derive(Clone, Default)]
pub enum Compiler {
    /// On a thread of this process, for tests and tools. The memory is unlimited, and a compilation
    /// continues after its timeout.
    #[default]
    InProcess,
    /// In a child process. The command must start a program that calls [`crate::compile_worker_main`]
    /// and nothing else.
    Child(Arc<dyn Fn() -> Command + Send + Sync>),
}

impl fmt::Debug for Compiler {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::InProcess => "InProcess",
            Self::Child(_) => "Child",
        })
    }
}

/// The limits on components and their compilation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LoadLimits {
    /// The maximum size of a component.
    pub component_bytes_max: usize,
    /// The maximum number of functions in all modules of a component.
    pub functions_max: u32,
    /// The maximum size of a function's body.
    pub function_bytes_max: u32,
    /// The maximum number of modules and components in a component, at all depths.
    pub modules_max: u32,
    /// The maximum depth of nested components.
    pub depth_max: u32,
    /// The maximum number of items in all type, import, export, alias and instance sections.
    pub items_max: u32,
    /// The timeout of a compilation. The compiler has a low priority, so on a busy machine it may
    /// wait longer than it computes.
    pub compile_ms_max: u64,
    /// The maximum resident memory of a compiler process.
    pub compile_memory_bytes_max: u64,
    /// The maximum resident memory of this process and a compiler process together. In a container,
    /// the kernel would kill both; so the compiler is stopped first.
    pub host_and_compiler_bytes_max: u64,
    /// The maximum size of a component's machine code and data.
    pub artifact_bytes_max: usize,
}

impl Default for LoadLimits {
    fn default() -> Self {
        Self {
            component_bytes_max: 64 << 20,
            functions_max: 200_000,
            function_bytes_max: 1 << 20,
            modules_max: 1_000,
            depth_max: 16,
            items_max: 500_000,
            compile_ms_max: 600_000,
            compile_memory_bytes_max: 4 << 30,
            host_and_compiler_bytes_max: u64::MAX,
            artifact_bytes_max: 512 << 20,
        }
    }
}

fn system_time() -> TimestampMs {
    let since_epoch = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    TimestampMs(u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX))
}

fn system_randomness(bytes: &mut [u8]) {
    getrandom::fill(bytes).expect("the system provides random bytes");
}
