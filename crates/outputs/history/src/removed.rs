//! Finds for an erasure what deleted Ingestors and namespaces have left in a journal and its history.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use parking_lot::Mutex;

use crate::{History, Refusal, store::Store};
use admin::{
    erasure::{CoverageAnswer, CoverageRequest},
    sessions::Scope,
};
use api::decision::Identity;
use base::{Millis, QueueId};

impl History {
    async fn identities(&self) -> Result<Vec<Option<Identity>>, Refusal> {
        let store = Arc::clone(&self.store);
        let reading = base::blocking::run(move || {
            Store::prefetch_identities(&store);
            store.lock().identities()
        });
        let found = reading.await.ok();
        let stopping = || Refusal::Unavailable("the gateway is stopping".to_owned());
        found.ok_or_else(stopping)?.map_err(|why| {
            Refusal::Unavailable(format!(
                "the folder `history` on a gateway's volume can't be used: {why}. Repair it, and run the command again"
            ))
        })
    }

    /// Returns the namespace's histories that stay when their Ingestor or its `keepFor` goes, by `namespace/name`.
    pub(crate) async fn lasting_histories(
        &self,
        scope: &Scope,
    ) -> Result<BTreeMap<String, Identity>, Refusal> {
        let own = self
            .identities()
            .await?
            .into_iter()
            .flatten()
            .filter(|it| scope.includes(it));
        Ok(own
            .map(|it| (format!("{}/{}", it.namespace, it.name), it))
            .collect())
    }

    /// Returns the history's part of the answer.
    pub async fn coverage(
        &self,
        scope: &Scope,
        request: &CoverageRequest,
    ) -> Result<CoverageAnswer, Refusal> {
        if let Some(why) = self.gateway.ingestors.why_incomplete() {
            return Err(Refusal::Unavailable(why.to_owned()));
        }
        if !self.review_now().await {
            return Err(Refusal::Unavailable(
                "its history is busy: try again".to_owned(),
            ));
        }
        let identities = self.identities().await?;
        let known = identities.iter().flatten();
        let existing = request.namespace_uids.as_ref();
        let is_orphan =
            |it: &Identity| existing.is_some_and(|uids| !uids.contains(&it.namespace_uid));
        let mut orphans = match existing {
            Some(uids) => self.owners_of_events_outside(uids.clone()).await,
            None => Vec::new(),
        };
        orphans.extend(known.clone().filter(|it| is_orphan(it)).cloned());
        let deleted = orphans
            .into_iter()
            .map(|it| (it.namespace_uid, it.namespace));
        let has_unknown_history = identities.iter().any(Option::is_none);
        Ok(CoverageAnswer {
            user: scope.user.clone(),
            histories: known
                .filter(|it| scope.includes(it))
                .map(|it| it.name.clone())
                .collect(),
            has_ownerless_history: has_unknown_history,
            deleted_namespaces: deleted.collect(),
            has_unknown_history,
            ..CoverageAnswer::default()
        })
    }

    /// A retried dead letter counts too, since it keeps its payload.
    async fn owners_of_events_outside(&self, namespace_uids: BTreeSet<String>) -> Vec<Identity> {
        let queues = &self.gateway.queues;
        let filled = queues
            .tallies()
            .into_iter()
            .filter(|(_, it)| it.backlog > 0);
        let owners = Arc::new(Mutex::new(
            filled.map(|(queue, _)| queue).collect::<BTreeSet<_>>(),
        ));
        let noted = Arc::clone(&owners);
        // No dead letter is wanted, so none is read from disk.
        let note = move |queue: &QueueId| {
            noted.lock().insert(queue.clone());
            false
        };
        queues.letters_of(Box::new(note), Millis(0), None, 1).await;
        let owners = std::mem::take(&mut *owners.lock());
        let identities = owners
            .iter()
            .filter_map(|queue| Identity::in_spec(&queues.spec(queue)?));
        identities
            .filter(|it| !namespace_uids.contains(&it.namespace_uid))
            .collect()
    }
}
