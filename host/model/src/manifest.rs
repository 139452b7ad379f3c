//! The manifest of an entity type, which is deployed with its component.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::{
    Authentication, CollectionSettings, ConsumerGroup, DeployedSubscription, Description,
    Destination, EntityType, SUBSCRIPTIONS_MAX, Subscription, SubscriptionControls, SubscriptionId,
    Webhook, subscription::check_name,
};

/// The most routes of a type.
pub const ROUTES_MAX: usize = 128;

/// The settings of an entity type: the file `entity.toml` of its project.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Manifest {
    /// The name of the type.
    #[serde(rename = "type")]
    pub entity_type: EntityType,
    /// Whether entities share instances.
    #[serde(default)]
    pub isolation: Isolation,
    /// When snapshots are taken.
    #[serde(default)]
    pub snapshot: SnapshotPolicy,
    /// Which events are kept.
    #[serde(default)]
    pub retention: Retention,
    /// The tokens that callers must send. Without it, anyone who reaches the ingress can call the type.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authentication: Option<Authentication>,
    /// Commands that only messages of entities can send. For other callers they don't exist.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub internal_commands: Vec<String>,
    /// The hosts to which entities can send HTTP requests: `api.example.com`, or `*.example.com` for all
    /// of its subdomains.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub http_hosts: Vec<String>,
    /// Events of other types that entities of this type get as commands, by the name of the subscription.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub subscriptions: BTreeMap<String, Subscription>,
    /// HTTP services that get events of this type, by the name of the webhook.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub webhooks: BTreeMap<String, Webhook>,
    /// Groups of programs that ask for events of this type and acknowledge them, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub consumer_groups: BTreeMap<String, ConsumerGroup>,
    /// The events that HTTP clients can follow at `/events/…`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub public_events: BTreeSet<String>,
    /// Whether the commands and queries are offered as tools at `/mcp`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub mcp: bool,
    /// HTTP routes in addition to `/entities/…`.
    #[serde(default, rename = "route", skip_serializing_if = "Vec::is_empty")]
    pub routes: Vec<Route>,
    /// Set if the name is that of a collection.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub collection: Option<CollectionSettings>,
}

/// How entities of a type are isolated from each other.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Isolation {
    /// Many entities share an instance and its memory.
    #[default]
    Shared,
    /// Each entity has an instance, and so a memory, of its own.
    Entity,
}

/// When an entity's state is stored, so that replay can start there: at whichever limit is reached
/// first.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct SnapshotPolicy {
    /// The number of events after which a snapshot is due; 0 for never.
    pub every_events: u64,
    /// The bytes of events after which a snapshot is due; 0 for never.
    pub every_bytes: u64,
}

impl Default for SnapshotPolicy {
    fn default() -> Self {
        Self { every_events: 1_000, every_bytes: 1 << 20 }
    }
}

/// Which events are kept once a snapshot covers them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct Retention {
    /// How many events before a snapshot are kept; older ones are dropped when the snapshot is stored.
    /// `None`, the default, keeps all. Without the events, a version of the code that can't read the
    /// snapshot can't be deployed any more.
    pub events_behind_snapshot: Option<u64>,
}

/// The HTTP method of a route.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
#[expect(missing_docs, reason = "these are the HTTP methods")]
pub enum Method {
    Get,
    Post,
    Put,
    Patch,
    Delete,
}

/// A custom HTTP route, such as `POST /carts/{id}/items` for the command `add-item`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Route {
    /// The method. `GET` routes call queries, all others call commands.
    pub method: Method,
    /// The path, with `{id}` in place of the entity's id. Other parameters, such as `{sku}`, become
    /// fields of the JSON argument.
    pub path: String,
    /// The command that the route calls.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command: Option<String>,
    /// The query that the route calls.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub query: Option<String>,
}

/// Why a manifest is not accepted.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ManifestError {
    /// It has more than [`ROUTES_MAX`] routes.
    #[error("it has {0} routes; the limit is {ROUTES_MAX}")]
    TooManyRoutes(usize),
    /// The component has no such command.
    #[error("internal-commands: the component has no command {0:?}")]
    UnknownInternalCommand(String),
    /// The settings of authentication are not valid.
    #[error("authentication: {0}")]
    Authentication(&'static str),
    /// The table `[collection]` is not valid, or doesn't fit the rest.
    #[error("collection: {0}")]
    Collection(&'static str),
    /// A host is not valid.
    #[error("http-hosts: {}", host_mistake(.0))]
    HttpHost(String),
    /// It has more than [`SUBSCRIPTIONS_MAX`] subscriptions of all kinds.
    #[error(
        "it has {0} subscriptions, webhooks and consumer groups; the limit is {SUBSCRIPTIONS_MAX}"
    )]
    TooManySubscriptions(usize),
    /// The component has no such event.
    #[error("public-events: the component has no event {0:?}")]
    UnknownPublicEvent(String),
    /// A subscription, webhook or consumer group is not valid.
    #[error("{kind} {name:?}: {reason}")]
    Subscription {
        /// Which of the three it is.
        kind: &'static str,
        /// Its name.
        name: String,
        /// What is wrong.
        reason: String,
    },
    /// A route is not valid.
    #[error("route {path}: {reason}")]
    Route {
        /// The route's path.
        path: String,
        /// What is wrong, in a sentence.
        reason: String,
    },
}

impl Manifest {
    /// A manifest with default settings.
    #[must_use]
    pub fn new(entity_type: EntityType) -> Self {
        Self {
            entity_type,
            isolation: Isolation::default(),
            snapshot: SnapshotPolicy::default(),
            retention: Retention::default(),
            authentication: None,
            internal_commands: Vec::new(),
            http_hosts: Vec::new(),
            subscriptions: BTreeMap::new(),
            webhooks: BTreeMap::new(),
            consumer_groups: BTreeMap::new(),
            public_events: BTreeSet::new(),
            mcp: false,
            routes: Vec::new(),
            collection: None,
        }
    }

    /// Whether HTTP requests can be sent to a host: those of entities, and those of webhooks.
    #[must_use]
    pub fn allows_host(&self, host: &str) -> bool {
        let host = host.to_ascii_lowercase();
        let is_listed = self.http_hosts.iter().any(|allowed| match allowed.strip_prefix('*') {
            Some(domain) => host.ends_with(domain),
            None => host == *allowed,
        });
        is_listed || self.webhooks.values().any(|webhook| webhook.host().as_ref() == Some(&host))
    }

    /// The subscriptions of all kinds.
    #[must_use]
    pub fn deployed_subscriptions(
        &self,
        controls: &SubscriptionControls,
    ) -> Vec<DeployedSubscription> {
        let own = &self.entity_type;
        let deployed = |name: &str, source: &EntityType, destination| {
            let id = SubscriptionId::new(own, name);
            let control = controls.get(&id).copied().unwrap_or_default();
            DeployedSubscription { id, source: source.clone(), destination, control }
        };
        let subscriptions = self.subscriptions.iter().map(|(name, subscription)| {
            deployed(name, &subscription.source, Destination::Entities(subscription.clone()))
        });
        let webhooks = self
            .webhooks
            .iter()
            .map(|(name, webhook)| deployed(name, own, Destination::Webhook(webhook.clone())));
        let groups = self
            .consumer_groups
            .iter()
            .map(|(name, group)| deployed(name, own, Destination::ConsumerGroup(group.clone())));
        subscriptions.chain(webhooks).chain(groups).collect()
    }

    /// Whether a subscription of any kind, or the public stream, lists deletions.
    #[must_use]
    pub fn reads_deletions(&self) -> bool {
        let subscriptions = self.deployed_subscriptions(&SubscriptionControls::new());
        self.public_events.contains(crate::Event::DELETED)
            || subscriptions.iter().any(|one| one.includes(crate::Event::DELETED))
    }

    /// Checks the routes, internal commands, hosts, subscriptions and webhooks. All but the hosts
    /// must match the component's description.
    ///
    /// # Errors
    /// The first that is not valid.
    pub fn check(&self, description: &Description) -> Result<(), ManifestError> {
        if let Some(mistake) = self.collection_mistake(description) {
            return Err(ManifestError::Collection(mistake));
        }
        let mut internal = self.internal_commands.iter();
        if let Some(unknown) = internal.find(|name| description.command(name).is_none()) {
            return Err(ManifestError::UnknownInternalCommand(unknown.clone()));
        }
        if let Some(invalid) = self.http_hosts.iter().find(|host| !is_host(host)) {
            return Err(ManifestError::HttpHost(invalid.clone()));
        }
        let mut public = self.public_events.iter();
        if let Some(unknown) = public.find(|name| !description.has_feed_event(name)) {
            return Err(ManifestError::UnknownPublicEvent(unknown.clone()));
        }
        self.check_subscriptions(description)?;
        if let Some(mistake) = self.authentication.as_ref().and_then(Authentication::mistake) {
            return Err(ManifestError::Authentication(mistake));
        }
        if self.routes.len() > ROUTES_MAX {
            return Err(ManifestError::TooManyRoutes(self.routes.len()));
        }
        for route in &self.routes {
            check_route(route, description, &self.internal_commands)
                .map_err(|reason| ManifestError::Route { path: route.path.clone(), reason })?;
        }
        Ok(())
    }

    fn collection_mistake(&self, description: &Description) -> Option<&'static str> {
        match (&self.collection, *description == crate::collection::description()) {
            (None, false) => None,
            (None, true) => Some("the manifest needs the table [collection], with a kind"),
            (Some(_), false) => Some("deploy this manifest with `stead deploy --collection NAME`"),
            (Some(settings), true) => {
                let rest = Self { collection: None, authentication: None, ..self.clone() };
                let has_more = rest != Self::new(self.entity_type.clone());
                let mistake = "a collection has only the tables [collection] and [authentication]";
                has_more.then_some(mistake).or(settings.mistake())
            }
        }
    }

    fn check_subscriptions(&self, description: &Description) -> Result<(), ManifestError> {
        let subscriptions = self.deployed_subscriptions(&SubscriptionControls::new());
        if subscriptions.len() > SUBSCRIPTIONS_MAX {
            return Err(ManifestError::TooManySubscriptions(subscriptions.len()));
        }
        let mut names = BTreeSet::new();
        subscriptions.iter().try_for_each(|subscription| {
            let name = subscription.id.name();
            let declared = subscription.destination.declared();
            let kind = declared.settings().kind;
            let mut checked = check_name(name).and_then(|()| declared.check(description));
            if !names.insert(name) {
                checked = Err("a subscription or webhook has the same name".into());
            }
            checked.map_err(|reason| ManifestError::Subscription {
                kind,
                name: name.into(),
                reason,
            })
        })
    }
}

/// Whether this is a host in lower case, without scheme and port. `*.` can stand for subdomains.
fn is_host(text: &str) -> bool {
    let host = text.strip_prefix("*.").unwrap_or(text);
    let is_plain = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || b"-.:[]".contains(&b);
    host.parse::<http::uri::Authority>().is_ok_and(|parsed| parsed.host() == host)
        && host.bytes().all(is_plain)
}

/// Says why a text is not a host. Scheme, port and path are not dropped, because they would seem to limit the requests.
fn host_mistake(text: &str) -> String {
    let lower_case = text.trim().to_ascii_lowercase();
    let (scheme, rest) = lower_case.split_once("://").unwrap_or(("", &lower_case));
    let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let (host, port) = match authority.rsplit_once(':') {
        Some((host, port)) if port.parse::<u16>().is_ok() => (host, port),
        _ => (authority, ""),
    };
    if !is_host(host) {
        return format!("expected a host such as api.example.com or *.example.com, not {text:?}");
    }
    let parts = [(scheme, "a scheme"), (port, "a port"), (path, "a path")];
    let surplus: Vec<_> =
        parts.into_iter().filter(|(part, _)| !part.is_empty()).map(|(_, name)| name).collect();
    let surplus =
        if surplus.is_empty() { "capitals or spaces".into() } else { surplus.join(" and ") };
    format!("{text:?} has {surplus}; write {host:?}, which allows all URLs of that host")
}

fn check_route(
    route: &Route,
    description: &Description,
    internal_commands: &[String],
) -> Result<(), String> {
    if !route.path.starts_with('/') || route.path.len() > 256 {
        return Err("the path must start with a slash and have at most 256 bytes".into());
    }
    let first = route.path.split('/').nth(1);
    if let Some(
        first @ ("consumer-groups" | "entities" | "events" | "mcp" | "openapi" | "requests"
        | "topics" | "views"),
    ) = first
    {
        return Err(format!("paths under /{first} are reserved for Stead's own routes"));
    }
    if route.path.split('/').filter(|segment| *segment == "{id}").count() != 1 {
        return Err("the path must have {id} once, as a whole segment".into());
    }
    match (route.method, &route.command, &route.query) {
        (Method::Get, None, Some(query)) => match description.query(query) {
            Some(_) => Ok(()),
            None => Err(format!("the component has no query {query:?}")),
        },
        (Method::Get, _, _) => Err("a GET route must call one query".into()),
        (_, Some(command), None) if internal_commands.contains(command) => {
            Err(format!("the command {command:?} is internal"))
        }
        (_, Some(command), None) => match description.command(command) {
            Some(_) => Ok(()),
            None => Err(format!("the component has no command {command:?}")),
        },
        (_, _, _) => Err("a route with this method must call one command".into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_are_allowed_one_by_one_or_by_domain() {
        let entity_type = EntityType::new("order").expect("a type");
        let http_hosts = vec!["api.example.com".into(), "*.example.org".into()];
        let manifest = Manifest { http_hosts, ..Manifest::new(entity_type) };
        for host in ["api.example.com", "API.example.com", "a.example.org", "a.b.example.org"] {
            assert!(manifest.allows_host(host), "{host}");
        }
        for host in ["example.com", "example.org", "badexample.org", "api.example.com.evil.net", ""]
        {
            assert!(!manifest.allows_host(host), "{host}");
        }
        assert!(["localhost", "*.example.org", "10.0.0.7", "[::1]"].into_iter().all(is_host));
        for text in ["", "*", "https://a.b", "a.b:80", "a/b", "A.b", "a.*.b", "user@a"] {
            assert!(!is_host(text), "{text}");
        }
    }

    #[test]
    fn refused_host_names_its_surplus_part() {
        for (text, expected) in [
            ("https://api.example.com", r#"has a scheme; write "api.example.com""#),
            ("localhost:3000", r#"has a port; write "localhost""#),
            ("http://[::1]:80/v1", r#"has a scheme and a port and a path; write "[::1]""#),
            ("*.Example.com", r#"has capitals or spaces; write "*.example.com""#),
            ("a.*.b", "expected a host such as"),
        ] {
            let message = ManifestError::HttpHost(text.into()).to_string();
            assert!(message.contains(expected), "{message}");
        }
    }
}
