//! The forms in which the types of `stead-api` travel between nodes.
//!
//! Those types are also the JSON of the admin API, which may gain fields. A form never changes: its fields and variants
//! are encoded by their position. So a change of an API type is a compile error here, and not a new message.

mod command;
mod forms;

use std::{borrow::Cow, collections::BTreeMap, sync::Arc};

use serde::{Serialize, de::DeserializeOwned};
use stead_model as model;

pub use self::{command::Command, forms::*};

/// A type that can be sent to another node.
pub trait Wire: Sized {
    /// What is encoded.
    type Form: Serialize + DeserializeOwned;

    fn into_wire(self) -> Self::Form;

    fn from_wire(form: Self::Form) -> Self;
}

/// Implements [`Wire`] for types that are their own form. The golden files guard them.
macro_rules! own_form {
    ($($kind:ty),* $(,)?) => {$(
        impl $crate::wire::Wire for $kind {
            type Form = Self;

            fn into_wire(self) -> Self {
                self
            }

            fn from_wire(form: Self) -> Self {
                form
            }
        }
    )*};
}
pub(crate) use own_form;

own_form!((), bool, u8, u16, u64, String, Cow<'static, str>, Arc<str>, bytes::Bytes);
own_form!(
    stead_consensus::GroupStatus,
    stead_views::CopyPart,
    stead_collections::Reply,
    std::collections::BTreeSet<model::EntityType>
);
own_form!(
    model::Address,
    model::ComponentHash,
    model::EffectId,
    model::EntityId,
    model::EntityType,
    model::EntryId
);
own_form!(
    model::FeedPosition,
    model::FormatLevel,
    model::LogIndex,
    model::NodeId,
    model::PartitionId,
    model::Rejection
);
own_form!(
    model::RequestId,
    model::SequenceNumber,
    model::SubscriptionId,
    model::TimerFailure,
    model::TimestampMs
);
own_form!(model::ProducerName, model::ProducerSequence, model::TypeVersion, model::ViewName);

/// Implements [`Wire`] for a container. The expression converts each element with the function that it is given.
macro_rules! containers {
    ($(<$($part:ident),*> $kind:ty => $form:ty $(where $key:ident: Ord)?, |$value:ident, $($convert:ident),*| $body:expr;)*) => {$(
        impl<$($part: Wire),*> Wire for $kind $(where $key: Ord, $key::Form: Ord)? {
            type Form = $form;

            fn into_wire(self) -> $form {
                let ($value, $($convert),*) = (self, $($part::into_wire),*);
                $body
            }

            fn from_wire(form: $form) -> Self {
                let ($value, $($convert),*) = (form, $($part::from_wire),*);
                $body
            }
        }
    )*};
}

containers! {
    <T> Option<T> => Option<T::Form>, |option, f| option.map(f);
    <T> Vec<T> => Vec<T::Form>, |list, f| list.into_iter().map(f).collect();
    <T, E> Result<T, E> => Result<T::Form, E::Form>, |result, f, g| result.map(f).map_err(g);
    <A, B> (A, B) => (A::Form, B::Form), |pair, f, g| (f(pair.0), g(pair.1));
    <K, V> BTreeMap<K, V> => BTreeMap<K::Form, V::Form> where K: Ord,
        |map, f, g| map.into_iter().map(|(key, value)| (f(key), g(value))).collect();
}
