//! Keeps the dead letters on which the page can try a mapping. It does no I/O.

use std::{
    cmp::Reverse,
    collections::{HashMap, VecDeque, hash_map::Entry},
    ops::ControlFlow,
    time::{Duration, Instant},
};

use base::{IngestorUid, LetterId};
use journal::LetterSummary;

/// Maximum number of dead letters that the page's server remembers, beside the oldest one of each Ingestor.
const MAX_NEWEST: usize = 500;

/// Maximum number of dead letters per read. Their bodies come from disk, and the admin port drops a request after 10 s.
pub(crate) const BATCH_SIZE: usize = 50;

/// Time after which a request reads no more dead letters. The next request reads on.
const TIME_PER_REQUEST: Duration = Duration::from_secs(1);

/// Shortest time between two scans. A slow scan is followed by a pause of ten times its length.
const MIN_PAUSE: Duration = Duration::from_secs(10);

/// Returns the Ingestor that `id` names, or that has the forward queue `id`.
#[must_use]
pub(crate) fn ingestor_of(id: &IngestorUid) -> IngestorUid {
    let queue = id.split_forward_queue();
    queue.map_or_else(|| id.clone(), |(ingestor, _)| ingestor)
}

/// A scan of all dead letters in the journal. Several requests may take part in it, one after the other.
#[derive(Debug, Default)]
pub(crate) struct DeadLetterScan {
    /// `None`: no scan has reached the end yet.
    next_scan_at: Option<Instant>,
    /// The last dead letter that was read. `None`: the scan hasn't begun.
    pub(crate) cursor: Option<LetterId>,
    dead_letters: DeadLetters,
    time_spent: Duration,
}

impl DeadLetterScan {
    /// Returns whether to read dead letters from the journal now: a scan is under way, or its pause is over.
    #[must_use]
    pub(crate) fn is_due(&self, now: Instant) -> bool {
        self.next_scan_at.is_none_or(|due_at| due_at <= now)
    }

    /// Adds the next batch to a scan of the journal's dead letters, which may span several HTTP requests.
    ///
    /// - `Continue`: the caller reads another batch.
    /// - `Break(Some(..))`: the page shows these dead letters. The scan is complete, or the first scan is paused.
    /// - `Break(None)`: this request's time is up, and the page keeps the result of the previous scan.
    pub(crate) fn add_batch(
        &mut self,
        batch: Vec<LetterSummary>,
        request_start: Instant,
        now: Instant,
    ) -> ControlFlow<Option<DeadLetters>> {
        let is_last = batch.len() < BATCH_SIZE;
        self.cursor = batch.last().map(|letter| letter.id);
        for letter in batch {
            self.dead_letters.add(letter);
        }
        let spent = now.saturating_duration_since(request_start);
        if is_last {
            // The pause is ten times as long as the scan took, which limits the load on the journal.
            let pause = ((self.time_spent + spent) * 10).max(MIN_PAUSE);
            let next_scan = Self {
                next_scan_at: Some(now + pause),
                ..Self::default()
            };
            let finished = std::mem::replace(self, next_scan);
            return ControlFlow::Break(Some(finished.dead_letters));
        }
        if spent < TIME_PER_REQUEST {
            return ControlFlow::Continue(());
        }
        self.time_spent += spent;
        // The first scan has no predecessor, so the page shows its partial result.
        let is_first_scan = self.next_scan_at.is_none();
        ControlFlow::Break(is_first_scan.then(|| self.dead_letters.clone()))
    }
}

/// Dead letters as the page's server has read them from the journal.
#[derive(Clone, Debug, Default)]
pub(crate) struct DeadLetters {
    /// For each Ingestor, the oldest dead letter that nobody has processed again.
    oldest: HashMap<IngestorUid, LetterSummary>,
    /// For each Ingestor, the newest of its other dead letters that nobody has processed again, oldest first.
    newest: HashMap<IngestorUid, VecDeque<LetterSummary>>,
    newest_count: usize,
}

impl DeadLetters {
    /// Adds a dead letter, unless it was replayed; they must come oldest first. Each Ingestor's first one is kept in
    /// `oldest`. Later ones go into `newest`, whose size is limited.
    pub(crate) fn add(&mut self, letter: LetterSummary) {
        if letter.replayed {
            return;
        }
        let ingestor = ingestor_of(&letter.ingestor);
        if let Entry::Vacant(first) = self.oldest.entry(ingestor.clone()) {
            first.insert(letter);
        } else {
            self.newest.entry(ingestor).or_default().push_back(letter);
            self.newest_count += 1;
            if self.newest_count > MAX_NEWEST {
                self.evict_one();
            }
        }
    }

    /// Forgets the oldest dead letter in `newest` of the Ingestor that has the most there, so that a busy Ingestor
    /// doesn't push out a quiet one.
    fn evict_one(&mut self) {
        let longest = self.newest.values_mut().max_by_key(|letters| {
            let oldest = letters.front().map(|letter| letter.id);
            (letters.len(), Reverse(oldest))
        });
        if longest.and_then(VecDeque::pop_front).is_some() {
            self.newest_count -= 1;
        }
    }

    /// Returns the remembered dead letters that nobody has processed again, oldest first.
    #[must_use]
    pub(crate) fn unreplayed(&self) -> Vec<LetterSummary> {
        let newest = self.newest.values().flatten();
        let mut all: Vec<_> = self.oldest.values().chain(newest).cloned().collect();
        all.sort_by_key(|letter| letter.id);
        all
    }
}
