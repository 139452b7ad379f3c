//! One machine: its partitions and the threads that run them, the deployed entity types, and
//! the sandbox behind them.
//!
//! [`Node`] opens everything. [`Partitions`] is generic over the guests, so that the
//! simulation runs it with native ones.
#![forbid(unsafe_code)]

mod alarm;
mod blocking;
mod call_result;
mod causes;
mod clock;
mod component_store;
mod cpu_time;
mod deployments;
mod entity_reader;
mod entity_timers;
mod feed_read;
mod name_kinds;
mod node;
mod partition_actor;
mod partition_events;
mod partition_notifier;
mod partition_store;
mod partitions;
mod request_keys;
mod route_conflict;
mod sandbox_guests;
mod scheduler;
mod status;
mod subscription_problems;
mod subscription_status;
mod ticker;
mod type_catalog;
mod type_metadata;

pub use blocking::run_blocking;
pub use clock::Clock;
pub use component_store::{ComponentStore, ComponentStoreError};
pub use cpu_time::process_cpu_time;
pub use deployments::Deployments;
pub use entity_reader::PAGE_BYTES_MAX;
pub use node::{Node, NodeOptions, NodeThreads, OpenError};
pub use partition_actor::{ActorGuests, PartitionActor};
pub use partition_events::PartitionEvents;
pub use partition_notifier::PartitionNotifier;
pub use partitions::Partitions;
pub use sandbox_guests::{DeployedComponent, SandboxGuests};
#[cfg(feature = "simulation")]
pub use scheduler::INJECTED_PANIC;
pub use scheduler::{RunQueue, Task, Workers};
pub use stead_journal::{JournalOptions, RealDisk};
pub use stead_partition::{
    Delivery, EngineConfig, PlantedBug, RUN_BYTES_MAX, SUBSCRIBED_BYTES_MAX, SendError, SendResult,
    ServiceChange, ServiceDelivery,
};
pub use stead_sandbox::{
    CollectionReadError, CollectionReader, Compiler, LoadLimits, SandboxOptions,
    compile_worker_main,
};
pub use type_catalog::{TypeCatalog, TypeChange};
pub use type_metadata::{TypeMetadata, TypeMetadataError, VersionMetadata};
