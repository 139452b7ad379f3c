//! What operators rely on: encryption, access, monitoring, backups and upgrades.

mod backup;
mod cluster_secret;
mod collections_backup;
mod operator_access;
mod otlp;
mod privacy;
mod prometheus;
pub mod rollout;
mod server;
mod standby;
mod tls;
mod upgrade;
