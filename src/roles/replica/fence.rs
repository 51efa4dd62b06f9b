//! Logs once, at the start, that the API server lacks the admission policy for statuses. Everything works without
//! it, until a core that was replaced writes a status.

use std::time::Duration;

use kube::Client;
use tracing::{debug, warn};

use ops::kube::fence;

/// Interval at which the API server is asked again, until it answers, whether it has the admission policy for
/// statuses. This policy lets a core write only the statuses that it owns.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

pub(super) async fn warn_if_missing(client: Client) {
    loop {
        match fence::is_there(&client).await {
            Ok(true) => return,
            Ok(false) => {
                warn!("{}", fence::missing());
                return;
            }
            Err(failure) if matches!(failure.cause.code(), Some(401 | 403)) => {
                // The role is of an older release. `zen-fabric check` tells it with its user's rights.
                debug!(%failure, "it isn't known whether the admission policy is there");
                return;
            }
            Err(failure) => {
                debug!(%failure, "asks again for the admission policy");
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
        }
    }
}
