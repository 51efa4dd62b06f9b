//! Collects the gateway's facts about each Ingestor, which the core that owns the Ingestor writes into its status.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::RwLock;
use tokio::sync::watch;

use super::refusals::{Book, RefusedRequest};
use base::{IngestorUid, time::Clock};
use endpoint::limits::{Quota, TokenBucket};
use journal::{
    changes::{Changes, Cursor, Since},
    facts::{FactSource, Facts, RefusedRequests},
    port::Endpoints,
};

/// Minimum time between two messages in which the gateway tells the cores how many requests it has refused. It
/// keeps the cores' work small when very many requests are refused.
const TELL_EVERY: Duration = Duration::from_secs(1);

/// Limit for log lines about refused requests, over all endpoints: the average number per second, and the number at
/// once.
const LINES: (u32, u32) = (10, 100);

#[derive(Debug)]
pub(super) struct FactTable {
    endpoints: Arc<dyn Endpoints>,
    clock: Arc<dyn Clock>,
    known: RwLock<ReportedFacts>,
    /// Limits the number of log lines about refused requests.
    lines: TokenBucket,
    changes: watch::Sender<u64>,
}

#[derive(Debug, Default)]
struct ReportedFacts {
    facts: HashMap<IngestorUid, Facts>,
    /// Ingestors whose part of the journal's disk space was full, and whether it was still full at the last check.
    /// The gateway must check this regularly, because no event reports that there is room again.
    full: HashMap<IngestorUid, bool>,
    /// For each Ingestor, its name for the log, and the requests that its endpoint has refused.
    refused: HashMap<IngestorUid, (Arc<str>, Book)>,
    /// Refused requests whose path belongs to no endpoint.
    astray: Book,
    /// Ingestors with refused requests that the cores haven't been told about yet. `told` is the time when the
    /// cores were last told.
    untold: HashSet<IngestorUid>,
    told: Option<Instant>,
    changes: Changes<IngestorUid>,
}

/// Refused requests that the log hasn't mentioned, because it already had a line about requests of the same kind.
#[derive(Debug)]
pub(super) struct LeftOut {
    /// Name of the Ingestor whose endpoint refused the requests. `None`: their URL belongs to no endpoint.
    pub(super) ingestor: Option<Arc<str>>,
    /// Reason for the refusals, and details of the last refused request.
    pub(super) requests: RefusedRequests,
    pub(super) count: u64,
}

impl ReportedFacts {
    fn put(&mut self, ingestor: IngestorUid, facts: Option<Facts>) {
        self.changes.note(&ingestor);
        if let Some(facts) = facts {
            if facts.share_full {
                self.full.insert(ingestor.clone(), true);
            } else {
                self.full.remove(&ingestor);
            }
            self.facts.insert(ingestor, facts);
        } else {
            self.full.remove(&ingestor);
            self.refused.remove(&ingestor);
            self.untold.remove(&ingestor);
            self.facts.remove(&ingestor);
        }
    }

    fn facts_of(&self, ingestor: &IngestorUid, facts: &Facts) -> Facts {
        let refused = self.refused.get(ingestor);
        Facts {
            refused_requests: refused.map_or_else(Vec::new, |(_, book)| book.requests()),
            ..facts.clone()
        }
    }
}

impl FactTable {
    pub(super) fn new(endpoints: Arc<dyn Endpoints>, clock: Arc<dyn Clock>) -> Self {
        let (per_second, burst) = LINES;
        Self {
            endpoints,
            clock,
            known: RwLock::default(),
            lines: TokenBucket::new(Quota::new(per_second, burst)),
            changes: watch::Sender::new(0),
        }
    }

    pub(super) fn update(&self, changed: Vec<(IngestorUid, Option<Facts>)>) {
        if changed.is_empty() {
            return;
        }
        let mut known = self.known.write();
        for (ingestor, facts) in changed {
            known.put(ingestor, facts);
        }
        drop(known);
        self.changed();
    }

    /// Records whether the Ingestor's part of the journal's disk space was full when its last event came.
    pub(super) fn share(&self, ingestor: &IngestorUid, full: bool) {
        self.amend(ingestor, |facts| facts.share_full = full);
    }

    /// Records whether events are stored in only one region although the Ingestor wants two.
    pub(super) fn single(&self, ingestor: &IngestorUid, single: bool) {
        self.amend(ingestor, |facts| facts.single = single);
    }

    fn amend(&self, ingestor: &IngestorUid, change: impl FnOnce(&mut Facts)) {
        let mut known = self.known.write();
        if let Some(mut facts) = known.facts.get(ingestor).cloned() {
            change(&mut facts);
            known.put(ingestor.clone(), Some(facts));
        }
        drop(known);
        self.changed();
    }

    /// Counts a refused request. `of` is the UID and the name of the Ingestor whose endpoint refused it, and `now`
    /// the time since the gateway's start. If the request should get a log line, returns how many similar requests
    /// were left out of the log since the last line.
    pub(super) fn refused(
        &self,
        of: Option<(&IngestorUid, &Arc<str>)>,
        refused: &RefusedRequest<'_>,
        now: Duration,
    ) -> Option<u64> {
        let may = || self.lines.take(now).is_ok();
        let mut known = self.known.write();
        let Some((ingestor, name)) = of else {
            return known.astray.note(refused, now, may);
        };
        // An Ingestor that is gone must not be added: nobody would remove it again.
        if !known.facts.contains_key(ingestor) {
            return None;
        }
        if !known.untold.contains(ingestor) {
            known.untold.insert(ingestor.clone());
        }
        if !known.refused.contains_key(ingestor) {
            let book = (Arc::clone(name), Book::default());
            known.refused.insert(ingestor.clone(), book);
        }
        let (_, book) = known.refused.get_mut(ingestor)?;
        book.note(refused, now, may)
    }

    /// Returns the endpoints that refused the most requests since the start: the Ingestor's name, the number of
    /// refused requests, and the number of events that it has ever accepted.
    pub(super) fn most_refused(&self, most: usize) -> Vec<(Arc<str>, u64, u64)> {
        let known = self.known.read();
        let refused = known.refused.iter();
        let mut all: Vec<_> = refused
            .map(|(uid, (name, book))| (Arc::clone(name), book.count(), uid.clone()))
            .collect();
        drop(known);
        all.sort_unstable_by(|(a, some, _), (b, more, _)| (more, a).cmp(&(some, b)));
        all.truncate(most);
        let accepted = |uid: &IngestorUid| self.endpoints.tally(uid).requests;
        let all = all.into_iter();
        all.map(|(name, refused, uid)| (name, refused, accepted(&uid)))
            .collect()
    }

    /// Returns refused requests that the log hasn't mentioned yet, if a log line about them is due.
    pub(super) fn left_out(&self, now: Duration) -> Vec<LeftOut> {
        let may = || self.lines.take(now).is_ok();
        let mut known = self.known.write();
        let astray = known.astray.left_out(now, may);
        let mut all: Vec<_> = astray.into_iter().map(|left| (None, left)).collect();
        let owing = known.refused.values_mut();
        for (name, book) in owing.filter(|(_, book)| book.owes_lines()) {
            let left = book.left_out(now, may).into_iter();
            all.extend(left.map(|left| (Some(Arc::clone(name)), left)));
        }
        drop(known);
        let left_out = |(ingestor, (requests, count))| LeftOut {
            ingestor,
            requests,
            count,
        };
        all.into_iter().map(left_out).collect()
    }

    /// Tells the cores which Ingestors' endpoints have refused requests since the last time, so that they update
    /// the Ingestors' statuses. This happens at most once in [`TELL_EVERY`].
    fn look_at_refusals(&self) {
        let now = self.clock.instant();
        let mut known = self.known.write();
        let rests = |told| now.saturating_duration_since(told) < TELL_EVERY;
        if known.untold.is_empty() || known.told.is_some_and(rests) {
            return;
        }
        known.told = Some(now);
        for ingestor in std::mem::take(&mut known.untold) {
            known.changes.note(&ingestor);
        }
    }

    /// Finds the Ingestors whose part of the journal's disk space has filled up or has room again since the last
    /// call. Marks them as changed, so that cores update their statuses.
    fn look_at_shares(&self) {
        let known = self.known.read();
        let full = known.full.iter();
        let before: Vec<_> = full.map(|(uid, full)| (uid.clone(), *full)).collect();
        drop(known);
        let moved = before.into_iter().filter_map(|(uid, before)| {
            let now = self.is_full(&uid);
            (now != before).then_some((uid, now))
        });
        let moved: Vec<_> = moved.collect();
        if moved.is_empty() {
            return;
        }
        let mut known = self.known.write();
        for (uid, now) in moved {
            if let Some(full) = known.full.get_mut(&uid) {
                *full = now;
                known.changes.note(&uid);
            }
        }
    }

    /// Returns the state of an Ingestor with an updated `share_full`. The Ingestor's part of the journal's disk
    /// space counts as full from the first refused event until an eighth of the part is free again.
    fn now(&self, ingestor: &IngestorUid, mut facts: Facts) -> Facts {
        facts.share_full = facts.share_full && self.is_full(ingestor);
        facts
    }

    fn is_full(&self, ingestor: &IngestorUid) -> bool {
        let share = self.endpoints.share(ingestor);
        share.used > share.limit / 8 * 7
    }

    fn changed(&self) {
        self.changes.send_modify(|count| *count += 1);
    }
}

impl FactSource for FactTable {
    fn facts(&self, ingestor: &IngestorUid) -> Option<Facts> {
        let known = self.known.read();
        let facts = known.facts_of(ingestor, known.facts.get(ingestor)?);
        drop(known);
        Some(self.now(ingestor, facts))
    }

    fn all(&self) -> Vec<(IngestorUid, Facts)> {
        let known = self.known.read();
        let all = known.facts.iter();
        let all: Vec<_> = all
            .map(|(uid, facts)| (uid.clone(), known.facts_of(uid, facts)))
            .collect();
        drop(known);
        all.into_iter()
            .map(|(uid, facts)| {
                let facts = self.now(&uid, facts);
                (uid, facts)
            })
            .collect()
    }

    fn since(&self, cursor: Cursor) -> (Cursor, Since<(IngestorUid, Option<Facts>)>) {
        self.look_at_shares();
        self.look_at_refusals();
        let (cursor, since) = self.known.write().changes.since(cursor);
        let changed = since.map(|uid| {
            let facts = self.facts(&uid);
            (uid, facts)
        });
        (cursor, changed)
    }

    fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }
}
