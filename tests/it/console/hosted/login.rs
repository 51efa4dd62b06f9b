//! Plays the login in front of a hosted console: an issuer that signs tokens and serves its keys, and the requests that
//! the proxy would pass on.

use std::{fs, path::Path};

use base::time::{Clock as _, SystemClock};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use http::Request;
use http_body_util::Full;
use rcgen::{KeyPair, PublicKeyData as _};
use serde_json::{Value, json};
use signatures::Signer;
use tempfile::TempDir;
use testbed::recorder::Recorder;

use crate::{
    common::{
        eventually,
        tls::tls_acceptor,
        web::{Answer, Sender},
    },
    e2e::process::{Process, reserved_port},
};

/// Where people open the console. It is only compared with `Origin`, and never requested.
pub(crate) const URL: &str = "https://zen.example.com";

pub(crate) const ISSUER: &str = "https://login.example.com";
pub(crate) const AUDIENCE: &str = "zen-fabric-ui";

/// Signs tokens, and serves its public key by HTTPS on loopback.
pub(crate) struct Issuer {
    pub(crate) server: Recorder,
    pair: KeyPair,
    dir: TempDir,
}

impl Issuer {
    pub(crate) fn start() -> Self {
        let (tls, certificate) = tls_acceptor(&["127.0.0.1"], b"http/1.1");
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("ca.crt"), certificate).unwrap();
        let issuer = Self {
            server: Recorder::start(Some(tls), |_| ()).unwrap(),
            pair: KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap(),
            dir,
        };
        issuer.serve_keys();
        issuer
    }

    pub(crate) fn jwks(&self) -> String {
        let (x, y) = self.pair.der_bytes()[1..].split_at(32);
        let [x, y] = [x, y].map(|it| URL_SAFE_NO_PAD.encode(it));
        json!({ "keys": [{ "kty": "EC", "crv": "P-256", "kid": "key", "x": x, "y": y }] })
            .to_string()
    }

    pub(crate) fn serve_keys(&self) {
        let jwks = self.jwks();
        self.server.answer_with(move |_| jwks.clone());
    }

    /// Returns the settings `login` with which a console believes this issuer.
    pub(crate) fn login(&self) -> Value {
        json!({
            "issuer": ISSUER, "audience": AUDIENCE,
            "keysUrl": format!("https://{}/keys", self.server.address), "caFile": self.dir.path().join("ca.crt"),
        })
    }

    /// Returns a token that is valid for an hour. `groups` are the person's at the provider.
    pub(crate) fn token(&self, email: &str, groups: &[&str]) -> String {
        self.token_with(json!({ "email": email, "groups": groups }))
    }

    /// Returns a token with the [`claims`] of this merge patch.
    pub(crate) fn token_with(&self, patch: Value) -> String {
        self.signer().token(Some("key"), &claims(patch)).unwrap()
    }

    pub(crate) fn signer(&self) -> Signer {
        Signer::read(self.pair.serialize_pem().as_bytes()).unwrap()
    }
}

pub(crate) fn unix_seconds() -> i64 {
    SystemClock.now().0 / 1_000
}

/// Returns valid claims of `ann@example.com`, who is in `sre`, after a merge patch.
pub(crate) fn claims(patch: Value) -> Value {
    let mut claims = json!({
        "iss": ISSUER, "aud": AUDIENCE, "exp": unix_seconds() + 3_600,
        "email": "ann@example.com", "email_verified": true, "groups": ["sre"],
    });
    json_patch::merge(&mut claims, &patch);
    claims
}

/// A process of `zen-fabric ui --hosted`.
pub(crate) struct Hosted {
    pub(crate) process: Process,
    /// Host and port, as the proxy reaches it.
    pub(crate) address: String,
    admin_address: String,
    _dir: TempDir,
}

impl Hosted {
    /// Starts a console, and waits until it is ready. The provider's group `sre` is `oncall` there, and `helpdesk` is
    /// `support`. `patch` is a merge patch for these settings.
    pub(crate) async fn start(kubeconfig: &Path, issuer: &Issuer, patch: Value) -> Self {
        let hosted = Self::spawn(kubeconfig, settings(issuer, patch));
        hosted.wait_for_readiness("ok").await;
        hosted
    }

    /// Starts a console with these settings, but on free ports of loopback.
    pub(crate) fn spawn(kubeconfig: &Path, mut settings: Value) -> Self {
        let (port, admin_port) = (reserved_port(), reserved_port());
        let ports = json!({ "address": "127.0.0.1", "port": port, "adminPort": admin_port });
        json_patch::merge(&mut settings, &ports);
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("settings.yaml");
        fs::write(&file, settings.to_string()).unwrap();
        let (file, kubeconfig) = (file.display(), kubeconfig.display());
        let line = format!("ui --hosted={file} --kubeconfig={kubeconfig}");
        Self {
            process: Process::command(&dir.path().join("home"), &line),
            address: format!("127.0.0.1:{port}"),
            admin_address: format!("127.0.0.1:{admin_port}"),
            _dir: dir,
        }
    }

    /// Waits until `/readyz` says `ok`, or names this reason.
    pub(crate) async fn wait_for_readiness(&self, text: &str) {
        eventually(&format!("/readyz says {text:?}"), async || {
            let said = self.admin("/readyz").await;
            said.trim() == text || text != "ok" && said.contains(text)
        })
        .await;
    }

    /// Returns the admin port's answer, which is empty while it doesn't listen.
    pub(crate) async fn admin(&self, path: &str) -> String {
        let url = format!("http://{}{path}", self.admin_address);
        let answer = Sender::new().get(&url).await;
        answer.map(|it| it.text()).unwrap_or_default()
    }

    /// Sends a request as the page does, through a proxy that adds `token`. `line` is like `GET /api/me`.
    pub(crate) async fn call(&self, token: &str, line: &str, body: &Value) -> Answer {
        let bearer = format!("Bearer {token}");
        let headers = [
            ("authorization", bearer.as_str()),
            ("origin", URL),
            ("zen-console", "1"),
            ("content-type", "application/json"),
        ];
        self.send(line, &headers, body).await
    }

    pub(crate) async fn get(&self, token: &str, path: &str) -> Answer {
        self.call(token, &format!("GET {path}"), &Value::Null).await
    }

    /// Sends a request with only these headers.
    pub(crate) async fn send(&self, line: &str, headers: &[(&str, &str)], body: &Value) -> Answer {
        let (method, path) = line.split_once(' ').unwrap();
        let mut request = Request::builder()
            .method(method)
            .uri(format!("http://{}{path}", self.address));
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let body = match body {
            Value::Null => Full::default(),
            body => Full::from(body.to_string()),
        };
        let request = request.body(body).unwrap();
        Sender::new().send(request).await.unwrap()
    }
}

/// Returns the settings of [`Hosted::start`].
pub(crate) fn settings(issuer: &Issuer, patch: Value) -> Value {
    let mut settings = json!({
        "url": URL, "login": issuer.login(),
        "groups": { "oncall": { "claims": ["sre"] }, "support": { "claims": ["helpdesk"] } },
    });
    json_patch::merge(&mut settings, &patch);
    settings
}
