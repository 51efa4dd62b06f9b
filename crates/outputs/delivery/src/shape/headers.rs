//! Makes the headers of a request or a message from those of the event's copy and from a Destination's `headers`.

use std::borrow::Cow;

use http::{
    HeaderMap, HeaderName, HeaderValue,
    header::{AUTHORIZATION, CONTENT_TYPE},
};

use super::{Compiler, Evaluator, Expression, InvalidField, Place, to_text};
use api::destination::{DestinationReason, Http, MAX_HEADER_VALUE, RequestHeader};
use base::Event;
use decide::forward;
use verify::Descriptor;

/// Room for the headers that the signature, the token and the HTTP client add.
const ADDED_LATER: usize = 8;

#[derive(Debug)]
enum Source {
    Fixed(HeaderValue),
    Secret,
    Expression(Expression),
}

#[derive(Debug)]
pub(super) struct HeaderRules {
    rules: Vec<(HeaderName, Source)>,
    has_own_body: bool,
}

/// Checks a text that is to be a header's value. The error doesn't quote it.
pub fn header_value(text: &str) -> Result<HeaderValue, String> {
    if text.len() > MAX_HEADER_VALUE {
        return Err(format!(
            "a header can't have more than {MAX_HEADER_VALUE} bytes"
        ));
    }
    let value = HeaderValue::from_bytes(&forward::original_value(text)).ok();
    let value = value.filter(|_| !text.contains(char::is_control));
    value.ok_or_else(|| "a header can't have control characters, such as a line break".to_owned())
}

/// Returns a stored header's name. Those that every copy has take no allocation.
fn header_name(name: &str) -> Option<HeaderName> {
    match forward::HEADERS_OF_EVERY_COPY
        .iter()
        .find(|own| **own == name)
    {
        Some(own) => Some(HeaderName::from_static(own)),
        None => HeaderName::from_bytes(name.as_bytes()).ok(),
    }
}

/// Compares two names in lower case as CGI and its heirs do, for which `_` is `-`.
fn is_same_name(one: &str, other: &str) -> bool {
    let dashed = |byte| if byte == b'_' { b'-' } else { byte };
    one.len() == other.len() && one.bytes().map(dashed).eq(other.bytes().map(dashed))
}

/// Returns whether a Destination's `sign` writes a signature or a key into this header.
fn is_set_by_sign(spec: &Http, name: &HeaderName) -> bool {
    let scheme = spec
        .sign
        .as_ref()
        .and_then(|sign| Some(Descriptor::find(sign)?.headers(sign)));
    let mut headers = scheme.into_iter().flatten();
    headers.any(|header| !header.stored && is_same_name(&header.name, name.as_str()))
}

fn invalid(field: &str, why: impl Into<String>) -> InvalidField {
    InvalidField::new(DestinationReason::InvalidConfiguration, field, why)
}

impl HeaderRules {
    pub(super) fn of_request(spec: &Http, compiler: &mut Compiler) -> Result<Self, InvalidField> {
        if spec.oauth2.is_some() && is_set_by_sign(spec, &AUTHORIZATION) {
            let why = "it sets the header authorization, as sign does: remove one of the two";
            return Err(invalid("oauth2", why));
        }
        let rules = Self::new(&spec.headers, compiler, |name| is_set_by_sign(spec, name))?;
        Ok(Self {
            has_own_body: spec.body.is_some(),
            ..rules
        })
    }

    pub(super) fn new(
        headers: &[RequestHeader],
        compiler: &mut Compiler,
        is_set_by_sign: impl Fn(&HeaderName) -> bool,
    ) -> Result<Self, InvalidField> {
        let mut rules = Self {
            rules: Vec::new(),
            has_own_body: false,
        };
        for (index, header) in headers.iter().enumerate() {
            let field = format!("headers[{index}]");
            let name = rules.check_name(&header.name, &is_set_by_sign);
            let name = name.map_err(|why| invalid(&format!("{field}.name"), why))?;
            rules.rules.push((name, source(header, &field, compiler)?));
        }
        Ok(rules)
    }

    fn check_name(
        &self,
        name: &str,
        is_set_by_sign: impl Fn(&HeaderName) -> bool,
    ) -> Result<HeaderName, String> {
        let name = HeaderName::try_from(name).map_err(|error| error.to_string())?;
        let fault = if forward::is_reserved(name.as_str()) {
            "is for gateways and proxies to set: choose another name"
        } else if is_set_by_sign(&name) {
            "is set by sign: remove one of the two"
        } else if self.replaces(name.as_str()) {
            "is named twice: remove one of the two"
        } else {
            return Ok(name);
        };
        Err(format!("the header {name} {fault}"))
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.rules.is_empty()
    }

    pub(super) fn replaces(&self, name: &str) -> bool {
        self.rules
            .iter()
            .any(|(own, _)| is_same_name(own.as_str(), name))
    }

    /// Returns the most bytes that the results of expressions take: once in the request, and once as it is written.
    pub(super) fn max_computed_bytes(&self) -> usize {
        let rules = self.rules.iter();
        let computed = rules.filter(|(_, source)| matches!(source, Source::Expression(_)));
        2 * MAX_HEADER_VALUE * computed.count()
    }

    pub(super) fn apply(
        &self,
        copy: &Event,
        secrets: &[HeaderValue],
        evaluator: &mut Evaluator<'_>,
    ) -> Result<HeaderMap, String> {
        let stored = copy.headers.pairs();
        let mut headers = HeaderMap::with_capacity(stored.len() + self.rules.len() + ADDED_LATER);
        for (name, value) in stored {
            // The sender's headers describe its own body, and aren't meant for the API that gets another one.
            if self.replaces(name) || (self.has_own_body && !forward::is_own(name)) {
                continue;
            }
            let value = HeaderValue::from_maybe_shared(match forward::original_value(value) {
                Cow::Borrowed(unchanged) => copy.headers.share(unchanged),
                Cow::Owned(decoded) => decoded.into(),
            });
            // Both are valid: they came as a header, or were checked when the copy was made.
            if let (Some(name), Ok(value)) = (header_name(name), value) {
                headers.append(name, value);
            }
        }
        if self.has_own_body && !self.replaces(CONTENT_TYPE.as_str()) {
            headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        }
        self.for_each_own(secrets, evaluator, |name, value| {
            headers.insert(name, value);
        })?;
        Ok(headers)
    }

    /// Calls `set` with each header that the Destination sets for this event.
    pub(super) fn for_each_own(
        &self,
        secrets: &[HeaderValue],
        evaluator: &mut Evaluator<'_>,
        mut set: impl FnMut(&HeaderName, HeaderValue),
    ) -> Result<(), String> {
        let mut secrets = secrets.iter();
        for (name, source) in &self.rules {
            let value = match source {
                Source::Fixed(value) => Some(value.clone()),
                Source::Secret => secrets.next().cloned(),
                Source::Expression(expression) => {
                    evaluator.evaluate(expression, Place::Header, |value, literals| {
                        to_text(value, literals)?
                            .as_deref()
                            .map(header_value)
                            .transpose()
                    })?
                }
            };
            if let Some(value) = value {
                set(name, value);
            }
        }
        Ok(())
    }
}

fn source(
    header: &RequestHeader,
    field: &str,
    compiler: &mut Compiler,
) -> Result<Source, InvalidField> {
    if header.secret_ref.is_some() {
        return Ok(Source::Secret);
    }
    if let Some(text) = &header.expression {
        let expression = compiler.compile(&format!("{field}.expression"), text)?;
        return Ok(Source::Expression(expression));
    }
    let value = header_value(header.value.as_deref().unwrap_or_default());
    value
        .map(Source::Fixed)
        .map_err(|why| invalid(&format!("{field}.value"), why))
}
