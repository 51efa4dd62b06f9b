//! Divides each group commit among the namespaces, so that the bytes of one don't make the others wait for long.
//!
//! A commit to object storage takes the time of its upload, and everybody waits for the running one and then for their
//! own. So a commit has a limited share for each namespace, and of two commits in a row only one has a large write.

use std::sync::Arc;

use crate::wal::{commit_result::CommitResult, engine::Engine, index::FastMap, stage::State};
use base::{IngestorUid, locks::FairGuard, planted};

/// Bytes of one namespace from which a commit takes no more of it. They take 0.17 s at 25 MB a second, and allow 80 MiB
/// a second at the store's default interval. A single write of more is *large*, and is outside all shares.
pub const COMMIT_SHARE_BYTES: usize = 4 * 1_024 * 1_024;

/// A full commit still takes so small a part of its limit from each namespace: by default 64 KiB.
const RESERVE_DIVISOR: usize = 256;

pub(in crate::wal) fn is_large(bytes: usize) -> bool {
    bytes > COMMIT_SHARE_BYTES && !planted!(LargeWritesTakeNoTurns)
}

/// The bytes of events and dead letters that the next commit has, without a large write.
#[derive(Debug, Default)]
pub(in crate::wal) struct CommitShares {
    /// `None` stands for the Ingestors whose namespace the journal doesn't know.
    by_namespace: FastMap<Option<Arc<str>>, usize>,
    total: usize,
    /// Completes when these shares are dropped, and those of the following commit begin.
    renewal: Option<Arc<CommitResult>>,
}

impl CommitShares {
    fn has_room(&self, namespace: Option<&Arc<str>>, bytes: usize, max_total: usize) -> bool {
        let own = self
            .by_namespace
            .get(&namespace.cloned())
            .copied()
            .unwrap_or(0);
        let fits = self.total == 0 || self.total + bytes <= max_total;
        let is_within_share = own < COMMIT_SHARE_BYTES;
        is_within_share && (fits || own + bytes <= max_total / RESERVE_DIVISOR)
    }
}

impl Drop for CommitShares {
    fn drop(&mut self) {
        if let Some(renewal) = &self.renewal {
            renewal.complete(Ok(()));
        }
    }
}

impl Engine {
    /// Counts `bytes` of an Ingestor or queue against the next commit. The error completes when it is time to try again.
    pub(in crate::wal) fn take_share(
        &self,
        state: &mut State,
        ingestor: u32,
        bytes: usize,
    ) -> Result<(), Arc<CommitResult>> {
        let namespace = state.index.tenants.shared_name_of(ingestor);
        let shares = &mut state.staged.shares;
        if !shares.has_room(namespace.as_ref(), bytes, self.options.max_staged_bytes())
            && !planted!(BurstsFillCommits)
        {
            return Err(Arc::clone(shares.renewal.get_or_insert_default()));
        }
        *shares.by_namespace.entry(namespace).or_default() += bytes;
        shares.total += bytes;
        Ok(())
    }

    /// Waits until the namespace of an Ingestor or queue may make a large write. Namespaces get that turn round-robin,
    /// and must keep it until the write is durable.
    pub(in crate::wal) async fn wait_for_large_turn(&self, ingestor: &IngestorUid) -> FairGuard {
        let namespace = {
            let index = &self.state().index;
            let known = index.ingestor_id(ingestor);
            known.and_then(|id| index.tenants.shared_name_of(id))
        };
        let namespace = namespace.as_deref().unwrap_or_default();
        let turn = self.large_turn.lock(namespace).await;
        // What is staged has waited for the last large write, and must not wait for this one too.
        let staged_commit = {
            let state = self.state();
            let commit = &state.staged.control_result;
            state.has_due_entries().then(|| Arc::clone(commit))
        };
        if let Some(commit) = staged_commit {
            commit.wait().await.ok();
        }
        turn
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1_024 * 1_024;

    fn shares_with(held: &[(&str, usize)]) -> CommitShares {
        let mut shares = CommitShares::default();
        for (namespace, bytes) in held {
            shares
                .by_namespace
                .insert(Some((*namespace).into()), *bytes);
            shares.total += bytes;
        }
        shares
    }

    #[test]
    fn a_namespace_gets_its_share_and_a_full_commit_takes_only_small_writes() {
        let has_room = |held, namespace: &str, bytes| {
            shares_with(held).has_room(Some(&namespace.into()), bytes, 16 * MIB)
        };
        assert!(has_room(&[("shop", 3 * MIB)], "shop", 2 * MIB));
        assert!(!has_room(&[("shop", 4 * MIB)], "shop", 1));
        assert!(has_room(&[("shop", 4 * MIB)], "bank", 4 * MIB));
        let full = [
            ("a", 5 * MIB),
            ("b", 5 * MIB),
            ("c", 3 * MIB),
            ("d", 3 * MIB),
        ];
        assert!(has_room(&full, "bank", 64 * 1_024));
        assert!(!has_room(&full, "bank", MIB));
        assert!(!has_room(&full, "d", 1));
    }
}
