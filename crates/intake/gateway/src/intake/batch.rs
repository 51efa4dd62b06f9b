//! Accepts a request that `split` makes several events of. It gets a 2xx only when all of these parts are durable or
//! known. They aren't stored atomically: a refusal may leave some, and the sender's retry adds the others.
//!
//! ```text
//!  split ──▶ store ──▶ the owners in the ring ──▶ what they don't take ──▶ this gateway's stored journal
//!                  └─▶ this gateway's stored journal
//!  what the store doesn't take ──▶ local journal ──▶ gate, once for all
//! ```

mod deliver;
mod rounds;
mod store;

use std::{sync::Arc, time::Instant};

use futures::FutureExt as _;
use tracing::Instrument as _;

pub(crate) use self::rounds::HANDED_OVER_BYTES;
use super::{
    Intake,
    deliver::VerifiedRequest,
    store::{NotStored, Submission},
};
use crate::{answer::Answer, body::BodyMemory, metrics::SplitResult};
use base::{Event, blocking::run_blocking_if, planted};
use decide::forward::set_unsplit;
use endpoint::{
    problem::Problem,
    replay::{self, Changed},
    routes::{Route, Spec, State},
    split::{Parts, Split, split},
};
use ops::telemetry::context;

/// Memory that a part takes beside its bytes: its event, its result, and its turn at the gate.
const PART_OVERHEAD: usize = 2 * 1_024;

/// Most that is reserved for that overhead, so that every batch that `split` accepts fits into a namespace's memory.
const MAX_OVERHEAD: usize = 64 << 20;

/// Number of parts, and bytes, above which work on them takes milliseconds, and leaves the threads for requests.
const MANY_PARTS: usize = 16;
const MANY_BYTES: usize = 64 * 1_024;

/// The reservation for all parts of a batch. A write that hangs holds it, even after the sender has its answer.
pub(super) type PartsMemory = Option<Arc<BodyMemory>>;

/// The parts of a request that has passed all limits.
pub(super) struct AdmittedParts {
    parts: Parts,
    memory: PartsMemory,
}

/// The context that the parts of one request share.
struct Batch {
    route: Arc<Route>,
    spec: Spec,
    began_at: Instant,
    memory: PartsMemory,
}

impl Batch {
    fn submission<'a>(&'a self, verified: &'a VerifiedRequest<'a>) -> Submission<'a> {
        Submission {
            route: &self.route,
            spec: &self.spec,
            verified,
            began_at: self.began_at,
        }
    }
}

impl Intake {
    /// Cuts a request into its parts, and charges them to the rate limits, of which the request has one token already.
    /// `None`: it stays one event, which is marked if it may have several entries.
    pub(super) fn admit_parts(
        &self,
        route: &Route,
        spec: &Spec,
        request: &mut Event,
        body_memory: Option<&BodyMemory>,
    ) -> Result<Option<AdmittedParts>, Problem> {
        let is_large = route.endpoint.split.is_some() && request.body.len() > MANY_BYTES;
        let whole = &*request;
        let found = run_blocking_if(is_large, || split(&route.endpoint, whole))?;
        let Some(found) = found else {
            set_unsplit(request, false);
            return Ok(None);
        };
        self.metrics.count_split(match found {
            Split::Batch(_) => SplitResult::Split,
            Split::NoList | Split::Ambiguous => SplitResult::NoList,
            Split::NoJson => SplitResult::NoJson,
        });
        let may_hide_entries = found.may_hide_entries();
        let Split::Batch(batch) = found else {
            set_unsplit(request, may_hide_entries);
            return Ok(None);
        };
        let (entries, bytes) = (batch.entry_count(), batch.stored_bytes());
        // One write has the copies of all its parts in memory.
        let at_once = if self.takes_lists_whole(route, spec) {
            batch.copy_count()
        } else {
            entries
        };
        let needed = bytes + batch.scratch_bytes() + (at_once * PART_OVERHEAD).min(MAX_OVERHEAD);
        let memory = body_memory.map(|it| it.reserve_for_parts(needed));
        let memory = memory.transpose()?.map(Arc::new);
        self.owe_rate_limits(route, entries - 1);
        let mut parts = run_blocking_if(is_much_work(entries, bytes), || batch.into_parts());
        if planted!(EnvelopeInEntryId) {
            parts.events.iter_mut().for_each(add_body_to_id);
        }
        Ok(Some(AdmittedParts { parts, memory }))
    }

    /// Stores all parts of `request`, even if its sender hangs up.
    pub(super) async fn accept_parts(
        self: &Arc<Self>,
        request: Submission<'_>,
        AdmittedParts { parts, memory }: AdmittedParts,
    ) -> Result<Answer, Problem> {
        let verified = request.verified;
        let first = parts.events.first().unwrap_or(&verified.event);
        let mut answer = Answer {
            status: request.route.endpoint.accepted,
            id: Arc::clone(&first.event_id),
            location: None,
            is_replay: false,
            wait_seconds: None,
            format: verified.format,
            reply: None,
        };
        let batch = Batch {
            route: Arc::clone(request.route),
            spec: request.spec.clone(),
            began_at: request.began_at,
            memory,
        };
        let (intake, client, format) = (Arc::clone(self), verified.client, verified.format);
        let request_id = verified.request_id.map(str::to_owned);
        let storing = async move {
            let mut requests = Vec::with_capacity(parts.events.len());
            for event in parts.events {
                requests.push(VerifiedRequest {
                    event,
                    compressed_body: None,
                    // The envelope and the members in `ignore` may differ.
                    on_changed_body: Changed::Same,
                    client,
                    request_id: request_id.as_deref(),
                    wait_seconds: None,
                    reply_deadline: None,
                    format,
                });
            }
            let has_new = intake.store_batch(&batch, requests).await?;
            intake.count_equal_entries(&batch.route, &parts.repeats);
            Ok::<_, NotStored>(has_new)
        };
        if planted!(AnswersBeforeLastPart) {
            self.local.tasks.spawn_contained("batch", storing.map(drop));
            return Ok(answer);
        }
        let storing = self.local.despite_hang_up(storing.boxed(), Result::is_err);
        let has_new = storing.instrument(context::append_span()).await;
        self.observe_append_since(request.began_at);
        answer.is_replay = !has_new?;
        Ok(answer)
    }

    fn owe_rate_limits(&self, route: &Route, tokens: usize) {
        let (tokens, now) = (u64::try_from(tokens).unwrap_or(u64::MAX), self.uptime());
        route.bucket.owe(tokens, now);
        if let State::Open { tenant, .. } = &route.state {
            tenant.owe(tokens, now);
        }
    }

    fn count_equal_entries(&self, route: &Route, ids: &[Arc<str>]) {
        let has_other_body = false;
        for id in ids {
            self.metrics.duplicates.inc();
            (self.local.statuses).record_repeat(&route.ingestor, id, has_other_body);
        }
    }
}

const fn is_much_work(parts: usize, bytes: usize) -> bool {
    parts > MANY_PARTS || bytes > MANY_BYTES
}

fn body_bytes(parts: &[Submission<'_>]) -> usize {
    parts.iter().map(|it| it.verified.event.body.len()).sum()
}

fn add_body_to_id(part: &mut Event) {
    let delivery = replay::with_body(&part.ingestor, &part.event_id, &part.payload);
    part.event_id = delivery.event_id;
    if let Some((key, hash)) = part.key.as_mut().zip(delivery.key) {
        key.hash = hash;
    }
}
