//! Decides which remediation a rule creates for an Observation, and whether it begins without a person's approval.

use std::{collections::BTreeMap, time::Duration};

use api::{
    Observation, ObservationSpec, RemediationRule, RemediationRuleSpec, RemediationRuleStatus,
    ZenAgentRemediation, ZenAgentRemediationSpec,
    annotations::{ALERT_ID_LABEL, INGESTOR_UID, RECEIVED_AT, REOPENED_AT},
    names,
    remediation::{MadeBy, Phase, Target},
    rule::Mode,
};
use base::Millis;
use cel::{Budget, Program, Scope, Value, Variable};
use delivery::event_inputs;

use crate::{
    Refusal, announcement::short_summary, cause::is_withdrawn, debounce::Keying, steps::parse_time,
};

/// Namespace of Zen Fabric where no service account names it, as in `dev` and `validate`.
const DEFAULT_SYSTEM_NAMESPACE: &str = "zen-system";

/// After a remediation has ended, its `RemediationRule` creates no other one for the same target for this long.
const COOLDOWN: Duration = Duration::from_mins(10);

/// Maximum number of open remediations of a rule without `maxOpen`.
const DEFAULT_MAX_OPEN: u32 = 20;

/// Age from which an Observation creates no remediation or Job: it may be a repetition, or its cause may be over.
pub(crate) const MAX_AGE: Duration = Duration::from_hours(24);

/// Period in which a `RemediationRule` changes the same object at most once without a person's approval.
const ONCE_PER_OBJECT: Duration = Duration::from_hours(24);

/// Period in which at most `perHour` remediations of a `RemediationRule` begin without a person's approval.
const HOUR: Duration = Duration::from_hours(1);

/// Longest part of a wrong name that a message shows, in characters.
const MAX_NAME_SHOWN: usize = 100;

/// Largest value of a Job's variable, in bytes. Linux starts no program with one of 128 KiB or more.
const MAX_VARIABLE_BYTES: usize = 64 * 1_024;

/// Largest `details` of an Observation that a remediation copies, in bytes. Of larger ones, only the summary stays.
const MAX_DETAILS_BYTES: usize = 16 * 1_024;

#[derive(Clone, Debug)]
pub struct Rule {
    when: Option<Program>,
    name: Option<Program>,
    /// Variables of the rule's Jobs, by name.
    env: Vec<(String, Program)>,
    keying: Option<Keying>,
    /// Namespace of Zen Fabric itself, which `target.allNamespaces` leaves out.
    pub system_namespace: String,
}

impl Rule {
    /// Compiles the CEL expressions of a `RemediationRule`.
    ///
    /// # Errors
    /// An expression doesn't compile. The error has the first such field, and the place of the mistake.
    pub fn new(spec: &RemediationRuleSpec) -> Result<Self, (&'static str, cel::SyntaxError)> {
        let scope = Scope::default().with(Variable::Event);
        let compile = |field, text: Option<&String>| {
            let program = text.map(|text| Program::compile(text, scope)).transpose();
            program.map_err(|error| (field, error))
        };
        let name = spec.target.name.as_ref();
        let name = name.and_then(|name| name.expression.as_ref());
        let env = spec.action.run.iter().flat_map(|run| &run.env);
        let env = env.map(|(name, text)| {
            let program = Program::compile(text, scope);
            let program = program.map_err(|error| ("action.run.env", error))?;
            Ok((name.clone(), program))
        });
        let debounce = spec.action.run.as_ref().and_then(|it| it.debounce.as_ref());
        let key = debounce.and_then(|it| it.key.as_ref());
        let key = compile("action.run.debounce.key", key)?;
        Ok(Self {
            env: env.collect::<Result<_, _>>()?,
            keying: debounce.map(|debounce| Keying::new(debounce, key)),
            when: compile("when", spec.when.as_ref())?,
            name: compile("target.name.expression", name)?,
            system_namespace: DEFAULT_SYSTEM_NAMESPACE.to_owned(),
        })
    }

    /// Returns the rule's `debounce`, if it has one.
    #[must_use]
    pub const fn keying(&self) -> Option<&Keying> {
        self.keying.as_ref()
    }

    /// Returns the variables of the Job that a `RemediationRule` starts for an Observation. A variable that is null
    /// or absent is left out: the Job's template may have one of this name.
    ///
    /// # Errors
    /// An expression fails, or gives what no container can have as a variable.
    pub fn variables(
        &self,
        observation: &ObservationSpec,
    ) -> Result<BTreeMap<String, String>, String> {
        let inputs = event_inputs(observation);
        let mut variables = BTreeMap::new();
        for (name, program) in &self.env {
            let value = program.evaluate(&inputs, &mut Budget::default());
            let value = value.map_err(|fault| format!("action.run.env.{name}: {fault}"))?;
            let text = variable_text(value.content());
            let text = text.map_err(|why| format!("action.run.env.{name} {why}"))?;
            variables.extend(text.map(|text| (name.clone(), text)));
        }
        Ok(variables)
    }

    /// Returns the object that a rule changes for an Observation; `None` if it doesn't match. For a cluster-scoped kind
    /// (`is_cluster_wide`), the event's namespace is ignored, since it may just be the sender's own.
    ///
    /// # Errors
    /// An expression fails, the object's name is missing or invalid, or the rule doesn't allow its namespace.
    pub fn target(
        &self,
        rule: &RemediationRule,
        observation: &ObservationSpec,
        is_cluster_wide: bool,
    ) -> Result<Option<Target>, Refusal> {
        let event_type = rule.spec.matches.event_type.as_ref();
        // A rule without an event type matches all events except those that end an alert.
        let is_end = observation.ended == Some(true);
        if !event_type.map_or(!is_end, |it| *it == observation.event_type) {
            return Ok(None);
        }
        let inputs = event_inputs(observation);
        let evaluate = |field: &str, program: &Program| {
            let value = program.evaluate(&inputs, &mut Budget::default());
            value.map_err(|fault| Refusal::new("ExpressionErrors", format!("{field}: {fault}")))
        };
        let when = self.when.as_ref().map(|when| evaluate("when", when));
        match when.transpose()? {
            None | Some(Value::Bool(true)) => {}
            Some(Value::Bool(false)) => return Ok(None),
            Some(other) => {
                let kind = other.type_name();
                let why = format!("when gave a {kind}, not true or false");
                return Err(Refusal::new("ExpressionErrors", why));
            }
        }
        let target = &rule.spec.target;
        let resource = observation.resource.clone().unwrap_or_default();
        let fixed_name = target.name.as_ref().and_then(|name| name.value.clone());
        let name = match (fixed_name, &self.name) {
            (Some(fixed_name), _) => fixed_name,
            (None, Some(program)) => {
                let value = evaluate("target.name", program)?;
                cel::scalar_text(value.content()).unwrap_or_default()
            }
            (None, None) if resource.kind.as_ref() == Some(&target.kind) => {
                resource.name.unwrap_or_default()
            }
            (None, None) => {
                let kind = resource.kind.unwrap_or_else(|| "nothing".to_owned());
                let why = format!("the event is about {kind}: set target.name");
                return Err(Refusal::new("InvalidTarget", why));
            }
        };
        // The name is validated because it goes into the path of an API request.
        if !names::is_subdomain(&name) {
            return Err(invalid_name("object", &name));
        }
        let namespace = if is_cluster_wide {
            None
        } else {
            self.target_namespace(rule, resource.namespace)?
        };
        Ok(Some(Target {
            api_version: target.api_version.clone(),
            kind: target.kind.clone(),
            name,
            namespace,
        }))
    }

    /// Checks that the rule covers the namespace that an event has `named`, and returns it unless it is the rule's own.
    fn target_namespace(
        &self,
        rule: &RemediationRule,
        named: Option<String>,
    ) -> Result<Option<String>, Refusal> {
        let target = &rule.spec.target;
        let own = rule.metadata.namespace.as_deref().unwrap_or_default();
        let namespace = match named {
            // The namespace goes into the path of an API request, too.
            Some(named) if !names::is_namespace(&named) => {
                return Err(invalid_name("namespace", &named));
            }
            Some(named) => named,
            None if target.all_namespaces => {
                let why = "the event has no resource.namespace, which target.allNamespaces needs";
                return Err(Refusal::new("InvalidTarget", why));
            }
            None => own.to_owned(),
        };
        let is_covered_unlisted = if target.all_namespaces {
            !namespace.starts_with("kube-") && namespace != self.system_namespace
        } else {
            target.namespaces.is_empty() && namespace == own
        };
        if !is_covered_unlisted && !target.namespaces.contains(&namespace) {
            let advice = if target.all_namespaces {
                "target.allNamespaces covers those of the system only if they are listed"
            } else {
                "list it, or set target.allNamespaces"
            };
            let why = format!(
                "the object would be in namespace {namespace}, which target.namespaces doesn't list: {advice}"
            );
            return Err(Refusal::new("NamespaceNotAllowed", why));
        }
        Ok((namespace != own).then_some(namespace))
    }
}

fn invalid_name(of: &str, name: &str) -> Refusal {
    let shown: String = name.chars().take(MAX_NAME_SHOWN).collect();
    Refusal::new(
        "InvalidTarget",
        format!("{shown:?} is not a valid {of} name"),
    )
}

/// Returns a value as the text of a Job's variable; `None` for null. A list or a map becomes JSON.
fn variable_text(value: &Value) -> Result<Option<String>, String> {
    if matches!(value, Value::Null) {
        return Ok(None);
    }
    let text = if matches!(value, Value::List(_) | Value::Map(_)) {
        let json = cel::json_text(value, &mut Budget::for_output());
        json.map_err(|fault| format!("can't be written as JSON: {fault}"))?
    } else {
        let kind = value.type_name();
        let why = || format!("gave a value of the type {kind}, which is not a string: convert it");
        cel::scalar_text(value).ok_or_else(why)?
    };
    if text.len() > MAX_VARIABLE_BYTES {
        let bytes = text.len();
        return Err(format!(
            "gave {bytes} bytes, and a variable can have at most {MAX_VARIABLE_BYTES}"
        ));
    }
    if text.contains('\0') {
        return Err(
            "gave a string with a NUL character, which a variable can't contain".to_owned(),
        );
    }
    Ok(Some(text))
}

/// Returns the remediation that a rule creates for an Observation, under this name.
#[must_use]
pub fn remediation(
    name: &str,
    rule: &RemediationRule,
    target: Target,
    observation: &ObservationSpec,
) -> ZenAgentRemediation {
    let json = serde_json::to_value(observation).unwrap_or_default();
    let mut event = json.as_object().cloned().unwrap_or_default();
    let details = event.get("details");
    if details.is_some_and(|details| details.to_string().len() > MAX_DETAILS_BYTES) {
        let summary = event.remove("details").as_ref().and_then(short_summary);
        let details = summary.map(|summary| serde_json::json!({ "summary": summary }));
        event.extend(details.map(|details| ("details".to_owned(), details)));
    }
    let spec = ZenAgentRemediationSpec {
        target,
        action: rule.spec.action.change.clone(),
        verify: rule.spec.verify.clone(),
        approval: None,
        rule: Some(rule_ref(rule)),
        event,
    };
    let mut remediation = ZenAgentRemediation::new(name, spec);
    let meta = &mut remediation.metadata;
    meta.namespace.clone_from(&rule.metadata.namespace);
    remediation
}

/// Copies to a remediation what it needs of its Observation's metadata to ask whether its cause still holds.
pub fn note_cause(remediation: &mut ZenAgentRemediation, observation: &Observation) {
    let only = |texts: &Option<BTreeMap<String, String>>, names: &[&str]| {
        let mut texts = texts.clone()?;
        texts.retain(|name, _| names.contains(&name.as_str()));
        Some(texts).filter(|it| !it.is_empty())
    };
    let (from, to) = (&observation.metadata, &mut remediation.metadata);
    to.labels = only(&from.labels, &[ALERT_ID_LABEL]);
    to.annotations = only(&from.annotations, &[INGESTOR_UID, RECEIVED_AT, REOPENED_AT]);
}

/// Returns the reference by which a remediation names the rule, and its generation, that created it.
fn rule_ref(rule: &RemediationRule) -> MadeBy {
    let meta = &rule.metadata;
    MadeBy {
        name: meta.name.clone().unwrap_or_default(),
        uid: meta.uid.clone().unwrap_or_default(),
        generation: meta.generation.unwrap_or_default(),
    }
}

/// Returns the remediations that the rule with this UID has created.
fn made_by_rule<'a>(
    uid: Option<&String>,
    remediations: impl Iterator<Item = &'a ZenAgentRemediation>,
) -> impl Iterator<Item = &'a ZenAgentRemediation> {
    remediations
        .filter(move |remediation| remediation.spec.rule.as_ref().map(|rule| &rule.uid) == uid)
}

/// Whether a rule has a place for the remediation of an alert.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    Create,
    /// The target's remediation is open, or it ended too recently for the alert to be news.
    Repeat,
    Full,
}

#[must_use]
pub fn max_open(rule: &RemediationRule) -> u32 {
    rule.spec.max_open.unwrap_or(DEFAULT_MAX_OPEN)
}

#[must_use]
pub fn is_open(remediation: &ZenAgentRemediation) -> bool {
    let phase = remediation.status.as_ref().and_then(|status| status.phase);
    matches!(phase, None | Some(Phase::Proposed | Phase::Running))
}

/// Decides whether a rule may create a remediation for an Observation that was created at `observed_at`.
/// `present_uid` is that of the object which has the target's name now, if it could be read.
#[must_use]
pub fn may_create<'a>(
    rule: &RemediationRule,
    (target, present_uid): (&Target, Option<&str>),
    remediations: impl Iterator<Item = &'a ZenAgentRemediation>,
    observed_at: Millis,
    now: Millis,
) -> Admission {
    let mut taken = 0;
    for remediation in made_by_rule(rule.metadata.uid.as_ref(), remediations) {
        let status = remediation.status.as_ref();
        if status.is_some_and(is_withdrawn) {
            continue;
        }
        let uids = status
            .and_then(|it| it.target_uid.as_deref())
            .zip(present_uid);
        let is_open_for_it =
            is_open(remediation) && uids.is_none_or(|(planned, present)| planned == present);
        let ended_at = parse_time(status.and_then(|status| status.ended_at.as_ref()));
        // The alert's own time counts, so that a repeat that has waited can't revive a denied proposal.
        let is_recent = ended_at.is_some_and(|ended_at| ended_at.plus(COOLDOWN) > observed_at);
        if remediation.spec.target == *target && (is_open_for_it || is_recent) {
            return Admission::Repeat;
        }
        // One that ended without beginning, as when its patch is refused, counts for an hour. Nothing else limits these.
        let never_began = ended_at.is_some_and(|ended_at| ended_at.plus(HOUR) > now)
            && status.is_some_and(|status| status.began_at.is_none());
        // In an automatic rule, a denial must not release the brake against a flood.
        let is_freed = rule.spec.approval == Mode::Required
            && status.is_some_and(|status| status.phase == Some(Phase::Denied));
        taken += u32::from(is_open(remediation) || (never_began && !is_freed));
    }
    if taken < max_open(rule) {
        Admission::Create
    } else {
        Admission::Full
    }
}

/// Returns whether a rule gives an Observation up, because it is a day old, or dates from when the rule asked people.
#[must_use]
pub fn is_too_old(status: &RemediationRuleStatus, observed_at: Millis, now: Millis) -> bool {
    let automatic_since = parse_time(status.automatic_since.as_ref());
    observed_at.plus(MAX_AGE) < now || automatic_since.is_some_and(|since| observed_at < since)
}

/// Checks whether a remediation may begin without a person's approval, according to the current state of its rule.
///
/// # Errors
/// A person has to approve the remediation. The error has the reason in one word, and a message.
pub fn check_automatic_approval<'a>(
    remediation: &ZenAgentRemediation,
    rule: Option<&RemediationRule>,
    remediations: impl Iterator<Item = &'a ZenAgentRemediation> + Clone,
    now: Millis,
) -> Result<(), (&'static str, String)> {
    let rule = match rule {
        None => Err("the rule is gone"),
        Some(rule) if Some(rule_ref(rule)) != remediation.spec.rule => {
            Err("the rule has changed since it made this remediation")
        }
        Some(rule) if rule.spec.approval != Mode::Automatic => Err("the rule requires an approval"),
        Some(rule) => Ok(rule),
    };
    let rule = rule.map_err(|why| ("ApprovalRequired", why.to_owned()))?;
    let began_automatically = |other: &ZenAgentRemediation, within: Duration| {
        let status = other.status.as_ref().filter(|it| it.approved_by.is_none());
        let began_at = parse_time(status.and_then(|status| status.began_at.as_ref()));
        began_at.is_some_and(|at| at.plus(within) > now)
    };
    let target_uid = |it: &ZenAgentRemediation| it.status.as_ref()?.target_uid.clone();
    let has_same_target = |other: &ZenAgentRemediation| {
        other.spec.target == remediation.spec.target
            || target_uid(other).is_some() && target_uid(other) == target_uid(remediation)
    };
    let siblings = || made_by_rule(rule.metadata.uid.as_ref(), remediations.clone());
    if siblings().any(|it| began_automatically(it, ONCE_PER_OBJECT) && has_same_target(it)) {
        let why = "the rule has changed this object within 24 hours";
        return Err(("LimitReached", why.to_owned()));
    }
    let per_hour = rule.spec.remediations_per_hour();
    let in_last_hour = siblings().filter(|it| began_automatically(it, HOUR));
    if in_last_hour.count() >= usize::try_from(per_hour).unwrap_or(usize::MAX) {
        let why = format!("{per_hour} remediations of the rule have begun within an hour");
        return Err(("LimitReached", why));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value as Json, json};

    use super::*;

    const NOW: Millis = Millis(1_767_225_600_000);

    fn rule(change: impl FnOnce(&mut Json)) -> RemediationRule {
        let mut object = json!({
            "apiVersion": "zen.watcher.io/v1", "kind": "RemediationRule",
            "metadata": { "name": "r", "namespace": "shop", "uid": "r1", "generation": 1 },
            "spec": {
                "match": { "ingestor": "alerts", "eventType": "alert_firing" },
                "target": { "apiVersion": "apps/v1", "kind": "Deployment" },
                "action": { "restart": {} },
            },
        });
        change(&mut object["spec"]);
        serde_json::from_value(object).unwrap()
    }

    fn observation(change: impl FnOnce(&mut Json)) -> ObservationSpec {
        let mut spec = json!({
            "source": "alerts", "category": "operations", "severity": "high",
            "eventType": "alert_firing", "detectedAt": "2026-01-01T00:00:00Z",
            "resource": { "kind": "Deployment", "name": "web", "namespace": "shop" },
            "details": { "deployment": "db" },
        });
        change(&mut spec);
        serde_json::from_value(spec).unwrap()
    }

    fn target(rule: &RemediationRule, about: &ObservationSpec) -> Result<Option<String>, String> {
        let target = Rule::new(&rule.spec).unwrap().target(rule, about, false);
        let target = target.map_err(|it| format!("{}: {}", it.reason, it.message))?;
        Ok(target.map(|it| format!("{}/{}", it.namespace.unwrap_or_default(), it.name)))
    }

    #[test]
    fn the_event_names_the_target_within_bounds() {
        let web = observation(|_| {});
        let named = |name: &str| Ok(Some(name.to_owned()));
        let plain = rule(|_| {});
        assert_eq!(target(&plain, &web), named("/web"));
        let other = observation(|spec| spec["eventType"] = "alert_resolved".into());
        assert_eq!(target(&plain, &other), Ok(None));
        let ended = observation(|spec| spec["ended"] = true.into());
        assert_eq!(target(&plain, &ended), named("/web"), "its type is named");
        let any = rule(|spec| spec["match"] = json!({ "ingestor": "alerts" }));
        assert_eq!(target(&any, &ended), Ok(None));
        assert_eq!(target(&any, &web), named("/web"));
        let when = |text: &str| rule(|spec| spec["when"] = text.into());
        assert_eq!(target(&when("event.severity == 'low'"), &web), Ok(None));
        assert!(target(&when("event.details.missing == 1"), &web).is_err());
        let by = |text: &str| rule(|spec| spec["target"]["name"] = json!({ "expression": text }));
        assert_eq!(target(&by("event.details.deployment"), &web), named("/db"));
        assert_eq!(target(&by("event.details.?deployment"), &web), named("/db"));
        let error = target(&by("'../secrets/a'"), &web).unwrap_err();
        assert!(error.contains("not a valid object name"));
        let node = observation(|spec| spec["resource"]["kind"] = "Node".into());
        assert!(target(&plain, &node).unwrap_err().contains("about Node"));
        let elsewhere = observation(|spec| spec["resource"]["namespace"] = "bank".into());
        assert!(target(&plain, &elsewhere).is_err());
        let listed = |names: &[&str]| rule(|spec| spec["target"]["namespaces"] = json!(names));
        assert_eq!(target(&listed(&["bank"]), &elsewhere), named("bank/web"));
        // The rule's own namespace counts only if it is listed, or if none is.
        let nowhere = observation(|spec| spec["resource"]["namespace"] = Json::Null);
        for about in [&web, &nowhere] {
            assert!(target(&listed(&["bank"]), about).is_err());
            assert_eq!(target(&listed(&["bank", "shop"]), about), named("/web"));
            assert_eq!(target(&plain, about), named("/web"));
        }
    }

    #[test]
    fn all_namespaces_spares_the_system_and_needs_a_valid_name() {
        let wide = rule(|spec| {
            spec["target"]["allNamespaces"] = true.into();
            spec["target"]["namespaces"] = json!(["kube-public"]);
        });
        for (namespace, expected) in [
            (json!("bank"), "bank/web"),
            (json!("shop"), "/web"),
            (json!("kube-public"), "kube-public/web"),
            (json!("kube-system"), "NamespaceNotAllowed"),
            (json!("zen-system"), "NamespaceNotAllowed"),
            (json!("../x"), "InvalidTarget"),
            (json!("a.b"), "InvalidTarget"),
            (json!("a".repeat(64)), "InvalidTarget"),
            (json!(""), "InvalidTarget"),
            (Json::Null, "InvalidTarget"),
        ] {
            let about = observation(|spec| spec["resource"]["namespace"] = namespace);
            let result = target(&wide, &about).unwrap_or_else(Some).unwrap();
            assert!(result.starts_with(expected), "{result}");
        }
    }

    #[test]
    fn fields_that_a_patch_removes_never_widen_a_rule() {
        let elsewhere = observation(|spec| spec["resource"]["namespace"] = "bank".into());
        for namespaces in [Json::Null, json!([])] {
            let rule = rule(|spec| {
                spec["target"]["allNamespaces"] = true.into();
                spec["target"]["namespaces"] = json!(["bank"]);
                let patch = json!({ "allNamespaces": null, "namespaces": namespaces });
                json_patch::merge(&mut spec["target"], &patch);
            });
            let error = target(&rule, &elsewhere).unwrap_err();
            assert!(error.starts_with("NamespaceNotAllowed"), "{error}");
        }
    }

    #[test]
    fn variables_take_optional_values_lists_and_maps() {
        let about = observation(|spec| {
            spec["details"] = json!({ "tags": ["1.2", 7], "log": "x".repeat(40_000) });
        });
        let text = |expression: &str| {
            let action = json!({ "run": { "env": { "IT": expression } } });
            let rule = Rule::new(&rule(|spec| spec["action"] = action).spec).unwrap();
            rule.variables(&about).map(|mut all| all.remove("IT"))
        };
        for (expression, expected) in [
            ("event.resource.?name", Some("web")),
            ("event.details.?branch", None),
            ("null", None),
            ("event.details.?tags", Some(r#"["1.2",7]"#)),
            ("{'n': event.details.tags[1]}", Some(r#"{"n":7}"#)),
            ("json.encode(event.resource.name)", Some(r#""web""#)),
        ] {
            assert_eq!(text(expression).unwrap().as_deref(), expected);
        }
        for (expression, why) in [
            ("[event.details.log, event.details.log]", "80007 bytes"),
            ("'a\\x00'", "NUL"),
            ("b'a'", "type bytes"),
        ] {
            let error = text(expression).unwrap_err();
            assert!(error.contains(why), "{error}");
        }
    }

    #[test]
    fn cluster_wide_target_ignores_namespace() {
        let rule = rule(|spec| spec["target"]["kind"] = "Node".into());
        let resource = json!({ "kind": "Node", "name": "worker", "namespace": "monitoring" });
        let node = observation(|spec| spec["resource"] = resource);
        let compiled = Rule::new(&rule.spec).unwrap();
        assert!(compiled.target(&rule, &node, false).is_err());
        let target = compiled.target(&rule, &node, true).unwrap().unwrap();
        assert_eq!((&*target.name, target.namespace), ("worker", None));
    }

    /// Returns a `ZenAgentRemediation` that `rule` has created to change the object `name`, with this `status`.
    fn made(rule: &RemediationRule, name: &str, status: Json) -> ZenAgentRemediation {
        let about = observation(|spec| spec["resource"]["name"] = name.into());
        let target = Rule::new(&rule.spec).unwrap().target(rule, &about, false);
        let mut one = remediation("one", rule, target.unwrap().unwrap(), &about);
        one.status = serde_json::from_value(status).unwrap();
        one
    }

    #[test]
    fn a_target_has_one_remediation_and_a_rule_not_many() {
        let rule = rule(|_| {});
        let open = |name: &str| made(&rule, name, json!({ "phase": "Proposed" }));
        let web = open("web").spec.target;
        let has_room = |all: &[ZenAgentRemediation]| {
            may_create(&rule, (&web, None), all.iter(), NOW, NOW) == Admission::Create
        };
        assert!(has_room(&[open("db")]));
        assert!(!has_room(&[open("web")]));
        let ended = |at: &str| made(&rule, "web", json!({ "phase": "Failed", "endedAt": at }));
        assert!(!has_room(&[ended("2025-12-31T23:55:00Z")]));
        assert!(has_room(&[ended("2025-12-31T23:45:00Z")]));
        let many: Vec<_> = (0..20).map(|number| open(&format!("n{number}"))).collect();
        assert!(!has_room(&many));
        assert!(has_room(&many[1..]));
    }

    #[test]
    fn a_denial_frees_its_place_unless_the_rule_is_automatic() {
        for (approval, phase, expected) in [
            ("Required", "Denied", Admission::Create),
            ("Required", "Failed", Admission::Full),
            ("Automatic", "Denied", Admission::Full),
        ] {
            let rule = rule(|spec| {
                spec["approval"] = approval.into();
                spec["maxOpen"] = 1.into();
            });
            let status = json!({ "phase": phase, "endedAt": "2026-01-01T00:00:00Z" });
            let all = [made(&rule, "db", status)];
            let web = made(&rule, "web", Json::Null).spec.target;
            assert_eq!(
                may_create(&rule, (&web, None), all.iter(), NOW, NOW),
                expected
            );
        }
    }

    #[test]
    fn a_proposal_hides_no_alert_about_the_next_object_and_a_withdrawn_one_none_at_all() {
        let rule = rule(|spec| spec["maxOpen"] = 2.into());
        let withdrawn = json!({ "type": "Ready", "status": "True", "reason": "TargetGone", "message": "", "lastTransitionTime": "2026-01-01T00:00:00Z" });
        let all = [
            made(
                &rule,
                "web",
                json!({ "phase": "Proposed", "targetUid": "old" }),
            ),
            made(
                &rule,
                "web",
                json!({ "phase": "Expired", "endedAt": "2026-01-01T00:00:00Z", "conditions": [withdrawn] }),
            ),
        ];
        let admit = |uid| may_create(&rule, (&all[0].spec.target, uid), all.iter(), NOW, NOW);
        assert_eq!(
            [Some("old"), None, Some("new")].map(admit),
            [Admission::Repeat, Admission::Repeat, Admission::Create]
        );
    }

    #[test]
    fn an_old_repeat_never_revives_a_denied_proposal() {
        let rule = rule(|_| {});
        let status = json!({ "phase": "Denied", "endedAt": "2026-01-01T00:00:00Z" });
        let all = [made(&rule, "web", status)];
        let admit = |at| {
            may_create(
                &rule,
                (&all[0].spec.target, None),
                all.iter(),
                at,
                NOW.plus(HOUR),
            )
        };
        assert_eq!(admit(Millis(NOW.0 - 1_000)), Admission::Repeat);
        assert_eq!(admit(NOW.plus(COOLDOWN)), Admission::Create);
    }

    #[test]
    fn an_alert_waits_for_a_day_or_until_its_rule_is_automatic() {
        let mut status = RemediationRuleStatus::default();
        let earlier = Millis(NOW.0 - 1_000);
        assert!(!is_too_old(&status, NOW, NOW.plus(MAX_AGE)));
        assert!(is_too_old(&status, earlier, NOW.plus(MAX_AGE)));
        status.automatic_since = Some("2026-01-01T00:00:00Z".to_owned());
        assert!(is_too_old(&status, earlier, NOW));
        assert!(!is_too_old(&status, NOW, NOW));
    }

    #[test]
    fn limits_end_automatic_approval() {
        let rule = rule(|spec| {
            spec["approval"] = "Automatic".into();
            spec["perHour"] = 2.into();
        });
        let one = made(&rule, "web", json!({ "phase": "Proposed" }));
        let begins = |all: &[ZenAgentRemediation]| {
            let checked = check_automatic_approval(&one, Some(&rule), all.iter(), NOW);
            checked.map_err(|(reason, _)| reason)
        };
        assert_eq!(begins(&[]), Ok(()));
        let mut changed = rule.clone();
        changed.metadata.generation = Some(2);
        let mut careful = rule.clone();
        careful.spec.approval = Mode::Required;
        for (rule, expected) in [
            (None, "the rule is gone"),
            (Some(&changed), "has changed"),
            (Some(&careful), "requires an approval"),
        ] {
            let (reason, why) = check_automatic_approval(&one, rule, [].iter(), NOW).unwrap_err();
            assert_eq!(reason, "ApprovalRequired");
            assert!(why.contains(expected), "{why}");
        }
        let begun = |name: &str, at: &str| made(&rule, name, json!({ "beganAt": at }));
        let recent = "2025-12-31T23:30:00Z";
        let two = [begun("a", recent), begun("b", recent)];
        assert_eq!(begins(&two[1..]), Ok(()));
        assert_eq!(begins(&two), Err("LimitReached"));
        let before = "2025-12-31T12:00:00Z";
        assert_eq!(begins(&[begun("a", before), begun("b", recent)]), Ok(()));
        assert_eq!(begins(&[begun("web", before)]), Err("LimitReached"));
        // Remediations that a person has approved don't count.
        let approved = json!({ "beganAt": recent, "approvedBy": "me" });
        assert_eq!(begins(&[made(&rule, "web", approved)]), Ok(()));
    }

    #[test]
    fn large_details_are_not_copied() {
        let rule = rule(|_| {});
        let about = observation(|spec| spec["details"]["log"] = "x".repeat(20_000).into());
        let one = remediation("a", &rule, Target::default(), &about);
        assert_eq!(one.spec.event["eventType"], "alert_firing");
        assert!(!one.spec.event.contains_key("details"));
        let long = observation(|spec| spec["details"]["summary"] = "x".repeat(20_000).into());
        let one = remediation("a", &rule, Target::default(), &long);
        assert_eq!(
            one.spec.event["details"],
            json!({ "summary": "x".repeat(200) })
        );
        let small = made(&rule, "web", Json::Null);
        assert!(small.spec.event.contains_key("details"));
    }
}
