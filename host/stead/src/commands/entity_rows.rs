//! The status of an entity as rows of a table.

use stead_api::EntityStatus;
use stead_terminal::{Table, format_bytes, format_count};

/// Adds a row for each part of an entity's status.
pub fn add_entity_rows(table: &mut Table, entity: &EntityStatus) {
    let snapshot = entity.snapshot_sequence.map(|sequence| format_count(sequence.get()));
    table.add("last sequence number", format_count(entity.last_sequence.get()));
    table.add("snapshot at", snapshot.unwrap_or_else(|| "none".into()));
    table.add("in memory", if entity.active { "yes" } else { "no" });
    if let Some(memory) = entity.instance_memory_bytes {
        table.add("instance memory", format!("{}, shared by its entities", format_bytes(memory)));
    }
    table.add("queued requests", format_count(entity.queued_requests));
    table.add("last replay", last_replay(entity));
    if entity.quarantined {
        table.add("quarantined", "yes, its code failed; it runs in an instance of its own");
    }
    if let Some(ms) = entity.circuit_open_ms {
        let seconds = ms.div_ceil(1_000);
        let text = format!("for {seconds} s, because calls keep reaching their time limit");
        table.add("refuses requests", text);
    }
    if let Some(reason) = &entity.replay_error {
        table.add("replay fails", reason.clone());
    }
    if let Some(reason) = &entity.replay_mismatch {
        table.add("replay differs", reason.clone());
    }
}

fn last_replay(entity: &EntityStatus) -> String {
    let Some(events) = entity.last_replay_events.map(format_count) else { return "none".into() };
    match entity.last_replay_us.unwrap_or(0) {
        us @ 0..1_000 => format!("{events} events in {us} µs"),
        us => format!("{events} events in {}.{} ms", us / 1_000, us % 1_000 / 100),
    }
}
