//! Remembers a caller's last changes, so that a repeated request finds the first one's result. It does no I/O.

use std::collections::VecDeque;

use axum::http::StatusCode;
use parking_lot::Mutex;
use serde::Serialize;
use tokio::sync::watch;

use super::Wish;
use crate::answer::ApiError;
use command::Failure;
use operate::verbs::{Note, change::Tally};

/// Number of runs that are remembered. Only a tab that has lost an answer asks for one that has ended.
const MAX_RUNS: usize = 32;

/// Limit for the notes of one run. Each event may have a warning of its own.
const MAX_NOTE_BYTES: usize = 16 << 10;

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "state", rename_all = "camelCase")]
pub(super) enum State {
    Counting,
    Running {
        done: usize,
        count: usize,
    },
    /// Nothing was changed.
    Refused {
        #[serde(skip)]
        status: StatusCode,
        problem: String,
    },
    Ended {
        #[serde(flatten)]
        tally: Tally,
        /// Why it has stopped early.
        problem: Option<String>,
    },
}

#[derive(Clone, Debug)]
pub(super) struct Run {
    pub(super) state: State,
    pub(super) notes: Vec<Note>,
}

struct Entry {
    namespace: String,
    name: String,
    wish: Wish,
    seen: watch::Receiver<Run>,
}

/// The runs of one caller, the oldest first.
#[derive(Default)]
pub(super) struct Runs(Mutex<VecDeque<Entry>>);

pub(super) struct Begun {
    pub(super) seen: watch::Receiver<Run>,
    /// `None`: an earlier request does the work, or has done it.
    pub(super) reporter: Option<watch::Sender<Run>>,
}

// === impl Run ===

impl Run {
    /// Returns the present state. A run whose task is gone has ended, whatever that has last reported.
    pub(super) fn of(seen: &watch::Receiver<Self>) -> Self {
        let is_abandoned = seen.has_changed().is_err();
        let mut run = seen.borrow().clone();
        if is_abandoned && !run.has_ended() {
            let tally = Tally {
                is_uncertain: true,
                ..Tally::default()
            };
            let why = "the change has stopped halfway: the server's log says why";
            run.end(tally, Vec::new(), Some(why.to_owned().into()));
        }
        run
    }

    pub(super) const fn has_ended(&self) -> bool {
        matches!(self.state, State::Refused { .. } | State::Ended { .. })
    }

    pub(super) fn advance(&mut self, done: usize, count: usize, notes: Vec<Note>) {
        self.state = State::Running { done, count };
        self.add_notes(notes);
    }

    pub(super) fn end(&mut self, tally: Tally, notes: Vec<Note>, failure: Option<Failure>) {
        let problem = failure.map(|it| it.in_one_line());
        self.state = State::Ended { tally, problem };
        self.add_notes(notes);
    }

    fn add_notes(&mut self, notes: Vec<Note>) {
        let size = |note: &Note| note.to_string().len();
        let mut bytes: usize = self.notes.iter().map(size).sum();
        for note in notes {
            if bytes > MAX_NOTE_BYTES {
                return;
            }
            bytes += size(&note);
            self.notes.push(note);
            if bytes > MAX_NOTE_BYTES {
                let text = "any further messages about this change are left out";
                self.notes.push(Note::Remark(text.to_owned()));
            }
        }
    }

    /// Returns whether the same request may do what this one hasn't.
    const fn is_worth_repeating(&self) -> bool {
        match &self.state {
            State::Counting | State::Running { .. } => false,
            State::Refused { .. } => true,
            State::Ended { tally, .. } => tally.is_uncertain,
        }
    }
}

// === impl Runs ===

impl Runs {
    pub(super) fn find(&self, namespace: &str, name: &str) -> Option<Run> {
        let entries = self.0.lock();
        let mut own = entries.iter().filter(|it| it.name == name);
        own.find(|it| it.namespace == namespace)
            .map(|it| Run::of(&it.seen))
    }

    pub(super) fn begin(&self, namespace: &str, name: &str, wish: Wish) -> Result<Begun, ApiError> {
        let mut entries = self.0.lock();
        if let Some(known) = entries.iter().find(|it| it.name == name) {
            if known.namespace != namespace || known.wish != wish {
                let why = format!("the run {name} is that of another change");
                return Err(ApiError::new(StatusCode::CONFLICT, why));
            }
            if !Run::of(&known.seen).is_worth_repeating() {
                let (seen, reporter) = (known.seen.clone(), None);
                return Ok(Begun { seen, reporter });
            }
        }
        if let Some(other) = entries.iter().find(|it| !Run::of(&it.seen).has_ended()) {
            let why = format!(
                "another change of yours is still running, in the namespace {}. Try again when it has ended",
                other.namespace
            );
            return Err(ApiError::new(StatusCode::TOO_MANY_REQUESTS, why));
        }
        entries.retain(|it| it.name != name);
        if entries.len() >= MAX_RUNS {
            entries.pop_front();
        }
        let (reporter, seen) = watch::channel(Run {
            state: State::Counting,
            notes: Vec::new(),
        });
        entries.push_back(Entry {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            wish,
            seen: seen.clone(),
        });
        let reporter = Some(reporter);
        Ok(Begun { seen, reporter })
    }
}

#[cfg(test)]
mod tests {
    use operate::verbs::change::Verb;

    use super::*;

    fn begin(runs: &Runs, name: &str, verb: Verb) -> Result<Option<watch::Sender<Run>>, u16> {
        let (filter, to) = (Default::default(), None);
        let begun = runs.begin("shop", name, Wish { verb, filter, to });
        begun
            .map(|it| it.reporter)
            .map_err(|error| error.status.as_u16())
    }

    fn end(reporter: watch::Sender<Run>, is_uncertain: bool) {
        let tally = Tally {
            is_uncertain,
            ..Tally::default()
        };
        reporter.send_modify(|run| run.end(tally, Vec::new(), None));
    }

    #[test]
    fn a_caller_has_one_running_change() {
        let runs = Runs::default();
        let first = begin(&runs, "a", Verb::Resend).unwrap().unwrap();
        assert!(begin(&runs, "a", Verb::Resend).unwrap().is_none());
        assert_eq!(begin(&runs, "b", Verb::Resend).err(), Some(429));
        end(first, false);
        assert!(begin(&runs, "a", Verb::Resend).unwrap().is_none());
        assert_eq!(begin(&runs, "a", Verb::Retry).err(), Some(409));
        assert!(begin(&runs, "b", Verb::Resend).unwrap().is_some());
        assert!(runs.find("shop", "a").is_some() && runs.find("bank", "a").is_none());
    }

    #[test]
    fn a_run_with_an_unknown_result_may_be_repeated() {
        let runs = Runs::default();
        end(begin(&runs, "a", Verb::Resend).unwrap().unwrap(), true);
        let second = begin(&runs, "a", Verb::Resend).unwrap().unwrap();
        // As when its task panics.
        drop(second);
        assert!(runs.find("shop", "a").unwrap().has_ended());
        assert!(begin(&runs, "a", Verb::Resend).unwrap().is_some());
    }

    #[test]
    fn runs_and_their_notes_are_bounded() {
        let runs = Runs::default();
        for number in 0..=MAX_RUNS {
            let reporter = begin(&runs, &number.to_string(), Verb::Retry).unwrap();
            let notes = vec![Note::Warning("x".repeat(1_000)); 100];
            let reporter = reporter.unwrap();
            reporter.send_modify(|run| run.advance(0, 1, notes));
            end(reporter, false);
        }
        assert!(runs.find("shop", "0").is_none());
        let notes = runs.find("shop", "1").unwrap().notes;
        assert_eq!(notes.len(), 18);
        assert!(notes[17].to_string().contains("left out"));
    }
}
