//! The domain types that all crates share: addresses, ids, requests, outcomes, log
//! entries, limits, and the mapping of entities to partitions.
//!
//! Pure types and rules: no I/O, no clock, no dependency on other Stead crates. Data on
//! disk and between nodes has types of its own in the crates that encode it.

#![forbid(unsafe_code)]

mod address;
mod authentication;
mod backoff;
mod canonical_json;
mod cloud_event;
pub mod collection;
mod collection_update;
mod cron;
mod deployed_subscription;
mod description;
pub mod destinations;
mod effect;
mod effect_kinds;
mod entry;
mod event_names;
mod event_queue;
mod feed;
mod format_level;
mod identity;
mod ids;
mod limits;
mod link_delays;
mod manifest;
mod media_type;
mod origin;
mod outcome;
mod outgoing_request;
mod partitioning;
mod producer;
mod random;
mod region;
mod request;
mod request_id;
mod subscription;
mod subscription_control;
pub mod text_encoding;
mod timer;
mod timestamp;
pub mod topic;
mod trace;
mod view_name;

pub use address::{Address, AddressError, ENTITY_ID_BYTES_MAX, EntityId, EntityType};
pub use authentication::{Authentication, Principal};
pub use backoff::Backoff;
pub use cloud_event::RecordedEvent;
pub use collection::{CollectionSettings, Consistency, CrdtKind};
pub use collection_update::{CollectionUpdate, UpdateAction, checked_name};
pub use cron::CronExpression;
pub use deployed_subscription::DeployedSubscription;
pub use description::{Description, DescriptionError, EventKind, Operation};
pub use destinations::collection::CollectionEffect;
pub use destinations::consumer_group::{ConsumerGroup, GroupEvent};
pub use destinations::http_request::HttpRequest;
pub use destinations::message::{Message, MessageResult};
pub use destinations::subscriber::Subscription;
pub use destinations::webhook::Webhook;
pub use destinations::{Destination, OutgoingRequest};
pub use effect::{Effect, EffectError, EffectId, EffectIdError, MessageId, MessageStream};
pub use entry::{Cause, Entry, Item, OutcomeItem, RejectionItem, SnapshotItem};
pub use event_names::EventNames;
pub use event_queue::EventQueueId;
pub use feed::{FeedPosition, FeedPositionError, FeedSlot};
pub use format_level::FormatLevel;
pub use identity::{ClusterId, NodeId};
pub use ids::{
    ComponentHash, EntryId, LogIndex, PartitionId, SequenceNumber, Term, TimestampMs, TypeVersion,
};
pub use limits::{GuestLimits, RequestLimits};
pub use link_delays::{LinkDelay, LinkDelays};
pub use manifest::{
    Isolation, Manifest, ManifestError, Method, ROUTES_MAX, Retention, Route, SnapshotPolicy,
};
pub use media_type::{is_json, media_type};
pub use origin::{Attempt, MessageOrder, Origin, Sender};
pub use outcome::{Event, Lifecycle, Outcome, Rejection};
pub use outgoing_request::{Outgoing, Receiver, RetryPolicy, SendPolicy};
pub use partitioning::{PartitionCount, PartitionCountError};
pub use producer::{
    ProducerName, ProducerNameError, ProducerSequence, ProducerSequenceError, ProducerState,
};
pub use random::Random;
pub use region::{Region, RegionError, RoundTrip};
pub use request::{Command, EntityRequest, Query};
pub use request_id::{RequestDigest, RequestId, RequestIdError};
pub use subscription::{
    EventMessage, KeyError, SUBSCRIPTIONS_MAX, SubscriptionCursor, SubscriptionId,
};
pub use subscription_control::{SubscriptionChange, SubscriptionControl, SubscriptionControls};
pub use timer::{Timer, TimerDue, TimerFailure, TimerId, TimerPosition, TimerSchedule};
pub use timestamp::{TimestampError, format_timestamp, parse_timestamp};
pub use trace::{InvalidTraceId, SpanId, TraceContext, TraceId};
pub use view_name::{ViewName, ViewNameError};
