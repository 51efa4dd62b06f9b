//! Waits for what a core makes of a decision.

use std::{fmt, time::Duration};

use kube::Client;

use super::plan::condition_suffix;
use api::{
    ZenAgentRemediation,
    remediation::{Decision, Phase},
};
use ops::kube::{call, failure::Failure};

/// Interval at which the remediation is read after the decision.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// What has come of a decision. Each text is a line for the person who has decided.
#[derive(Debug, serde::Serialize)]
#[serde(rename_all = "camelCase", tag = "result", content = "text")]
pub enum Outcome {
    /// The remediation has reached the phase that the decision asks for.
    Done(String),
    /// It has failed, or waits for another decision.
    NotDone(String),
    /// It still runs, or no core has acted yet.
    Continues(String),
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self::Done(text) | Self::NotDone(text) | Self::Continues(text)) = self;
        f.write_str(text)
    }
}

/// Waits up to `patience` until a core has acted on the decision that came with `generation`.
pub async fn await_outcome(
    client: &Client,
    (namespace, name): (&str, &str),
    decision: Decision,
    generation: Option<i64>,
    patience: Duration,
) -> Result<Outcome, Failure> {
    let expected = match decision {
        Decision::Approve => Phase::Succeeded,
        Decision::Deny => Phase::Denied,
        Decision::Undo => Phase::Undone,
    };
    let mut condition = String::new();
    for _ in 0..patience.as_millis() / POLL_INTERVAL.as_millis() {
        tokio::time::sleep(POLL_INTERVAL).await;
        let remediation: ZenAgentRemediation = call::get(client, Some(namespace), name).await?;
        let status = remediation.status.unwrap_or_default();
        condition = condition_suffix(&status);
        if status.observed_generation < generation || status.phase == Some(Phase::Running) {
            continue;
        }
        let text = format!("{}{condition}", status.phase.map_or("", Phase::as_str));
        return Ok(if status.phase == Some(expected) {
            Outcome::Done(text)
        } else {
            Outcome::NotDone(text)
        });
    }
    Ok(Outcome::Continues(format!("It continues{condition}")))
}
