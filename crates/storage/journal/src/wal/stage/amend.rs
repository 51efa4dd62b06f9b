//! Replaces waiting events by versions with other headers (ADR 0059).
//!
//! An amendment is written like compaction's copy, which every release's recovery takes in place of the record with its
//! position. Behind an outcome it would bring the event back, so the two exclude each other as two outcomes do. It is
//! in the batch of events, and so never takes a segment's reserve.

use std::sync::Arc;

use super::{Effect, State, shares::is_large};
use crate::{
    AppendError,
    wal::{
        commit_result::CommitResult,
        engine::Engine,
        entry,
        format::{EntryKind, EntryLocation},
        index::to_u64,
    },
};
use base::{Event, Position, planted};

/// Names can be larger than their events. Beyond so many shares they could leave teams no room to catch up.
const MAX_SHARES: u64 = 2;

#[derive(Clone, Copy, Debug)]
pub(in crate::wal) struct Amendment {
    queue: u32,
    pub(super) position: u64,
    from: EntryLocation,
    saved_bytes: u32,
}

enum Staging {
    EventIsGone,
    Staged(Arc<CommitResult>),
    RetryAfter(Arc<CommitResult>),
}

impl Engine {
    pub(in crate::wal) async fn amend(
        &self,
        position: Position,
        event: &Event,
    ) -> Result<(), AppendError> {
        let size = entry::event_size(event);
        let _large_turn = if is_large(size) {
            Some(self.wait_for_large_turn(&event.ingestor).await)
        } else {
            None
        };
        let body = self.stored_body(event);
        let payload = entry::encode_event(event, &body);
        loop {
            match self.stage_amendment(position.0, event, (&payload, body.saved_bytes))? {
                Staging::EventIsGone => return Ok(()),
                Staging::Staged(commit) => {
                    drop(payload);
                    return Ok(commit.wait().await?);
                }
                Staging::RetryAfter(commit) => drop(commit.wait().await),
            }
        }
    }

    fn stage_amendment(
        &self,
        position: u64,
        event: &Event,
        (payload, saved_bytes): (&[u8], u32),
    ) -> Result<Staging, AppendError> {
        let state = &mut *self.state();
        let queue = state.index.ingestor_id(&event.ingestor);
        let queued = queue.and_then(|id| state.index.queued_event(id, position));
        let Some((queue, queued)) = queue.zip(queued) else {
            return Ok(Staging::EventIsGone);
        };
        let excludes_outcomes = !planted!(AmendmentIgnoresOutcomes);
        if let Some(commit) = state.pending_outcomes.get(&position).cloned()
            && excludes_outcomes
        {
            self.end_deferral(state);
            return Ok(Staging::RetryAfter(commit));
        }
        state.check_accepting()?;
        let shares = if planted!(AmendmentNeedsShare) {
            1
        } else {
            MAX_SHARES
        };
        let grows = to_u64(payload.len()) > u64::from(queued.location.len);
        if grows && state.share_bytes(queue) > shares * self.options.share_bytes {
            return Err(AppendError::ShareFull);
        }
        if state.disk_bytes() > self.options.total_bytes {
            return Err(AppendError::Full);
        }
        self.take_reserved_room(state, to_u64(payload.len()))?;
        if !is_large(payload.len())
            && let Err(renewal) = self.take_share(state, queue, payload.len())
        {
            return Ok(Staging::RetryAfter(renewal));
        }

        let effect = Effect::Amended(Amendment {
            queue,
            position,
            from: queued.location,
            saved_bytes,
        });
        let events = &mut state.staged.events;
        events.push(self, EntryKind::CopiedEvent, position, payload, effect);
        let commit = Arc::clone(&state.staged.events_result);
        if excludes_outcomes {
            state.pending_outcomes.insert(position, Arc::clone(&commit));
        }
        self.wake_committer(state);
        Ok(Staging::Staged(commit))
    }
}

impl State {
    pub(in crate::wal) fn apply_amendment(&mut self, amendment: Amendment, to: EntryLocation) {
        let Amendment {
            queue,
            position,
            from,
            saved_bytes,
        } = amendment;
        self.pending_outcomes.remove(&position);
        // Compaction may have moved the event since, in this commit or the one before.
        let current = self.index.queued_event(queue, position);
        let current = current.filter(|_| !planted!(AmendmentNeedsOldLocation));
        let from = current.map_or(from, |it| it.location);
        self.index.move_record(queue, position, from, to);
        self.index.set_saved_bytes(queue, position, saved_bytes);
    }
}
