//! Chooses the event that is sent next: a new one, a retry, or else one that was replayed or resent.

use std::{cmp::Reverse, time::Duration};

use super::{
    Attempt, Backlog, INTERRUPTED, Limits, Micros, Queued, REPEATED, Retry, Schedule,
    THROTTLED_INTERVAL, micros,
};
use crate::pace::EventFailures;
use base::Position;

/// Bytes of events that one queue has under way. A larger event goes alone.
const MAX_BYTES_UNDER_WAY: u64 = 16 * 1_024 * 1_024;

/// Number of due events among which a paused queue looks for the one with the fewest failures.
const PROBE_CANDIDATES: usize = 1_024;

/// Gives attempts their places in the window that a queue shares with others.
pub trait Gate {
    /// Takes a place for an attempt that is due. Returns false if there is none.
    fn admit(&mut self) -> bool;

    /// Takes a place beyond the window for a first attempt, if its event must not wait. `is_alone`: no other event of
    /// the queue is under way or failing.
    fn admit_urgent(&mut self, position: Position, is_alone: bool) -> bool;
}

enum Choice {
    /// The oldest untried event.
    Untried(Queued),
    /// An untried event that passes older ones.
    OutOfTurn(Queued),
    Replay(Queued),
    Retry(Retry),
}

impl Choice {
    const fn event(&self) -> Queued {
        match *self {
            Self::Untried(event) | Self::OutOfTurn(event) | Self::Replay(event) => event,
            Self::Retry(Retry {
                position, bytes, ..
            }) => Queued { position, bytes },
        }
    }
}

fn replay_choice((&position, &bytes): (&Position, &u32)) -> Choice {
    Choice::Replay(Queued { position, bytes })
}

impl Schedule {
    /// Begins the next attempt. `None`: nothing may be sent now.
    pub fn start(
        &mut self,
        backlog: &impl Backlog,
        limits: &Limits,
        gate: &mut impl Gate,
        now: Duration,
    ) -> Option<Attempt> {
        if let Some(pace) = limits.pace {
            self.end_needless_delays(pace, now);
        }
        let now = micros(now);
        if self.attempts_under_way >= limits.concurrency {
            return None;
        }
        let is_outage = limits.pace.is_some_and(|it| it.is_outage);
        let due = match self.pause {
            Some(pause) if self.is_probing || now < pause.until => return None,
            _ if let Some(retry) = self.first_retry_at(INTERRUPTED) => Some(retry),
            Some(pause) => self.choose_probe(backlog, pause.is_rate_limit, now),
            None if is_outage => self.choose_probe(backlog, false, now),
            None => self
                .first_retry_at(REPEATED)
                .or_else(|| self.choose(backlog, limits, now)),
        };
        let choice = match due {
            Some(choice) if !self.has_room_for(choice.event()) => return None,
            Some(choice) if gate.admit() => choice,
            None if self.rejected_first_attempts.allow_attempt(now) => return None,
            Some(_) | None => self.choose_urgent(backlog, limits, gate)?,
        };
        let event = choice.event();
        self.take(&choice, now);
        self.attempts_under_way += 1;
        self.bytes_under_way += u64::from(event.bytes);
        let is_probe = self.pause.is_some();
        self.is_probing |= is_probe;
        Some(Attempt {
            event,
            journal_position: event.position,
            began_at: now,
            is_probe,
            is_untried_replay: matches!(choice, Choice::Replay(_)),
            failures: match choice {
                Choice::Retry(retry) => retry.paced_failures,
                Choice::Untried(_) | Choice::OutOfTurn(_) | Choice::Replay(_) => {
                    EventFailures::default()
                }
            },
            verdict: None,
        })
    }

    /// Takes back the replays among attempts that haven't made their request yet, so that new events can pass them.
    pub fn take_back_replays(&mut self, attempts: &mut Vec<Attempt>) {
        for attempt in attempts.extract_if(.., |it| it.is_untried_replay) {
            self.free_place(&attempt);
            // Its turn stays with the first attempts, or due retries would take every one.
            (self.was_last_a_retry, self.last_first_attempt_at) = (true, 0);
            self.rejected_first_attempts.last_attempt_at = 0;
            let Queued { position, bytes } = attempt.event;
            self.untried_replays.insert(position, bytes);
        }
    }

    /// Returns whether a new event waits for its first attempt.
    pub fn has_untried(&mut self, backlog: &impl Backlog) -> bool {
        self.oldest_untried(backlog).is_some()
    }

    fn has_room_for(&self, event: Queued) -> bool {
        self.attempts_under_way == 0
            || self.bytes_under_way + u64::from(event.bytes) <= MAX_BYTES_UNDER_WAY
    }

    fn first_retry_at(&self, due_at: Micros) -> Option<Choice> {
        let first = self.waiting_retries.first().copied();
        first
            .filter(|retry| retry.due_at == due_at)
            .map(Choice::Retry)
    }

    /// Chooses the newest untried event, if it waits neither for the window nor for earlier rejections.
    fn choose_urgent(
        &self,
        backlog: &impl Backlog,
        limits: &Limits,
        gate: &mut impl Gate,
    ) -> Option<Choice> {
        let is_alone = self.attempts_under_way == 0 && self.failing_count() == 0;
        if limits.is_throttled || !is_alone && !limits.is_awaited {
            return None;
        }
        let event = self.newest_untried(backlog)?;
        (self.has_room_for(event) && gate.admit_urgent(event.position, is_alone))
            .then_some(Choice::OutOfTurn(event))
    }

    fn due_retry(
        &mut self,
        backlog: &impl Backlog,
        limits: &Limits,
        now: Micros,
    ) -> Option<Choice> {
        let retry = *self.waiting_retries.first().filter(|it| it.due_at <= now)?;
        let running = self.running_retries.len();
        let half_window = limits.pace.map_or(f64::INFINITY, |it| it.window / 2.0);
        let is_below_half = u32::try_from(running).is_ok_and(|it| f64::from(it) < half_window);
        let has_place = running < limits.concurrency.div_ceil(2)
            && (is_below_half || !self.has_untried(backlog));
        (has_place && self.rejected_retries.allow_attempt(now)).then_some(Choice::Retry(retry))
    }

    /// Chooses a due retry or an untried event. They take turns, so that neither starves with one place.
    fn choose(&mut self, backlog: &impl Backlog, limits: &Limits, now: Micros) -> Option<Choice> {
        let retry = self.due_retry(backlog, limits, now);
        // A probe takes the newest event, since those that follow the ones which hang may well hang too.
        let is_probe = limits.pace.is_some_and(|it| it.needs_probe);
        if retry.is_some() && !self.was_last_a_retry && !is_probe {
            return retry;
        }
        let is_throttled =
            limits.is_throttled && now < self.last_first_attempt_at + micros(THROTTLED_INTERVAL);
        if is_throttled || !self.rejected_first_attempts.allow_attempt(now) {
            return retry;
        }
        if let Some(oldest) = self.oldest_untried(backlog) {
            // A wanted event would wait for hours behind a backlog that is tried so slowly.
            let is_slowed = self.rejected_first_attempts.next_attempt_at().is_some();
            let newest = (is_slowed || is_probe)
                .then(|| self.newest_untried(backlog))
                .flatten();
            let newest = newest.filter(|it| !backlog.is_replay(it.position));
            let newest = newest.map(Choice::OutOfTurn);
            return newest.or_else(|| Some(self.choose_by_turns(backlog, limits, oldest)));
        }
        // Replays leave a quarter of the places free, so that a new event needn't wait for a slow response.
        let may_replay = self.attempts_under_way < limits.concurrency - limits.concurrency / 4;
        let replay = self.untried_replays.first_key_value();
        replay.filter(|_| may_replay).map(replay_choice).or(retry)
    }

    /// Chooses the untried event whose key has its turn. A broker gets the oldest, since it keeps their order.
    fn choose_by_turns(
        &mut self,
        backlog: &impl Backlog,
        limits: &Limits,
        oldest: Queued,
    ) -> Choice {
        let event = match limits.pace {
            Some(_) => self.turns.offer(backlog, oldest, &self.tried_ahead),
            None => oldest,
        };
        if event == oldest {
            Choice::Untried(event)
        } else {
            Choice::OutOfTurn(event)
        }
    }

    /// Chooses the due event with the fewest failures. The newest comes first, so that a run of bad events holds up
    /// nobody. After a 429 no event is suspect, and the oldest comes first.
    fn choose_probe(
        &mut self,
        backlog: &impl Backlog,
        is_rate_limit: bool,
        now: Micros,
    ) -> Option<Choice> {
        let untried = if !self.rejected_first_attempts.allow_attempt(now) {
            None
        } else if is_rate_limit {
            let oldest = self.oldest_untried(backlog).map(Choice::OutOfTurn);
            oldest.or_else(|| self.untried_replays.first_key_value().map(replay_choice))
        } else {
            let newest = self.newest_untried(backlog).map(Choice::OutOfTurn);
            newest.or_else(|| self.untried_replays.last_key_value().map(replay_choice))
        };
        if untried.is_some() || !self.rejected_retries.allow_attempt(now) {
            return untried;
        }
        let due = self
            .waiting_retries
            .iter()
            .take_while(|retry| retry.due_at <= now);
        let due = due.take(PROBE_CANDIDATES).copied();
        let retry = if is_rate_limit {
            due.min_by_key(|retry| (retry.failures, retry.position))
        } else {
            due.min_by_key(|retry| (retry.failures, Reverse(retry.position)))
        };
        retry.map(Choice::Retry)
    }

    /// Returns the oldest new event, and sets the replays in front of it aside.
    fn oldest_untried(&mut self, backlog: &impl Backlog) -> Option<Queued> {
        loop {
            let event = backlog.oldest_after(self.cursor)?;
            if !self.tried_ahead.contains(&event.position) {
                if !backlog.is_replay(event.position) {
                    return Some(event);
                }
                self.untried_replays.insert(event.position, event.bytes);
            }
            self.advance_cursor(event.position);
        }
    }

    fn newest_untried(&self, backlog: &impl Backlog) -> Option<Queued> {
        let mut event = backlog.newest_before(None)?;
        while self.tried_ahead.contains(&event.position) {
            event = backlog.newest_before(Some(event.position))?;
        }
        (Some(event.position) > self.cursor).then_some(event)
    }

    fn advance_cursor(&mut self, position: Position) {
        self.cursor = Some(position);
        while self
            .tried_ahead
            .first()
            .is_some_and(|first| *first <= position)
        {
            self.tried_ahead.pop_first();
        }
    }

    /// Marks the chosen event as under way.
    fn take(&mut self, choice: &Choice, now: Micros) {
        self.was_last_a_retry = matches!(choice, Choice::Retry(_));
        self.rejections(self.was_last_a_retry).last_attempt_at = now;
        self.turns.note_attempt(choice.event().position);
        match choice {
            Choice::Retry(retry) => {
                self.waiting_retries.remove(retry);
                self.running_retries.insert(retry.position, *retry);
            }
            Choice::Replay(event) => {
                self.untried_replays.remove(&event.position);
                self.last_first_attempt_at = now;
            }
            Choice::OutOfTurn(event) => {
                self.tried_ahead.insert(event.position);
                self.last_first_attempt_at = now;
            }
            Choice::Untried(event) => {
                self.advance_cursor(event.position);
                self.last_first_attempt_at = now;
            }
        }
    }
}
