//! Builds the variables that CEL expressions see of a request.

use base::Event;
use cel::{Inputs, Scope, Value, Variable};

use super::{
    body::{self, BodyError},
    normalize::timestamp,
};

/// Returns the `used` variables of the request that brought `event` to the Ingestor named `source`.
pub(crate) fn request_inputs(
    event: &Event,
    source: &str,
    used: Scope,
) -> Result<Inputs, BodyError> {
    inputs_with_query(event, &event.query, source, used)
}

/// Returns the variables as [`request_inputs`] does, with another query than the event's.
pub(crate) fn inputs_with_query(
    event: &Event,
    query: &str,
    source: &str,
    used: Scope,
) -> Result<Inputs, BodyError> {
    inputs_with_body(event, (query, source), used, || parse_body(event))
}

/// Returns the value of the variable `body`.
pub(crate) fn parse_body(event: &Event) -> Result<Value, BodyError> {
    let content_type = event.headers.value("content-type").unwrap_or_default();
    match body::parse(content_type, &event.body) {
        // A heartbeat has no fields.
        Err(_) if event.body.is_empty() => Ok(Value::map(Vec::new())),
        parsed => parsed,
    }
}

/// Returns the variables as [`inputs_with_query`] does. `body` is called only if that variable is used.
pub(crate) fn inputs_with_body<E>(
    event: &Event,
    (query, source): (&str, &str),
    used: Scope,
    body: impl FnOnce() -> Result<Value, E>,
) -> Result<Inputs, E> {
    let mut inputs = Inputs::default();
    let mut set = |variable, make: &dyn Fn() -> Value| {
        if used.has(variable) {
            inputs.set(variable, make());
        }
    };
    let headers = || event.headers.pairs().collect::<Vec<_>>();
    set(Variable::Headers, &|| body::joined(&headers()));
    set(Variable::HeaderValues, &|| body::listed(&headers()));
    set(Variable::Query, &|| {
        body::joined(&body::pairs(query).unwrap_or_default())
    });
    set(Variable::QueryValues, &|| {
        body::listed(&body::pairs(query).unwrap_or_default())
    });
    set(Variable::Source, &|| Value::text(source));
    set(Variable::Now, &|| {
        Value::Timestamp(timestamp(event.accepted_at))
    });
    if used.has(Variable::Body) {
        inputs.set(Variable::Body, body()?);
    }
    Ok(inputs)
}
