//! Who may call a type, and who may read the data of all its entities.

use std::{sync::Arc, time::Duration};

use futures::{Stream, StreamExt as _, stream};
use http::HeaderMap;
use stead_auth::VerifiedCaller;
use stead_model::{EntityType, ViewName};

use super::{
    Ingress,
    type_table::{TypeTable, reload_types},
};
use crate::{bearer_token, problem::Problem, service_errors};

/// How often the permission of a client that follows a stream is checked.
const RECHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Data that is read without a call to an entity, so that no entity can authorize the caller.
pub enum SharedData {
    /// Public events, or the events of a consumer group.
    Events(EntityType),
    View(ViewName),
    /// Any keys of a collection.
    Collection(EntityType),
    /// A key whose name the caller knows. It needs no scope.
    CollectionKey(EntityType),
}

/// Verifies the caller's token. `None` if the type needs none.
pub async fn authenticate(
    table: &TypeTable,
    entity_type: &EntityType,
    token: Option<&str>,
) -> Result<Option<VerifiedCaller>, Problem> {
    let Some(tokens) =
        table.entity_type(entity_type.as_str()).and_then(|entry| entry.tokens.as_ref())
    else {
        return Ok(None);
    };
    let missing = || {
        bearer_token::missing(format!(
            "{entity_type} needs a token of {} in the header `Authorization: Bearer TOKEN`",
            tokens.settings().issuer
        ))
    };
    tokens.verify(token.ok_or_else(missing)?).await.map(Some).map_err(bearer_token::refused)
}

/// Like [`authenticate`], for stored data. Refuses undeployed types, because no manifest protects their data.
pub async fn authenticate_reader(
    ingress: &Ingress,
    entity_type: &EntityType,
    token: Option<&str>,
) -> Result<Option<VerifiedCaller>, Problem> {
    let mut table = ingress.type_table.get(ingress.service.types());
    if table.entity_type(entity_type.as_str()).is_none() {
        table = reload_types(ingress, &table)?;
    }
    if table.entity_type(entity_type.as_str()).is_none()
        && ingress.service.versions(entity_type).is_ok()
    {
        let detail =
            format!("the data belongs to the type {entity_type}, which is not deployed at present");
        return Err(service_errors::unknown_type_problem(detail, &table.type_names));
    }
    authenticate(&table, entity_type, token).await
}

impl SharedData {
    /// Checks that the caller has the `read-scope` of each type that the data comes from.
    pub async fn authorize(&self, ingress: &Ingress, token: Option<&str>) -> Result<(), Problem> {
        if let Self::Collection(name) | Self::CollectionKey(name) = self {
            let table = ingress.type_table.get(ingress.service.types());
            if table.collection(name.as_str()).is_none() {
                let detail = format!("the collection {name} is not deployed at present");
                return Err(service_errors::unknown_collection_problem(
                    detail,
                    &table.collection_names,
                ));
            }
        }
        let sources = match self {
            Self::Events(name) | Self::Collection(name) => vec![name.clone()],
            Self::CollectionKey(name) => {
                return authenticate_reader(ingress, name, token).await.map(drop);
            }
            Self::View(view) => {
                ingress.service.view_sources(view).map_err(service_errors::view_problem)?
            }
        };
        for source in sources {
            if authenticate_reader(ingress, &source, token)
                .await?
                .is_some_and(|caller| !caller.has_read_scope)
            {
                return Err(bearer_token::forbidden(format!(
                    "the token lacks the read-scope of the type {source}, by default stead:read"
                )));
            }
        }
        Ok(())
    }

    /// Adds an error to a stream when its client is no longer authorized, for example because the token has expired.
    pub fn while_authorized<T, S: Stream<Item = Result<T, Problem>> + Unpin>(
        self,
        ingress: &Arc<Ingress>,
        headers: &HeaderMap,
        mut items: S,
    ) -> impl Stream<Item = Result<T, Problem>> + Unpin + use<T, S> {
        let (ingress, token) =
            (Arc::clone(ingress), bearer_token::find(headers).map(str::to_owned));
        let mut refusal = Box::pin(stream::once(async move {
            loop {
                tokio::time::sleep(RECHECK_INTERVAL).await;
                self.authorize(&ingress, token.as_deref()).await?;
            }
        }));
        stream::poll_fn(move |context| match refusal.poll_next_unpin(context) {
            std::task::Poll::Pending => items.poll_next_unpin(context),
            refused => refused,
        })
    }
}
