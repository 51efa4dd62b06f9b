//! Selects the Observations that a Destination sends.

use std::collections::BTreeMap;

use api::{DestinationSpec, Observation, ObservationSpec, observation::Severity};
use cel::{AsJson, Budget, DEPTH, Inputs, Program, Scope, UnguardedRead, Value, Variable};
use serde_json::json;

use crate::notify::{Item, KeyPrefix, audience, key_prefix::short_hash};

/// Maximum number of JSON values of an Observation that expressions can read. Its `details` have at most 64 KiB.
const MAX_VALUES: usize = 100_000;

/// Gateways send for the cores, and take up to 1 MiB.
const MAX_ITEM_BYTES: usize = 900 * 1_024;

/// Maximum size of the body that `webhook.body` makes, in bytes: the largest Observation, with room around it.
const MAX_BODY_BYTES: usize = 1_024 * 1_024;

/// Number of Destinations after which an event is dropped: one of them leads back to an Ingestor, which is a loop.
const MAX_HOPS: u32 = 3;

/// Source of the Observations by which Zen Fabric notifies people of its own objects.
pub(super) const OWN_SOURCE: &str = "zen-fabric";

/// Bytes of the digest in a default key. With a namespace and a source, it leaves room for the cluster's name.
const KEY_DIGEST_BYTES: usize = 16;

/// Name of the variable of `when` that has the labels of the resource's namespace.
const LABELS: &str = "namespaceLabels";

/// Fields of `event` that every Observation has.
const REQUIRED_FIELDS: [&str; 6] = [
    "category",
    "count",
    "detectedAt",
    "eventType",
    "severity",
    "source",
];

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Choice {
    Send,
    /// The Destination doesn't select the Observation.
    Skip,
    /// `when` gave neither true nor false, for this reason. The Observation isn't sent.
    WhenFailed(String),
    /// The Observation can't be sent, for this reason.
    Refuse(String),
}

/// A Destination's rules for what to send, with their CEL expressions compiled.
#[derive(Clone, Debug)]
pub struct Rules {
    min_severity: Severity,
    only_new: bool,
    is_pager: bool,
    when: Option<Program>,
    uses_namespace_labels: bool,
    key_expression: Option<Program>,
    resolve_if: Option<Program>,
    body: Option<Program>,
}

impl Rules {
    /// Compiles the CEL expressions of a Destination.
    ///
    /// # Errors
    /// An expression doesn't compile. The error has the first such field, and the place of the mistake.
    pub fn new(spec: &DestinationSpec) -> Result<Self, (&'static str, cel::SyntaxError)> {
        let scope = Scope::default().with(Variable::Event);
        let compile = |field, text: Option<&String>| {
            let program = text.map(|text| Program::compile(text, scope)).transpose();
            program.map_err(|error| (field, error))
        };
        let pager = spec.pager_duty.as_ref();
        let key = pager.and_then(|pager| pager.key.as_ref());
        let resolve_if = pager.and_then(|pager| pager.resolve_if.as_ref());
        let body = spec.webhook.as_ref().and_then(|it| it.body.as_ref());
        let with_labels = |text| Program::compile_with(text, scope, vec![LABELS.into()]);
        let when = spec.when.as_deref().map(with_labels).transpose();
        Ok(Self {
            min_severity: spec.min_severity,
            only_new: spec.sends_only_new(),
            is_pager: pager.is_some(),
            when: when.map_err(|error| ("when", error))?,
            // It compiles with the variable, so nothing else can be wrong without it.
            uses_namespace_labels: compile("when", spec.when.as_ref()).is_err(),
            key_expression: compile("pagerDuty.key", key)?,
            resolve_if: compile("pagerDuty.resolveIf", resolve_if)?,
            body: compile("webhook.body", body)?,
        })
    }

    #[must_use]
    pub const fn uses_namespace_labels(&self) -> bool {
        self.uses_namespace_labels
    }

    /// Returns how to mend the first read in `when` that fails on Observations without that field, if it has one.
    #[must_use]
    pub fn when_advice(&self) -> Option<String> {
        let may_be_missing = |path: &[&str]| match path {
            ["event", field, ..] => !REQUIRED_FIELDS.contains(field),
            _ => path.first() == Some(&LABELS),
        };
        let reads = self.when.as_ref()?.unguarded_reads(may_be_missing);
        let UnguardedRead { field, guarded } = reads.first()?;
        Some(format!("where {field} may be missing, write {guarded}"))
    }

    /// Returns whether `minSeverity` and `when` select an open Observation. `event` gives its [`event_inputs`], which
    /// the caller makes once for all Destinations.
    #[must_use]
    pub fn selects<'a>(
        &self,
        severity: Severity,
        event: impl FnOnce() -> &'a Inputs,
        namespace_labels: &BTreeMap<String, String>,
    ) -> bool {
        severity <= self.min_severity
            && self.when.as_ref().is_none_or(|when| {
                let labels = label_values(namespace_labels);
                let value = when.evaluate_with(event(), labels, &mut Budget::default());
                matches!(value, Ok(Value::Bool(true)))
            })
    }

    /// Does what [`Self::choose`] does, and also sends an end whose audience has this Destination, which is `member`.
    /// Returns what to send.
    #[must_use]
    pub fn choose_news(
        &self,
        news: Item,
        member: &str,
        namespace_labels: &BTreeMap<String, String>,
    ) -> (Item, Choice, Option<String>) {
        // PagerDuty can only trigger or resolve. `Unreported` is no evidence, and no end may follow a late beginning.
        if self.is_pager && !self.only_new && (news.is_unreported() || news.is_late_beginning()) {
            return (news, Choice::Skip, None);
        }
        let (choice, error) = self.choose(&news, namespace_labels);
        let is_owed =
            !self.only_new && news.is_resolved() && audience::has(news.audience(), member);
        if !is_owed || matches!(choice, Choice::Send | Choice::Refuse(_)) {
            return (news, choice, error);
        }
        let end = news.into_unselected_end(self.is_pager);
        let (choice, error) = self.check_sendable(&end, error);
        (end, choice, error)
    }

    /// Decides whether to send an Observation. The second value is the error of another expression than `when`, for
    /// the status.
    #[must_use]
    pub fn choose(
        &self,
        item: &Item,
        namespace_labels: &BTreeMap<String, String>,
    ) -> (Choice, Option<String>) {
        // Severities sort from the most severe to the least.
        let is_severe_enough = item.spec.severity <= self.min_severity;
        let resolve_if = self.resolve_if_for(item);
        if !is_severe_enough && resolve_if.is_none() {
            return (Choice::Skip, None);
        }
        let labels = label_values(namespace_labels);
        let when = self
            .when
            .as_ref()
            .map(|when| to_bool(&evaluate_with(when, item, labels)?));
        if when == Some(Ok(false)) {
            return (Choice::Skip, None);
        }
        let resolve_error = resolve_if.and_then(|it| condition(it, item).err());
        let resolve_error = resolve_error
            .map(|why| failure("pagerDuty.resolveIf", item, "so its `ended` decides", &why));
        if !is_severe_enough && !self.resolves(item) {
            return (Choice::Skip, resolve_error);
        }
        if let Some(Err(why)) = when {
            return (Choice::WhenFailed(why), resolve_error);
        }
        self.check_sendable(item, resolve_error)
    }

    /// Returns `Send` or `Refuse` for an Observation that is to be sent, and the error for the status.
    fn check_sendable(&self, item: &Item, earlier: Option<String>) -> (Choice, Option<String>) {
        let key_error = self
            .own_key(item)
            .err()
            .map(|why| failure("pagerDuty.key", item, "which has the default key", &why));
        let mut cel_error = earlier.or(key_error);
        let reason = if item.body.len() > MAX_ITEM_BYTES {
            "it is larger than a gateway takes".to_owned()
        } else if item.hops() >= MAX_HOPS {
            format!(
                "its event has come through {MAX_HOPS} Destinations: one of them sends to an Ingestor whose Observations it gets"
            )
        } else if let Some(Err(why)) = self.body(item) {
            cel_error = Some(failure("webhook.body", item, "which is skipped", &why));
            why
        } else {
            return (Choice::Send, cel_error);
        };
        (Choice::Refuse(reason), cel_error)
    }

    /// Returns the body of the request that sends an Observation, if the Destination has an expression for it.
    ///
    /// # Errors
    /// The expression fails for this Observation, or its result is too large.
    #[must_use]
    pub fn body(&self, item: &Item) -> Option<Result<String, String>> {
        let value = evaluate(self.body.as_ref()?, item);
        Some(value.and_then(|value| body_text(&value)))
    }

    /// Returns whether an Observation closes an incident in PagerDuty: by `resolveIf`, or by its `ended` if there is no
    /// such expression or if it fails.
    #[must_use]
    pub fn resolves(&self, item: &Item) -> bool {
        let result = self
            .resolve_if_for(item)
            .and_then(|it| condition(it, item).ok());
        result.unwrap_or_else(|| item.is_resolved())
    }

    /// `resolveIf` is written for a sender's alerts, and would resolve the incident of the notice that `when` fails. It
    /// would leave others open: those of delivery notices, findings and proposals, and those that `when` has lost.
    fn resolve_if_for(&self, item: &Item) -> Option<&Program> {
        self.resolve_if
            .as_ref()
            .filter(|_| !item.is_delivery_notice() && !item.is_when_failed_notice())
            .filter(|_| !item.is_end_by_change() && !item.is_unselected_end())
    }

    /// Returns the key of an Observation's PagerDuty incident: the result of `pagerDuty.key`, or else a default.
    /// `prefix` is `None` only in a dry run, which has no cluster.
    #[must_use]
    pub fn incident_key(&self, item: &Item, prefix: Option<&KeyPrefix>) -> String {
        let own = self.own_key(item).ok().flatten();
        match (own.filter(|_| !item.is_when_failed_notice()), prefix) {
            (Some(key), Some(prefix)) => prefix.before_own_key(key),
            (Some(key), None) => key,
            (None, Some(prefix)) => prefix.before_default_key(&self.default_key(item)),
            (None, None) => self.default_key(item),
        }
    }

    /// Evaluates `pagerDuty.key`. `None`: there is no such expression, or it gives null, nothing or an empty text.
    fn own_key(&self, item: &Item) -> Result<Option<String>, String> {
        let Some(program) = &self.key_expression else {
            return Ok(None);
        };
        let value = evaluate(program, item)?;
        let value = value.content();
        match cel::scalar_text(value) {
            Some(text) => Ok(Some(text).filter(|text| !text.is_empty())),
            None if matches!(value, Value::Null) => Ok(None),
            None => Err(format!(
                "it gave a {}, not a string or a number",
                value.type_name()
            )),
        }
    }

    /// Returns a key of all that tells alerts apart and is the same for an alert and its end.
    fn default_key(&self, item: &Item) -> String {
        let Ok(Observation { spec, .. }) = item.observation() else {
            return item.namespaced_name();
        };
        let prefix = format!("{}/{}", item.metadata.namespace, spec.source);
        // Alerts have a `lifecycle` too, but an incident must keep the key under which it was opened.
        let is_alert = item.spec.ended.is_some() && !item.is_end_by_change();
        if let Some(lifecycle) = item.lifecycle().filter(|_| !is_alert) {
            return format!("{prefix}/{}", lifecycle.id);
        }
        let alert = spec.alert_identity();
        let has_name =
            alert.is_some() || spec.resource.as_ref().is_some_and(|it| it.name.is_some());
        // An alert and its end mostly differ in their event types, so the key leaves the type out. It stays if nothing
        // else has a name, and in Zen Fabric's own notifications, whose ends have the same type.
        let can_resolve = self.resolve_if.is_some() || item.spec.ended.is_some();
        let has_type = !can_resolve || !has_name || spec.source == OWN_SOURCE;
        let event_type = has_type.then_some(&spec.event_type);
        let identity = json!([event_type, spec.resource, alert]).to_string();
        let digest = short_hash(&identity, KEY_DIGEST_BYTES);
        format!("{prefix}/{digest}")
    }
}

fn failure(field: &str, item: &Item, effect: &str, why: &str) -> String {
    let title = item.namespaced_name();
    format!("`{field}` failed for {title}, {effect}: {why}")
}

/// Returns the values of the variables that only `when` has.
fn label_values(namespace_labels: &BTreeMap<String, String>) -> Vec<Value> {
    let labels = namespace_labels.iter();
    let labels = labels.map(|(name, value)| (&**name, Value::text(value)));
    vec![Value::record(labels.collect())]
}

/// Evaluates an expression that must give true or false.
fn condition(program: &Program, item: &Item) -> Result<bool, String> {
    to_bool(&evaluate(program, item)?)
}

fn to_bool(value: &Value) -> Result<bool, String> {
    if let Value::Bool(result) = value {
        return Ok(*result);
    }
    Err(format!(
        "it gave a {}, not true or false",
        value.type_name()
    ))
}

fn body_text(value: &Value) -> Result<String, String> {
    let json = AsJson::new(value, &mut Budget::for_output()).map_err(|fault| fault.to_string())?;
    let bytes = cel::json_len(&json);
    if bytes > MAX_BODY_BYTES {
        return Err(format!(
            "it gave {bytes} bytes, and a body may have {MAX_BODY_BYTES}; let it select less"
        ));
    }
    serde_json::to_string(&json).map_err(|error| error.to_string())
}

fn evaluate(program: &Program, item: &Item) -> Result<Value, String> {
    evaluate_with(program, item, Vec::new())
}

fn evaluate_with(program: &Program, item: &Item, values: Vec<Value>) -> Result<Value, String> {
    let observation = item.observation();
    let observation = observation.map_err(|error| format!("it can't be read: {error}"))?;
    let value = program.evaluate_with(
        &event_inputs(&observation.spec),
        values,
        &mut Budget::default(),
    );
    value.map_err(|fault| fault.to_string())
}

/// Returns the CEL variable `event` of an Observation, with the same fields as in an Ingestor's filters.
#[must_use]
pub fn event_inputs(spec: &ObservationSpec) -> Inputs {
    let json = serde_json::to_value(spec).unwrap_or_default();
    let fields = json.as_object().into_iter().flatten();
    let fields = fields.filter_map(|(name, value)| {
        let value = if name == "detectedAt" {
            Value::Timestamp(spec.detected_at.0)
        } else {
            cel::from_json(&value.to_string(), DEPTH, MAX_VALUES).ok()?
        };
        Some((name.as_str(), value))
    });
    let mut inputs = Inputs::default();
    inputs.set(Variable::Event, Value::record(fields.collect()));
    inputs
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::notify::{
        news::tests::{CHANGED_AT, finding},
        sample_item,
    };

    fn observation(severity: &str, event_type: &str) -> Item {
        sample_item(json!({ "/spec/severity": severity, "/spec/eventType": event_type }))
    }

    fn rules(spec: serde_json::Value) -> Result<Rules, (&'static str, cel::SyntaxError)> {
        Rules::new(&serde_json::from_value(spec).unwrap())
    }

    fn told(spec: &serde_json::Value, stored: Item, member: &str) -> Option<Item> {
        let rules = rules(spec.clone()).unwrap();
        let news = stored.into_news(rules.only_new);
        let (news, choice, _) = rules.choose_news(news, member, &BTreeMap::new());
        (choice == Choice::Send).then_some(news)
    }

    #[test]
    fn the_audience_brings_only_an_end_and_no_details() {
        let webhook = json!({ "url": "https://a.test" });
        let fixed = || finding("Fixed", Some(CHANGED_AT));
        for (field, value) in [
            ("minSeverity", "critical"),
            ("when", "false"),
            ("when", "namespaceLabels.team == 'shop'"),
        ] {
            let mut spec = json!({ "webhook": webhook, field: value });
            let end = told(&spec, fixed(), "me").unwrap();
            let sent = end.observation().unwrap().spec;
            assert!(sent.details.is_empty() && sent.ended == Some(true));
            assert_eq!(told(&spec, fixed(), "stranger"), None);
            assert_eq!(told(&spec, finding("Open", Some(CHANGED_AT)), "me"), None);
            assert_eq!(told(&spec, finding("Open", None), "me"), None);
            spec["onlyNew"] = true.into();
            assert_eq!(told(&spec, fixed(), "me"), None);
        }
        let selected = told(&json!({ "webhook": webhook }), fixed(), "stranger").unwrap();
        assert!(!selected.observation().unwrap().spec.details.is_empty());
    }

    #[test]
    fn own_bodies_and_keys_get_only_what_is_new_unless_they_ask() {
        let secret = json!({ "name": "a" });
        for (mut spec, by_default) in [
            (
                json!({ "webhook": { "secretRef": secret, "body": "event" } }),
                true,
            ),
            (
                json!({ "pagerDuty": { "secretRef": secret, "key": "'a'" } }),
                true,
            ),
            (
                json!({ "pagerDuty": { "secretRef": secret, "resolveIf": "true" } }),
                false,
            ),
            (json!({ "slack": { "secretRef": secret } }), false),
        ] {
            assert_eq!(rules(spec.clone()).unwrap().only_new, by_default);
            spec["onlyNew"] = (!by_default).into();
            assert_eq!(rules(spec).unwrap().only_new, !by_default);
        }
    }

    #[test]
    fn evidence_resolves_a_findings_own_incident_whatever_resolve_if_says() {
        for when in ["true", "!event.?ended.orValue(false)"] {
            let pager = json!({ "secretRef": { "name": "a" }, "resolveIf": "false" });
            let spec = json!({ "pagerDuty": pager, "when": when });
            let rules = rules(spec.clone()).unwrap();
            for state in ["Open", "Fixed", "Gone", "Accepted", "Replaced"] {
                let news = told(&spec, finding(state, Some(CHANGED_AT)), "me").unwrap();
                assert_eq!(rules.resolves(&news), state != "Open");
                assert_eq!(rules.incident_key(&news, None), "team/test/7k2");
            }
            let unreported = finding("Unreported", Some(CHANGED_AT));
            assert_eq!(told(&spec, unreported, "me"), None);
        }
    }

    #[test]
    fn an_alerts_key_depends_neither_on_its_lifecycle_nor_on_who_selects_its_end() {
        let pager = json!({ "secretRef": { "name": "a" }, "resolveIf": "false" });
        let spec = json!({ "pagerDuty": pager, "minSeverity": "critical" });
        let rules = rules(spec.clone()).unwrap();
        let beginning = sample_item(json!({ "/spec/ended": false }));
        let end = sample_item(json!({
            "/metadata/annotations": { "zen.io/audience": "me" }, "/spec/ended": true,
            "/spec/lifecycle": finding("Resolved", None).spec.lifecycle,
        }));
        let late = sample_item(json!({
            "/metadata/generation": 1, "/spec/severity": "critical", "/spec/ended": false,
            "/spec/lifecycle": end.spec.lifecycle,
        }));
        assert_eq!(told(&spec, late, "me"), None);
        let end = told(&spec, end, "me").unwrap();
        assert!(rules.resolves(&end));
        let [before, after] = [beginning, end].map(|it| rules.incident_key(&it, None));
        assert_eq!(before, after);
    }

    #[test]
    fn a_large_body_is_refused() {
        let item = sample_item(json!({ "/spec/details": { "text": "x".repeat(10_000) } }));
        let choose = |copies: usize| {
            let body = format!("lists.range({copies}).map(n, event.details.text)");
            let spec = json!({ "webhook": { "url": "https://e.test", "body": body } });
            rules(spec).unwrap().choose(&item, &BTreeMap::new())
        };
        assert_eq!(choose(100), (Choice::Send, None));
        let (Choice::Refuse(why), Some(_)) = choose(1_500) else {
            panic!("it is sent");
        };
        assert!(why.contains("a body may have 1048576"), "{why}");
    }

    #[test]
    fn an_alert_and_its_end_are_one_incident() {
        let rules = rules(json!({
            "pagerDuty": {
                "secretRef": { "name": "pagerduty" },
                "key": "has(event.details.fingerprint) ? event.details.fingerprint : event.details.alertname + '/' + event.resource.name",
                "resolveIf": "event.eventType == 'alert_resolved'",
            },
            "minSeverity": "critical",
        }));
        let rules = rules.unwrap();
        let firing = observation("critical", "alert_firing");
        let resolved = observation("info", "alert_resolved");
        assert_eq!(
            rules.choose(&firing, &BTreeMap::new()),
            (Choice::Send, None)
        );
        assert_eq!(
            rules.choose(&resolved, &BTreeMap::new()),
            (Choice::Send, None)
        );
        let minor = observation("high", "alert_firing");
        assert_eq!(rules.choose(&minor, &BTreeMap::new()), (Choice::Skip, None));
        assert!(!rules.resolves(&firing) && rules.resolves(&resolved));
        assert_eq!(rules.incident_key(&firing, None), "Down/10.0.0.7:9100");
        assert_eq!(rules.incident_key(&resolved, None), "Down/10.0.0.7:9100");
        let details = json!({ "/spec/details": { "fingerprint": "f1" } });
        assert_eq!(rules.incident_key(&sample_item(details), None), "f1");
    }

    #[test]
    fn a_delivery_notice_resolves_whatever_resolve_if_says() {
        let pager = json!({ "secretRef": { "name": "a" }, "resolveIf": "event.eventType == 'ok'" });
        let rules = rules(json!({ "pagerDuty": pager })).unwrap();
        for (source, ended, resolves) in [
            (OWN_SOURCE, false, false),
            (OWN_SOURCE, true, true),
            ("mail", true, false),
        ] {
            let changes = json!({ "/spec/source": source, "/spec/eventType": "delivery_failing" });
            let mut item = sample_item(changes);
            item.spec.ended = Some(ended);
            assert_eq!(rules.resolves(&item), resolves, "{source} {ended}");
        }
    }

    #[test]
    fn optional_key_counts_as_its_content() {
        let pager = json!({ "secretRef": { "name": "a" }, "key": "event.details.?fingerprint" });
        let rules = rules(json!({ "pagerDuty": pager })).unwrap();
        let details = json!({ "/spec/details": { "fingerprint": "f1" } });
        assert_eq!(rules.incident_key(&sample_item(details), None), "f1");
    }

    #[test]
    fn default_key_joins_alert_and_end() {
        let are_one = |pager: &serde_json::Value, has_resource: bool| {
            let rules = rules(json!({ "pagerDuty": pager })).unwrap();
            let incident = |event_type| {
                let name = has_resource.then_some("shop");
                let changes = json!({ "/spec/resource/name": name, "/spec/eventType": event_type, "/spec/details": {} });
                rules.incident_key(&sample_item(changes), None)
            };
            incident("alert_firing") == incident("alert_resolved")
        };
        let secret = json!({ "name": "pagerduty" });
        let resolving =
            json!({ "secretRef": secret, "resolveIf": "event.eventType == 'alert_resolved'" });
        assert!(are_one(&resolving, true));
        assert!(!are_one(&resolving, false));
        assert!(!are_one(&json!({ "secretRef": secret }), true));
    }

    #[test]
    fn different_alerts_have_different_default_keys() {
        let rules = rules(json!({ "pagerDuty": { "secretRef": { "name": "a" } } })).unwrap();
        let labelled = |disk| json!({ "alertname": "Down", "labels": { "disk": disk } });
        let alerts = [
            json!({}),
            json!({ "/metadata/namespace": "other" }),
            json!({ "/spec/source": "other" }),
            json!({ "/spec/resource/name": "other" }),
            json!({ "/spec/resource/name": null }),
            json!({ "/spec/details/alertname": "Slow" }),
            json!({ "/spec/details": labelled("a") }),
            json!({ "/spec/details": labelled("b") }),
            json!({ "/spec/details": { "alertname": "Down", "fingerprint": "f1" } }),
            json!({ "/spec/details": { "alertname": "Down", "fingerprint": "f2" } }),
        ];
        let key = |changes: &serde_json::Value, event_type: &str, ended| {
            let mut changes = changes.clone();
            changes["/spec/eventType"] = event_type.into();
            let mut item = sample_item(changes);
            item.spec.ended = Some(ended);
            rules.incident_key(&item, None)
        };
        let mut keys = std::collections::BTreeSet::new();
        for alert in &alerts {
            assert_eq!(key(alert, "firing", false), key(alert, "resolved", true));
            assert!(keys.insert(key(alert, "firing", false)), "{alert}");
        }
        let own = json!({ "/spec/source": OWN_SOURCE, "/spec/details": {} });
        assert_ne!(key(&own, "sender_silent", false), key(&own, "other", false));
    }

    #[test]
    fn failing_key_and_resolve_if_are_reported() {
        let error = |field: &str, expression: &str, severity| {
            let pager = json!({ "secretRef": { "name": "a" }, field: expression });
            let rules = rules(json!({ "pagerDuty": pager, "minSeverity": "high" })).unwrap();
            let (choice, error) = rules.choose(&observation(severity, "x"), &BTreeMap::new());
            assert_eq!(choice == Choice::Send, severity == "high");
            error.unwrap_or_default()
        };
        for (field, expression, severity, cause) in [
            ("key", "event.details.rul", "high", "rul"),
            ("key", "['a']", "high", "it gave a list"),
            ("resolveIf", "event.details.stat == 'ok'", "high", "stat"),
            ("resolveIf", "event.eventType", "low", "not true or false"),
        ] {
            let error = error(field, expression, severity);
            let beginning = format!("`pagerDuty.{field}` failed for team/one");
            assert!(
                error.starts_with(&beginning) && error.contains(cause),
                "{error}"
            );
        }
        assert_eq!(error("key", "event.details.?rule", "high"), "");
    }

    #[test]
    fn only_true_sends_to_any_receiver() {
        let secret = json!({ "secretRef": { "name": "a" } });
        for receiver in ["webhook", "slack", "teams", "pagerDuty"] {
            let with = |when: &str| rules(json!({ receiver: secret, "when": when }));
            let choose = |when| {
                let rules = with(when).unwrap();
                rules.choose(&observation("info", "x"), &BTreeMap::new()).0
            };
            assert_eq!(choose("event.eventType == 'x'"), Choice::Send);
            let before_2026 = "event.detectedAt < timestamp('2026-01-01T00:00:00Z')";
            assert_eq!(choose(before_2026), Choice::Skip);
            for when in [
                "event.details.missing == 1",
                "namespaceLabels.team == 'shop'",
                "int(event.eventType) > 1",
                "lists.range(1000).all(a, lists.range(1000).all(b, true))",
                "event.?ended",
                "'true'",
                "null",
            ] {
                assert!(matches!(choose(when), Choice::WhenFailed(_)), "{when}");
            }
            assert_eq!(with("event.source = 'a'").unwrap_err().0, "when");
        }
    }

    #[test]
    fn a_failing_when_counts_only_what_would_be_sent() {
        let pager = json!({ "secretRef": { "name": "a" }, "resolveIf": "event.eventType == 'ok'" });
        let spec = json!({ "pagerDuty": pager, "minSeverity": "high", "when": "event.ended" });
        let rules = rules(spec).unwrap();
        let choose = |event_type| rules.choose(&observation("low", event_type), &BTreeMap::new());
        assert_eq!(choose("down").0, Choice::Skip);
        assert!(matches!(choose("ok").0, Choice::WhenFailed(_)));
    }

    #[test]
    fn advice_names_just_the_fields_that_an_observation_can_lack() {
        let with = |when: &str| {
            rules(json!({ "slack": { "secretRef": { "name": "a" } }, "when": when })).unwrap()
        };
        let bare = sample_item(json!({ "/spec/resource": null, "/spec/details": {} }));
        for field in REQUIRED_FIELDS {
            let rules = with(&format!("event.{field} == event.{field}"));
            assert_eq!(rules.when_advice(), None);
            assert_eq!(rules.choose(&bare, &BTreeMap::new()).0, Choice::Send);
        }
        for (when, form) in [
            (
                "event.details.team == 'a'",
                "event.?details.?team.orValue('')",
            ),
            ("has(event.details.team)", "event.?details.?team.hasValue()"),
            ("!event.ended", "event.?ended.orValue(false)"),
            (
                "namespaceLabels.team == 'a'",
                "namespaceLabels.?team.orValue('')",
            ),
        ] {
            let advice = with(when).when_advice().unwrap();
            assert!(advice.ends_with(&format!("write {form}")), "{advice}");
        }
    }

    #[test]
    fn ended_observation_resolves_its_incident() {
        let rules = rules(json!({
            "pagerDuty": { "secretRef": { "name": "pagerduty" } }, "minSeverity": "critical",
        }));
        let rules = rules.unwrap();
        let alert = |severity: &str, ended: bool| {
            let mut item = observation(severity, &format!("ended_{ended}"));
            item.spec.ended = Some(ended);
            item
        };
        let (begins, ends) = (alert("critical", false), alert("critical", true));
        assert_eq!([&begins, &ends].map(|it| rules.resolves(it)), [false, true]);
        assert_eq!(
            rules.incident_key(&begins, None),
            rules.incident_key(&ends, None)
        );
        assert_eq!(rules.choose(&ends, &BTreeMap::new()), (Choice::Send, None));
        assert_eq!(
            rules.choose(&alert("high", true), &BTreeMap::new()),
            (Choice::Skip, None)
        );
    }

    #[test]
    fn unsendable_observation_is_refused() {
        let body = "{'text': event.details.alertname}";
        let rules = rules(json!({ "webhook": { "url": "https://a.test", "body": body } })).unwrap();
        let sent = observation("info", "x");
        assert_eq!(rules.body(&sent).unwrap().unwrap(), r#"{"text":"Down"}"#);
        assert_eq!(rules.choose(&sent, &BTreeMap::new()), (Choice::Send, None));
        let round = json!({ "/metadata/annotations": { "zen.io/hops": "3" } });
        let large = json!({ "/spec/details": { "alertname": "x".repeat(MAX_ITEM_BYTES) } });
        let without = json!({ "/spec/details": { "other": 1 } });
        for (change, why, is_mistake) in [
            (round, "3 Destinations", false),
            (large, "larger", false),
            (without, "alertname", true),
        ] {
            let (choice, mistake) = rules.choose(&sample_item(change), &BTreeMap::new());
            let is_refused = matches!(choice, Choice::Refuse(it) if it.contains(why));
            assert!(is_refused, "{why}");
            assert_eq!(mistake.is_some(), is_mistake);
        }
    }

    #[test]
    fn a_clusters_name_begins_every_key_and_its_hash_the_default_ones() {
        let item = observation("high", "disk_full");
        let key = |own: Option<&str>, prefix: Option<&KeyPrefix>| {
            let spec = json!({ "pagerDuty": { "secretRef": { "name": "key" }, "key": own } });
            rules(spec).unwrap().incident_key(&item, prefix)
        };
        let name = KeyPrefix::Name("Prod_1.eu".to_owned());
        // The SHA-256 of "abc" begins so. Another hash would orphan all open incidents.
        let (hash, hashed) = (KeyPrefix::of_uid("abc"), "ba7816bf8f01");
        let default = key(None, None);
        for without_result in [None, Some("event.details.missing"), Some("''")] {
            assert_eq!(
                key(without_result, Some(&name)),
                format!("Prod_1.eu/{default}")
            );
            assert_eq!(
                key(without_result, Some(&hash)),
                format!("{hashed}/{default}")
            );
        }
        let own = Some("event.eventType");
        assert_eq!(key(own, Some(&name)), "Prod_1.eu/disk_full");
        assert_eq!(key(own, Some(&hash)), "disk_full");
    }

    #[test]
    fn when_sees_the_labels_of_the_resources_namespace() {
        let when = |text: &str| {
            rules(json!({ "slack": { "secretRef": { "name": "url" } }, "when": text })).unwrap()
        };
        assert!(!when("event.source != 'namespaceLabels'").uses_namespace_labels());
        let rules = when("['shop'].exists(it, namespaceLabels.?team.orValue('') == it)");
        assert!(rules.uses_namespace_labels());
        let choose = |name: &str, value: &str| {
            rules.choose(
                &observation("high", "oom"),
                &[(name.to_owned(), value.to_owned())].into(),
            )
        };
        assert_eq!(choose("team", "shop"), (Choice::Send, None));
        assert_eq!(choose("tier", "shop"), (Choice::Skip, None));
    }
}
