//! Tests that a service gets what its sender meant, and that the status of its answer decides.

use std::{
    io::Write as _,
    iter::{once_with, repeat_n},
    sync::atomic::{AtomicBool, Ordering::Relaxed},
};

use axum::{body::Body, response::IntoResponse as _};
use flate2::{Compression, write::GzEncoder};
use futures::{StreamExt as _, stream};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpListener,
};

use super::*;
use crate::common::web::dripping;

impl Shop {
    async fn post_bytes(&self, headers: &[(&str, &[u8])], body: &[u8]) -> Answer {
        let request = Request::post(format!("{}/hooks/shop/hook", self.dev.ready.gateway));
        let request = headers.iter().fold(request, |request, &(name, value)| {
            request.header(name, value)
        });
        Sender::new()
            .send(request.body(Full::from(body.to_vec())).unwrap())
            .await
            .unwrap()
    }
}

#[tokio::test]
async fn headers_keep_their_bytes_and_describe_the_body_that_is_sent() {
    let (shop, service) = (Shop::start(1).await, accepting_recorder());
    shop.destination("billing", json!({ "url": service.url }))
        .await;
    shop.ingestor(json!([{ "name": "billing" }])).await;
    let mut packer = GzEncoder::new(Vec::new(), Compression::fast());
    packer.write_all(b"{}").unwrap();
    let packed = packer.finish().unwrap();
    let cases = [
        ("gzip", &packed[..], false),
        ("gzip", b"{}", false),
        ("UTF-8", b"{}", true),
    ];
    for (index, (coding, body, keeps_digest)) in cases.into_iter().enumerate() {
        let headers = [
            ("content-encoding", coding.as_bytes()),
            ("content-md5", b"digest"),
            ("x-name", b"M\xFCller"),
        ];
        assert_eq!(shop.post_bytes(&headers, body).await.status, 202);
        let arrived = service.request(index).await;
        assert_eq!(arrived.body(), "{}");
        assert_eq!(arrived.headers()["x-name"].as_bytes(), b"M\xFCller");
        assert!(!arrived.headers().contains_key("content-encoding"));
        assert_eq!(arrived.headers().contains_key("content-md5"), keeps_digest);
    }
}

#[tokio::test]
async fn a_body_is_parsed_only_if_something_reads_it() {
    let (shop, service) = (Shop::start(1).await, accepting_recorder());
    shop.destination("billing", json!({ "url": service.url }))
        .await;
    shop.ingestor(json!([{ "name": "billing", "when": "!('x-body' in headers)" }]))
        .await;
    let deep = "[".repeat(70) + &"]".repeat(70);
    for (index, body) in [b"\"M\xFCller\"", deep.as_bytes()].into_iter().enumerate() {
        assert_eq!(shop.post_bytes(&[], body).await.status, 202);
        assert_eq!(service.request(index).await.body(), body);
    }
    shop.set_entries(json!([{ "name": "billing", "when": "has(body.id)" }]))
        .await;
    eventually("the body is checked", async || {
        shop.post_bytes(&[], deep.as_bytes()).await.status == 400
    })
    .await;
}

#[tokio::test]
async fn a_when_that_is_never_true_shows_in_a_condition() {
    let shop = Shop::start(1).await;
    let when = "headers[?'X-GitHub-Event'].orValue('') == 'push'";
    shop.destination("billing", json!({ "url": "http://127.0.0.1:1/" }))
        .await;
    shop.ingestor(json!([{ "name": "billing", "when": when }]))
        .await;
    let message = shop.until_condition("Degraded=True ExpressionErrors").await;
    assert_contains(
        &message,
        "output.destinations[0].when: header names are in lower case",
    );
    shop.set_entries(json!([{ "name": "billing", "when": "headers['x-github-event'] == 'push'" }]))
        .await;
    shop.until_condition("Degraded=False").await;
}

#[tokio::test]
async fn unsigned_ids_stay_the_senders_until_a_resend() {
    let (shop, service) = (
        Shop::start_with(&["--history-bytes=64MiB"]).await,
        accepting_recorder(),
    );
    shop.secret("key", json!({ "value": "a long secret" }))
        .await;
    let ids = [
        ("shopify", "x-shopify-event-id"),
        ("gitlabToken", "idempotency-key"),
        ("pagerduty", "x-webhook-id"),
        ("bitbucket", "x-request-uuid"),
    ];
    for (scheme, header) in ids {
        let http = json!({ "url": format!("{}/{header}", service.url), "sign": { scheme: { "secretRef": { "name": "key" } } } });
        shop.destination(&scheme.to_lowercase(), http).await;
    }
    let entries = ids.map(|(scheme, _)| json!({ "name": scheme.to_lowercase() }));
    let spec = json!({ "normalize": null, "output": { "destinations": entries, "keepFor": "1h" } });
    shop.api::<Ingestor>()
        .await
        .create_from(ingestor_manifest("shop", "hook", spec))
        .await;
    shop.until_condition("Ready=True").await;
    shop.post("", &ids.map(|(_, header)| (header, "original")), "{}")
        .await;
    for index in 0..ids.len() {
        let arrived = service.request(index).await;
        assert_eq!(arrived.headers()[&arrived.uri().path()[1..]], "original");
    }

    let history = async |line: &str| {
        let data = shop.dir.path().join("data");
        zen_fabric(&format!(
            "history {line} --ingestor shop/hook --since 1h --data-dir {}",
            data.display()
        ))
        .await
    };
    eventually("the history has it", async || {
        history("list").await.out.contains("original")
    })
    .await;
    assert_eq!(history("resend --to shopify --same-id").await.code, 0);
    assert_eq!(
        service.request(4).await.headers()["x-shopify-event-id"],
        "original"
    );
    assert_eq!(history("resend --to shopify").await.code, 0);
    let resent = service.request(5).await;
    assert_eq!(
        resent.headers()["x-shopify-event-id"],
        resent.headers()["webhook-id"]
    );
}

#[tokio::test]
async fn the_status_decides_however_the_body_ends() {
    let shop = Shop::start(1).await;
    let service = recorder(|request| {
        let start = stream::iter([Ok::<_, std::io::Error>("ok")]);
        match request.uri().path() {
            "/open" => Body::from_stream(start.chain(stream::pending())).into_response(),
            "/moved" => (
                StatusCode::PERMANENT_REDIRECT,
                [("location", "/moved/?code=1")],
            )
                .into_response(),
            _ => (
                StatusCode::INTERNAL_SERVER_ERROR,
                "Traceback ".repeat(1_000),
            )
                .into_response(),
        }
    });
    for name in ["open", "moved", "long"] {
        shop.destination(name, json!({ "url": format!("{}/{name}", service.url) }))
            .await;
    }
    let cut = raw_service(b"HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\nok").await;
    // A server of HTTP/2 begins with its settings.
    let http2 = raw_service(b"\0\0\0\x04\0\0\0\0\0").await;
    shop.destination("cut", json!({ "url": cut })).await;
    shop.destination("http2", json!({ "url": http2 })).await;
    shop.ingestor(json!(
        ["open", "moved", "long", "cut", "http2"].map(|name| json!({ "name": name }))
    ))
    .await;
    shop.post("", &[], "{}").await;
    for name in ["open", "cut"] {
        shop.until_entry(name, |entry| entry.sent == 1).await;
    }
    assert_eq!(
        service
            .requests()
            .iter()
            .filter(|it| it.uri() == "/open")
            .count(),
        1
    );
    let long = shop.last_refusal("long").await;
    assert_eq!(long["response"], "Traceback ".repeat(20));
    assert_contains(
        &shop.until_reason("moved", "ReceiverFails").await,
        "Redirect, and redirects aren't followed",
    );
    let moved = shop.last_refusal("moved").await;
    assert_eq!(moved["response"], "Location: /moved/");
    assert_contains(
        &shop.until_reason("http2", "Unreachable").await,
        "only HTTP/1.1",
    );
}

#[tokio::test]
async fn an_attempt_ends_before_a_dripping_body_does() {
    let (shop, has_ended) = (Shop::start(1).await, Arc::new(AtomicBool::new(false)));
    let seen_end = Arc::clone(&has_ended);
    let service = recorder(move |request| {
        let has_ended = Arc::clone(&has_ended);
        let end = once_with(move || {
            has_ended.store(true, Relaxed);
            "end"
        });
        let status: StatusCode = request.uri().path()[1..].parse().unwrap();
        // Half a minute, which is within the timeout.
        (status, dripping(repeat_n(".", 600).chain(end)))
    });
    for (name, status) in [("accepts", 200), ("fails", 500)] {
        let url = format!("{}/{status}", service.url);
        shop.destination(name, json!({ "url": url, "timeout": "60s" }))
            .await;
    }
    shop.ingestor(json!([{ "name": "accepts" }, { "name": "fails" }]))
        .await;
    shop.post("", &[], "{}").await;
    shop.until_entry("accepts", |entry| entry.sent == 1).await;
    assert_contains(&shop.until_reason("fails", "ReceiverFails").await, "500");
    assert!(!seen_end.load(Relaxed));
    assert_eq!(service.accepted().len(), 1);
}

#[tokio::test]
async fn each_unreadable_head_has_its_own_advice() {
    let shop = Shop::start(1).await;
    let (too_large, malformed) = ("100 headers, and 64 KiB", "malformed status or header");
    let ok = |headers: &str| format!("HTTP/1.1 200 OK\r\n{headers}\r\n");
    let cases = [
        ("many", ok(&"a: b\r\n".repeat(101)), too_large),
        (
            "endless",
            format!("HTTP/1.1 200 OK\r\na: {}", "b".repeat(65 << 10)),
            too_large,
        ),
        ("name", ok("a b: c\r\n"), malformed),
        ("length", ok("content-length: some\r\n"), malformed),
        ("status", "HTTP/1.1 OK\r\n\r\n".to_owned(), malformed),
        ("other", "SSH-2.0-OpenSSH\r\n".to_owned(), "only HTTP/1.1"),
    ];
    let mut entries = Vec::new();
    for (name, head, _) in &cases {
        let url = raw_service(head.clone().leak().as_bytes()).await;
        shop.destination(name, json!({ "url": url })).await;
        entries.push(json!({ "name": name }));
    }
    shop.ingestor(entries.into()).await;
    shop.post("", &[], "{}").await;
    for (name, _, advice) in cases {
        assert_contains(&shop.until_reason(name, "Unreachable").await, advice);
    }
}

/// Starts a service that writes these bytes after the body `{}`, and closes the connection. Returns its URL.
async fn raw_service(answer: &'static [u8]) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    tokio::spawn(async move {
        while let Ok((mut socket, _)) = listener.accept().await {
            let mut request = Vec::new();
            while !request.ends_with(b"{}")
                && socket
                    .read_buf(&mut request)
                    .await
                    .is_ok_and(|bytes| bytes > 0)
            {}
            socket.write_all(answer).await.ok();
        }
    });
    url
}
