//! Finds faults that an API server can't see: invalid or constant expressions, and conflicts between documents.

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "values of expressions: whatever is not named is a mismatch, also what is added later"
)]

use std::collections::BTreeMap;

use regex::Regex;
use serde_json::Value as Json;

use super::{Complaint, documents::Document, error, server::DEFAULT_NAMESPACE, warning};
use crate::objects::secret_data;
use api::{
    DecisionSpec, Ingestor,
    decision::Identity,
    ingestor::{Auth, Filter, SecretRef, UNSIGNED_BODY_WARNING},
    paths,
};
use cel::{Budget, Inputs, Program, Scope, Value, Variable};
use decide::{forward::CompiledQueue, pipeline::Compiled, vocabulary};
use endpoint::routes::Endpoint;
use verify::{Descriptor, GuessedKeys, SecretBytes};

/// Severity of a complaint about an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// The object is invalid, or it can't do its work, for example because its filter drops every event.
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

/// Returns the faults in each Ingestor, in their paths, and in the Secrets that they reference.
pub(super) fn lint<'a>(
    accepted: &[Accepted<'a>],
    secrets: &[&Document],
) -> Vec<(&'a Document, Complaint)> {
    // The oldest Ingestor owns a contested path. Files have no creation times, so the name decides, as it does on a
    // server between two Ingestors that were created in the same second.
    let mut undated: Vec<_> = accepted
        .iter()
        .map(|entry| entry.ingestor.clone())
        .collect();
    for (number, ingestor) in undated.iter_mut().enumerate() {
        ingestor.metadata.uid = Some(number.to_string());
        ingestor.metadata.creation_timestamp = None;
    }
    let (owners, secret_values) = (paths::owners(&undated), secret_values(secrets));
    let mut complaints = Vec::new();
    for (Accepted { document, ingestor }, undated_copy) in accepted.iter().zip(&undated) {
        let mut faults = lint_ingestor(ingestor);
        faults.extend(empty_change_expressions(&document.object));
        let owner = owners.conflict(undated_copy);
        faults.extend(owner.and_then(|owner| path_conflict(ingestor, &owner.name)));
        faults.extend(secret_faults(ingestor, &secret_values));
        complaints.extend(faults.into_iter().map(|fault| (*document, fault)));
    }
    complaints
}

fn lint_ingestor(ingestor: &Ingestor) -> Vec<Complaint> {
    if let Err(faults) = Compiled::new(DecisionSpec::of(ingestor, "")) {
        let faults = faults.into_iter();
        return faults
            .map(|fault| error(format!("spec.{}", fault.field), fault.message))
            .collect();
    }
    let mut complaints = invalid_forward_entries(ingestor);
    for (index, filter) in ingestor.spec.filters.iter().enumerate() {
        if let Some((level, why)) = constant_filter_fault(filter, ingestor) {
            let field = format!("spec.filters[{index}].keepIf");
            let message = format!("the filter {} {why}", filter.name);
            complaints.push(Complaint::new(level, field, message));
        }
    }
    if ingestor.spec.explode.is_some() && !uses_item(ingestor) {
        let why = "no expression names `item`: every item of an event gives the same Observation";
        complaints.push(warning("spec.explode", why));
    }
    complaints.extend(invalid_source(ingestor));
    complaints.extend(lint_endpoint_and_mapping(ingestor));
    complaints.extend(auth_beside_none(ingestor));
    complaints.extend(token_without_claims(ingestor));
    complaints.extend(unsigned_body(ingestor));
    complaints.extend(missing_ttl(ingestor));
    complaints.extend(equal_heartbeats(ingestor));
    complaints
}

/// Returns an error for each entry of `output.destinations` with an expression that doesn't compile.
fn invalid_forward_entries(ingestor: &Ingestor) -> Vec<Complaint> {
    let entries = ingestor.spec.output.destinations.iter().enumerate();
    let faults = entries.filter_map(|(index, entry)| {
        let fault = CompiledQueue::new(Identity::of(ingestor, ""), entry.into()).err()?;
        Some(error(
            format!("spec.output.destinations[{index}].{}", fault.field),
            fault.message,
        ))
    });
    faults.collect()
}

fn equal_heartbeats(ingestor: &Ingestor) -> Option<Complaint> {
    let by_content = ingestor
        .spec
        .source
        .webhook
        .as_ref()?
        .idempotency
        .by_content;
    let field = "spec.source.webhook.idempotency.byContent";
    let why = "makes a request with an earlier one's body a repeat, which doesn't count for silentAfter: a sender of equal heartbeats is reported as silent";
    (by_content && ingestor.spec.silent_after.is_some()).then(|| warning(field, why))
}

fn missing_ttl(ingestor: &Ingestor) -> Option<Complaint> {
    let ttl = ingestor.spec.output.observation.ttl_seconds_after_creation;
    let field = "spec.output.observation.ttlSecondsAfterCreation";
    let why = "is missing: Observations stay until somebody deletes them, and fill etcd";
    (ttl.is_none() && ingestor.spec.makes_observations()).then(|| warning(field, why))
}

/// Returns an error for each name in `onChangeOf` without an expression. It is null, so an API server drops it silently.
fn empty_change_expressions(as_written: &Json) -> impl Iterator<Item = Complaint> {
    let names = as_written.pointer("/spec/source/informer/onChangeOf");
    let names = names.and_then(Json::as_object).into_iter().flatten();
    names.filter(|(_, text)| text.is_null()).map(|(name, _)| {
        let why = "has no expression, so nothing is compared: write one, such as body.spec.replicas, or remove the name";
        error(format!("spec.source.informer.onChangeOf.{name}"), why)
    })
}

/// Returns the fault in an Ingestor's source for which an API server would refuse to list the objects.
fn invalid_source(ingestor: &Ingestor) -> Option<Complaint> {
    let source = ingestor.spec.source.in_cluster()?;
    if let Some(informer) = &ingestor.spec.source.informer
        && let Err(fault) = decide::changes::ChangeExpressions::new(&informer.on_change_of)
    {
        return Some(error(format!("spec.{}", fault.field), fault.message));
    }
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

/// Returns errors for webhook settings that a gateway would refuse, and errors or warnings from the mapping's lints.
fn lint_endpoint_and_mapping(ingestor: &Ingestor) -> Vec<Complaint> {
    let (refusals, lints) = match Endpoint::of(ingestor) {
        Ok(endpoint) => (
            endpoint.misconfigured().collect(),
            mapping_lints::find(ingestor, Some(&endpoint)),
        ),
        Err(_) if ingestor.spec.source.webhook.is_none() => {
            (Vec::new(), mapping_lints::find(ingestor, None))
        }
        Err(refusal) => (vec![refusal], Vec::new()),
    };
    let mut complaints = Vec::new();
    for refusal in refusals {
        let field = format!("spec.source.webhook.{}", refusal.field);
        complaints.push(error(field, refusal.why));
    }
    for lint in lints
        .into_iter()
        .chain(mapping_lints::unguarded_whens(ingestor))
    {
        let complaint = if lint.fatal { error } else { warning };
        complaints.push(complaint(format!("spec.{}", lint.field), lint.why));
    }
    complaints
}

/// Warns if `auth` has the entry `none`, which accepts every request, together with other entries.
fn auth_beside_none(ingestor: &Ingestor) -> Option<Complaint> {
    let auth = &ingestor.spec.source.webhook.as_ref()?.auth;
    let index = auth.iter().position(|entry| entry.none.is_some())?;
    let why = "`none` accepts every request, so the other entries have no effect";
    (auth.len() > 1).then(|| warning(format!("spec.source.webhook.auth[{index}]"), why))
}

/// Warns if `auth` accepts the tokens of a public issuer, such as GitLab, without a claim that identifies the sender.
fn token_without_claims(ingestor: &Ingestor) -> Option<Complaint> {
    let issuer = paths::unrestricted_issuer(ingestor)?;
    let why = format!(
        "anybody can get a token of {issuer} for this audience: require `claims` that only your sender has, such as its email or repository"
    );
    Some(warning("spec.source.webhook.auth", why))
}

fn unsigned_body(ingestor: &Ingestor) -> Option<Complaint> {
    let entries = &ingestor.spec.source.webhook.as_ref()?.auth;
    let index = entries.iter().position(Auth::allows_unsigned_body)?;
    Some(warning(
        format!("spec.source.webhook.auth[{index}]"),
        UNSIGNED_BODY_WARNING,
    ))
}

// === filters ===

/// Returns the fault in a filter that gives the same result for every event.
fn constant_filter_fault(filter: &Filter, ingestor: &Ingestor) -> Option<(Level, &'static str)> {
    let scope = Scope::REQUEST.with(Variable::Item).with(Variable::Event);
    let program = Program::compile(&filter.keep_if, scope).ok()?;
    let mut inputs = Inputs::default();
    if program.uses().has(Variable::Event) {
        if !reads_only_named_fields(&filter.keep_if) {
            return None;
        }
        inputs.set(Variable::Event, constant_fields(ingestor));
    }
    // Only the constant fields are set. Reading anything else is an error, which `&&` and `||` ignore only if the
    // other operand decides. So an evaluation that succeeds has the same result for every event.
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

/// Returns whether a filter uses `event` only to read single fields, such as `event.severity`. A filter that uses all
/// of `event`, or tests whether a field is present, would give a wrong result on an `event` with only the constant
/// fields.
fn reads_only_named_fields(expression: &str) -> bool {
    let event_use = Regex::new(
        r"\bevent\b(\.(source|category|severity|eventType|resource\.[a-zA-Z]+)\b)?(\.[a-zA-Z]+\()?",
    );
    let Ok(event_use) = event_use else {
        return false;
    };
    let presence_checks = ["?", "has(", "'event'", "\"event\""];
    let mut uses = event_use.captures_iter(expression);
    let all_name_a_field = uses.all(|groups| groups.get(1).is_some());
    all_name_a_field && !presence_checks.iter().any(|word| expression.contains(word))
}

/// Returns the fields of an Ingestor's Observations that are the same for every event.
fn constant_fields(ingestor: &Ingestor) -> Value {
    let spec = ingestor.spec.expanded();
    let normalize = &spec.normalize;
    let source = match &normalize.source {
        Some(field) => field.value.as_deref(),
        None => ingestor.metadata.name.as_deref(),
    };
    let category = normalize.category.value.as_deref();
    let category = category.and_then(vocabulary::category);
    let severity = normalize.severity.value.as_deref();
    let severity = severity.and_then(vocabulary::severity);
    // The engine rewrites a type with other characters, so such a type is treated as unknown here.
    let is_canonical = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_');
    let event_type = normalize.event_type.value.as_deref();
    let event_type = event_type.filter(|text| text.bytes().all(is_canonical));
    let constants = [
        ("source", source),
        ("category", category.map(vocabulary::category_word)),
        ("severity", severity.map(vocabulary::severity_word)),
        ("eventType", event_type),
    ];
    let as_value = |(name, text): (_, Option<&str>)| Some((name, Value::text(text?)));
    let mut fields: Vec<_> = constants.into_iter().filter_map(as_value).collect();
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

/// Returns whether any expression of the Ingestor reads `item`.
fn uses_item(ingestor: &Ingestor) -> bool {
    let (spec, normalize) = (&ingestor.spec, &ingestor.spec.normalize);
    let mut fields = vec![
        &normalize.category,
        &normalize.severity,
        &normalize.event_type,
    ];
    let mut optional = vec![&normalize.source, &normalize.detected_at, &normalize.ended];
    if let Some(resource) = &normalize.resource {
        optional.extend([&resource.api_version, &resource.kind]);
        optional.extend([&resource.namespace, &resource.name]);
    }
    fields.extend(optional.into_iter().flatten());
    fields.extend(normalize.details.values());
    let mapped = fields.iter().filter_map(|field| field.expression.as_ref());
    let filters = spec.filters.iter().map(|filter| &filter.keep_if);
    let scope = Scope::REQUEST.with(Variable::Item).with(Variable::Event);
    mapped.chain(filters).chain(&spec.dedup.fields).any(|text| {
        Program::compile(text, scope).is_ok_and(|program| program.uses().has(Variable::Item))
    })
}

// === between documents ===

/// Returns the fault of an Ingestor whose path belongs to the Ingestor `owner`.
fn path_conflict(ingestor: &Ingestor, owner: &str) -> Option<Complaint> {
    // The same name means two documents of one Ingestor, which `duplicate_documents` reports.
    if ingestor.metadata.name.as_deref() == Some(owner) {
        return None;
    }
    let (namespace, path) = paths::path_of(ingestor)?;
    let why = format!(
        "the path /hooks/{namespace}/{path} is also that of the Ingestor {owner}: the older of \
         two keeps it, and the other serves nothing"
    );
    Some(error("spec.source.webhook.path", why))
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
        _ if auth.mtls.is_some() => "ca.",
        _ if auth.jwt.is_some() || auth.http_signature.is_some() || auth.public_key.is_some() => {
            "keys."
        }
        _ => "",
    };
    let field = format!("{}.{prefix}secretRef", scheme.about.name);
    Some((field, scheme.secret(auth)?))
}

/// Returns faults in an Ingestor's references to Secrets of the same files; of other Secrets nothing is known.
fn secret_faults(ingestor: &Ingestor, secrets: &SecretValues) -> Vec<Complaint> {
    let namespace = ingestor.metadata.namespace.as_deref();
    let namespace = namespace.unwrap_or(DEFAULT_NAMESPACE);
    let fault = |(index, auth)| {
        let (field, reference) = secret_ref(auth)?;
        let field = format!("spec.source.webhook.auth[{index}].{field}");
        let name = &reference.name;
        if let Some(values) = secrets.get(&(namespace.to_owned(), name.clone())) {
            return secret_fault(auth, &field, reference, values);
        }
        let (other_namespace, _) = secrets.keys().find(|(_, other)| other == name)?;
        let why = format!(
            "these files have a Secret {name} in namespace {other_namespace}, not in {namespace}; \
             a Secret is looked for in the Ingestor's namespace only"
        );
        Some(warning(format!("{field}.name"), why))
    };
    let webhook = ingestor.spec.source.webhook.iter();
    let entries = webhook.flat_map(|webhook| &webhook.auth);
    entries.enumerate().filter_map(fault).collect()
}

/// Checks that the Secret of an `auth` entry isn't empty, and has the keys that `reference` names. If it names none, a
/// gateway guesses which values are secrets, and skips those that may be public, such as ids. A skip is reported.
fn secret_fault(
    auth: &Auth,
    field: &str,
    reference: &SecretRef,
    values: &BTreeMap<String, SecretBytes>,
) -> Option<Complaint> {
    let name = &reference.name;
    if values.is_empty() {
        let message = format!("the Secret {name} in these files is empty");
        return Some(error(format!("{field}.name"), message));
    }
    let Some(key) = &reference.key else {
        let key_choice = GuessedKeys::of(auth, values).filter(|guess| guess.left_out > 0)?;
        let is_unusable = key_choice.keys.is_empty();
        let complaint = if is_unusable { error } else { warning };
        let message = format!("the Secret {name} in these files: {key_choice}");
        return Some(complaint(format!("{field}.key"), message));
    };
    let mut names = key.names().iter();
    let missing = names.find(|key| !values.contains_key(*key))?;
    let message = format!("the Secret {name} in these files has no key {missing}");
    Some(error(format!("{field}.key"), message))
}
