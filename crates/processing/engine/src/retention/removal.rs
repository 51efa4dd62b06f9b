//! Deletes the expired Observations of one page of a sweep, several at once.

use std::{collections::BTreeSet, sync::Arc};

use futures::{StreamExt as _, stream::FuturesUnordered};

use super::{Sweeper, Swept, affects_all_writes, due::due, sharding_uid};
use base::Millis;
use ops::kube::failure::{Failure, Verb};
use resources::observations::Aging;

/// Maximum number of deletions at once. With an API server 30 ms away, that allows up to 500 a second.
const MAX_DELETIONS: usize = 16;

enum Removal {
    Removed,
    /// The Observation has to stay, is gone already, has changed since the list, or another core owns it.
    Skipped,
    Failed(Failure),
}

impl Sweeper {
    /// Deletes those of the `listed` Observations that are due, and returns their indexes.
    ///
    /// # Errors
    /// The API server takes no deletions at all. Those that are under way are still awaited and counted.
    pub(super) async fn remove_expired(
        &self,
        listed: &[Aging],
        now: Millis,
        swept: &mut Swept,
    ) -> Result<BTreeSet<usize>, Failure> {
        let mut waiting = listed.iter().enumerate();
        let mut under_way = FuturesUnordered::new();
        let (mut removed, mut general_failure) = (BTreeSet::new(), None);
        loop {
            while general_failure.is_none()
                && under_way.len() < self.deletions_at_once()
                && let Some((index, object)) = waiting.next()
            {
                under_way.push(async move { (index, self.remove_if_due(object, now).await) });
            }
            let Some((index, removal)) = under_way.next().await else {
                return general_failure.map_or(Ok(removed), Err);
            };
            match removal {
                Removal::Removed => {
                    self.metrics.expired.inc();
                    swept.removed += 1;
                    removed.insert(index);
                }
                Removal::Skipped => {}
                Removal::Failed(failure) if affects_all_writes(&failure) => {
                    general_failure = general_failure.or(Some(failure));
                }
                Removal::Failed(failure) => swept.note(failure),
            }
        }
    }

    /// Returns how many deletions may be under way. They leave half of the limiter's places to the writes of events.
    fn deletions_at_once(&self) -> usize {
        (self.limiter.width() / 2).clamp(1, MAX_DELETIONS)
    }

    async fn remove_if_due(&self, object: &Aging, now: Millis) -> Removal {
        if !self.will_be_ended(object) && self.is_cleared(object, due(object, now)).await {
            self.remove(object).await
        } else {
            Removal::Skipped
        }
    }

    /// Deletes an expired Observation once the limiter permits. Skips it if this core no longer owns its bucket.
    async fn remove(&self, object: &Aging) -> Removal {
        let meta = &object.metadata;
        let (Some(namespace), Some(name), Some(uid)) = (&meta.namespace, &meta.name, &meta.uid)
        else {
            return Removal::Skipped;
        };
        let permit = Arc::clone(&self.limiter).acquire().await;
        // The bucket may have got another owner while this waited.
        if !self.backlog.is_ours(&sharding_uid(object)) {
            return Removal::Skipped;
        }
        // A finding that was renewed since the list must stay.
        let version = meta.resource_version.as_deref();
        let observations = self.writer.observations();
        let delete = observations.delete_version(namespace, name, uid, version);
        let outcome = self.writer.call(Verb::Delete, delete).await;
        drop(permit);
        match outcome {
            Ok(()) => Removal::Removed,
            Err(failure) if matches!(failure.cause.code(), Some(404 | 409)) => Removal::Skipped,
            Err(failure) => Removal::Failed(failure),
        }
    }
}
