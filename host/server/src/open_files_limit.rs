//! The limit of open files, which bounds how many connections a node accepts.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Enough for 10,000 connections and the files of all stores. Less is worth a warning.
const OPEN_FILES_MIN: u64 = 16_384;
/// The limits that are tried, in this order, if the system refuses the hard limit.
const FALLBACK_LIMITS: [u64; 3] = [61_440, 24_576, 10_240];

/// The files of a node beside its stores and its servers' sockets: the log, peers, child processes.
const OWN_FILES_MIN: u64 = 64;
/// The most sockets that are kept for the admin API: its default connections and refusals.
const ADMIN_SOCKETS_RESERVED: u64 = 1_200;

/// How many sockets each HTTP server may have, so that the node can still open its files.
#[derive(Debug, PartialEq, Eq)]
pub struct ServerSockets {
    pub ingress: u64,
    pub admin: u64,
}

impl ServerSockets {
    /// The node keeps a file for each store, and an eighth of the limit for views and outgoing requests.
    pub fn within(open_files_max: u64, partitions: u16) -> Self {
        let own = OWN_FILES_MIN + u64::from(partitions) + open_files_max / 8;
        // With many partitions, a node of a cluster has only some of the stores.
        let sockets = open_files_max.saturating_sub(own).max(open_files_max / 4);
        let admin = (sockets / 4).min(ADMIN_SOCKETS_RESERVED).max(sockets / 16);
        Self { ingress: sockets - admin, admin }
    }
}

/// Raises the soft limit to the hard limit. Returns the limit that is now in force.
pub fn raise_open_files_limit() -> u64 {
    let limit = getrlimit(Resource::Nofile);
    let raise = |current| setrlimit(Resource::Nofile, Rlimit { current, maximum: limit.maximum });
    // macOS reports no hard limit, but refuses more than `kern.maxfilesperproc`.
    let fallbacks = FALLBACK_LIMITS.into_iter().filter(|max| limit.current < Some(*max));
    if limit.current != limit.maximum
        && let Err(error) =
            fallbacks.fold(raise(limit.maximum), |raised, max| raised.or_else(|_| raise(Some(max))))
    {
        tracing::warn!(%error, "could not raise the limit of open files");
    }
    let open_files_max = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    if open_files_max < OPEN_FILES_MIN {
        tracing::warn!(
            open_files_max,
            "the limit of open files is low, so the node accepts few connections; raise the hard \
             limit (ulimit -Hn, or LimitNOFILE in systemd) to {OPEN_FILES_MIN} or more"
        );
    }
    open_files_max
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn servers_share_the_files_that_the_node_leaves() {
        assert_eq!(ServerSockets::within(256, 12), ServerSockets { ingress: 111, admin: 37 });
        let many = ServerSockets::within(16_384, 12);
        assert_eq!(many, ServerSockets { ingress: 13_060, admin: 1_200 });
    }

    #[test]
    fn soft_limit_is_raised_to_hard_limit() {
        raise_open_files_limit();
        let limit = getrlimit(Resource::Nofile);
        assert_eq!(limit.current, limit.maximum);
    }
}
