//! Decides which Destinations get an event, and makes the copy that waits for each in the journal.

mod header_bytes;
mod headers;
pub mod owed;
pub mod records;
mod selection;
mod shared;
mod stored_policy;
#[cfg(test)]
mod tests;
mod unsplit;

use std::sync::Arc;

use api::{
    decision::{Identity, QueueEntry, QueueSpec},
    ingestor::Forward,
};
use base::{Event, HISTORY_QUEUE, IngestorUid, Letter, QueueId, SpecDigest};
use cel::{Budget, Inputs, Literals, Program, Scope, Value, Variable};

use self::selection::Selector;
pub use self::{
    header_bytes::{original_value, stored_value},
    headers::{
        HEADERS_OF_EVERY_COPY, KEY_HEADER, METHOD_HEADER, QUERY_HEADER, WEBHOOK_ID_HEADER,
        has_looped, header, is_own, is_removed, is_resent, is_reserved, mark_resent, received_at,
        webhook_id,
    },
    selection::{WITHHELD_HEADER, is_switched_off, is_withheld, release, when_advice},
    shared::{SharedEvent, SharingCondition, SharingFilter, TeamVariable},
    stored_policy::StoredPolicy,
    unsplit::{UNSPLIT_HEADER, set_unsplit},
};
use super::{
    body::json_source,
    inputs::{inputs_with_query, request_inputs},
    pipeline::CompileError,
};

/// Operations for all expressions of one event, some 3 ms: the sender waits for them. With a shared event, each team
/// gets as many for the owner's `when`, and again for its own expressions.
const OPERATIONS_PER_EVENT: u64 = 100_000;

/// Size of a body, in bytes, above which parsing it takes a millisecond and much memory, and so needs a turn.
pub const LARGE_BODY: usize = 64 * 1_024;

/// Maximum length of an event's key, in bytes.
const MAX_KEY_BYTES: usize = 1_024;

/// An entry of `output.destinations` with compiled expressions, and the queue that gets its copies.
#[derive(Clone, Debug)]
pub struct CompiledQueue {
    pub id: QueueId,
    /// The queue's spec as the journal stores it.
    pub text: String,
    digest: SpecDigest,
    spec: QueueSpec,
    when: Selector,
    key: Option<Program>,
}

impl PartialEq for CompiledQueue {
    fn eq(&self, other: &Self) -> bool {
        self.digest == other.digest
    }
}

impl Eq for CompiledQueue {}

/// The copies of one event, and the failures of expressions on it.
#[derive(Debug, Default)]
pub struct Copies {
    pub events: Vec<Event>,
    /// The copies on which `when` has given no answer, each with the dead letter that it must be stored as.
    pub withheld: Vec<(Event, Letter)>,
    /// The queue whose expression failed, and what the status says about it.
    pub errors: Vec<(QueueId, String)>,
}

impl CompiledQueue {
    /// Compiles an entry of an Ingestor's `output.destinations`.
    ///
    /// # Errors
    /// An expression doesn't compile. The error's field is `when` or `key`.
    pub fn new(ingestor: Identity, entry: QueueEntry) -> Result<Self, CompileError> {
        if let Selector::Invalid(why) = Selector::of(entry.when.as_deref()) {
            return Err(CompileError::at("when", why));
        }
        Self::with_any_when(ingestor, entry)
    }

    /// Compiles an entry like [`Self::new`], but withholds every event if `when` doesn't compile.
    pub fn with_any_when(ingestor: Identity, entry: QueueEntry) -> Result<Self, CompileError> {
        let when = Selector::of(entry.when.as_deref());
        let key = entry.key.as_deref();
        let key = key
            .map(|text| Program::compile(text, Scope::REQUEST))
            .transpose();
        let key = key.map_err(|error| CompileError::at("key", error.to_string()))?;
        let id = IngestorUid(ingestor.uid.as_str().into()).forward_queue(&entry.destination);
        let spec = QueueSpec {
            ingestor,
            forward: entry,
        };
        let text = serde_json::to_string(&spec);
        let text = text.map_err(|error| CompileError::at("name", error.to_string()))?;
        Ok(Self {
            id,
            digest: SpecDigest::of(&text),
            text,
            spec,
            when,
            key,
        })
    }

    /// Compiles a spec that the journal has stored. `None`: this release can't read it.
    #[must_use]
    pub fn from_stored(text: &str) -> Option<Self> {
        let spec: QueueSpec = serde_json::from_str(text).ok()?;
        let queue = Self::with_any_when(spec.ingestor, spec.forward).ok()?;
        queue.with_policy(StoredPolicy::in_spec(text)).ok()
    }

    /// Returns the queue with this policy in the text of its spec.
    pub fn with_policy(self, policy: StoredPolicy) -> serde_json::Result<Self> {
        let text = policy.spec_text(&self.spec)?;
        Ok(Self {
            digest: SpecDigest::of(&text),
            text,
            ..self
        })
    }

    #[must_use]
    pub const fn spec(&self) -> &QueueSpec {
        &self.spec
    }

    /// Returns the name of the Destination.
    #[must_use]
    pub fn destination(&self) -> &str {
        &self.spec.forward.destination
    }

    fn programs(&self) -> impl Iterator<Item = &Program> {
        self.when.program().into_iter().chain(&self.key)
    }

    /// Returns the copy of `event` for this queue, ready to be sent.
    fn copy(&self, event: &Event, key: Option<&str>) -> Event {
        if self.destination() == HISTORY_QUEUE {
            // The history keeps the request as it is stored, and the spec by which it was decided.
            return Event {
                ingestor: self.id.clone(),
                key: None,
                ..event.clone()
            };
        }
        Event {
            ingestor: self.id.clone(),
            spec: self.digest,
            event_id: Arc::clone(&event.event_id),
            // The Ingestor's own record has the idempotency key.
            key: None,
            payload: event.payload,
            accepted_at: event.accepted_at,
            origin: event.origin.clone(),
            traceparent: None,
            headers: headers::of_copy(event, &self.spec, key),
            query: Box::default(),
            body: event.body.clone(),
        }
    }
}

/// Returns an event of the Ingestor `namespace/name` with the headers that a Destination would get, for a service on a
/// user's own machine.
#[must_use]
pub fn local_copy(ingestor: &str, event: &Event) -> Event {
    let (namespace, name) = ingestor.split_once('/').unwrap_or_default();
    let queue = QueueSpec {
        ingestor: Identity {
            uid: String::new(),
            namespace: namespace.to_owned(),
            namespace_uid: String::new(),
            name: name.to_owned(),
        },
        forward: QueueEntry {
            // No Destination can have this name, so none has the same `webhook-id`.
            destination: "(local)".to_owned(),
            when: None,
            key: None,
        },
    };
    event.with_headers(headers::of_copy(event, &queue, None))
}

/// Returns the variables that the expressions of these queues use.
fn used_variables(queues: &[CompiledQueue]) -> Scope {
    let programs = queues.iter().flat_map(CompiledQueue::programs);
    programs
        .map(Program::uses)
        .fold(Scope::default(), Scope::union)
}

/// Returns whether [`copies`] parses the body for these queues.
#[must_use]
pub fn reads_body(queues: &[CompiledQueue]) -> bool {
    used_variables(queues).has(Variable::Body)
}

/// Returns whether `when` or `key` of an entry reads the body. One that doesn't compile may be meant to.
#[must_use]
pub fn entry_reads_body(entry: &Forward) -> bool {
    let reads_body = |text: &String| {
        let program = Program::compile(text, Scope::REQUEST).ok();
        program.is_none_or(|program| program.uses().has(Variable::Body))
    };
    let texts = entry.when.iter().chain(&entry.key);
    texts.filter(|text| text.contains("body")).any(reads_body)
}

/// Returns a copy of `event` for each queue whose `when` is true, and withholds one for each whose `when` fails.
#[must_use]
pub fn copies(queues: &[CompiledQueue], event: &Event) -> Copies {
    let inputs =
        |source: &str, used| request_inputs(event, source, used).map_err(|it| it.to_string());
    copies_with(queues, event, inputs)
}

/// Makes the copies. `inputs` returns the used variables for an Ingestor's name.
fn copies_with(
    queues: &[CompiledQueue],
    event: &Event,
    inputs: impl FnOnce(&str, Scope) -> Result<Inputs, String>,
) -> Copies {
    let mut copies = Copies::default();
    let Some(first) = queues.first() else {
        return copies;
    };
    let inputs = inputs(&first.spec.ingestor.name, used_variables(queues));
    let mut budget = Budget::new(OPERATIONS_PER_EVENT);
    // A key may be an id with more digits than a double has. Only keys see those, or they would change a `when`.
    let mut key_literals = Literals::default();
    let mut keys = queues.iter().filter_map(|queue| queue.key.as_ref());
    if keys.any(|key| key.uses().has(Variable::Body)) {
        key_literals.add_document(json_of_copy(event).unwrap_or_default());
    }
    let evaluate = |program: &Program, budget: &mut Budget| {
        let value = program.evaluate(inputs.as_ref().map_err(Clone::clone)?, budget);
        value.map_err(|fault| fault.to_string())
    };
    for queue in queues {
        let name = queue.destination();
        let mut report = |field: &str, consequence: &str, why: &str| {
            let message =
                format!("{field} of the Destination {name} failed, so {consequence}: {why}");
            copies.errors.push((queue.id.clone(), message));
        };
        let selected = queue.when.select(event, |when| evaluate(when, &mut budget));
        match &selected {
            Ok(false) => continue,
            Ok(true) => {}
            Err(letter) => report("`when`", "it doesn't get the event", &letter.message),
        }
        let key = queue.key.as_ref().map(|key| {
            std::mem::swap(budget.literals(), &mut key_literals);
            let value = evaluate(key, &mut budget);
            std::mem::swap(budget.literals(), &mut key_literals);
            to_key(value?, &mut key_literals)
        });
        let key = key.unwrap_or(Ok(None)).unwrap_or_else(|why| {
            report("`key`", "the event has no key", &why);
            None
        });
        let copy = queue.copy(event, key.as_deref());
        match selected {
            Ok(_) => copies.events.push(copy),
            Err(letter) => copies.withheld.push((selection::withhold(copy), letter)),
        }
    }
    copies
}

/// Returns the query of the sender's request, which a copy has in a header.
#[must_use]
pub fn query_of_copy(copy: &Event) -> &str {
    header(copy, QUERY_HEADER).unwrap_or_default()
}

/// Returns the `used` variables of a copy: the headers with which it is forwarded, and the sender's query and body.
pub fn inputs_of_copy(copy: &Event, used: Scope) -> Result<Inputs, String> {
    unsplit::check_variables(used, copy)?;
    let query = query_of_copy(copy);
    let ingestor = header(copy, headers::INGESTOR_HEADER).and_then(|it| it.split_once('/'));
    let source = ingestor.map_or("", |(_namespace, name)| name);
    inputs_with_query(copy, query, source, used).map_err(|it| it.to_string())
}

/// Returns the JSON text of which the variable `body` is made, if there is one.
#[must_use]
pub fn json_of_copy(copy: &Event) -> Option<String> {
    json_source(header(copy, "content-type")?, &copy.body)
}

/// Explains why an expression finds no header of this name. `None`: the name is in lower case, as those of events are.
#[must_use]
pub fn lower_case_advice(name: &str) -> Option<String> {
    let lower = name.to_ascii_lowercase();
    (name != lower).then(|| {
        format!(
            "header names are in lower case here, whatever the sender writes: headers['{lower}']"
        )
    })
}

/// Compiles an expression over a request, and refuses one that reads a header by a name that no event has.
pub fn compile_strictly(text: &str) -> Result<Program, String> {
    refuse_upper_case(Program::compile(text, Scope::REQUEST).map_err(|error| error.to_string())?)
}

fn refuse_upper_case(program: Program) -> Result<Program, String> {
    let lookups = program.lookups();
    let advice = lookups
        .iter()
        .filter(|lookup| matches!(lookup.variable, Variable::Headers | Variable::HeaderValues))
        .find_map(|lookup| lower_case_advice(lookup.path.first()?));
    advice.map_or(Ok(program), Err)
}

/// An expression that chooses among the events of a history, with the variables of an entry's `when`.
#[derive(Clone, Debug)]
pub struct Condition(Program);

impl Condition {
    /// Compiles the expression, or says what is wrong with it.
    pub fn new(text: &str) -> Result<Self, String> {
        compile_strictly(text).map(Self)
    }

    /// Evaluates the expression on an event of the Ingestor with the name `source`.
    pub fn matches(&self, event: &Event, source: &str) -> Result<bool, String> {
        let inputs = request_inputs(event, source, self.0.uses());
        let inputs = inputs.map_err(|error| error.to_string())?;
        let value = self.0.evaluate(&inputs, &mut Budget::default());
        to_bool(value.map_err(|fault| fault.to_string())?)
    }
}

fn to_bool(value: Value) -> Result<bool, String> {
    if let Value::Bool(is_true) = value {
        return Ok(is_true);
    }
    Err(format!(
        "it gave a {}, not true or false",
        value.type_name()
    ))
}

/// Converts the result of `key`. `None`: it is null or an empty optional, so the event has no key on purpose.
fn to_key(value: Value, literals: &mut Literals) -> Result<Option<String>, String> {
    if let Value::Optional(Some(inner)) = &value {
        return to_key(Value::clone(inner), literals);
    }
    if matches!(value, Value::Null | Value::Optional(None)) {
        return Ok(None);
    }
    match literals.scalar_text(&value) {
        None => Err(format!("it gave a {}, not a text", value.type_name())),
        Some(key) if key.len() > MAX_KEY_BYTES => Err(format!(
            "it gave {} bytes, more than {MAX_KEY_BYTES}",
            key.len()
        )),
        Some(key) if key.contains(char::is_control) => {
            Err("it gave a text with control characters, which no header can have".to_owned())
        }
        Some(key) => Ok(Some(key)),
    }
}
