//! Serves the other gateways of the ring: answers their probes, and stores the events that this one owns or keeps.

use std::{
    iter,
    sync::{Arc, Weak},
    time::Duration,
};

use futures::{
    FutureExt as _, StreamExt as _,
    stream::{self, BoxStream, FuturesUnordered},
};
use tokio::{sync::mpsc, time::timeout};
use tonic::{Request, Response, Status, Streaming, service::Routes};

use super::{
    MAX_PENDING_BYTES, OwnerOutcome, Ring, RingEvent, RingHost, SecondCopy,
    copy::{self, CopyRest, SiblingTotals},
    event::{CALL_OVERHEAD, MAX_MESSAGE_BYTES},
    permits::{decode_probe, encode_receipt},
};
use crate::{
    codec::{self, Malformed},
    pb::{
        self, membership::State, ring_server::RingServer, ring_stream_server::RingStreamServer,
        store_response::Step,
    },
    server::{TOO_LATE, Uptime, malformed, receive_body},
};
use base::{
    Event,
    permits::Receipt,
    planted,
    pool::{FairPool, Permit},
    tasks::Tasks,
};

/// Number of outcomes in one message, which then has less than 1 MiB.
const MAX_OUTCOMES: usize = 1_024;

/// Number of messages with outcomes that wait for a caller. With more, its stream isn't read.
const MAX_UNSENT_MESSAGES: usize = 4;

/// Memory for the first pieces of copies that wait for room. Nothing else limits the calls of a connection.
const MAX_WAITING_BYTES: u32 = 32 * 1_024 * 1_024;

const NO_ROOM: &str = "too many events come at once";

#[derive(Clone)]
struct RingService(Arc<Shared>);

struct Shared {
    ring: Weak<Ring>,
    name: String,
    node: Option<String>,
    process: u64,
    host: Arc<dyn RingHost>,
    uptime: Uptime,
    memory: Memory,
    tasks: Tasks,
}

/// The memory for the events of other gateways.
struct Memory {
    incoming: FairPool,
    waiting: FairPool,
}

impl Memory {
    fn new() -> Self {
        Self {
            incoming: FairPool::new(MAX_PENDING_BYTES),
            waiting: FairPool::new(MAX_WAITING_BYTES),
        }
    }

    /// Reserves `size` bytes for a copy of which `arrived` are in memory already. `None`: it must be refused.
    async fn reserve(
        &self,
        namespace: &str,
        (size, arrived): (u32, u32),
        patience: Duration,
    ) -> Option<Permit> {
        let team = self.incoming.member_in(namespace);
        if let Some(permit) = team.try_take(size) {
            return Some(permit);
        }
        let _waiting = self.waiting.try_take_in(namespace, arrived)?;
        timeout(patience, team.take(size)).await.ok()
    }
}

pub(super) fn routes(ring: &Arc<Ring>, host: Arc<dyn RingHost>) -> Routes {
    let service = RingService(Arc::new(Shared {
        ring: Arc::downgrade(ring),
        name: ring.name.clone(),
        node: ring.node.clone(),
        process: ring.process,
        host,
        uptime: Uptime::start(&ring.clock),
        memory: Memory::new(),
        tasks: ring.tasks.clone(),
    }));
    let calls = RingServer::new(service.clone()).max_decoding_message_size(MAX_MESSAGE_BYTES);
    let stream = RingStreamServer::new(service).max_decoding_message_size(MAX_MESSAGE_BYTES);
    Routes::new(calls).add_service(stream)
}

impl Shared {
    fn is_too_late(&self, served: Option<u64>) -> bool {
        self.uptime.age_of(served) > Some(copy::MAX_AGE)
    }

    async fn store(&self, event: RingEvent, served: Option<u64>) -> OwnerOutcome {
        if self.is_too_late(served) {
            return OwnerOutcome::Refused(TOO_LATE.to_owned());
        }
        let reservation = (self.memory.incoming).try_take_in(&event.namespace, event.size());
        let Some(_reservation) = reservation else {
            return OwnerOutcome::Refused(NO_ROOM.to_owned());
        };
        self.host.store(event).await
    }

    /// Stores a second copy, of which `first` has come.
    async fn keep(
        &self,
        first: pb::Piece,
        mut others: Streaming<pb::Piece>,
    ) -> Result<Result<(), String>, Malformed> {
        let head = first.head.ok_or(Malformed("a copy begins with its head"))?;
        let (served, length) = (head.served, codec::body_length(&head)?);
        let announced = SiblingTotals::announced_in(&head);
        let weight = length + announced.weight();
        let copy = SecondCopy::from_head(head)?;
        let overhead = copy.event.headers.packed_len() + CALL_OVERHEAD;
        let size_with = |body: usize| u32::try_from(body + overhead).unwrap_or(u32::MAX);
        // The overhead of the largest batch exceeds the pool.
        let size = size_with(weight).min(MAX_PENDING_BYTES);
        let sizes = (size, size_with(first.body.len()));
        let namespace = copy.namespace.clone();
        // The age is checked after the host has registered the write, so that no pause can lie between the two.
        let body = async {
            if self.is_too_late(served) && !planted!(KeepsLateCopy) {
                return Err(TOO_LATE.to_owned());
            }
            // Large copies take turns, within half of their time. A small one is better off at the next gateway.
            let for_room = copy::time_limit(weight).saturating_sub(copy::MAX_AGE) / 2;
            let memory = self.memory.reserve(&namespace, sizes, for_room).await;
            let memory = memory.ok_or(NO_ROOM)?;
            let receiving = async {
                Ok::<_, Status>(CopyRest {
                    body: receive_body(first.body, length, &mut others).await?,
                    siblings: receive_siblings(announced, &mut others).await?,
                    memory,
                })
            };
            let received = timeout(copy::time_limit(weight), receiving).await;
            let rest = received.or(Err(TOO_LATE))?;
            rest.map_err(|status| status.message().to_owned())
        };
        Ok(self.host.keep(copy, body.boxed()).await)
    }

    async fn store_batched(&self, event: pb::BatchedEvent) -> pb::BatchedOutcome {
        let (number, served) = (event.number, Some(event.served));
        // An owner that is behind must not spend its time on decompressing events that it refuses.
        let outcome = if self.is_too_late(served) {
            OwnerOutcome::Refused(TOO_LATE.to_owned())
        } else {
            match RingEvent::from_batched(event) {
                Ok(event) => self.store(event, served).await,
                Err(error) => OwnerOutcome::Refused(error.to_string()),
            }
        };
        let response = Some(outcome.encode().0);
        pb::BatchedOutcome { number, response }
    }

    /// Stores the events of a stream until its caller has gone. The outcomes of one commit leave in one message.
    async fn exchange(
        &self,
        mut incoming: Streaming<pb::EventBatch>,
        outgoing: mpsc::Sender<pb::OutcomeBatch>,
    ) -> Option<()> {
        let mut storing = FuturesUnordered::new();
        loop {
            tokio::select! {
                biased;
                Some(first) = storing.next() => {
                    let others = iter::from_fn(|| storing.next().now_or_never()?);
                    let outcomes = iter::once(first).chain(others).take(MAX_OUTCOMES).collect();
                    outgoing.send(pb::OutcomeBatch { outcomes }).await.ok()?;
                }
                batch = incoming.message() => {
                    let events = batch.ok()??.events.into_iter();
                    storing.extend(events.map(|event| self.store_batched(event)));
                }
            }
        }
    }
}

async fn receive_siblings(
    announced: SiblingTotals,
    pieces: &mut Streaming<pb::Piece>,
) -> Result<Vec<Event>, Status> {
    let mismatch = || malformed(Malformed("a copy has the siblings that its head announces"));
    let (mut siblings, mut bytes_left) = (Vec::new(), announced.bytes);
    while siblings.len() < announced.count {
        let piece = pieces.message().await?.unwrap_or_default();
        let head = piece.head.ok_or_else(mismatch)?;
        let length = codec::body_length(&head).map_err(malformed)?;
        let mut event = SecondCopy::from_head(head).map_err(malformed)?.event;
        let bytes = copy::head_bytes(&event) + length;
        bytes_left = bytes_left.checked_sub(bytes).ok_or_else(mismatch)?;
        event.body = receive_body(piece.body, length, pieces).await?;
        siblings.push(event);
    }
    Ok(siblings)
}

#[tonic::async_trait]
impl pb::ring_server::Ring for RingService {
    type StoreStream = BoxStream<'static, Result<pb::StoreResponse, Status>>;

    async fn stand(
        &self,
        request: Request<pb::StandRequest>,
    ) -> Result<Response<pb::Membership>, Status> {
        let shared = &self.0;
        let membership = shared.host.membership();
        let (request, ring) = (request.into_inner(), shared.ring.upgrade());
        if let Some((ring, caller)) = ring.as_ref().zip(request.caller.as_ref()) {
            ring.meet(caller);
        }
        let journal_port = ring.and_then(|it| it.journal_port.get().copied());
        let probe = decode_probe(request);
        let rules = shared.host.permit_rules();
        let receipt = rules.map_or(Receipt::Ignored, |it| probe.answer(shared.process, it));
        let (watches, confirmed) = encode_receipt(receipt);
        let copy_problem = shared.host.copy_problem();
        Ok(Response::new(pb::Membership {
            takes_copies: copy_problem.is_none(),
            copy_problem,
            journal_port: journal_port.map(u32::from),
            node: shared.node.clone(),
            name: shared.name.clone(),
            process: shared.process,
            served: shared.uptime.millis(),
            is_stalled: shared.host.is_stalled(),
            watches,
            confirmed,
            wants_compressed: shared.host.compresses_bodies(),
            state: Some(
                membership.map_or_else(State::Problem, |journal| State::Journal(journal.0)),
            ),
        }))
    }

    async fn keep(
        &self,
        request: Request<Streaming<pb::Piece>>,
    ) -> Result<Response<pb::KeepResponse>, Status> {
        let mut pieces = request.into_inner();
        let first = pieces.message().await?.unwrap_or_default();
        let kept = self.0.keep(first, pieces).await.map_err(malformed)?;
        Ok(Response::new(copy::encode_outcome(kept)))
    }

    async fn store(
        &self,
        request: Request<pb::Piece>,
    ) -> Result<Response<Self::StoreStream>, Status> {
        let piece = request.into_inner();
        let served = piece.head.as_ref().and_then(|head| head.served);
        let event = RingEvent::from_piece(piece).map_err(malformed)?;
        let (first, later) = self.0.store(event, served).await.encode();
        let second = stream::iter(later).filter_map(|later| later.0);
        let second = second.map(|answer| pb::StoreResponse {
            step: Some(answer.map_or_else(Step::NotDelivered, Step::Answer)),
        });
        let responses = stream::iter([first]).chain(second);
        Ok(Response::new(responses.map(Ok).boxed()))
    }
}

#[tonic::async_trait]
impl pb::ring_stream_server::RingStream for RingService {
    type ExchangeStream = BoxStream<'static, Result<pb::OutcomeBatch, Status>>;

    async fn exchange(
        &self,
        request: Request<Streaming<pb::EventBatch>>,
    ) -> Result<Response<Self::ExchangeStream>, Status> {
        let (outgoing, mut outcomes) = mpsc::channel(MAX_UNSENT_MESSAGES);
        let (shared, stop) = (Arc::clone(&self.0), self.0.tasks.token());
        self.0.tasks.spawn_contained("ring exchange", async move {
            let exchanging = shared.exchange(request.into_inner(), outgoing);
            stop.run_until_cancelled(exchanging).await;
        });
        let responses = stream::poll_fn(move |context| outcomes.poll_recv(context));
        Ok(Response::new(responses.map(Ok).boxed()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn copies_that_wait_for_room_have_a_limit_in_bytes_and_leave_some_to_other_teams() {
        const FIRST_PIECE: u32 = 256 << 10;
        let memory = Memory::new();
        let all = memory.incoming.try_take_in("other", MAX_PENDING_BYTES);
        let reserve = |team: &'static str| {
            let sizes = (1 << 20, FIRST_PIECE);
            Box::pin(memory.reserve(team, sizes, Duration::from_secs(1)))
        };
        let mut waiting = Vec::new();
        for _ in 0..1_000 {
            let mut copy = reserve("shop");
            match (&mut copy).now_or_never() {
                Some(permit) => assert!(permit.is_none()),
                None => waiting.push(copy),
            }
        }
        assert_eq!(waiting.len() as u32 * FIRST_PIECE, MAX_WAITING_BYTES / 2);

        let mut of_bank = reserve("bank");
        assert!((&mut of_bank).now_or_never().is_none());
        drop(all);
        assert!(of_bank.await.is_some());
        drop(waiting);
        assert_eq!((memory.waiting.held(), memory.incoming.held()), (0, 0));
    }
}
