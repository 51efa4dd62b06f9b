//! Tests whether a core leads. Without one, every status stands still, and a healthy one proves nothing.

use std::time::Duration;

use crate::caller::Caller;
use operate::check::{Finding, leader::LeaseWatch};
use ops::kube::failure::{Cause, Failure, Verb};

/// Longest wait for a renewal of the Lease, which comes every 2 s. Only the first of a row of requests waits.
const PATIENCE: Duration = Duration::from_secs(3);

/// Longest time for the whole test.
const TIMEOUT: Duration = Duration::from_secs(8);

/// Reads the Lease with the caller's rights. All callers share what was last seen of it.
pub(crate) async fn test(caller: &Caller) -> Result<Finding, Failure> {
    let (watch, fleet) = (caller.shared::<LeaseWatch>(), caller.fleet());
    let testing = watch.test(&fleet, PATIENCE, &**caller.clock());
    let tested = tokio::time::timeout(TIMEOUT, testing).await;
    tested.map_err(|_elapsed| Failure {
        verb: Verb::Get,
        object: "the leader's Lease".to_owned(),
        cause: Cause::TimedOut(TIMEOUT),
    })?
}

/// Returns why statuses may be out of date. `None`: a core leads.
pub(crate) async fn doubt(caller: &Caller) -> Option<String> {
    match test(caller).await {
        Ok(finding) => (!finding.ok).then_some(finding.text),
        Err(failure) => Some(describe_unread(&failure)),
    }
}

pub(crate) fn describe_unread(failure: &Failure) -> String {
    if failure.cause.code() == Some(403) {
        let lease = &failure.object;
        return format!(
            "you may not get the {lease}, which shows whether a core runs. The chart needs teams.enabled, and you or your group in teams.subjects"
        );
    }
    format!("it is unknown whether a core runs: {failure}")
}
