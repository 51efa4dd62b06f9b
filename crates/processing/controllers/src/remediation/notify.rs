//! Notifies people about remediations, by Observations that Destinations send.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt as _;
use serde_json::{Map, Value, json};
use tracing::{debug, warn};

use super::{namespace::StepRunner, target::StepError};
use crate::{
    conditions::to_timestamp,
    notification::{self, NotCreated},
};
use api::{
    RemediationStatus,
    annotations::INGESTOR_UID,
    observation::{Lifecycle, State},
    remediation::Phase,
};
use base::IngestorUid;
use ops::kube::failure::admission_text;
use remedy::{
    Refusal,
    announcement::{self, BLOCKED, PROPOSED},
    cause::{TARGET_MISSING, is_withdrawn},
    steps::AWAITING_RULE,
};

const NOTIFICATION_WAITS: &str = "NotificationWaits";

/// Returns event type and severity of the Observation that announces a phase; `None` if it isn't announced.
const fn event_type_and_severity(phase: Phase) -> Option<(&'static str, &'static str)> {
    match phase {
        Phase::Proposed => Some((PROPOSED, "high")),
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
    /// Tells people what changes when the stored status becomes `new`.
    pub(super) async fn notify(&self, new: &mut RemediationStatus) -> Result<(), StepError> {
        self.announce_phase(new).await?;
        let Some((state, by)) = announcement::end(self.remediation, new) else {
            return Ok(());
        };
        self.end_announcement(state, by).await
    }

    /// Ends the Observation of the proposal, or the one that calls the remediation blocked.
    async fn end_announcement(&self, state: State, by: Option<&str>) -> Result<(), StepError> {
        let id = self.remediation.uid().unwrap_or_default();
        match notification::end(self.context, self.namespace, &id, state, by).await {
            Ok(()) => Ok(()),
            Err(NotCreated::Failed(failure)) => Err(StepError::Transient(failure)),
            // A missing right must not keep a denial or an undo from being carried out.
            Err(NotCreated::Waits(why)) => {
                warn!(remediation = %self.full_name(), %why, "an announcement stays open; each sweep tries to end it");
                Ok(())
            }
        }
    }

    /// Creates an Observation that notifies people if the phase of `new` differs from the stored one, or if a proposal
    /// newly needs a person's approval. Nobody is notified while the rule may still approve the remediation by itself.
    ///
    /// A denial, a withdrawal or an undo never waits for room for its Observation. The message of `new` then says that it is missing.
    async fn announce_phase(&self, new: &mut RemediationStatus) -> Result<(), StepError> {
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
        let plan = new.plan.as_deref().unwrap_or_default();
        // A plan can come back after another one, and its first Observation has then ended.
        let id = match old.proposed_at.filter(|_| new.plan != old.plan) {
            Some(replaced_at) => format!("{event}/{plan}/{replaced_at}"),
            None => format!("{event}/{plan}"),
        };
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
        let uid = self.remediation.uid().unwrap_or_default();
        // Nobody has to do anything about a missing target.
        if matches!(refusal.reason, NOTIFICATION_WAITS | TARGET_MISSING)
            || self.told_blocked.lock().contains(&uid)
        {
            return;
        }
        let (name, reason) = (self.remediation.name_any(), refusal.reason);
        let summary =
            format!("the remediation can't go on ({reason}); its status says what it lacks");
        let mut details =
            announcement::details(self.remediation, &self.stored_status(), Some(summary));
        let command = format!("kubectl -n {} describe zarem {name}", self.namespace);
        details.insert("command".to_owned(), command.into());
        let created = self.announce((BLOCKED, "high"), BLOCKED, details).await;
        if created.is_ok() {
            self.told_blocked.lock().insert(uid);
        } else {
            debug!(remediation = %self.full_name(), "{BLOCKED} isn't announced yet");
        }
    }

    async fn announce(
        &self,
        (event, severity): (&str, &str),
        id: &str,
        mut details: Map<String, Value>,
    ) -> Result<(), NotCreated> {
        details.extend(
            self.ingestor_name()
                .map(|name| ("ingestor".to_owned(), name)),
        );
        let ttl = announcement::ttl_seconds(self.remediation, &details, notification::TTL_SECONDS);
        let lifecycle = matches!(event, PROPOSED | BLOCKED).then(|| {
            let now = Time(to_timestamp(self.context.clock.now()));
            Lifecycle::open(self.remediation.uid().unwrap_or_default(), now)
        });
        let (meta, target) = (&self.remediation.metadata, &self.remediation.spec.target);
        let mut spec = json!({
            "source": notification::SOURCE, "category": "operations", "severity": severity, "eventType": event,
            "detectedAt": self.now_as_text(),
            "resource": {
                "apiVersion": target.api_version, "kind": target.kind, "name": target.name,
                "namespace": target.namespace.as_deref().unwrap_or(self.namespace),
            },
            "details": details,
            "lifecycle": lifecycle, "ttlSecondsAfterCreation": ttl,
        });
        if let Some(fields) = spec.as_object_mut() {
            fields.retain(|_, value| !value.is_null());
        }
        notification::create(self.context, meta, id, &spec)
            .await
            .map(drop)
    }

    /// Returns the name of the Ingestor whose Observation has caused the remediation. If that Ingestor was recreated,
    /// the event's source stands in, which is usually the same.
    fn ingestor_name(&self) -> Option<Value> {
        let uid = self.remediation.annotations().get(INGESTOR_UID);
        let ingestor = uid.and_then(|uid| {
            self.context
                .ingestors
                .get(&IngestorUid(uid.as_str().into()))
        });
        let name = ingestor.map(|it| it.name_any().into());
        name.or_else(|| self.remediation.spec.event.get("source").cloned())
    }
}
