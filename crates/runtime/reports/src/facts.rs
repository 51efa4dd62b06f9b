//! Defines the state (facts) of each Ingestor at a gateway. The owning core writes it into the Ingestor's status.
//!
//! The gateway writes no Kubernetes object; it serves these facts beside the tallies.

use std::{borrow::Cow, fmt, time::Duration};

use base::{
    IngestorUid, Millis,
    failing_events::{BreakingEvent, FailingEvents},
};
use journal::changes::{ChangeSet, Cursor};

/// State of the Secrets to which an Ingestor refers: usable, or why not.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum SecretState {
    /// Every referenced Secret could be read, or none is needed.
    #[default]
    Usable,
    /// The Secret does not exist.
    Missing { name: String },
    /// The Secret can be read, but holds nothing that the Ingestor's signature scheme can use.
    Unfit {
        name: String,
        /// Fault of the Secret: no such key, a value that is too short or in another format.
        why: String,
    },
    /// The gateway may not read the Secret.
    Forbidden { name: String },
    /// Keys in a `ConfigMap` or at a URL can't be used.
    NoKeys {
        /// Text that names the `ConfigMap` or URL with the senders' keys, and says why the keys can't be used.
        why: String,
    },
}

/// Instruction in error messages: how to let a gateway read the Secrets and `ConfigMap`s of a namespace.
pub const MAY_READ: &str = "bind the ClusterRole zen-fabric-gateway-secrets in this namespace, by `kubectl apply -f deploy/rbac/secrets.yaml -n` and its name, or by `gateway.secretNamespaces` of the chart";

/// Says how to let gateways read one object, or else all of its namespace. `kind` is `secret` or `configmap`.
#[must_use]
pub fn how_to_grant(kind: &str, name: &str) -> String {
    format!(
        "in this namespace, run `kubectl create role zen-{kind}-{name} --verb=get,list,watch --resource={kind}s --resource-name={name} && kubectl create rolebinding zen-{kind}-{name} --role=zen-{kind}-{name} --serviceaccount=zen-system:zen-fabric-gateway`, with your gateway's account. Or, for all Secrets, {MAY_READ}"
    )
}

impl fmt::Display for SecretState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Usable => f.write_str("every key can be used"),
            Self::Missing { name } => {
                write!(f, "secret {name} doesn't exist in the Ingestor's namespace")
            }
            Self::Unfit { name, why } => write!(f, "secret {name} can't be used: {why}"),
            Self::Forbidden { name } => {
                write!(
                    f,
                    "the gateway may not read secret {name}: {}",
                    how_to_grant("secret", name)
                )
            }
            Self::NoKeys { why } => f.write_str(why),
        }
    }
}

impl SecretState {
    /// Merges the key problems of all `auth` entries of an Ingestor into one state. No problem gives the default,
    /// `Usable`, and several give `NoKeys` with all their texts. If no entry has usable keys, only the first problem is
    /// returned, so that the Ingestor's condition gets a precise reason, such as `SecretMissing`.
    #[must_use]
    pub fn of_all(mut problems: Vec<Self>, has_no_usable_keys: bool) -> Self {
        if has_no_usable_keys {
            problems.truncate(1);
        }
        if problems.len() > 1 {
            let reasons: Vec<_> = problems.iter().map(ToString::to_string).collect();
            let why = reasons.join("; ");
            return Self::NoKeys { why };
        }
        problems.pop().unwrap_or_default()
    }
}

/// Values of a Secret that are not used as keys: too short, too many, or unreadable for the scheme. Requests signed
/// with such a value are refused, while the other keys work.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unused {
    pub secret: String,
    pub values: usize,
}

/// Why the gateway doesn't use an Ingestor's newest spec, or closed its endpoint. The text says what is wrong where.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// An expression doesn't compile. The endpoint goes on under the last spec that did, if any.
    #[error("{0}")]
    Expression(String),
    /// The source of events, an entry of `auth` or a limit can't be used. The endpoint accepts no requests.
    #[error("{0}")]
    Configuration(String),
}

/// Requests to an Ingestor that a gateway refused for one reason since it started, with details of the last one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RefusedRequests {
    /// Name of the reason for the refusals in metrics and logs.
    pub reason: Cow<'static, str>,
    pub count: u64,
    pub last_at: Millis,
    /// Address from which the last refused request came.
    pub client: String,
    /// Request id that the sender of the last refused request got in the answer.
    pub request_id: String,
    /// Fault of the last refused request, explained for the people who run the endpoint.
    pub detail: String,
    /// The parts of `count`: one at a gateway, and one for each gateway in a sum.
    pub counters: Vec<RefusalCounter>,
}

/// A number that only rises. A gateway that restarts begins one with another id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RefusalCounter {
    /// All gateways of 0.7.0 have 0.
    pub id: u64,
    pub count: u64,
}

/// Repeated deliveries that a gateway has acknowledged and dropped since it started.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RepeatCounts {
    pub count: u64,
    /// Part of `count` whose body differed from that of the first delivery.
    pub with_other_body: u64,
    pub last_id: String,
    /// `None`: there was no repeat.
    pub last_at: Option<Millis>,
}

/// A reason in one word for programs, and a message for people. It goes into statuses and the log, so what a receiver
/// has written belongs into a [`Quote`](base::quote::Quote) instead.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForwardProblem {
    pub reason: String,
    pub message: String,
}

/// The form of an Ingestor's `reply`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplyMode {
    WithFallback,
    WithoutFallback,
}

/// State of an Ingestor's forward queue for one Destination at a gateway.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "an entry's settings are independent"
)]
pub struct ForwardState {
    /// Name of the Destination. The ordered queue of a deleted Ingestor, which is reported under its Destination's UID,
    /// has instead the id by which a core asks for its marks.
    pub name: String,
    /// True if the Ingestor doesn't name the Destination any more. Only for the gateway: cores aren't told.
    pub is_removed: bool,
    /// True if the entry has `whenFull: DropOldest`. Only for the gateway.
    pub drops_oldest: bool,
    /// True if `response.after` names the entry. Only for the gateway.
    pub is_awaited: bool,
    /// Set if senders get the responses of this entry, by `reply`. Only for the gateway.
    pub reply: Option<ReplyMode>,
    /// Whether `retryOn` of the last usable Destination allows a request to be repeated. Only for the gateway.
    pub may_repeat: Option<bool>,
    /// True if the entry has `ordered`. Only for the gateway.
    pub is_ordered: bool,
    /// Why the entry can't name a Destination with `subscribers`. Only for the gateway.
    pub sharing_fault: Option<&'static str>,
    /// Number of copies that were stored: `sent + dead_lettered + damaged + dropped + backlog`. A deleted dead letter
    /// counts twice.
    pub queued: u64,
    pub sent: u64,
    pub dead_lettered: u64,
    pub damaged: u64,
    /// Number of copies that were dropped or discarded while they waited, or deleted as unhandled dead letters.
    pub dropped: u64,
    pub backlog: u64,
    /// Number of unreplayed dead letters that were discarded.
    pub discarded_dead_letters: u64,
    /// Generation of the Destination that `host` and `failure` are about, if the gateway has read one.
    pub destination_generation: Option<i64>,
    /// Host of the receiver. `None`: the gateway hasn't read a usable Destination.
    pub host: Option<String>,
    /// Why events don't reach the receiver now.
    pub failure: Option<ForwardProblem>,
    /// The parts of `failure`, if its reason is `EventsFailing`.
    pub failing_events: Option<FailingEvents>,
    /// An event that may crash the service. `failure` doesn't name it.
    pub breaking_event: Option<BreakingEvent>,
    /// Since when the oldest event has waited for anything but `rateLimit` or a suspension. It is set after ten seconds.
    pub waiting_since: Option<Millis>,
    pub letters: LetterReport,
    /// Reason of the last dead letter that the gateway has made since its start.
    pub last_letter_reason: Option<String>,
    /// Since when events don't reach the receiver. It is set once that has lasted for ten seconds.
    pub behind_since: Option<Millis>,
    /// The last dead letter, dropped event or failed expression, for ten minutes, or a mistake in `when` or `key`.
    pub recent_problem: Option<ForwardProblem>,
}

impl ForwardState {
    /// Returns `failure` as people read it, with the event that may have caused it.
    #[must_use]
    pub fn explained_failure(&self) -> Option<ForwardProblem> {
        let mut failure = self.failure.clone()?;
        if let Some(event) = &self.breaking_event {
            failure.message = match &self.failing_events {
                Some(all) => {
                    FailingEvents::new(all.count, event.message(&all.last_failure)).message()
                }
                None => event.message(&failure.message),
            };
        }
        Some(failure)
    }
}

/// The dead letters of a forward queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LetterReport {
    /// Number of those that have failed, and that nobody has retried or cancelled.
    pub unhandled: u64,
    /// When an event has last failed or expired. `None`: all were retried or removed.
    pub last_given_up_at: Option<Millis>,
}

/// State of an Ingestor's history at a gateway.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HistoryState {
    /// Time from which the gateway has all events that it has accepted. `None`: it keeps none, or doesn't know yet.
    pub since: Option<Millis>,
    pub bytes: u64,
    /// Why events are missing that `output.keepFor` asks for.
    pub problem: Option<ForwardProblem>,
}

/// What a gateway knows of the hook that an Ingestor registers at its provider.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HookReport {
    /// The Ingestor's `metadata.generation` that the report is about. `None`: this gateway has nothing to report.
    pub generation: Option<i64>,
    /// Reason of the condition `HookHealthy`. `AsExpected` makes it true, and `Pending` unknown.
    pub reason: String,
    pub message: String,
    pub id: Option<String>,
    pub cursor: Option<String>,
    pub pending: u64,
    pub last_loss: Option<Millis>,
}

/// Says how much an Ingestor uses of a gateway's journal, and what it has lost there.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct JournalUsage {
    /// True if waiting events take half of the Ingestor's share.
    pub is_share_half_full: bool,
    /// Number of unreplayed dead letters that were removed for lack of room, or for an age that the user has set.
    pub evicted_dead_letters: u64,
    pub last_evicted_at: Option<Millis>,
    /// Number of unreplayed dead letters, of the mapping and of all Destinations.
    pub dead_letters: u64,
    /// Part of them that the mapping has failed on, and that nobody has cancelled.
    pub unhandled_mapping_letters: u64,
    /// Number of unhandled dead letters that deleted Ingestors of the same name have left.
    pub inherited_letters: u64,
    /// True if an unhandled dead letter is a week old.
    pub has_overdue_letters: bool,
    /// Whole tenths of the share that failed events take.
    pub letter_share_tenths: u32,
    /// True if ids of deliveries were recently forgotten before their window had ended.
    pub forgets_ids: bool,
}

/// Reasons and messages of the conditions of an Ingestor with `placement`. `None`: the gateway doesn't judge one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PlacementReport {
    pub regions_agree: Option<ForwardProblem>,
    pub failing_over: Option<ForwardProblem>,
}

/// What a journal's fan-out says of a subscriber.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SubscriptionReport {
    /// Reason of the condition `Ready`: `AsExpected`, `Pending` or `NotShared`. `None`: the Ingestor is no subscriber.
    pub reason: Option<String>,
    /// Why the subscriber is `Degraded`.
    pub problem: Option<ForwardProblem>,
}

/// State of one Ingestor at a gateway, which a core writes into the Ingestor's status.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "independent facts, each with a field in gRPC"
)]
pub struct IngestorState {
    /// Newest `metadata.generation` of the Ingestor that the gateway has checked: its decision spec is in use, or
    /// was refused. `None`: the gateway serves no endpoint for the Ingestor, for example because it is disabled.
    pub generation: Option<i64>,
    /// True if the gateway verifies and accepts requests to the Ingestor: `spec.enabled` is set, no other Ingestor
    /// has the path, the journal has the Ingestor's decision spec, and an entry of `auth` has usable keys.
    pub serving: bool,
    /// State of the keys of all `auth` entries. If some can't, the endpoint accepts requests by the other entries.
    pub secret: SecretState,
    /// Values of Secrets that are not used as keys: one item for each entry of `auth` whose Secret has any.
    pub unused: Vec<Unused>,
    /// For each Secret with several values whose `auth` entry has no `key`: a message that says which are used.
    pub keys: Vec<String>,
    /// True if the Ingestor's share of the journal is full.
    pub share_full: bool,
    /// True if the last event was stored in only one region, although it should have been in two.
    pub single: bool,
    /// Why the newest spec was refused, if it was. New events are then processed by an earlier spec, or refused.
    pub refused: Option<Refusal>,
    pub endpoint: Option<String>,
    /// An entry for each reason for which requests were refused.
    pub refused_requests: Vec<RefusedRequests>,
    /// Requests that were answered as handshakes, and so not stored, since the gateway started.
    pub handshakes: u64,
    pub dropped_repeats: RepeatCounts,
    /// Why no Observations are written, as the Ingestor's status says. Only for the gateway's page: cores aren't told.
    pub writes_held: Option<String>,
    /// The entries of `output.destinations`, and removed ones that still have events or dead letters.
    pub destinations: Vec<ForwardState>,
    /// The Ingestor's `output.keepFor`. Only for the gateway's history: cores aren't told.
    pub keep_for: Option<Duration>,
    /// `None`: the Ingestor has no `output.keepFor`.
    pub history: Option<HistoryState>,
    /// `None`: the Ingestor has no `register`.
    pub registration: Option<HookReport>,
    pub journal_usage: JournalUsage,
    pub placement: PlacementReport,
    pub subscription: SubscriptionReport,
    /// True if the UID is a Destination's. `destinations` then has the queues that deleted Ingestors left for it.
    pub is_of_destination: bool,
}

impl IngestorState {
    /// Returns the queues of the Destinations that `output.destinations` names.
    pub fn entries(&self) -> impl Iterator<Item = &ForwardState> {
        self.destinations.iter().filter(|queue| !queue.is_removed)
    }
}

/// Provides the state of each Ingestor at the gateway, for the engine's status updates and `events replay`.
pub trait FactSource: Send + Sync + fmt::Debug + 'static {
    /// Returns the state of one Ingestor. `None`: the gateway doesn't know the Ingestor.
    fn facts(&self, ingestor: &IngestorUid) -> Option<IngestorState>;

    /// Returns the state of each Ingestor that the gateway knows. The order is undefined.
    fn all(&self) -> Vec<(IngestorUid, IngestorState)>;

    /// Returns why an Ingestor that the gateway doesn't know may exist all the same. `None`: it has read them all.
    fn why_incomplete(&self) -> Option<&'static str>;

    /// Returns the next cursor, and the Ingestors whose state has changed since `cursor`. `None` instead of a state:
    /// the gateway doesn't know the Ingestor any more.
    fn since(&self, cursor: Cursor) -> (Cursor, ChangeSet<(IngestorUid, Option<IngestorState>)>);

    /// Returns a counter that rises whenever the state of an Ingestor changes, so that a reader can wait for it.
    fn changes(&self) -> tokio::sync::watch::Receiver<u64>;
}
