//! Brings the copy of a standby's node up to date.
//!
//! The copy takes a roster only together with a state that fits it. So the node serves reads, and can be promoted, at any time.

use std::fmt::Display;

use bytes::Bytes;
use stead_api::CollectionError;
use stead_crdt::{Roster, StateLoader, VersionVector};

use super::load::Load;
use super::messages::{CopyPart, PullReply, PullRequest, Source};
use crate::{
    Collections, Role,
    blocking::run_blocking,
    messages::{decode_deltas, encode},
    replica::{Published, Work},
};

/// The most requests in one pull. That is more than a copy in any memory needs.
const REQUESTS_MAX: usize = 100_000;

/// One call of [`Collections::follow_source`].
struct Pull<'a> {
    replica: &'a Collections,
    load: &'a mut Option<Load>,
    /// The version of the first source. A busy primary is always ahead of the latest reply.
    target: Option<VersionVector>,
    /// Whether the copy has begun during this pull, so that it has everything.
    is_copy_recent: bool,
}

/// What follows a reply. `None` if the pull is complete.
type NextRequest = Result<Option<PullRequest>, CollectionError>;

impl Collections {
    /// Stores every update that a majority of the primary had at the call, with the records of requests. If the source is
    /// a follower itself, stores all that it had. `call` carries a request to [`Self::serve_standby`] or
    /// [`Self::serve_follower`] on the source.
    ///
    /// One request is enough, unless the node is far behind.
    ///
    /// # Errors
    /// If a request fails, or the node doesn't follow. The next call continues a copy that has begun.
    pub async fn follow_source<F: Future<Output = Result<Bytes, E>>, E: Display>(
        &self,
        mut call: impl FnMut(Bytes) -> F,
    ) -> Result<(), CollectionError> {
        let load = &mut *self.load.lock().await;
        let mut pull = Pull { replica: self, load, target: None, is_copy_recent: false };
        let mut request = pull.first_request()?;
        for _ in 0..REQUESTS_MAX {
            let reply = call(encode(&request).into()).await.map_err(unavailable)?;
            match pull.take(postcard::from_bytes(&reply).map_err(|_| unreadable())?).await? {
                Some(next) => request = next,
                None => return Ok(()),
            }
        }
        Err(unavailable("the collections of the source have no end"))
    }
}

impl Pull<'_> {
    fn first_request(&self) -> Result<PullRequest, CollectionError> {
        let own = self.replica.published();
        if own.failure.is_some() || self.replica.role() != Role::Following {
            return Err(self.refusal());
        }
        Ok(match &*self.load {
            Some(load) => PullRequest::Part(load.next.clone()),
            None if own.has_copy() => PullRequest::Deltas(own.state().version().clone()),
            None => PullRequest::Copy,
        })
    }

    async fn take(&mut self, reply: PullReply) -> NextRequest {
        match reply {
            PullReply::Unused => Ok(None),
            PullReply::Deltas { source, deltas, is_cut } => {
                self.take_deltas(source, deltas, is_cut).await
            }
            PullReply::Copy { source, part } => {
                check_source(&source, &self.replica.published())?;
                self.is_copy_recent = true;
                self.take_part(source.roster, StateLoader::default(), part).await
            }
            PullReply::Part(part) => {
                let Load { roster, loader, .. } = self.load.take().ok_or_else(unreadable)?;
                self.take_part(roster, loader, part).await
            }
            PullReply::CopyExpired => {
                *self.load = None;
                match self.is_copy_recent {
                    true => Err(unavailable("the source has dropped its copy of the collections")),
                    false => self.first_request().map(Some),
                }
            }
        }
    }

    async fn take_deltas(
        &mut self,
        source: Source,
        deltas: Vec<Bytes>,
        is_cut: bool,
    ) -> NextRequest {
        let own = self.replica.published();
        check_source(&source, &own)?;
        if !have_same_history(&source, &own) {
            return Ok(Some(PullRequest::Copy));
        }
        let (Source { roster, version, .. }, roster_version) = (source, own.roster().version);
        let is_idle = deltas.is_empty()
            && roster.version <= roster_version
            && own.durable.confirmed.includes(&version);
        drop(own);
        if !is_idle {
            let (deltas, held) =
                (decode_deltas(deltas).map_err(|_| unreadable())?, version.clone());
            self.submit(Work::FollowDeltas { roster_version, roster, deltas, held }).await?;
        }
        let own = self.replica.published().state().version().clone();
        if own.includes(&version) || own.includes(self.target.get_or_insert(version)) {
            return Ok(None);
        }
        Ok(Some(if is_cut { PullRequest::Deltas(own) } else { PullRequest::Copy }))
    }

    async fn take_part(
        &mut self,
        roster: Roster,
        mut loader: StateLoader,
        part: CopyPart,
    ) -> NextRequest {
        let loaded = run_blocking(move || {
            let mut state = None;
            for chunk in part.chunks {
                state = loader.push(postcard::from_bytes(&chunk).ok()?);
            }
            Some((loader, state))
        });
        match (loaded.await, part.next) {
            (Some((loader, None)), Some(next)) => *self.load = Some(Load { roster, loader, next }),
            (Some((_, Some(state))), None) if roster.fits(&state) => {
                self.submit(Work::FollowCopy { roster, state: state.into() }).await?;
                tracing::info!("loaded the collections of the primary");
                if self.is_copy_recent {
                    return Ok(None);
                }
            }
            _ => return Err(unreadable()),
        }
        self.first_request().map(Some)
    }

    async fn submit(&self, work: Work) -> Result<(), CollectionError> {
        if self.replica.submit(work).await { Ok(()) } else { Err(self.refusal()) }
    }

    fn refusal(&self) -> CollectionError {
        unavailable(self.replica.failure().unwrap_or_else(|| "this node's role has changed".into()))
    }
}

/// Whether the copy with the earlier roster fits the later roster, so that deltas can bring the follower up to date.
fn have_same_history(source: &Source, own: &Published) -> bool {
    own.has_copy()
        && match source.roster.version > own.roster().version {
            true => source.roster.admits(own.state().version(), own.state().history()),
            false => own.roster().admits(&source.version, source.roster.history),
        }
}

/// An earlier copy must not replace this node's, unless the primary has gone back to it after a quorum recovery.
fn check_source(source: &Source, own: &Published) -> Result<(), CollectionError> {
    let is_earlier = source.roster.promotions() < own.roster().promotions()
        || source.is_follower && source.roster.version < own.roster().version;
    match is_earlier && own.has_copy() && !have_same_history(source, own) {
        true => Err(unavailable("the collections of the source are older than those of this node")),
        false => Ok(()),
    }
}

fn unavailable(reason: impl Display) -> CollectionError {
    CollectionError::Unavailable(reason.to_string())
}

fn unreadable() -> CollectionError {
    unavailable(
        "the source's reply about collections can't be read; run the same version in both clusters",
    )
}
