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
use tokio::net::TcpListener;

use super::dev::Dev;
use crate::common::{found, tls::tls_acceptor};

/// Bytes that the test's OpenTelemetry collectors have received.
type Received = Arc<Mutex<Vec<u8>>>;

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
    received.lock().unwrap().extend_from_slice(&body);
    let mut trailers = HeaderMap::new();
    trailers.insert("grpc-status", HeaderValue::from_static("0"));
    let body = Full::new(Bytes::from_static(&[0; 5]));
    let mut answer = Response::new(body.with_trailers(async { Some(Ok(trailers)) }));
    let grpc = HeaderValue::from_static("application/grpc");
    answer.headers_mut().insert("content-type", grpc);
    Ok(answer)
}

#[tokio::test]
async fn spans_reach_tls_collector() {
    let dir = tempfile::tempdir().unwrap();
    let authority = dir.path().join("authority.pem");
    let (endpoint, received) = collector(&authority).await;
    let mut dev = Dev::start_as(&dir.path().join("data"), |command| {
        command.env("SSL_CERT_FILE", &authority);
        command.args(["--otlp-endpoint", &endpoint])
    })
    .await;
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
        let field = [&[0x2a, name.len() as u8], name.as_bytes()].concat();
        let is_there = received.windows(field.len()).any(|window| window == field);
        assert!(is_there, "no span `{name}`");
    }
}
