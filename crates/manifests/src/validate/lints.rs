//! Finds faults that an API server can't see: expressions that don't compile or decide nothing, and conflicts
//! between the documents.

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "values of expressions: whatever is not named is a mismatch, also what is added later"
)]

use std::collections::BTreeMap;

use regex::Regex;
use serde_json::Value as Json;

use super::{
    documents::Document,
    server::{Complaint, DEFAULT_NAMESPACE},
};
use crate::verify::lookup::secret_data;
use api::{
    DecisionSpec, Ingestor,
    ingestor::{Auth, Field, Filter, SecretRef},
    paths,
};
use cel::{Budget, Inputs, Program, Scope, Value, Variable};
use decide::{pipeline::Compiled, vocabulary};
use endpoint::routes::Endpoint;
use verify::{Descriptor, SecretBytes, Several};

/// Severity of a complaint about an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// The Kubernetes object is invalid, or it can't do its work, for example because its filter drops every event.
    Error,
    /// The object works, but probably not as was meant.
    Warning,
}

/// An Ingestor that an API server would accept, with the document that it stands in.
#[derive(Debug)]
pub(super) struct Accepted<'a> {
    pub(super) document: &'a Document,
    pub(super) ingestor: Ingestor,
}

type Complaints = Vec<(Level, Complaint)>;

fn error(field: impl Into<String>, message: impl Into<String>) -> (Level, Complaint) {
    complaint(Level::Error, field, message)
}

fn warning(field: impl Into<String>, message: impl Into<String>) -> (Level, Complaint) {
    complaint(Level::Warning, field, message)
}

fn complaint(
    level: Level,
    field: impl Into<String>,
    message: impl Into<String>,
) -> (Level, Complaint) {
    let complaint = Complaint {
        field: field.into(),
        message: message.into(),
    };
    (level, complaint)
}

/// Returns the faults in one Ingestor that an API server doesn't notice. Only the Ingestor itself is checked here,
/// and not whether it fits to other objects.
pub(super) fn lint_ingestor(ingestor: &Ingestor) -> Complaints {
    let mut complaints = Complaints::new();
    if let Err(errors) = Compiled::new(DecisionSpec::of(ingestor, "")) {
        let errors = errors.into_iter();
        complaints.extend(errors.map(|e| error(format!("spec.{}", e.field), e.message)));
        return complaints;
    }
    for (index, filter) in ingestor.spec.filters.iter().enumerate() {
        let field = format!("spec.filters[{index}].keepIf");
        complaints.extend(constant_filter(filter, ingestor).map(|(level, message)| {
            complaint(
                level,
                field,
                format!("the filter {} {message}", filter.name),
            )
        }));
    }
    if ingestor.spec.explode.is_some() && !uses_item(ingestor) {
        complaints.push(warning(
            "spec.explode",
            "no expression names `item`: every item of an event gives the same Observation",
        ));
    }
    complaints.extend(invalid_source(ingestor));
    complaints.extend(invalid_endpoint(ingestor));
    complaints.extend(auth_beside_none(ingestor));
    complaints.extend(token_without_claims(ingestor));
    complaints.extend(missing_ttl(ingestor));
    complaints
}

fn missing_ttl(ingestor: &Ingestor) -> Option<(Level, Complaint)> {
    let ttl = ingestor.spec.output.observation.ttl_seconds_after_creation;
    ttl.is_none().then(|| {
        warning(
            "spec.output.observation.ttlSecondsAfterCreation",
            "is missing: Observations stay until somebody deletes them, and fill etcd",
        )
    })
}

/// Returns the fault in an Ingestor's source for which an API server would refuse to list the objects.
fn invalid_source(ingestor: &Ingestor) -> Option<(Level, Complaint)> {
    let source = ingestor.spec.source.inside()?;
    let watched = source.watched();
    if watched.group == "core" {
        let message = "the core group has no name: leave `group` out";
        return Some(error("spec.source.informer.group", message));
    }
    let why = embedded::unreadable_selector(watched.label_selector)?;
    let message = format!("no server can read this selector: {why}");
    let field = source.selector_field();
    Some(error(format!("spec.source.{field}"), message))
}

/// Returns the faults in an Ingestor for which a gateway would refuse to serve its endpoint.
fn invalid_endpoint(ingestor: &Ingestor) -> Complaints {
    let (refused, lints): (Vec<_>, _) = match Endpoint::of(ingestor) {
        Ok(endpoint) => (
            endpoint.misconfigured().collect(),
            mapping_lints::find(ingestor, Some(&endpoint)),
        ),
        Err(_) if ingestor.spec.source.inside().is_some() => {
            (Vec::new(), mapping_lints::find(ingestor, None))
        }
        Err(refused) => (vec![refused], Vec::new()),
    };
    let at = |field| format!("spec.source.webhook.{field}");
    let refused = refused.into_iter();
    let refused = refused.map(|fault| error(at(fault.field), fault.why));
    let lints = lints.into_iter().map(|fault| {
        let level = if fault.fatal {
            Level::Error
        } else {
            Level::Warning
        };
        complaint(level, format!("spec.{}", fault.field), fault.why)
    });
    refused.chain(lints).collect()
}

fn auth_beside_none(ingestor: &Ingestor) -> Option<(Level, Complaint)> {
    let auth = &ingestor.spec.source.webhook.as_ref()?.auth;
    let none = auth.iter().position(|entry| entry.none.is_some())?;
    (auth.len() > 1).then(|| {
        warning(
            format!("spec.source.webhook.auth[{none}]"),
            "`none` accepts every request, so the other entries have no effect",
        )
    })
}

fn token_without_claims(ingestor: &Ingestor) -> Option<(Level, Complaint)> {
    let issuer = paths::accepts_strangers_of(ingestor)?;
    Some(warning(
        "spec.source.webhook.auth",
        format!(
            "anybody can get a token of {issuer} for this audience: demand `claims` that only your sender has, such as its email or repository"
        ),
    ))
}

// === filters ===

/// Returns the fault in an Ingestor's filter that gives the same result for every event. `None`: no such fault is
/// known.
fn constant_filter(filter: &Filter, ingestor: &Ingestor) -> Option<(Level, &'static str)> {
    let scope = Scope::REQUEST.with(Variable::Item).with(Variable::Event);
    let program = Program::compile(&filter.keep_if, scope).ok()?;
    let mut inputs = Inputs::default();
    if program.uses().has(Variable::Event) {
        if !reads_only_named_fields(&filter.keep_if) {
            return None;
        }
        inputs.set(Variable::Event, constant_fields(ingestor));
    }
    // An unknown value is an error, which `&&` and `||` absorb only where it can't change the
    // answer.
    match program.evaluate(&inputs, &mut Budget::default()).ok()? {
        Value::Bool(false) => Some((
            Level::Error,
            "is never true: no event would be kept; correct it, or disable the Ingestor",
        )),
        Value::Bool(true) => Some((Level::Warning, "is always true: leave it out")),
        _ => Some((
            Level::Error,
            "gives neither true nor false: a filter is a condition",
        )),
    }
}

/// Returns whether a filter, a condition in CEL, uses `event` only to read single fields, such as `event.severity`.
/// Such a filter can be evaluated before any event comes, if it only reads fields that never change. One that asks
/// whether a field exists, or uses the whole `event`, could then give another result than for a real event.
fn reads_only_named_fields(expression: &str) -> bool {
    let event_use = Regex::new(
        r"\bevent\b(\.(source|category|severity|eventType|resource\.[a-zA-Z]+)\b)?(\.[a-zA-Z]+\()?",
    );
    let Ok(event_use) = event_use else {
        return false;
    };
    let presence_checks = ["?", "has(", "'event'", "\"event\""];
    !presence_checks.iter().any(|word| expression.contains(word))
        && event_use
            .captures_iter(expression)
            .all(|c| c.get(1).is_some())
}

/// Returns the fields of an Ingestor's Observations that are the same for every event.
fn constant_fields(ingestor: &Ingestor) -> Value {
    let normalize = &ingestor.spec.normalize;
    let constant = |field: &Field| field.value.clone();
    let name = |json: Option<Json>| json.and_then(|j| j.as_str().map(str::to_owned));
    let source = match &normalize.source {
        Some(field) => constant(field),
        None => ingestor.metadata.name.clone(),
    };
    let category = constant(&normalize.category)
        .and_then(|word| name(serde_json::to_value(vocabulary::category(&word)).ok()));
    let severity = constant(&normalize.severity)
        .and_then(|word| name(serde_json::to_value(vocabulary::severity(&word)).ok()));
    // Only a type that is canonical already: how the engine rewrites any other is not repeated
    // here.
    let event_type = constant(&normalize.event_type).filter(|text| {
        text.bytes()
            .all(|b| matches!(b, b'a'..=b'z' | b'0'..=b'9' | b'_'))
    });
    let constants = [
        ("source", source),
        ("category", category),
        ("severity", severity),
        ("eventType", event_type),
    ];
    let mut fields: Vec<(&str, Value)> = constants
        .iter()
        .filter_map(|(name, text)| Some((*name, Value::text(text.as_deref()?))))
        .collect();
    if let Some(resource) = &normalize.resource {
        let parts = [
            ("apiVersion", &resource.api_version),
            ("kind", &resource.kind),
            ("namespace", &resource.namespace),
            ("name", &resource.name),
        ];
        let parts = parts.into_iter().filter_map(|(name, field)| {
            Some((name, Value::text(field.as_ref()?.value.as_deref()?)))
        });
        fields.push(("resource", Value::record(parts.collect())));
    }
    Value::record(fields)
}

// === item ===

fn uses_item(ingestor: &Ingestor) -> bool {
    let normalize = &ingestor.spec.normalize;
    let resource = normalize.resource.iter().flat_map(|resource| {
        [
            &resource.api_version,
            &resource.kind,
            &resource.namespace,
            &resource.name,
        ]
    });
    [
        &normalize.category,
        &normalize.severity,
        &normalize.event_type,
    ]
    .into_iter()
    .chain(&normalize.source)
    .chain(&normalize.detected_at)
    .chain(&normalize.ended)
    .chain(resource.flatten())
    .chain(normalize.details.values())
    .filter_map(|field| field.expression.as_deref())
    .chain(ingestor.spec.filters.iter().map(|f| f.keep_if.as_str()))
    .chain(ingestor.spec.dedup.fields.iter().map(String::as_str))
    .any(|text| {
        let scope = Scope::REQUEST.with(Variable::Item).with(Variable::Event);
        Program::compile(text, scope).is_ok_and(|program| program.uses().has(Variable::Item))
    })
}

// === between documents ===

/// Returns faults that show only between several documents: paths that two Ingestors want, and Secrets that lack a
/// key that an Ingestor asks for.
pub(super) fn lint_across_documents<'a>(
    accepted: &[Accepted<'a>],
    secrets: &[&'a Document],
) -> Vec<(&'a Document, Level, Complaint)> {
    let conflicts = path_conflicts(accepted);
    let secret_values = secret_values(secrets);
    let secrets = accepted.iter().flat_map(|entry| {
        let document = entry.document;
        let faults = secret_faults(&entry.ingestor, &secret_values).into_iter();
        faults.map(move |(level, complaint)| (document, level, complaint))
    });
    conflicts.into_iter().chain(secrets).collect()
}

fn path_conflicts<'a>(accepted: &[Accepted<'a>]) -> Vec<(&'a Document, Level, Complaint)> {
    // An Ingestor of a file has no age: the name decides, as it does on a server between two that
    // were created in the same second.
    let mut ingestors: Vec<Ingestor> = accepted
        .iter()
        .map(|entry| entry.ingestor.clone())
        .collect();
    for (number, ingestor) in ingestors.iter_mut().enumerate() {
        ingestor.metadata.uid = Some(number.to_string());
        ingestor.metadata.creation_timestamp = None;
    }
    let owners = paths::owners(&ingestors);
    ingestors
        .iter()
        .zip(accepted)
        .filter_map(|(ingestor, entry)| {
            let owner = owners.conflict(ingestor)?;
            // Two documents of one object: the later replaces the earlier, which is said elsewhere.
            if Some(&owner.name) == ingestor.metadata.name.as_ref() {
                return None;
            }
            let (namespace, path) = paths::path_of(ingestor)?;
            let message = format!(
                "the path /hooks/{namespace}/{path} is also that of the Ingestor {}: the older of \
                 two keeps it, and the other serves nothing",
                owner.name
            );
            let (level, complaint) = error("spec.source.webhook.path", message);
            Some((entry.document, level, complaint))
        })
        .collect()
}

/// Values of the Secrets in the validated files, by namespace and name.
type SecretValues = BTreeMap<(String, String), BTreeMap<String, SecretBytes>>;

fn secret_values(secrets: &[&Document]) -> SecretValues {
    let secret_values = secrets.iter().filter_map(|document| {
        let object = &document.object;
        let text = |pointer| object.pointer(pointer).and_then(Json::as_str);
        let namespace = text("/metadata/namespace").unwrap_or(DEFAULT_NAMESPACE);
        let name = text("/metadata/name")?;
        Some(((namespace.to_owned(), name.to_owned()), secret_data(object)))
    });
    secret_values.collect()
}

/// Returns the reference to a Secret in an entry of `auth`, and the path of the field that has it.
fn secret_ref(auth: &Auth) -> Option<(String, &SecretRef)> {
    let scheme = Descriptor::find(auth)?;
    let prefix = match auth {
        Auth { mtls: Some(_), .. } => "ca.",
        Auth { jwt: Some(_), .. }
        | Auth {
            http_signature: Some(_),
            ..
        } => "keys.",
        _ => "",
    };
    let field = format!("{}.{prefix}secretRef", scheme.about.name);
    Some((field, scheme.secret(auth)?))
}

/// Returns faults in an Ingestor's references to Secrets that stand in the same files; of other Secrets nothing is
/// known.
fn secret_faults(ingestor: &Ingestor, secret_values: &SecretValues) -> Complaints {
    let namespace = ingestor
        .metadata
        .namespace
        .as_deref()
        .unwrap_or(DEFAULT_NAMESPACE);
    let auth = ingestor
        .spec
        .source
        .webhook
        .iter()
        .flat_map(|webhook| &webhook.auth);
    auth.enumerate()
        .filter_map(|(index, entry)| {
            let (field, reference) = secret_ref(entry)?;
            let field_path = format!("spec.source.webhook.auth[{index}].{field}");
            if let Some(values) = secret_values.get(&(namespace.to_owned(), reference.name.clone()))
            {
                return secret_fault(entry, &field_path, reference, values);
            }
            let (elsewhere, _) = secret_values
                .keys()
                .find(|(_, name)| *name == reference.name)?;
            Some(warning(
                format!("{field_path}.name"),
                format!(
                    "these files have a Secret {} in namespace {elsewhere}, not in {namespace}; \
                     a Secret is looked for in the Ingestor's namespace only",
                    reference.name
                ),
            ))
        })
        .collect()
}

/// Returns the fault in a Secret that an entry of `auth` references: a key that it lacks, or values that the entry
/// would not take.
fn secret_fault(
    auth: &Auth,
    field: &str,
    reference: &SecretRef,
    values: &BTreeMap<String, SecretBytes>,
) -> Option<(Level, Complaint)> {
    let name = &reference.name;
    if values.is_empty() {
        let message = format!("the Secret {name} in these files is empty");
        return Some(error(format!("{field}.name"), message));
    }
    let Some(key) = &reference.key else {
        let several = Several::of(auth, values).filter(|several| several.left_out > 0)?;
        let level = if several.keys.is_empty() {
            Level::Error
        } else {
            Level::Warning
        };
        let message = format!("the Secret {name} in these files: {several}");
        return Some(complaint(level, format!("{field}.key"), message));
    };
    let mut names = key.names().iter();
    let missing = names.find(|key| !values.contains_key(*key))?;
    let message = format!("the Secret {name} in these files has no key {missing}");
    Some(error(format!("{field}.key"), message))
}
