//! Holds the rows of one namespace's list, and decides when it is read again. It does no I/O.

use std::{sync::Arc, time::Duration};

use serde::Serialize;

use base::{Millis, pool::Permit};

/// A list of at most this many objects is short: it costs the API server about as much as one request.
const SHORT_LIST: usize = 500;

/// Time between two reads of a short list. It is below the pause of the page, so each refresh gets new rows.
const SHORT_PAUSE: Duration = Duration::from_secs(4);

/// Time between the beginnings of two reads of a long list.
const LONG_PAUSE: Duration = Duration::from_mins(1);

/// After a failed read, the pause is this many times its duration, within the two pauses above.
const FAILURE_PAUSE_FACTOR: u32 = 4;

/// The rows of one answer of the API server.
pub(super) struct Batch<R> {
    pub(super) rows: Box<[R]>,
    /// Given back when neither the list nor a request has these rows any more.
    pub(super) _memory: Permit,
}

/// The rows of one read. A clone shares them.
pub(super) struct Rows<R> {
    batches: Vec<Arc<Batch<R>>>,
    began_at: Millis,
    is_complete: bool,
}

impl<R> Clone for Rows<R> {
    fn clone(&self) -> Self {
        Self {
            batches: self.batches.clone(),
            ..*self
        }
    }
}

impl<R> Rows<R> {
    pub(super) fn iter(&self) -> impl Iterator<Item = &R> {
        self.batches.iter().flat_map(|batch| batch.rows.iter())
    }

    fn len(&self) -> usize {
        self.batches.iter().map(|batch| batch.rows.len()).sum()
    }
}

/// How a read has ended.
pub(super) enum Ending {
    Complete,
    OutOfMemory,
    /// With the reason.
    Failed(String),
    /// Its person may not list any more, or has left. That says nothing about the list, so another may read at once.
    Abandoned,
}

pub(super) struct Listing<R> {
    /// The rows of the last read that has ended with any.
    kept: Option<Rows<R>>,
    /// The rows so far of the read that is under way.
    reading: Option<Rows<R>>,
    /// Number of objects that the read has yet to get, if the API server says so.
    remaining: Option<i64>,
    /// Why the last read isn't complete.
    problem: Option<String>,
    next_read_at: Millis,
    asked_at: Millis,
}

impl<R> Default for Listing<R> {
    fn default() -> Self {
        Self {
            kept: None,
            reading: None,
            remaining: None,
            problem: None,
            next_read_at: Millis(0),
            asked_at: Millis(0),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum State {
    /// The first read is under way.
    Reading,
    Complete,
    /// Complete as of its time, but the last read has failed.
    Stale,
    Incomplete,
}

/// Says how fresh and how complete rows are.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Progress {
    pub(super) state: State,
    pub(super) listed: usize,
    pub(super) remaining: Option<i64>,
    #[serde(skip)]
    pub(super) began_at: Millis,
    #[serde(skip)]
    pub(super) problem: Option<String>,
}

impl<R> Listing<R> {
    /// Notes that somebody looks. Returns whether a read begins, which the caller must carry out and end.
    pub(super) fn ask(&mut self, now: Millis) -> bool {
        self.asked_at = now;
        let begins = !self.is_reading() && self.next_read_at <= now;
        if begins {
            self.remaining = None;
            self.reading = Some(Rows {
                batches: Vec::new(),
                began_at: now,
                is_complete: false,
            });
        }
        begins
    }

    pub(super) const fn is_reading(&self) -> bool {
        self.reading.is_some()
    }

    /// Returns whether an answer should wait a little for the read. Long lists reload behind their old rows instead.
    pub(super) fn is_worth_waiting(&self) -> bool {
        self.is_reading() && !self.is_long()
    }

    fn is_long(&self) -> bool {
        let kept = self.kept.as_ref();
        kept.is_some_and(|rows| rows.len() > SHORT_LIST)
    }

    pub(super) fn add(&mut self, batch: Batch<R>, remaining: Option<i64>) {
        if let Some(rows) = &mut self.reading {
            rows.batches.push(Arc::new(batch));
            self.remaining = remaining;
        }
    }

    pub(super) fn end(&mut self, ending: Ending, now: Millis) {
        let Some(mut read) = self.reading.take() else {
            return;
        };
        let began_at = read.began_at;
        match ending {
            Ending::Complete => {
                read.is_complete = true;
                (self.kept, self.problem) = (Some(read), None);
                let is_long = self.is_long();
                self.next_read_at = began_at.plus(if is_long { LONG_PAUSE } else { SHORT_PAUSE });
            }
            Ending::OutOfMemory => {
                let why = "the console has no memory for more rows: list them with kubectl";
                (self.kept, self.problem) = (Some(read), Some(why.to_owned()));
                self.next_read_at = began_at.plus(LONG_PAUSE);
            }
            Ending::Failed(why) => {
                // A request that has only waited for its time limit has cost the API server nothing.
                let has_rows = !read.batches.is_empty();
                let work = if has_rows {
                    now.since(began_at)
                } else {
                    Duration::ZERO
                };
                let is_better = |kept: &Rows<R>| kept.is_complete || kept.len() >= read.len();
                if has_rows && !self.kept.as_ref().is_some_and(is_better) {
                    self.kept = Some(read);
                }
                self.problem = Some(why);
                let pause = work.saturating_mul(FAILURE_PAUSE_FACTOR);
                self.next_read_at = began_at.plus(pause.clamp(SHORT_PAUSE, LONG_PAUSE));
            }
            Ending::Abandoned => {}
        }
    }

    /// Makes the next request read a short list again, since the console itself has changed an object.
    pub(super) fn outdate(&mut self) {
        if !self.is_long() {
            self.next_read_at = Millis(0);
        }
    }

    /// Forgets the rows if nobody has asked for them for this long.
    pub(super) fn forget_if_idle(&mut self, idle: Duration, now: Millis) {
        if !self.is_reading() && now.since(self.asked_at) >= idle {
            *self = Self::default();
        }
    }

    /// Gives up the old rows, since those of the read have no room beside them.
    pub(super) fn forget_kept(&mut self) {
        self.kept = None;
    }

    /// Returns the rows to show.
    ///
    /// # Errors
    /// There are none, because the last read has failed with this reason.
    pub(super) fn rows(&self) -> Result<(Rows<R>, Progress), String> {
        let first_read = self.reading.as_ref();
        let first_read = first_read.filter(|it| self.problem.is_none() || !it.batches.is_empty());
        let (rows, state) = match (&self.kept, first_read) {
            (Some(kept), _) if !kept.is_complete => (kept, State::Incomplete),
            (Some(kept), _) if self.problem.is_some() => (kept, State::Stale),
            (Some(kept), _) => (kept, State::Complete),
            (None, Some(read)) => (read, State::Reading),
            (None, None) => {
                let why = self.problem.as_deref();
                return Err(why.unwrap_or("the list was interrupted").to_owned());
            }
        };
        let is_first_read = state == State::Reading;
        let progress = Progress {
            state,
            listed: rows.len(),
            remaining: self.remaining.filter(|_| is_first_read),
            began_at: rows.began_at,
            problem: self.problem.clone().filter(|_| !is_first_read),
        };
        Ok((rows.clone(), progress))
    }
}
