//! Reads what says whether the cause of a rule's remediation still holds. If a read fails, nothing is withdrawn.

use std::collections::{BTreeMap, BTreeSet};

use kube::{Client, Resource as _, ResourceExt as _, core::ListMeta};
use serde::Deserialize;
use serde_json::Value;

use super::{namespace::StepRunner, target::StepError};
use api::{
    Observation, RemediationRule,
    annotations::{ALERT_ID_LABEL, INGESTOR_UID},
};
use ops::kube::{
    call::{self, Call},
    failure::{Failure, Verb},
};
use remedy::{
    Refusal,
    cause::{self, AlertStates, Cause},
    rules::Rule,
};
use resources::target::Found;

/// An Observation has up to 256 KiB of details, and mostly 2 KiB.
const PAGE_SIZE: usize = 100;

/// Number of alerts in one label selector, which then has 1 KiB.
const ALERTS_PER_LIST: usize = 50;

/// For each remediation by name, the alert that was last found to keep it open. The search reads all alerts.
pub(super) type LaterAlerts = parking_lot::Mutex<BTreeMap<String, String>>;

async fn visit_observations(
    client: &Client,
    namespace: &str,
    label_selector: &str,
    mut visit: impl FnMut(&Observation),
) -> Result<(), Failure> {
    #[derive(Deserialize)]
    struct Page {
        metadata: ListMeta,
        items: Vec<Value>,
    }
    let escaped = |text: &str| text.bytes().map(call::percent).collect::<String>();
    let (path, selector) = (
        Observation::url_path(&(), Some(namespace)),
        escaped(label_selector),
    );
    let mut token = String::new();
    loop {
        let uri = format!("{path}?limit={PAGE_SIZE}&labelSelector={selector}&continue={token}");
        let call = Call::new(Verb::List, format!("observations in {namespace}"), uri);
        let page: Page = call::send_for(client, call).await?;
        for observation in page.items.into_iter().flat_map(serde_json::from_value) {
            visit(&observation);
        }
        match page.metadata.continue_.filter(|it| !it.is_empty()) {
            Some(next) => token = escaped(&next),
            None => return Ok(()),
        }
    }
}

/// Returns those of the alerts whose newest Observation is an end.
pub(super) async fn ended_alerts(
    client: &Client,
    namespace: &str,
    ids: &[String],
) -> Result<BTreeSet<String>, Failure> {
    let mut states = AlertStates::default();
    for ids in ids.chunks(ALERTS_PER_LIST) {
        let selector = format!("{ALERT_ID_LABEL} in ({})", ids.join(","));
        visit_observations(client, namespace, &selector, |it| states.add(it)).await?;
    }
    Ok(states.into_ended())
}

impl StepRunner<'_> {
    /// Fails with [`StepError::Withdrawn`] if a rule has made the remediation, and its alert has ended. `ended` has
    /// the result of [`ended_alerts`] for it, if that is known already.
    pub(super) async fn require_firing_alert(
        &self,
        target: &Found,
        ended: Option<&BTreeSet<String>>,
    ) -> Result<(), StepError> {
        let Some(id) = Cause::of_remediation(self.remediation).and_then(|it| it.alert_id) else {
            return Ok(());
        };
        let asking = async {
            let has_ended = match ended {
                Some(ended) => ended.contains(&id),
                None => !ended_alerts(&self.context.client, self.namespace, &[id])
                    .await?
                    .is_empty(),
            };
            Ok(has_ended && !self.has_later_alert(target).await?)
        };
        if asking.await.map_err(StepError::Transient)? {
            return Err(StepError::Withdrawn(cause::alert_ended()));
        }
        Ok(())
    }

    /// Returns whether another alert still fires that the rule has taken for a repeat of this remediation's.
    async fn has_later_alert(&self, target: &Found) -> Result<bool, Failure> {
        let (client, own) = (&self.context.client, self.remediation);
        let known = self.later_alerts.lock().get(&own.name_any()).cloned();
        if let Some(id) = known {
            let (mut states, mut exists) = (AlertStates::default(), false);
            let note = |it: &Observation| {
                states.add(it);
                exists = true;
            };
            visit_observations(
                client,
                self.namespace,
                &format!("{ALERT_ID_LABEL}={id}"),
                note,
            )
            .await?;
            if exists && states.into_ended().is_empty() {
                return Ok(true);
            }
        }
        let name = own.spec.rule.as_ref().map_or("", |it| &it.name);
        let rule = match call::get::<RemediationRule>(client, Some(self.namespace), name).await {
            Err(failure) if failure.cause.is_object_missing() => return Ok(false),
            read => read?,
        };
        let Ok(compiled) = Rule::new(&rule.spec) else {
            return Ok(false);
        };
        let since = cause::received_at(&own.metadata.annotations);
        let mut ids = BTreeSet::new();
        let note = |alert: &Observation| {
            let named = || compiled.target(&rule, &alert.spec, target.namespace.is_none());
            if alert.annotations().get(INGESTOR_UID) == own.annotations().get(INGESTOR_UID)
                && cause::received_at(&alert.metadata.annotations) >= since
                && named().is_ok_and(|it| it.as_ref() == Some(&own.spec.target))
            {
                ids.extend(Cause::of_observation(alert, &own.spec.target).alert_id);
            }
        };
        visit_observations(client, self.namespace, ALERT_ID_LABEL, note).await?;
        let ids = Vec::from_iter(ids);
        let ended = ended_alerts(client, self.namespace, &ids).await?;
        let Some(firing) = ids.into_iter().find(|id| !ended.contains(id)) else {
            return Ok(false);
        };
        self.later_alerts.lock().insert(own.name_any(), firing);
        Ok(true)
    }

    /// Fails if a rule has made the remediation for another object than `object`.
    pub(super) fn require_same_target(
        &self,
        target: &Found,
        object: Option<&Value>,
    ) -> Result<(), Refusal> {
        let Some(cause) = Cause::of_remediation(self.remediation) else {
            return Ok(());
        };
        let planned_uid = self.stored_status().target_uid;
        cause.check_target(&target.title, object, planned_uid.as_deref())
    }

    /// Asks both questions for an open proposal.
    pub(super) async fn require_cause(&self, ended: &BTreeSet<String>) -> Result<(), StepError> {
        let target = self.find_target().await?;
        self.require_firing_alert(&target, Some(ended)).await?;
        self.require_same_target(&target, self.read_target(&target).await?.as_ref())
            .map_err(StepError::Withdrawn)
    }
}
