//! The memory limits of an instance.

use std::sync::Arc;

use wasmtime::{Error, ResourceLimiter, Result};

use crate::{
    fault::{SandboxFault, is_system_error},
    memory_budget::MemoryBudget,
};

/// The maximum number of elements in all tables of an instance. Each takes a word of host memory.
const TABLE_ELEMENTS_MAX: usize = 1 << 20;
/// The maximum number of core instances in a store. A Python component has a few dozen.
const CORE_INSTANCES_MAX: usize = 1_000;
/// The maximum number of tables in a store.
const TABLES_MAX: usize = 1_000;
/// The maximum number of linear memories in a store. Each takes several mappings of the process.
const MEMORIES_MAX: usize = 16;

/// Counts the memory of an instance and denies growth beyond the limits.
#[derive(Debug)]
pub(crate) struct Limiter {
    memory_bytes: usize,
    memory_bytes_max: usize,
    /// What all instances together may use.
    budget: Arc<MemoryBudget>,
    table_elements: usize,
    /// The limit on `memory_bytes` until the current call ends.
    call_memory_bytes_max: usize,
    /// The first denial in the current call.
    denial: Option<Denial>,
}

#[derive(Debug, Clone)]
enum Denial {
    InstanceLimit {
        has: usize,
        requested: usize,
    },
    CallLimit {
        has: usize,
        requested: usize,
        growth_max: usize,
    },
    TableLimit {
        requested: usize,
    },
    /// The component's own maximum is reached.
    ComponentLimit {
        has: usize,
        reason: String,
    },
    /// All instances together have reached their limit.
    Budget {
        has: usize,
        requested: usize,
    },
    /// The system is out of memory.
    System {
        has: usize,
        reason: String,
    },
}

impl Limiter {
    pub(crate) fn new(memory_bytes_max: usize, budget: Arc<MemoryBudget>) -> Self {
        Self {
            memory_bytes: 0,
            memory_bytes_max,
            budget,
            table_elements: 0,
            call_memory_bytes_max: memory_bytes_max,
            denial: None,
        }
    }

    /// Begins a call in which the memory may grow by `growth_bytes_max`.
    pub(crate) fn begin_call(&mut self, growth_bytes_max: usize) {
        self.call_memory_bytes_max = self.memory_bytes.saturating_add(growth_bytes_max);
        self.denial = None;
    }

    /// The size of the instance's linear memories.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.memory_bytes
    }

    /// The fault that the first denial in the current call leads to.
    pub(crate) fn denial(&self) -> Option<SandboxFault> {
        let max = self.memory_bytes_max;
        Some(match self.denial.clone()? {
            Denial::InstanceLimit { has, requested } => SandboxFault::Memory(format!(
                "the instance has {has} bytes and requested {requested} more; its limit is {max}"
            )),
            Denial::CallLimit { has, requested, growth_max } => SandboxFault::Memory(format!(
                "the instance has {has} bytes and requested {requested} more; it may grow by \
                 {growth_max} in one call"
            )),
            Denial::TableLimit { requested } => SandboxFault::Memory(format!(
                "the instance requested {requested} table elements; its limit is \
                 {TABLE_ELEMENTS_MAX}"
            )),
            Denial::ComponentLimit { has, reason } => SandboxFault::Memory(format!(
                "the instance has {has} bytes, and its memory could not grow: {reason}"
            )),
            Denial::Budget { has, requested } => SandboxFault::Host(format!(
                "the node's memory for entity code is used up: the instance has {has} bytes and \
                 requested {requested} more; the limit of all instances together is {} \
                 bytes (memory.guests-max)",
                self.budget.bytes_max()
            )),
            Denial::System { has, reason } => SandboxFault::Host(format!(
                "the instance has {has} bytes, and its memory could not grow: {reason}"
            )),
        })
    }
}

impl Drop for Limiter {
    fn drop(&mut self) {
        self.budget.give_back(self.memory_bytes);
    }
}

impl ResourceLimiter for Limiter {
    fn memory_growing(
        &mut self,
        current: usize,
        desired: usize,
        maximum: Option<usize>,
    ) -> Result<bool> {
        // wasmtime checks this only afterwards, when the memory would be counted already.
        if maximum.is_some_and(|maximum| desired > maximum) {
            let reason = "the component's own maximum is reached".into();
            self.denial.get_or_insert(Denial::ComponentLimit { has: self.memory_bytes, reason });
            return Ok(false);
        }
        let requested = desired.saturating_sub(current);
        let has = self.memory_bytes;
        let total = has.saturating_add(requested);
        let denial = if total > self.memory_bytes_max {
            Denial::InstanceLimit { has, requested }
        } else if total > self.call_memory_bytes_max {
            let growth_max = self.call_memory_bytes_max.saturating_sub(has);
            Denial::CallLimit { has, requested, growth_max }
        } else if !self.budget.take(requested) {
            Denial::Budget { has, requested }
        } else {
            self.memory_bytes = total;
            return Ok(true);
        };
        self.denial.get_or_insert(denial);
        Ok(false)
    }

    /// Usually the system is out of memory. The memory that was granted stays counted, because the
    /// instance is about to be dropped anyway.
    fn memory_grow_failed(&mut self, error: Error) -> Result<()> {
        let (has, reason) = (self.memory_bytes, format!("{:#}", error.root_cause()));
        self.denial.get_or_insert(if is_system_error(&error) {
            Denial::System { has, reason }
        } else {
            Denial::ComponentLimit { has, reason }
        });
        Ok(())
    }

    fn table_growing(
        &mut self,
        current: usize,
        desired: usize,
        _maximum: Option<usize>,
    ) -> Result<bool> {
        let total = self.table_elements.saturating_add(desired.saturating_sub(current));
        if total > TABLE_ELEMENTS_MAX {
            self.denial.get_or_insert(Denial::TableLimit { requested: total });
            return Ok(false);
        }
        self.table_elements = total;
        Ok(true)
    }

    fn instances(&self) -> usize {
        CORE_INSTANCES_MAX
    }

    fn tables(&self) -> usize {
        TABLES_MAX
    }

    fn memories(&self) -> usize {
        MEMORIES_MAX
    }
}
