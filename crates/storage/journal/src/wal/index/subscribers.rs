//! Knows from the decision specs which Ingestors are subscribers, and limits their idempotency keys.

use serde::Deserialize;

use super::Index;
use crate::fan_out::KEYS_PER_SUBSCRIBER;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Spec {
    is_subscriber: bool,
}

fn is_subscribers_spec(text: &str) -> bool {
    text.contains("isSubscriber")
        && serde_json::from_str(text).is_ok_and(|it: Spec| it.is_subscriber)
}

impl Index {
    /// Takes from a spec whether its Ingestor is a subscriber. A deleted one stays so, since its events still take room.
    pub(super) fn note_source(&mut self, ingestor_id: u32, spec_id: u32) {
        let Some(spec) = self.spec_by_id(spec_id).filter(|it| it.has_text()) else {
            return;
        };
        let is_subscriber = is_subscribers_spec(&spec.text);
        let namespace = self.tenants.shared_name_of(ingestor_id);
        let Some((ingestor, namespace)) = self.ingestor_mut(ingestor_id).zip(namespace) else {
            return;
        };
        ingestor.is_subscriber = is_subscriber;
        self.keys.set_subscriber(ingestor_id, is_subscriber);
        if is_subscriber {
            let members = self.subscribers_by_namespace.entry(namespace).or_default();
            if !members.contains(&ingestor_id) {
                members.push(ingestor_id);
            }
        }
    }

    /// Forgets the Ingestors that have another source now, and the deleted ones that hold no events.
    pub(super) fn forget_former_subscribers(&mut self) {
        let mut all = std::mem::take(&mut self.subscribers_by_namespace);
        let has_events = |id: &u32| self.ingestor(*id).is_some_and(|it| !it.queue.is_empty());
        let counts = |id: &u32| {
            let holds_events = has_events(id) || self.forward_queues_of(*id).iter().any(has_events);
            let ingestor = self.ingestor(*id);
            ingestor.is_some_and(|it| it.is_subscriber && (!it.is_deleted || holds_events))
        };
        all.retain(|_, members| {
            members.retain(counts);
            !members.is_empty()
        });
        self.subscribers_by_namespace = all;
    }

    /// Returns whether an Ingestor is a subscriber, or a queue belongs to one.
    pub(in crate::wal) fn is_of_subscriber(&self, id: u32) -> bool {
        let owner = self.ingestor(id).and_then(|it| it.owner).unwrap_or(id);
        self.ingestor(owner).is_some_and(|it| it.is_subscriber)
    }

    /// Returns the subscribers in the namespace of an Ingestor or queue.
    pub(in crate::wal) fn subscribers_beside(&self, id: u32) -> &[u32] {
        let namespace = self.tenants.tenant_of(id);
        let members = namespace.and_then(|it| self.subscribers_by_namespace.get(it));
        members.map(Vec::as_slice).unwrap_or_default()
    }

    /// Drops a subscriber's oldest keys. That is no eviction, since the fan-out never offers those events again.
    pub(super) fn drop_old_subscriber_keys(&mut self, id: u32) {
        if !self.is_of_subscriber(id) {
            return;
        }
        while self.keys.count_of(id) > KEYS_PER_SUBSCRIBER
            && let Some(key) = self.keys.pop_oldest(id)
        {
            self.release_key_space(&key);
        }
    }
}
