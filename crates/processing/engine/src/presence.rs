//! Ends and reopens findings by the evidence about them, and counts the open ones (ADR 0103).
//!
//! ```text
//!  reports ──decide──▶ surveys ──┐
//!  Observations ──▶ findings ────┼─▶ ledger ──▶ corrections ──▶ writer
//!  workloads ──▶ answers ────────┘      └─────▶ board: the gauges, and the status
//! ```
//!
//! An Ingestor's owner runs one task for it. The task compares whole sets, so the order of events doesn't matter. It
//! notes on one finding of each workload that it has seen that, so a takeover loses nothing.

mod board;
mod counts;
mod full_watch;
mod key;
mod ledger;
mod missing;
mod reports;
mod stored;
mod task;
mod workload;
mod workloads;

use std::{collections::HashMap, sync::Arc, time::Duration};

pub(crate) use self::board::Board;
use crate::{shared::Shared, standby::decision_spec_text};
use base::Bucket;
use controllers::{Context, Ownership as _, loops::ControlLoops};

/// How often this core looks for Ingestors with findings that it has gained or lost.
const RESYNC_EVERY: Duration = Duration::from_secs(2);

/// Runs the tasks of this core's Ingestors until it stops. A new generation of an Ingestor restarts its task.
pub(crate) async fn manage(shared: Arc<Shared>, context: Arc<Context>) {
    context.load_core_account().await;
    let mut loops = ControlLoops::new("engine: presence", context.tasks.clone(), &context.stop);
    while !context.draining.is_cancelled() && !context.stop.is_cancelled() {
        let owned = shared.owned();
        let mut ingestors = shared.ingestors.all();
        ingestors.retain(|(uid, it)| {
            it.spec.enabled
                && it.spec.dedup.until_absent_for.is_some()
                && owned.contains(&Bucket::of(uid))
        });
        let wanted = ingestors
            .iter()
            .map(|(uid, it)| (uid.clone(), it.metadata.generation));
        let now = shared.clock.instant();
        let missing: HashMap<_, _> = loops.reconcile(wanted.collect(), now);
        for (uid, ingestor) in ingestors
            .into_iter()
            .filter(|(uid, _)| missing.contains_key(uid))
        {
            let Some(spec_text) = decision_spec_text(&shared, &ingestor) else {
                continue;
            };
            let (shared, context) = (Arc::clone(&shared), Arc::clone(&context));
            loops.start(
                uid.clone(),
                ingestor.metadata.generation,
                now,
                |stop, _| async move {
                    let running = task::run(&shared, &context, (&uid, &ingestor), &spec_text);
                    stop.run_until_cancelled(Box::pin(running)).await;
                },
            );
        }
        tokio::select! {
            () = context.draining.cancelled() => {}
            () = context.stop.cancelled() => {}
            () = tokio::time::sleep(RESYNC_EVERY) => {}
        }
    }
}
