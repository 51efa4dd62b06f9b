//! Answers the handshake that an Ingestor describes in `challenge`. It never uses a key, and never sets a header.

use http::{HeaderName, Method, StatusCode, request::Parts};
use serde_json::json;

use crate::handshake::{HandshakeReply, body_if_small, is_safe_challenge, parameter};
use api::ingestor::{Challenge, ChallengeMethod};
use verify::pointer::Pointer;

/// An Ingestor's `challenge`, with parsed names.
#[derive(Debug)]
pub struct DescribedChallenge {
    method: Method,
    /// A value of the request, and the text that it must equal.
    condition: Option<(RequestValue, String)>,
    echo: Option<RequestValue>,
    as_field: Option<String>,
    status: StatusCode,
}

/// Place of a value in a request.
#[derive(Debug)]
enum RequestValue {
    Header(HeaderName),
    Query(String),
    Field(Pointer),
}

impl DescribedChallenge {
    pub(crate) fn new(spec: &Challenge) -> Result<Self, String> {
        let field = |pointer: &Option<String>| {
            Pointer::parse(pointer.as_deref().unwrap_or_default()).map(RequestValue::Field)
        };
        let condition = spec.when.as_ref().map(|when| {
            let place = match &when.header {
                Some(name) => RequestValue::Header(
                    name.parse().map_err(|error| format!("{name:?}: {error}"))?,
                ),
                None => field(&when.field)?,
            };
            Ok::<_, String>((place, when.equals.clone()))
        });
        let echo = spec.echo.as_ref().map(|echo| {
            let query = echo.query.clone().map(RequestValue::Query);
            query.map_or_else(|| field(&echo.field), Ok)
        });
        let method = match spec.method {
            ChallengeMethod::Get => Method::GET,
            ChallengeMethod::Head => Method::HEAD,
            ChallengeMethod::Post => Method::POST,
        };
        if method == Method::POST && condition.is_none() && echo.is_none() {
            return Err(
                "a POST needs when or echo: otherwise every event would be dropped".to_owned(),
            );
        }
        Ok(Self {
            method,
            condition: condition.transpose()?,
            echo: echo.transpose()?,
            as_field: spec.as_field.clone(),
            status: if spec.status == Some(204) {
                StatusCode::NO_CONTENT
            } else {
                StatusCode::OK
            },
        })
    }

    /// Answers a challenge that needs no signature, which is a GET or a HEAD.
    #[must_use]
    pub fn answer_unsigned(&self, head: &Parts) -> Option<HandshakeReply> {
        (self.method != Method::POST).then(|| self.answer(head, &[]))?
    }

    /// Returns the answer if the request is the challenge. For a POST, the caller must verify the request.
    #[must_use]
    pub fn answer(&self, head: &Parts, body: &[u8]) -> Option<HandshakeReply> {
        let holds = |(place, text): &(RequestValue, String)| {
            place.text_in(head, body).as_ref() == Some(text)
        };
        if head.method != self.method || !self.condition.iter().all(holds) {
            return None;
        }
        let echoed = match &self.echo {
            Some(place) => place
                .text_in(head, body)
                .filter(|text| is_safe_challenge(text))?,
            None => String::new(),
        };
        let reply = self.as_field.as_ref().map_or_else(
            || HandshakeReply::text(&echoed),
            |name| HandshakeReply::json(&json!({ name: echoed })),
        );
        Some(HandshakeReply {
            status: self.status,
            ..reply
        })
    }
}

impl RequestValue {
    fn text_in(&self, head: &Parts, body: &[u8]) -> Option<String> {
        match self {
            Self::Header(name) => Some(head.headers.get(name)?.to_str().ok()?.to_owned()),
            Self::Query(name) => parameter(head, name),
            Self::Field(pointer) => pointer.text_in(body_if_small(body)?),
        }
    }
}
