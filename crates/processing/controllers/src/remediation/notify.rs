//! Notifies people about remediations, by Observations that Destinations send.

use kube::ResourceExt as _;
use serde_json::{Map, Value, json};
use tracing::{debug, warn};

use super::{namespace::StepRunner, target::StepError};
use crate::notification::{self, NotCreated};
use api::{RemediationStatus, remediation::Phase};
use ops::kube::failure::admission_text;
use remedy::{Refusal, announcement, cause::is_withdrawn, steps::AWAITING_RULE};

const NOTIFICATION_WAITS: &str = "NotificationWaits";

/// Returns event type and severity of the Observation that announces a phase; `None` if it isn't announced.
const fn event_type_and_severity(phase: Phase) -> Option<(&'static str, &'static str)> {
    match phase {
        Phase::Proposed => Some(("remediation_proposed", "high")),
        Phase::Succeeded => Some(("remediation_succeeded", "info")),
        Phase::Failed => Some(("remediation_failed", "high")),
        Phase::Expired => Some(("remediation_expired", "high")),
        Phase::Denied => Some(("remediation_denied", "info")),
        Phase::Undone => Some(("remediation_undone", "info")),
        Phase::Running => None,
    }
}

fn ready_reason(status: &RemediationStatus) -> &str {
    status.conditions.first().map_or("", |ready| &ready.reason)
}

/// Returns the message of a status without the text of an admission webhook or policy. That text may quote any part of
/// the target, and Observations go to chats.
fn summary(status: &RemediationStatus) -> Option<String> {
    let message = &status.conditions.first()?.message;
    let start = admission_text(message).and_then(|text| message.strip_suffix(text));
    Some(match start {
        Some(start) => format!("{start}; the remediation's status says why"),
        None => message.clone(),
    })
}

impl StepRunner<'_> {
    /// Creates an Observation that notifies people if the phase of `new` differs from the stored one, or if a proposal
    /// newly needs a person's approval. Nobody is notified while the rule may still approve the remediation by itself.
    ///
    /// A denial, a withdrawal or an undo never waits for room for its Observation. The message of `new` then says that it is missing.
    pub(super) async fn notify(&self, new: &mut RemediationStatus) -> Result<(), StepError> {
        let old = self.stored_status();
        let is_new_proposal = new.plan != old.plan || ready_reason(&old) == AWAITING_RULE;
        let is_proposed = new.phase == Some(Phase::Proposed);
        let has_changed = new.phase != old.phase || (is_proposed && is_new_proposal);
        let withdrawn = is_withdrawn(new).then_some(("remediation_withdrawn", "info"));
        let event = withdrawn.or_else(|| event_type_and_severity(new.phase?));
        let Some((event, severity)) =
            event.filter(|_| has_changed && ready_reason(new) != AWAITING_RULE)
        else {
            return Ok(());
        };
        let id = format!("{event}/{}", new.plan.as_deref().unwrap_or_default());
        let details = announcement::details(self.remediation, new, summary(new));
        let created = self.announce((event, severity), &id, details).await;
        let must_complete =
            matches!(new.phase, Some(Phase::Denied | Phase::Undone)) || withdrawn.is_some();
        if must_complete && let Err(NotCreated::Waits(why)) = &created {
            warn!(remediation = %self.full_name(), %why, "{event} isn't announced");
            if let Some(ready) = new.conditions.first_mut() {
                ready
                    .message
                    .push_str("; this wasn't announced, since no Observation could be stored");
            }
            return Ok(());
        }
        created.map_err(|error| match error {
            NotCreated::Waits(why) => StepError::Blocked(Refusal::new(NOTIFICATION_WAITS, why)),
            NotCreated::Failed(failure) => StepError::Transient(failure),
        })
    }

    /// Tells people that the remediation can't go on by itself. All tries have one name, so one Observation comes of them.
    pub(super) async fn announce_blocked(&self, refusal: &Refusal) {
        const EVENT: &str = "remediation_blocked";
        if refusal.reason == NOTIFICATION_WAITS {
            return;
        }
        let (name, reason) = (self.remediation.name_any(), refusal.reason);
        let summary =
            format!("the remediation can't go on ({reason}); its status says what it lacks");
        let mut details =
            announcement::details(self.remediation, &self.stored_status(), Some(summary));
        let command = format!("kubectl -n {} describe zarem {name}", self.namespace);
        details.insert("command".to_owned(), command.into());
        if self
            .announce((EVENT, "high"), EVENT, details)
            .await
            .is_err()
        {
            debug!(remediation = %self.full_name(), "{EVENT} isn't announced yet");
        }
    }

    async fn announce(
        &self,
        (event, severity): (&str, &str),
        id: &str,
        details: Map<String, Value>,
    ) -> Result<(), NotCreated> {
        let (meta, target) = (&self.remediation.metadata, &self.remediation.spec.target);
        let spec = json!({
            "source": "zen-fabric", "category": "operations", "severity": severity, "eventType": event,
            "detectedAt": self.now_as_text(),
            "resource": {
                "apiVersion": target.api_version, "kind": target.kind, "name": target.name,
                "namespace": target.namespace.as_deref().unwrap_or(self.namespace),
            },
            "details": details,
            "ttlSecondsAfterCreation": notification::TTL_SECONDS,
        });
        notification::create(self.context, meta, id, &spec)
            .await
            .map(drop)
    }
}
