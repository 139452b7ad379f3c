//! The host's data in a wasmtime store: the current call, its limits, and the guest's output.

use std::sync::Arc;

use stead_model::{EntityId, EntityType, GuestLimits, Principal, Sender};
use wasmtime::component::ResourceTable;
use wasmtime_wasi::{filesystem::WasiFilesystemCtx, sockets::WasiSocketsCtx};

use crate::{
    collection_reader::{self, CollectionReader},
    fault::Refusal,
    limiter::Limiter,
    log_lines::{LineBuffer, escape_control_chars, truncate},
    memory_budget::MemoryBudget,
    options::{Clock, Randomness},
    phase::Phase,
};

/// How much of a call's standard error is kept for the text of a fault. A panic's message is there.
const STDERR_TAIL_BYTES_MAX: usize = 2 << 10;
/// The maximum number of host resources that WASI holds for a guest. A guest can open nothing, so
/// it needs almost none.
const WASI_RESOURCES_MAX: usize = 64;

/// The time in milliseconds, on every clock, unless a command or query is being handled. Go's
/// runtime doesn't start at the time 0.
const FIXED_TIME_MS: u64 = 1;
/// The random bytes, repeated, unless a command or query is being handled: digits of pi.
const FIXED_RANDOM_BYTES: [u8; 16] = 0x243f_6a88_85a3_08d3_1319_8a2e_0370_7344_u128.to_be_bytes();

/// What all stores of a sandbox share.
pub(crate) struct SandboxContext {
    pub(crate) limits: GuestLimits,
    pub(crate) memory: Arc<MemoryBudget>,
    pub(crate) clock: Clock,
    pub(crate) randomness: Randomness,
    pub(crate) collections: Option<Arc<dyn CollectionReader>>,
}

/// An output stream of a guest.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stream {
    Stdout,
    Stderr,
}

/// The data of a store.
pub(crate) struct StoreData {
    context: Arc<SandboxContext>,
    entity_type: EntityType,
    pub(crate) limiter: Limiter,
    // The WASI contexts are empty, so a guest can't reach the host's files or network.
    pub(crate) files: WasiFilesystemCtx,
    pub(crate) sockets: WasiSocketsCtx,
    pub(crate) table: ResourceTable,

    // These fields belong to the current call.
    phase: Phase,
    /// Whether the time and random bytes have fixed values.
    is_deterministic: bool,
    entity: Option<EntityId>,
    /// Who sent the command that is being handled; otherwise a client.
    sender: Sender,
    principal: Option<Arc<Principal>>,
    now_ms: Option<u64>,
    lines_logged: u32,
    lines_dropped: u64,
    stderr_tail: Vec<u8>,

    // These fields last as long as the instance.
    stdout: LineBuffer,
    stderr: LineBuffer,
    monotonic_ns: u64,
}

impl StoreData {
    pub(crate) fn new(context: Arc<SandboxContext>, entity_type: EntityType) -> Self {
        let mut table = ResourceTable::new();
        table.set_max_capacity(WASI_RESOURCES_MAX);
        Self {
            limiter: Limiter::new(
                context.limits.instance_memory_bytes_max,
                Arc::clone(&context.memory),
            ),
            context,
            entity_type,
            files: WasiFilesystemCtx::default(),
            sockets: WasiSocketsCtx::default(),
            table,
            phase: Phase::Start,
            is_deterministic: true,
            entity: None,
            sender: Sender::Client,
            principal: None,
            now_ms: None,
            lines_logged: 0,
            lines_dropped: 0,
            stderr_tail: Vec::new(),
            stdout: LineBuffer::default(),
            stderr: LineBuffer::default(),
            monotonic_ns: 0,
        }
    }

    pub(crate) fn limits(&self) -> &GuestLimits {
        &self.context.limits
    }

    pub(crate) fn entity_type(&self) -> &EntityType {
        &self.entity_type
    }

    pub(crate) fn begin_call(&mut self, phase: Phase, entity: Option<&EntityId>) {
        self.phase = phase;
        self.is_deterministic = !phase.allows_nondeterminism();
        if self.entity.as_ref() != entity {
            self.entity = entity.cloned();
        }
        self.set_sender(&Sender::Client, None);
        self.now_ms = None;
        self.lines_logged = 0;
        self.stderr_tail.clear();
        let growth_bytes_max = if phase.has_entity() {
            self.context.limits.entity_memory_bytes_max
        } else {
            usize::MAX
        };
        self.limiter.begin_call(growth_bytes_max);
    }

    /// From now on, the call gets the same time, random bytes and sender as a replay.
    pub(crate) fn begin_apply(&mut self) {
        self.is_deterministic = true;
        self.set_sender(&Sender::Client, None);
    }

    /// Ends a call and logs incomplete lines.
    pub(crate) fn end_call(&mut self) {
        self.flush(Stream::Stdout);
        self.flush(Stream::Stderr);
        if self.lines_dropped > 0 {
            tracing::warn!(
                target: "stead::guest",
                entity_type = %self.entity_type,
                id = self.entity.as_ref().map(EntityId::as_str),
                dropped = self.lines_dropped,
                "the entity exceeded the limit on log lines in one call"
            );
            self.lines_dropped = 0;
        }
    }

    /// The deadline of the current call.
    pub(crate) fn deadline_ms(&self) -> u64 {
        let limits = &self.context.limits;
        if self.phase.uses_replay_deadline() { limits.replay_ms_max } else { limits.call_ms_max }
    }

    /// See [`guest_output_bytes_max`].
    pub(crate) fn guest_output_bytes_max(&self) -> usize {
        guest_output_bytes_max(&self.context.limits)
    }

    /// The time, which stands still during a call.
    pub(crate) fn now_ms(&mut self) -> u64 {
        if self.is_deterministic {
            return FIXED_TIME_MS;
        }
        *self.now_ms.get_or_insert_with(|| (self.context.clock)().get())
    }

    /// The time on a clock that never goes back from one command or query to the next.
    pub(crate) fn monotonic_ns(&mut self) -> u64 {
        let now_ns = self.now_ms().saturating_mul(1_000_000);
        if self.is_deterministic {
            return now_ns;
        }
        self.monotonic_ns = self.monotonic_ns.max(now_ns);
        self.monotonic_ns
    }

    /// Random bytes. Trap if there are more than `max`.
    pub(crate) fn random(&mut self, length: u64, max: u64) -> wasmtime::Result<Vec<u8>> {
        if length > max {
            return Err(Refusal::trap(format!(
                "the component requested {length} random bytes; the limit is {max} at a time"
            )));
        }
        let length = usize::try_from(length)?;
        if self.is_deterministic {
            return Ok(FIXED_RANDOM_BYTES.into_iter().cycle().take(length).collect());
        }
        let mut bytes = vec![0; length];
        (self.context.randomness)(&mut bytes);
        Ok(bytes)
    }

    /// The value of a key in a collection. Unlike the clock, it has no fixed value for a replay: only the entity's own
    /// code reads collections, so the call can be refused.
    pub(crate) fn read_collection(
        &mut self,
        collection: &str,
        key: &str,
    ) -> wasmtime::Result<Option<String>> {
        if self.is_deterministic {
            let has_begun_apply = self.phase.allows_nondeterminism();
            let phase = if has_begun_apply { Phase::Apply } else { self.phase };
            return Err(Refusal::trap(format!(
                "the component read a collection while {phase}; the state must depend on the events \
                 alone, so read the value in a command, and store it in an event"
            )));
        }
        let now_ms = self.now_ms();
        collection_reader::read(self.context.collections.as_deref(), collection, key, now_ms)
    }

    pub(crate) fn set_sender(&mut self, sender: &Sender, principal: Option<&Arc<Principal>>) {
        self.principal = principal.cloned();
        self.sender.clone_from(sender);
    }

    pub(crate) fn principal(&self) -> Option<&Principal> {
        self.principal.as_deref()
    }

    pub(crate) fn sender(&self) -> &Sender {
        &self.sender
    }

    pub(crate) fn phase(&self) -> Phase {
        self.phase
    }

    /// The end of what the guest wrote to standard error in the current call.
    pub(crate) fn stderr_tail(&self) -> String {
        String::from_utf8_lossy(&self.stderr_tail).trim().to_owned()
    }

    /// Logs what the guest writes to a stream.
    pub(crate) fn write(&mut self, stream: Stream, bytes: &[u8]) {
        if stream == Stream::Stderr {
            let (_, tail) = bytes.split_at(bytes.len().saturating_sub(STDERR_TAIL_BYTES_MAX));
            self.stderr_tail.extend_from_slice(tail);
            let excess = self.stderr_tail.len().saturating_sub(STDERR_TAIL_BYTES_MAX);
            self.stderr_tail.drain(..excess);
        }
        self.with_buffer(stream, |buffer, bytes_max, emit| buffer.push(bytes, bytes_max, emit));
    }

    fn flush(&mut self, stream: Stream) {
        self.with_buffer(stream, |buffer, _, emit| buffer.flush(emit));
    }

    fn with_buffer(
        &mut self,
        stream: Stream,
        act: impl FnOnce(&mut LineBuffer, usize, &mut dyn FnMut(&str)),
    ) {
        let (own, name) = match stream {
            Stream::Stdout => (&mut self.stdout, "stdout"),
            Stream::Stderr => (&mut self.stderr, "stderr"),
        };
        let mut buffer = std::mem::take(own);
        let bytes_max = self.context.limits.log_line_bytes_max;
        act(&mut buffer, bytes_max, &mut |line| {
            // Libraries and forgotten print statements may write the entity's data.
            self.emit(tracing::Level::DEBUG, name, line);
        });
        match stream {
            Stream::Stdout => self.stdout = buffer,
            Stream::Stderr => self.stderr = buffer,
        }
    }

    /// Logs a message that the guest passed to `stead:entity/host.log`.
    pub(crate) fn log(&mut self, level: tracing::Level, message: &str) {
        let line = escape_control_chars(&truncate(message, self.context.limits.log_line_bytes_max));
        self.emit(level, "log", &line);
    }

    /// Writes a line to the node's log, up to the limit for one call.
    fn emit(&mut self, level: tracing::Level, stream: &'static str, line: &str) {
        // During replay, the line was logged already when the command was handled.
        if !self.phase.allows_nondeterminism() {
            return;
        }
        if self.lines_logged >= self.context.limits.log_lines_max {
            self.lines_dropped += 1;
            return;
        }
        self.lines_logged += 1;
        let entity_type = self.entity_type.as_str();
        let id = self.entity.as_ref().map(EntityId::as_str);
        macro_rules! line {
            ($level:ident) => {
                tracing::event!(target: "stead::guest", tracing::Level::$level, entity_type, id, stream, "{line}")
            };
        }
        match level {
            tracing::Level::TRACE => line!(TRACE),
            tracing::Level::DEBUG => line!(DEBUG),
            tracing::Level::INFO => line!(INFO),
            tracing::Level::WARN => line!(WARN),
            tracing::Level::ERROR => line!(ERROR),
        }
    }
}

/// How many bytes a guest may pass to the host in one result or host call. More isn't even copied.
///
/// The limit is twice the largest allowed result, plus space for the list of events. So a result
/// that is a little too large is copied and rejected with its exact size.
pub(crate) fn guest_output_bytes_max(limits: &GuestLimits) -> usize {
    let largest =
        limits.outcome_bytes_max.max(limits.reply_bytes_max).max(limits.snapshot_bytes_max);
    largest
        .saturating_mul(2)
        .saturating_add(limits.outcome_events_max.saturating_mul(128))
        .saturating_add(1 << 20)
}
