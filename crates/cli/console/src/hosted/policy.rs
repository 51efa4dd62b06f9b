//! Checks that the admission policy `zen-fabric-ui` is in force. Without it, the right to suspend a Destination would
//! also let a thief of the Pod change its URL.

use std::time::Duration;

use kube::Client;
use serde_json::Value;
use tracing::{info, warn};

use base::{Millis, time::Clock};
use command::{cluster::text_at, user::CONSOLE_POLICY as POLICY};
use ops::{
    kube::{
        failure::Failure,
        fence::{self, ACTIVATION_DELAY, KINDS},
        trouble::LogThrottle,
    },
    ready::Gate,
};

/// Name of the readiness check.
pub(super) const GATE: &str = "policy";

/// Two small reads at this interval cost the API server little.
const CHECK_EVERY: Duration = Duration::from_secs(5);

/// Time for which the last verdict holds while the policy can't be read. Meanwhile, pages can say that the API server
/// is lost, which they couldn't if the Pod had left its Service.
const TRUST_FOR: Duration = Duration::from_mins(5);

/// Keeps `gate` open for as long as the policy is in force. `api` is the Pod's own client.
#[expect(clippy::infinite_loop, reason = "its task is dropped at the stop")]
pub(super) async fn watch(api: &Client, clock: &dyn Clock, gate: Gate) {
    let mut throttle = LogThrottle::<String>::default();
    let mut in_force_at = None;
    loop {
        let verdict = read(api, clock).await;
        let now = clock.instant();
        let problem = match verdict {
            Ok(Ok(())) => {
                if in_force_at.replace(now).is_none() {
                    info!("the admission policy {POLICY} is in force");
                }
                gate.open();
                None
            }
            Ok(Err(problem)) => {
                in_force_at = None;
                Some(format!("the admission policy {POLICY} {problem}"))
            }
            Err(failure) => {
                in_force_at = in_force_at.filter(|at| now.duration_since(*at) < TRUST_FOR);
                Some(failure.to_string())
            }
        };
        if let Some(problem) = problem {
            let is_serving = in_force_at.is_some();
            if throttle.should_log(problem.clone(), now) {
                warn!(%problem, is_serving, "cannot confirm the console's admission policy");
            }
            if !is_serving {
                gate.shut(problem);
            }
        }
        tokio::time::sleep(CHECK_EVERY).await;
    }
}

async fn read(api: &Client, clock: &dyn Clock) -> Result<Result<(), &'static str>, Failure> {
    let [policies, bindings] = KINDS.map(fence::collection);
    let (policy, binding) = tokio::try_join!(
        fence::get_optional::<Value>(api, &policies, POLICY),
        fence::get_optional::<Value>(api, &bindings, POLICY),
    )?;
    Ok(judge(policy.as_ref(), binding.as_ref(), clock.now()))
}

/// The error completes the sentence "the admission policy …".
fn judge(policy: Option<&Value>, binding: Option<&Value>, now: Millis) -> Result<(), &'static str> {
    let (Some(policy), Some(binding)) = (policy, binding) else {
        return Err("or its binding is missing: `helm upgrade` restores them");
    };
    let actions = binding.pointer("/spec/validationActions");
    let mut actions = actions.and_then(Value::as_array).into_iter().flatten();
    if text_at(binding, "/spec/policyName") != POLICY || !actions.any(|it| it == "Deny") {
        return Err("has no binding that denies requests: `helm upgrade` restores it");
    }
    let is_active = |object: &Value| {
        let created = text_at(object, "/metadata/creationTimestamp").parse::<jiff::Timestamp>();
        created.is_ok_and(|at| Millis(at.as_millisecond()).plus(ACTIVATION_DELAY) <= now)
    };
    if !is_active(policy) || !is_active(binding) {
        return Err("is only seconds old, and the API server may not apply it yet");
    }
    Ok(())
}
