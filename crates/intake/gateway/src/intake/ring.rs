//! Hands a verified request to the gateway that owns its delivery id, and stores it here if that one doesn't.

use std::{sync::Arc, time::Duration};

use http::StatusCode;
use prometheus::{IntCounter, Registry};
use tokio_util::task::{TaskTracker, task_tracker::TaskTrackerToken};
use tracing::debug;

use super::{
    Intake,
    confirm::not_delivered_problem,
    fallback::{FallbackCounts, FallbackReason},
    store::{NotStored, Reach, Stored, Submission},
};
use crate::{
    answer::{Answer, ResponseFormat},
    body::BodyMemory,
};
use base::planted;
use endpoint::{problem::Problem, routes::Route};
use ops::metrics::Registrar;
use region::ring::{
    LaterAnswer, MAX_BODY_BYTES, OwnerOutcome, Peer, Ring, RingEvent, STORE_TIMEOUT, SenderAnswer,
};

#[derive(Clone, Debug)]
pub(crate) struct JoinedRing {
    pub(super) ring: Arc<Ring>,
    /// Counts the writes for other gateways that are under way.
    writes: TaskTracker,
    own: IntCounter,
    handed_over: IntCounter,
    fallback: IntCounter,
    fallback_reasons: FallbackCounts,
}

impl JoinedRing {
    pub(crate) fn new(ring: Arc<Ring>, registry: &Registry) -> prometheus::Result<Self> {
        let help =
            "Events with a delivery id that reached this gateway, by where the ring stored them";
        let events = Registrar(registry).counters("gateway_ring_events_total", help, "result")?;
        Ok(Self {
            ring,
            writes: TaskTracker::new(),
            own: events.with_label_values(&["own"]),
            handed_over: events.with_label_values(&["handed_over"]),
            fallback: events.with_label_values(&["fallback"]),
            fallback_reasons: FallbackCounts::register(registry)?,
        })
    }
}

/// The gateway that has stored an event.
pub(super) enum Holder {
    ThisGateway(Stored),
    Owner(Answer, Option<LaterAnswer>),
}

/// The other gateway that is to store a request.
pub(super) struct OtherOwner {
    joined: JoinedRing,
    peer: Arc<Peer>,
    event: Box<RingEvent>,
}

impl OtherOwner {
    /// Returns the bytes that the ring counts for the request while it is under way.
    pub(super) fn event_bytes(&self) -> u32 {
        self.event.size()
    }
}

/// What has come of asking an owner.
pub(super) enum Handover {
    Stored(SenderAnswer, Option<LaterAnswer>),
    Conflict,
    /// This gateway must store the request, within this reach.
    Failed(Reach),
}

fn answer_of(owners: SenderAnswer, route: &Route, format: ResponseFormat) -> Answer {
    Answer {
        status: if owners.created {
            StatusCode::CREATED
        } else {
            route.endpoint.accepted
        },
        id: owners.event_id.into(),
        location: owners.location,
        is_replay: owners.again,
        wait_seconds: owners.wait_seconds,
        format,
        reply: None,
    }
}

impl Intake {
    /// `None`: the request stays here.
    pub(super) fn other_owner(&self, submission: Submission<'_>) -> Option<OtherOwner> {
        let (joined, route, verified) = (self.ring.get()?, submission.route, submission.verified);
        let (key, manifest) = (verified.key()?, self.manifests.get(&route.ingestor)?);
        // The clocks of several owners could swap the ordered events of one sender.
        if manifest.has_ordered_entry || verified.event.body.len() > MAX_BODY_BYTES {
            return None;
        }
        let owner = joined.ring.owner(&route.ingestor, &key);
        let Some(peer) = owner.filter(|_| self.remembering_journal(submission).is_none()) else {
            joined.own.inc();
            return None;
        };
        let reply_within = verified.reply_deadline.map(|it| self.time_until(it));
        let mut event = Box::new(submission.to_ring_event(manifest.digests.output, reply_within));
        // A journal compresses only the copies in queues.
        if !submission.spec.forward_queues.is_empty() {
            peer.compress_if_wanted(&mut event);
        }
        let joined = joined.clone();
        Some(OtherOwner {
            joined,
            peer,
            event,
        })
    }

    /// Has the owner store a request, or else stores it here, even after its sender has hung up.
    pub(super) async fn hand_over(
        self: &Arc<Self>,
        submission: Submission<'_>,
        owner: OtherOwner,
        memory: Option<BodyMemory>,
    ) -> Result<Holder, NotStored> {
        let (intake, began_at) = (Arc::clone(self), submission.began_at);
        let (route, spec) = (Arc::clone(submission.route), submission.spec.clone());
        let mut verified = submission.verified.clone().with_request_id(None);
        verified
            .compressed_body
            .clone_from(&owner.event.compressed_body);
        let running = Box::pin(async move {
            let submission = Submission {
                route: &route,
                spec: &spec,
                verified: &verified.with_request_id(owner.event.request_id.as_deref()),
                began_at,
            };
            intake.ask_owner(submission, &owner, memory).await
        });
        self.local.despite_hang_up(running, Result::is_err).await
    }

    async fn ask_owner(
        self: &Arc<Self>,
        submission: Submission<'_>,
        owner: &OtherOwner,
        memory: Option<BodyMemory>,
    ) -> Result<Holder, NotStored> {
        let reach = match self.try_owner(submission, owner).await {
            Handover::Stored(answer, later) => {
                let answer = answer_of(answer, submission.route, submission.verified.format);
                return Ok(Holder::Owner(answer, later));
            }
            Handover::Conflict => return Err(NotStored::Conflict),
            Handover::Failed(reach) => reach,
        };
        // This future is boxed, so that it doesn't enlarge that of every hand-over.
        let storing = Box::pin(self.store_here(submission, reach, memory));
        storing.await.map(Holder::ThisGateway)
    }

    pub(super) async fn try_owner(
        &self,
        submission: Submission<'_>,
        owner: &OtherOwner,
    ) -> Handover {
        let OtherOwner {
            joined,
            peer,
            event,
        } = owner;
        let wait_in_stall = self.time_left_in_stall(submission.began_at);
        let outcome = peer.store(&joined.ring, event, wait_in_stall).await;
        let (reason, why) = match outcome {
            OwnerOutcome::Stored(answer, later) => {
                joined.handed_over.inc();
                return Handover::Stored(answer, later);
            }
            OwnerOutcome::Conflict => {
                joined.handed_over.inc();
                return Handover::Conflict;
            }
            OwnerOutcome::Refused(why) => (FallbackReason::Refused, Some(why)),
            OwnerOutcome::Congested => (FallbackReason::Congested, None),
            OwnerOutcome::Unreachable(why) => (FallbackReason::Unreachable, Some(why)),
            OwnerOutcome::TimedOut => (FallbackReason::Timeout, None),
            OwnerOutcome::Stalled => (FallbackReason::StoreStalled, None),
        };
        debug!(ingestor = %submission.route.endpoint.title, reason = reason.label(), why, "an event is stored here instead of at its owner");
        joined.fallback_reasons.count(reason);
        joined.fallback.inc();
        if reason == FallbackReason::StoreStalled && !planted!(StalledOwnerMeansOwnJournal) {
            // This gateway has the same store. Trying it would cost the sender as long again, and make a third copy.
            return Handover::Failed(Reach::Local);
        }
        Handover::Failed(Reach::Gateway)
    }

    /// Waits for the owner's answer to a sender that waits. If the owner goes away first, a sender with `Prefer: wait`
    /// gets `stored_answer`. For `response.after` without `reply`, this gateway then stores and sends the event itself.
    pub(super) async fn wait_for_owner(
        self: &Arc<Self>,
        submission: Submission<'_>,
        stored_answer: Answer,
        later: LaterAnswer,
    ) -> Result<Answer, Problem> {
        let (route, verified) = (submission.route, submission.verified);
        if let Some(deadline) = verified.reply_deadline {
            return self
                .wait_for_owners_reply(route, deadline, stored_answer, later)
                .await;
        }
        let (after, started_at) = (route.endpoint.after.as_ref(), self.clock.instant());
        let preferred = Duration::from_secs(verified.wait_seconds.unwrap_or_default());
        let timeout = after.map_or(preferred, |(_, timeout)| *timeout);
        let ended = tokio::select! {
            biased;
            ended = later.0 => ended,
            () = tokio::time::sleep(timeout + STORE_TIMEOUT) => None,
            () = self.draining.cancelled() => Some(Err(
                "response.after waits at another gateway, and this one is shutting down; the event is still sent".to_owned()
            )),
        };
        match ended {
            Some(Ok(answer)) => Ok(answer_of(answer, route, verified.format)),
            _ if after.is_none() => Ok(stored_answer),
            Some(Err(why)) => Err(not_delivered_problem(why)),
            None => {
                let stored = self.store_here(submission, Reach::Gateway, None).await?;
                let waited = self.clock.instant().saturating_duration_since(started_at);
                // Noticing a frozen owner takes up to 2 s, which is all of the default timeout.
                let waited = waited.min(timeout.saturating_sub(STORE_TIMEOUT));
                self.wait_as_asked(route, &stored, stored_answer, None, waited)
                    .await
            }
        }
    }

    /// Returns a token for whose end a drain waits. It must be taken before checking that the gateway accepts events.
    pub(super) fn begin_ring_write(&self) -> Option<TaskTrackerToken> {
        self.ring.get().map(|joined| joined.writes.token())
    }

    /// Waits for the writes that began before the gateway left the ring, so that an empty journal stays empty.
    pub(crate) async fn finish_ring_writes(&self) {
        if let Some(joined) = self.ring.get() {
            joined.writes.close();
            joined.writes.wait().await;
        }
    }
}
