//! Asks the API server whether a rule's account may do what the rule says, before any alert needs it.

use std::time::Duration;

use kube::ResourceExt as _;
use tracing::debug;

use super::{RuleLoop, jobs::job_grant_yaml};
use crate::{
    conditions::ConditionState,
    remediation::{
        remediator,
        target::{change_grant_yaml, rbac_refusal, write_verb},
    },
};
use api::remediation::Target;
use ops::kube::failure::Failure;
use resources::target::{Access, Found};

const REVIEW_EVERY: Duration = Duration::from_mins(1);

/// A grant often follows its rule by a moment, and a deployment tool waits for the rule meanwhile.
const REVIEW_DENIAL_EVERY: Duration = Duration::from_secs(10);

/// Number of a rule's `target.namespaces` that are reviewed. Each costs three requests.
const MAX_NAMESPACES: usize = 16;

/// Reason of `Ready=True` if the account's grants may cover some objects, and don't cover all.
const PARTLY_FORBIDDEN: &str = "PartlyForbidden";

impl RuleLoop {
    /// A denial stops nothing. If the API server can't be asked, the last result stays.
    pub(super) async fn review_access_if_due(&mut self) {
        let now = self.context.clock.instant();
        if now < self.review_at || self.context.is_trial {
            return;
        }
        match self.review_access().await {
            Ok(missing) => self.missing_access = missing,
            Err(failure) => {
                debug!(%failure, "a rule can't review its permissions");
                if let Some(it) = rbac_refusal(&failure, || failure.to_string()) {
                    self.missing_access = Some(ConditionState::not_ok(it.reason, it.message));
                }
            }
        }
        let is_denied = self
            .missing_access
            .as_ref()
            .is_some_and(|it| it.is_true == Some(false));
        self.review_at = now
            + if is_denied {
                REVIEW_DENIAL_EVERY
            } else {
                REVIEW_EVERY
            };
    }

    async fn review_access(&mut self) -> Result<Option<ConditionState>, Failure> {
        let namespace = self.rule.namespace().unwrap_or_default();
        let remediator = remediator(&self.context, namespace.clone());
        let name = self
            .rule
            .spec
            .target
            .name
            .as_ref()
            .and_then(|it| it.value.clone());
        if self.rule.spec.action.run.is_some() {
            let cron_job = name.as_deref().unwrap_or_default();
            let (template, jobs) = (
                remediator.batch("cronjobs", cron_job),
                remediator.batch("jobs", ""),
            );
            for (objects, name, verb) in [
                (&template, cron_job, "get"),
                (&jobs, "", "list"),
                (&jobs, "", "create"),
            ] {
                if remediator.access(objects, name, verb).await? == Access::None {
                    let grant =
                        job_grant_yaml(verb, &format!("{}.batch", objects.resource), &namespace);
                    return Ok(Some(ConditionState::not_ok("Forbidden", grant)));
                }
            }
            return Ok(None);
        }
        let write_verb = write_verb(&self.rule.spec.action.change);
        let (mut grant, mut has_some_access) = (None, false);
        for objects in self.covered_objects().await? {
            let mut least = Access::All;
            for verb in ["get", write_verb] {
                let access = remediator
                    .access(&objects, name.as_deref().unwrap_or_default(), verb)
                    .await?;
                least = least.min(access);
                if access != Access::All {
                    grant.get_or_insert_with(|| {
                        change_grant_yaml(&self.context, &namespace, &objects, (verb, write_verb))
                    });
                }
            }
            has_some_access |= least != Access::None;
        }
        let condition = |grant| {
            if has_some_access {
                ConditionState::ok(PARTLY_FORBIDDEN, grant)
            } else {
                ConditionState::not_ok("Forbidden", grant)
            }
        };
        Ok(grant.map(condition))
    }

    /// Returns the rule's kind in each place that it covers. It is empty if the API server lacks the kind.
    async fn covered_objects(&mut self) -> Result<Vec<Found>, Failure> {
        let (spec, own) = (
            &self.rule.spec.target,
            self.rule.namespace().unwrap_or_default(),
        );
        let kind = Target {
            api_version: spec.api_version.clone(),
            kind: spec.kind.clone(),
            ..Target::default()
        };
        let Some(found) = remediator(&self.context, own).find(&kind).await? else {
            return Ok(Vec::new());
        };
        if found.namespace.is_none() || !spec.all_namespaces && spec.namespaces.is_empty() {
            return Ok(vec![found]);
        }
        let listed = spec
            .namespaces
            .iter()
            .take(MAX_NAMESPACES)
            .map(|it| Some(it.clone()));
        let places = listed.chain(spec.all_namespaces.then_some(None));
        Ok(places.map(|it| found.in_namespace(it)).collect())
    }
}
