//! Serves all journals of one gateway on one port, and tells cores which there are.
//!
//! A call names a stored journal in its metadata. Without that it gets the local one.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, OnceLock},
    time::{Duration, Instant},
};

use futures::stream::BoxStream;
use parking_lot::RwLock;
use tokio::sync::Semaphore;
use tonic::{Request, Response, Status, Streaming, service::Routes};

use super::{MAX_WATCHERS, Outbox, Served, limited_service, peer_identity, shared_ticks};
use crate::{
    JOURNAL_METADATA, LOG_METADATA,
    pb::{
        self,
        append_response::Outcome,
        directory_server::{Directory, DirectoryServer},
        journal_server::Journal,
    },
};
use base::{
    LogId,
    tasks::Tasks,
    time::{Clock as _, SystemClock},
};

/// How often the list is checked for changes. Nothing announces the end of a lease.
const CHECK_EVERY: Duration = Duration::from_millis(100);

/// Number of checks after which an unchanged list is sent again: each second, so that cores notice a silence.
const CHECKS_PER_REPEAT: u32 = 10;

/// A question about a journal's present state. It is asked ten times a second for each core.
pub type Check = Arc<dyn Fn() -> bool + Send + Sync>;

pub use crate::pb::{FleetKnowledge, Neighbour};

/// Returns what the gateway knows of its fleet. It is asked as often as a [`Check`].
pub type KnowledgeSource = Box<dyn Fn() -> FleetKnowledge + Send + Sync>;

/// The local journal of a gateway, and the stored ones that it serves at present.
#[derive(Clone)]
pub struct Journals {
    local: Served,
    local_log: LogId,
    is_idle: Check,
    /// `None`: the gateway has no store.
    is_local_accepting: Option<Check>,
    stored: StoredByName,
    /// Empty while the gateway starts.
    knowledge: Arc<OnceLock<KnowledgeSource>>,
    lister_permits: Arc<Semaphore>,
    started_at: Instant,
    tasks: Tasks,
}

type StoredByName = Arc<RwLock<BTreeMap<String, Arc<StoredJournal>>>>;

/// A journal in object storage that this gateway has opened.
pub struct StoredJournal {
    name: String,
    log: LogId,
    epoch: u64,
    served: Served,
    has_lease: Check,
    is_accepting: Check,
    /// The gateway whose silence brought the journal here, and whether that was recent.
    silent_holder: Option<(String, Check)>,
}

/// Keeps a stored journal among those of its gateway, until it is dropped.
#[derive(Debug)]
#[must_use = "dropping it removes the journal"]
pub struct Listing {
    stored: StoredByName,
    name: String,
    epoch: u64,
}

impl StoredJournal {
    /// Describes a journal that the gateway holds under `epoch`. Cores see it only while it `has_lease`, and can append
    /// to it only while it `is_accepting`.
    #[must_use]
    pub fn new(
        name: String,
        log: LogId,
        epoch: u64,
        served: Served,
        has_lease: Check,
        is_accepting: Check,
    ) -> Self {
        Self {
            name,
            log,
            epoch,
            served,
            has_lease,
            is_accepting,
            silent_holder: None,
        }
    }

    /// Tells cores that the journal was adopted because `holder` fell silent, for as long as that `is_recent`.
    #[must_use]
    pub fn with_silent_holder(self, holder: String, is_recent: Check) -> Self {
        Self {
            silent_holder: Some((holder, is_recent)),
            ..self
        }
    }

    fn recent_silent_holder(&self) -> Option<String> {
        let (holder, is_recent) = self.silent_holder.as_ref()?;
        is_recent().then(|| holder.clone())
    }
}

impl Journals {
    /// Creates the journals of a gateway without a store. Cores don't wait for a `local` journal that last `is_idle`.
    #[must_use]
    pub fn new(local: Served, local_log: LogId, is_idle: Check, tasks: &Tasks) -> Self {
        Self {
            local,
            local_log,
            is_idle,
            is_local_accepting: None,
            stored: Arc::default(),
            knowledge: Arc::default(),
            started_at: SystemClock.instant(),
            lister_permits: Arc::new(Semaphore::new(MAX_WATCHERS)),
            tasks: tasks.clone(),
        }
    }

    /// Says that the gateway has a store, so that its local journal takes events only while it `is_local_accepting`.
    #[must_use]
    pub fn with_store(self, is_local_accepting: Check) -> Self {
        Self {
            is_local_accepting: Some(is_local_accepting),
            ..self
        }
    }

    /// Adds to each list what the gateway knows of its fleet. Only the first call counts.
    pub fn tell(&self, knowledge: KnowledgeSource) {
        self.knowledge.get_or_init(|| knowledge);
    }

    /// Returns the gRPC services for the port that cores use.
    #[must_use]
    pub fn routes(&self) -> Routes {
        Routes::new(limited_service(self.clone())).add_service(DirectoryServer::new(self.clone()))
    }

    /// Begins to serve a stored journal, in place of any of the same name.
    pub fn add(&self, journal: StoredJournal) -> Listing {
        let (name, epoch) = (journal.name.clone(), journal.epoch);
        self.stored.write().insert(name.clone(), Arc::new(journal));
        Listing {
            stored: Arc::clone(&self.stored),
            name,
            epoch,
        }
    }

    fn list(&self) -> pb::JournalList {
        let local = pb::ListedJournal {
            name: String::new(),
            log: self.local_log.0,
            epoch: 0,
            idle: (self.is_idle)(),
            accepting: self.is_local_accepting.as_ref().map(|check| check()),
            silent_holder: String::new(),
        };
        let stored: Vec<_> = self.stored.read().values().cloned().collect();
        let leased = stored.iter().filter(|journal| (journal.has_lease)());
        let stored = leased.map(|journal| pb::ListedJournal {
            name: journal.name.clone(),
            log: journal.log.0,
            epoch: journal.epoch,
            idle: false,
            accepting: Some((journal.is_accepting)()),
            silent_holder: journal.recent_silent_holder().unwrap_or_default(),
        });
        let journals = std::iter::once(local).chain(stored).collect();
        let knowledge = self.knowledge.get().map(|source| source());
        pb::JournalList {
            journals,
            knowledge: Some(knowledge.unwrap_or_default()),
        }
    }

    /// Sends a core the list at each change and each second. Returns why the core takes no more.
    async fn send_lists(&self, outbox: &Outbox<pb::JournalList>) -> Status {
        let mut ticks = shared_ticks(self.started_at, CHECK_EVERY);
        let (mut sent, mut checks) = (pb::JournalList::default(), 0);
        loop {
            ticks.tick().await;
            checks += 1;
            let list = self.list();
            if list != sent || checks >= CHECKS_PER_REPEAT {
                (sent, checks) = (list.clone(), 0);
                if let Err(status) = outbox.send(list).await {
                    return status;
                }
            }
        }
    }

    /// Returns the stored journal that a call names. `None`: the call is for the local one.
    fn named_by<T>(&self, request: &Request<T>) -> Result<Option<Arc<StoredJournal>>, Status> {
        peer_identity(request)?;
        let Some(name) = request.metadata().get(JOURNAL_METADATA) else {
            return Ok(None);
        };
        let name = name.to_str().unwrap_or_default();
        let journal = self.stored.read().get(name).cloned();
        let journal = journal.filter(|journal| (journal.has_lease)());
        journal.map(Some).ok_or_else(|| not_served(name))
    }

    fn select<T>(&self, request: &Request<T>) -> Result<Served, Status> {
        let stored = self.named_by(request)?;
        Ok(stored.map_or_else(|| self.local.clone(), |journal| journal.served.clone()))
    }
}

fn not_served(name: &str) -> Status {
    Status::unavailable(format!(
        "this gateway doesn't serve the stored journal {name} now: it has moved, or the store can't be reached"
    ))
}

#[tonic::async_trait]
impl Directory for Journals {
    type JournalsStream = BoxStream<'static, Result<pb::JournalList, Status>>;

    async fn journals(
        &self,
        request: Request<pb::JournalsRequest>,
    ) -> Result<Response<Self::JournalsStream>, Status> {
        peer_identity(&request)?;
        let permit = Arc::clone(&self.lister_permits).try_acquire_owned();
        let permit = permit.map_err(|_full| Status::resource_exhausted("too many list"))?;
        let (outbox, messages) = Outbox::new(1);
        let (journals, stop) = (self.clone(), self.tasks.token());
        self.tasks.spawn_contained("journal list", async move {
            let _permit = permit;
            tokio::select! {
                () = stop.cancelled() => {}
                () = outbox.closed() => {}
                status = journals.send_lists(&outbox) => outbox.end(status),
            }
        });
        Ok(Response::new(messages))
    }
}

#[tonic::async_trait]
impl Journal for Journals {
    type FollowStream = <Served as Journal>::FollowStream;
    type WatchStream = <Served as Journal>::WatchStream;

    async fn follow(
        &self,
        request: Request<Streaming<pb::Ask>>,
    ) -> Result<Response<Self::FollowStream>, Status> {
        let journal = self.select(&request)?;
        journal.follow(request).await
    }

    async fn watch(
        &self,
        request: Request<pb::WatchRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        self.select(&request)?.watch(request).await
    }

    async fn in_force(
        &self,
        request: Request<pb::InForceRequest>,
    ) -> Result<Response<pb::InForceResponse>, Status> {
        self.select(&request)?.in_force(request).await
    }

    async fn highest_epoch(
        &self,
        request: Request<pb::HighestEpochRequest>,
    ) -> Result<Response<pb::HighestEpochResponse>, Status> {
        self.select(&request)?.highest_epoch(request).await
    }

    /// Never falls back to another journal: only the one that has a source's earlier events knows their repeats.
    async fn append(
        &self,
        request: Request<Streaming<pb::AppendRequest>>,
    ) -> Result<Response<pb::AppendResponse>, Status> {
        let stored = self.named_by(&request)?;
        let (journal, is_accepting) = match &stored {
            Some(stored) => (&stored.served, Some(&stored.is_accepting)),
            None => (&self.local, self.is_local_accepting.as_ref()),
        };
        if is_accepting.is_some_and(|check| !check()) {
            let outcome = Some(Outcome::Closing(true));
            return Ok(Response::new(pb::AppendResponse { outcome }));
        }
        journal.append(request).await
    }

    async fn send(
        &self,
        request: Request<pb::SendRequest>,
    ) -> Result<Response<pb::SendResponse>, Status> {
        self.select(&request)?.send(request).await
    }

    async fn pace(
        &self,
        request: Request<pb::PaceRequest>,
    ) -> Result<Response<pb::PaceResponse>, Status> {
        let stored = self.named_by(&request)?;
        let log = stored.as_ref().map_or(self.local_log, |it| it.log);
        // This journal's marks would let events overtake those of the expected one. Cores of 0.7.0 name none.
        let expected = request.metadata().get(LOG_METADATA);
        if expected.is_some_and(|it| *it != log.0.to_string()) {
            return Err(Status::unavailable("this gateway has another journal now"));
        }
        let Some(stored) = stored else {
            return self.local.pace(request).await;
        };
        let answer = stored.served.pace(request).await;
        // A process that froze during the call would pass on marks of a journal that another runs by now.
        if (stored.has_lease)() {
            answer
        } else {
            Err(not_served(&stored.name))
        }
    }
}

impl Drop for Listing {
    fn drop(&mut self) {
        let mut stored = self.stored.write();
        let journal = stored.get(&self.name);
        if journal.is_some_and(|journal| journal.epoch == self.epoch) {
            stored.remove(&self.name);
        }
    }
}

impl fmt::Debug for Journals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Journals")
            .field("local_log", &self.local_log)
            .field("stored", &self.stored)
            .finish_non_exhaustive()
    }
}

impl fmt::Debug for StoredJournal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StoredJournal")
            .field("name", &self.name)
            .field("log", &self.log)
            .field("epoch", &self.epoch)
            .finish_non_exhaustive()
    }
}
