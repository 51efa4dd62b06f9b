//! Empties the local journal into the stored one, so that no scale-down strands the events of a store's outage.
//!
//! Ordered queues stay, since a move would put their events behind newer ones. So do those of publishers, whose
//! subscribers may be ordered.

use std::{sync::Arc, time::Duration};

use futures::future::join_all;
use tokio::{
    sync::Mutex,
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::{
    GatewayJournal, Recovery,
    batch::{self, Batch, SourceJournal, SourceQueue},
};
use base::{condition::Condition, planted};
use journal::port::{Endpoints as _, Log as _};

/// Time for which the store must have worked, so that events don't move into one that is about to fail again.
const SETTLED_AFTER: Duration = Duration::from_secs(10);

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Pause after a failed move. If the local disk fails, each attempt may repeat a batch.
const REST: Duration = Duration::from_mins(1);

/// Longest delay of a stop. Open requests get 2 s of it.
const MAX_DELAY_OF_STOP: Duration = Duration::from_secs(8);

#[derive(Default)]
pub(crate) struct Turns {
    round: Mutex<()>,
    /// Held while a batch moves, which bounds memory. Queues get it in turns.
    batch: Mutex<()>,
    /// Cancelled when no sender needs room any more, and open requests can't be awaited.
    stopping: CancellationToken,
}

impl Recovery {
    /// Lets the local history show what becomes of moved events in the gateway's `own` journal, which has just opened.
    pub fn follow_local_moves(&self, own: &GatewayJournal) {
        if let Some((local, own)) = self
            .settings
            .local
            .history
            .as_ref()
            .zip(own.history.as_ref())
        {
            local.follow_moves_to(own);
        }
    }

    /// Moves what can move, after the gateway has answered its last request.
    pub async fn empty_local_journal_at_stop(&self) {
        self.local_moves.stopping.cancel();
        match timeout(MAX_DELAY_OF_STOP, self.move_local_events()).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => warn!(%error, "events stay in the local journal"),
            Err(_) => {
                warn!("events stay in the local journal: the stop leaves no time to move them all");
            }
        }
    }

    pub(crate) async fn keep_local_journal_empty(&self) -> ! {
        let (clock, leaving) = (&self.settings.clock, &self.settings.leaving);
        let mut failed_at = clock.instant();
        loop {
            sleep(POLL_INTERVAL).await;
            if self.gateway.own_journal().is_none() {
                failed_at = clock.instant();
            } else if (clock.instant() >= failed_at + SETTLED_AFTER || leaving.is_cancelled())
                && let Err(error) = self.move_local_events().await
            {
                warn!(%error, "can't move events from the local journal into the store; trying again in a minute");
                sleep(REST).await;
            }
        }
    }

    async fn move_local_events(&self) -> Result<(), batch::Error> {
        if self.settings.leaving.is_cancelled() && planted!(StopLeavesLocalEvents) {
            return Ok(());
        }
        let _round = self.local_moves.round.lock().await;
        let local = &self.settings.local.wal;
        let own = self.gateway.own_journal();
        let Some(own) = own.filter(|_| local.stats().backlog > 0) else {
            return Ok(());
        };
        let journal = SourceJournal::new(String::new(), Arc::clone(local), Condition::default());
        // The stored journal may have opened a moment ago, and not have read the Destination yet.
        let is_shared = |id: &_| own.is_shared(id) || self.settings.local.is_shared(id);
        let may_move = |id: &_| {
            let both = journal.queue(id).zip(own.target(id));
            both.is_some_and(|(from, to)| {
                let is_ordered =
                    (from.is_ordered() || to.is_ordered()) && !planted!(MovesOrderedQueues);
                from.is_same(&to) && !is_ordered && !is_shared(id)
            })
        };
        // A new event here shows that the store stalls for its owner in the ring, perhaps before this gateway notices.
        // A move would then be given up after its append, and leave a third copy.
        let is_settled = |id: &_| {
            let newest = local.tally(id).last_accepted_at;
            self.settings.leaving.is_cancelled()
                || newest.is_none_or(|at| self.settings.clock.now().since(at) >= SETTLED_AFTER)
        };
        let waiting = journal
            .backlogs()
            .filter(|(id, count)| *count > 0 && is_settled(id));
        let moves = waiting.filter(|(id, _)| may_move(id)).map(|(id, _)| {
            let journal = Arc::clone(&journal);
            self.move_local_queue(SourceQueue::new(journal, id), &own)
        });
        // The queues are paused meanwhile, so they must not wait for a store that has failed.
        let store_fails = async {
            while self.gateway.own_journal().is_some() {
                sleep(POLL_INTERVAL).await;
            }
        };
        tokio::select! {
            biased;
            results = join_all(moves) => results.into_iter().collect(),
            () = store_fails => Ok(()),
        }
    }

    async fn move_local_queue(
        &self,
        queue: SourceQueue,
        own: &GatewayJournal,
    ) -> Result<(), batch::Error> {
        let (turns, sources) = (&self.local_moves, std::slice::from_ref(&queue));
        let next_batch = || {
            let has_room =
                turns.stopping.is_cancelled() || batch::has_share_left(&own.wal, &queue.id);
            let batch =
                Batch::next(sources, own, &queue.id, &self.settings.journal).filter(|_| has_room);
            batch.filter(|it| !it.is_empty())
        };
        let Some(history) = next_batch().and(self.settings.local.history.as_ref()) else {
            return Ok(());
        };
        let requests = history.queue_requests();
        let Some(_paused) = requests.pause(&queue.id, turns.stopping.clone()).await else {
            return Ok(());
        };
        let mut moved = 0;
        loop {
            let _turn = turns.batch.lock().await;
            let Some(batch) = next_batch() else {
                info!(queue = %queue.id, moved, "moved events from the local journal into the store");
                return Ok(());
            };
            self.follow_local_moves(own);
            let count = batch
                .move_to(&own.wal, &queue.id, None, |_| {})
                .await?
                .events;
            self.moved.with_label_values(&["local"]).inc_by(count);
            moved += count;
        }
    }
}
