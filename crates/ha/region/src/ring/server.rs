//! Serves the other gateways of the ring: answers their probes, and stores the events that this one owns.

use std::sync::Arc;

use futures::{
    StreamExt as _,
    stream::{self, BoxStream},
};
use tonic::{Request, Response, Status, service::Routes};

use super::{
    MAX_PENDING_BYTES, OwnerOutcome, Ring, RingEvent, RingHost, STORE_TIMEOUT,
    event::MAX_MESSAGE_BYTES,
};
use crate::{
    health::PROBE_INTERVAL,
    pb::{self, membership::State, store_response::Step},
    server::{TOO_LATE, Uptime, malformed},
};
use base::pool::FairPool;

struct RingService {
    name: String,
    process: u64,
    host: Arc<dyn RingHost>,
    uptime: Uptime,
    incoming_bytes: FairPool,
}

pub(super) fn routes(ring: &Ring, host: Arc<dyn RingHost>) -> Routes {
    let service = pb::ring_server::RingServer::new(RingService {
        name: ring.name.clone(),
        process: ring.process,
        host,
        uptime: Uptime::start(&ring.clock),
        incoming_bytes: FairPool::new(MAX_PENDING_BYTES),
    });
    Routes::new(service.max_decoding_message_size(MAX_MESSAGE_BYTES))
}

impl RingService {
    async fn store_piece(&self, piece: pb::Piece) -> Result<OwnerOutcome, Status> {
        let age = piece
            .head
            .as_ref()
            .and_then(|head| self.uptime.age_of(head));
        if age > Some(PROBE_INTERVAL + STORE_TIMEOUT) {
            return Ok(OwnerOutcome::Refused(TOO_LATE.to_owned()));
        }
        let event = RingEvent::decode(piece).map_err(malformed)?;
        let Some(_reservation) = self
            .incoming_bytes
            .try_take_in(&event.event.namespace, event.size())
        else {
            return Ok(OwnerOutcome::Refused(
                "too many events come at once".to_owned(),
            ));
        };
        Ok(self.host.store(event).await)
    }
}

#[tonic::async_trait]
impl pb::ring_server::Ring for RingService {
    type StoreStream = BoxStream<'static, Result<pb::StoreResponse, Status>>;

    async fn stand(
        &self,
        _: Request<pb::StandRequest>,
    ) -> Result<Response<pb::Membership>, Status> {
        let membership = self.host.membership();
        Ok(Response::new(pb::Membership {
            name: self.name.clone(),
            process: self.process,
            served: self.uptime.millis(),
            is_stalled: self.host.is_stalled(),
            state: Some(
                membership.map_or_else(State::Problem, |journal| State::Journal(journal.0)),
            ),
        }))
    }

    async fn store(
        &self,
        request: Request<pb::Piece>,
    ) -> Result<Response<Self::StoreStream>, Status> {
        let (first, later) = match self.store_piece(request.into_inner()).await? {
            OwnerOutcome::Stored(answer, later) => (Step::Stored(answer), later),
            OwnerOutcome::Conflict => (Step::Conflict(pb::Conflict {}), None),
            OwnerOutcome::Refused(why) => (Step::Refused(why), None),
            OwnerOutcome::Stalled => (Step::Refused("its store stalls".to_owned()), None),
        };
        let second = stream::iter(later).filter_map(|later| later.0);
        let second = second.map(|answer| answer.map_or_else(Step::NotDelivered, Step::Answer));
        let steps = stream::iter([first]).chain(second);
        let responses = steps.map(|step| pb::StoreResponse { step: Some(step) });
        Ok(Response::new(responses.map(Ok).boxed()))
    }
}
