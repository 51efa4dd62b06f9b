//! Notifies people about remediations, by Observations that Destinations send.

use serde_json::json;

use super::{namespace::NamespaceRemediations, target::StepError};
use crate::{conditions::time, notification};
use api::{RemediationStatus, ZenAgentRemediation, remediation::Phase};
use remedy::steps::BY_RULE;

/// Returns the event type and the severity of the Observation about a remediation that has reached a phase; `None`
/// for phases that people needn't know of.
const fn event_type_and_severity(phase: Phase) -> Option<(&'static str, &'static str)> {
    match phase {
        Phase::Proposed => Some(("remediation_proposed", "high")),
        Phase::Succeeded => Some(("remediation_succeeded", "info")),
        Phase::Failed => Some(("remediation_failed", "high")),
        Phase::Expired => Some(("remediation_expired", "high")),
        Phase::Running | Phase::Denied | Phase::Undone => None,
    }
}

fn ready_reason(status: &RemediationStatus) -> &str {
    status.conditions.first().map_or("", |ready| &ready.reason)
}

impl NamespaceRemediations {
    /// Creates an Observation about a remediation if its new status has something that people should know.
    pub(super) async fn notify(
        &self,
        remediation: &ZenAgentRemediation,
        new: &RemediationStatus,
    ) -> Result<(), StepError> {
        let old = remediation.status.clone().unwrap_or_default();
        let is_news = new.phase != old.phase
            || new.phase == Some(Phase::Proposed)
                && (new.plan != old.plan || ready_reason(&old) == BY_RULE);
        let event = new.phase.and_then(event_type_and_severity);
        let Some((event, severity)) = event.filter(|_| is_news && ready_reason(new) != BY_RULE)
        else {
            return Ok(());
        };
        let id = format!("{event}/{}", new.plan.as_deref().unwrap_or_default());
        let target = &remediation.spec.target;
        let spec = json!({
            "source": "zen-fabric", "category": "operations", "severity": severity, "eventType": event,
            "detectedAt": time(self.context.clock.now()).to_string(),
            "resource": {
                "apiVersion": target.api_version, "kind": target.kind, "name": target.name,
                "namespace": target.namespace.as_ref().unwrap_or(&self.namespace),
            },
            "details": {
                "change": new.change, "summary": new.conditions.first().map(|ready| &ready.message),
            },
            "ttlSecondsAfterCreation": notification::TTL_SECONDS,
        });
        let created =
            notification::create(&self.context.client, &remediation.metadata, &id, &spec).await;
        created.map_err(StepError::Transient)
    }
}
