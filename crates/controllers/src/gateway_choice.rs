//! Chooses the gateway for a source's events, and keeps it while it is reachable: a journal knows only its own repeats.

use std::{
    collections::HashMap,
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use decide::names;
use feed::{Object, Trouble, tails::Line};

use crate::{Context, Gateway, sources::cursor};
use api::Ingestor;
use base::{Bucket, IngestorUid, Key, KeyHash, LogId};
use journal::{
    batch::{Batch, BatchCounts, NotTaken, Sourced},
    facts::Refusal,
};

/// Wait for the current gateway before a failover. Reconnecting to it, or starting this core, takes less.
const FAILOVER_AFTER: Duration = Duration::from_secs(10);

/// How long to send nothing to a gateway that is stopping, or whose release is too old.
const AVOID_FOR: Duration = Duration::from_secs(30);

/// How long a journal recognises a repeated version of an object. A core may resume after a weekend.
const OBJECT_KEY_WINDOW: Duration = Duration::from_hours(7 * 24);

/// How long a journal recognises a repeated line. There may be 1,000 a second, and a takeover repeats only seconds.
const LINE_KEY_WINDOW: Duration = Duration::from_mins(10);

/// Name of the header that marks the event of a deleted Kubernetes object.
const CHANGE_HEADER: &str = "change";

#[derive(Debug)]
pub(crate) struct GatewayChoice {
    uid: IngestorUid,
    /// Id of the journal that has the events so far; `None`: no journal has any.
    log: Option<LogId>,
    /// Since when the chosen journal can't be reached.
    unreachable_since: Option<Instant>,
    /// Gateways that accept no events at present, and until when not to ask them.
    avoided: HashMap<LogId, Instant>,
    /// True if the last gateway that refused events is of a release that is too old for them.
    is_too_old: bool,
}

impl GatewayChoice {
    /// Creates the gateway selector of a source or Destination. `chosen_journal` identifies the last gateway it used.
    pub(crate) fn new(uid: IngestorUid, log: Option<LogId>) -> Self {
        Self {
            uid,
            log,
            unreachable_since: None,
            avoided: HashMap::new(),
            is_too_old: false,
        }
    }

    pub(crate) const fn log(&self) -> Option<LogId> {
        self.log
    }

    /// Returns the gateway for the next events: the same as before, else one chosen by rendezvous hashing. A gateway is
    /// identified by its journal's id (`log()`). A failover waits for `FAILOVER_AFTER`, and until `may_fail_over`
    /// confirms that the source's cursor is persisted. Otherwise the new journal could get events that the old one has.
    pub(crate) fn choose(
        &mut self,
        context: &Context,
        may_fail_over: impl FnOnce() -> bool,
    ) -> Result<Arc<dyn Gateway>, Trouble> {
        let now = context.clock.instant();
        self.avoided.retain(|_, until| *until > now);
        let mut candidates = context.ownership.gateways(Bucket::of(&self.uid));
        candidates.retain(|gateway| !self.avoided.contains_key(&gateway.log()));
        if let Some(current) = candidates.iter().find(|it| Some(it.log()) == self.log) {
            self.unreachable_since = None;
            return Ok(Arc::clone(current));
        }
        candidates
            .sort_by_key(|it| names::digest(&[self.uid.0.as_bytes(), &it.log().0.to_be_bytes()]));
        let Some(other) = candidates.pop() else {
            return Err(if self.is_too_old {
                Trouble::OldGateway(NotTaken::Unsupported.to_string())
            } else {
                Trouble::NoGateway("no gateway that can be reached accepts events".to_owned())
            });
        };
        if self.log.is_some() {
            let since = *self.unreachable_since.get_or_insert(now);
            let is_too_early = now.saturating_duration_since(since) < FAILOVER_AFTER;
            if is_too_early || !may_fail_over() {
                let why = "the gateway that has the source's events can't be reached";
                return Err(Trouble::NoGateway(why.to_owned()));
            }
        }
        (self.log, self.unreachable_since) = (Some(other.log()), None);
        Ok(other)
    }

    /// Converts the error of an append into the source's error. A closing or outdated gateway is avoided
    /// for a while. `NoSpec` means that the gateway hasn't loaded the Ingestor's mapping yet.
    pub(crate) fn on_rejection(
        &mut self,
        context: &Context,
        journal_id: LogId,
        error: &NotTaken,
    ) -> Trouble {
        let avoid_until = context.clock.instant() + AVOID_FOR;
        self.is_too_old = matches!(error, NotTaken::Unsupported);
        match error {
            NotTaken::Unsupported | NotTaken::Closing => {
                self.avoided.insert(journal_id, avoid_until);
                if self.is_too_old {
                    // A gateway that is too old has stored no events, so another one may be chosen at once.
                    self.log = None;
                    return Trouble::OldGateway(error.to_string());
                }
                Trouble::NoGateway(error.to_string())
            }
            NotTaken::Full(why) => Trouble::Full(why.clone()),
            NotTaken::NoSpec => Trouble::NoMapping(error.to_string()),
            NotTaken::Fenced(_) | NotTaken::Disk(_) | NotTaken::Unreachable(_) => {
                Trouble::NoGateway(error.to_string())
            }
        }
    }
}

/// Returns whether a source may append to a gateway: by its last report (`facts`), it has loaded the Ingestor's current
/// generation, so that no old spec maps the events. Also true if it `refused` the spec as misconfigured.
pub(crate) fn is_up_to_date(gateway: &dyn Gateway, uid: &IngestorUid, ingestor: &Ingestor) -> bool {
    let Some(report) = gateway.facts(uid) else {
        return false;
    };
    match &report.refused {
        // An older gateway rejects the spec, since it doesn't know this kind of source. The append will report that.
        Some(Refusal::Configuration(_)) => true,
        Some(Refusal::Expression(_)) => false,
        None => report.generation == ingestor.metadata.generation,
    }
}

/// Appends a source's objects or log lines to a gateway's journal, fenced by the epoch of this core's ownership.
pub(crate) async fn append(
    context: &Context,
    gateway: &dyn Gateway,
    uid: IngestorUid,
    events: Vec<Sourced>,
) -> Result<BatchCounts, NotTaken> {
    let Some((holder, epoch)) = context.ownership.owner(Bucket::of(&uid)) else {
        let why = "the Ingestor has come to another core";
        return Err(NotTaken::Unreachable(why.to_owned()));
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
pub(crate) fn object_event(uid: &IngestorUid, object: Object) -> Sourced {
    let deletion = || (CHANGE_HEADER.into(), "deleted".into());
    let change = object.gone.then(deletion);
    let content_type = ("content-type".into(), "application/json".into());
    let headers = std::iter::once(content_type).chain(change);
    let (id, headers) = (object.id(), headers.collect());
    keyed_event(uid, id, OBJECT_KEY_WINDOW, headers, object.body)
}

/// Converts a line of a container's log into an event for the journal.
pub(crate) fn line_event(uid: &IngestorUid, line: Line) -> Sourced {
    let id = line.id();
    let time = cursor::format_nanos(line.mark.nanos);
    let mut headers = vec![
        ("content-type".into(), "text/plain".into()),
        ("pod".into(), line.pod),
        ("container".into(), line.container.name),
        ("time".into(), time.into()),
    ];
    if line.is_truncated {
        headers.push(("cut".into(), "true".into()));
    }
    keyed_event(uid, id, LINE_KEY_WINDOW, headers, line.text)
}

/// Builds an event with an idempotency key, by which a journal drops repeats within `dedup_window`.
fn keyed_event(
    uid: &IngestorUid,
    id: String,
    dedup_window: Duration,
    headers: Vec<(Box<str>, Box<str>)>,
    body: Bytes,
) -> Sourced {
    let digest = names::digest(&[uid.0.as_bytes(), id.as_bytes()]);
    let (halves, _) = digest.as_chunks::<16>();
    Sourced {
        key: Key {
            hash: KeyHash(halves.first().copied().unwrap_or_default()),
            window: dedup_window,
            // The answer to a repeat needn't name the event's Observation.
            named: false,
        },
        id: id.into(),
        headers,
        body,
    }
}
