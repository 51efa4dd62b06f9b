//! Gives the sender of an Ingestor with `reply` the service's response, or else the fallback.

use std::time::{Duration, Instant};

use http::StatusCode;

use super::{
    Intake,
    confirm::{NotAccepted, not_delivered_problem},
};
use crate::answer::Answer;
use api::ingestor::ReplyResult;
use base::RecordId;
use endpoint::{problem::Problem, routes::Route};
use journal::port::Log;
use outbound::forward::{PendingReply, Reply};
use region::ring::{LaterAnswer, SenderReply};

/// Time beyond the sender's deadline for the owner's answer to arrive, which the owner gives at that deadline.
const OWNER_GRACE: Duration = Duration::from_millis(200);

/// Returns when a sender stops waiting for the service. `None`: the Ingestor has no `reply`.
pub(super) fn reply_deadline(route: &Route, arrived_at: Instant) -> Option<Instant> {
    let endpoint = &route.endpoint;
    let (_, timeout) = endpoint.reply.as_ref().and(endpoint.after.as_ref())?;
    Some(arrived_at + *timeout)
}

fn fallback_of(route: &Route) -> Option<Reply> {
    let fallback = route.endpoint.reply.as_ref()?.fallback.as_ref()?;
    Some(Reply::new(
        StatusCode::OK,
        &fallback.content_type,
        fallback.body.clone().into(),
    ))
}

pub(super) fn to_message(reply: &Reply) -> SenderReply {
    SenderReply {
        status: reply.status.as_u16().into(),
        content_type: reply.content_type.clone().unwrap_or_default(),
        body: reply.body.clone(),
    }
}

fn from_message(reply: SenderReply) -> Reply {
    let status = u16::try_from(reply.status)
        .ok()
        .and_then(|it| StatusCode::from_u16(it).ok());
    Reply::new(status.unwrap_or_default(), &reply.content_type, reply.body)
}

impl Intake {
    pub(super) fn time_until(&self, deadline: Instant) -> Duration {
        deadline.saturating_duration_since(self.clock.instant())
    }

    /// Waits until the outcome of an event's copy is on disk. `None`: the sender gets the usual 2xx.
    pub(super) async fn wait_for_reply(
        &self,
        route: &Route,
        after: &(String, Duration),
        copy: (&dyn Log, RecordId),
        pending: &PendingReply,
    ) -> Result<Option<Reply>, Problem> {
        let time_left = self.time_until(pending.deadline);
        let ended = self
            .wait_until_accepted(&route.endpoint.namespace, copy, time_left)
            .await;
        // A response that has come counts even if its outcome isn't on disk yet. At worst the event is sent again.
        let (result, reply) = match (pending.finish(), ended) {
            (Some(Ok(reply)), _) => (ReplyResult::Passed, Ok(Some(reply))),
            (Some(Err(_)), _) => (ReplyResult::Withheld, Ok(fallback_of(route))),
            (None, Ok(())) => (ReplyResult::Missed, Ok(fallback_of(route))),
            (None, Err(why)) => {
                let fallback = fallback_of(route).filter(|_| why != NotAccepted::GivenUp);
                (
                    ReplyResult::Missed,
                    fallback.map(Some).ok_or_else(|| why.problem(after)),
                )
            }
        };
        self.metrics.replies.count(result);
        reply
    }

    /// Waits for the reply from the owner of an event. If that goes away, no second copy is stored here: a command
    /// would run twice.
    pub(super) async fn wait_for_owners_reply(
        &self,
        route: &Route,
        deadline: Instant,
        mut answer: Answer,
        later: LaterAnswer,
    ) -> Result<Answer, Problem> {
        let ended = tokio::select! {
            biased;
            ended = later.0 => ended,
            () = tokio::time::sleep(self.time_until(deadline) + OWNER_GRACE) => None,
            () = self.draining.cancelled() => None,
        };
        let why = match ended
            .transpose()
            .map_err(not_delivered_problem)?
            .map(|it| it.reply)
        {
            Some(None) => return Ok(answer),
            Some(Some(reply)) => {
                let pools = &self.local.pools.forwarding;
                answer.reply = pools.hold_reply(&route.endpoint.namespace, from_message(reply));
                "the namespace's share of the gateway's memory has no room for the reply from another gateway"
            }
            None => {
                "the reply was to come from another gateway, and one of the two has stopped; the event is still sent"
            }
        };
        if answer.reply.is_none() {
            self.metrics.replies.count(ReplyResult::Missed);
            answer.reply =
                Some(fallback_of(route).ok_or_else(|| not_delivered_problem(why.to_owned()))?);
        }
        Ok(answer)
    }
}
