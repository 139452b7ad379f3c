//! The model: a history of operations, each with the operations that its node had seen.
//!
//! It has no dots, totals or epochs, and never forgets anything. A copy is a set of operations.

use std::collections::{BTreeMap, BTreeSet};

use stead_crdt::{Write, WriteOrigin, Writer};
use stead_model::{CollectionSettings, CrdtKind, UpdateAction};

/// The indexes of operations in the history.
pub type Seen = BTreeSet<usize>;

/// A key, a field, and a member of a set.
type Element = (String, Option<String>, Option<String>);

#[derive(Default)]
pub struct History(Vec<Operation>);

struct Operation {
    element: Element,
    action: UpdateAction,
    /// The earlier operations that this one has removed or replaced.
    cancels: Seen,
    request: WriteOrigin,
    /// Orders concurrent values of a register.
    time: (u64, Writer),
    expires_at: Option<u64>,
}

impl History {
    /// Adds an update of a copy, unless the copy has seen the request.
    pub fn update(&mut self, seen: &Seen, write: &Write, writer: Writer, now_ms: u64) -> Seen {
        let (action, request) = (write.update.action.clone(), write.origin.clone());
        let is_keyed = request != WriteOrigin::Anonymous;
        if is_keyed && seen.iter().any(|id| self.0[*id].request == request) {
            return Seen::new();
        }
        let is_member = matches!(action, UpdateAction::Add(_) | UpdateAction::Remove(_));
        let field = write.update.field.as_deref().map(String::from);
        let element = (write.key.to_string(), field, is_member.then(|| action.value().into()));
        let mut elements = self.elements(seen);
        let present = elements.get(&element).cloned().unwrap_or_default();
        let cancels = match action {
            UpdateAction::Increment(_) if !self.has_expired(seen, &present, now_ms) => Seen::new(),
            UpdateAction::Delete => {
                elements.retain(|(key, field, _), _| {
                    *key == element.0 && (element.1.is_none() || *field == element.1)
                });
                elements.into_values().flatten().collect()
            }
            _ => present.clone(),
        };
        let time = ((now_ms << 16).max(self.latest_time(&present) + 1), writer);
        let expires_at = write.update.ttl_ms.map(|ttl_ms| now_ms + ttl_ms);
        self.push(Operation { element, action, cancels, request, time, expires_at })
    }

    /// Adds the removal of what has expired in a copy.
    pub fn sweep(&mut self, seen: &Seen, writer: Writer, now_ms: u64) -> Seen {
        let elements = self.elements(seen).into_values();
        let expired = elements.filter(|present| self.has_expired(seen, present, now_ms));
        self.push(Operation {
            element: Element::default(),
            action: UpdateAction::Delete,
            cancels: expired.flatten().collect(),
            request: WriteOrigin::Anonymous,
            time: (0, writer),
            expires_at: None,
        })
    }

    /// The value of a key in a copy, as JSON.
    pub fn read(
        &self,
        seen: &Seen,
        settings: &CollectionSettings,
        key: &str,
        now_ms: u64,
    ) -> Option<String> {
        let mut fields = BTreeMap::<_, Seen>::new();
        for ((_, field, _), present) in self.elements(seen).into_iter().filter(|(e, _)| e.0 == key)
        {
            let counting = self.counting(seen, &present);
            if !counting.is_empty() && !self.has_expired(seen, &present, now_ms) {
                fields.entry(field).or_default().extend(counting);
            }
        }
        if settings.kind != CrdtKind::Map {
            return fields.get(&None).map(|counting| self.value(seen, settings.kind, counting));
        }
        let members = fields.iter().filter_map(|(field, counting)| {
            let field = field.as_deref()?;
            Some(format!(
                "{field:?}:{}",
                self.value(seen, settings.kind_of_field(field)?, counting)
            ))
        });
        (!fields.is_empty()).then(|| format!("{{{}}}", Vec::from_iter(members).join(",")))
    }

    fn value(&self, seen: &Seen, kind: CrdtKind, counting: &Seen) -> String {
        let values: BTreeSet<_> = counting.iter().map(|id| self.0[*id].action.value()).collect();
        match kind {
            CrdtKind::Counter => {
                let amounts = counting.iter().map(|id| {
                    let twins = self.twins(seen, *id);
                    match self.0[*id].action {
                        UpdateAction::Increment(amount)
                            if twins.first() == Some(id) && twins.is_subset(counting) =>
                        {
                            amount
                        }
                        _ => 0,
                    }
                });
                amounts.sum::<i64>().to_string()
            }
            CrdtKind::Flag => values.contains("true").to_string(),
            CrdtKind::Register => self.latest(counting).map_or("", |o| o.action.value()).into(),
            CrdtKind::MultiValueRegister | CrdtKind::Set => {
                format!("[{}]", Vec::from_iter(values).join(","))
            }
            CrdtKind::Map => unreachable!("a field is no map"),
        }
    }

    /// For each element, the operations that have written it, and are not cancelled.
    fn elements(&self, seen: &Seen) -> BTreeMap<Element, Seen> {
        let cancelled: Seen = seen.iter().flat_map(|id| &self.0[*id].cancels).copied().collect();
        let mut elements = BTreeMap::<_, Seen>::new();
        for id in seen.difference(&cancelled).filter(|id| !self.0[**id].action.is_removal()) {
            elements.entry(self.0[*id].element.clone()).or_default().insert(*id);
        }
        elements
    }

    /// A value is cancelled with any operation of its request, unless it has replaced a later value than the first one.
    fn counting(&self, seen: &Seen, present: &Seen) -> Seen {
        let counts = |id: &usize| {
            let (operation, twins) = (&self.0[*id], self.twins(seen, *id));
            let replaced_time = self.latest_time(&operation.cancels);
            matches!(operation.action, UpdateAction::Increment(_))
                || twins.is_subset(present)
                || twins.iter().any(|twin| self.0[*twin].time.0 <= replaced_time)
        };
        present.iter().copied().filter(counts).collect()
    }

    /// The operations of the same request, with the operation itself.
    fn twins(&self, seen: &Seen, id: usize) -> Seen {
        match &self.0[id].request {
            WriteOrigin::Anonymous => [id].into(),
            request => seen.iter().copied().filter(|id| self.0[*id].request == *request).collect(),
        }
    }

    fn has_expired(&self, seen: &Seen, present: &Seen, now_ms: u64) -> bool {
        let latest = self.latest(&self.counting(seen, present));
        latest.and_then(|operation| operation.expires_at).is_some_and(|at| at <= now_ms)
    }

    fn latest(&self, ids: &Seen) -> Option<&Operation> {
        ids.iter().map(|id| &self.0[*id]).max_by_key(|operation| operation.time)
    }

    fn latest_time(&self, ids: &Seen) -> u64 {
        self.latest(ids).map_or(0, |operation| operation.time.0)
    }

    fn push(&mut self, operation: Operation) -> Seen {
        self.0.push(operation);
        [self.0.len() - 1].into()
    }
}
