//! Stores the events that other gateways of the ring hand to this one, and does the waiting for their senders.
//!
//! The caller has verified the request and spent its rate limits. After any refusal it stores the event itself.

use std::{sync::Arc, time::Duration};

use futures::{FutureExt as _, future::BoxFuture};
use http::StatusCode;
use tokio_util::sync::CancellationToken;

use super::{
    Intake,
    deliver::VerifiedRequest,
    reply,
    store::{NotStored, Reach, Stored, Submission, open_spec},
};
use crate::{answer::Answer, journals::OpenJournal};
use base::{LogId, permits::PermitRules};
use endpoint::{problem::Problem, routes::Route};
use ops::ready::Readiness;
use region::ring::{
    CopyBody, LaterAnswer, OwnerOutcome, RingEvent, RingHost, SecondCopy, SenderAnswer,
};

pub(super) const OTHER_MANIFEST: &str = "it has another version of the Ingestor";

#[derive(Debug)]
pub(crate) struct RingOwner {
    pub(crate) intake: Arc<Intake>,
    pub(crate) readiness: Readiness,
    pub(crate) terminating: CancellationToken,
}

impl RingHost for RingOwner {
    fn membership(&self) -> Result<LogId, String> {
        let journal = self.accepting_journal()?;
        match self.readiness.failing_checks().first() {
            Some((check, _)) => Err(format!("its readiness check `{check}` fails")),
            None => Ok(journal.id),
        }
    }

    fn is_stalled(&self) -> Option<bool> {
        let choice = &self.intake.choice;
        choice.has_store().then(|| choice.is_stalled())
    }

    fn compresses_bodies(&self) -> bool {
        let journal = self.accepting_journal();
        journal.is_ok_and(|it| it.log.compresses_bodies())
    }

    fn permit_rules(&self) -> Option<&dyn PermitRules> {
        self.intake.choice.permit_rules()
    }

    fn store(&self, event: RingEvent) -> BoxFuture<'_, OwnerOutcome> {
        let storing = self.store_or_refuse(event);
        storing
            .map(|result| result.unwrap_or_else(OwnerOutcome::Refused))
            .boxed()
    }

    fn copy_problem(&self) -> Option<String> {
        self.check_offers_copies().err()
    }

    fn keep<'a>(
        &'a self,
        copy: SecondCopy,
        body: CopyBody<'a>,
    ) -> BoxFuture<'a, Result<(), String>> {
        self.keep_or_refuse(copy, body).boxed()
    }
}

impl RingOwner {
    pub(super) fn is_leaving(&self) -> bool {
        self.terminating.is_cancelled() || self.intake.draining.is_cancelled()
    }

    fn accepting_journal(&self) -> Result<Arc<OpenJournal>, &'static str> {
        if self.is_leaving() {
            return Err("it is stopping or retired");
        }
        let choice = &self.intake.choice;
        if !choice.has_store() {
            return Ok(Arc::clone(&self.intake.local));
        }
        choice
            .accepting()
            .ok_or("its journal in the store takes no events")
    }

    async fn store_or_refuse(&self, event: RingEvent) -> Result<OwnerOutcome, String> {
        let _write = self.intake.begin_ring_write();
        let journal = self.accepting_journal()?;
        let route = matching_route(&self.intake, &journal, &event)?;
        let spec = open_spec(&route).or(Err(OTHER_MANIFEST))?;
        let waiters = &self.intake.limits.awaiting_senders;
        if event.after.is_some() && waiters.try_take_in(&route.endpoint.namespace, 1).is_none() {
            return Err("too many senders wait there".to_owned());
        }
        let (has_waiting_sender, clock) = (event.has_waiting_sender(), &self.intake.clock);
        let verified = VerifiedRequest::of_ring_event(&event, &route, &**clock);
        let submission = Submission {
            route: &route,
            spec,
            verified: &verified,
            began_at: clock.instant(),
        };
        // The body needs no reservation of memory, because the ring's server holds its own.
        let stored = match self.intake.store_here(submission, Reach::Owner, None).await {
            Ok(stored) => stored,
            Err(NotStored::Conflict) => return Ok(OwnerOutcome::Conflict),
            Err(not_stored) => return Err(Problem::from(not_stored).explained().1.to_owned()),
        };
        let answer = stored.answer(&route, spec, verified.format);
        let first = for_caller(&answer);
        let later =
            has_waiting_sender.then(|| self.wait(route, stored, answer, event.wait_seconds));
        Ok(OwnerOutcome::Stored(first, later))
    }

    fn wait(
        &self,
        route: Arc<Route>,
        stored: Stored,
        answer: Answer,
        seconds: Option<u64>,
    ) -> LaterAnswer {
        let intake = Arc::clone(&self.intake);
        LaterAnswer(Box::pin(async move {
            let is_leaving =
                || intake.draining.is_cancelled() || stored.journal.closing.is_cancelled();
            match intake
                .wait_as_asked(&route, &stored, answer, seconds, Duration::ZERO)
                .await
            {
                Ok(answer) => Some(Ok(for_caller(&answer))),
                // The gateway stops, or its journal moves. The caller can still deliver the event in time.
                Err(_) if is_leaving() && route.endpoint.reply.is_none() => None,
                Err(problem) => Some(Err(problem.explained().1.to_owned())),
            }
        }))
    }
}

/// Returns the route for an event, if that gives it the outputs and the wait that the caller's would.
fn matching_route(
    intake: &Intake,
    journal: &OpenJournal,
    event: &RingEvent,
) -> Result<Arc<Route>, &'static str> {
    let manifest = intake
        .manifests
        .get(&event.event.ingestor)
        .ok_or(OTHER_MANIFEST)?;
    let after = manifest.route.endpoint.after.as_ref().map(|(name, _)| name);
    if manifest.digests.output != event.output
        || manifest.has_ordered_entry
        || after != event.after.as_ref()
        || manifest.route.endpoint.reply.is_some() != event.reply_within.is_some()
    {
        return Err(OTHER_MANIFEST);
    }
    // Otherwise each retry of the sender would wait in the same blocked queue.
    let queue = after.map(|it| journal.statuses.queue_sample(&event.event.ingestor, it));
    if queue.is_some_and(|it| it.behind_for.is_some()) {
        return Err("its queue for response.after is blocked");
    }
    Ok(Arc::clone(&manifest.route))
}

fn for_caller(answer: &Answer) -> SenderAnswer {
    SenderAnswer {
        event_id: answer.id.as_ref().to_owned(),
        again: answer.is_replay,
        location: answer.location.clone(),
        created: answer.status == StatusCode::CREATED,
        wait_seconds: answer.wait_seconds,
        reply: answer.reply.as_ref().map(reply::to_message),
    }
}
