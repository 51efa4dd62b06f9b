//! Tests what people read about bad flags and failed requests, with the real S3 client and a server on loopback.

use std::fs;

use bytes::Bytes;
use object_store::{PutMode, UpdateVersion};
use tokio::net::TcpSocket;

use super::{
    KEY,
    mock::{LOGIN, Mock, location, open, try_open, xml_error},
};
use crate::{Bucket, failure::Failure};

/// Makes a read, a creation, an update and a listing, which all get this error. `None`: the request didn't fail.
async fn failures(status: u16, code: &'static str) -> [Option<Failure>; 4] {
    let server = Mock::start(move |_| xml_error(status, code)).await;
    let objects = open(&location("s3://zen/prod", Some(server.url())), &LOGIN).objects;
    let (e_tag, version) = (Some("1".to_owned()), None);
    let update = PutMode::Update(UpdateVersion { e_tag, version });
    [
        objects.get("a").await.err(),
        objects.put("a", Bytes::new(), PutMode::Create).await.err(),
        objects.put("a", Bytes::new(), update).await.err(),
        objects.list("heads").await.err(),
    ]
}

#[tokio::test]
async fn a_message_fits_the_operation() {
    let [read, creation, _, listing] = failures(403, "AccessDenied")
        .await
        .map(|it| it.unwrap().to_string());
    assert!(read.contains("s3:GetObject") && listing.contains("s3:ListBucket"));
    assert!(
        creation.contains("AWS_SERVER_SIDE_ENCRYPTION"),
        "{creation}"
    );
    let [.., listing] = failures(404, "")
        .await
        .map(|it| it.map(|it| it.to_string()));
    assert!(
        listing
            .unwrap()
            .contains("/zen has answered with status 404, which doesn't fit")
    );
    let respond = |request: &str| {
        match request.starts_with("POST") {
        true => (200, "<DeleteResult><Error><Key>a</Key><Code>AccessDenied</Code><Message>No</Message></Error></DeleteResult>".to_owned()),
        false => xml_error(403, "AccessDenied"),
    }
    };
    let server = Mock::start(respond).await;
    let objects = open(&location("s3://zen", Some(server.url())), &LOGIN).objects;
    let failure = objects.delete(&["a".to_owned()]).await.unwrap_err();
    assert!(matches!(failure, Failure::Lasting(text) if text.contains("s3:DeleteObject")));
}

#[test]
fn bad_variables_are_refused_by_name_without_being_repeated() {
    for (url, name, value, words) in [
        (
            "s3://zen",
            "AWS_ACCESS_KEY_ID",
            "hunter2",
            "AWS_SECRET_ACCESS_KEY",
        ),
        (
            "s3://zen",
            "AWS_ENDPOINT_URL",
            "hunter2:9000",
            "AWS_ENDPOINT_URL must be a URL",
        ),
        (
            "s3://zen",
            "AWS_SERVER_SIDE_ENCRYPTION",
            "hunter2",
            "aws:kms",
        ),
        (
            "gs://zen",
            "GOOGLE_APPLICATION_CREDENTIALS",
            "{hunter2}",
            "JSON key",
        ),
        (
            "az://zen",
            "AZURE_STORAGE_KEY",
            "hunter2",
            "AZURE_STORAGE_ACCOUNT_NAME",
        ),
    ] {
        let message = try_open(&location(url, None), &[(name, value)]).unwrap_err();
        assert!(
            message.contains(words) && !message.contains("hunter2"),
            "{message}"
        );
    }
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
        (413, "", "client_max_body_size"),
        (
            400,
            "KMS.DisabledException",
            "(status 400, KMS.DisabledException)",
        ),
        (
            403,
            "PathStyleDomainForbidden",
            "AWS_VIRTUAL_HOSTED_STYLE_REQUEST",
        ),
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
    let location = location(
        "s3://zen",
        Some(format!("http://{}", socket.local_addr().unwrap())),
    );
    let failure = open(&location, &LOGIN).objects.get("a").await.unwrap_err();
    assert!(matches!(failure, Failure::Passing(text) if text.contains("can't be reached")));
    let broken = [("AWS_ACCESS_KEY_ID", "AK\nID"), LOGIN[1]];
    let failure = open(&location, &broken).objects.get("a").await.unwrap_err();
    assert!(failure.to_string().contains("line break"), "{failure}");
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
        ("s3://hunter2:9000/zen", loopback, KEY, "names a server"),
        (
            "az://hunter2.blob.core.windows.net/zen",
            None,
            KEY,
            "names a server",
        ),
        ("gs://zen", loopback, KEY, "must begin with s3://"),
        ("s3://zen", loopback, "\n", "it has no key"),
        ("s3://zen", loopback, "\nhunter2=", "line 2 isn't 32 bytes"),
    ] {
        fs::write(&key_file, keys).unwrap();
        let location = location(url, endpoint.map(str::to_owned));
        let message = Bucket::open(&location, &key_file).unwrap_err().to_string();
        assert!(
            message.contains(words) && !message.contains("hunter2"),
            "{message}"
        );
    }
}
