//! Chooses the event that is sent next: a new one, a retry, or else one that was replayed or resent.

use std::{cmp::Reverse, time::Duration};

use super::{
    Attempt, Backlog, INTERRUPTED, Limits, Micros, Pause, Queued, Retry, Schedule,
    THROTTLED_INTERVAL, micros,
};
use base::Position;

/// Bytes of events that one queue has under way. A larger event goes alone.
const MAX_BYTES_UNDER_WAY: u64 = 16 * 1_024 * 1_024;

/// Number of due events among which a paused queue looks for the one with the fewest failures.
const PROBE_CANDIDATES: usize = 1_024;

enum Choice {
    Untried(Queued),
    Replay(Queued),
    Retry(Retry),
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
        now: Duration,
    ) -> Option<Attempt> {
        let now = micros(now);
        if self.attempts_under_way >= limits.concurrency {
            return None;
        }
        let choice = match self.pause {
            Some(pause) if self.is_probing || now < pause.until => return None,
            _ if let Some(retry) = self.oldest_interrupted() => Choice::Retry(retry),
            Some(pause) => self.choose_probe(backlog, pause, now)?,
            None => self.choose(backlog, limits, now)?,
        };
        let event = match choice {
            Choice::Untried(event) | Choice::Replay(event) => event,
            Choice::Retry(Retry {
                position, bytes, ..
            }) => Queued { position, bytes },
        };
        let bytes = self.bytes_under_way + u64::from(event.bytes);
        if self.attempts_under_way > 0 && bytes > MAX_BYTES_UNDER_WAY {
            return None;
        }
        self.take(&choice, now);
        self.attempts_under_way += 1;
        self.bytes_under_way = bytes;
        let is_probe = self.pause.is_some();
        self.is_probing |= is_probe;
        Some(Attempt {
            event,
            journal_position: event.position,
            began_at: now,
            is_probe,
            is_untried_replay: matches!(choice, Choice::Replay(_)),
        })
    }

    /// Takes back the replays among attempts that haven't made their request yet, so that new events can pass them.
    pub fn take_back_replays(&mut self, attempts: &mut Vec<Attempt>) {
        for attempt in attempts.extract_if(.., |it| it.is_untried_replay) {
            self.free_place(&attempt);
            // Its turn stays with the first attempts, or due retries would take every one.
            (self.was_last_a_retry, self.last_first_attempt_at) = (true, 0);
            let Queued { position, bytes } = attempt.event;
            self.untried_replays.insert(position, bytes);
        }
    }

    /// Returns whether a new event waits for its first attempt.
    pub fn has_untried(&mut self, backlog: &impl Backlog) -> bool {
        self.oldest_untried(backlog).is_some()
    }

    fn oldest_interrupted(&self) -> Option<Retry> {
        let first = self.waiting_retries.first().copied();
        first.filter(|retry| retry.due_at == INTERRUPTED)
    }

    /// Chooses a due retry or the oldest untried event. They take turns, so that neither starves with one place.
    fn choose(&mut self, backlog: &impl Backlog, limits: &Limits, now: Micros) -> Option<Choice> {
        let has_place = self.running_retries.len() < limits.concurrency.div_ceil(2);
        let retry = self.waiting_retries.first().copied();
        let retry = retry
            .filter(|retry| has_place && retry.due_at <= now)
            .map(Choice::Retry);
        if retry.is_some() && !self.was_last_a_retry {
            return retry;
        }
        if limits.is_throttled && now < self.last_first_attempt_at + micros(THROTTLED_INTERVAL) {
            return retry;
        }
        if let Some(event) = self.oldest_untried(backlog) {
            return Some(Choice::Untried(event));
        }
        // Replays leave a quarter of the places free, so that a new event needn't wait for a slow response.
        let may_replay = self.attempts_under_way < limits.concurrency - limits.concurrency / 4;
        let replay = self.untried_replays.first_key_value();
        replay.filter(|_| may_replay).map(replay_choice).or(retry)
    }

    /// Chooses the due event with the fewest failures. The newest comes first, so that a run of bad events holds up
    /// nobody. After a 429 no event is suspect, and the oldest comes first.
    fn choose_probe(
        &mut self,
        backlog: &impl Backlog,
        pause: Pause,
        now: Micros,
    ) -> Option<Choice> {
        let untried = if pause.is_rate_limit {
            self.oldest_untried(backlog)
        } else {
            self.newest_untried(backlog)
        };
        if let Some(event) = untried {
            return Some(Choice::Untried(event));
        }
        let replay = if pause.is_rate_limit {
            self.untried_replays.first_key_value()
        } else {
            self.untried_replays.last_key_value()
        };
        if let Some(replay) = replay {
            return Some(replay_choice(replay));
        }
        let due = self
            .waiting_retries
            .iter()
            .take_while(|retry| retry.due_at <= now);
        let due = due.take(PROBE_CANDIDATES).copied();
        let retry = if pause.is_rate_limit {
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
        match choice {
            Choice::Retry(retry) => {
                self.waiting_retries.remove(retry);
                self.running_retries.insert(retry.position, *retry);
            }
            Choice::Replay(event) => {
                self.untried_replays.remove(&event.position);
                self.last_first_attempt_at = now;
            }
            Choice::Untried(event) if self.pause.is_some() => {
                self.tried_ahead.insert(event.position);
            }
            Choice::Untried(event) => {
                self.advance_cursor(event.position);
                self.last_first_attempt_at = now;
            }
        }
    }
}
