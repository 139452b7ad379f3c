//! Measures what guests cost: the time of a command, query and replayed event, and the time and
//! memory of an instance and an entity.
//!
//!     cargo run --release -p stead-sandbox --example guest_cost [COMPONENT COMMAND BODY QUERY]
//!
//! Without arguments, this measures the guest `tests/guests/faulty`. An entity must accept the command
//! any number of times. The event that the command records is replayed. `STEAD_BENCH_DIVISOR=100` divides all counts, for
//! slower languages.

use std::{
    error::Error,
    hint::black_box,
    time::{Duration, Instant},
};

use stead_model::{EntityId, EntityType, GuestLimits, Outcome, Sender};
use stead_sandbox::{Entity, Instance, LoadedComponent, Sandbox, SandboxOptions};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// The measured component and its requests.
struct Subject {
    component: LoadedComponent,
    entity_type: EntityType,
    command: String,
    body: String,
    query: String,
}

impl Subject {
    fn handle(&self, instance: &mut Instance, entity: &Entity, id: &EntityId) -> Result<Outcome> {
        let result = instance.handle(
            entity,
            id,
            &Sender::Client,
            None,
            &self.command,
            self.body.as_bytes(),
        )?;
        Ok(result.map_err(|rejection| rejection.message)?)
    }
}

fn main() -> Result<()> {
    let mut arguments = std::env::args().skip(1);
    let path = match arguments.next() {
        Some(path) => path.into(),
        None => stead_guest_builder::guest("faulty"),
    };
    let mut argument = |usual: &str| arguments.next().unwrap_or_else(|| usual.to_owned());
    let (command, body, query) = (argument("add"), argument("1"), argument("total"));
    let cache = tempfile::tempdir()?;
    let load = || -> Result<(LoadedComponent, Duration)> {
        let cache_dir = Some(cache.path().join("compiled"));
        let sandbox = Sandbox::new(SandboxOptions {
            cache_dir,
            ..SandboxOptions::new(GuestLimits::default())
        })?;
        let begin = Instant::now();
        Ok((sandbox.load_file(&path)?, begin.elapsed()))
    };
    let ((_, compiled), (component, cached)) = (load()?, load()?);
    println!(
        "component          {} bytes, {} of machine code, compiled in {compiled:.2?}, from the cache in {cached:.2?}",
        component.component_bytes(),
        component.machine_code_bytes(),
    );
    let subject =
        Subject { component, entity_type: EntityType::new("measured")?, command, body, query };
    calls(&subject)?;
    replay(&subject)?;
    for count in [100_000, 1_000_000] {
        entities(&subject, scaled(count))?;
    }
    instances(&subject)?;
    Ok(())
}

/// Returns the shortest of several rounds, which other processes disturbed the least.
fn best(rounds: usize, mut round: impl FnMut() -> Result<Duration>) -> Result<Duration> {
    let mut best = Duration::MAX;
    for _ in 0..rounds {
        best = best.min(round()?);
    }
    Ok(best)
}

fn scaled(count: u32) -> u32 {
    count
        / std::env::var("STEAD_BENCH_DIVISOR").ok().and_then(|text| text.parse().ok()).unwrap_or(1)
}

fn each(whole: Duration, count: u32) -> f64 {
    whole.as_secs_f64() * 1e6 / f64::from(count)
}

fn calls(subject: &Subject) -> Result<()> {
    let count = scaled(200_000);
    let mut instance = subject.component.instantiate(&subject.entity_type)?;
    let id = EntityId::new("42")?;
    let entity = instance.create(&id)?;
    let command = best(5, || {
        let begin = Instant::now();
        for _ in 0..count {
            black_box(subject.handle(&mut instance, &entity, &id)?);
        }
        Ok(begin.elapsed())
    })?;
    let query = best(5, || {
        let begin = Instant::now();
        for _ in 0..count {
            black_box(
                instance
                    .query(&entity, &id, None, &subject.query, b"")?
                    .map_err(|rejection| rejection.message)?,
            );
        }
        Ok(begin.elapsed())
    })?;
    println!("command            {:.2} µs", each(command, count));
    println!("query              {:.2} µs", each(query, count));
    Ok(())
}

fn replay(subject: &Subject) -> Result<()> {
    let mut instance = subject.component.instantiate(&subject.entity_type)?;
    let id = EntityId::new("42")?;
    let entity = instance.create(&id)?;
    let event = subject.handle(&mut instance, &entity, &id)?.events.pop();
    let event = event.ok_or("the command records no event")?;
    println!("event              {} bytes, {:?}", event.size(), event.name);
    for batch in [1_usize, 16, 256, 4_096] {
        let events = vec![event.clone(); batch];
        let calls = (scaled(200_000) as usize / batch).max(1);
        let whole = best(5, || {
            let begin = Instant::now();
            for _ in 0..calls {
                instance.apply(&entity, &id, &events)??;
            }
            Ok(begin.elapsed())
        })?;
        let rate = (calls * batch) as f64 / whole.as_secs_f64();
        println!(
            "replay             {rate:.0} events/s, {:.2} µs each, {batch} per call",
            1e6 / rate
        );
    }
    Ok(())
}

fn instances(subject: &Subject) -> Result<()> {
    let count = scaled(2_000);
    let id = EntityId::new("42")?;
    let mut kept = Vec::with_capacity(count as usize);
    let before = resident_bytes()?;
    let begin = Instant::now();
    for _ in 0..count {
        kept.push(subject.component.instantiate(&subject.entity_type)?);
    }
    let made = begin.elapsed();
    let begin = Instant::now();
    for instance in &mut kept {
        let entity = instance.create(&id)?;
        subject.handle(instance, &entity, &id)?;
    }
    let first = begin.elapsed();
    let resident = resident_bytes()?.saturating_sub(before);
    println!("instance           {:.1} µs to create", each(made, count));
    println!("                   {:.1} µs more until its first entity replies", each(first, count));
    println!(
        "                   {} KiB resident, with one entity; with all {count} the process has {} KiB of page tables and {} mappings",
        (resident / count as usize) >> 10,
        page_table_bytes()? >> 10,
        std::fs::read_to_string("/proc/self/maps")?.lines().count()
    );
    let begin = Instant::now();
    drop(kept);
    println!("                   {:.1} µs to drop", each(begin.elapsed(), count));
    Ok(())
}

fn entities(subject: &Subject, count: u32) -> Result<()> {
    let mut instance = subject.component.instantiate(&subject.entity_type)?;
    let ids: Vec<EntityId> =
        (0..count).map(|n| EntityId::new(&n.to_string())).collect::<std::result::Result<_, _>>()?;
    let mut kept = Vec::with_capacity(ids.len());
    let before = resident_bytes()?;
    let begin = Instant::now();
    for id in &ids {
        let entity = instance.create(id)?;
        subject.handle(&mut instance, &entity, id)?;
        kept.push(entity);
    }
    let made = begin.elapsed();
    let resident = resident_bytes()?.saturating_sub(before);
    println!(
        "entity             {} bytes each with its handle ({} of it linear memory, {} the handle), {} of them in one instance, {:.2} µs to create one and handle a command",
        resident / ids.len(),
        instance.memory_bytes() / ids.len(),
        size_of::<Entity>(),
        count,
        each(made, count)
    );
    Ok(())
}

fn resident_bytes() -> Result<usize> {
    status("VmRSS:")
}

fn page_table_bytes() -> Result<usize> {
    status("VmPTE:")
}

fn status(name: &str) -> Result<usize> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let line = status.lines().find(|line| line.starts_with(name)).ok_or("unknown field")?;
    let kilobytes: usize = line.split_whitespace().nth(1).ok_or("no number")?.parse()?;
    Ok(kilobytes << 10)
}
