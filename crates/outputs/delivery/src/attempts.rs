//! Defines the stored form of an attempt to send an event, and holds attempts until the history has written them.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use api::ingestor::ReplyResult;
use base::{Event, IngestorUid, LogId, Millis, Origin, Position};
use decide::forward::{WEBHOOK_ID_HEADER, header, owed::TeamState, received_at};

/// Size of all lines that wait for the history. One namespace may use half.
const BUFFER_BYTES: usize = 8 * 1_024 * 1_024;

/// Number of an event's first attempts that are all stored. Of later failures, only powers of two are.
const FIRST_ATTEMPTS: u32 = 5;

/// Senders choose ids. With the time of acceptance, this much of one tells events apart.
const MAX_EVENT_ID_BYTES: usize = 256;

/// One line of a file of attempts, in format 1. Times are milliseconds since the Unix epoch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[expect(clippy::struct_excessive_bools, reason = "they are stored fields")]
pub struct AttemptLine {
    /// It stands first, so that [`accepted_at_of`] needs no parser.
    pub accepted_at: i64,
    /// It stands second, for [`plain_event_id_of`].
    pub event_id: String,
    pub destination: String,
    pub number: u32,
    pub at: i64,
    pub millis: u64,
    pub sent: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<u16>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answer: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    pub webhook_id: String,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub resent: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub gave_up: bool,
    /// With `reply`, set for the successful attempt, and for those that fail after the sender has left.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reply: Option<ReplyResult>,
    /// True if that `reply` had a fallback.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub fallback: bool,
    /// For a Destination with `subscribers`, the teams whose state has changed. Such a line has the number 0 if the
    /// event stays queued.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub teams: Option<BTreeMap<TeamState, Vec<String>>>,
    /// True if `teams` has all for whom the event is meant.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub judged: bool,
    /// The user who has retried the event, or `resent` it. Such a line has the number 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
    /// True if the history may lack the event. An erasure couldn't find this line then, so it is stored without `answer`
    /// and `error`, which can quote the payload.
    #[serde(skip)]
    pub may_lack_event: bool,
}

/// Returns whether a copy in the journal `log` may have come from another cluster, which keeps its history.
#[must_use]
pub fn may_be_recovered(copy: &Event, log: LogId) -> bool {
    // A publisher's retry also gives its subscribers' copies a later time, but with entries in their histories.
    let is_shared_again = matches!(
        &copy.origin,
        Origin::Replay { letter } if letter.record.log == log && letter.record.position == Position::NO_DEAD_LETTER
    );
    !is_shared_again && received_at(copy) != copy.accepted_at
}

/// Returns the id by which lines name an event. Replays and resends keep it, and the time of acceptance.
#[must_use]
pub fn stored_event_id(event: &Event) -> &str {
    stored_id(&event.event_id)
}

#[must_use]
pub fn stored_id(id: &str) -> &str {
    id.split_at(id.floor_char_boundary(MAX_EVENT_ID_BYTES)).0
}

/// Reads the time of acceptance at the beginning of a line. `None`: it is no line of an attempt.
#[must_use]
pub fn accepted_at_of(line: &[u8]) -> Option<Millis> {
    let rest = line.strip_prefix(br#"{"acceptedAt":"#)?;
    let digits = rest.split(|byte| *byte == b',').next()?;
    Some(Millis(str::from_utf8(digits).ok()?.parse().ok()?))
}

/// Reads the event's id at the beginning of a line. `None`: only a parser can tell, as if the id has an escape.
#[must_use]
pub fn plain_event_id_of(line: &[u8]) -> Option<&str> {
    let rest = line.splitn(2, |byte| *byte == b',').nth(1)?;
    let rest = rest.strip_prefix(br#""eventId":""#)?;
    let end = rest.iter().position(|byte| matches!(byte, b'"' | b'\\'))?;
    let (id, rest) = rest.split_at(end);
    str::from_utf8(id).ok().filter(|_| rest.starts_with(b"\""))
}

impl AttemptLine {
    /// Returns the line of an attempt that begins `at` this time.
    #[must_use]
    pub fn begin(copy: &Event, destination: &str, number: u32, at: Millis) -> Self {
        Self {
            accepted_at: copy.accepted_at.0,
            event_id: stored_event_id(copy).to_owned(),
            destination: destination.to_owned(),
            number,
            at: at.0,
            webhook_id: header(copy, WEBHOOK_ID_HEADER)
                .unwrap_or_default()
                .to_owned(),
            resent: matches!(copy.origin, Origin::Replay { .. }),
            ..Self::default()
        }
    }

    /// `None`: the line is torn or damaged.
    #[must_use]
    pub fn parse(line: &[u8]) -> Option<Self> {
        serde_json::from_slice(line).ok()
    }

    /// Returns whether the event has left its queue with this attempt.
    #[must_use]
    pub const fn is_final(&self) -> bool {
        self.sent || self.gave_up
    }

    /// Returns the stored form, with its line break.
    fn to_line(&self) -> Vec<u8> {
        let mut line = serde_json::to_vec(self).unwrap_or_default();
        line.push(b'\n');
        line
    }

    /// Returns the stored form without `answer` and `error`, which can quote the payload.
    #[must_use]
    pub fn to_line_without_texts(&self) -> Vec<u8> {
        let bare = Self {
            answer: None,
            error: None,
            ..self.clone()
        };
        bare.to_line()
    }

    const fn is_worth_storing(&self) -> bool {
        self.is_final() || self.number <= FIRST_ATTEMPTS || self.number.is_power_of_two()
    }
}

/// Lines that aren't in the history's files yet. Adding one never waits for the disk.
#[derive(Debug, Default)]
pub struct AttemptBuffer(Mutex<Lines>);

#[derive(Debug, Default)]
struct Lines {
    new: HashMap<IngestorUid, NewLines>,
    /// Lines that the history is writing. Readers still find them here, and they still count towards the limits.
    taken: HashMap<IngestorUid, (Box<str>, Arc<[u8]>)>,
    bytes: usize,
    bytes_by_namespace: HashMap<Box<str>, usize>,
    lost: u64,
    /// For each Ingestor with events from a recovered cache, the time up to which its history may lack events.
    gap_ends: HashMap<IngestorUid, Millis>,
    /// The buffer that also gets the attempts of events that were accepted up to this time.
    shared_with: Option<(Arc<AttemptBuffer>, Millis)>,
}

#[derive(Debug)]
struct NewLines {
    namespace: Box<str>,
    text: Vec<u8>,
}

impl AttemptBuffer {
    /// Adds an attempt, unless it is thinned out. One for which there is no room counts as lost.
    pub fn add(&self, namespace: &str, ingestor: &IngestorUid, attempt: &AttemptLine) {
        if !attempt.is_worth_storing() {
            return;
        }
        let gap_end = self.gap_end(ingestor);
        let is_in_gap = gap_end.is_some_and(|end| attempt.accepted_at <= end.0);
        let text = if attempt.may_lack_event || is_in_gap {
            attempt.to_line_without_texts()
        } else {
            attempt.to_line()
        };
        let lines = &mut *self.0.lock();
        if let Some((other, up_to)) = &lines.shared_with
            && attempt.accepted_at <= up_to.0
        {
            other.add(namespace, ingestor, attempt);
        }
        let of_namespace = lines.bytes_by_namespace.entry(namespace.into());
        let of_namespace = of_namespace.or_default();
        // A namespace holds at most as much as stays free.
        if lines.bytes + *of_namespace + 2 * text.len() > BUFFER_BYTES {
            lines.lost += 1;
            return;
        }
        *of_namespace += text.len();
        lines.bytes += text.len();
        let new = lines
            .new
            .entry(ingestor.clone())
            .or_insert_with(|| NewLines {
                namespace: namespace.into(),
                text: Vec::new(),
            });
        new.text.extend(text);
    }

    /// Notes that an Ingestor's history may lack events up to this time of acceptance. Their attempts lose their texts.
    pub fn note_gap(&self, ingestor: IngestorUid, until: Millis) {
        let lines = &mut *self.0.lock();
        let end = lines.gap_ends.entry(ingestor).or_insert(until);
        *end = until.max(*end);
    }

    /// Returns the latest time that [`Self::note_gap`] has got for an Ingestor.
    #[must_use]
    pub fn gap_end(&self, ingestor: &IngestorUid) -> Option<Millis> {
        self.0.lock().gap_ends.get(ingestor).copied()
    }

    /// Gives `other` the attempts of events that were accepted up to a time, too. It must not share its own.
    pub fn share_with(&self, other: Arc<Self>, up_to: Millis) {
        self.0.lock().shared_with = Some((other, up_to));
    }

    /// Returns the lines of each Ingestor for which `is_wanted` holds. They keep their room until [`Self::release`] is
    /// called, and until then they are returned again.
    #[must_use]
    pub fn take(&self, is_wanted: impl Fn(&IngestorUid) -> bool) -> Vec<(IngestorUid, Arc<[u8]>)> {
        let Lines { new, taken, .. } = &mut *self.0.lock();
        let due: Vec<_> = new
            .extract_if(|uid, _| is_wanted(uid) && !taken.contains_key(uid))
            .collect();
        let freeze = |(uid, new): (_, NewLines)| (uid, (new.namespace, new.text.into()));
        taken.extend(due.into_iter().map(freeze));
        let wanted = taken.iter().filter(|(uid, _)| is_wanted(uid));
        wanted
            .map(|(uid, (_, text))| (uid.clone(), Arc::clone(text)))
            .collect()
    }

    /// Frees the room of an Ingestor's taken lines.
    pub fn release(&self, ingestor: &IngestorUid) {
        let lines = &mut *self.0.lock();
        let Some((namespace, text)) = lines.taken.remove(ingestor) else {
            return;
        };
        lines.bytes -= text.len();
        lines
            .bytes_by_namespace
            .entry(namespace)
            .and_modify(|bytes| *bytes -= text.len());
        lines.bytes_by_namespace.retain(|_, bytes| *bytes > 0);
    }

    /// Returns the number of attempts that found no room since the last call.
    #[must_use]
    pub fn take_lost_count(&self) -> u64 {
        std::mem::take(&mut self.0.lock().lost)
    }

    /// Returns the lines of an Ingestor that may not be in its files yet.
    #[must_use]
    pub fn unwritten(&self, ingestor: &IngestorUid) -> Vec<u8> {
        let lines = self.0.lock();
        let taken = lines.taken.get(ingestor).map(|(_, text)| &**text);
        let new = lines.new.get(ingestor).map(|new| &*new.text);
        [taken.unwrap_or_default(), new.unwrap_or_default()].concat()
    }
}

#[cfg(test)]
mod tests {
    use base::{Event, LetterId, PackedHeaders, PayloadDigest, RecordId, SpecDigest};

    use super::*;

    fn uid(name: &str) -> IngestorUid {
        IngestorUid(name.into())
    }

    fn failure(number: u32) -> AttemptLine {
        AttemptLine {
            accepted_at: 1_800_000_000_000,
            number,
            answer: Some("two\nlines".repeat(20)),
            ..AttemptLine::default()
        }
    }

    #[test]
    fn long_failures_are_thinned_out_and_the_last_attempt_stays() {
        let buffer = AttemptBuffer::default();
        for number in 1..=40 {
            let attempt = AttemptLine {
                gave_up: number == 40,
                ..failure(number)
            };
            buffer.add("shop", &uid("a"), &attempt);
        }
        let text = buffer.unwritten(&uid("a"));
        let lines = text.split_inclusive(|byte| *byte == b'\n');
        let numbers: Vec<_> = lines
            .map(|line| AttemptLine::parse(line).unwrap().number)
            .collect();
        assert_eq!(numbers, [1, 2, 3, 4, 5, 8, 16, 32, 40]);
        assert_eq!(accepted_at_of(&text), Some(Millis(1_800_000_000_000)));
    }

    #[test]
    fn an_id_is_read_without_a_parser_unless_it_has_an_escape() {
        for (id, is_plain) in [
            ("entry/7", true),
            ("a,b: é", true),
            ("", true),
            ("a\"b", false),
            ("a\\", false),
            ("\n", false),
        ] {
            let attempt = AttemptLine {
                event_id: id.to_owned(),
                ..failure(1)
            };
            let line = attempt.to_line();
            assert_eq!(plain_event_id_of(&line), is_plain.then_some(id));
        }
        assert_eq!(plain_event_id_of(br#"{"acceptedAt":1,"eventId":"to"#), None);
    }

    #[test]
    fn the_responses_to_a_recovered_event_are_not_stored() {
        let (own, other) = (LogId(1), LogId(2));
        let replay = |log, position| Origin::Replay {
            letter: LetterId {
                record: RecordId { log, position },
                index: 0,
            },
        };
        for (accepted_at, origin, is_stored) in [
            (1_250, Origin::Request, true),
            (1_250, replay(own, Position(7)), true),
            (9_000, replay(own, Position::NO_DEAD_LETTER), true),
            (9_000, Origin::Request, false),
            (9_000, replay(other, Position::NO_DEAD_LETTER), false),
            (9_000, replay(own, Position(7)), false),
        ] {
            let copy = Event {
                ingestor: uid("a").forward_queue("billing"),
                spec: SpecDigest([0; 32]),
                event_id: "header/one".into(),
                key: None,
                payload: PayloadDigest([0; 32]),
                accepted_at: Millis(accepted_at),
                origin,
                traceparent: None,
                headers: PackedHeaders::new(&[("zen-received-at", "1970-01-01T00:00:01.25Z")]),
                query: "".into(),
                body: "{}".into(),
            };
            let attempt = AttemptLine {
                status: Some(422),
                error: Some("ann@example.com".to_owned()),
                may_lack_event: may_be_recovered(&copy, own),
                ..failure(1)
            };
            let buffer = AttemptBuffer::default();
            buffer.add("shop", &uid("a"), &attempt);
            let stored = AttemptLine::parse(&buffer.unwritten(&uid("a"))).unwrap();
            assert_eq!(stored.status, Some(422));
            assert_eq!(
                [stored.answer.is_some(), stored.error.is_some()],
                [is_stored; 2]
            );
        }
    }

    #[test]
    fn the_responses_to_the_events_of_a_gap_are_not_stored() {
        for (name, accepted_at, is_stored) in [("a", 7, false), ("a", 8, true), ("b", 7, true)] {
            let buffer = AttemptBuffer::default();
            buffer.note_gap(uid("a"), Millis(7));
            buffer.note_gap(uid("a"), Millis(3));
            let attempt = AttemptLine {
                accepted_at,
                ..failure(1)
            };
            buffer.add("shop", &uid(name), &attempt);
            let stored = AttemptLine::parse(&buffer.unwritten(&uid(name))).unwrap();
            assert_eq!(stored.answer.is_some(), is_stored);
        }
    }

    #[test]
    fn two_namespaces_leave_room_for_a_third() {
        let buffer = AttemptBuffer::default();
        let mut large = failure(1);
        large.answer = Some("x".repeat(BUFFER_BYTES / 64));
        for namespace in ["a", "b", "c"] {
            (0..40).for_each(|_| buffer.add(namespace, &uid(namespace), &large));
        }
        assert!(buffer.unwritten(&uid("c")).len() > BUFFER_BYTES / 10);
    }

    #[test]
    fn a_namespace_fills_half_and_the_overflow_is_counted() {
        let buffer = AttemptBuffer::default();
        (0..20_000).for_each(|_| buffer.add("loud", &uid("a"), &failure(1)));
        let stored = buffer.take(|_| true).remove(0).1;
        assert!((BUFFER_BYTES / 2 - 400..=BUFFER_BYTES / 2).contains(&stored.len()));
        buffer.add("loud", &uid("a"), &failure(1));
        buffer.add("quiet", &uid("b"), &failure(1));
        assert_eq!(buffer.unwritten(&uid("a")), *stored);
        let line_bytes = buffer.unwritten(&uid("b")).len();
        buffer.release(&uid("a"));
        assert_eq!(
            buffer.take_lost_count() as usize,
            20_001 - stored.len() / line_bytes
        );
        buffer.add("loud", &uid("a"), &failure(1));
        assert_eq!(buffer.unwritten(&uid("a")).len(), line_bytes);
    }
}
