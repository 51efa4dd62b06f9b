//! Puts an event's body into its part of a batch, plain or compressed, and takes it out again.

use bytes::Bytes;

use crate::{codec::Malformed, pb};
use base::PayloadDigest;
use journal::CompressedBody;

const DAMAGED: Malformed = Malformed("a compressed body has its checksum, and an allowed length");
const TWO_BODIES: Malformed = Malformed("an event has one body");
const NO_DIGEST: Malformed = Malformed("a body has its digest");

pub(super) struct ReceivedBody {
    pub(super) plain: Bytes,
    pub(super) digest: PayloadDigest,
    pub(super) compressed: Option<CompressedBody>,
}

/// Returns an event that has only this body.
pub(super) fn with_plain(body: &Bytes, digest: &PayloadDigest) -> pb::BatchedEvent {
    pb::BatchedEvent {
        body: body.clone(),
        digest: Bytes::copy_from_slice(&digest.0),
        ..pb::BatchedEvent::default()
    }
}

/// Returns an event that has only this body.
pub(super) fn with_compressed(body: &CompressedBody, digest: &PayloadDigest) -> pb::BatchedEvent {
    let compressed = pb::CompressedBody {
        lz4: body.lz4().clone(),
        plain_length: u32::try_from(body.plain().len()).unwrap_or(u32::MAX),
        plain_checksum: crc32c::crc32c(body.plain()),
        plain_digest: Bytes::copy_from_slice(&digest.0),
    };
    pb::BatchedEvent {
        compressed: Some(compressed),
        ..pb::BatchedEvent::default()
    }
}

/// Returns the bytes that the body takes at the owner.
pub(super) fn plain_len(event: &pb::BatchedEvent) -> usize {
    let compressed = event.compressed.as_ref();
    compressed.map_or(event.body.len(), |it| it.plain_length as usize)
}

/// Decompresses the body at once, so that the owner acknowledges nothing that its journal couldn't read.
pub(super) fn receive(event: &pb::BatchedEvent) -> Result<ReceivedBody, Malformed> {
    let Some(message) = &event.compressed else {
        return Ok(ReceivedBody {
            plain: event.body.clone(),
            digest: decode_digest(&event.digest)?,
            compressed: None,
        });
    };
    if !event.body.is_empty() {
        return Err(TWO_BODIES);
    }
    let compressed = CompressedBody::from_lz4(message.lz4.clone(), message.plain_length as usize)
        .filter(|it| crc32c::crc32c(it.plain()) == message.plain_checksum)
        .ok_or(DAMAGED)?;
    Ok(ReceivedBody {
        plain: compressed.plain().clone(),
        digest: decode_digest(&message.plain_digest)?,
        compressed: Some(compressed),
    })
}

fn decode_digest(bytes: &[u8]) -> Result<PayloadDigest, Malformed> {
    Ok(PayloadDigest(*bytes.first_chunk().ok_or(NO_DIGEST)?))
}
