//! Searches the few recent events in a gateway's memory, for an Ingestor that has no history.

use std::collections::HashMap;

use crate::{
    Detail, History, KeptEvent, Refusal,
    event::to_timestamp,
    filter::{Filter, Resent, has_delivery},
    recent::{Recent, RecentEvent},
    search::{MAX_BYTES, MAX_EVENTS},
};
use admin::{
    history::{Delivery, Progress, SearchRequest},
    sessions::Scope,
};
use base::{IngestorUid, Millis};

/// Events with their deliveries, the newest first.
pub(crate) type Delivered = Vec<(KeptEvent, Vec<Delivery>)>;

impl History {
    /// Returns the Ingestor `namespace/name` if `scope` may see it, with or without a history.
    #[must_use]
    pub fn find_any_ingestor(&self, scope: Option<&Scope>, name: &str) -> Option<IngestorUid> {
        self.ingestors(scope).remove(name)
    }

    /// Returns all Ingestors that `scope` may see, by `namespace/name`.
    pub(crate) fn ingestors(&self, scope: Option<&Scope>) -> HashMap<String, IngestorUid> {
        let named = |(uid, _): (IngestorUid, _)| {
            let owner = self.owner_within(scope, &uid)?;
            let is_shown = self.gateway.ingestors.facts(&uid).is_some();
            is_shown.then(|| (format!("{}/{}", owner.namespace, owner.name), uid))
        };
        self.gateway
            .journal
            .tallies()
            .into_iter()
            .filter_map(named)
            .collect()
    }

    pub(crate) async fn search_memory(
        &self,
        (recent, uid): (&Recent, &IngestorUid),
        scope: Option<&Scope>,
        request: &SearchRequest,
        detail: Detail,
    ) -> Result<(Delivered, Progress), Refusal> {
        let selection = &request.selection;
        let filter = Filter::new(selection, self.gateway.journal.log(), Millis(0))?.within(scope);
        let entries = recent.newest(&selection.ingestor, usize::MAX);
        let mut events: Vec<_> = entries
            .iter()
            .filter_map(|entry| as_kept(&entry.kept))
            .collect();
        events.retain(|it| {
            it.event.ingestor == *uid
                && request
                    .cursor
                    .is_none_or(|cursor| it.id.position.0 < cursor)
        });
        events.sort_by_key(|it| std::cmp::Reverse(it.id.position));
        let mut progress = Progress {
            incomplete: true,
            complete_since: to_timestamp(self.gateway.clock.now()),
            ..Progress::default()
        };
        let turn = self.options.search_turns.wait().await;
        let filtering = base::blocking::run(move || {
            let _turn = turn;
            events.retain(|it| {
                filter.may_match_at(it.id.position)
                    && filter.matches(it, &Resent::default(), &mut progress)
            });
            (events, progress)
        });
        let (events, mut progress) = filtering
            .await
            .map_err(|error| Refusal::Unavailable(error.to_string()))?;
        let deliveries = self.deliveries_by(&events, detail, |kept| kept.id).await;
        let (mut found, mut bytes) = (Delivered::new(), 0);
        for (event, deliveries) in events.into_iter().zip(deliveries).filter(|(_, all)| {
            has_delivery(all, selection.destination.as_deref(), selection.outcome)
        }) {
            let is_full = found.len() >= request.limit.unwrap_or(MAX_EVENTS) || bytes >= MAX_BYTES;
            if let Some((last, _)) = found.last().filter(|_| is_full) {
                progress.next = Some(last.id.position.0);
                break;
            }
            bytes += event.size();
            found.push((event, deliveries));
        }
        Ok((found, progress))
    }
}

/// Returns an event under the id of its Ingestor's own record, in front of which its copies stand. `None`: it is a
/// repeat, its body was too large for memory, or it was in a history that is erased now.
fn as_kept(recent: &RecentEvent) -> Option<KeptEvent> {
    let queues = recent.forward_queues.iter();
    let was_in_history = queues.clone().any(|queue| queue.history_owner().is_some());
    (recent.has_payload && !recent.is_repeat && !was_in_history).then(|| KeptEvent {
        id: recent.record.id,
        event: recent.record.event.clone(),
        destinations: queues
            .filter_map(|queue| Some(queue.split_forward_queue()?.1.to_owned()))
            .collect(),
        withheld: Vec::new(),
        request_id: recent.request_id.clone(),
    })
}
