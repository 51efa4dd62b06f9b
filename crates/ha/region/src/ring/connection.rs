//! Makes the calls of one connection to another gateway of the ring.

use std::sync::Arc;

use futures::{FutureExt as _, future::BoxFuture, stream};
use tokio_util::sync::CancellationToken;
use tonic::{Status, Streaming};

use super::{
    LaterAnswer, OwnerOutcome, RingEvent, SecondCopy, Transport, batches::Batches,
    event::OwnerTerms,
};
use crate::{
    codec::printable,
    pb::{
        self, ring_client::RingClient, ring_stream_client::RingStreamClient, store_response::Step,
    },
};

#[derive(Debug)]
pub(super) struct Connection {
    transport: Transport,
    batches: Arc<Batches>,
    /// Cancelled when the connection is given up, so that no sender goes on waiting for a frozen owner.
    pub(super) lost: CancellationToken,
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.lost.cancel();
    }
}

impl Connection {
    pub(super) fn new(transport: Transport, lost: CancellationToken) -> Self {
        Self {
            transport,
            batches: Arc::default(),
            lost,
        }
    }

    pub(super) async fn stand(&self, request: pb::StandRequest) -> Result<pb::Membership, Status> {
        let mut client = RingClient::new(self.transport.clone());
        Ok(client.stand(request).await?.into_inner())
    }

    /// Returns a future that must be polled for events to get their outcomes, and that ends when the stream does.
    pub(super) async fn open_stream(
        &self,
        has_store: bool,
    ) -> Result<BoxFuture<'static, Status>, Status> {
        let batches = Arc::clone(&self.batches);
        let outgoing = Arc::clone(&batches).outgoing(has_store, self.lost.clone());
        let mut client = RingStreamClient::new(self.transport.clone());
        let incoming = client.exchange(outgoing).await?.into_inner();
        Ok(async move { batches.receive(incoming).await }.boxed())
    }

    pub(super) async fn store(
        &self,
        event: &RingEvent,
        owner: OwnerTerms,
    ) -> Result<OwnerOutcome, Status> {
        if let Some(batched) = event.to_batched(owner) {
            return Ok(self.batches.store(batched).await);
        }
        // This future is boxed, so that it doesn't enlarge that of every event.
        Box::pin(self.store_by_call(event, owner.uptime)).await
    }

    pub(super) async fn keep(
        &self,
        copy: &SecondCopy,
        uptime: u64,
    ) -> Result<pb::KeepResponse, Status> {
        let mut client = RingClient::new(self.transport.clone());
        // The iterator is boxed, since the call holds it several times.
        let pieces = stream::iter(Box::new(copy.to_pieces(uptime)));
        Ok(client.keep(pieces).await?.into_inner())
    }

    async fn store_by_call(&self, event: &RingEvent, uptime: u64) -> Result<OwnerOutcome, Status> {
        let mut client = RingClient::new(self.transport.clone());
        let mut steps = client.store(event.to_piece(uptime)).await?.into_inner();
        match OwnerOutcome::decode(steps.message().await?) {
            OwnerOutcome::Stored(answer, _) if event.has_waiting_sender() => {
                let later = later_answer(steps, self.lost.clone());
                Ok(OwnerOutcome::Stored(answer, Some(later)))
            }
            outcome @ (OwnerOutcome::Stored(..)
            | OwnerOutcome::Conflict
            | OwnerOutcome::Refused(_)
            | OwnerOutcome::Congested
            | OwnerOutcome::Unreachable(_)
            | OwnerOutcome::TimedOut
            | OwnerOutcome::Stalled) => {
                read_end(&mut steps).await;
                Ok(outcome)
            }
        }
    }
}

fn later_answer(mut steps: Streaming<pb::StoreResponse>, lost: CancellationToken) -> LaterAnswer {
    let reading = async move {
        let step = steps.message().await.ok()??.step?;
        read_end(&mut steps).await;
        match step {
            Step::Answer(answer) => Some(Ok(answer)),
            Step::NotDelivered(why) => Some(Err(printable(&why))),
            Step::Stored(_) | Step::Refused(_) | Step::Conflict(_) => None,
        }
    };
    LaterAnswer(
        lost.run_until_cancelled_owned(reading)
            .map(Option::flatten)
            .boxed(),
    )
}

/// Reads the trailers. A stream that is dropped before them is reset, and HTTP/2 servers limit resets.
async fn read_end(steps: &mut Streaming<pb::StoreResponse>) {
    steps.message().await.ok();
}
