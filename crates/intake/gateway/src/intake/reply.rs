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

/// Least time for which the ring or the store is tried. A write that is given up may still succeed, as a duplicate.
const MIN_REMOTE_TIME: Duration = Duration::from_millis(100);

/// The times that `response.timeout` sets for a request with `reply`. They count from its arrival.
#[derive(Clone, Copy, Debug)]
pub(super) struct ReplyDeadlines {
    pub(super) reply: Instant,
    /// Half-way. From then on the local journal takes the event, so that the service has time left.
    remote_write: Instant,
}

impl ReplyDeadlines {
    pub(super) fn new(arrived_at: Instant, timeout: Duration) -> Self {
        Self {
            reply: arrived_at + timeout,
            remote_write: arrived_at + timeout / 2,
        }
    }

    /// `None`: the Ingestor has no `reply`.
    pub(super) fn of(route: &Route, arrived_at: Instant) -> Option<Self> {
        let (_, timeout) = route
            .endpoint
            .reply
            .as_ref()
            .and(route.endpoint.after.as_ref())?;
        Some(Self::new(arrived_at, *timeout))
    }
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

    /// Returns for how long a request may wait for the ring or the store. `None`: not at all.
    pub(super) fn remote_write_timeout(&self, deadlines: ReplyDeadlines) -> Option<Duration> {
        Some(self.time_until(deadlines.remote_write)).filter(|left| *left >= MIN_REMOTE_TIME)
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
        deadlines: ReplyDeadlines,
        mut answer: Answer,
        later: LaterAnswer,
    ) -> Result<Answer, Problem> {
        let ended = tokio::select! {
            biased;
            ended = later.0 => ended,
            () = tokio::time::sleep(self.time_until(deadlines.reply) + OWNER_GRACE) => None,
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
