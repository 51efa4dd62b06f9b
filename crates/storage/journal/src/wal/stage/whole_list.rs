//! Appends all events of a list or none: they get their room together, and share one atomic batch (ADR 0105).

use std::sync::Arc;

use futures::{FutureExt as _, future::BoxFuture};

use super::{
    admit::{Obstacle, StageResult},
    encode::EncodedGroup,
};
use crate::{
    AppendError, Appended,
    wal::{engine::Engine, index::to_u64},
};
use base::{Group, IngestorUid, locks::FairGuard, planted};

impl Engine {
    pub(in crate::wal) fn append_whole_list(
        self: &Arc<Self>,
        groups: &[Group],
    ) -> BoxFuture<'static, Vec<Result<Appended, AppendError>>> {
        let encoded: Result<Vec<_>, _> = groups.iter().map(|it| self.encode(it, &[])).collect();
        let engine = Arc::clone(self);
        let appending = async move {
            let groups = encoded?;
            let attempts = engine.write_whole_list(&groups).await?;
            let mut results = Vec::with_capacity(groups.len());
            for (group, attempt) in groups.iter().zip(attempts) {
                results.push(engine.finish_append(group, attempt).await);
            }
            Ok::<_, AppendError>(results)
        };
        appending
            .map(|result| result.unwrap_or_else(|refusal| vec![Err(refusal)]))
            .boxed()
    }

    /// Returns an attempt for each group, once the new ones are durable.
    async fn write_whole_list(
        &self,
        groups: &[EncodedGroup],
    ) -> Result<Vec<StageResult>, AppendError> {
        let Some(uid) = groups.first().map(|it| &it.event.ingestor) else {
            return Ok(Vec::new());
        };
        let mut large_turn = None;
        let attempts = loop {
            match self.admit_whole_list(uid, groups, large_turn.as_ref())? {
                Ok(attempts) => break attempts,
                Err(Obstacle::Commit(commit)) => drop(commit.wait().await),
                Err(Obstacle::NoTurn) => large_turn = Some(self.wait_for_large_turn(uid).await),
            }
        };
        let staged = (attempts.iter()).find(|it| matches!(it, StageResult::Staged(..)));
        if let Some(StageResult::Staged(commit, _)) = staged {
            commit.wait().await?;
        }
        Ok(attempts)
    }

    fn admit_whole_list(
        &self,
        uid: &IngestorUid,
        groups: &[EncodedGroup],
        large_turn: Option<&FairGuard>,
    ) -> Result<Result<Vec<StageResult>, Obstacle>, AppendError> {
        let state = &mut *self.state();
        state.check_accepting()?;
        let (ingestor, mut len) = (state.index.intern_ingestor(uid), 0);
        for group in groups {
            match state.find_key(ingestor, &group.event) {
                // That commit may fail, and the event would then be missing from the list.
                Some(StageResult::RetryAfter(commit)) => return Ok(Err(Obstacle::Commit(commit))),
                Some(_) => {}
                None => {
                    state.check_specs(group)?;
                    len += group.stored_len();
                }
            }
        }
        if len > 0 {
            self.check_room(state, ingestor, to_u64(len))?;
            self.take_volume_room(state, ingestor, to_u64(len))?;
            if let Err(obstacle) = self.join_commit(state, ingestor, len, large_turn) {
                return Ok(Err(obstacle));
            }
            state.staged.events.bytes.reserve(len);
            state.staged.events.is_atomic = !planted!(WholeListCanBeTorn);
        }
        let stage = |group: &EncodedGroup| {
            let repeat = state.find_key(ingestor, &group.event);
            repeat.unwrap_or_else(|| self.stage_group(state, group, ingestor))
        };
        Ok(Ok(groups.iter().map(stage).collect()))
    }
}
