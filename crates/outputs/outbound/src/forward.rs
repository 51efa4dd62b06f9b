//! Sends the copies in a journal's forward queues to their Destinations. Cores take part only in `limits_and_order`.
//!
//! ```text
//!  journal ──ready──▶ supervisor ──wakes──▶ a task for each queue: read ─▶ send ─▶ mark as sent
//!                         └──once a second──▶ counts and failures, for the Ingestors' statuses
//! ```
//!
//! The pure `delivery::schedule` decides what is sent when, and `delivery::pace` how fast.

mod address;
mod broker;
mod budget;
mod health;
mod http;
mod large_bodies;
mod limiter;
mod limits_and_order;
mod link;
mod lookup;
mod metrics;
mod no_receiver;
mod objects;
mod open_writes;
mod order;
mod pools;
mod queue;
mod receiver;
mod replies;
mod secrets;
mod send_result;
#[cfg(test)]
mod simulation;
mod supervisor;
mod window;

use std::{
    collections::{HashMap, HashSet},
    fmt,
    net::SocketAddr,
    num::NonZeroUsize,
    sync::Arc,
    time::Instant,
};

use ipnet::IpNet;
use kube::Client;
use parking_lot::Mutex;
use prometheus::Registry;
use rand::{SeedableRng as _, rngs::SmallRng};

use self::{
    broker::BrokerPool, http::HttpClient, limits_and_order::LimitsAndOrder, link::QueueLink,
    metrics::Metrics, supervisor::Supervisor,
};
pub use self::{
    objects::{DestinationProbe, NamespaceProbe, ObjectCache, ObjectName},
    open_writes::{OpenWrite, OpenWrites},
    pools::Pools,
    replies::{PendingReply, WaitingSenders},
};
use admin::last_refusals::Refusal;
use api::decision::QueueSpec;
use base::{
    DestinationUid, IngestorUid, LogId, QueueId, condition::Condition, quote::Quote, tasks::Tasks,
    time::Clock,
};
use decide::forward::StoredPolicy;
use delivery::attempts::AttemptBuffer;
pub use delivery::reply::Reply;
use journal::{
    changes::{ChangeSet, Cursor},
    forward::ForwardQueues,
};
use reports::{
    facts::{ForwardProblem, ForwardState, ReplyMode},
    pace::Paced,
};

/// Says whether a queue's Ingestor still names its Destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryState {
    /// It does, or the gateway hasn't seen the Ingestor yet.
    Present,
    Removed,
    IngestorDeleted,
}

/// The settings of a queue that its Ingestor has beside the queue's spec.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EntryPolicy {
    /// Number of the Ingestor's entries with `whenFull: DropOldest`. `None`: this entry isn't one of them.
    pub dropping_entries: Option<NonZeroUsize>,
    /// True if senders wait for the queue's events, by `response.after`.
    pub is_awaited: bool,
    pub order: EntryOrder,
    /// Why the entry can't name a Destination with `subscribers`.
    pub sharing_fault: Option<&'static str>,
    /// Set if the queue has unhandled dead letters that no Ingestor's status shows.
    pub orphaned: Option<Orphaned>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Orphaned {
    /// The Ingestor is deleted, and none has its name.
    WithoutIngestor,
    /// The namespace is deleted or replaced too, so nobody can retry them.
    WithoutNamespace,
}

/// Says whether a queue's entry has `ordered`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum EntryOrder {
    /// The gateway hasn't seen the Ingestor yet, so nothing may be sent.
    Unknown,
    #[default]
    Unordered,
    Ordered,
}

/// The states of the queues that one round has visited. These include all that have events or dead letters.
#[derive(Debug, Default)]
pub struct ForwardStates {
    /// The visited Ingestors. Those that `by_ingestor` lacks have no queue any more.
    pub visited: Vec<IngestorUid>,
    pub by_ingestor: HashMap<IngestorUid, Vec<ForwardState>>,
    /// The queues of deleted Ingestors in which events wait, by the UID of their Destination.
    pub orphans_by_destination: HashMap<DestinationUid, Vec<ForwardState>>,
    /// The queues with dead letters that nobody has retried, cancelled or discarded.
    pub with_dead_letters: HashSet<QueueId>,
}

/// The gateway's table of Ingestors, from which cores write their statuses.
pub trait IngestorTable: Send + Sync + fmt::Debug + 'static {
    fn entry_state(&self, queue: &QueueId) -> EntryState;

    fn entry_policy(&self, queue: &QueueId) -> EntryPolicy;

    /// Returns whether the gateway has seen a queue's Ingestor, and refuses its present spec.
    fn is_refused(&self, queue: &QueueId) -> bool;

    /// `None`: no sender of the Ingestor gets the responses of this Destination.
    fn reply_mode(&self, ingestor: &IngestorUid, destination: &str) -> Option<ReplyMode>;

    /// Returns whether an Ingestor has `keepFor`, or may have it, because the gateway is still reading the Ingestors.
    fn may_keep_history(&self, ingestor: &IngestorUid) -> bool;

    /// Returns the next cursor, and the Ingestors whose entries may have changed since `cursor`, or that show a problem.
    fn needing_visit(&self, cursor: Cursor) -> (Cursor, ChangeSet<IngestorUid>);

    /// Replaces the states of the visited Ingestors' queues, and those of all orphans.
    fn set_forward_states(&self, states: ForwardStates);

    /// Records a dead letter, dropped events or a failed expression of a queue, which the status shows for some minutes.
    fn record_forward_problem(&self, queue: &QueueId, problem: ForwardProblem);
}

/// Returns the policy of a queue. That of a deleted Ingestor keeps the one that the journal has stored.
fn policy_of(
    queue: &QueueId,
    ingestors: &dyn IngestorTable,
    queues: &dyn ForwardQueues,
) -> EntryPolicy {
    // Read first, since an Ingestor may be deleted between the two calls, but never comes back.
    let policy = ingestors.entry_policy(queue);
    if ingestors.entry_state(queue) != EntryState::IngestorDeleted {
        return policy;
    }
    // If its specs differ, the one that promises more counts.
    let stored = queues.specs(queue);
    let stored: Vec<_> = stored.iter().map(|it| StoredPolicy::in_spec(it)).collect();
    let drops_oldest = !stored.is_empty() && stored.iter().all(|it| it.drops_oldest);
    EntryPolicy {
        dropping_entries: drops_oldest.then_some(NonZeroUsize::MIN),
        is_awaited: false,
        sharing_fault: None,
        orphaned: policy.orphaned,
        order: if stored.iter().any(|it| it.ordered) {
            EntryOrder::Ordered
        } else {
            EntryOrder::Unordered
        },
    }
}

/// Parts of the gateway that forwarding uses.
pub struct Forwarder {
    pub log: LogId,
    pub queues: Arc<dyn ForwardQueues>,
    /// The events that are on their way into `queues`.
    pub open_writes: Arc<OpenWrites>,
    pub ingestors: Arc<dyn IngestorTable>,
    pub client: Client,
    pub objects: Arc<ObjectCache>,
    /// True for the one forwarder of a process that keeps the Destinations in `objects` current.
    pub watches_destinations: bool,
    /// Takes attempts to the history. `None`: the gateway keeps none.
    pub attempts: Option<Arc<AttemptBuffer>>,
    pub failed_attempts: Arc<admin::traffic::FailedAttempts>,
    /// Brings users' requests to retry events, and their questions about them.
    pub requests: Arc<admin::queue_requests::QueueRequests>,
    /// The namespaces that the gateway serves. Empty: all.
    pub namespaces: Vec<String>,
    pub clock: Arc<dyn Clock>,
    /// Decides the jitter of all waits.
    pub seed: u64,
    pub tasks: Tasks,
    pub fetch: fetch::Options,
    /// Networks in which every namespace's receivers may be although they aren't public.
    pub allowed_networks: Vec<IpNet>,
    /// `None`: a namespace must list its own Services too.
    pub own_services: Option<crate::OwnServices>,
    /// True for `dev`: a Namespace without `zen.io/reply-from` allows the replies of services on this machine.
    pub allows_loopback_replies: bool,
    /// Kafka brokers and NATS servers that Destinations may name, each as `host:port`.
    pub allowed_brokers: Vec<String>,
    /// Address of the gateway's listener for the sink of drills. `None`: it has none.
    pub drill_sink: Option<SocketAddr>,
    pub pools: Pools,
    /// Gives the fan-out the queues whose Destination has `subscribers`.
    pub fan_out: Arc<fan_out::Board>,
    /// No request begins while this is false: another gateway may have adopted the journal.
    pub has_lease: Condition,
}

impl fmt::Debug for Forwarder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Forwarder").finish_non_exhaustive()
    }
}

/// State that the tasks of all queues share.
struct Shared {
    gateway: Forwarder,
    http: Arc<HttpClient>,
    brokers: BrokerPool,
    limits_and_order: Arc<LimitsAndOrder>,
    /// Seeds the generator of each task.
    random: Mutex<SmallRng>,
    /// The ticks that the queues' timers share count from here.
    started_at: Instant,
    metrics: Metrics,
}

impl Shared {
    fn new(gateway: Forwarder, registry: &Registry) -> prometheus::Result<Self> {
        Ok(Self {
            limits_and_order: Arc::new(LimitsAndOrder::new(&gateway)),
            http: Arc::new(HttpClient::new(
                &gateway.fetch,
                &gateway.pools,
                Arc::clone(&gateway.clock),
            )),
            brokers: BrokerPool::new(gateway.pools.broker_clients.clone()),
            metrics: Metrics::register(registry)?,
            random: Mutex::new(SmallRng::seed_from_u64(gateway.seed)),
            started_at: gateway.clock.instant(),
            gateway,
        })
    }

    /// Keeps a failure as the last refusal of a queue's Destination.
    fn record_refusal(&self, link: &QueueLink, problem: &ForwardProblem, quote: Option<Quote>) {
        let refusal = Refusal {
            at: self.gateway.clock.now(),
            message: problem.message.clone(),
            quote,
        };
        let (ingestor, destination) = (&link.spec.ingestor, &link.spec.forward.destination);
        let refusals = &self.gateway.pools.last_refusals;
        refusals.record(&ingestor.namespace_uid, destination, refusal);
    }
}

impl Forwarder {
    fn policy_of(&self, queue: &QueueId) -> EntryPolicy {
        policy_of(queue, &*self.ingestors, &*self.queues)
    }

    /// Returns why a queue's events must not reach subscribers. Without its entry, the journal's spec decides.
    fn sharing_fault(&self, queue: &QueueId) -> Option<&'static str> {
        if self.ingestors.entry_state(queue) == EntryState::Present {
            return self.ingestors.entry_policy(queue).sharing_fault;
        }
        let spec = self
            .queues
            .spec(queue)
            .and_then(|it| serde_json::from_str::<QueueSpec>(&it).ok());
        let owner = queue.split_forward_queue();
        let is_subscribers =
            owner.is_some_and(|(uid, _)| self.queues.fan_out().is_subscriber(&uid));
        let is_plain = spec.is_some_and(|it| it.forward.when.is_none() && it.forward.key.is_none());
        (is_subscribers || !is_plain).then_some(
            "had `when` or `key`, or was a subscriber's, when it was removed: discard its events",
        )
    }

    /// Starts to send, until the gateway's tasks are stopped. Returns the part that cores call.
    ///
    /// # Errors
    /// The metrics are registered already.
    pub fn start(self, registry: &Registry) -> prometheus::Result<Arc<dyn Paced>> {
        let tasks = self.tasks.clone();
        let shared = Shared::new(self, registry)?;
        let limits_and_order = Arc::clone(&shared.limits_and_order);
        let mut supervisor = Supervisor::new(Arc::new(shared));
        // Cores must not see an Ingestor of a restarted gateway without its counts.
        supervisor.review_queues();
        tasks.spawn("gateway-forward", supervisor.run());
        Ok(limits_and_order)
    }
}
