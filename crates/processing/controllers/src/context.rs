//! Defines what controllers know of their core: its buckets (shards), their epochs (fencing tokens), and the gateways.

use std::{collections::BTreeSet, fmt, ops::ControlFlow, sync::Arc, time::Duration};

use feed::Now;
use futures::future::BoxFuture;
use kube::{Client, Resource};
use tokio::sync::{OnceCell, watch};
use tokio_util::sync::CancellationToken;
use tracing::debug;

use crate::{
    JournalRole,
    destinations::Audience,
    ingestors::{Ingestors, Namespaces},
};
use api::Owner;
use base::{Bucket, Epoch, Holder, IngestorUid, LogId, tasks::Tasks, time::Clock};
use journal::batch::{Batch, BatchCounts, BatchError};
use ops::kube::accounts::CoreAccount;
use remote::contacts::Hearsay;
use reports::{
    facts::IngestorState,
    outgoing::{Answer, NotSent, SendRequest},
    pace::{PaceAnswer, PaceRequest},
};
use resources::status::{WriteLimit, WriteTurn};

/// How often a controller checks which loops this core owns. The delay loses no event: the next core resumes.
const RESYNC_EVERY: Duration = Duration::from_millis(250);

/// Pause between two questions for this core's service account.
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// Says which objects are this core's to work on. An object is in the bucket that follows from its UID.
pub trait Ownership: Send + Sync {
    fn owned(&self) -> Arc<BTreeSet<Bucket>>;

    /// Returns this core's name, and the epoch under which it owns a bucket; `None`: it doesn't own it.
    fn owner(&self, bucket: Bucket) -> Option<(Holder, Epoch)>;

    /// Returns a channel that signals when buckets are gained, dropped, or begin their release.
    fn changes(&self) -> watch::Receiver<()>;

    /// Delays a bucket's release until [`Self::end_hold`]. Returns false, and holds nothing, if it isn't owned.
    fn begin_hold(&self, bucket: Bucket) -> bool;

    fn end_hold(&self, bucket: Bucket);

    /// Does what [`Self::owner`] does, and also answers while a hold delays the bucket's release.
    fn finishing_owner(&self, bucket: Bucket) -> Option<(Holder, Epoch)>;

    /// Returns whether writes may begin now. They may not while the core is unsure of its buckets.
    fn may_write(&self) -> bool;

    /// Returns the gateways that can be reached, and have accepted this core as the owner of a bucket.
    fn gateways(&self, bucket: Bucket) -> Vec<Arc<dyn Gateway>>;

    /// Returns the gateways that this core has reached in the last two minutes, except idle ones that have left.
    fn recent_gateways(&self) -> Vec<RecentGateway>;

    /// Returns the journals to which this core has a connection, and those that have left in the last hour.
    fn known_journals(&self) -> Vec<KnownJournal>;

    fn hearsay(&self) -> Hearsay;
}

#[derive(Clone, Debug)]
pub struct KnownJournal {
    pub log: LogId,
    pub name: Arc<str>,
    pub role: JournalRole,
    pub link: JournalLink,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JournalLink {
    /// The journal is in this process, so no other core ever reaches it.
    InProcess,
    Reachable,
    /// Its gateway still has an address, at which it doesn't answer.
    Unreachable,
    /// No gateway offers it.
    Left,
}

#[derive(Clone)]
pub struct RecentGateway {
    pub log: LogId,
    pub name: Arc<str>,
    pub role: JournalRole,
    /// `None`: it has left.
    pub gateway: Option<Arc<dyn Gateway>>,
}

impl fmt::Debug for RecentGateway {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

/// A gateway, which stores the events of sources and sends to the receivers of Destinations. One with several journals
/// counts once for each.
pub trait Gateway: Send + Sync {
    /// Returns the id of its journal.
    fn log(&self) -> LogId;

    fn role(&self) -> JournalRole;

    /// Returns false from the moment when the connection breaks, as at the end of its process.
    fn is_connected(&self) -> bool;

    /// Returns what it has last reported about an Ingestor.
    fn facts(&self, ingestor: &IngestorUid) -> Option<IngestorState>;

    /// Stores the events of a source in its journal.
    fn append<'a>(
        &'a self,
        batch: Batch,
        clock: &'a dyn Clock,
    ) -> BoxFuture<'a, Result<BatchCounts, BatchError>>;

    /// Sends Observations to the receiver of a Destination.
    fn send(&self, sending: SendRequest) -> BoxFuture<'_, Result<Answer, NotSent>>;

    /// Passes it shares of rate limits and bounds of ordered queues.
    fn pace(&self, request: PaceRequest) -> BoxFuture<'_, Result<PaceAnswer, NotSent>>;
}

/// The cluster's limit of Observations.
pub trait ObservationRoom: Send + Sync {
    /// Returns why a namespace gets no more Observations at present, and what to do; `None` if it gets them.
    fn wait_message(&self, namespace: &str) -> Option<String>;

    /// Counts an Observation with this many bytes of JSON that this core has created.
    fn record_created(&self, namespace: &str, bytes: usize);
}

pub struct Context {
    pub ownership: Arc<dyn Ownership>,
    pub observation_room: Arc<dyn ObservationRoom>,
    pub ingestors: Arc<Ingestors>,
    pub namespaces: Arc<Namespaces>,
    pub audience: Arc<Audience>,
    pub client: Client,
    /// Shared by this core's writes of statuses, except the last one of a Destination of Observations.
    pub status_writes: WriteLimit,
    pub clock: Arc<dyn Clock>,
    /// UID of this core's Pod, which statuses name beside the core's name.
    pub pod_uid: String,
    /// This core's service account. It is empty at first: the controllers ask for it.
    pub account: OnceCell<Option<CoreAccount>>,
    /// True if `zen-fabric dev` runs this core on a real cluster, where it must change no workload.
    pub is_trial: bool,
    pub tasks: Tasks,
    /// Cancelled when the core begins to shut down.
    pub draining: CancellationToken,
    /// Cancelled when all work has to end at once.
    pub stop: CancellationToken,
}

impl fmt::Debug for Context {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Context").finish_non_exhaustive()
    }
}

impl Context {
    /// Asks the API server for this core's service account, and retries until it answers or the core stops.
    /// Controllers need the account before they act for one namespace in another.
    ///
    /// A trial takes that of a default installation. Its user may be a service account too, which no grant knows.
    pub async fn load_core_account(&self) {
        let asking = self.account.get_or_init(async || {
            if self.is_trial {
                return Some(CoreAccount::of_default_installation());
            }
            loop {
                match CoreAccount::ask(&self.client).await {
                    Ok(account) => return account,
                    Err(failure) => {
                        debug!(%failure, "a core can't ask for its own name; it is tried again");
                        tokio::time::sleep(RETRY_AFTER).await;
                    }
                }
            }
        });
        self.stop.run_until_cancelled(asking).await;
    }

    /// Returns this core's service account; `None` if it has none, or doesn't know it yet.
    pub fn core_account(&self) -> Option<&CoreAccount> {
        self.account.get()?.as_ref()
    }

    /// Returns the entry that names this core as the owner in the status of the object with this UID. `None`: this
    /// core doesn't own the object's bucket, or may not write just now.
    pub(crate) fn status_owner(&self, uid: &IngestorUid) -> Option<Owner> {
        let owner = self.ownership.owner(Bucket::of(uid));
        let (holder, epoch) = owner.filter(|_| self.ownership.may_write())?;
        Some(self.owner_entry(&holder, epoch))
    }

    pub(crate) fn owner_entry(&self, holder: &Holder, epoch: Epoch) -> Owner {
        Owner {
            holder: holder.0.to_string(),
            pod_uid: self.pod_uid.clone(),
            epoch: i64::try_from(epoch.0).unwrap_or(i64::MAX),
        }
    }

    /// Waits for a turn to write the status of a `K` in `namespace`, and returns it with [`Self::status_owner`] as it is
    /// after that wait. The turn must be kept until the write has ended.
    pub(crate) async fn status_turn<K: Resource<DynamicType = ()>>(
        &self,
        namespace: &str,
        uid: &IngestorUid,
    ) -> Option<(WriteTurn, Owner)> {
        self.status_owner(uid)?;
        let turn = self.status_writes.turn::<K>(namespace).await;
        Some((turn, self.status_owner(uid)?))
    }

    pub(crate) fn now(&self) -> Now {
        Now {
            instant: self.clock.instant(),
            wall: self.clock.now(),
        }
    }

    /// Waits for `event`, or at most `RESYNC_EVERY`, before a controller reconciles. Breaks when the core shuts down.
    pub(crate) async fn next_resync<T>(
        &self,
        event: impl Future<Output = Option<T>>,
    ) -> ControlFlow<(), Option<T>> {
        tokio::select! {
            () = self.stop.cancelled() => ControlFlow::Break(()),
            () = self.draining.cancelled() => ControlFlow::Break(()),
            event = event => ControlFlow::Continue(event),
            () = tokio::time::sleep(RESYNC_EVERY) => ControlFlow::Continue(None),
        }
    }
}

#[cfg(test)]
mod tests;
