//! Makes the request or the message for a forwarded event from the fields of its Destination. It is signed afterwards.

mod body;
mod changes;
mod headers;
mod message;
#[cfg(test)]
mod tests;
mod url;

use bytes::Bytes;
use cel::{Budget, Inputs, Literals, Program, Scope, Value, Variable};
use http::{HeaderValue, Method, Request, header::CONTENT_TYPE};

use self::{changes::Place, headers::HeaderRules, url::BaseUrl};
pub use self::{
    headers::header_value,
    message::{Message, MessageShape},
};
use api::{
    destination::{DestinationReason, Http},
    ingestor,
};
use base::Event;
use decide::forward;

/// Operations for all expressions of one attempt, some 3 ms, as for `when` and `key`.
const OPERATIONS: u64 = 100_000;

/// Largest body that expressions read, in bytes: the default of `maxBodyBytes`.
const MAX_READ_BYTES: usize = 1_024 * 1_024;

/// Most values in a body that expressions read. 1 MiB of GitHub's has a tenth, and a list takes some 200 bytes.
const MAX_READ_VALUES: usize = 200_000;

/// Size of a body, in bytes, above which parsing it takes a millisecond and megabytes of memory.
const LARGE_BODY_BYTES: usize = 64 * 1_024;

/// Bytes by which the result of `body` may exceed the event's body.
const MAX_GROWTH_BYTES: usize = 64 * 1_024;

/// Maximum memory of a Destination's compiled expressions, in bytes: some eight of the largest regular expressions.
const MAX_PROGRAM_BYTES: usize = 2 * 1_024 * 1_024;

const HTTP: &str = "spec.http";

/// A field of a Destination with which no request or message can be made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvalidField {
    pub reason: DestinationReason,
    /// Path of the field, such as `spec.http.path`.
    pub field: String,
    pub why: String,
}

impl InvalidField {
    /// `field` is relative to the receiver's field, until [`InvalidField::within`] completes it.
    fn new(reason: DestinationReason, field: &str, why: impl Into<String>) -> Self {
        Self {
            reason,
            field: field.to_owned(),
            why: why.into(),
        }
    }

    fn within(self, receiver: &str) -> Self {
        let field = format!("{receiver}.{}", self.field);
        Self { field, ..self }
    }
}

/// Extension of a request that can be sent, but has a changed value or a body that doesn't fit its type. It says which.
#[derive(Clone, Debug)]
pub struct Warning(pub String);

/// A compiled expression, with the name of its field for messages.
#[derive(Debug)]
struct Expression {
    field: String,
    program: Program,
}

/// Compiles the expressions of one Destination, and notes what they need together.
#[derive(Default)]
struct Compiler {
    uses: Scope,
    memory_bytes: usize,
}

impl Compiler {
    fn compile(&mut self, field: &str, text: &str) -> Result<Expression, InvalidField> {
        let invalid = |why| InvalidField::new(DestinationReason::InvalidExpression, field, why);
        let program = forward::compile_strictly(text).map_err(invalid)?;
        self.uses = self.uses.union(program.uses());
        self.memory_bytes += program.memory_bytes();
        if self.memory_bytes > MAX_PROGRAM_BYTES {
            let mib = MAX_PROGRAM_BYTES / (1_024 * 1_024);
            return Err(invalid(format!(
                "the Destination's expressions take more than {mib} MiB of memory: use fewer or smaller regular expressions"
            )));
        }
        let field = field.to_owned();
        Ok(Expression { field, program })
    }
}

/// Evaluates the expressions of one attempt within one budget.
struct Evaluator<'a> {
    /// Path of the receiver's field, such as `spec.http`.
    receiver: &'static str,
    inputs: Inputs,
    budget: Budget,
    copy: &'a Event,
    /// The first warning, with its field.
    warning: Option<String>,
}

impl<'a> Evaluator<'a> {
    fn new(receiver: &'static str, uses: Scope, copy: &'a Event) -> Result<Self, String> {
        if parses_large_body(uses, copy) {
            check_size(&copy.body, receiver)?;
        }
        let inputs = forward::inputs_of_copy(copy, uses)
            .map_err(|why| format!("the expressions of {receiver} can't read the event: {why}"))?;
        let mut budget = Budget::new(OPERATIONS);
        if uses != Scope::default() {
            let json = uses
                .has(Variable::Body)
                .then(|| forward::json_of_copy(copy));
            // Without JSON in the body, `json.decode` may still find some.
            budget
                .literals()
                .add_document(json.flatten().unwrap_or_default());
        }
        Ok(Self {
            receiver,
            inputs,
            budget,
            copy,
            warning: None,
        })
    }

    fn warn(&mut self, field: &str, why: Option<&str>) {
        if self.warning.is_none() {
            self.warning = why.map(|why| format!("{}.{field}: {why}", self.receiver));
        }
    }

    /// Evaluates an expression, and converts its result. The error of either names the field.
    fn evaluate<T>(
        &mut self,
        Expression { field, program }: &Expression,
        place: Place,
        convert: impl FnOnce(&Value, &mut Literals) -> Result<T, String>,
    ) -> Result<T, String> {
        let value = program.evaluate(&self.inputs, &mut self.budget);
        let value = value.map_err(|fault| fault.to_string());
        let converted = value.and_then(|value| {
            let literals = self.budget.literals();
            // The conversion comes first, because it limits the size of the value.
            let converted = convert(value.content(), literals)?;
            let change = changes::find(&value, place, self.copy, literals);
            self.warn(field, change);
            Ok(converted)
        });
        converted.map_err(|why| format!("{}.{field} failed: {why}", self.receiver))
    }
}

/// The fields of an `http` Destination that say what its requests look like.
#[derive(Debug)]
pub struct Shape {
    method: Method,
    url: BaseUrl,
    path: Option<Expression>,
    query: Option<Expression>,
    headers: HeaderRules,
    body: Option<Expression>,
    uses: Scope,
}

impl Shape {
    /// Checks the fields, and compiles their expressions.
    pub fn new(spec: &Http) -> Result<Self, InvalidField> {
        Self::compile(spec).map_err(|invalid| invalid.within(HTTP))
    }

    fn compile(spec: &Http) -> Result<Self, InvalidField> {
        let mut compiler = Compiler::default();
        let mut compile = |field, text: &Option<String>| {
            let expression = text.as_ref().map(|text| compiler.compile(field, text));
            expression.transpose()
        };
        Ok(Self {
            method: match spec.method {
                None | Some(ingestor::Method::Post) => Method::POST,
                Some(ingestor::Method::Put) => Method::PUT,
                Some(ingestor::Method::Patch) => Method::PATCH,
            },
            url: BaseUrl::parse(&spec.url)?,
            path: compile("path", &spec.path)?,
            query: compile("query", &spec.query)?,
            body: compile("body", &spec.body)?,
            headers: HeaderRules::of_request(spec, &mut compiler)?,
            uses: compiler.uses,
        })
    }

    /// Returns the bytes by which expressions can make a request larger than its event.
    #[must_use]
    pub fn max_growth_bytes(&self) -> usize {
        let of_body = self.body.as_ref().map_or(0, |_| MAX_GROWTH_BYTES);
        of_body + self.headers.max_computed_bytes()
    }

    /// Returns whether [`Shape::request`] parses a large body for this copy.
    #[must_use]
    pub fn is_slow_for(&self, copy: &Event) -> bool {
        parses_large_body(self.uses, copy)
    }

    /// Makes the request for the copy of an event. `secrets` has a value for each header with a `secretRef`, in order.
    /// The request may have the extension [`Warning`].
    ///
    /// # Errors
    /// An expression fails on this event, or gives something that can't be sent.
    pub fn request(&self, copy: &Event, secrets: &[HeaderValue]) -> Result<Request<Bytes>, String> {
        let mut evaluator = Evaluator::new(HTTP, self.uses, copy)?;
        let mut path = None;
        if let Some(expression) = &self.path {
            path = Some(
                evaluator.evaluate(expression, Place::Text, |value, literals| {
                    url::to_path(value, &expression.program, literals)
                })?,
            );
        }
        let mut query = None;
        if let Some(expression) = &self.query {
            let original = forward::header(copy, forward::QUERY_HEADER).unwrap_or_default();
            query = Some(
                evaluator.evaluate(expression, Place::Query, |value, literals| {
                    self.url
                        .to_query(value, &expression.program, original, literals)
                })?,
            );
        }
        let headers = self.headers.apply(copy, secrets, &mut evaluator)?;
        let mut request = Request::new(self.body(headers.get(CONTENT_TYPE), &mut evaluator)?);
        *request.method_mut() = self.method.clone();
        *request.uri_mut() = self.url.with(path, query)?;
        *request.headers_mut() = headers;
        if let Some(warning) = evaluator.warning {
            request.extensions_mut().insert(Warning(warning));
        }
        Ok(request)
    }

    fn body(
        &self,
        content_type: Option<&HeaderValue>,
        evaluator: &mut Evaluator<'_>,
    ) -> Result<Bytes, String> {
        let copy = evaluator.copy;
        let content_type = content_type
            .and_then(|it| it.to_str().ok())
            .unwrap_or_default();
        let Some(expression) = &self.body else {
            if self.headers.replaces(CONTENT_TYPE.as_str()) {
                evaluator.warn("headers", body::mismatch_of_original(copy, content_type));
            }
            return Ok(copy.body.clone());
        };
        let max_bytes = copy.body.len() + MAX_GROWTH_BYTES;
        let body = evaluator.evaluate(expression, Place::Text, |value, literals| {
            body::encode(value, content_type, max_bytes, literals)
        })?;
        evaluator.warn("body", body.mismatch);
        Ok(body.bytes)
    }
}

fn parses_large_body(uses: Scope, copy: &Event) -> bool {
    uses.has(Variable::Body) && copy.body.len() > LARGE_BODY_BYTES
}

/// Converts the elements of the list that `path` or `tokens` gives. Errors call each a `part`.
fn to_parts<'a>(
    value: &'a Value,
    part: &'a str,
    literals: &'a mut Literals,
) -> Result<impl ExactSizeIterator<Item = Result<String, String>> + 'a, String> {
    let Value::List(elements) = value else {
        let kind = value.type_name();
        return Err(format!(
            "it gave a {kind}, not a list such as ['orders', body.id]"
        ));
    };
    Ok(elements.iter().enumerate().map(move |(index, element)| {
        let element = element.content();
        let is_allowed = if let Value::Double(double) = element {
            // An integer of more than 64 bits is read as a double.
            let digits = literals.original_digits(*double);
            digits.is_some_and(|digits| !digits.contains(['.', 'e', 'E']))
        } else {
            matches!(element, Value::String(_) | Value::Int(_) | Value::Uint(_))
        };
        let text = literals.scalar_text(element).filter(|_| is_allowed);
        text.ok_or_else(|| {
            let (number, kind) = (index + 1, element.type_name());
            format!("{part} {number} is a {kind}, not a string or an integer")
        })
    }))
}

/// Refuses a body that would take too much memory once it is parsed.
fn check_size(body: &[u8], receiver: &str) -> Result<(), String> {
    let bytes = body.len();
    if bytes > MAX_READ_BYTES {
        return Err(format!(
            "the body has {bytes} bytes, and the expressions of {receiver} read at most {MAX_READ_BYTES}"
        ));
    }
    // One of these stands before each value of JSON but the first.
    let values = body
        .iter()
        .filter(|byte| matches!(byte, b'[' | b'{' | b','))
        .count();
    if values > MAX_READ_VALUES {
        return Err(format!(
            "the body has {values} opening brackets and commas, and the expressions of {receiver} read at most {MAX_READ_VALUES}"
        ));
    }
    Ok(())
}

/// Converts the value of a header or a parameter. `None`: it is null or an empty optional, so it is left out.
fn to_text(value: &Value, literals: &mut Literals) -> Result<Option<String>, String> {
    let value = value.content();
    if matches!(value, Value::Null) {
        return Ok(None);
    }
    let text = literals.scalar_text(value).map(Some);
    text.ok_or_else(|| format!("it gave a {}, not a text", value.type_name()))
}
