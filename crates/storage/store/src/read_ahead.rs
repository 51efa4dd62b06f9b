//! Downloads a journal's commits while its holder's silence is still being counted.
//!
//! Up to 500 small reads are most of a restore. A commit never changes, so an early copy is as good as a late one.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::{StreamExt as _, stream};
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use crate::{
    context::{Context, PARALLEL_REQUESTS},
    format::DataFolder,
    head::Head,
};

/// Time before a permit becomes usable from which commits are read. A living holder has revoked it by then.
pub(crate) const READ_AHEAD_BY: Duration = Duration::from_millis(2_500);

/// Time after that for which they are kept for a restore.
const KEEP_FOR: Duration = Duration::from_secs(5);

/// Limit for each journal. The restore downloads the rest.
const MAX_BYTES: u64 = 16 << 20;

/// Encrypted commits, by the id of their journal and then by their name.
#[derive(Default)]
pub(crate) struct ReadAhead(Mutex<BTreeMap<String, BTreeMap<String, Bytes>>>);

impl ReadAhead {
    pub(crate) fn take(&self, name: &str) -> Option<Bytes> {
        self.0.lock().values_mut().find_map(|it| it.remove(name))
    }
}

impl Context {
    pub(crate) fn start_read_ahead(self: &Arc<Self>, head: Head) {
        let mut journals = self.read_ahead.0.lock();
        if journals.contains_key(&head.id) {
            return;
        }
        journals.insert(head.id.clone(), BTreeMap::new());
        drop(journals);
        let context = Arc::clone(self);
        self.tasks
            .spawn_until_stopped("store read-ahead", async move {
                timeout(READ_AHEAD_BY, context.read_commits(&head))
                    .await
                    .ok();
                sleep(KEEP_FOR).await;
                context.read_ahead.0.lock().remove(&head.id);
            });
    }

    async fn read_commits(&self, head: &Head) {
        let Some(checkpoint) = &head.checkpoint else {
            return;
        };
        let data = DataFolder::of(&head.id);
        let listed = self.client.list(data.name()).await;
        let mut room = MAX_BYTES;
        let mut reads = Vec::new();
        for (number, bytes) in data.commit_sizes(checkpoint.epoch, &listed) {
            let Some(left) = room.checked_sub(bytes) else {
                break;
            };
            room = left;
            reads.push(self.read_commit(&head.id, data.commit(checkpoint.epoch, number), bytes));
        }
        stream::iter(reads)
            .buffer_unordered(PARALLEL_REQUESTS)
            .count()
            .await;
    }

    async fn read_commit(&self, journal_id: &str, name: String, bytes: u64) {
        if let Some(object) = self.client.get(&name, bytes).await
            && let Some(commits) = self.read_ahead.0.lock().get_mut(journal_id)
        {
            commits.insert(name, object.bytes);
        }
    }
}
