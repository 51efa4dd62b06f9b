//! Turns a dead letter into a cancelled one, so that it no longer asks for attention.

use std::sync::Arc;

use crate::{
    SubscriptionError,
    wal::{
        commit_result::CommitResult,
        engine::Engine,
        entry::{self, DeadLetterEntry},
        format::{EntryKind, EntryLocation},
        read::{ReadResult, read_entries},
        stage::{Effect, MovedEntry, State},
    },
};
use base::{
    Letter,
    letter_kind::{CANCELLED, LetterKind},
};

/// Compaction may move the entry while it is read, but hardly twice.
const MAX_READS: usize = 3;

const UNREADABLE: &str = "the dead letter can't be read from the volume";

pub(super) async fn cancel_letter(
    engine: &Engine,
    position: u64,
    remark: &str,
) -> Result<bool, SubscriptionError> {
    let Some((_, owner)) = engine.next_letters(position) else {
        return Ok(false);
    };
    // The new entry has the payload, and must not follow the one by which an erasure removes that.
    let _no_erasure = engine.erasure_lock_of(&owner).read_owned().await;
    for _ in 0..MAX_READS {
        let (source, location) = {
            let state = engine.state();
            let letters = state.index.dead_letters.get(&position);
            match letters.filter(|it| it.unreplayed_count() > 0) {
                None => return Ok(false),
                Some(it) if it.kind == LetterKind::Cancelled => return Ok(true),
                Some(it) => (state.entry_source(it.location), it.location),
            }
        };
        let budget = engine.sharing.reads().dead_letters;
        let _memory = budget.reserve(location.len).await;
        let read = read_entries(vec![source], engine.crc_seed).await.pop();
        let Some(ReadResult::Payload(_, payload)) = read else {
            continue;
        };
        let staged = {
            let state = &mut *engine.state();
            if state.is_closing {
                return Err(SubscriptionError::Closing);
            }
            // The new entry would follow the replay, and lack its mark.
            if state.has_pending_replay(position) {
                return Ok(false);
            }
            stage_cancelled(engine, state, (position, location), &payload, remark)
        };
        if let Some(commit) = staged {
            commit.wait().await?;
            return Ok(true);
        }
    }
    Err(SubscriptionError::Disk(UNREADABLE.to_owned()))
}

/// Stages an entry like compaction's copy, so that every release's recovery takes it in place of the old one. `None`:
/// that has moved, or can't be decoded.
fn stage_cancelled(
    engine: &Engine,
    state: &mut State,
    (position, from): (u64, EntryLocation),
    payload: &[u8],
    remark: &str,
) -> Option<Arc<CommitResult>> {
    let indexed = state.index.dead_letters.get(&position);
    let indexed = indexed.filter(|it| it.location == from)?;
    let stored = entry::read_dead_letters(payload)?.into_replacement();
    // Its week begins now, so that a mistake can be undone. But it doesn't outlast an age that the user has set.
    let (age, week) = (engine.options.letter_age, engine.options.handled_letter_age);
    let waited = engine.clock.now().since(stored.failed_at);
    let failed_at = stored.failed_at.plus(waited.min(age.saturating_sub(week)));
    let cancelled = stored.letters.into_iter().map(|(letter, _)| {
        let Letter {
            index,
            reason,
            message,
        } = letter;
        let letter = Letter {
            index,
            reason: CANCELLED.into(),
            message: format!("{remark}. It had been given up as {reason}: {message}"),
        };
        (letter, indexed.replay_marks.contains(&(index, true)))
    });
    let replacement = DeadLetterEntry {
        failed_at,
        letters: cancelled.collect(),
        ..stored
    };
    let mut encoded = Vec::with_capacity(payload.len());
    entry::put_dead_letters(&mut encoded, &replacement);
    let kind = MovedEntry::CancelledLetters {
        position,
        failed_at,
    };
    let effect = Effect::Moved { from, kind };
    Some(engine.stage_control(state, EntryKind::DeadLetters, position, &encoded, effect))
}
