//! Dry-runs a Destination or a remediation rule on Observations.

use std::{collections::BTreeMap, iter};

use serde::Serialize;
use serde_json::{Value, json};

use super::title;
use crate::{objects::kind, validate::Document};
use api::{Destination, ObservationSpec, RemediationRule, decision::Identity};
use decide::names;
use delivery::{Choice, Item, Rules};
use remedy::rules::Rule;

#[derive(Serialize)]
pub(super) struct Reaction {
    object: String,
    #[serde(skip)]
    verb: &'static str,
    /// Number of Observations that the object can see.
    total: usize,
    matches: Vec<Match>,
}

/// What becomes of an Observation that a Destination or a rule selects.
#[derive(Default, Serialize)]
struct Match {
    observation: String,
    title: String,
    /// False if nothing is sent or started, because of `error`.
    succeeds: bool,
    error: Option<String>,
    target: Option<String>,
    /// What expressions give, by the names of their fields: `body`, `key`, `debounce.key`, or `env.NAME`.
    values: BTreeMap<String, Value>,
}

impl Reaction {
    /// Runs Observations through a Destination or a rule. `None`: the document is neither, or gets no Observations.
    pub(super) fn new(document: &Document, observations: &[Item]) -> Option<Self> {
        let object = document.object.clone();
        match kind(&object) {
            "Destination" => {
                let Destination { metadata, spec, .. } = serde_json::from_value(object).ok()?;
                let rules = Rules::new(&spec)
                    .ok()
                    .filter(|_| !spec.gets_forwarded_events())?;
                let namespace = metadata.namespace.filter(|_| !spec.all_namespaces);
                let try_one =
                    |item: &Item| try_destination(&rules, spec.pager_duty.is_some(), item);
                Some(Self::of(
                    document,
                    "sends",
                    namespace,
                    observations,
                    try_one,
                ))
            }
            "RemediationRule" => {
                let rule: RemediationRule = serde_json::from_value(object).ok()?;
                let compiled = Rule::new(&rule.spec).ok()?;
                let namespace = rule.metadata.namespace.clone();
                let try_one = |item: &Item| try_rule(&rule, &compiled, item);
                Some(Self::of(
                    document,
                    "takes",
                    namespace,
                    observations,
                    try_one,
                ))
            }
            _ => None,
        }
    }

    /// Tries the Observations of `namespace` (`None`: of all), and those whose file names none.
    fn of(
        document: &Document,
        verb: &'static str,
        namespace: Option<String>,
        observations: &[Item],
        try_one: impl Fn(&Item) -> Option<Match>,
    ) -> Self {
        let is_in_scope = |item: &&Item| {
            let own = &*item.metadata.namespace;
            own.is_empty() || namespace.as_ref().is_none_or(|namespace| own == namespace)
        };
        let in_scope = observations.iter().filter(is_in_scope);
        let named = |item: &Item| {
            let (observation, title) = (item.metadata.name.to_string(), title(item));
            try_one(item).map(|found| Match {
                observation,
                title,
                ..found
            })
        };
        Self {
            object: document.title(),
            verb,
            total: in_scope.clone().count(),
            matches: in_scope.filter_map(named).collect(),
        }
    }

    /// Returns a heading such as `Destination demo/chat sends 2 of 5`, and the lines of each match.
    pub(super) fn lines(&self) -> impl Iterator<Item = String> {
        let Self {
            object,
            verb,
            total,
            matches,
        } = self;
        let count = matches.iter().filter(|it| it.succeeds).count();
        iter::once(format!("{object} {verb} {count} of {total}"))
            .chain(matches.iter().flat_map(Match::lines))
    }
}

impl Match {
    fn lines(&self) -> impl Iterator<Item = String> {
        let mut parts = vec![self.observation.clone(), self.title.clone()];
        parts.extend(self.target.clone());
        parts.extend(self.error.as_ref().map(|why| format!("# {why}")));
        let values = self
            .values
            .iter()
            .map(|(name, value)| format!("  {name}: {value}"));
        iter::once(parts.join("  ")).chain(values)
    }

    fn failure(why: String) -> Self {
        Self {
            error: Some(why),
            ..Self::default()
        }
    }
}

fn try_destination(rules: &Rules, is_pager: bool, item: &Item) -> Option<Match> {
    let error = match rules.choose(item, &BTreeMap::new()) {
        (Choice::Skip, error) => return error.map(Match::failure),
        (Choice::WhenFailed(why), _) => {
            let why = format!("it is skipped, since `when` fails: {why}");
            return Some(Match::failure(why));
        }
        (Choice::Refuse(why), _) => {
            return Some(Match::failure(format!("it can't be sent: {why}")));
        }
        (Choice::Send, error) => error,
    };
    let mut values = BTreeMap::new();
    if let Some(Ok(body)) = rules.body(item) {
        values.insert(
            "body".to_owned(),
            serde_json::from_str(&body).unwrap_or_default(),
        );
    }
    if is_pager {
        let action = if rules.resolves(item) {
            "resolve"
        } else {
            "trigger"
        };
        values.insert("action".to_owned(), json!(action));
        values.insert("key".to_owned(), json!(rules.incident_key(item, None)));
    }
    Some(Match {
        succeeds: true,
        error,
        values,
        ..Match::default()
    })
}

fn try_rule(rule: &RemediationRule, compiled: &Rule, item: &Item) -> Option<Match> {
    let ingestor = Identity {
        uid: String::new(),
        namespace: String::new(),
        namespace_uid: String::new(),
        name: rule.spec.matches.ingestor.clone(),
    };
    let (event_id, item_index) = ("", 0);
    // An Ingestor in a file has no UID, so its Observations are recognised by their names' prefix, before the hash.
    let sample_name = names::event(&ingestor, event_id, item_index);
    if names::beginning(&item.metadata.name) != names::beginning(&sample_name) {
        return None;
    }
    let kind = &*rule.spec.target.kind;
    // Without API discovery, cluster-scoped kinds have to be guessed.
    let is_cluster_wide = rule.spec.action.run.is_some()
        || ["Node", "Namespace", "PersistentVolume"].contains(&kind)
        || kind.starts_with("Cluster");
    let observation = item.observation().ok()?.spec;
    let target = match compiled.target(rule, &observation, is_cluster_wide) {
        Ok(target) => target?,
        Err(refusal) => return Some(Match::failure(refusal.message)),
    };
    let values = match job_values(compiled, &observation) {
        Ok(values) => values,
        Err(why) => return Some(Match::failure(format!("it starts no Job: {why}"))),
    };
    Some(Match {
        succeeds: true,
        target: Some(format!("{}/{}", target.kind, target.name)),
        values,
        ..Match::default()
    })
}

/// Returns what the expressions of a rule's `run` give: the Job's variables, and the key of `debounce`.
fn job_values(
    rule: &Rule,
    observation: &ObservationSpec,
) -> Result<BTreeMap<String, Value>, String> {
    let variables = rule.variables(observation)?.into_iter();
    let variables = variables.map(|(name, text)| (format!("env.{name}"), text.into()));
    let mut values: BTreeMap<String, Value> = variables.collect();
    if let Some(keying) = rule.keying() {
        let key = serde_json::from_str(&keying.key(observation)?).unwrap_or_default();
        values.insert("debounce.key".to_owned(), key);
    }
    Ok(values)
}
