//! Stores events in a gateway's journal that a core sends from sources inside the cluster.
//!
//! They are appended message by message, so that a batch of any length costs only one message and one large event.

use std::time::Duration;

use tonic::{Status, Streaming};

use super::Shared;
use crate::{
    codec::{self, Incoming, Malformed},
    pb::{self, append_request::What},
    view,
};
use base::Bucket;
use journal::batch::{Batch, BatchCounts, BatchError, SourceEvent};
use peer::PeerIdentity;

/// Maximum time between two messages of a batch.
const MESSAGE_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum number of batches that are stored at once; others wait. With an event of 8 MiB each, these are 128 MiB.
pub(super) const MAX_BATCHES: usize = 16;

const PART_MISSING: Malformed = Malformed("a part of a body is missing");

/// Stores a batch of events that a core streams from a source inside the cluster. The first message is the header. The
/// body of a large event continues in `Part` messages, and `incoming` holds the event until it is complete.
pub(super) async fn run(
    shared: &Shared,
    peer: &PeerIdentity,
    mut messages: Streaming<pb::AppendRequest>,
) -> Result<pb::AppendResponse, Status> {
    let malformed = |error| shared.reject_malformed(peer, error);
    let Some(What::Batch(header)) = next_message(&mut messages).await? else {
        return Err(malformed(Malformed("a batch begins with `batch`")));
    };
    let batch = codec::batch(header).map_err(malformed)?;
    shared.check_holder(peer, &batch.holder)?;
    // The semaphore is never closed.
    let _permit = shared.batch_permits.acquire().await.ok();
    let mut counts = BatchCounts::default();
    let mut incoming: Option<Incoming> = None;
    while let Some(message) = next_message(&mut messages).await? {
        let mut events = Vec::new();
        match message {
            What::Batch(_) => return Err(malformed(Malformed("a batch begins once"))),
            What::Events(_) if incoming.is_some() => return Err(malformed(PART_MISSING)),
            What::Events(list) => {
                for event in list.events {
                    if incoming.is_some() {
                        return Err(malformed(PART_MISSING));
                    }
                    incoming = Some(Incoming::new(event).map_err(malformed)?);
                    events.extend(take_if_complete(&mut incoming));
                }
            }
            What::Part(part) => {
                let Some(event) = &mut incoming else {
                    return Err(malformed(Malformed("a part of nothing")));
                };
                event.add(&part).map_err(malformed)?;
                events.extend(take_if_complete(&mut incoming));
            }
        }
        match append(shared, &batch, events).await {
            Ok(new_counts) => {
                counts.accepted += new_counts.accepted;
                counts.known += new_counts.known;
                counts.too_large += new_counts.too_large;
            }
            refused => return to_response(refused),
        }
    }
    if incoming.is_some() {
        return Err(malformed(PART_MISSING));
    }
    to_response(Ok(counts))
}

/// Removes and returns the event that is being received, if all of its body has come.
fn take_if_complete(incoming: &mut Option<Incoming>) -> Option<SourceEvent> {
    let whole = incoming.take_if(|event| event.is_whole());
    whole.map(Incoming::into_event)
}

/// Returns the payload (`What`) of the core's next message: a header, events or a body chunk. `None`: the stream has
/// ended. Fails on a timeout or an empty message.
async fn next_message(messages: &mut Streaming<pb::AppendRequest>) -> Result<Option<What>, Status> {
    let next = tokio::time::timeout(MESSAGE_TIMEOUT, messages.message()).await;
    let next = next.map_err(|_elapsed| Status::deadline_exceeded("a batch was not finished"))??;
    let empty = || Status::invalid_argument("nothing is appended");
    next.map(|request| request.what.ok_or_else(empty))
        .transpose()
}

/// Appends the `events` of one message under the batch's `header`, which has no events itself. Fails if the `ShardMap`
/// gives the bucket to another core, or the rate limit for sources inside the cluster is reached.
async fn append(
    shared: &Shared,
    header: &Batch,
    events: Vec<SourceEvent>,
) -> Result<BatchCounts, BatchError> {
    let bucket = Bucket::of(&header.ingestor);
    let owner = shared.shard_map.bucket(bucket);
    if let Some(fenced) = view::fenced_by_shard_map(owner, &header.holder, bucket, header.epoch) {
        return Err(fenced.into());
    }
    let checked = shared.source_limit.check(&header.ingestor);
    checked.map_err(BatchError::Full)?;
    let partial_batch = Batch {
        events,
        ..header.clone()
    };
    let counts = shared.journal.append_all(partial_batch).await?;
    shared.source_limit.spend(&header.ingestor, counts.accepted);
    Ok(counts)
}

fn to_response(outcome: Result<BatchCounts, BatchError>) -> Result<pb::AppendResponse, Status> {
    codec::from_outcome(outcome).ok_or_else(|| Status::unavailable("the log can't be reached"))
}
