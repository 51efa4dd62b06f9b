//! Encodes and decodes the messages between replicas as bytes.
//!
//! Fleet and protocol are sent once per connection, in its [`Hello`], and hold for all its
//! messages. Impossible values are refused here, before anything looks at them.

use std::{sync::Arc, time::Duration};

use super::proto;
use base::{BUCKETS, Bucket, Epoch};
use coordination::{
    message::{Body, Message, Vote},
    names::{Holder, MOST, PodName},
    port::Link,
    records::ShardMapSpec,
    text,
};

/// Maximum size of a frame between replicas, in bytes: a ShardMap takes half, all buckets with epochs a quarter.
pub const MAX_FRAME_BYTES: usize = 64 * 1024;

/// Maximum size of a ShardMap in a message, in bytes: twice what one in the API may have.
const MAX_MAP_BYTES: usize = 32 * 1024;

/// Maximum length of a name, an address or a build in a message, in bytes.
const MAX_TEXT_BYTES: usize = 512;

/// Reason why a frame of another replica can't be decoded. Such a frame changes nothing.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Malformed(pub &'static str);

/// First frame of a connection between two replicas, which both sides send.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hello {
    pub fleet: Arc<str>,
    pub protocol: u32,
    /// Identity `pod#incarnation` under which the sender acts.
    pub holder: Holder,
    pub region: Arc<str>,
    pub zone: Arc<str>,
    pub build: Arc<str>,
    /// Address at which other replicas reach the sender.
    pub address: Arc<str>,
    /// Address of the sender's admin port, for operators; empty if there is none.
    pub admin: Arc<str>,
}

impl Hello {
    #[must_use]
    pub fn encode(&self) -> proto::Hello {
        proto::Hello {
            fleet: self.fleet.to_string(),
            protocol: self.protocol,
            holder: Some(encode_holder(&self.holder)),
            region: self.region.to_string(),
            zone: self.zone.to_string(),
            build: self.build.to_string(),
            address: self.address.to_string(),
            admin: self.admin.to_string(),
        }
    }

    pub fn decode(hello: proto::Hello) -> Result<Self, Malformed> {
        Ok(Self {
            holder: decode_holder(hello.holder)?,
            protocol: hello.protocol,
            fleet: bounded_text(hello.fleet)?,
            region: bounded_text(hello.region)?,
            zone: bounded_text(hello.zone)?,
            build: bounded_text(hello.build)?,
            address: bounded_text(hello.address)?,
            admin: bounded_text(hello.admin)?,
        })
    }
}

fn bounded_text(text: String) -> Result<Arc<str>, Malformed> {
    if text.len() > MAX_TEXT_BYTES {
        return Err(Malformed("a text is longer than 512 bytes"));
    }
    Ok(text.into())
}

pub(super) fn encode_holder(holder: &Holder) -> proto::Holder {
    proto::Holder {
        pod: holder.pod.to_string(),
        incarnation: holder.incarnation,
    }
}

/// Decodes a replica's identity. It is written `pod#incarnation` elsewhere, so the pod's name must not contain `#`. The
/// incarnation (restart counter) is at most `MOST`, 2^52 − 1.
pub(super) fn decode_holder(holder: Option<proto::Holder>) -> Result<Holder, Malformed> {
    let holder = holder.ok_or(Malformed("a holder is missing"))?;
    let name = &holder.pod;
    if name.is_empty() || name.len() > 253 || name.contains('#') || holder.incarnation > MOST {
        return Err(Malformed("a holder is no pod with an incarnation"));
    }
    Ok(Holder {
        pod: PodName(holder.pod.into()),
        incarnation: holder.incarnation,
    })
}

/// Encodes a message to another replica. The fleet's name and the protocol version are in the connection's [`Hello`]. A
/// `Hint` carries only the ShardMap's version. `Recall` is query `number` about a lost ShardMap, and `Remember` answers
/// it with the `highest` known version.
#[must_use]
pub fn encode(message: &Message) -> proto::Message {
    use proto::message::Body as Wire;
    let body = match &message.body {
        Body::Hint => Wire::Hint(proto::Hint {}),
        Body::Vote(vote) => Wire::Vote(proto::Vote {
            suspect: Some(encode_holder(&vote.suspect)),
            link: encode_link(vote.link).into(),
            age_micros: u64::try_from(vote.age.as_micros()).unwrap_or(u64::MAX),
        }),
        Body::Released { buckets, version } => Wire::Released(proto::Released {
            buckets: buckets.iter().map(|(bucket, _)| bucket.0.into()).collect(),
            epochs: buckets.iter().map(|(_, epoch)| epoch.0).collect(),
            version: *version,
        }),
        Body::Fenced {
            bucket,
            epoch,
            holder: writer,
        } => Wire::Fenced(proto::Fenced {
            bucket: bucket.0.into(),
            epoch: epoch.0,
            holder: Some(encode_holder(writer)),
        }),
        Body::Load(loads) => Wire::Load(proto::Load {
            buckets: loads.iter().map(|(bucket, _)| bucket.0.into()).collect(),
            loads: loads.iter().map(|(_, load)| *load).collect(),
        }),
        Body::Recall { number } => Wire::Recall(proto::Recall { number: *number }),
        Body::Remember {
            number,
            highest,
            map,
        } => Wire::Remember(proto::Remember {
            number: *number,
            highest: *highest,
            map: map.as_deref().map(encode_map).unwrap_or_default(),
        }),
    };
    proto::Message {
        version: message.version,
        body: Some(body),
    }
}

/// Decodes a message from the replica whose handshake was `hello`. A `Hint` carries only the ShardMap's version.
/// `Recall` is query `number` about a lost ShardMap, and `Remember` answers it with the `highest` known version.
pub fn decode(message: proto::Message, hello: &Hello) -> Result<Message, Malformed> {
    use proto::message::Body as Wire;
    let body = match message.body {
        Some(Wire::Hint(proto::Hint {})) => Body::Hint,
        Some(Wire::Vote(vote)) => Body::Vote(Vote {
            link: decode_link(vote.link())?,
            suspect: decode_holder(vote.suspect)?,
            age: Duration::from_micros(vote.age_micros),
        }),
        Some(Wire::Released(released)) => {
            let epochs = released
                .epochs
                .into_iter()
                .map(check_range)
                .map(|n| n.map(Epoch));
            Body::Released {
                buckets: zip_buckets(released.buckets, epochs)?,
                version: check_range(released.version)?,
            }
        }
        Some(Wire::Fenced(fenced)) => Body::Fenced {
            bucket: decode_bucket(fenced.bucket)?,
            epoch: Epoch(check_range(fenced.epoch)?),
            holder: decode_holder(fenced.holder)?,
        },
        Some(Wire::Load(load)) => {
            Body::Load(zip_buckets(load.buckets, load.loads.into_iter().map(Ok))?)
        }
        Some(Wire::Recall(recall)) => Body::Recall {
            number: recall.number,
        },
        Some(Wire::Remember(remember)) => Body::Remember {
            number: remember.number,
            highest: check_range(remember.highest)?,
            map: decode_map(&remember.map)?,
        },
        None => return Err(Malformed("a message says nothing that is known here")),
    };
    Ok(Message {
        fleet: Arc::clone(&hello.fleet),
        protocol: hello.protocol,
        version: check_range(message.version)?,
        body,
    })
}

/// Checks that a version or an epoch is below 2^52, so that JSON numbers hold it exactly.
fn check_range(number: u64) -> Result<u64, Malformed> {
    if number > MOST {
        return Err(Malformed("a number is not below 2^52"));
    }
    Ok(number)
}

fn decode_bucket(bucket: u32) -> Result<Bucket, Malformed> {
    u16::try_from(bucket)
        .ok()
        .filter(|bucket| *bucket < BUCKETS)
        .map(Bucket)
        .ok_or(Malformed("a bucket doesn't exist"))
}

/// Pairs the buckets of a message with their values, such as epochs. Fails unless each bucket exists and has one.
fn zip_buckets<T>(
    buckets: Vec<u32>,
    values: impl ExactSizeIterator<Item = Result<T, Malformed>>,
) -> Result<Vec<(Bucket, T)>, Malformed> {
    if buckets.len() != values.len() || buckets.len() > usize::from(BUCKETS) {
        return Err(Malformed("buckets and what is said about them don't match"));
    }
    let pairs = buckets.into_iter().zip(values);
    pairs
        .map(|(number, value)| Ok((decode_bucket(number)?, value?)))
        .collect()
}

const fn encode_link(link: Link) -> proto::Link {
    match link {
        Link::Reached => proto::Link::Reached,
        Link::Refused => proto::Link::Refused,
        Link::Silent => proto::Link::Silent,
    }
}

/// Decodes the result in a vote on whether a peer can be reached: it answers, refuses connections, or times out.
const fn decode_link(link: proto::Link) -> Result<Link, Malformed> {
    match link {
        proto::Link::Reached => Ok(Link::Reached),
        proto::Link::Refused => Ok(Link::Refused),
        proto::Link::Silent => Ok(Link::Silent),
        proto::Link::Unspecified => Err(Malformed("a vote says nothing that is known here")),
    }
}

/// Encodes a ShardMap as JSON. If that failed, which can't happen, the empty text would stand for no ShardMap.
fn encode_map(map: &ShardMapSpec) -> Vec<u8> {
    serde_json::to_vec(&text::encode(map)).unwrap_or_default()
}

/// Decodes a ShardMap from the JSON in a message. Empty bytes mean that the sender has none.
fn decode_map(bytes: &[u8]) -> Result<Option<Arc<ShardMapSpec>>, Malformed> {
    if bytes.is_empty() {
        return Ok(None);
    }
    if bytes.len() > MAX_MAP_BYTES {
        return Err(Malformed("a map is longer than 32 KiB"));
    }
    let value = serde_json::from_slice(bytes).map_err(|_json| Malformed("a map is not JSON"))?;
    let map = text::read(&value).map_err(|_map| Malformed("a map says what can't be"))?;
    Ok(Some(Arc::new(map)))
}

#[cfg(test)]
mod tests;
