//! Tests workload identities against mocks, in a network namespace that has only the loopback interface.
//!
//! The mocks follow these documents of the providers:
//! - AWS: "`AssumeRoleWithWebIdentity`" in the STS API Reference, and "Container credential provider" in the AWS SDKs
//!   and Tools Reference Guide.
//! - Google: "Authenticate workloads directly with access tokens" in the documentation of Compute Engine.
//! - Microsoft: "Microsoft identity platform and the OAuth 2.0 client credentials flow".

use std::{
    fs,
    process::Command,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use tokio::time::sleep;

use super::mock::{Mock, certificate, location, no_such_key, open, xml_error};
use crate::Bucket;

const IS_INSIDE: &str = "TEST_HAS_OWN_NETWORK";

const GOOGLE_METADATA: &str = "169.254.169.254";
const EKS_AGENT: &str = "169.254.170.23";

/// The token that every mock hands out. It expires within the time in which the library renews it.
const TOKEN: &str = "token-of-the-mock";

/// Runs the test of this name again in a new network namespace, and returns true. In there it returns false.
fn run_in_own_namespace(test: &str) -> bool {
    if std::env::var_os(IS_INSIDE).is_some() {
        return false;
    }
    let setup = format!(
        r#"ip link set lo up && ip address add {GOOGLE_METADATA} dev lo && ip address add {EKS_AGENT} dev lo && exec "$@""#
    );
    let mut command = Command::new("unshare");
    command.args([
        "--user",
        "--map-root-user",
        "--net",
        "sh",
        "-c",
        &setup,
        "sh",
    ]);
    command.arg(std::env::current_exe().unwrap());
    command.args([
        &format!("tests::identities::{test}"),
        "--exact",
        "--ignored",
    ]);
    command.env(IS_INSIDE, "true").env("NO_PROXY", "*");
    // The library looks for Google's default credentials there.
    let output = command.env_remove("HOME").output().unwrap();
    let printed = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    assert!(printed.contains("ok. 1 passed"), "{printed}");
    true
}

fn token_response(request: &str) -> (u16, String) {
    let (keys, expiration) = (["ASIAMOCK", "secret", TOKEN], "2020-01-01T00:00:00Z");
    let [id, secret, token] = keys;
    let body = if request.contains("AssumeRoleWithWebIdentity") {
        format!(
            "<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>{id}</AccessKeyId><SecretAccessKey>{secret}</SecretAccessKey><SessionToken>{token}</SessionToken><Expiration>{expiration}</Expiration></Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>"
        )
    } else if request.contains("/v1/credentials") {
        format!(
            r#"{{"AccessKeyId":"{id}","SecretAccessKey":"{secret}","Token":"{token}","Expiration":"{expiration}"}}"#
        )
    } else {
        format!(r#"{{"access_token":"{token}","expires_in":200,"token_type":"Bearer"}}"#)
    };
    (200, body)
}

/// A store, and the token services of all clouds.
struct Clouds {
    store: Mock,
    _services: [Mock; 3],
    dir: tempfile::TempDir,
}

impl Clouds {
    async fn start(
        respond: impl Fn(&str) -> (u16, String) + Clone + Send + Sync + 'static,
    ) -> Self {
        let ((pem, tls), dir) = (certificate(), tempfile::tempdir().unwrap());
        fs::write(dir.path().join("ca"), pem).unwrap();
        fs::write(dir.path().join("token"), "a.b.c").unwrap();
        let _services = [
            Mock::start_at("127.0.0.1:443", Some(tls), respond.clone()).await,
            Mock::start_at(&format!("{EKS_AGENT}:80"), None, respond.clone()).await,
            Mock::start_at(&format!("{GOOGLE_METADATA}:80"), None, respond).await,
        ];
        let store = Mock::start(no_such_key).await;
        Self {
            store,
            _services,
            dir,
        }
    }

    /// Returns a bucket for each identity, with the name of its service in messages.
    fn buckets(&self) -> [(Bucket, &'static str); 4] {
        let (token, store) = (self.dir.path().join("token"), self.store.url());
        let (token, agent) = (
            token.to_str().unwrap(),
            format!("http://{EKS_AGENT}/v1/credentials"),
        );
        let open = |url: &str, variables: &[(&str, &str)]| {
            let mut location = location(url, url.starts_with("s3").then(|| store.clone()));
            location.ca_files.push(self.dir.path().join("ca"));
            open(&location, variables)
        };
        let irsa = [
            ("AWS_ROLE_ARN", "arn:aws:iam::111122223333:role/store"),
            ("AWS_WEB_IDENTITY_TOKEN_FILE", token),
            ("AWS_ENDPOINT_URL_STS", "https://localhost"),
        ];
        let pod_identity = [
            ("AWS_CONTAINER_CREDENTIALS_FULL_URI", &*agent),
            ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", token),
        ];
        let aks = [
            ("AZURE_STORAGE_ACCOUNT_NAME", "acme"),
            ("AZURE_STORAGE_ENDPOINT", &store),
            ("AZURE_CLIENT_ID", "client"),
            ("AZURE_TENANT_ID", "tenant"),
            ("AZURE_FEDERATED_TOKEN_FILE", token),
            ("AZURE_AUTHORITY_HOST", "https://localhost"),
        ];
        [
            (open("s3://zen", &irsa), "AWS STS"),
            (open("s3://zen", &pod_identity), "Pod Identity Agent"),
            (
                open("gs://zen", &[("GOOGLE_BASE_URL", &store)]),
                "Google's metadata server",
            ),
            (open("az://zen", &aks), "Entra"),
        ]
    }
}

/// Returns the outcome of the first read that doesn't merely wait for the token service.
async fn read(bucket: &Bucket) -> Result<(), String> {
    loop {
        match bucket.objects.get("a").await {
            Err(failure) if failure.to_string().contains("slow to answer") => {}
            outcome => return outcome.map(drop).map_err(|it| it.to_string()),
        }
    }
}

#[tokio::test]
#[ignore = "needs unshare and ip: make test-ignored"]
async fn old_credentials_serve_while_the_token_service_fails() {
    if run_in_own_namespace("old_credentials_serve_while_the_token_service_fails") {
        return;
    }
    let is_away = Arc::new(AtomicBool::new(false));
    let fails = Arc::clone(&is_away);
    let respond = move |request: &str| match fails.load(Relaxed) {
        true => xml_error(503, "ServiceUnavailable"),
        false => token_response(request),
    };
    let clouds = Clouds::start(respond).await;
    let buckets = clouds.buckets();
    for is_failing in [false, true, false] {
        is_away.store(is_failing, Relaxed);
        for (bucket, service) in &buckets {
            let problem = || bucket.renewal.as_ref().unwrap().problem();
            for _ in 0..600 {
                if problem().is_some() != is_failing {
                    sleep(Duration::from_millis(100)).await;
                }
            }
            assert_eq!(
                problem().map(|it| it.contains(service)),
                is_failing.then_some(true)
            );
            assert_eq!(read(bucket).await, Ok(()), "{service}");
            assert!(clouds.store.last_request().contains(TOKEN), "{service}");
            assert_eq!(bucket.warnings, [""; 0]);
        }
    }
}

#[tokio::test]
#[ignore = "needs unshare and ip: make test-ignored"]
async fn a_refusal_or_a_missing_token_is_not_blamed_on_the_store() {
    if run_in_own_namespace("a_refusal_or_a_missing_token_is_not_blamed_on_the_store") {
        return;
    }
    let clouds = Clouds::start(|_| xml_error(403, "AccessDenied")).await;
    for (bucket, service) in clouds.buckets() {
        let message = read(&bucket).await.unwrap_err();
        assert!(
            message.contains(service) && message.contains("403"),
            "{message}"
        );
        assert!(
            bucket.url.starts_with("s3") || !message.contains("AWS"),
            "{message}"
        );
    }
    fs::remove_file(clouds.dir.path().join("token")).unwrap();
    let [(irsa, _), ..] = clouds.buckets();
    assert!(
        read(&irsa)
            .await
            .unwrap_err()
            .contains("AWS_WEB_IDENTITY_TOKEN_FILE")
    );
    let without_any = open(&location("s3://zen", Some(clouds.store.url())), &[]);
    assert!(
        read(&without_any)
            .await
            .unwrap_err()
            .contains("set AWS_ACCESS_KEY_ID")
    );
    assert!(clouds.store.requests.lock().is_empty());
}
