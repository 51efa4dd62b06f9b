//! Decides what the engine does after a failed call to the API server. It does no I/O.
//!
//! An event becomes a dead letter only if no retry can help. After a conflict the write is tried again at once. Other
//! failures cause a hold (backoff): of one Observation if they concern only that, or else of the Ingestor.

use ops::kube::failure::{Cause, Failure, Verb};

use base::with_names;
use pacing::hold::HoldReason;

/// Next action after a failed call that writes an Observation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The Observation's name is taken: read the object that has it.
    Look,
    /// The Observation changed since it was read: read it again.
    ReadAgain,
    /// The Observation was deleted meanwhile: begin the write anew.
    BeginAnew,
    /// Retries can't help: the event, or this part of a split event, becomes a dead letter.
    Dead(DeadReason),
    /// The API server refuses this Observation. A test Observation without unusual values shows whether the event
    /// is the reason: only if that one is accepted does the event become a dead letter.
    AskPlain,
    /// Only further writes of this Observation wait. If several fail, all writes of the Ingestor do.
    HoldName(HoldReason),
    /// The failure concerns all Observations: all writes of the Ingestor wait.
    HoldIngestor(HoldReason),
}

with_names! {
    /// Why an item becomes a dead letter at its write. The journal stores the names, which never change.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum DeadReason: as_str {
        /// The Ingestor's namespace does not exist any more.
        NamespaceGone = "NamespaceGone",
        /// Another namespace of the same name has replaced the Ingestor's. It is another tenant.
        NamespaceReplaced = "NamespaceReplaced",
        /// The event id was used before with another payload.
        KeyReused = "KeyReused",
        /// The API server refuses this Observation, although it accepts a test Observation with ordinary values.
        Refused = "Refused",
        /// The limit of Observations leaves no room for a new finding.
        NoRoomForFinding = "NoRoomForFinding",
    }
}

/// Returns what to do after a failed API call for an Observation. Without a valid response (none, or a `Garbled` one),
/// the result is `HoldName`: only the writes to that Observation's name back off.
#[must_use]
pub fn verdict(failure: &Failure) -> Verdict {
    match &failure.cause {
        Cause::TimedOut(_) => Verdict::HoldName(HoldReason::TimedOut),
        Cause::Unreachable(_) => Verdict::HoldName(HoldReason::Unreachable),
        Cause::Garbled(_) => Verdict::HoldName(HoldReason::Unexpected),
        Cause::Refused {
            code,
            reason,
            resource,
            message,
            ..
        } => verdict_for_status(failure.verb, *code, reason, resource, message),
    }
}

/// Maps the API server's error status to the next step of a write: read the existing object (`Look`) or the changed one
/// (`ReadAgain`), start over since it is gone (`BeginAnew`), test by a dry run whether the event is at fault
/// (`AskPlain`), make a dead letter (`Dead`), or back off one Observation (`HoldName`) or all (`HoldIngestor`).
fn verdict_for_status(
    verb: Verb,
    code: u16,
    reason: &str,
    resource: &str,
    message: &str,
) -> Verdict {
    match (code, reason) {
        (409, "AlreadyExists") => Verdict::Look,
        (409, _) if verb == Verb::Update => Verdict::ReadAgain,
        // Concurrent writes can conflict in the quota's admission; a retry may succeed.
        (409, _) => Verdict::HoldName(HoldReason::Conflict),
        (404, _) if resource == "namespaces" => Verdict::Dead(DeadReason::NamespaceGone),
        // Without the resource, the kind isn't served, and the Observation may well exist.
        (404, _) if resource == "observations" && matches!(verb, Verb::Get | Verb::Update) => {
            Verdict::BeginAnew
        }
        (404, _) => Verdict::HoldIngestor(HoldReason::KindMissing),
        // No event is at fault: the CRD is outdated, and lacks the selectable state.
        (400, _) if verb == Verb::List => Verdict::HoldIngestor(HoldReason::Policy),
        (400 | 413 | 422, _) => Verdict::AskPlain,
        (401, _) => Verdict::HoldIngestor(HoldReason::Unauthenticated),
        (403, _) if message.contains("exceeded quota") => Verdict::HoldIngestor(HoldReason::Quota),
        (403, _) => Verdict::HoldIngestor(HoldReason::Forbidden),
        (429, _) => Verdict::HoldIngestor(HoldReason::Throttled),
        (408 | 504, _) => Verdict::HoldName(HoldReason::TimedOut),
        (500..=599, _) => Verdict::HoldName(HoldReason::ServerError),
        _ => Verdict::HoldIngestor(HoldReason::Unexpected),
    }
}

/// Decides what follows a refused Observation, by the result of a dry run with a harmless one. If that is accepted, the
/// event is at fault and becomes a dead letter. If it is refused too, the Ingestor's writes are held.
#[must_use]
pub fn verdict_after_dry_run(dry_run: Result<(), &Failure>) -> Verdict {
    let Err(failure) = dry_run else {
        return Verdict::Dead(DeadReason::Refused);
    };
    match verdict(failure) {
        // The harmless Observation is invalid too (`AskPlain`). The other three can't happen for its unused name.
        Verdict::AskPlain | Verdict::Look | Verdict::ReadAgain | Verdict::BeginAnew => {
            Verdict::HoldIngestor(HoldReason::Policy)
        }
        other @ (Verdict::Dead(_) | Verdict::HoldName(_) | Verdict::HoldIngestor(_)) => other,
    }
}

#[cfg(test)]
mod tests;
