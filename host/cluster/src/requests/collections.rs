//! A message to the receiver's copy of the collections.

use std::sync::{Arc, OnceLock};

use serde::{Deserialize, Serialize};
use stead_collections::{Message, Reply};

use crate::rpc::request::{Call, Handler, define_request};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Collections(pub Message);

define_request!(Collections, tag 47, since COLLECTIONS, reply 43 => Reply);

impl Handler<Collections> for OnceLock<Arc<stead_collections::Collections>> {
    async fn handle(self: Arc<Self>, Collections(message): Collections, call: Call) -> Reply {
        match self.get() {
            Some(collections) => collections.handle(call.from, message).await,
            None => Reply::Refused,
        }
    }
}
