//! Maps an event to the fields of its Observation, by the Ingestor's `normalize`.

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "values of expressions: whatever is not named is a mismatch, also what is added later"
)]

use std::collections::BTreeMap;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde_json::{Map, Value as Json};

use api::{
    ObservationSpec,
    ingestor::Normalize,
    limits::{API_VERSION, EVENT_TYPE, LABEL, RESOURCE_NAME, SUBDOMAIN},
    observation::{Category, Resource, Severity},
};
use base::Millis;

use super::{
    compiler::Compiler,
    details,
    field::{Evaluation, Field, accept_any},
    pipeline::CompileError,
    text::{clip, sanitize},
    vocabulary::{self, is_blank},
};
use cel::{AsJson, Fault, Scope, Value, times};

/// Version of the word lists for constants in a mapping: the newest, which has all words of the earlier ones.
const LATEST_DIALECT: u32 = u32::MAX;

/// The compiled `normalize` of an Ingestor: the mapping of an event to the fields of its Observation.
#[derive(Clone, Debug)]
pub(super) struct Normalizer {
    source: Option<Field>,
    category: Option<Field>,
    severity: Option<Field>,
    event_type: Option<Field>,
    detected_at: Option<Field>,
    ended: Option<Field>,
    resource: Option<[Option<Field>; 4]>,
    details: Vec<(String, Field)>,
}

/// An Observation that isn't complete yet. Fields for which the event has no value are `None`.
#[derive(Clone, Debug)]
pub(super) struct Draft {
    source: String,
    category: Option<Category>,
    severity: Option<Severity>,
    event_type: Option<String>,
    detected_at: Timestamp,
    ended: Option<bool>,
    resource: Option<Resource>,
    details: Vec<(String, Value)>,
}

/// Error for an event that has no value for a required field of its Observation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct MissingField {
    pub(super) field: &'static str,
    pub(super) message: String,
}

impl Normalizer {
    /// Compiles the fields of `normalize`, and adds mistakes to `compiler`. Each field's closure validates its constants.
    pub(super) fn new(normalize: &Normalize, scope: Scope, compiler: &mut Compiler) -> Self {
        let mut field = |name: &str, field, check| {
            Field::new(&format!("normalize.{name}"), field, scope, check, compiler)
        };
        let source = normalize.source.as_ref();
        let detected_at = normalize.detected_at.as_ref();
        let mut compiled = Self {
            source: source
                .and_then(|f| field("source", f, |text| require_value(parse_source(text)))),
            category: field("category", &normalize.category, |text| {
                require_value(parse_category(&Value::text(text)))
            }),
            severity: field("severity", &normalize.severity, |text| {
                require_value(parse_severity(&Value::text(text), LATEST_DIALECT))
            }),
            event_type: field("eventType", &normalize.event_type, |text| {
                require_value(parse_event_type(&Value::text(text)))
            }),
            detected_at: detected_at.and_then(|f| {
                field("detectedAt", f, |text| {
                    require_value(parse_time(&Value::text(text), LATEST_DIALECT))
                })
            }),
            ended: normalize.ended.as_ref().and_then(|f| {
                field("ended", f, |text| {
                    require_value(parse_boolean(&Value::text(text)))
                })
            }),
            resource: None,
            details: Vec::new(),
        };
        compiled.resource = normalize.resource.as_ref().map(|resource| {
            [
                ("apiVersion", &resource.api_version),
                ("kind", &resource.kind),
                ("namespace", &resource.namespace),
                ("name", &resource.name),
            ]
            .map(|(name, f)| field(&format!("resource.{name}"), f.as_ref()?, accept_any))
        });
        for (name, detail) in &normalize.details {
            let compiled_detail = field(&format!("details.{name}"), detail, accept_any);
            compiled
                .details
                .extend(compiled_detail.map(|field| (name.clone(), field)));
        }
        if normalize.details.contains_key(details::MARKER) {
            compiler.errors.push(CompileError::at(
                &format!("normalize.details.{}", details::MARKER),
                "the name is the fabric's own: it marks details that were cut",
            ));
        }
        compiled
    }

    pub(super) fn used_variables(&self) -> Scope {
        let required = [
            &self.source,
            &self.category,
            &self.severity,
            &self.event_type,
        ];
        let resource = self.resource.iter().flatten().flatten();
        required
            .into_iter()
            .flatten()
            .chain(&self.detected_at)
            .chain(&self.ended)
            .chain(resource)
            .chain(self.details.iter().map(|(_, field)| field))
            .map(Field::used_variables)
            .fold(Scope::default(), Scope::union)
    }

    /// Evaluates the fields of an Observation. Required ones may still be missing: `finish` checks them after the
    /// filters. The Ingestor's name, `ingestor`, is the default of the field `source`.
    pub(super) fn draft(
        &self,
        ingestor: &str,
        accepted_at: Millis,
        evaluation: &mut Evaluation<'_>,
    ) -> Draft {
        /// Evaluates and converts a field; `None` if it is unset or has no value. Errors are recorded in `evaluation`.
        fn read<T>(
            field: Option<&Field>,
            evaluation: &mut Evaluation<'_>,
            convert: impl Fn(&Value) -> Result<Option<T>, String>,
        ) -> Option<T> {
            field.and_then(|field| field.read(evaluation, convert))
        }
        let dialect = evaluation.dialect;
        let source = read(self.source.as_ref(), evaluation, |value| {
            parse_source(&scalar_text(value)?)
        });
        // A blank severity without a default becomes `info`, so that the event doesn't become a dead letter.
        let default = self.severity.as_ref().and_then(Field::default);
        let severity_if_blank = default.is_none().then_some(Severity::Info);
        let detected_at = read(self.detected_at.as_ref(), evaluation, |value| {
            parse_time(value, dialect)
        });
        Draft {
            source: source.unwrap_or_else(|| ingestor.to_owned()),
            category: read(self.category.as_ref(), evaluation, parse_category),
            severity: read(self.severity.as_ref(), evaluation, |value| {
                Ok(parse_severity(value, dialect)?.or(severity_if_blank))
            }),
            event_type: read(self.event_type.as_ref(), evaluation, parse_event_type),
            detected_at: whole_seconds(detected_at.unwrap_or_else(|| timestamp(accepted_at))),
            ended: read(self.ended.as_ref(), evaluation, parse_boolean),
            resource: self.resource(evaluation),
            details: self.details(evaluation),
        }
    }

    /// Evaluates the Observation's `resource`; `None` if all parts are absent. The constants are their maximum lengths.
    fn resource(&self, evaluation: &mut Evaluation<'_>) -> Option<Resource> {
        let mut evaluate = |field: &Option<Field>, max_chars: usize| {
            let nonblank_text =
                |value: &Value| Ok(Some(scalar_text(value)?).filter(|text| !is_blank(text)));
            let sanitized = field.as_ref()?.read(evaluation, nonblank_text)?;
            Some(clip(&sanitized, max_chars))
        };
        let [api_version, kind, namespace, name] = self.resource.as_ref()?;
        let resource = Resource {
            api_version: evaluate(api_version, API_VERSION),
            kind: evaluate(kind, LABEL),
            namespace: evaluate(namespace, SUBDOMAIN),
            name: evaluate(name, RESOURCE_NAME),
        };
        (resource != Resource::default()).then_some(resource)
    }

    fn details(&self, evaluation: &mut Evaluation<'_>) -> Vec<(String, Value)> {
        let mut details = Vec::with_capacity(self.details.len());
        for (name, field) in &self.details {
            let value = field.value(evaluation).or_else(|| field.default());
            details.extend(value.map(|value| (name.clone(), value)));
        }
        details
    }

    /// Explains why a required field of the Observation is absent. The message has the field's CEL expression.
    fn explain_missing(
        field: Option<&Field>,
        name: &'static str,
        evaluation: &Evaluation<'_>,
    ) -> MissingField {
        let reason = field.and_then(|field| {
            let mut reasons = evaluation.absence_reasons.iter();
            reasons.find(|reason| reason.field == field.path)
        });
        let expression = field.map(Field::expression).unwrap_or_default();
        let why = reason.map_or("it gave nothing", |reason| &reason.message);
        MissingField {
            field: name,
            message: format!(
                "{name} is required, and its expression `{expression}` gave none on this event: \
                 {why}. Give the field a `default`, or fix the expression, and replay the event"
            ),
        }
    }

    /// Completes the draft of an Observation that has passed the filters, with a count of 1 and nothing aggregated.
    ///
    /// # Errors
    /// A required field has no value: the event lacks it, or its expression failed, as for an exhausted CEL budget.
    pub(super) fn finish(
        &self,
        draft: Draft,
        ttl: Option<u32>,
        evaluation: &mut Evaluation<'_>,
    ) -> Result<ObservationSpec, MissingField> {
        let missing =
            |field: &Option<Field>, name| Self::explain_missing(field.as_ref(), name, evaluation);
        let (category, severity, event_type) =
            match (draft.category, draft.severity, draft.event_type) {
                (Some(category), Some(severity), Some(event_type)) => {
                    (category, severity, event_type)
                }
                (None, _, _) => return Err(missing(&self.category, "category")),
                (_, None, _) => return Err(missing(&self.severity, "severity")),
                (_, _, None) => return Err(missing(&self.event_type, "eventType")),
            };
        Ok(ObservationSpec {
            source: draft.source,
            category,
            severity,
            event_type,
            detected_at: Time(draft.detected_at),
            ended: draft.ended,
            lifecycle: None,
            resource: draft.resource,
            details: self.stored_details(&draft.details, evaluation),
            count: 1,
            first_seen: None,
            last_seen: None,
            applied: Vec::new(),
            ttl_seconds_after_creation: ttl,
        })
    }

    /// Converts the `details` to JSON within the size limit. A value that can't be converted is recorded as a failure.
    fn stored_details(
        &self,
        values: &[(String, Value)],
        evaluation: &mut Evaluation<'_>,
    ) -> Map<String, Json> {
        let mut stored = BTreeMap::new();
        for (name, value) in values {
            evaluation.budget.begin();
            match AsJson::new(value, evaluation.budget) {
                Ok(json) => {
                    stored.insert(name.as_str(), json);
                }
                Err(fault) => {
                    let mut fields = self.details.iter();
                    if let Some((_, field)) = fields.find(|(detail_name, _)| detail_name == name) {
                        evaluation.record_failure(&field.path, Fault::to_string(&fault));
                    }
                }
            }
        }
        details::fit_to_limit(&stored, evaluation.max_details_bytes)
    }
}

impl Draft {
    /// Converts the draft to the CEL variable `event`, for filters and fingerprints. Absent fields get no entry.
    pub(super) fn value(&self) -> Value {
        let mut entries = vec![
            ("source", Value::text(&self.source)),
            ("detectedAt", Value::Timestamp(self.detected_at)),
        ];
        let mut push = |name, value: Option<Value>| {
            entries.extend(value.map(|value| (name, value)));
        };
        let category = self.category.map(vocabulary::category_word);
        let severity = self.severity.map(vocabulary::severity_word);
        push("category", category.map(Value::text));
        push("severity", severity.map(Value::text));
        push("eventType", self.event_type.as_deref().map(Value::text));
        push("ended", self.ended.map(Value::Bool));
        if let Some(resource) = &self.resource {
            let parts = [
                ("apiVersion", &resource.api_version),
                ("kind", &resource.kind),
                ("namespace", &resource.namespace),
                ("name", &resource.name),
            ];
            let present = parts
                .into_iter()
                .filter_map(|(name, part)| Some((name, Value::text(part.as_deref()?))));
            push("resource", Some(Value::record(present.collect())));
        }
        let details = self.details.iter();
        let details = details.map(|(name, value)| (name.as_str(), value.clone()));
        push("details", Some(Value::record(details.collect())));
        Value::record(entries)
    }
}

// === readers ===
//
// Each returns `Ok(None)` for a placeholder that means "no value", such as `N/A`. For a source and an event type, only
// the empty text is one.

/// Checks a parsed constant: it must be valid, and no placeholder for an absent value (`Ok(None)`).
fn require_value<T>(read: Result<Option<T>, String>) -> Result<(), String> {
    read?.map(drop).ok_or_else(|| "it says nothing".to_owned())
}

fn scalar_text(value: &Value) -> Result<String, String> {
    cel::scalar_text(value).ok_or_else(|| format!("it gave a {}, not a text", value.type_name()))
}

/// Sanitizes the Observation's field `source` to a DNS label (at most `LABEL` characters); `Ok(None)` if empty.
fn parse_source(text: &str) -> Result<Option<String>, String> {
    let sanitized = sanitize(text, '-', LABEL);
    if sanitized.is_empty() && !text.is_empty() {
        return Err("a source has letters, digits and dashes".to_owned());
    }
    Ok(Some(sanitized).filter(|sanitized| !sanitized.is_empty()))
}

fn parse_category(value: &Value) -> Result<Option<Category>, String> {
    let word = scalar_text(value)?;
    if is_blank(&word) {
        return Ok(None);
    }
    let parsed = vocabulary::category(&word);
    parsed
        .map(Some)
        .ok_or_else(|| format!("{:?} is no category that is known", clip(&word, LABEL)))
}

/// Parses a severity; `Ok(None)` for a blank. `dialect` is the version of the word lists: 0 is the first release's.
fn parse_severity(value: &Value, dialect: u32) -> Result<Option<Severity>, String> {
    let word = scalar_text(value)?;
    if is_blank(&word) {
        return Ok(None);
    }
    let parsed = match dialect {
        0 => vocabulary::first_release_severity(&word),
        _ => vocabulary::severity(&word),
    };
    parsed
        .map(Some)
        .ok_or_else(|| format!("{:?} is no severity that is known", clip(&word, LABEL)))
}

/// Sanitizes an `eventType` to snake case, at most `EVENT_TYPE` characters long; `Ok(None)` if the text is empty.
fn parse_event_type(value: &Value) -> Result<Option<String>, String> {
    let text = scalar_text(value)?;
    let sanitized = sanitize(&text, '_', EVENT_TYPE);
    if sanitized.is_empty() && !text.is_empty() {
        return Err("an event type needs a letter or digit".to_owned());
    }
    Ok(Some(sanitized).filter(|sanitized| !sanitized.is_empty()))
}

fn parse_boolean(value: &Value) -> Result<Option<bool>, String> {
    let word = scalar_text(value)?;
    if is_blank(&word) {
        return Ok(None);
    }
    let parsed = vocabulary::yaml_bool(&word);
    parsed
        .map(Some)
        .ok_or_else(|| format!("{:?} is neither true nor false", clip(&word, LABEL)))
}

/// Parses a time from a timestamp, a text or a Unix number; `Ok(None)` for a placeholder such as `never`. `dialect` is
/// the version of the parsing rules: 0, the first release's, knows fewer text formats.
fn parse_time(value: &Value, dialect: u32) -> Result<Option<Timestamp>, String> {
    let parsed = match value {
        Value::Timestamp(at) => Some(*at),
        Value::String(text) if is_blank(text) || vocabulary::is_nothing(text) => return Ok(None),
        Value::String(text) if dialect == 0 => times::parse_common(text),
        Value::String(text) => times::parse_any(text).map_err(|error| error.to_string())?,
        Value::Int(_) | Value::Uint(_) | Value::Double(_) => cel::scalar_text(value)
            .and_then(|text| text.parse().ok())
            .and_then(times::unix),
        _ => None,
    };
    if parsed.is_some_and(times::is_unset) {
        return Ok(None);
    }
    // The CRD allows the years 1000 to 2999, which every client can convert to any time zone.
    let storable = |at: &Timestamp| (-30_610_224_000..=32_503_679_999).contains(&at.as_second());
    parsed.filter(storable).map(Some).ok_or_else(|| {
        format!(
            "it gave a {} that is no time: RFC 3339, RFC 2822 or a Unix time between the years 1000 and 2999",
            value.type_name()
        )
    })
}

pub(super) fn timestamp(at: Millis) -> Timestamp {
    Timestamp::from_millisecond(at.0).unwrap_or(Timestamp::UNIX_EPOCH)
}

/// Rounds a time down to whole seconds, as the API server stores it, so that a stored time compares equal.
pub(super) fn whole_seconds(at: Timestamp) -> Timestamp {
    let seconds = at.as_millisecond().div_euclid(1_000);
    Timestamp::from_second(seconds).unwrap_or(at)
}
