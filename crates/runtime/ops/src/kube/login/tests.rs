//! Tests logins against a server that accepts only the token `good`.

use std::fs;

use axum::{Router, extract::Request, routing::any};
use futures::future::join_all;
use http::StatusCode;
use kube::Client;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::kube::{
    call::{self, Call, error_chain_text},
    failure::Verb,
    kubeconfig::Selection,
};

struct Laptop {
    home: TempDir,
    server: String,
}

impl Laptop {
    #[expect(clippy::disallowed_methods, reason = "the server ends with the test")]
    async fn new() -> Self {
        let api = |request: Request| async move {
            match request.headers().get("authorization") {
                Some(login) if login == "Bearer good" => (StatusCode::OK, request.into_body()),
                _ => (StatusCode::UNAUTHORIZED, r#"{"kind":"Status"}"#.into()),
            }
        };
        let pod = any(|| async { (StatusCode::UNAUTHORIZED, "no session") });
        let routes = Router::new().route("/a/proxy/v1", pod).fallback(api);
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(axum::serve(listener, routes).into_future());
        let home = TempDir::new().unwrap();
        Self { home, server }
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.home.path().join(name), text).unwrap();
    }

    fn open(&self, kubeconfig: &str) -> Result<Client, String> {
        self.write("config", kubeconfig);
        let (files, context) = (vec![self.home.path().join("config")], None);
        let connected = Selection { files, context }.connect();
        Ok(connected.map_err(|error| error_chain_text(&error))?.0)
    }

    fn connect(&self, user: &Value) -> Result<Client, String> {
        let kubeconfig = json!({
            "current-context": "it",
            "contexts": [{ "name": "it", "context": { "cluster": "it", "user": "it" } }],
            "clusters": [{ "name": "it", "cluster": { "server": self.server } }],
            "users": [{ "name": "it", "user": user }],
        });
        self.open(&kubeconfig.to_string())
    }

    /// Returns a user whose plugin prints `status`, until this is called again.
    fn plugin(&self, status: Value) -> Value {
        self.write("output", &json!({ "status": status }).to_string());
        let mut user = shell(r#"cd "$DIR"; echo "$KUBERNETES_EXEC_INFO" >> runs; cat output"#);
        user["exec"]["env"] = json!([{ "name": "DIR", "value": self.home.path() }]);
        user
    }

    fn runs(&self) -> usize {
        let runs = fs::read_to_string(self.home.path().join("runs")).unwrap();
        runs.matches(r#""interactive":false"#).count()
    }
}

fn shell(script: &str) -> Value {
    json!({ "exec": { "command": "sh", "args": ["-c", script], "interactiveMode": "Never" } })
}

/// Returns the body that the server got, or the error.
async fn post(client: &Client, path: &str) -> String {
    match call::send(client, Call::new(Verb::Create, "it", path).with("sent")).await {
        Ok(body) => String::from_utf8(body.into()).unwrap(),
        Err(failure) => failure.to_string(),
    }
}

#[tokio::test]
async fn a_plugin_runs_once_for_all_clients_and_not_for_a_pods_401() {
    let laptop = Laptop::new().await;
    let user = laptop.plugin(json!({ "token": "good" }));
    for _ in 0..2 {
        let client = laptop.connect(&user).unwrap();
        assert_eq!(post(&client, "/api").await, "sent");
        assert!(post(&client, "/a/proxy/v1").await.ends_with("no session"));
    }
    assert_eq!(laptop.runs(), 1);
}

#[tokio::test]
async fn refused_or_expired_credentials_are_renewed_once_for_all_requests() {
    let expired = json!({ "token": "good", "expirationTimestamp": "2001-01-01T00:00:00Z" });
    for (first, path) in [
        (json!({ "token": "revoked" }), "/api"),
        (json!({ "token": "revoked" }), "/b/proxy/v1"),
        (expired, "/api"),
    ] {
        let laptop = Laptop::new().await;
        let client = laptop.connect(&laptop.plugin(first)).unwrap();
        laptop.plugin(json!({ "token": "good" }));
        let bodies = join_all((0..5).map(|_| post(&client, path))).await;
        assert_eq!(bodies, ["sent"; 5]);
        assert_eq!(laptop.runs(), 2);
    }
}

#[tokio::test]
async fn credentials_are_chosen_and_trimmed_as_by_kubectl() {
    let laptop = Laptop::new().await;
    for user in [
        json!({ "token": "good\n", "tokenFile": "", "client-certificate-data": "" }),
        json!({ "token": "good", "tokenFile": "missing" }),
        json!({ "token": "good", "exec": { "command": "false" } }),
        json!({ "token": "old", "tokenFile": "token" }),
    ] {
        laptop.write("token", "revoked");
        let client = laptop.connect(&user).unwrap();
        laptop.write("token", "\u{feff}good\r\n");
        assert_eq!(post(&client, "/api").await, "sent", "{user}");
    }
}

#[tokio::test]
async fn errors_have_advice_and_no_credentials() {
    let laptop = Laptop::new().await;
    let oidc = json!({ "name": "oidc", "config": { "id-token": "hunter2" } });
    let missing = json!({ "command": "no-such-plugin", "installHint": "Get it" });
    for (user, expected) in [
        (json!({ "token": "hunter2" }), "log in to the cluster again"),
        (json!({ "token": "hunter2\nmore" }), "on one line"),
        (json!({ "auth-provider": oidc }), "only kubectl renews"),
        (
            json!({ "exec": missing }),
            "no-such-plugin was not found. Get it",
        ),
        (
            json!({ "exec": { "interactiveMode": "hunter2" } }),
            "line 1",
        ),
        (json!({ "client-certificate": "hunter2" }), "Base64 belongs"),
        (laptop.plugin(json!({ "token": "hunter2" })), "log in again"),
        (shell("echo hunter2"), "must be an ExecCredential"),
        (shell("echo hunter2; exit 3"), "sh failed (exit status: 3)"),
    ] {
        let error = match laptop.connect(&user) {
            Ok(client) => post(&client, "/api").await,
            Err(error) => error,
        };
        assert!(error.contains(expected), "{error}");
        assert!(!error.contains("hunter2"), "{error}");
    }
    let error = laptop.open("a: hunter2\na: hunter2\n").err().unwrap();
    assert!(
        error.ends_with("repeated key at line 2, column 1"),
        "{error}"
    );
}
