//! Sends HTTP requests, and examines their answers.

use std::{convert::Infallible, iter::repeat_n, time::Duration};

use bytes::Bytes;
use futures::{StreamExt as _, stream};
use http::{Request, Response};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper_util::{
    client::legacy::{Client, Error, connect::HttpConnector},
    rt::TokioExecutor,
};
use serde_json::Value;
use verify::sign;

use crate::common::assert_matches;

/// Returns a body that drips: it has a piece every 50 ms, so that it never counts as stalled.
pub(crate) fn dripping(
    pieces: impl Iterator<Item = &'static str> + Send + 'static,
) -> axum::body::Body {
    axum::body::Body::from_stream(stream::iter(pieces).then(|piece| async move {
        tokio::time::sleep(Duration::from_millis(50)).await;
        Ok::<_, Infallible>(piece)
    }))
}

/// Returns a body that drips white space for two seconds, and then ends with `text`.
pub(crate) fn late(text: &'static str) -> axum::body::Body {
    dripping(repeat_n(" ", 40).chain([text]))
}

/// An HTTP answer with its complete body.
#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) status: u16,
    pub(crate) headers: Vec<(String, String)>,
    pub(crate) body: Vec<u8>,
}

impl Answer {
    pub(crate) async fn read(response: Response<Incoming>) -> Self {
        let (head, body) = response.into_parts();
        let headers = head.headers.iter();
        let headers = headers.map(|(name, value)| (name.to_string(), text(value.as_bytes())));
        Self {
            status: head.status.as_u16(),
            headers: headers.collect(),
            body: body.collect().await.unwrap().to_bytes().to_vec(),
        }
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        let headers = self.headers.iter();
        let mut found = headers.filter(|(key, _)| key.eq_ignore_ascii_case(name));
        let (_, value) = found.next()?;
        assert!(found.next().is_none(), "{name} twice");
        Some(value)
    }

    /// Returns whether the gateway says that it had this delivery before.
    #[track_caller]
    pub(crate) fn is_replay(&self) -> bool {
        let replayed = self.header("idempotency-replayed");
        assert_matches!(replayed, None | Some("true"));
        replayed.is_some()
    }

    pub(crate) fn text(&self) -> String {
        text(&self.body)
    }

    pub(crate) fn json(&self) -> Value {
        let json = serde_json::from_slice(&self.body);
        json.unwrap_or_else(|error| panic!("{error}: {:?}", self.text()))
    }

    /// Asserts that the answer is a problem document (`application/problem+json`) with that status.
    #[track_caller]
    pub(crate) fn is_problem(&self, status: u16) {
        assert_eq!(self.status, status, "{:?}", self.text());
        let content_type = self.header("content-type");
        assert_eq!(content_type, Some("application/problem+json"));
        let problem = self.json();
        assert_eq!(problem["status"], status);
        assert_eq!(problem["contract_version"], "v1alpha1");
        for field in ["type", "title", "detail", "request_id"] {
            assert!(problem[field].is_string(), "{field}: {problem}");
        }
        let waits = matches!(status, 429 | 503);
        assert_eq!(self.header("retry-after").is_some(), waits);
        assert_eq!(problem.get("retry_after").is_some(), waits);
    }
}

/// An HTTP client that keeps its connections.
#[derive(Clone)]
pub(crate) struct Sender(Client<HttpConnector, Full<Bytes>>);

impl Sender {
    pub(crate) fn new() -> Self {
        Self(Client::builder(TokioExecutor::new()).build_http())
    }

    pub(crate) async fn get(&self, url: &str) -> Result<Answer, Error> {
        let request = Request::get(url).body(Full::default());
        self.send(request.unwrap()).await
    }

    /// Sends `body` with the headers and the signature of GitHub's webhook for a push.
    pub(crate) async fn push(
        &self,
        url: &str,
        secret: &str,
        delivery: &str,
        body: &str,
    ) -> Result<Answer, Error> {
        let signature = sign::github(secret.as_bytes(), body.as_bytes());
        let request = Request::post(url)
            .header("content-type", "application/json")
            .header("x-github-event", "push")
            .header("x-github-delivery", delivery)
            .header("x-hub-signature-256", signature)
            .body(Full::from(body.to_owned()));
        self.send(request.unwrap()).await
    }

    pub(crate) async fn send(&self, request: Request<Full<Bytes>>) -> Result<Answer, Error> {
        Ok(Answer::read(self.0.request(request).await?).await)
    }
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
