//! Tests that the usual spellings of addresses and static credentials work, with trust and proxy, or are named.

use std::{fs, time::Duration};

use super::mock::{
    ACCESS_KEY, LOGIN, Mock, certificate, location, no_such_key, open, try_open, xml_error,
};
use crate::Bucket;

async fn assert_works(bucket: &Bucket) {
    assert!(bucket.objects.get("a").await.unwrap().is_none());
}

async fn failure(bucket: &Bucket) -> String {
    bucket.objects.get("a").await.unwrap_err().to_string()
}

#[tokio::test]
async fn variables_are_trimmed_and_name_the_endpoint() {
    let server = Mock::start(no_such_key).await;
    let (url, padded) = (server.url() + "/\n", format!("{ACCESS_KEY} \n"));
    let variables = [
        ("AWS_ENDPOINT_URL", &*url),
        ("AWS_ACCESS_KEY_ID", &padded),
        LOGIN[1],
        ("AWS_SESSION_TOKEN", "\n"),
        ("AWS_ALLOW_HTTP", "true"),
        ("AWS_STS_REGIONAL_ENDPOINTS", "regional"),
    ];
    let bucket = open(&location("s3://zen/prod", None), &variables);
    assert_works(&bucket).await;
    let request = server.last_request();
    assert!(request.starts_with("GET /zen/prod/a "), "{request}");
    assert!(request.contains(&format!("={ACCESS_KEY}/")) && !request.contains("security-token"));
    assert_eq!(bucket.warnings, [""; 0]);
}

#[tokio::test]
async fn a_variable_without_effect_is_named_and_stops_nothing() {
    let server = Mock::start(no_such_key).await;
    for (name, words) in [
        ("AWS_SECRET_KEY", "spelling"),
        ("AWS_PROXY_URL", "--egress-proxy"),
        ("AWS_ENDPOINT_URL", "--store-endpoint is set"),
        ("AWS_ROLE_ARN", "AWS_ACCESS_KEY_ID is set"),
        ("AWS_PROFILE", "AWS_ACCESS_KEY_ID is set"),
        ("AWS_CA_BUNDLE", "no file"),
        ("AWS_VIRTUAL_HOSTED_STYLE_REQUEST", "BUCKET."),
    ] {
        let variables = [LOGIN[0], LOGIN[1], (name, "yes")];
        let bucket = open(&location("s3://zen", Some(server.url())), &variables);
        assert_works(&bucket).await;
        let [warning] = &bucket.warnings[..] else {
            panic!("{name}: {:?}", bucket.warnings);
        };
        assert!(
            warning.contains(name) && warning.contains(words),
            "{warning}"
        );
    }
}

#[tokio::test]
async fn the_bucket_may_be_in_the_hosts_name() {
    let server = Mock::start(no_such_key).await;
    // The host 127.0.0.1 begins with this bucket's name.
    let variables = [
        LOGIN[0],
        LOGIN[1],
        ("AWS_VIRTUAL_HOSTED_STYLE_REQUEST", "true"),
    ];
    assert_works(&open(
        &location("s3://127/prod", Some(server.url())),
        &variables,
    ))
    .await;
    assert!(server.last_request().starts_with("GET /prod/a "));
}

#[tokio::test]
async fn a_profile_in_a_credentials_file_is_used() {
    let (server, file) = (
        Mock::start(no_such_key).await,
        tempfile::NamedTempFile::new().unwrap(),
    );
    let text = "\u{feff}[default]\r\naws_access_key_id=OTHER\r\n[prod]\r\n# Rotated\r\naws_access_key_id = MEANT\r\naws_secret_access_key = a=\r\n";
    fs::write(&file, text).unwrap();
    let (path, url) = (file.path().to_str().unwrap(), server.url());
    let variables = [
        ("AWS_SHARED_CREDENTIALS_FILE", path),
        ("AWS_METADATA_ENDPOINT", &url),
        ("AWS_PROFILE", "prod"),
    ];
    let location = location("s3://zen", Some(server.url()));
    assert_works(&open(&location, &variables)).await;
    assert!(server.last_request().contains("Credential=MEANT/"));
    let warnings = try_open(&location, &variables[..2]).unwrap().warnings;
    assert!(warnings[0].contains("[default] lacks"), "{warnings:?}");
}

#[tokio::test]
async fn the_variables_of_the_azure_cli_work() {
    let server = Mock::start(no_such_key).await;
    let (url, key) = (server.url(), "b25seS1mb3ItdGVzdHM=");
    let text = format!("AccountName=acme;AccountKey={key};BlobEndpoint={url};");
    for variables in [
        &[("AZURE_STORAGE_CONNECTION_STRING", &*text)][..],
        &[
            ("AZURE_STORAGE_ACCOUNT", "acme"),
            ("AZURE_STORAGE_KEY", key),
            ("AZURE_STORAGE_ENDPOINT", &url),
        ],
    ] {
        let bucket = open(&location("az://zen", None), variables);
        assert_works(&bucket).await;
        assert!(server.last_request().contains("SharedKey acme:") && bucket.warnings.is_empty());
    }
}

#[test]
fn azure_credentials_without_effect_are_named() {
    let account = ("AZURE_STORAGE_ACCOUNT_NAME", "acme");
    let (token, key) = (
        ("AZURE_FEDERATED_TOKEN_FILE", "token"),
        ("AZURE_STORAGE_ACCOUNT_KEY", "a2V5"),
    );
    for (variables, words) in [
        (&[account, token][..], "needs AZURE_CLIENT_ID"),
        (&[account, token, key], "AZURE_STORAGE_ACCOUNT_KEY is set"),
    ] {
        let warnings = try_open(&location("az://zen", None), variables)
            .unwrap()
            .warnings;
        assert!(
            matches!(&warnings[..], [it] if it.contains(token.0) && it.contains(words)),
            "{warnings:?}"
        );
    }
}

#[tokio::test]
async fn a_server_without_the_request_for_many_deletions_gets_single_ones() {
    let respond = |request: &str| match request.starts_with("POST") {
        true => xml_error(501, "NotImplemented"),
        false => (204, String::new()),
    };
    let server = Mock::start(respond).await;
    let bucket = open(&location("s3://zen", Some(server.url())), &LOGIN);
    for name in ["a", "b"] {
        bucket.objects.delete(&[name.to_owned()]).await.unwrap();
    }
    let requests = server.requests.lock();
    let methods = requests.iter().map(|it| it.split(' ').next().unwrap());
    assert_eq!(Vec::from_iter(methods), ["POST", "DELETE", "DELETE"]);
}

#[tokio::test]
async fn a_new_authority_is_trusted_without_a_restart() {
    let ((pem, tls), file) = (certificate(), tempfile::NamedTempFile::new().unwrap());
    let server = Mock::start_at("127.0.0.1:0", Some(tls), no_such_key).await;
    fs::write(&file, certificate().0).unwrap();
    let endpoint = |host| Some(format!("https://{host}:{}", server.address.port()));
    let mut location = location("s3://zen", endpoint("localhost"));
    // Keeps a proxy in this machine's variables out of the way.
    location.proxy = Some("http://127.0.0.1:1".to_owned());
    location.ca_files.push(file.path().to_owned());
    let bucket = open(&location, &LOGIN);
    assert!(failure(&bucket).await.contains("--fetch-ca"));
    fs::write(&file, pem).unwrap();
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert_works(&bucket).await;
    location.endpoint = endpoint("127.0.0.1");
    assert!(
        failure(&open(&location, &LOGIN))
            .await
            .contains("subjectAltName")
    );
}

#[tokio::test]
async fn only_public_hosts_are_reached_through_the_egress_proxy() {
    let proxy = Mock::start(|_| (403, String::new())).await;
    let private = Mock::start(no_such_key).await;
    let through_proxy = |endpoint: String| {
        let mut location = location("s3://zen", Some(endpoint));
        location.proxy = Some(proxy.url());
        location.proxy_login = Some("user:password".to_owned().into());
        open(&location, &LOGIN)
    };
    assert_works(&through_proxy(private.url())).await;
    assert!(proxy.requests.lock().is_empty());
    // Only the proxy learns of this address, and it refuses.
    let message = failure(&through_proxy("https://1.2.3.4".to_owned())).await;
    assert!(message.contains("--egress-proxy"), "{message}");
    let request = proxy.last_request();
    assert!(
        request.starts_with("CONNECT 1.2.3.4:443 ") && request.contains("dXNlcjpwYXNzd29yZA==")
    );
}
