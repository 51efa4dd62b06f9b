//! Recognises duplicate events by fingerprints and time windows, and derives the name of their common Observation.

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "values of expressions: whatever is not named is a mismatch, also what is added later"
)]

use std::time::Duration;

use api::{
    decision::Identity,
    duration,
    ingestor::{Dedup, Strategy},
};
use base::Millis;

use super::{
    compiler::Compiler,
    field::Evaluation,
    names,
    pipeline::{CompileError, DedupKind},
};
use cel::{Budget, Fault, Key, Program, Scope, Value, Variable, exact_i64};

/// Fields of the Observation that `dedup.fields` may list for the fingerprint. `details.<name>` is allowed, too.
const FIELDS: [&str; 11] = [
    "source",
    "category",
    "severity",
    "eventType",
    "detectedAt",
    "resource",
    "resource.apiVersion",
    "resource.kind",
    "resource.namespace",
    "resource.name",
    "details",
];

/// The compiled `dedup` of an Ingestor: the rule by which events count as duplicates.
#[derive(Clone, Debug)]
pub(super) enum DedupRule {
    /// Strategy `event`: items with the same event id and the same index are duplicates.
    ByEventId,
    /// Strategies `fingerprint` and `aggregate`: items with the same hash of `fields` in one window are duplicates.
    ByFingerprint {
        fields: Vec<FingerprintField>,
        window_ms: i64,
        aggregates: bool,
    },
    /// `untilAbsentFor`: items with the same hash of `fields` are duplicates for as long as their Observation exists.
    UntilAbsent {
        fields: Vec<FingerprintField>,
        period: Duration,
    },
}

/// One value of a fingerprint: a field of the Observation or a CEL expression.
#[derive(Clone, Debug)]
pub(super) struct FingerprintField {
    path: std::sync::Arc<str>,
    text: String,
    source: Source,
}

#[derive(Clone, Debug)]
enum Source {
    /// Path of a field of the Observation. Two Observations that both lack the field count as equal in it.
    Field(Vec<String>),
    Expression(Box<Program>),
}

/// A time window in which events with equal fingerprints are duplicates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Window {
    /// Number of the window, counted from 1970.
    pub number: i64,
    /// End of the time window: the first millisecond of the next one.
    pub end: Millis,
}

impl Window {
    /// Returns the deduplication window that contains `at`; each lasts `length_ms`. The windows are offset by an amount
    /// taken from the fingerprint, so that those of different fingerprints don't all end at the same time.
    #[must_use]
    pub fn of(fingerprint: &[u8; 32], at: Millis, length_ms: i64) -> Self {
        let length = length_ms.max(1);
        let [a, b, c, d, e, f, g, ..] = *fingerprint;
        // Seven bytes keep the number positive.
        let hash = i64::from_be_bytes([0, a, b, c, d, e, f, g]);
        let offset = hash % length;
        let number = at.0.saturating_sub(offset).div_euclid(length);
        let end = number
            .saturating_add(1)
            .saturating_mul(length)
            .saturating_add(offset);
        Self {
            number,
            end: Millis(end),
        }
    }
}

impl DedupRule {
    /// Compiles an Ingestor's `dedup`. Mistakes are pushed to `compiler`, and the result then has placeholder values.
    pub(super) fn new(dedup: &Dedup, scope: Scope, compiler: &mut Compiler) -> Self {
        if dedup.strategy == Strategy::Event {
            return Self::ByEventId;
        }
        let window = duration::parse_within(&dedup.window, &duration::DEDUP_WINDOW);
        let window_ms = match window {
            Ok(window) => i64::try_from(window.as_millis()).unwrap_or(i64::MAX),
            Err(error) => {
                compiler
                    .errors
                    .push(CompileError::at("dedup.window", error.to_string()));
                1
            }
        };
        if dedup.fields.is_empty() {
            compiler.errors.push(CompileError::at(
                "dedup.fields",
                "the strategies fingerprint and aggregate need at least one field",
            ));
        }
        let scope = scope.with(Variable::Event);
        let parts = dedup.fields.iter().enumerate();
        let fields = parts
            .filter_map(|(index, text)| {
                let path = format!("dedup.fields[{index}]");
                let source = match observation_field(text) {
                    Some(field) => Source::Field(field),
                    None => Source::Expression(Box::new(compiler.compile(&path, text, scope)?)),
                };
                Some(FingerprintField {
                    path: path.into(),
                    text: text.clone(),
                    source,
                })
            })
            .collect();
        if let Some(text) = &dedup.until_absent_for {
            match duration::parse_within(text, &duration::UNTIL_ABSENT_FOR) {
                Ok(period) => return Self::UntilAbsent { fields, period },
                Err(error) => {
                    let error = CompileError::at("dedup.untilAbsentFor", error.to_string());
                    compiler.errors.push(error);
                }
            }
        }
        Self::ByFingerprint {
            fields,
            window_ms,
            aggregates: dedup.strategy == Strategy::Aggregate,
        }
    }

    /// Returns the set of CEL variables that the fingerprint needs. The variable `event` has the Observation's fields.
    pub(super) fn used_variables(&self) -> Scope {
        match self {
            Self::ByEventId => Scope::default(),
            Self::ByFingerprint { fields, .. } | Self::UntilAbsent { fields, .. } => {
                let scopes = fields.iter().map(|field| match &field.source {
                    Source::Field(_) => Scope::default().with(Variable::Event),
                    Source::Expression(program) => program.uses(),
                });
                scopes.fold(Scope::default(), Scope::union)
            }
        }
    }

    /// Derives the Observation's name for one item of an event, from the event's id or from its fingerprint and time
    /// window. Also returns what to do if an Observation of that name exists already.
    ///
    /// # Errors
    /// The event's CEL cost budget is used up.
    pub(super) fn observation_name(
        &self,
        ingestor: &Identity,
        event_id: &str,
        item_index: u32,
        accepted_at: Millis,
        evaluation: &mut Evaluation<'_>,
    ) -> Result<(String, DedupKind), Fault> {
        match self {
            Self::ByEventId => Ok((
                names::event(ingestor, event_id, item_index),
                DedupKind::Event,
            )),
            Self::ByFingerprint {
                fields,
                window_ms,
                aggregates: is_aggregate,
            } => {
                let fingerprint = fingerprint(fields, evaluation)?;
                let window = Window::of(&fingerprint, accepted_at, *window_ms);
                let name = names::window(ingestor, &fingerprint, window.number);
                let window_end = window.end;
                let kind = if *is_aggregate {
                    DedupKind::Aggregate { window_end }
                } else {
                    DedupKind::Fingerprint { window_end }
                };
                Ok((name, kind))
            }
            Self::UntilAbsent { fields, period } => {
                let name = names::finding(ingestor, &fingerprint(fields, evaluation)?);
                let window_end = accepted_at.plus(*period);
                Ok((name, DedupKind::Fingerprint { window_end }))
            }
        }
    }
}

/// Returns the path's segments if an entry of `dedup.fields` names a field of the Observation, and so isn't CEL.
pub(super) fn observation_field(text: &str) -> Option<Vec<String>> {
    let is_detail = text.strip_prefix("details.").is_some_and(|name| {
        !name.is_empty() && name.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_')
    });
    (is_detail || FIELDS.contains(&text)).then(|| text.split('.').map(str::to_owned).collect())
}

/// Returns an event's fingerprint: the SHA-256 of each field's name and value. An absent value differs from every
/// other value. A value is absent if its expression failed or the Observation has no such field.
fn fingerprint(
    fields: &[FingerprintField],
    evaluation: &mut Evaluation<'_>,
) -> Result<[u8; 32], Fault> {
    let mut encoded = Vec::with_capacity(256);
    for field in fields {
        let value = match &field.source {
            Source::Field(path) => field_at(evaluation.event(), path),
            Source::Expression(program) => evaluation.evaluate(&field.path, program),
        };
        write_tagged(b'f', field.text.as_bytes(), &mut encoded);
        match value {
            Some(value) => {
                evaluation.budget.begin();
                let capacity = encoded.capacity();
                encode(&value, evaluation.budget, &mut encoded)?;
                evaluation
                    .budget
                    .charge_memory(encoded.capacity() - capacity)?;
            }
            None => encoded.push(b'-'),
        }
    }
    Ok(names::digest(&[&encoded]))
}

pub(super) fn field_at(event: Option<&Value>, path: &[String]) -> Option<Value> {
    let mut value = event?;
    for name in path {
        match value {
            Value::Map(map) => value = map.field(name)?,
            _ => return None,
        }
    }
    Some(value.clone())
}

fn write_tagged(tag: u8, bytes: &[u8], out: &mut Vec<u8>) {
    out.push(tag);
    let length = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
    out.extend_from_slice(&length.to_be_bytes());
    out.extend_from_slice(bytes);
}

/// Appends a value to `out` for the fingerprint, so that equal values give equal bytes: a tag for the type, the
/// length where a type has one, and maps in the order of their keys. Equal numbers have the same encoding.
pub(super) fn encode(value: &Value, budget: &mut Budget, out: &mut Vec<u8>) -> Result<(), Fault> {
    budget.charge(1 + value.read_cost())?;
    match value {
        Value::Null => out.push(b'n'),
        Value::Bool(bool) => out.extend_from_slice(&[b'b', u8::from(*bool)]),
        Value::Int(int) => write_tagged(b'i', int.to_string().as_bytes(), out),
        Value::Uint(uint) => write_tagged(b'i', uint.to_string().as_bytes(), out),
        Value::Double(double) => match exact_i64(*double) {
            Some(int) => write_tagged(b'i', int.to_string().as_bytes(), out),
            // A whole double above `i64::MAX` and below 2^64 must encode like the equal `Uint`.
            None if double.fract() == 0.0 && (0.0..1.844_674_407_370_955_2e19).contains(double) => {
                write_tagged(b'i', format!("{double:.0}").as_bytes(), out);
            }
            // All NaNs encode alike.
            None if double.is_nan() => write_tagged(b'd', b"nan", out),
            None => write_tagged(b'd', &double.to_bits().to_be_bytes(), out),
        },
        Value::String(text) => write_tagged(b's', text.as_bytes(), out),
        Value::Bytes(bytes) => write_tagged(b'y', bytes, out),
        Value::List(items) => {
            write_tagged(b'l', items.len().to_string().as_bytes(), out);
            for item in items.iter() {
                encode(item, budget, out)?;
            }
        }
        Value::Map(map) => {
            write_tagged(b'm', map.len().to_string().as_bytes(), out);
            for (key, item) in map.iter() {
                encode(&Key::value(key), budget, out)?;
                encode(item, budget, out)?;
            }
        }
        Value::Timestamp(at) => write_tagged(b't', at.as_nanosecond().to_string().as_bytes(), out),
        Value::Duration(span) => write_tagged(b'p', span.as_nanos().to_string().as_bytes(), out),
        Value::Optional(None) => out.push(b'-'),
        Value::Optional(Some(inner)) => encode(inner, budget, out)?,
        Value::Type(name) => write_tagged(b'T', name.as_bytes(), out),
    }
    Ok(())
}
