//! Leaves no payload on the volume of a stopping gateway that is safe elsewhere, since no erasure reaches it there.

use std::time::Duration;

use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::info;

use super::StoredJournals;
use journal::port::Log as _;

/// Longest time by which this delays a stop.
const MAX_WAIT: Duration = Duration::from_secs(10);

impl StoredJournals {
    /// It is to follow [`StoredJournals::hand_over`].
    pub(super) async fn clear_volume(&self, grace: Duration) {
        let Some(keeper) = self.keeper.get() else {
            return;
        };
        let late = CancellationToken::new();
        let clearing = async {
            let purging = late.run_until_cancelled(self.empty_local_journal());
            let (has_no_cache, is_purged) = tokio::join!(keeper.delete_caches(&late), purging);
            let is_empty = has_no_cache && is_purged == Some(true);
            is_empty
                && late
                    .run_until_cancelled(keeper.note_empty_volume())
                    .await
                    .is_some()
        };
        let timing = async {
            sleep(grace.min(MAX_WAIT)).await;
            late.cancel();
            std::future::pending().await
        };
        let is_empty = tokio::select! {
            biased;
            is_empty = clearing => is_empty,
            never = timing => never,
        };
        if !is_empty {
            info!(
                "the volume keeps payloads, so no erasure is complete until this gateway runs again"
            );
        }
    }

    /// Returns whether the local journal and its history have no payload any more.
    async fn empty_local_journal(&self) -> bool {
        let local = &self.neighbours.local;
        // A purge would copy them all, and erasures need this volume anyway.
        let stats = local.wal.stats();
        if stats.backlog > 0 || stats.letters > 0 {
            return false;
        }
        local.purge.purge_at_once().await;
        local.handle.history().is_none_or(|it| it.bytes() == 0)
    }
}
