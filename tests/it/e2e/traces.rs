//! Tests that `zen-fabric` sends its traces to an OpenTelemetry collector over TLS.

use std::{
    convert::Infallible,
    fs,
    path::Path,
    sync::{Arc, Mutex},
};

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Request, Response};
use http_body_util::{BodyExt as _, Full};
use hyper::{body::Incoming, server::conn::http2, service::service_fn};
use hyper_util::rt::{TokioExecutor, TokioIo};
use opentelemetry_proto::tonic::{
    collector::trace::v1::ExportTraceServiceRequest, trace::v1::Span,
};
use prost::Message as _;
use tempfile::TempDir;
use tokio::net::TcpListener;

use super::dev::Dev;
use crate::common::{found, tls::tls_acceptor};

/// Spans that the test's OpenTelemetry collectors have received.
pub(super) type Received = Arc<Mutex<Vec<Span>>>;

/// Bytes in front of a gRPC message: a flag for compression, and the length.
const GRPC_PREFIX_BYTES: usize = 5;

/// Starts an OpenTelemetry collector for gRPC with TLS, and writes the CA of its certificate to the file `authority`.
async fn collector(authority: &Path) -> (String, Received) {
    let (acceptor, certificate) = tls_acceptor(&["localhost"], b"h2");
    fs::write(authority, certificate).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let received = Received::default();
    let sink = Arc::clone(&received);
    let service = service_fn(move |request| export(request, Arc::clone(&sink)));
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            if let Ok(stream) = acceptor.accept(stream).await {
                let server = http2::Builder::new(TokioExecutor::new());
                tokio::spawn(server.serve_connection(TokioIo::new(stream), service.clone()));
            }
        }
    });
    (format!("https://localhost:{port}"), received)
}

async fn export(
    request: Request<Incoming>,
    received: Received,
) -> Result<Response<impl hyper::body::Body<Data = Bytes, Error = Infallible>>, Infallible> {
    let body = request.into_body().collect().await.unwrap().to_bytes();
    let export = ExportTraceServiceRequest::decode(&body[GRPC_PREFIX_BYTES..]).unwrap();
    let resources = export.resource_spans.into_iter();
    let scopes = resources.flat_map(|resource| resource.scope_spans);
    let spans = scopes.flat_map(|scope| scope.spans);
    received.lock().unwrap().extend(spans);
    let mut trailers = HeaderMap::new();
    trailers.insert("grpc-status", HeaderValue::from_static("0"));
    let body = Full::new(Bytes::from_static(&[0; GRPC_PREFIX_BYTES]));
    let mut answer = Response::new(body.with_trailers(async { Some(Ok(trailers)) }));
    let grpc = HeaderValue::from_static("application/grpc");
    answer.headers_mut().insert("content-type", grpc);
    Ok(answer)
}

/// Starts `dev` with a collector.
pub(super) async fn traced_dev() -> (TempDir, Dev, Received) {
    let dir = tempfile::tempdir().unwrap();
    let authority = dir.path().join("authority.pem");
    let (endpoint, received) = collector(&authority).await;
    let dev = Dev::start_as(&dir.path().join("data"), |command| {
        command.env("SSL_CERT_FILE", &authority);
        command.args(["--replicas=2", "--otlp-endpoint", &endpoint])
    })
    .await;
    (dir, dev, received)
}

#[tokio::test]
async fn spans_reach_tls_collector() {
    let (_dir, mut dev, received) = traced_dev().await;
    let body = r#"{"repository":{"full_name":"octo/hello"}}"#;
    assert_eq!(dev.push("traced", body).await.status, 202);
    let ingestor = async || dev.ingestor().await.status?.counters;
    found("the Observation is made", async || {
        ingestor().await.filter(|counters| counters.observed == 1)
    })
    .await;
    // Queued spans are sent before the process ends.
    dev.stop().await;
    let received = received.lock().unwrap();
    for name in ["request", "append", "decide", "write"] {
        let is_there = received.iter().any(|span| span.name == name);
        assert!(is_there, "no span `{name}`");
    }
}
