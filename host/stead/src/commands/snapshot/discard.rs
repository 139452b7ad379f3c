//! `stead snapshot --discard`: replaces the snapshots of an entity or a type.

use http::Method;
use serde_json::json;
use stead_client::{Request, entity_path, path_segment, type_path};
use stead_model::{Address, EntityId, EntityType};
use stead_terminal::{CliError, escape_controls, format_count, spinner};

use super::Target;
use crate::client_flags::Session;

/// The most entities that the result names. It counts all.
const LISTED_MAX: usize = 100;

#[derive(serde::Deserialize)]
struct Page {
    entities: Vec<EntityId>,
    next: Option<String>,
}

#[derive(Default)]
struct Totals {
    discarded: u64,
    without_snapshot: u64,
    kept: u64,
    /// Why the first snapshots were kept.
    reasons: Vec<String>,
}

/// Fails if an entity has to keep its snapshot.
pub(super) async fn run(session: &Session, target: &Target) -> Result<(), CliError> {
    let (screen, mut totals) = (&session.screen, Totals::default());
    match target {
        Target::Entity(address) => totals.add(discard(session, address.clone()).await)?,
        Target::Type(entity_type) => discard_all(session, entity_type, &mut totals).await?,
    }
    let Totals { discarded, without_snapshot, kept, reasons } = totals;
    if screen.json {
        screen.json(&json!({
            "discarded": discarded, "without-snapshot": without_snapshot, "kept": kept, "reasons": reasons,
        }))?;
    } else {
        reasons.iter().for_each(|reason| screen.warning(escape_controls(reason)));
        let (discarded, others) = (format_count(discarded), format_count(without_snapshot));
        screen.success(format_args!(
            "snapshots computed again: {discarded}; entities without one: {others}"
        ));
    }
    match kept {
        0 => Ok(()),
        _ => Err(CliError::failed(format!(
            "snapshots that can't be discarded: {}",
            format_count(kept)
        ))),
    }
}

async fn discard_all(
    session: &Session,
    entity_type: &EntityType,
    totals: &mut Totals,
) -> Result<(), CliError> {
    let action = format!("listing the entities of {entity_type}");
    // A listing of an unknown type is empty, not an error.
    session.admin.send(&action, Request::get(type_path(entity_type))).await?;
    let progress = spinner(&session.screen, "discarding snapshots");
    let (first, mut done) = (format!("{}/entities?limit=1000", type_path(entity_type)), 0);
    let mut next = Some(first.clone());
    while let Some(path) = next {
        let page: Page = session.admin.send(&action, Request::get(path)).await?.json(&action)?;
        // One at a time, because a partition refuses a second replay.
        for id in page.entities {
            let address = Address { entity_type: entity_type.clone(), id };
            totals.add(discard(session, address).await)?;
            done += 1;
            progress.set_message(format!("discarding snapshots: {} entities", format_count(done)));
        }
        next = page.next.map(|after| format!("{first}&after={}", path_segment(&after)));
    }
    Ok(())
}

async fn discard(session: &Session, address: Address) -> Result<(), CliError> {
    let (action, path) = (format!("discarding the snapshot of {address}"), entity_path(&address));
    let request = Request::new(Method::DELETE, format!("{path}/snapshot"));
    session.admin.send(&action, request).await.map(drop)
}

impl Totals {
    /// Counts a result. Returns an error that doesn't concern one entity.
    fn add(&mut self, result: Result<(), CliError>) -> Result<(), CliError> {
        match result {
            Ok(()) => self.discarded += 1,
            Err(error) if error.problem_code() == Some("no-snapshot") => self.without_snapshot += 1,
            Err(error)
                if matches!(error.problem_code(), Some("snapshot-needed" | "deadline-passed")) =>
            {
                self.kept += 1;
                self.reasons.extend((self.reasons.len() < LISTED_MAX).then_some(error.message));
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }
}
