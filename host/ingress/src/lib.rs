//! The HTTP servers of a node: the entity endpoints and the admin API.
//!
//! [`serve_ingress`] passes commands and queries to entities. [`serve_admin`] deploys types and
//! shows the state of entities, node and cluster. Both forward to a [`Service`](stead_api::Service),
//! and know nothing of partitions, journals or guests.
//!
//! Both speak HTTP/1.1 and HTTP/2 (with prior knowledge), and return errors as
//! `application/problem+json`. The exception are requests that hyper itself refuses, because
//! they are malformed or have a head that is too large: those get `400`, `414` or `431` without
//! a body.
//!
//! Everything has a limit, see [`ConnectionLimits`], [`BodyLimits`], [`IngressOptions`] and
//! [`AdminOptions`].

#![forbid(unsafe_code)]

mod admin;
mod allowed_host;
mod arguments;
mod bearer_token;
mod content_encoding;
mod cors;
mod entity;
mod feed_pages;
mod json;
mod limits;
mod monitoring;
mod origin;
mod percent;
mod problem;
mod query_pairs;
mod read_your_writes;
mod request_body;
mod routes;
mod server;
mod server_sent_events;
mod service_errors;
mod view_response;

pub use admin::serve_admin;
pub use allowed_host::{AllowedHost, InvalidAllowedHost};
pub use entity::{RouteError, check_routes, serve_ingress};
pub use limits::{AdminOptions, BodyLimits, ConnectionLimits, IngressOptions};
pub use monitoring::serve_monitoring;
pub use server::{
    CertificateError, ConnectionCounts, Listener, TlsCertificate, Withdrawal, listen,
};
