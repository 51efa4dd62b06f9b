//! Makes an event of each entry of a batch. Does no I/O.
//!
//! Each such *part* is a batch of one: the sender's bytes with the other entries cut out. Nothing is encoded anew, so a
//! body in another charset than UTF-8, or with a mistake that only a tolerant reader accepts, stays whole.

mod entry_id;
#[cfg(test)]
mod tests;

use std::{collections::HashSet, fmt, sync::Arc};

use serde::de::{Deserializer as _, Error as _, SeqAccess, Visitor};
use serde_json::value::RawValue;

use self::entry_id::entry_id;
use crate::{
    encoding::HEADERS_ABOUT_BODY,
    event_type,
    problem::{Kind, Problem},
    replay,
    routes::Endpoint,
};
use api::{
    IngestorSpec,
    ingestor::{BODY_BYTES_OF_ALL_OUTPUTS, Webhook},
};
use base::{Event, PackedHeaders, new_event};
use decide::forward::UNSPLIT_HEADER;
use verify::{pointer::Pointer, sign::payload_digest};

/// Maximum number of entries in one request.
pub const MAX_ENTRIES: usize = 10_000;

/// Reason in `status.refusedRequests` for a batch that exceeds a limit. A higher `maxBodyBytes` wouldn't help it.
pub const BATCH_TOO_LARGE: &str = "batch_too_large";

const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// Headers with the id or the tag of a request. A service would take all parts but the first for repeats by them.
const ID_HEADERS: [&str; 15] = [
    "ce-id",
    "etag",
    "i-twilio-idempotency-token",
    "idempotency-key",
    "svix-id",
    "webhook-id",
    "x-gitea-delivery",
    "x-github-delivery",
    "x-gitlab-event-uuid",
    "x-idempotency-key",
    "x-request-uuid",
    "x-shopify-event-id",
    "x-shopify-webhook-id",
    "x-webhook-id",
    "x-zen-nonce",
];

/// An endpoint's `split`, with what it needs of the other settings.
#[derive(Debug)]
pub struct Settings {
    /// `None`: the body is the list.
    at: Option<Pointer>,
    ignored_members: Vec<String>,
    /// The headers that the Ingestor names for a request's id, in lower case.
    own_id_headers: Vec<String>,
    outputs: usize,
}

/// What an endpoint with `split` makes of a request.
#[derive(Debug)]
pub enum Split<'a> {
    Batch(Batch<'a>),
    /// It stays one event, since it has no list at `split.at`, or an empty one.
    NoList,
    /// It stays one event, since `split.at` may mean several values.
    Ambiguous,
    /// It stays one event, since its body is no strict JSON in UTF-8.
    NoJson,
}

/// A request whose entries are found, and within the limits. Its parts take no memory yet.
#[derive(Debug)]
pub struct Batch<'a> {
    endpoint: &'a Endpoint,
    settings: &'a Settings,
    request: &'a Event,
    headers: PackedHeaders,
    before_entries: &'a [u8],
    entries: Vec<&'a str>,
    after_entries: &'a [u8],
}

#[derive(Debug, Default)]
pub struct Parts {
    /// In the order of the list. There is at least one, and their ids differ.
    pub events: Vec<Event>,
    /// The id of each entry that is left out, since it equals an earlier one.
    pub repeats: Vec<Arc<str>>,
}

impl Split<'_> {
    /// Returns whether the request stays one event although it may have several entries.
    #[must_use]
    pub const fn may_hide_entries(&self) -> bool {
        matches!(self, Self::Ambiguous | Self::NoJson)
    }
}

impl Settings {
    /// `None`: the webhook has no `split`.
    pub(crate) fn of(spec: &IngestorSpec, webhook: &Webhook) -> Result<Option<Self>, String> {
        let Some(split) = &webhook.split else {
            return Ok(None);
        };
        if let Some(conflict) = spec.split_conflict() {
            return Err(conflict.to_owned());
        }
        let signed_ids = webhook.auth.iter().filter_map(|auth| {
            let of_hmac = auth.hmac.as_ref().and_then(|it| it.id_header.as_ref());
            of_hmac.or_else(|| auth.public_key.as_ref()?.id_header.as_ref())
        });
        let id_headers = signed_ids.chain([&webhook.idempotency.header]);
        Ok(Some(Self {
            at: split.at.as_deref().map(Pointer::parse).transpose()?,
            ignored_members: split.ignore.clone(),
            own_id_headers: id_headers.map(|it| it.to_ascii_lowercase()).collect(),
            outputs: spec.output_count().max(1),
        }))
    }

    fn is_about_whole_request(&self, header: &str) -> bool {
        HEADERS_ABOUT_BODY.contains(&header)
            || ID_HEADERS.contains(&header)
            || header == UNSPLIT_HEADER
            || self.own_id_headers.iter().any(|it| it == header)
    }
}

/// Finds the entries of `request`, which is the event that the endpoint would store without `split`. `None`: the
/// endpoint has no `split`.
///
/// # Errors
/// The batch has more than [`MAX_ENTRIES`] entries, or its parts would take too much room in the journal.
pub fn split<'a>(endpoint: &'a Endpoint, request: &'a Event) -> Result<Option<Split<'a>>, Problem> {
    let Some(settings) = &endpoint.split else {
        return Ok(None);
    };
    let body = &*request.body;
    if body.is_empty() {
        return Ok(Some(Split::NoList));
    }
    let text = body.strip_prefix(BYTE_ORDER_MARK).unwrap_or(body);
    let Ok(root) = serde_json::from_slice::<&RawValue>(text) else {
        return Ok(Some(Split::NoJson));
    };
    let list = (settings.at.as_ref()).map_or(Some(root), |at| at.value_in(root));
    if list.is_none() && (settings.at.as_ref()).is_some_and(|at| at.is_ambiguous_in(root)) {
        return Ok(Some(Split::Ambiguous));
    }
    let entries = match list.map(RawValue::get).filter(|it| it.starts_with('[')) {
        Some(list) => entries_of(list)?,
        None => Vec::new(),
    };
    let Some((before_entries, after_entries)) = envelope(body, &entries) else {
        return Ok(Some(Split::NoList));
    };
    let headers = request.headers.pairs();
    let headers = headers.filter(|(name, _)| !settings.is_about_whole_request(name));
    let batch = Batch {
        endpoint,
        settings,
        request,
        headers: headers.collect(),
        before_entries,
        entries,
        after_entries,
    };
    batch.check_size()?;
    Ok(Some(Split::Batch(batch)))
}

impl Batch<'_> {
    #[must_use]
    pub const fn entry_count(&self) -> usize {
        self.entries.len()
    }

    /// Returns the number of entries, counted once for each output.
    #[must_use]
    pub const fn copy_count(&self) -> usize {
        self.entries.len().saturating_mul(self.settings.outputs)
    }

    /// Returns the bytes of all parts with their heads, counted once for each output.
    #[must_use]
    pub fn stored_bytes(&self) -> usize {
        let head = self.headers.packed_len() + self.request.query.len();
        let shared = head + self.before_entries.len() + self.after_entries.len();
        let own: usize = self.entries.iter().map(|it| it.len()).sum();
        let all = shared.saturating_mul(self.entries.len());
        all.saturating_add(own)
            .saturating_mul(self.settings.outputs)
    }

    /// Returns about the memory that [`Batch::into_parts`] takes for a moment, beside the parts.
    #[must_use]
    pub fn scratch_bytes(&self) -> usize {
        let largest = self.entries.iter().map(|it| it.len()).max();
        2 * largest.unwrap_or_default()
    }

    #[must_use]
    pub fn into_parts(self) -> Parts {
        let (mut parts, mut ids) = (Parts::default(), HashSet::new());
        for entry in &self.entries {
            let id = entry_id(entry, &self.settings.ignored_members);
            if ids.insert(Arc::clone(&id)) {
                parts.events.push(self.part(entry, id));
            } else {
                parts.repeats.push(id);
            }
        }
        parts
    }

    fn part(&self, entry: &str, id: Arc<str>) -> Event {
        let request = self.request;
        let body = [self.before_entries, entry.as_bytes(), self.after_entries].concat();
        let key = replay::key_of_event(&request.ingestor, &id);
        let (ingestor, digest) = (request.ingestor.clone(), payload_digest(&body));
        Event {
            spec: request.spec,
            accepted_at: request.accepted_at,
            traceparent: request.traceparent.clone(),
            headers: self.headers_with_type_of(&body),
            query: request.query.clone(),
            ..new_event(ingestor, id, key, digest, body.into())
        }
    }

    fn headers_with_type_of(&self, body: &[u8]) -> PackedHeaders {
        if self.endpoint.type_sources.is_empty() {
            return self.headers.clone();
        }
        let mut headers = event_type::editable(&self.headers);
        event_type::record(self.endpoint, &mut headers, body);
        PackedHeaders::new(&headers)
    }

    fn check_size(&self) -> Result<(), Problem> {
        let (bytes, limit) = (self.stored_bytes(), BODY_BYTES_OF_ALL_OUTPUTS);
        if u32::try_from(bytes).is_ok_and(|it| it <= limit) {
            return Ok(());
        }
        let detail = format!("the batch's entries would take more than {limit} bytes; send fewer");
        let note = format!(
            "{} entries would take {bytes} bytes, and {limit} are allowed: each is stored with the headers and the rest of the body, for each of {} outputs. Have the sender send smaller batches, or remove an output",
            self.entries.len(),
            self.settings.outputs
        );
        Err(Kind::TooLarge
            .because(detail)
            .with_operator_reason(BATCH_TOO_LARGE, note))
    }
}

/// Returns the bytes of `body` before the first and after the last of `entries`, which are slices of it.
fn envelope<'a>(body: &'a [u8], entries: &[&str]) -> Option<(&'a [u8], &'a [u8])> {
    let start_of = |entry: &str| entry.as_ptr().addr() - body.as_ptr().addr();
    let (first, last) = (entries.first()?, entries.last()?);
    let before = body.get(..start_of(first))?;
    Some((before, body.get(start_of(last) + last.len()..)?))
}

/// `list` is valid JSON, so only its length can make this fail.
fn entries_of(list: &str) -> Result<Vec<&str>, Problem> {
    let entries = serde_json::Deserializer::from_str(list).deserialize_seq(Entries);
    entries.map_err(|_too_many| {
        let detail = format!("the batch has more than {MAX_ENTRIES} entries");
        let note = format!("{detail}: have the sender send smaller batches");
        Kind::TooLarge
            .because(detail)
            .with_operator_reason(BATCH_TOO_LARGE, note)
    })
}

/// Collects the texts of a list's entries, and fails at the first beyond the limit.
struct Entries;

impl<'de> Visitor<'de> for Entries {
    type Value = Vec<&'de str>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self::Value, A::Error> {
        let mut entries = Vec::new();
        while let Some(entry) = list.next_element::<&RawValue>()? {
            if entries.len() == MAX_ENTRIES {
                return Err(A::Error::custom("too many entries"));
            }
            entries.push(entry.get());
        }
        Ok(entries)
    }
}
