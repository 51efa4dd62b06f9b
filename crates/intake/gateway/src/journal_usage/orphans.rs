//! Looks after the dead letters of deleted Ingestors.
//!
//! An Ingestor of the same name inherits them, and otherwise their Destination and a metric show them. Only those that nobody can retry,
//! since their namespace is gone or replaced, expire.

use std::{cmp::Reverse, collections::HashMap, sync::Arc, time::Duration};

use parking_lot::RwLock;
use tracing::{info, warn};

use super::{
    UsageReader,
    letters::{ingestor_of, is_overdue},
};
use crate::catalog::Input;
use api::decision::Identity;
use base::{IngestorUid, Millis, QueueId, letter_kind::WEEK};
use journal::forward::LetterCounts;
use outbound::forward::Orphaned;
use reports::facts::JournalUsage;

/// Time by which an expiry may be late. Each one looks at all dead letters of the journal.
const EXPIRY_STEP: Duration = Duration::from_hours(1);

/// The UID of each namespace. `None`: they aren't listed yet.
#[derive(Clone, Debug, Default)]
pub(crate) struct KnownNamespaces(Arc<RwLock<Option<HashMap<String, String>>>>);

impl KnownNamespaces {
    pub(crate) fn note_change(&self, input: &Input) {
        if let Input::NamespacesListed(listed) = input {
            let uids = listed
                .iter()
                .map(|(name, it)| (name.clone(), it.uid.clone()));
            *self.0.write() = Some(uids.collect());
        } else if let Input::NamespaceApplied(name, read) = input
            && let Some(uids) = &mut *self.0.write()
        {
            uids.insert(name.clone(), read.uid.clone());
        } else if let Input::NamespaceDeleted(name) = input
            && let Some(uids) = &mut *self.0.write()
        {
            uids.remove(name);
        }
    }

    fn lacks_that_of(&self, owner: &Identity) -> bool {
        let uids = self.0.read();
        uids.as_ref()
            .is_some_and(|it| it.get(&owner.namespace) != Some(&owner.namespace_uid))
    }
}

/// The unhandled dead letters of a queue whose Ingestor has no successor.
pub(super) struct Orphan {
    ingestor: IngestorUid,
    pub(super) owner: Identity,
    pub(super) unhandled: u64,
    pub(super) is_overdue: bool,
}

#[derive(Default)]
pub(super) struct Orphans {
    /// Those of the existing Ingestors, so that their specs aren't parsed at each review.
    identities: HashMap<IngestorUid, Identity>,
}

impl Orphans {
    pub(super) async fn review(
        &mut self,
        reader: &UsageReader,
        all: &[(QueueId, LetterCounts)],
        usages: &mut HashMap<IngestorUid, JournalUsage>,
        now: Millis,
    ) {
        let (mut orphans, mut orphaned) = (Vec::new(), HashMap::new());
        for (queue, counts) in all.iter().filter(|(_, it)| it.unhandled > 0) {
            let ingestor = ingestor_of(queue);
            let is_deleted = reader.statuses.is_deleted(&ingestor);
            let Some(owner) = is_deleted.then(|| reader.owner_of(queue)).flatten() else {
                continue;
            };
            if reader.namespaces.lacks_that_of(&owner) {
                orphaned.insert(ingestor, Orphaned::WithoutNamespace);
                if is_overdue(counts, now.minus(EXPIRY_STEP)) {
                    expire(reader, queue, &owner, now).await;
                }
            } else {
                orphans.push(Orphan {
                    ingestor,
                    owner,
                    unhandled: counts.unhandled,
                    is_overdue: is_overdue(counts, now),
                });
            }
        }
        self.bequeath(reader, &mut orphans, usages);
        orphans.sort_by_key(|it| Reverse(it.unhandled));
        orphaned.extend(
            orphans
                .iter()
                .map(|it| (it.ingestor.clone(), Orphaned::WithoutIngestor)),
        );
        *reader.orphans.lock() = orphans;
        reader.statuses.set_orphaned(orphaned);
    }

    /// Moves the dead letters whose Ingestor has a successor from `orphans` to that one's usage.
    fn bequeath(
        &mut self,
        reader: &UsageReader,
        orphans: &mut Vec<Orphan>,
        usages: &mut HashMap<IngestorUid, JournalUsage>,
    ) {
        let mut known = std::mem::take(&mut self.identities);
        if orphans.is_empty() {
            return;
        }
        for uid in reader.statuses.ingestor_uids() {
            if let Some(identity) = known.remove(&uid).or_else(|| reader.owner_of(&uid)) {
                self.identities.insert(uid, identity);
            }
        }
        let by_name = self.identities.iter();
        let by_name: HashMap<_, _> = by_name
            .map(|(uid, it)| ((&it.namespace, &it.name), uid))
            .collect();
        orphans.retain(|orphan| {
            let Some(successor) = by_name.get(&(&orphan.owner.namespace, &orphan.owner.name))
            else {
                return true;
            };
            let usage = usages.entry((*successor).clone()).or_default();
            usage.inherited_letters += orphan.unhandled;
            usage.has_overdue_letters |= orphan.is_overdue;
            false
        });
    }
}

async fn expire(reader: &UsageReader, queue: &QueueId, owner: &Identity, now: Millis) {
    let (namespace, ingestor) = (&owner.namespace, &owner.name);
    match reader.queues.discard_letters(queue, now.minus(WEEK)).await {
        Ok(gone) => {
            info!(%namespace, %ingestor, count = gone.dead_letters, "dead letters of a deleted namespace have expired");
        }
        Err(error) => {
            warn!(%namespace, %ingestor, %error, "the expiry of dead letters can't be stored");
        }
    }
}
