//! Reads the attempts of events from their files, with little memory however large those are.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, HashSet},
    io,
    ops::Range,
    sync::LazyLock,
};

use memchr::{memchr, memmem::Finder};
use tracing::warn;

use crate::{
    changes::change_in,
    event::to_timestamp,
    store::{CompanionView, FileView, Folder, Reuse},
    teams::{TeamSummary, describe_attempt},
};
use admin::history::{Attempt, UserChange};
use base::{Event, Millis};
use delivery::attempts::{AttemptLine, accepted_at_of, plain_event_id_of, stored_event_id};

/// Size of one read. No intact line is nearly as long.
const CHUNK_BYTES: u64 = 256 * 1_024;

/// Number of companions that are fetched from a store at once. Most have a tenth of their file's size.
const PREFETCHED_FILES: usize = 64;

/// Identifies an event in lines, by its time of acceptance and its id.
pub(crate) type EventKey = (Millis, String);

pub(crate) type WebhookIds = BTreeMap<EventKey, BTreeSet<String>>;

pub(crate) fn key_of(event: &Event) -> EventKey {
    (event.accepted_at, stored_event_id(event).to_owned())
}

/// Sums up the stored attempts of one delivery.
#[derive(Clone, Debug, Default)]
pub(crate) struct AttemptSummary {
    /// True if the run that ended last was a success. A run is the first delivery, a replay or a resend.
    pub(crate) was_sent: bool,
    last_run_ended_at: i64,
    pub(crate) was_given_up: bool,
    pub(crate) was_resent: bool,
    pub(crate) failures: u32,
    pub(crate) teams: TeamSummary,
    pub(crate) changes: BTreeSet<UserChange>,
    /// The time of the latest request, and the status of its response.
    pub(crate) last_request: (i64, Option<u16>),
    /// The newest attempts, by their time and number. A line that is read twice stands once.
    pub(crate) newest: BTreeMap<(i64, u32, String), Attempt>,
}

/// Collects the attempts of some events from lines in any order.
#[derive(Debug)]
pub(crate) struct AttemptCollector {
    /// These two spare other events' lines the parser. The entries of a batch share their time.
    times: BTreeSet<Millis>,
    ids: HashSet<String>,
    by_event: HashMap<EventKey, BTreeMap<String, AttemptSummary>>,
    /// Number of attempts that are kept of each delivery.
    max_attempts: usize,
}

impl AttemptCollector {
    pub(crate) fn new(events: impl Iterator<Item = EventKey>, max_attempts: usize) -> Self {
        let by_event: HashMap<_, _> = events.map(|key| (key, BTreeMap::new())).collect();
        Self {
            times: by_event
                .keys()
                .map(|(accepted_at, _)| *accepted_at)
                .collect(),
            ids: by_event.keys().map(|(_, id)| id.clone()).collect(),
            by_event,
            max_attempts,
        }
    }

    /// Takes note of a line, unless it is damaged or another event's.
    pub(crate) fn add(&mut self, line: &[u8]) {
        let is_wanted = accepted_at_of(line).is_some_and(|at| self.times.contains(&at))
            && plain_event_id_of(line).is_none_or(|id| self.ids.contains(id));
        let Some(line) = is_wanted.then(|| AttemptLine::parse(line)).flatten() else {
            return;
        };
        self.add_to(&(Millis(line.accepted_at), line.event_id.clone()), line);
    }

    /// Returns the time of acceptance of each event that a Destination has given up, by the event's id.
    pub(crate) fn given_up_at(&self, destination: &str) -> HashMap<String, Millis> {
        let all = self.by_event.iter();
        let given_up = all.filter(|(_, it)| it.get(destination).is_some_and(|it| it.was_given_up));
        given_up.map(|((at, id), _)| (id.clone(), *at)).collect()
    }

    /// Takes note of a line about a sender's repeat of a `given_up` event. With `response.after`, that is queued with
    /// a new time of acceptance, and isn't in the history itself.
    pub(crate) fn add_repeat(
        &mut self,
        line: &[u8],
        destination: &str,
        given_up: &HashMap<String, Millis>,
    ) {
        if let Some(line) = AttemptLine::parse(line).filter(|it| it.destination == destination)
            && let Some(first_at) = given_up.get(&line.event_id)
            && first_at.0 < line.accepted_at
        {
            self.add_to(&(*first_at, line.event_id.clone()), line);
        }
    }

    fn add_to(&mut self, key: &EventKey, line: AttemptLine) {
        let Some(deliveries) = self.by_event.get_mut(key) else {
            return;
        };
        let summary = deliveries.entry(line.destination.clone()).or_default();
        summary.teams.add(&line, self.max_attempts > 0);
        if let Some(change) = change_in(&line) {
            summary.changes.insert(change);
            if summary.changes.len() > self.max_attempts {
                summary.changes.pop_first();
            }
            return;
        }
        if line.teams.is_some() && !line.is_final() {
            return;
        }
        let end = (line.at.saturating_add_unsigned(line.millis), line.sent);
        if line.is_final() && end > (summary.last_run_ended_at, summary.was_sent) {
            (summary.last_run_ended_at, summary.was_sent) = end;
        }
        // A cancellation has the number 0.
        if line.number > 0 {
            summary.last_request = summary.last_request.max((line.at, line.status));
        }
        summary.was_given_up |= line.gave_up;
        summary.was_resent |= line.resent;
        // The attempt before a success has failed, also if it was thinned out.
        let failures = line.number.saturating_sub(line.sent.into());
        summary.failures = summary.failures.max(failures);
        if self.max_attempts > 0 {
            summary.newest.insert(
                (line.at, line.number, line.webhook_id.clone()),
                to_wire(line),
            );
        }
        if summary.newest.len() > self.max_attempts {
            summary.newest.pop_first();
        }
    }

    /// Returns an event's summaries by Destination.
    pub(crate) fn of(&self, event: &Event) -> BTreeMap<String, AttemptSummary> {
        self.by_event
            .get(&key_of(event))
            .cloned()
            .unwrap_or_default()
    }
}

fn to_wire(line: AttemptLine) -> Attempt {
    Attempt {
        sharing: describe_attempt(&line).map(str::to_owned),
        number: line.number,
        at: to_timestamp(Millis(line.at)),
        status: line.status,
        millis: line.millis,
        answer: line.answer,
        error: line.error,
        webhook_id: line.webhook_id,
        resent: line.resent,
        gave_up: line.gave_up,
        sent: line.sent,
        reply: line.reply,
        fallback: line.fallback,
    }
}

/// Reads the `webhook-id` of a line without a parser. No text within the line has a bare quote.
pub(crate) fn webhook_id_in(line: &[u8]) -> Option<&str> {
    static FIELD: LazyLock<Finder<'_>> = LazyLock::new(|| Finder::new(r#""webhookId":""#));
    let rest = line.get(FIELD.find(line)? + FIELD.needle().len()..)?;
    str::from_utf8(rest.get(..memchr(b'"', rest)?)?).ok()
}

/// Returns the events of a file that have an attempt whose `webhook-id` is wanted.
pub(crate) fn resent_as(
    folder: &Folder,
    file: &FileView,
    is_wanted: impl Fn(&str) -> bool,
) -> WebhookIds {
    let mut events = WebhookIds::new();
    for_each_line(folder, &file.companions, |line| {
        let line = webhook_id_in(line)
            .is_some_and(&is_wanted)
            .then(|| AttemptLine::parse(line))
            .flatten();
        if let Some(line) = line {
            events
                .entry((Millis(line.accepted_at), line.event_id))
                .or_default()
                .insert(line.webhook_id);
        }
    });
    events
}

/// Calls `each` with the lines of these files. One that can't be read only leaves outcomes unknown.
pub(crate) fn for_each_line<'a>(
    folder: &Folder,
    companions: impl IntoIterator<Item = &'a CompanionView>,
    mut each: impl FnMut(&[u8]),
) {
    let parts: Vec<_> = companions
        .into_iter()
        .map(|it| (&*it.name, 0..it.len))
        .collect();
    for parts in parts.chunks(PREFETCHED_FILES) {
        folder.disk.prefetch(parts);
        for (name, bytes) in parts {
            match read_lines(folder, name, bytes.clone(), Reuse::Likely, &mut each) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => {
                    warn!(file = %name, %error, "attempts can't be read from the history");
                }
                Ok(()) | Err(_) => {}
            }
        }
    }
}

pub(crate) fn read_lines(
    folder: &Folder,
    name: &str,
    mut bytes: Range<u64>,
    reuse: Reuse,
    each: &mut dyn FnMut(&[u8]),
) -> io::Result<()> {
    while !bytes.is_empty() {
        let end = bytes.end.min(bytes.start + CHUNK_BYTES);
        let chunk = folder.read(name, bytes.start..end, reuse)?;
        let mut rest = &*chunk;
        while let Some(len) = memchr(b'\n', rest) {
            each(rest.split_at(len).0);
            rest = rest.split_at(len + 1).1;
        }
        if end == bytes.end || (chunk.len() as u64) < CHUNK_BYTES {
            each(rest);
            break;
        }
        // The next read begins with the line that this one has cut.
        bytes.start = end - rest.len() as u64 % CHUNK_BYTES;
    }
    Ok(())
}
