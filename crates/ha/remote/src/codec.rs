//! Converts between the messages of cores and gateways and the types of the journal. Every message gives a value or
//! an error that says what is wrong with it, and nothing takes more memory than its message.

mod batch;
mod event;
mod pace;
mod sending;
mod states;

use std::{num::NonZeroU32, sync::Arc};

use base::{BUCKETS, Bucket, Epoch, Holder, IngestorUid, Letter, Position, SpecDigest};
use coordination::names::{self, MOST};
use journal::{
    Claim, EventOutcome, Fenced, FetchLimit, ItemCounts, OutcomeKind, SubscriptionError,
};

use super::{
    CHUNK_BYTES, FETCH_BYTES, FETCH_RECORDS,
    pb::{self, failed::Why},
};

pub use batch::{
    Incoming, MAX_SOURCE_BODY, batch, from_batch, from_outcome, parse_append_response,
};
pub use event::{from_record, record};
pub(crate) use pace::{from_pace_answer, from_pace_request, parse_pace_answer, parse_pace_request};
pub use sending::{from_sending, from_sent, parse_send_response, sending};
pub use states::{facts, from_facts, from_tally, tally};

/// The longest UID of an Ingestor, in bytes. A UUID has 36; other UIDs may be longer.
const MAX_UID: usize = 256;

/// Error of a message between a core and a gateway that breaks a rule of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the message is malformed: {0}")]
pub struct Malformed(pub &'static str);

// === names and numbers ===

pub fn parse_ingestor_uid(text: String) -> Result<IngestorUid, Malformed> {
    if text.is_empty() || text.len() > MAX_UID {
        return Err(Malformed("an Ingestor's UID has 1 to 256 bytes"));
    }
    Ok(IngestorUid(text.into()))
}

/// Parses the name of a Pod; `None` for text that can't be one.
pub fn pod(text: &str) -> Option<Arc<str>> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
    let is_name = (1..=253).contains(&text.len()) && text.bytes().all(is_allowed);
    is_name.then(|| text.into())
}

/// Parses the identity of a core's process: `pod#incarnation`. The incarnation rises when the Pod restarts.
pub fn parse_holder(text: &str) -> Result<Holder, Malformed> {
    let holder = text.parse::<names::Holder>();
    let holder = holder.map_err(|_invalid| Malformed("a holder is `pod#incarnation`"))?;
    Ok(Holder::from(&holder))
}

fn parse_bucket(number: u32) -> Result<Bucket, Malformed> {
    match u16::try_from(number) {
        Ok(number) if number < BUCKETS => Ok(Bucket(number)),
        _ => Err(Malformed("a bucket is 0 to 1023")),
    }
}

/// Parses a list of buckets. Refuses a list that is longer than the number of all buckets.
pub fn buckets(numbers: &[u32]) -> Result<Vec<Bucket>, Malformed> {
    if numbers.len() > usize::from(BUCKETS) {
        return Err(Malformed("more buckets than there are"));
    }
    numbers.iter().map(|number| parse_bucket(*number)).collect()
}

/// Parses the epoch of a bucket, a number below 2^52 that rises with each assignment of the bucket.
pub fn parse_epoch(number: u64) -> Result<Epoch, Malformed> {
    if number > MOST {
        return Err(Malformed("an epoch is below 2^52"));
    }
    Ok(Epoch(number))
}

/// Parses an event's position in the journal. `Malformed` names the rule that a too large number breaks.
fn parse_position(number: u64) -> Result<Position, Malformed> {
    if number > MOST {
        return Err(Malformed("a position is below 2^52"));
    }
    Ok(Position(number))
}

/// Parses the SHA-256 digest of a decision spec, the text of an Ingestor's rules for its events.
pub fn parse_digest(bytes: &[u8]) -> Result<SpecDigest, Malformed> {
    Ok(SpecDigest(parse_array(bytes, "a digest has 32 bytes")?))
}

fn parse_array<const N: usize>(bytes: &[u8], rule: &'static str) -> Result<[u8; N], Malformed> {
    bytes.try_into().map_err(|_other| Malformed(rule))
}

// === claims ===

pub fn parse_claims(claims: Vec<pb::Claim>) -> Result<Vec<Claim>, Malformed> {
    if claims.len() > usize::from(BUCKETS) {
        return Err(Malformed("more claims than there are buckets"));
    }
    let parse = |claim: pb::Claim| {
        Ok(Claim {
            bucket: parse_bucket(claim.bucket)?,
            epoch: claim.epoch.map(parse_epoch).transpose()?,
        })
    };
    claims.into_iter().map(parse).collect()
}

#[must_use]
pub fn from_claim(claim: &Claim) -> pb::Claim {
    pb::Claim {
        bucket: u32::from(claim.bucket.0),
        epoch: claim.epoch.map(|epoch| epoch.0),
    }
}

/// Returns the message that claims a bucket under a known epoch.
pub(crate) fn claim_at(bucket: Bucket, epoch: Epoch) -> pb::Claim {
    let epoch = Some(epoch);
    from_claim(&Claim { bucket, epoch })
}

/// Parses a refusal that names the current owner of a bucket. The owner's name is empty if no core owns the bucket.
pub fn parse_fenced(fenced: pb::Fenced) -> Result<Fenced, Malformed> {
    let holder = if fenced.holder.is_empty() {
        Holder("".into())
    } else {
        parse_holder(&fenced.holder)?
    };
    Ok(Fenced {
        bucket: parse_bucket(fenced.bucket)?,
        epoch: parse_epoch(fenced.epoch)?,
        holder,
    })
}

/// Encodes a fencing error as protobuf: the bucket (shard), and the epoch and identity of the core that owns it.
#[must_use]
pub fn from_fenced(fenced: &Fenced) -> pb::Fenced {
    pb::Fenced {
        bucket: u32::from(fenced.bucket.0),
        epoch: fenced.epoch.0,
        holder: fenced.holder.0.as_ref().to_owned(),
    }
}

// === fetches and commits ===

/// Parses the limits of a fetch, and caps them at the maximum number and size of events in one answer.
pub fn parse_fetch_limit(records: u32, bytes: u64) -> Result<FetchLimit, Malformed> {
    let records = NonZeroU32::new(records.min(FETCH_RECORDS));
    Ok(FetchLimit {
        records: records.ok_or(Malformed("a fetch is of one record at least"))?,
        bytes: usize::try_from(bytes).map_or(FETCH_BYTES, |bytes| bytes.min(FETCH_BYTES)),
    })
}

/// Parses the journal position after which a fetch begins. `None`: it begins with the oldest event.
pub fn parse_after(after: Option<u64>) -> Result<Option<Position>, Malformed> {
    after.map(parse_position).transpose()
}

/// Parses the protobuf code (`pb::End`) of an event's outcome.
fn parse_outcome(code: i32) -> Result<OutcomeKind, Malformed> {
    match pb::End::try_from(code) {
        Ok(pb::End::Filtered) => Ok(OutcomeKind::Filtered),
        Ok(pb::End::Deduplicated) => Ok(OutcomeKind::Deduplicated),
        Ok(pb::End::Observed) => Ok(OutcomeKind::Observed),
        Ok(pb::End::DeadLettered) => Ok(OutcomeKind::DeadLettered),
        Ok(pb::End::Unspecified) | Err(_) => Err(Malformed("an end that isn't known")),
    }
}

const fn encode_outcome(end: OutcomeKind) -> pb::End {
    match end {
        OutcomeKind::Filtered => pb::End::Filtered,
        OutcomeKind::Deduplicated => pb::End::Deduplicated,
        OutcomeKind::Observed => pb::End::Observed,
        OutcomeKind::DeadLettered => pb::End::DeadLettered,
    }
}

/// Parses how many items of one event had each outcome. Items are the parts into which an event is split.
fn parse_items(counts: Option<pb::Counts>) -> Result<ItemCounts, Malformed> {
    let counts = counts.unwrap_or_default();
    let count =
        |count: u64| u32::try_from(count).map_err(|_large| Malformed("items are below 2^32"));
    Ok(ItemCounts {
        observed: count(counts.observed)?,
        filtered: count(counts.filtered)?,
        deduplicated: count(counts.deduplicated)?,
        dead_lettered: count(counts.dead_lettered)?,
    })
}

fn encode_items(items: &ItemCounts) -> pb::Counts {
    pb::Counts {
        observed: u64::from(items.observed),
        filtered: u64::from(items.filtered),
        deduplicated: u64::from(items.deduplicated),
        dead_lettered: u64::from(items.dead_lettered),
    }
}

/// Parses an event's outcome from protobuf: its kind (`end`), the outcome counts of the items into which the event was
/// split, and its dead letters.
pub fn ended(outcome: pb::Ended) -> Result<EventOutcome, Malformed> {
    let parse_letter = |letter: pb::Letter| Letter {
        index: letter.index,
        reason: letter.reason.into(),
        message: letter.message,
    };
    Ok(EventOutcome {
        position: parse_position(outcome.position)?,
        end: parse_outcome(outcome.end)?,
        items: parse_items(outcome.items)?,
        letters: outcome.letters.into_iter().map(parse_letter).collect(),
        observation: outcome.observation.map(Into::into),
    })
}

/// Encodes an event's outcome as protobuf, with its kind (`end`) and its dead letters. Their error texts are cut to
/// equal shares of one chunk, so that all fit. Their reasons stay complete.
#[must_use]
pub fn from_ended(outcome: EventOutcome) -> pb::Ended {
    let max_text_bytes = CHUNK_BYTES / outcome.letters.len().max(1);
    let encode_letter = |letter: Letter| pb::Letter {
        index: letter.index,
        reason: letter.reason.as_ref().to_owned(),
        message: truncated(letter.message, max_text_bytes),
    };
    pb::Ended {
        position: outcome.position.0,
        end: encode_outcome(outcome.end).into(),
        items: Some(encode_items(&outcome.items)),
        letters: outcome.letters.into_iter().map(encode_letter).collect(),
        observation: outcome.observation.map(Into::into),
    }
}

fn truncated(mut text: String, max_bytes: usize) -> String {
    text.truncate(text.floor_char_boundary(max_bytes));
    text
}

// === failures ===

/// Encodes the error of a core's request as a protobuf failure reason (`Why`), with its text cut to one chunk. `None`:
/// the journal is closing, which ends the whole connection and not only the request.
#[must_use]
pub fn from_error(error: SubscriptionError) -> Option<Why> {
    match error {
        SubscriptionError::Fenced(fenced) => Some(Why::Fenced(from_fenced(&fenced))),
        SubscriptionError::Disk(why) => Some(Why::Disk(truncated(why, CHUNK_BYTES))),
        SubscriptionError::Unreachable(why) => Some(Why::Unreachable(truncated(why, CHUNK_BYTES))),
        SubscriptionError::Closing => None,
    }
}

/// Parses the protobuf reason (`Why`) for which a gateway failed a request. A missing reason is malformed.
pub fn parse_error(why: Option<Why>) -> Result<SubscriptionError, Malformed> {
    match why {
        Some(Why::Fenced(owner)) => Ok(parse_fenced(owner)?.into()),
        Some(Why::Disk(why)) => Ok(SubscriptionError::Disk(why)),
        Some(Why::Unreachable(why)) => Ok(SubscriptionError::Unreachable(why)),
        None => Err(Malformed("a failure says why")),
    }
}

/// Converts the text of a decision spec into the form in which tasks share it.
#[must_use]
pub fn shared(text: String) -> Arc<str> {
    text.into()
}

#[cfg(test)]
pub(super) use tests::event as arbitrary;

#[cfg(test)]
mod tests;
