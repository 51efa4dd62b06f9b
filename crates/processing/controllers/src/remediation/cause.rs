//! Reads what says whether the cause of a rule's remediation still holds. If a read fails, nothing is withdrawn.

use std::{
    collections::{BTreeMap, BTreeSet},
    slice,
};

use kube::{Client, Resource as _, ResourceExt as _, core::ListMeta};
use serde::Deserialize;
use serde_json::Value;

use super::{
    namespace::StepRunner,
    target::{StepError, uid_of},
};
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
    cause::{self, Cause, Match, Standing, Standings, TARGET_GONE, TARGET_MISSING},
    rules::Rule,
    steps::{Step, next_step},
};
use resources::{observations::Observations, target::Found};

/// An Observation has up to 256 KiB of details, and mostly 2 KiB.
const PAGE_SIZE: usize = 100;

/// Number of alerts whose states are read at once. One open alert ends the search.
const ALERTS_PER_LIST: usize = 50;

/// For each remediation by name, the alert that was last found to keep it open. The search reads all alerts and
/// findings that its rule may match.
pub(super) type LaterAlerts = parking_lot::Mutex<BTreeMap<String, String>>;

/// Visits the Observations that can end, and that the selector chooses.
async fn visit_observations(
    client: &Client,
    namespace: &str,
    field_selector: &str,
    mut visit: impl FnMut(&Observation),
) -> Result<(), Failure> {
    #[derive(Deserialize)]
    struct Page {
        metadata: ListMeta,
        items: Vec<Value>,
    }
    let escaped = |text: &str| text.bytes().map(call::percent).collect::<String>();
    let path = Observation::url_path(&(), Some(namespace));
    let (labels, fields) = (escaped(ALERT_ID_LABEL), escaped(field_selector));
    let mut token = String::new();
    loop {
        let uri = format!(
            "{path}?limit={PAGE_SIZE}&labelSelector={labels}&fieldSelector={fields}&continue={token}"
        );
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

/// Reads whether the alerts or findings with these ids are open.
pub(super) async fn standings(
    client: &Client,
    namespace: &str,
    ids: &[String],
) -> Result<Standings, Failure> {
    let observations = Observations::new(client.clone());
    observations.states(namespace, ids).await.map(Standings)
}

impl StepRunner<'_> {
    /// Reads the object to change. The text says why a rule's cause may be about another one. `known` has the standing
    /// of the cause, if that was read already.
    ///
    /// # Errors
    /// [`StepError::Withdrawn`] if the cause no longer holds, and [`StepError::Blocked`] while it lacks a target.
    pub(super) async fn read_target_of_cause(
        &self,
        target: &Found,
        known: Option<&Standings>,
    ) -> Result<(Option<Value>, Option<String>), StepError> {
        let Some(cause) = Cause::of_remediation(self.remediation) else {
            return Ok((self.read_target(target).await?, None));
        };
        let standing = self.standing(&cause, target, known).await;
        let standing = standing.map_err(StepError::Transient)?;
        if standing == Standing::Ended {
            return Err(StepError::Withdrawn(cause::alert_ended()));
        }
        let object = self.read_by_name(target).await?;
        let (title, planned_uid) = (&target.title, self.stored_status().target_uid);
        let matched = cause.match_target(title, object.as_ref(), planned_uid.as_deref(), standing);
        let is_superseded =
            |it: &Value| cause::is_superseded(self.remediation, uid_of(it), self.siblings.values());
        match matched.map_err(StepError::Withdrawn)? {
            Match::Same => Ok((object, None)),
            Match::Doubtful(_) if object.as_ref().is_some_and(is_superseded) => {
                let why = format!("{title} was recreated, and has a remediation of its own");
                Err(StepError::Withdrawn(Refusal::new(TARGET_GONE, why)))
            }
            Match::Doubtful(why) => Ok((object, Some(why))),
            Match::Missing => {
                let why = format!(
                    "{title} doesn't exist, but its alert or finding is still open. An object of this name will get a new plan"
                );
                Err(StepError::Blocked(Refusal::new(TARGET_MISSING, why)))
            }
        }
    }

    /// Plans an open proposal anew if its target was replaced. The error withdraws it, or says what it waits for.
    pub(super) async fn review_proposal(&self, known: &Standings) -> Result<(), StepError> {
        let Ok(target) = self.find_target().await else {
            return Ok(());
        };
        // A new plan would void a denial that has yet to be carried out.
        let step = next_step(self.remediation, self.context.clock.now());
        let is_idle = matches!(step, Step::Wait(_));
        let planned_uid = self.stored_status().target_uid;
        match self.read_target_of_cause(&target, Some(known)).await {
            Ok((Some(object), _)) if is_idle && planned_uid.as_deref() != Some(uid_of(&object)) => {
                self.propose_anew(&self.plan_change().await?)
                    .await
                    .map(drop)
            }
            Err(StepError::Blocked(missing)) if is_idle && missing.reason == TARGET_MISSING => {
                Err(StepError::Blocked(missing))
            }
            Err(withdrawn @ StepError::Withdrawn(_)) => Err(withdrawn),
            // Any other error shows when somebody approves it.
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Returns the standing of the cause. It counts as open while a later one about the same target is.
    async fn standing(
        &self,
        cause: &Cause,
        target: &Found,
        known: Option<&Standings>,
    ) -> Result<Standing, Failure> {
        let Some(id) = &cause.alert_id else {
            return Ok(Standing::Unknown);
        };
        let standing = match known {
            Some(known) => known.of(id),
            None => self.read_standing(id).await?,
        };
        if standing == Standing::Ended && self.has_later_alert(cause, target).await? {
            return Ok(Standing::Open);
        }
        Ok(standing)
    }

    async fn read_standing(&self, id: &String) -> Result<Standing, Failure> {
        let read = standings(&self.context.client, self.namespace, slice::from_ref(id));
        Ok(read.await?.of(id))
    }

    /// Returns whether another alert or finding is open that the rule has taken for a repeat of the `cause`.
    async fn has_later_alert(&self, cause: &Cause, target: &Found) -> Result<bool, Failure> {
        let (client, own) = (&self.context.client, self.remediation);
        let known = self.later_alerts.lock().get(&own.name_any()).cloned();
        if let Some(id) = known
            && self.read_standing(&id).await? == Standing::Open
        {
            return Ok(true);
        }
        let name = own.spec.rule.as_ref().map_or("", |it| &it.name);
        let rule = match call::get::<RemediationRule>(client, Some(self.namespace), name).await {
            Err(failure) if failure.cause.is_object_missing() => return Ok(false),
            read => read?,
        };
        let Ok(compiled) = Rule::new(&rule.spec) else {
            return Ok(false);
        };
        let mut ids = BTreeSet::new();
        let note = |alert: &Observation| {
            let named = || compiled.target(&rule, &alert.spec, target.namespace.is_none());
            let later = Cause::of_observation(alert, &own.spec.target);
            if cause::says_open(&alert.spec)
                && alert.annotations().get(INGESTOR_UID) == own.annotations().get(INGESTOR_UID)
                && later.is_since(cause)
                && named().is_ok_and(|it| it.as_ref() == Some(&own.spec.target))
            {
                ids.extend(later.alert_id);
            }
        };
        // A scanner's namespace can hold the findings of a whole cluster, so the API server leaves out what it can.
        let fields = [
            ("spec.eventType", &rule.spec.matches.event_type),
            ("spec.resource.namespace", &own.spec.target.namespace),
        ];
        let fields = fields.map(|(field, value)| Some(format!("{field}={}", value.as_ref()?)));
        let fields = fields.into_iter().flatten().collect::<Vec<_>>().join(",");
        visit_observations(client, self.namespace, &fields, note).await?;
        for ids in Vec::from_iter(ids).chunks(ALERTS_PER_LIST) {
            let standings = standings(client, self.namespace, ids).await?;
            if let Some(open) = ids.iter().find(|id| standings.of(id) == Standing::Open) {
                self.later_alerts
                    .lock()
                    .insert(own.name_any(), open.clone());
                return Ok(true);
            }
        }
        Ok(false)
    }
}
