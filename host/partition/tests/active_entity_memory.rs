//! The engine's own memory per active entity, counted by the allocator. A node may have a
//! million active entities.

use std::{
    alloc::{GlobalAlloc, Layout, System},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};

use bytes::Bytes;
use stead_model::{
    Address, Attempt, Command, Description, EffectId, EntityId, EntityRequest, EntityType, Event,
    EventQueueId, FeedPosition, Manifest, Operation, Origin, Outcome, ProducerName, ProducerState,
    Query, Rejection, RequestId, SequenceNumber, SubscriptionCursor, SubscriptionId, Term,
    TimestampMs, TypeVersion,
};
use stead_partition::{
    Action, Deployment, DueTimer, Engine, EngineConfig, EngineContext, EntityRecord, FeedPage,
    GuestFault, Guests, Input, PendingEffect, RecordedReply, RequestEnvelope, ServiceChange,
    StoreFault, StoreReader, StoredSnapshot,
};

/// The system's allocator, which counts the bytes in use.
struct CountingAllocator;

static IN_USE: AtomicUsize = AtomicUsize::new(0);

/// The bytes that malloc uses for an allocation, with its header and rounding.
fn footprint(layout: Layout) -> usize {
    (layout.size() + 8).next_multiple_of(16).max(32)
}

// SAFETY: both methods pass their arguments to the system's allocator, which fulfils the
// contract. Counting touches no allocated memory.
unsafe impl GlobalAlloc for CountingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        IN_USE.fetch_add(footprint(layout), Relaxed);
        // SAFETY: the caller fulfils `alloc`'s contract.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, at: *mut u8, layout: Layout) {
        IN_USE.fetch_sub(footprint(layout), Relaxed);
        // SAFETY: `at` came from `alloc` with this layout.
        unsafe { System.dealloc(at, layout) }
    }
}

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

/// Guests without state, with handles as large as the sandbox's.
struct EmptyGuests;

impl Guests for EmptyGuests {
    type Component = ();
    type Instance = ();
    type Entity = [u64; 3];

    fn instantiate(&mut self, (): &()) -> Result<(), GuestFault> {
        Ok(())
    }

    fn create(&mut self, (): &mut (), _: &Address) -> Result<[u64; 3], GuestFault> {
        Ok([0; 3])
    }

    fn restore(
        &mut self,
        (): &mut (),
        _: &Address,
        _: &[u8],
    ) -> Result<Result<[u64; 3], String>, GuestFault> {
        Ok(Ok([0; 3]))
    }

    fn apply(
        &mut self,
        (): &mut (),
        _: &mut [u64; 3],
        _: &Address,
        _: &[Event],
    ) -> Result<Result<(), String>, GuestFault> {
        Ok(Ok(()))
    }

    fn handle(
        &mut self,
        (): &mut (),
        _: &mut [u64; 3],
        _: &Command,
    ) -> Result<Result<Outcome, Rejection>, GuestFault> {
        let event = Event { name: "added".into(), body: vec![0; 16] };
        Ok(Ok(Outcome { events: vec![event], reply: vec![0; 16], ..Outcome::default() }))
    }

    fn query(
        &mut self,
        (): &mut (),
        _: &mut [u64; 3],
        _: &Query,
    ) -> Result<Result<Vec<u8>, Rejection>, GuestFault> {
        Ok(Ok(vec![]))
    }

    fn snapshot(
        &mut self,
        (): &mut (),
        _: &mut [u64; 3],
        _: &Address,
    ) -> Result<Vec<u8>, GuestFault> {
        Ok(vec![])
    }

    fn release(&mut self, (): &mut (), _: [u64; 3]) -> Result<(), GuestFault> {
        Ok(())
    }

    fn memory_bytes(&self, (): &()) -> usize {
        0
    }
}

struct EmptyStore;

impl StoreReader for EmptyStore {
    fn producers(&self) -> Result<Vec<(ProducerName, ProducerState)>, StoreFault> {
        Ok(Vec::new())
    }

    fn blocked_queues(&self) -> Result<Vec<EventQueueId>, StoreFault> {
        Ok(Vec::new())
    }

    fn subscription_cursor(&self, _: &SubscriptionId) -> Result<SubscriptionCursor, StoreFault> {
        Ok(SubscriptionCursor::default())
    }

    fn feed(
        &self,
        position: FeedPosition,
        _: &EntityType,
        _: usize,
        _: usize,
    ) -> Result<FeedPage, StoreFault> {
        Ok(FeedPage {
            events: vec![],
            position,
            is_last: true,
            last_drop: Default::default(),
            is_from_log: false,
        })
    }

    fn event_version(
        &self,
        _: &Address,
        _: SequenceNumber,
    ) -> Result<Option<TypeVersion>, StoreFault> {
        Ok(None)
    }

    fn entity(&self, _: &Address) -> Result<Option<EntityRecord>, StoreFault> {
        Ok(None)
    }

    fn snapshot(
        &self,
        _: &Address,
        _: SequenceNumber,
    ) -> Result<Option<StoredSnapshot>, StoreFault> {
        Ok(None)
    }

    fn events(
        &self,
        _: &Address,
        _: SequenceNumber,
        _: SequenceNumber,
        _: usize,
        _: usize,
    ) -> Result<Vec<Event>, StoreFault> {
        Ok(vec![])
    }

    fn reply(&self, _: &Address, _: &RequestId) -> Result<Option<RecordedReply>, StoreFault> {
        Ok(None)
    }

    fn timer_schedule(
        &self,
        _: &Address,
        _: &str,
    ) -> Result<Option<stead_model::TimerSchedule>, StoreFault> {
        Ok(None)
    }

    fn is_deleted_after(&self, _: &Address, _: stead_model::EffectId) -> Result<bool, StoreFault> {
        Ok(false)
    }

    fn pending_effects(
        &self,
        _: EffectId,
        _: usize,
        _: usize,
    ) -> Result<Vec<PendingEffect>, StoreFault> {
        Ok(Vec::new())
    }

    fn due_timers(
        &self,
        _: &stead_model::TimerPosition,
        _: TimestampMs,
        _: usize,
        _: usize,
    ) -> Result<(Vec<DueTimer>, Option<stead_model::TimerPosition>), StoreFault> {
        Ok((Vec::new(), None))
    }
}

/// Calls the engine and returns its actions.
fn run(
    engine: &mut Engine<EmptyGuests, ()>,
    call: impl FnOnce(&mut Engine<EmptyGuests, ()>, &mut EngineContext<'_, EmptyGuests, EmptyStore, ()>),
) -> Vec<Action<()>> {
    let mut actions = vec![];
    let (guests, store) = (&mut EmptyGuests, &EmptyStore);
    let now = TimestampMs(1);
    let clock = &|| now;
    call(engine, &mut EngineContext { now, clock, guests, store, actions: &mut actions });
    actions
}

fn engine() -> Engine<EmptyGuests, ()> {
    let mut engine = Engine::new(EngineConfig::default(), Term(1));
    let entity_type = EntityType::new("cart").expect("a type");
    let add = Operation {
        name: "add".into(),
        summary: String::new(),
        request_type: String::new(),
        request_schema: None,
        reply_type: String::new(),
        reply_schema: None,
    };
    let deployment = Deployment {
        entity_type: entity_type.clone(),
        version: TypeVersion(1),
        newest_version: TypeVersion(1),
        component: (),
        description: Arc::new(Description { commands: vec![add], ..Description::default() }),
        manifest: Arc::new(Manifest::new(entity_type)),
        subscription_controls: Default::default(),
        timeout_budget: Arc::default(),
    };
    let input = Input::Change(ServiceChange::Deploy(deployment));
    run(&mut engine, |engine, cx| engine.step(input, cx));
    engine
}

/// Activates `count` entities with one command each, and settles.
fn activate(engine: &mut Engine<EmptyGuests, ()>, count: u64) {
    let (name, entity_type): (Arc<str>, _) = ("add".into(), EntityType::new("cart"));
    let entity_type = entity_type.expect("a type");
    for id in 0..count {
        let id = EntityId::new(&format!("customer-{id:08}")).expect("an id");
        let request = EntityRequest::Command(Command {
            address: Address::new(entity_type.clone(), id),
            name: Arc::clone(&name),
            body: Bytes::new(),
            request_id: RequestId::Generated(0),
            origin: Origin::Client(Attempt::First),
            trace: None,
            principal: None,
        });
        let envelope = RequestEnvelope { request, deadline: TimestampMs(u64::MAX), caller: () };
        run(engine, |engine, cx| engine.step(Input::Request(envelope), cx));
        let actions = run(engine, |engine, cx| {
            engine.turn(cx);
        });
        for action in actions {
            let Action::Append { batch: through, .. } = action else { continue };
            run(engine, |engine, cx| engine.step(Input::Committed { through }, cx));
            run(engine, |engine, cx| engine.step(Input::Applied { through }, cx));
        }
    }
    assert!(engine.is_idle());
    assert_eq!(engine.counters(&EmptyGuests).active, count);
}

/// The entity's id is included, the guest's memory is not. The counts are those at which the
/// tables have just grown or are full, and a 64th of a million.
#[test]
fn active_entity_needs_at_most_250_bytes() {
    let mut worst = 0.0_f64;
    for count in [6_144, 6_145, 8_193, 12_289, 15_625, 16_385, 31_250] {
        let mut engine = engine();
        let before = IN_USE.load(Relaxed);
        activate(&mut engine, count);
        let bytes = (IN_USE.load(Relaxed) - before) as f64 / count as f64;
        println!("{count} active entities: {bytes:.0} bytes each");
        worst = worst.max(bytes);
    }
    println!("including a handle of 24 bytes and an id of 17");
    assert!(worst <= 250.0, "{worst} bytes each");
}
