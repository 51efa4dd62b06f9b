//! Has one core delete the `EventSession`s whose time is over. Gateways refuse them anyway, so this only frees etcd.

use std::{sync::Arc, time::Duration};

use tracing::{debug, warn};

use crate::Context;
use admin::sessions;
use base::Bucket;
use ops::kube::failure::Verb;

/// Its owner deletes the sessions. Two cores that do so during a takeover do no harm.
const BUCKET: Bucket = Bucket(0);

/// A tenth of the time for which a session is kept.
const SWEEP_EVERY: Duration = Duration::from_mins(1);

/// Pause in a cluster that isn't opened to teams, where each attempt is a refused request in the audit log.
const PAUSE_WITHOUT_TEAMS: Duration = Duration::from_mins(10);

/// Runs until the core stops.
pub async fn manage(context: Arc<Context>) {
    let sweeping = context.draining.run_until_cancelled(async {
        let mut pause = SWEEP_EVERY;
        while !context.stop.is_cancelled() {
            tokio::time::sleep(pause).await;
            pause = sweep(&context).await;
        }
    });
    context.stop.run_until_cancelled(sweeping).await;
}

/// Deletes old sessions if that is this core's job, and returns the pause until the next time.
async fn sweep(context: &Context) -> Duration {
    if context.ownership.owner(BUCKET).is_none() || !context.ownership.may_write() {
        return SWEEP_EVERY;
    }
    let Err(failure) = sessions::delete_old(&context.client, context.clock.now()).await else {
        return SWEEP_EVERY;
    };
    if failure.verb == Verb::List && matches!(failure.cause.code(), Some(403 | 404)) {
        debug!(%failure, "the cluster isn't opened to teams");
        return PAUSE_WITHOUT_TEAMS;
    }
    warn!(%failure, "expired EventSessions can't be deleted; it is tried again");
    SWEEP_EVERY
}
