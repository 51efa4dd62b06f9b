//! Records the catalog's specs in a stored journal, which takes an Ingestor's events only when it has them.

use std::{collections::HashMap, sync::Arc, time::Duration};

use futures::future::{join, join_all};
use tokio::sync::watch;
use tracing::warn;

use crate::catalog::invalid_entry::{InvalidEntry, refusal_of, usable_form};
use base::{IngestorUid, SpecDigest};
use decide::forward::{CompiledQueue, StoredPolicy};
use endpoint::routes::Spec;
use journal::{AppendError, port::Log};
use reports::facts::Refusal;

/// Wait before a failed write is repeated.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The specs with which the catalog wants an Ingestor's new events stored.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ActiveSpecs {
    pub(crate) spec: Spec,
    /// The decision spec.
    pub(crate) text: Arc<str>,
    pub(crate) invalid_entries: Vec<InvalidEntry>,
}

impl ActiveSpecs {
    /// Returns the queues as a stored journal uses them: an invalid entry keeps the form that it has there.
    fn queues_in(&self, journal: &dyn Log) -> Arc<[CompiledQueue]> {
        let form_in_force = |queue: &CompiledQueue| {
            let mut invalid = self.invalid_entries.iter();
            let invalid = invalid.find(|it| it.written.destination == queue.destination());
            let own = invalid.and_then(|it| last_good_form(journal, it, queue));
            own.unwrap_or_else(|| queue.clone())
        };
        self.spec.forward_queues.iter().map(form_in_force).collect()
    }

    /// Words the catalog's `refusal` for a stored journal, if it is about invalid entries.
    pub(crate) fn refusal_in(&self, journal: &dyn Log, refusal: Refusal) -> Option<Refusal> {
        let entries = &self.invalid_entries;
        if refusal_of(entries, &self.spec.forward_queues).as_ref() == Some(&refusal) {
            return refusal_of(entries, &self.queues_in(journal));
        }
        Some(refusal)
    }
}

/// `None`: the Ingestor is deleted.
pub(crate) type Wanted = Option<Arc<ActiveSpecs>>;

/// Why a journal can't take an Ingestor's events.
#[derive(Clone, Copy, Debug)]
pub(crate) enum NotRecorded {
    IngestorDeleted,
    WriteFails,
}

#[derive(Debug, Default)]
pub(crate) struct SpecRecorder(watch::Sender<Records>);

#[derive(Debug, Default)]
struct Records {
    /// False until the catalog has named all its Ingestors.
    is_complete: bool,
    /// The changes that the journal doesn't have yet.
    pending: HashMap<IngestorUid, Wanted>,
    /// What the catalog wanted, and what the journal has for that.
    recorded: HashMap<IngestorUid, (Arc<ActiveSpecs>, Spec)>,
    has_failed: bool,
}

impl SpecRecorder {
    pub(crate) fn is_complete(&self) -> bool {
        self.0.borrow().is_complete
    }

    /// Makes requests for these Ingestors wait until their specs are recorded. The first call must name all.
    pub(crate) fn update(&self, changes: impl IntoIterator<Item = (IngestorUid, Wanted)>) {
        self.0.send_if_modified(|records| {
            let mut is_modified = !std::mem::replace(&mut records.is_complete, true);
            for (uid, wanted) in changes {
                let recorded = records.recorded.get(&uid).map(|(it, _)| it);
                let latest = records.pending.get(&uid).map_or(recorded, Option::as_ref);
                if wanted.is_none() || latest != wanted.as_ref() {
                    records.pending.insert(uid, wanted);
                    is_modified = true;
                }
            }
            is_modified
        });
    }

    /// Returns the spec for an Ingestor's new events, once the journal has its newest one.
    pub(crate) async fn wait_for(&self, uid: &IngestorUid) -> Result<Spec, NotRecorded> {
        let outcome = |records: &Records| {
            if !records.is_complete || records.pending.contains_key(uid) {
                return records.has_failed.then_some(Err(NotRecorded::WriteFails));
            }
            let recorded = records.recorded.get(uid).map(|(_, spec)| spec.clone());
            Some(recorded.ok_or(NotRecorded::IngestorDeleted))
        };
        self.wait_until(outcome).await
    }

    /// Returns what [`SpecRecorder::wait_for`] would return at once.
    pub(crate) fn recorded(&self, uid: &IngestorUid) -> Option<Spec> {
        let records = self.0.borrow();
        let (_, spec) = records.recorded.get(uid)?;
        (!records.pending.contains_key(uid)).then(|| spec.clone())
    }

    pub(super) async fn wait_for_all(&self) {
        let is_done = |it: &Records| (it.is_complete && it.pending.is_empty()).then_some(());
        self.wait_until(is_done).await;
    }

    pub(super) async fn wait_for_catalog(&self) {
        self.wait_until(|it| it.is_complete.then_some(())).await;
    }

    async fn wait_until<T>(&self, outcome: impl Fn(&Records) -> Option<T>) -> T {
        let mut records = self.0.subscribe();
        loop {
            if let Some(outcome) = outcome(&records.borrow_and_update()) {
                return outcome;
            }
            // It can't fail while `self` has the sender.
            records.changed().await.ok();
        }
    }

    /// Writes all pending changes side by side, so that they share a commit.
    pub(super) async fn record_changes(&self, journal: &dyn Log) -> ! {
        loop {
            let some_pending = |it: &Records| (!it.pending.is_empty()).then(|| it.pending.clone());
            let changes: Vec<_> = self.wait_until(some_pending).await.into_iter().collect();
            let writes = changes.iter().map(|(uid, wanted)| async move {
                match wanted {
                    Some(wanted) => record(journal, uid, wanted).await.map(Some),
                    None => journal.forget(uid).await.map(|()| None),
                }
            });
            let results = join_all(writes).await;
            let error = results.iter().find_map(|it| it.as_ref().err());
            if let Some(error) = error.filter(|_| !self.0.borrow().has_failed) {
                warn!(%error, "a stored journal hasn't recorded a changed Ingestor; trying again");
            }
            let has_failed = error.is_some();
            self.0.send_modify(|records| {
                records.has_failed = has_failed;
                for ((uid, wanted), result) in changes.into_iter().zip(results) {
                    if let Ok(spec) = result {
                        records.note_written(uid, wanted, spec);
                    }
                }
            });
            if has_failed {
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
    }
}

impl Records {
    fn note_written(&mut self, uid: IngestorUid, wanted: Wanted, spec: Option<Spec>) {
        if self.pending.get(&uid) == Some(&wanted) {
            self.pending.remove(&uid);
        }
        match wanted.zip(spec) {
            Some(recorded) => self.recorded.insert(uid, recorded),
            None => self.recorded.remove(&uid),
        };
    }
}

/// Writes those of an Ingestor's specs that the journal lacks, the queues' first.
async fn record(
    journal: &dyn Log,
    uid: &IngestorUid,
    wanted: &ActiveSpecs,
) -> Result<Spec, AppendError> {
    let forward_queues = wanted.queues_in(journal);
    let queue_writes = forward_queues
        .iter()
        .map(|it| put(journal, &it.id, &it.text));
    let (of_queues, own) = join(join_all(queue_writes), put(journal, uid, &wanted.text)).await;
    of_queues
        .into_iter()
        .try_for_each(|result| result)
        .and(own)?;
    Ok(Spec {
        forward_queues,
        ..wanted.spec.clone()
    })
}

/// The catalog knows an entry's last good form only from the local journal, which may have lost its disk since.
fn last_good_form(
    journal: &dyn Log,
    entry: &InvalidEntry,
    wanted: &CompiledQueue,
) -> Option<CompiledQueue> {
    let own = CompiledQueue::from_stored(&journal.spec_in_force(&wanted.id)?.text)?;
    let own = usable_form(&wanted.spec().ingestor, &entry.written, &[&own, wanted])?;
    own.with_policy(StoredPolicy::in_spec(&wanted.text)).ok()
}

async fn put(journal: &dyn Log, id: &IngestorUid, text: &str) -> Result<(), AppendError> {
    let in_force = journal.spec_in_force(id).map(|it| it.digest);
    if in_force != Some(SpecDigest::of(text)) {
        journal.put_spec(id, text.into()).await?;
    }
    Ok(())
}
