//! Feeds, subscriptions and views.

use std::{collections::BTreeMap, time::Duration};

use futures::{StreamExt, future::BoxFuture, stream};
use stead_api::{
    Acknowledgement, CallError, DeadLetter, DeployError, FeedEvent, FeedPage, FeedQuery,
    FeedService, LeasedEvent, LiveQuery, LiveRows, ProblemsBySubscription, StoredEvent,
    SubscriptionService, SubscriptionStatus, ViewError, ViewQuery, ViewService, ViewStatus,
};
use stead_model::{
    Address, EffectId, EntityType, EntryId, FeedPosition, LogIndex, SequenceNumber,
    SubscriptionChange, SubscriptionId, Term, ViewName,
};

use super::FakeService;

impl FeedService for FakeService {
    /// The events of `cart/1`, as if each had a log entry of its own. Entries of term 9 are lost.
    fn feed(&self, query: FeedQuery) -> BoxFuture<'_, Result<Option<FeedPage>, CallError>> {
        Box::pin(async move {
            if query.after.entry.term == Term(9) {
                return Ok(None);
            }
            if query.after == FeedPosition::END {
                let all =
                    FeedQuery { after: FeedPosition::default(), count_max: u64::MAX, ..query };
                return Ok(self
                    .feed(all)
                    .await?
                    .map(|page| FeedPage { events: Vec::new(), ..page }));
            }
            let (address, after): (Address, _) =
                ("cart/1".parse().expect("an address"), query.after.entry.index);
            let is_wanted = query.types.is_empty() || query.types.contains(&address.entity_type);
            let has_more = |events: &BTreeMap<String, Vec<StoredEvent>>| {
                is_wanted && events.get("cart/1").is_some_and(|all| all.len() as u64 > after.get())
            };
            let mut events = self.0.events.subscribe();
            let wait = Duration::from_millis(query.wait_ms);
            let _ = tokio::time::timeout(wait, events.wait_for(has_more)).await;
            let mut page = FeedPage { position: query.after, is_last: true, ..FeedPage::default() };
            for event in self.0.events.borrow().get("cart/1").into_iter().flatten() {
                let index = LogIndex(event.sequence.get());
                if !is_wanted || index <= after {
                    continue;
                }
                if page.events.len() as u64 == query.count_max {
                    page.is_last = false;
                    break;
                }
                page.position = FeedPosition { entry: EntryId { term: Term(1), index }, number: 1 };
                let (position, address, event) = (page.position, address.clone(), event.clone());
                page.events.push(FeedEvent { position, address, event });
            }
            Ok(Some(page))
        })
    }
}

impl SubscriptionService for FakeService {
    fn subscriptions(&self) -> BoxFuture<'_, Result<Vec<SubscriptionStatus>, CallError>> {
        Box::pin(async move { Ok(Vec::new()) })
    }

    fn subscription_problems(&self) -> BoxFuture<'_, ProblemsBySubscription> {
        Box::pin(async { ProblemsBySubscription::new() })
    }

    fn change_subscription(
        &self,
        entity_type: EntityType,
        name: String,
        change: SubscriptionChange,
    ) -> BoxFuture<'_, Result<(), DeployError>> {
        let (id, _) = (SubscriptionId::new(&entity_type, &name), change);
        Box::pin(async { Err(DeployError::UnknownSubscription(id)) })
    }

    fn dead_letters(
        &self,
        _: Option<SubscriptionId>,
        _: usize,
    ) -> BoxFuture<'_, Result<Vec<DeadLetter>, CallError>> {
        Box::pin(async move { Ok(Vec::new()) })
    }

    fn resolve_dead_letter(
        &self,
        _: Address,
        _: EffectId,
        _: bool,
    ) -> BoxFuture<'_, Result<bool, CallError>> {
        Box::pin(async move { Ok(true) })
    }

    fn lease_events(
        &self,
        _: SubscriptionId,
        _: usize,
    ) -> BoxFuture<'_, Result<Vec<LeasedEvent>, CallError>> {
        Box::pin(async { Err(CallError::unavailable("this node has no consumer groups")) })
    }

    fn acknowledge(
        &self,
        _: SubscriptionId,
        _: Vec<Acknowledgement>,
    ) -> BoxFuture<'_, Result<u64, CallError>> {
        Box::pin(async { Err(CallError::unavailable("this node has no consumer groups")) })
    }
}

impl ViewService for FakeService {
    /// The file `bad` is refused.
    fn deploy_view(
        &self,
        _: ViewName,
        sql: String,
    ) -> BoxFuture<'_, Result<SequenceNumber, ViewError>> {
        Box::pin(async move {
            match sql.as_str() {
                "bad" => Err(ViewError::Definition { line: 7, reason: "it is bad".into() }),
                _ => Ok(SequenceNumber(3)),
            }
        })
    }

    fn delete_view(&self, name: ViewName) -> BoxFuture<'_, Result<(), ViewError>> {
        Box::pin(async move { Err(ViewError::UnknownView { name, known: Vec::new() }) })
    }

    fn views(&self) -> Vec<ViewStatus> {
        Vec::new()
    }

    fn ignored_entities(&self, _: &ViewName) -> u64 {
        0
    }

    fn view_sources(&self, _: &ViewName) -> Result<Vec<EntityType>, ViewError> {
        Ok(Vec::new())
    }

    /// The view `orders` returns the query itself as a text, and the view `after` returns the entities in `after`.
    /// The view `rows` has one row.
    fn query_view(
        &self,
        name: ViewName,
        query: ViewQuery,
        after: Vec<Address>,
    ) -> BoxFuture<'_, Result<Vec<u8>, ViewError>> {
        Box::pin(async move {
            match name.as_str() {
                "orders" => Ok(serde_json::to_vec(&format!("{query:?}")).expect("text")),
                "after" => Ok(serde_json::to_vec(&format!("{after:?}")).expect("text")),
                "rows" => Ok(br#"[{"a":1}]"#.to_vec()),
                "new" => Err(ViewError::Building { events: 3 }),
                _ => Err(ViewError::UnknownView { name, known: vec!["orders".into()] }),
            }
        })
    }

    /// Followers of the view `orders` get the number of arguments, and then an error. Followers of `quiet` get nothing more.
    fn follow_view(&self, query: LiveQuery) -> BoxFuture<'_, Result<LiveRows, ViewError>> {
        Box::pin(async move {
            let LiveQuery { view, name, arguments } = query;
            let first = stream::iter([Ok(format!("[{name:?},{}]", arguments.len()).into())]);
            match view.as_str() {
                "orders" => {
                    let end = ViewError::UnknownQuery { name, known: Vec::new() };
                    Ok(first.chain(stream::iter([Err(end)])).boxed())
                }
                "quiet" => Ok(first.chain(stream::pending()).boxed()),
                _ => Err(ViewError::UnknownView { name: view, known: Vec::new() }),
            }
        })
    }
}
