//! Computes what an Ingestor's status says about the entries of its `auth`. It does no I/O.

use super::{ConditionState, StatusInputs, condition_true};
use api::{condition::Reason, paths};
use reports::facts::{IngestorState, SecretState, Unused};

/// Builds the `Ready` message of a working endpoint. Appends warnings: a broken entry of `auth`, notes on which values
/// of a Secret serve as keys (`report.keys`), and the number of unusable values in each Secret.
pub(super) fn serving_message(report: &IngestorState) -> String {
    let broken_entry = (report.secret != SecretState::Usable)
        .then(|| format!("an entry of `auth` accepts nobody: {}", report.secret));
    let unused = report.unused.iter().map(|Unused { secret, values: count }| {
        format!(
            "{count} of the values of secret {secret} can't be used: at most 16 values count, and each needs 8 bytes, must suit the scheme, and can't be a placeholder of a sample"
        )
    });
    let mut parts = vec!["the endpoint is serving".to_owned()];
    parts.extend(broken_entry);
    parts.extend(report.keys.iter().cloned().chain(unused));
    parts.join("; ")
}

/// Returns the condition `Unauthenticated` if anybody can send events: without a signature, or with a public token.
pub(super) fn unauthenticated_condition(inputs: &StatusInputs<'_>) -> Option<ConditionState> {
    if paths::accepts_unsigned(inputs.ingestor) {
        let message = "auth has an entry `none`: anybody can send events";
        return Some(condition_true(Reason::AuthNone, message));
    }
    let issuer = paths::unrestricted_issuer(inputs.ingestor)?;
    let message = format!(
        "anybody can get a token of {issuer} for this audience: require claims that only your sender has"
    );
    Some(condition_true(Reason::AnyonesToken, message))
}
