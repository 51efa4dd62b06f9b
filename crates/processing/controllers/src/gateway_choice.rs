//! Chooses the gateway for a source's events, and keeps it while it is reachable: a journal knows only its own repeats.

use std::{
    collections::HashMap,
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use decide::{changes::CHANGE_HEADER, names};
use feed::{Object, SourceError, tails::Line};

use crate::{Context, Gateway, JournalRole, sources::cursor};
use api::Ingestor;
use base::{Bucket, IngestorUid, Key, KeyHash, LogId, PackedHeaders};
use journal::batch::{Batch, BatchCounts, BatchError, SourceEvent};
use remote::gateway_ring;

/// Wait for the current gateway before a failover. Reconnecting to it, or starting this core, takes less.
const FAILOVER_AFTER: Duration = Duration::from_secs(10);

/// How long to append nothing to a gateway that is stopping.
const AVOID_FOR: Duration = Duration::from_secs(30);

/// The same for a gateway with a store: its list says by then whether the journal accepts, which may soon change again.
/// Also for a Destination's messages, which lose nothing by a refusal, and must find a restarted gateway soon.
const AVOID_BRIEFLY_FOR: Duration = Duration::from_secs(1);

/// How long a journal recognises a repeated version of an object. A core may resume after a weekend.
const OBJECT_DEDUP_WINDOW: Duration = Duration::from_hours(7 * 24);

/// How long a journal recognises a repeated line. There may be 1,000 a second, and a takeover repeats only seconds.
const LINE_DEDUP_WINDOW: Duration = Duration::from_mins(10);

/// What a gateway is chosen for.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Purpose {
    /// A source's events, which need a journal that accepts.
    Append,
    /// A Destination's messages. They go by way of a local journal, which neither moves nor needs the store.
    Send,
}

impl Purpose {
    const fn suits(self, role: JournalRole) -> bool {
        match self {
            Self::Append => !role.refuses_events(),
            Self::Send => !role.is_stored(),
        }
    }
}

#[derive(Debug)]
pub(crate) struct GatewaySelector {
    uid: IngestorUid,
    purpose: Purpose,
    /// Id of the journal that has the events so far; `None`: no journal has any.
    chosen_journal: Option<LogId>,
    /// True if the chosen gateway may have to recognise a repeat, so that it is worth a wait. A source's always may.
    is_pinned: bool,
    /// Since when the chosen journal can't be reached.
    unreachable_since: Option<Instant>,
    /// Gateways that accept no events at present, and when they have said so.
    refused_at: HashMap<LogId, Instant>,
}

impl GatewaySelector {
    /// Creates the gateway selector of a source or Destination. `chosen_journal` identifies the last gateway it used.
    pub(crate) fn new(uid: IngestorUid, purpose: Purpose, chosen_journal: Option<LogId>) -> Self {
        Self {
            uid,
            purpose,
            chosen_journal,
            is_pinned: chosen_journal.is_some(),
            unreachable_since: None,
            refused_at: HashMap::new(),
        }
    }

    pub(crate) const fn chosen_journal(&self) -> Option<LogId> {
        self.chosen_journal
    }

    pub(crate) const fn is_pinned(&self) -> bool {
        self.is_pinned
    }

    /// Records that the chosen gateway may have sent a message, although it hasn't said so.
    pub(crate) const fn pin(&mut self) {
        self.is_pinned = true;
    }

    /// Records that a Destination has nothing to repeat.
    pub(crate) const fn unpin(&mut self) {
        self.is_pinned = false;
    }

    /// Records that a gateway has refused a message since it stops. What it remembers ends with it.
    pub(crate) fn on_closing(&mut self, now: Instant, journal_id: LogId) {
        self.refused_at.insert(journal_id, now);
        self.unpin();
    }

    /// Returns the gateway for the next events: the same as before, else one from the hash ring. A gateway is
    /// identified by its journal's id (`log()`). A failover from a pinned one waits for `FAILOVER_AFTER`, and until
    /// `may_fail_over` confirms that the source's cursor is persisted. Otherwise the new journal could get events that
    /// the old one has.
    pub(crate) fn choose(
        &mut self,
        context: &Context,
        may_fail_over: impl FnOnce() -> bool,
    ) -> Result<Arc<dyn Gateway>, SourceError> {
        let reachable = context.ownership.gateways(Bucket::of(&self.uid));
        self.choose_among(reachable, context.clock.instant(), may_fail_over)
    }

    fn choose_among(
        &mut self,
        mut candidates: Vec<Arc<dyn Gateway>>,
        now: Instant,
        may_fail_over: impl FnOnce() -> bool,
    ) -> Result<Arc<dyn Gateway>, SourceError> {
        self.refused_at.retain(|_, at| now < *at + AVOID_FOR);
        // A journal that answers, and says that events go elsewhere, isn't worth a wait.
        let has_handed_over = candidates
            .iter()
            .any(|it| Some(it.log()) == self.chosen_journal && !self.purpose.suits(it.role()));
        // A message to a gateway that has just exited would count as one that it may have sent.
        candidates.retain(|it| matches!(self.purpose, Purpose::Append) || it.is_connected());
        candidates.retain(|it| self.purpose.suits(it.role()) && !self.is_avoided(&**it, now));
        if let Some(current) = candidates
            .iter()
            .find(|it| Some(it.log()) == self.chosen_journal)
        {
            self.unreachable_since = None;
            return Ok(Arc::clone(current));
        }
        let chosen = gateway_ring::choose(&self.uid.0, candidates.iter().map(|it| it.log()));
        let Some(other) = candidates.into_iter().find(|it| Some(it.log()) == chosen) else {
            let why = "no gateway that can be reached accepts events";
            return Err(SourceError::NoGateway(why.to_owned()));
        };
        if self.is_pinned {
            let since = *self.unreachable_since.get_or_insert(now);
            let is_too_early = now.saturating_duration_since(since) < FAILOVER_AFTER;
            if (is_too_early && !has_handed_over) || !may_fail_over() {
                let why = "the gateway that has the source's events can't be reached";
                return Err(SourceError::NoGateway(why.to_owned()));
            }
        }
        (self.chosen_journal, self.unreachable_since) = (Some(other.log()), None);
        self.is_pinned = matches!(self.purpose, Purpose::Append);
        Ok(other)
    }

    fn is_avoided(&self, gateway: &dyn Gateway, now: Instant) -> bool {
        let is_brief = matches!(self.purpose, Purpose::Send) || gateway.role().has_store();
        let refused_at = self.refused_at.get(&gateway.log());
        refused_at.is_some_and(|at| !is_brief || now < *at + AVOID_BRIEFLY_FOR)
    }

    /// Converts the error of an append into the source's error. A closing gateway is avoided
    /// for a while. `NoSpec` means that the gateway hasn't loaded the Ingestor's mapping yet.
    pub(crate) fn on_rejection(
        &mut self,
        now: Instant,
        journal_id: LogId,
        error: &BatchError,
    ) -> SourceError {
        match error {
            BatchError::Closing => {
                self.refused_at.insert(journal_id, now);
                SourceError::NoGateway(error.to_string())
            }
            BatchError::Full(why) => SourceError::Full(why.clone()),
            BatchError::NoSpec => SourceError::NoMapping(error.to_string()),
            BatchError::Fenced(_) | BatchError::Disk(_) | BatchError::Unreachable(_) => {
                SourceError::NoGateway(error.to_string())
            }
        }
    }
}

/// Returns whether a source may append to a gateway: by its last report (`facts`), it has loaded the Ingestor's current
/// generation, so that no old spec maps the events.
pub(crate) fn may_append_to(gateway: &dyn Gateway, uid: &IngestorUid, ingestor: &Ingestor) -> bool {
    gateway.facts(uid).is_some_and(|report| {
        report.refused.is_none() && report.generation == ingestor.metadata.generation
    })
}

/// Appends a source's objects or log lines to a gateway's journal, fenced by the epoch of this core's ownership.
pub(crate) async fn append(
    context: &Context,
    gateway: &dyn Gateway,
    uid: IngestorUid,
    events: Vec<SourceEvent>,
) -> Result<BatchCounts, BatchError> {
    let Some((holder, epoch)) = context.ownership.owner(Bucket::of(&uid)) else {
        let why = "the Ingestor has come to another core";
        return Err(BatchError::Unreachable(why.to_owned()));
    };
    let batch = Batch {
        holder,
        epoch,
        accepted_at: context.clock.now(),
        events,
        ingestor: uid,
    };
    gateway.append(batch, &*context.clock).await
}

/// Converts a version or the deletion (`gone`) of a Kubernetes object into an event for the journal.
///
/// With `has_selectors`, an object can stop matching many times, so the id of a deletion gets its version. Without, it
/// has none, because a watch and a comparison of lists report the same deletion with different versions.
pub(crate) fn object_event(uid: &IngestorUid, object: Object, has_selectors: bool) -> SourceEvent {
    let id = if object.gone && has_selectors {
        format!("{}/{}", object.id(), object.version)
    } else {
        object.id()
    };
    let mut headers = vec![("content-type", "application/json")];
    headers.extend(object.gone.then_some((CHANGE_HEADER, "deleted")));
    idempotent_event(uid, id, OBJECT_DEDUP_WINDOW, &headers, object.body)
}

/// Converts an object that a round has listed into an event. With the id of its version alone, a journal would drop it.
pub(crate) fn round_event(uid: &IngestorUid, object: Object, round: u64) -> SourceEvent {
    let id = format!("{}/round-{round}", object.id());
    let headers = [("content-type", "application/json")];
    idempotent_event(uid, id, OBJECT_DEDUP_WINDOW, &headers, object.body)
}

/// Converts a line of a container's log into an event for the journal.
pub(crate) fn line_event(uid: &IngestorUid, line: Line) -> SourceEvent {
    let id = line.id();
    let time = cursor::format_nanos(line.position.nanos);
    let mut headers = vec![
        ("content-type", "text/plain"),
        ("pod", &line.pod),
        ("container", &line.container.name),
        ("time", &time),
    ];
    headers.extend(line.is_truncated.then_some(("cut", "true")));
    idempotent_event(uid, id, LINE_DEDUP_WINDOW, &headers, line.text)
}

/// Builds an event with an idempotency key, by which a journal drops repeats within `dedup_window`.
fn idempotent_event(
    uid: &IngestorUid,
    id: String,
    dedup_window: Duration,
    headers: &[(&str, &str)],
    body: Bytes,
) -> SourceEvent {
    let digest = names::digest(&[uid.0.as_bytes(), id.as_bytes()]);
    let (halves, _) = digest.as_chunks::<16>();
    SourceEvent {
        key: Key {
            hash: KeyHash(halves.first().copied().unwrap_or_default()),
            window: dedup_window,
            // The answer to a repeat needn't name the event's Observation.
            named: false,
        },
        id: id.into(),
        headers: PackedHeaders::new(headers),
        body,
    }
}

#[cfg(test)]
mod tests;
