//! Logs why a watch is interrupted, in words that help to fix the cause, and no more often than needed.

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "the client adds errors with every version; those without a code of the server are told as they are"
)]

use std::time::{Duration, Instant};

use base::backoff::doubled;
use kube::runtime::watcher;
use parking_lot::Mutex;
use tracing::warn;

/// The command that installs all CRDs.
pub const INSTALL: &str = "zen-fabric crd | kubectl apply --server-side -f -";

/// Time after which the same failure is logged again. It doubles each time.
const LOG_AGAIN_AFTER: Duration = Duration::from_mins(1);

const MAX_LOG_INTERVAL: Duration = Duration::from_mins(15);

/// Time without a failure after which a watch counts as recovered. The pauses between two attempts are shorter, so
/// that a watch doesn't count as recovered only because it waits for its next attempt.
const RECOVERED_AFTER: Duration = Duration::from_secs(30);

/// Pause before a watch asks again for a kind whose CRD is missing. Whoever installs the CRD can wait that long.
pub const MISSING_WAIT: Duration = Duration::from_secs(4);

/// The last logged failure of something that is tried again and again, such as a watch.
#[derive(Clone, Debug)]
struct LoggedFailure<K> {
    kind: K,
    logged_at: Instant,
    failed_at: Instant,
    log_interval: Duration,
}

/// Throttles the logging of a repeated failure. `K` distinguishes failures. For a watch, it is the HTTP status of the
/// API server's answer, or `None` if there was no answer.
#[derive(Clone, Debug)]
pub struct LogThrottle<K = Option<u16>>(Option<LoggedFailure<K>>);

impl<K> Default for LogThrottle<K> {
    fn default() -> Self {
        Self(None)
    }
}

impl LogThrottle {
    /// Logs why the watch of `resource` is interrupted, unless that was logged a short while ago. Returns an extra
    /// delay on top of the usual backoff, which is zero unless the CRD is missing (404).
    pub fn log_interruption(
        &mut self,
        resource: &str,
        error: &watcher::Error,
        now: Instant,
    ) -> Duration {
        let code = code(error);
        if self.should_log(code, now) && !log_if_actionable(resource, code, now) {
            warn!(
                error = error as &dyn std::error::Error,
                "watch of {resource} interrupted; it is tried again"
            );
        }
        if code == Some(404) {
            MISSING_WAIT
        } else {
            Duration::ZERO
        }
    }
}

impl<K: PartialEq> LogThrottle<K> {
    /// Records a failure, and returns whether to log it. A failure is logged if its kind is new, or if there was none
    /// for `RECOVERED_AFTER`. A failure that keeps repeating is logged at doubling intervals.
    pub fn should_log(&mut self, kind: K, now: Instant) -> bool {
        let elapsed = |then| now.saturating_duration_since(then);
        if let Some(last) = &mut self.0
            && last.kind == kind
            && elapsed(std::mem::replace(&mut last.failed_at, now)) < RECOVERED_AFTER
        {
            let is_due = elapsed(last.logged_at) >= last.log_interval;
            if is_due {
                last.logged_at = now;
                last.log_interval = doubled(last.log_interval, 1, MAX_LOG_INTERVAL);
            }
            return is_due;
        }
        self.0 = Some(LoggedFailure {
            kind,
            logged_at: now,
            failed_at: now,
            log_interval: LOG_AGAIN_AFTER,
        });
        true
    }
}

/// Logs advice for a watch that failed with a status that an operator must fix (401, 403 or 404), and returns whether
/// it was such a status. A 401 is throttled across all watches of the process, because they share their credentials.
pub fn log_if_actionable(resource: &str, code: Option<u16>, now: Instant) -> bool {
    static CREDENTIALS: Mutex<LogThrottle<()>> = Mutex::new(LogThrottle(None));
    let Some(explanation) = explained(resource, code) else {
        return false;
    };
    let mut throttle = CREDENTIALS.lock();
    if code != Some(401) || throttle.should_log((), now) {
        warn!("{explanation}");
    }
    true
}

/// Returns the HTTP status of the API server's answer, or `None` if it didn't answer.
#[must_use]
pub fn code(error: &watcher::Error) -> Option<u16> {
    match error {
        watcher::Error::InitialListFailed(error)
        | watcher::Error::WatchStartFailed(error)
        | watcher::Error::WatchFailed(error) => match error {
            kube::Error::Api(status) => Some(status.code),
            _ => None,
        },
        watcher::Error::WatchError(status) => Some(status.code),
        watcher::Error::NoResourceVersion => None,
    }
}

/// Returns advice for the operator on a watch that failed with the HTTP status `code`. `None`: there is nothing to fix.
#[must_use]
pub fn explained(resource: &str, code: Option<u16>) -> Option<String> {
    match code? {
        401 => Some(
            "the API server doesn't accept this process's credentials (401). A Pod's token ends with its Pod and with its service account: if one of them was deleted, restart the Pod. With a kubeconfig, log in to the cluster again"
                .to_owned(),
        ),
        403 => Some(format!(
            "this process may not watch {resource} (403): its service account lacks the rights of deploy/rbac/, which the Helm chart grants, too"
        )),
        404 => Some(format!(
            "the definition of {resource} is not installed in this cluster (404). Install it, and this process continues: {INSTALL}"
        )),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::time::{Clock as _, SystemClock};

    #[test]
    fn repeated_failure_is_logged_with_backoff() {
        let begun = SystemClock.instant();
        let mut trouble = LogThrottle::<Option<u16>>::default();
        let is_logged =
            |second: &u64| trouble.should_log(Some(404), begun + Duration::from_secs(*second));
        let logged: Vec<_> = (0..3_600).filter(is_logged).collect();
        assert_eq!(logged, [0, 60, 180, 420, 900, 1_800, 2_700]);
        let later = begun + Duration::from_secs(3_600);
        assert!(trouble.should_log(None, later), "it is another trouble");
        assert!(!trouble.should_log(None, later + Duration::from_secs(1)));
        let recovered = later + Duration::from_secs(1) + RECOVERED_AFTER;
        assert!(
            trouble.should_log(None, recovered),
            "it has worked meanwhile"
        );
    }

    #[test]
    fn fixable_failures_are_explained() {
        let missing = explained("Ingestors", Some(404)).unwrap();
        assert!(missing.contains("definition of Ingestors") && missing.contains("zen-fabric crd"));
        for code in [401, 403] {
            assert!(explained("Ingestors", Some(code)).is_some());
        }
        assert_eq!(explained("Ingestors", Some(503)), None);
        assert_eq!(explained("Ingestors", None), None);
    }
}
