//! Runs cases in the sandbox, with a node's default limits, a fixed clock and seeded random bytes.

use std::{
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use stead_model::{
    CollectionEffect, EntityId, EntityType, Event, GuestLimits, HttpRequest, Outcome, Random,
    TimestampMs,
};
use stead_sandbox::{
    Entity, Instance, LoadedComponent, Sandbox, SandboxOptions, worker_stack_bytes,
};
use stead_terminal::CliError;

use crate::{
    case::{Case, CaseStep},
    collections::{Collections, SharedCollections},
    expectation::{self, CaseFailure, StepResult},
};

/// The time at the start of each case: 2023-11-14T22:13:20Z.
const START_MS: u64 = 1_700_000_000_000;
const CACHE_BYTES_MAX: u64 = 1 << 30;

/// Compiles a component and returns the result of each case.
pub fn run(
    component: &[u8],
    entity_type: &EntityType,
    cache: Option<PathBuf>,
    cases: &[Case],
) -> Result<Vec<Result<(), CaseFailure>>, CliError> {
    let run_all = || {
        let runner = Runner::new(component, entity_type, cache)?;
        Ok(cases.iter().map(|case| runner.run(case)).collect())
    };
    std::thread::scope(|scope| {
        let thread =
            std::thread::Builder::new().stack_size(worker_stack_bytes(&GuestLimits::default()));
        let thread = thread
            .spawn_scoped(scope, run_all)
            .map_err(|error| CliError::failed(error.to_string()))?;
        thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

struct Runner<'a> {
    component: LoadedComponent,
    entity_type: &'a EntityType,
    now_ms: Arc<AtomicU64>,
    seed: Arc<AtomicU64>,
    collections: Arc<SharedCollections>,
}

/// The entity of a case.
struct Subject {
    instance: Instance,
    entity: Entity,
    id: EntityId,
    journal: Vec<Event>,
}

impl<'a> Runner<'a> {
    fn new(
        component: &[u8],
        entity_type: &'a EntityType,
        cache_dir: Option<PathBuf>,
    ) -> Result<Self, CliError> {
        let (now_ms, seed) = (Arc::<AtomicU64>::default(), Arc::<AtomicU64>::default());
        let (clock, seeds) = (Arc::clone(&now_ms), Arc::clone(&seed));
        let collections = Arc::<SharedCollections>::default();
        let options = SandboxOptions {
            collections: Some(collections.clone()),
            cache_dir,
            cache_bytes_max: CACHE_BYTES_MAX,
            clock: Arc::new(move || TimestampMs(clock.load(Relaxed))),
            randomness: Arc::new(move |bytes| fill_randomly(bytes, &seeds)),
            ..SandboxOptions::new(GuestLimits::default())
        };
        let sandbox = Sandbox::new(options).map_err(|error| CliError::failed(error.to_string()))?;
        let component =
            sandbox.load(component).map_err(|error| CliError::failed(error.to_string()))?;
        Ok(Self { component, entity_type, now_ms, seed, collections })
    }

    fn run(&self, case: &Case) -> Result<(), CaseFailure> {
        self.run_once(case, false)?;
        self.run_once(case, true).map_err(|cause| CaseFailure::AfterRestore(cause.into()))
    }

    /// With `restores`, each step gets an entity that was restored from its snapshot.
    fn run_once(&self, case: &Case, restores: bool) -> Result<(), CaseFailure> {
        self.now_ms.store(START_MS, Relaxed);
        self.seed.store(1, Relaxed);
        *self.collections.lock() = Collections::new(&case.collections, START_MS)?;
        let id = EntityId::new(case.id.as_deref().unwrap_or("1"))?;
        let subject = self.activate(id, case.given.iter().map(|event| event.0.clone()).collect());
        if let Some(part) = &case.replay_error {
            return expectation::check_text(
                "replay error",
                part,
                subject.err().map(|failure| failure.to_string()),
            );
        }
        let run_step = |mut subject: Subject, (number, step): (usize, &CaseStep)| {
            if restores {
                subject.restore()?;
            }
            self.run_step(subject, step).map_err(|cause| CaseFailure::InStep {
                number,
                name: step.when.clone(),
                cause: cause.into(),
            })
        };
        (1..).zip(&case.steps).try_fold(subject?, run_step).map(drop)
    }

    fn activate(&self, id: EntityId, journal: Vec<Event>) -> Result<Subject, CaseFailure> {
        let mut instance = self.component.instantiate(self.entity_type)?;
        let entity = replay(&mut instance, &id, &journal)?;
        Ok(Subject { instance, entity, id, journal })
    }

    fn run_step(&self, mut subject: Subject, step: &CaseStep) -> Result<Subject, CaseFailure> {
        if let Some(now_ms) = step.now_ms {
            self.now_ms.store(now_ms, Relaxed);
        }
        let result = self.request(&mut subject, step)?;
        expectation::check(step, &result)?;
        self.update_collections(step, &result)?;
        match result {
            Err(_) => return self.activate(subject.id, subject.journal),
            Ok(Ok(outcome)) if outcome.lifecycle.is_deleted() => {
                return self.activate(subject.id, Vec::new());
            }
            Ok(Ok(outcome)) => subject.journal.extend(outcome.events),
            Ok(Err(_)) => {}
        }
        subject.check_determinism()?;
        Ok(subject)
    }

    /// Applies the updates of a step's outcome, and checks what the step expects of the collections.
    fn update_collections(&self, step: &CaseStep, result: &StepResult) -> Result<(), CaseFailure> {
        let (mut collections, now_ms) = (self.collections.lock(), self.now_ms.load(Relaxed));
        let effects = result.iter().flatten().flat_map(|outcome| &outcome.effects);
        let mut refusals = Vec::new();
        for effect in effects.filter(|effect| effect.kind == CollectionEffect::KIND) {
            let update = CollectionEffect::parse(&effect.body)?;
            refusals.extend(collections.update(&update, now_ms).err());
        }
        expectation::check_collections(step, refusals, &collections, now_ms)
    }

    fn request(&self, subject: &mut Subject, step: &CaseStep) -> Result<StepResult, CaseFailure> {
        let (Subject { instance, entity, id, .. }, description) =
            (subject, self.component.description());
        if description.command(&step.when).is_some() {
            let mut handled = instance.handle(
                entity,
                id,
                &step.sender()?,
                step.principal().as_ref(),
                &step.when,
                &step.body(),
            );
            if let Ok(Ok(outcome)) = &mut handled {
                self.add_request_keys(outcome);
            }
            return Ok(handled);
        }
        description.query(&step.when).ok_or(CaseFailure::UnknownOperation)?;
        let reply = instance.query(entity, id, step.principal().as_ref(), &step.when, &step.body());
        Ok(reply.map(|reply| reply.map(|reply| Outcome { reply, ..Outcome::default() })))
    }

    /// The commands of a case have no request ids, from which a node would derive the keys.
    fn add_request_keys(&self, outcome: &mut Outcome) {
        for effect in outcome.effects.iter_mut().filter(|effect| effect.kind == HttpRequest::KIND) {
            HttpRequest::add_idempotency_key(effect, || {
                let mut bytes = [0; 16];
                fill_randomly(&mut bytes, &self.seed);
                format!("{:032x}", u128::from_le_bytes(bytes))
            });
        }
    }
}

fn fill_randomly(bytes: &mut [u8], next_seed: &AtomicU64) {
    let mut random = Random::new(next_seed.fetch_add(1, Relaxed));
    bytes.fill_with(|| random.below(256) as u8);
}

impl Subject {
    fn restore(&mut self) -> Result<(), CaseFailure> {
        let snapshot = self.instance.snapshot(&self.entity, &self.id)?;
        let restored = self.instance.restore(&self.id, &snapshot)?.map_err(CaseFailure::Restore)?;
        Ok(self.instance.release(std::mem::replace(&mut self.entity, restored))?)
    }

    /// The copies are in the same instance, so that state in global variables causes a difference.
    fn check_determinism(&mut self) -> Result<(), CaseFailure> {
        let Self { instance, entity, id, journal } = self;
        let before = instance.snapshot(entity, id)?;
        let replayed = replay(instance, id, journal)?;
        let restored = instance.restore(id, &before)?.map_err(CaseFailure::Restore)?;
        for (after, copy) in [("a replay", replayed), ("restoring its snapshot", restored)] {
            let state = instance.snapshot(&copy, id)?;
            if state != before {
                let [before, state] =
                    [&before, &state].map(|bytes| String::from_utf8_lossy(bytes).into_owned());
                return Err(CaseFailure::Nondeterministic { after, before, state });
            }
            instance.release(copy)?;
        }
        Ok(())
    }
}

fn replay(
    instance: &mut Instance,
    id: &EntityId,
    journal: &[Event],
) -> Result<Entity, CaseFailure> {
    let entity = instance.create(id)?;
    instance.apply(&entity, id, journal)?.map_err(CaseFailure::Replay)?;
    Ok(entity)
}
