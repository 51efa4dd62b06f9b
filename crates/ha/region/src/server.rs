//! Serves gateways of other regions: answers their health probes, and stores the events that they hand over.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::{Bytes, BytesMut};
use tonic::{Request, Response, Status, Streaming, service::Routes};

use super::{
    Regions, Taker,
    codec::{self, ForwardedEvent, Malformed, Outcome, Terms},
    compare::MAX_INGESTORS,
    health::is_too_late,
    pb,
};
use base::{
    pool::{FairPool, Permit},
    time::Clock,
};
use peer::PeerIdentity;

/// Maximum number of bytes of events that may be on their way from other regions into the journal.
const MAX_INCOMING_BYTES: u32 = 64 * 1_024 * 1_024;

/// Maximum time for an event of another region to arrive completely. Its sender gives up before this time is over.
const RECEIVE_TIMEOUT: Duration = Duration::from_secs(40);

/// Reason for refusing an event whose caller has stopped waiting, and has stored it elsewhere.
pub(super) const TOO_LATE: &str = "it came after it was given up";

/// Time for which a port has been open. Probes return it and events echo it, which gives an event's age without
/// comparing two machines' clocks.
#[derive(Debug)]
pub(super) struct Uptime {
    clock: Arc<dyn Clock>,
    started_at: Instant,
}

impl Uptime {
    pub(super) fn start(clock: &Arc<dyn Clock>) -> Self {
        Self {
            clock: Arc::clone(clock),
            started_at: clock.instant(),
        }
    }

    pub(super) fn millis(&self) -> u64 {
        let uptime = self
            .clock
            .instant()
            .saturating_duration_since(self.started_at);
        u64::try_from(uptime.as_millis()).unwrap_or(u64::MAX)
    }

    /// Returns the time since the last probe whose answer the caller had when it sent this event.
    pub(super) fn age_of(&self, served: Option<u64>) -> Option<Duration> {
        Some(Duration::from_millis(self.millis().saturating_sub(served?)))
    }
}

#[derive(Debug)]
struct RegionService {
    regions: Arc<Regions>,
    event_sink: Arc<dyn Taker>,
    uptime: Uptime,
    incoming_bytes: FairPool,
}

/// Event that another region has handed over.
struct ReceivedEvent {
    event: ForwardedEvent,
    terms: Terms,
    /// True if the other region's gateway that sent the event has given up waiting for an answer.
    is_too_late: bool,
    /// Reservation of memory for the event, which ends when this is dropped.
    _reservation: Permit,
}

/// Returns the gRPC service that answers other regions' probes, and passes their events to `event_sink`.
pub(super) fn routes(regions: Arc<Regions>, event_sink: Arc<dyn Taker>) -> Routes {
    let handler = RegionService {
        uptime: Uptime::start(&regions.deps.clock),
        regions,
        event_sink,
        incoming_bytes: FairPool::new(MAX_INCOMING_BYTES),
    };
    let service = pb::region_server::RegionServer::new(handler)
        .max_decoding_message_size(codec::MAX_MESSAGE_BYTES)
        .max_encoding_message_size(codec::MAX_MESSAGE_BYTES);
    Routes::new(service)
}

impl RegionService {
    /// Returns the region that makes a request, by the CA of its certificate. Refuses a region that the regions
    /// file doesn't name: the file may have changed since the connection was made.
    fn authorize_region<T>(&self, request: &Request<T>) -> Result<Arc<str>, Status> {
        let peer = request.extensions().get::<PeerIdentity>();
        let region = peer.and_then(|peer| peer.region.clone());
        let region = region.filter(|region| self.regions.is_linked(region));
        region.ok_or_else(|| Status::permission_denied("this region doesn't know yours"))
    }

    /// Reassembles an event from its chunks (`Piece`s), and reserves memory for it.
    async fn receive_event(
        &self,
        mut chunks: Streaming<pb::Piece>,
    ) -> Result<ReceivedEvent, Status> {
        let first = chunks.message().await?.unwrap_or_default();
        let Some(head) = first.head else {
            return Err(malformed(Malformed("an event begins with its head")));
        };
        let length = codec::body_length(&head).map_err(malformed)?;
        let permits = u32::try_from(length).unwrap_or(u32::MAX);
        let reservation = self.incoming_bytes.try_take_in(&head.namespace, permits);
        let reservation = reservation
            .ok_or_else(|| Status::resource_exhausted("too many events come at once"))?;
        let body = receive_body(first.body, length, &mut chunks).await?;
        let age = self.uptime.age_of(head.served);
        Ok(ReceivedEvent {
            is_too_late: age.is_some_and(|age| is_too_late(age, length)),
            terms: Terms::of(&head),
            event: codec::decode_event(head, body).map_err(malformed)?,
            _reservation: reservation,
        })
    }
}

/// Returns the whole body of an event, of which `first` has come already.
pub(super) async fn receive_body(
    first: Bytes,
    length: usize,
    pieces: &mut Streaming<pb::Piece>,
) -> Result<Bytes, Status> {
    if first.len() == length {
        return Ok(first);
    }
    let mut body = BytesMut::with_capacity(length);
    body.extend_from_slice(&first);
    while body.len() < length
        && let Some(piece) = pieces.message().await?
    {
        if body.len().saturating_add(piece.body.len()) > length {
            break;
        }
        body.extend_from_slice(&piece.body);
    }
    if body.len() == length {
        Ok(body.freeze())
    } else {
        Err(malformed(Malformed("a body is as long as its head says")))
    }
}

pub(super) fn malformed(error: Malformed) -> Status {
    Status::invalid_argument(error.to_string())
}

#[tonic::async_trait]
impl pb::region_server::Region for RegionService {
    /// Answers another region's health probe. `refuses` is why this region accepts no events, `alone` says that this
    /// concerns only this gateway, and `served` is the gateway's uptime in milliseconds.
    async fn stand(
        &self,
        request: Request<pb::StandRequest>,
    ) -> Result<Response<pb::StandResponse>, Status> {
        self.authorize_region(&request)?;
        // This gateway's own shutdown takes precedence over the region's state, since another may accept events.
        let mut availability = self.event_sink.standing();
        if availability.refuses.is_none() {
            let region = self.regions.availability.load_full();
            if region.refuses.is_some() {
                availability = region.as_ref().clone();
            }
        }
        Ok(Response::new(pb::StandResponse {
            refuses: availability.refuses,
            alone: availability.alone,
            served: self.uptime.millis(),
        }))
    }

    async fn compare(
        &self,
        request: Request<pb::CompareRequest>,
    ) -> Result<Response<pb::CompareResponse>, Status> {
        self.authorize_region(&request)?;
        let names = request.into_inner().ingestors;
        if names.len() > MAX_INGESTORS {
            return Err(malformed(Malformed(
                "a comparison has at most 1,000 Ingestors",
            )));
        }
        let ingestors = self.event_sink.digests(names);
        let ingestors = ingestors.ok_or_else(|| Status::unavailable("the gateway is starting"))?;
        Ok(Response::new(pb::CompareResponse { ingestors }))
    }

    /// Receives an event that another region hands over in chunks, and stores it unless that region has timed out.
    async fn hand_over(
        &self,
        request: Request<Streaming<pb::Piece>>,
    ) -> Result<Response<pb::HandOverResponse>, Status> {
        let region = self.authorize_region(&request)?;
        let receiving = self.receive_event(request.into_inner());
        let result = tokio::time::timeout(RECEIVE_TIMEOUT, receiving).await;
        let received =
            result.map_err(|_elapsed| Status::deadline_exceeded("the event came too slowly"))??;
        let outcome = if received.is_too_late {
            Outcome::Refused(TOO_LATE.to_owned())
        } else {
            self.event_sink.take(received.event, received.terms).await
        };
        self.regions.metrics.count_received(&region, &outcome);
        Ok(Response::new(codec::encode_outcome(outcome)))
    }
}
