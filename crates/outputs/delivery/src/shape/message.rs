//! Makes the message for a forwarded event from the fields of a `kafka` or `nats` Destination.

use cel::{Literals, Program, Scope, Value};
use http::HeaderValue;

use super::{
    Compiler, Evaluator, Expression, HeaderRules, InvalidField, Place, parses_large_body, to_parts,
};
use api::destination::{Kafka, Nats, RequestHeader};
use base::Event;
use decide::forward;

/// Longest text that `tokens` adds to a subject, in bytes. A server closes the connection for a line of over 4 KiB.
const MAX_TOKENS_BYTES: usize = 1_024;

/// The fields of a broker's Destination that say what its messages look like.
#[derive(Debug)]
pub struct MessageShape {
    receiver: &'static str,
    tokens: Option<Expression>,
    headers: HeaderRules,
    uses: Scope,
}

#[derive(Debug)]
pub struct Message {
    pub copy: Event,
    /// Result of `tokens`, each behind a `.`.
    pub subject_suffix: String,
    /// Says which value doesn't arrive as its sender wrote it.
    pub warning: Option<String>,
}

impl MessageShape {
    pub fn for_kafka(spec: &Kafka) -> Result<Self, InvalidField> {
        Self::new("spec.kafka", None, &spec.headers)
    }

    pub fn for_nats(spec: &Nats) -> Result<Self, InvalidField> {
        Self::new("spec.nats", spec.tokens.as_deref(), &spec.headers)
    }

    fn new(
        receiver: &'static str,
        tokens: Option<&str>,
        headers: &[RequestHeader],
    ) -> Result<Self, InvalidField> {
        let mut compiler = Compiler::default();
        let tokens = tokens.map(|text| compiler.compile("tokens", text));
        let headers = HeaderRules::new(headers, &mut compiler, |_| false);
        Ok(Self {
            receiver,
            tokens: tokens.transpose().map_err(|it| it.within(receiver))?,
            headers: headers.map_err(|it| it.within(receiver))?,
            uses: compiler.uses,
        })
    }

    #[must_use]
    pub const fn has_tokens(&self) -> bool {
        self.tokens.is_some()
    }

    /// Returns the bytes by which expressions can make a message larger than its event.
    #[must_use]
    pub fn max_growth_bytes(&self) -> usize {
        let of_subject = self.tokens.as_ref().map_or(0, |_| MAX_TOKENS_BYTES);
        of_subject + self.headers.max_computed_bytes()
    }

    /// Returns whether [`MessageShape::message`] parses a large body for this copy.
    #[must_use]
    pub fn is_slow_for(&self, copy: &Event) -> bool {
        parses_large_body(self.uses, copy)
    }

    /// Makes the message for the copy of an event. `secrets` has a value for each header with a `secretRef`, in order.
    ///
    /// # Errors
    /// An expression fails on this event, or gives something that can't be sent.
    pub fn message(&self, mut copy: Event, secrets: &[HeaderValue]) -> Result<Message, String> {
        let (mut subject_suffix, mut warning) = (String::new(), None);
        if self.tokens.is_some() || !self.headers.is_empty() {
            let mut evaluator = Evaluator::new(self.receiver, self.uses, &copy)?;
            if let Some(expression) = &self.tokens {
                subject_suffix =
                    evaluator.evaluate(expression, Place::Text, |value, literals| {
                        to_subject_suffix(value, &expression.program, literals)
                    })?;
            }
            let mut own = Vec::new();
            self.headers
                .for_each_own(secrets, &mut evaluator, |name, value| {
                    let value = forward::stored_value(value.as_bytes());
                    own.push((name.clone(), value.into_owned()));
                })?;
            warning = evaluator.warning;
            let kept = copy.headers.pairs();
            let kept = kept.filter(|(name, _)| !self.headers.replaces(name));
            let own = own.iter().map(|(name, value)| (name.as_str(), &**value));
            copy.headers = kept.chain(own).collect();
        }
        Ok(Message {
            copy,
            subject_suffix,
            warning,
        })
    }
}

fn to_subject_suffix(
    value: &Value,
    program: &Program,
    literals: &mut Literals,
) -> Result<String, String> {
    let mut suffix = String::new();
    let tokens = to_parts(value, "token", literals)?;
    let count = tokens.len();
    for (index, token) in tokens.enumerate() {
        let token = token?;
        let checked = if token.contains('.') && program.is_constant_element(index, count) {
            token.split('.').try_for_each(check_token)
        } else {
            check_token(&token)
        };
        checked.map_err(|why| format!("token {} {why}", index + 1))?;
        suffix.push('.');
        suffix.push_str(&token);
        if suffix.len() > MAX_TOKENS_BYTES {
            return Err(format!(
                "the tokens would have more than {MAX_TOKENS_BYTES} bytes"
            ));
        }
    }
    Ok(suffix)
}

/// Refuses what NATS wouldn't read as one literal token. With a `.`, a sender could choose the tokens that follow.
fn check_token(text: &str) -> Result<(), &'static str> {
    let is_special =
        |char: char| char.is_control() || char.is_whitespace() || matches!(char, '*' | '>');
    if text.is_empty() {
        Err("is empty")
    } else if text.contains('.') {
        Err("has a `.`: write text.split('.') for a text that is to be several tokens")
    } else if text.contains(is_special) {
        Err("has `*`, `>`, a space or a control character")
    } else {
        Ok(())
    }
}
