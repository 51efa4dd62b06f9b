//! Tests what people read about bad flags and failed requests, with the real S3 client and a server on loopback.

use std::{fs, sync::Arc};

use bytes::Bytes;
use object_store::{PutMode, RetryConfig, UpdateVersion, aws::AmazonS3Builder};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    net::{TcpListener, TcpSocket},
};

use super::KEY;
use crate::{
    Bucket, Location,
    failure::Failure,
    objects::{Objects, Prefixed},
};

const ACCESS_KEY: &str = "AKIDONLYFORTESTS";

fn client(port: u16, access_key: &str) -> Prefixed {
    let retries = RetryConfig {
        max_retries: 0,
        ..RetryConfig::default()
    };
    let builder = AmazonS3Builder::new()
        .with_endpoint(format!("http://127.0.0.1:{port}"))
        .with_allow_http(true)
        .with_bucket_name("zen")
        .with_access_key_id(access_key)
        .with_secret_access_key("only-for-tests")
        .with_retry(retries);
    Prefixed::new(Arc::new(builder.build().unwrap()), "prod")
}

/// Makes a read, a creation, an update and a listing, which all get this error. `None`: the request didn't fail.
async fn failures(status: u16, code: &str) -> [Option<Failure>; 4] {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let objects = client(listener.local_addr().unwrap().port(), ACCESS_KEY);
    let body =
        format!("<Error><Code>{code}</Code><AWSAccessKeyId>{ACCESS_KEY}</AWSAccessKeyId></Error>");
    let length = body.len();
    let response = format!(
        "HTTP/1.1 {status} No\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{body}"
    );
    let serve = async {
        for _ in 0..4 {
            let mut stream = BufReader::new(listener.accept().await.unwrap().0);
            let mut line = String::new();
            while stream.read_line(&mut line).await.unwrap() > 2 {}
            stream.write_all(response.as_bytes()).await.unwrap();
        }
    };
    let (e_tag, version) = (Some("1".to_owned()), None);
    let update = PutMode::Update(UpdateVersion { e_tag, version });
    let requests = async {
        [
            objects.get("a").await.err(),
            objects.put("a", Bytes::new(), PutMode::Create).await.err(),
            objects.put("a", Bytes::new(), update).await.err(),
            objects.list("heads").await.err(),
        ]
    };
    tokio::join!(serve, requests).1
}

#[tokio::test]
async fn a_failure_names_its_cause_and_no_credential() {
    for (status, code, words) in [
        (
            403,
            "InvalidAccessKeyId",
            "rejected the credentials (status 403, InvalidAccessKeyId)",
        ),
        (403, "SignatureDoesNotMatch", "AWS_SECRET_ACCESS_KEY"),
        (403, "RequestTimeTooSkewed", "clock"),
        (404, "NoSuchBucket", "the bucket doesn't exist"),
        (301, "PermanentRedirect", "AWS_REGION"),
        (429, "SlowDown", "status 429, SlowDown"),
        (500, "AKID1 in a code", "answered with status 500."),
    ] {
        for failure in failures(status, code).await {
            let message = failure.unwrap().to_string();
            assert!(
                message.contains(words) && !message.contains("AKID"),
                "{message}"
            );
        }
    }
}

#[tokio::test]
async fn a_missing_object_and_a_refusal_are_answers() {
    assert_eq!(failures(404, "NoSuchKey").await[0], None);
    assert_eq!(
        failures(412, "PreconditionFailed").await[1..3],
        [None, None]
    );
    assert_eq!(
        failures(409, "ConditionalRequestConflict").await[1..3],
        [None, None]
    );
}

#[tokio::test]
async fn a_closed_port_and_a_line_break_in_a_credential_are_told_apart() {
    // The port is ours, but nobody listens.
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let port = socket.local_addr().unwrap().port();
    let failure = client(port, ACCESS_KEY).get("a").await.unwrap_err();
    assert_eq!(failure, Failure::Unreachable);
    let failure = client(port, "AKID\n").get("a").await.unwrap_err();
    assert_eq!(failure, Failure::Unsignable);
}

#[test]
fn bad_flags_are_refused_without_being_repeated() {
    let dir = tempfile::tempdir().unwrap();
    let key_file = dir.path().join("keys");
    let loopback = Some("http://127.0.0.1:1");
    for (url, endpoint, keys, words) in [
        (
            "s3://user:hunter2@zen/prod",
            loopback,
            KEY,
            "--store must not contain a user",
        ),
        (
            "s3://user:hunter2/x@zen/prod",
            loopback,
            KEY,
            "--store must not contain a user",
        ),
        (
            "s3://zen",
            Some("http://u:hunter2@127.0.0.1"),
            KEY,
            "--store-endpoint must not",
        ),
        ("s3://zen/prod?key=hunter2", loopback, KEY, "has no query"),
        ("zen/hunter2", loopback, KEY, "s3:// or gs:// or az://"),
        ("s3://zen/a//hunter2", loopback, KEY, "prefix"),
        (
            "s3://zen",
            Some("127.0.0.1:hunter2"),
            KEY,
            "https:// or http://",
        ),
        ("gs://zen", loopback, KEY, "must begin with s3://"),
        ("s3://zen", loopback, "\n", "it has no key"),
        ("s3://zen", loopback, "\nhunter2=", "line 2 isn't 32 bytes"),
    ] {
        fs::write(&key_file, keys).unwrap();
        let location = Location {
            url: url.to_owned(),
            endpoint: endpoint.map(str::to_owned),
            ca_files: Vec::new(),
        };
        let message = Bucket::open(&location, &key_file).unwrap_err().to_string();
        assert!(
            message.contains(words) && !message.contains("hunter2"),
            "{message}"
        );
    }
}
