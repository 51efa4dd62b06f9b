//! Appends a list of events in its order, and none after one that is refused.
//!
//! The list is written in *runs*: each is staged under one lock, and so shares a commit. The next begins only when
//! that commit is durable, since a commit can succeed after the one before it has failed.

use std::sync::Arc;

use futures::{FutureExt as _, future::BoxFuture};

use super::{
    engine::Engine,
    stage::{EncodedGroup, StageResult},
};
use crate::{AppendError, Appended};
use base::{Group, planted};

type Encoded = Result<EncodedGroup, AppendError>;
type Attempt<'a> = Result<(&'a EncodedGroup, StageResult), AppendError>;

impl Engine {
    pub(super) fn append_in_order(
        self: &Arc<Self>,
        groups: &[Group],
    ) -> BoxFuture<'static, Vec<Result<Appended, AppendError>>> {
        let encoded: Vec<_> = groups.iter().map(|it| self.encode(it, &[])).collect();
        let engine = Arc::clone(self);
        async move { engine.write_runs(&encoded).await }.boxed()
    }

    async fn write_runs(&self, groups: &[Encoded]) -> Vec<Result<Appended, AppendError>> {
        let (mut results, mut is_refused) = (Vec::with_capacity(groups.len()), false);
        while !is_refused && results.len() < groups.len() {
            for attempt in self.stage_run(groups.get(results.len()..).unwrap_or_default()) {
                let result = match attempt {
                    Ok((group, attempt)) => self.finish_append(group, attempt).await,
                    Err(error) => Err(error),
                };
                is_refused |= !matches!(result, Ok(_) | Err(AppendError::Conflict(_)));
                results.push(result);
            }
        }
        results
    }

    /// Returns an attempt for each group of the next run. A group that must wait for its turn is a run of its own.
    fn stage_run<'a>(&self, groups: &'a [Encoded]) -> Vec<Attempt<'a>> {
        let mut run = Vec::new();
        let state = &mut *self.state();
        for group in groups {
            let group = group.as_ref().map_err(Clone::clone);
            let attempt = group.and_then(|it| Ok((it, self.admit_locked(state, it, None)?)));
            let must_wait = matches!(
                attempt,
                Ok((_, StageResult::RetryAfter(_) | StageResult::NeedsTurn))
            );
            let is_last = must_wait || (attempt.is_err() && !planted!(StagesAfterRefusal));
            if !must_wait || run.is_empty() {
                run.push(attempt);
            }
            if is_last {
                break;
            }
        }
        run
    }
}
