//! Tests who gets the console, and what it says about its caller.

use std::process::Command;

use http::Request;
use http_body_util::Full;
use serde_json::{Value, json};

use super::Console;
use crate::{
    common::{
        self, assert_contains, stdout_of,
        web::{Answer, Sender},
    },
    e2e::{dev::Dev, process::Process},
    repository::files,
};

const SEARCH: &str = "/api/namespaces/demo/events/search";

#[tokio::test]
async fn dev_and_ui_serve_the_same_console_behind_the_same_guards() {
    let (dir, dev, of_dev) = Console::in_dev(&[]).await;
    common::namespace(&dev.client().await, "empty").await;
    let kubeconfig = dev.ready.kubeconfig.display();
    let line = format!("ui -o json --also empty --kubeconfig {kubeconfig}");
    let of_ui = Console::of_ui(Process::command(&dir.path().join("home"), &line)).await;
    for (console, kind, namespaces) in [
        (&of_dev, "dev", json!(["demo"])),
        (&of_ui, "kubeconfig", json!(["demo", "empty"])),
    ] {
        let path = "/api/me?namespace=demo";
        let me = console
            .until(path, None, |it| it["level"] == "resend")
            .await;
        assert_eq!(
            (&me["kind"], &me["namespaces"]),
            (&json!(kind), &namespaces)
        );
        assert_eq!(
            (&me["unavailable"], &me["scope"]),
            (&json!({}), &json!(null))
        );
        assert_eq!(me["gateways"][0]["name"], "local");

        a_pasted_command_reaches_the_cluster(console).await;
        each_view_and_file_is_served(console).await;
        data_needs_the_token_and_a_local_name(console).await;
        another_site_cannot_post(console).await;
    }
    let other = of_ui
        .post("/api/namespaces/default/events/search", &json!({}))
        .await;
    assert_refused(&other, 404, "--also default");
    a_mistyped_namespace_is_an_error(&dev).await;

    let data = dir.path().join("data");
    std::fs::remove_file(data.join(admin::token::TOKEN_FILE)).unwrap();
    let line = format!("ui --data-dir {}", data.display());
    let without_token = Process::command(&dir.path().join("other"), &line);
    let warning = without_token.line_with("but no events").await;
    assert_contains(&warning, "admin-token");
    without_token.line_with("The Observations of demo").await;
}

/// The first steps end with `listen`, which never exits, so another command takes its place.
async fn a_pasted_command_reaches_the_cluster(console: &Console) {
    let prefix_in = |overview: &Value| {
        let last_step = overview["start"]["steps"].as_array()?.last()?;
        let (prefix, _) = last_step["snippets"][0].as_str()?.split_once(" listen ")?;
        Some(prefix.to_owned())
    };
    let path = "/api/namespaces/demo/overview";
    let overview = console.until(path, None, |it| prefix_in(it).is_some());
    let pasted = format!("{} get events -n demo", prefix_in(&overview.await).unwrap());
    let mut shell = Command::new("/bin/sh");
    stdout_of(shell.args(["-c", &pasted]).env_clear().current_dir("/"));
}

async fn a_mistyped_namespace_is_an_error(dev: &Dev) {
    for (flags, code, complaint) in [
        (
            "-n typo",
            1,
            "there is no namespace typo: check --namespace",
        ),
        ("--also typo", 1, "there is no namespace typo: check --also"),
        ("--also a/b", 2, "is not the name of a namespace"),
    ] {
        dev.run(&format!("ui {flags}"), "")
            .await
            .fails(code, complaint);
    }
}

/// Sends a request, and asserts that its answer has the headers by which a browser protects the page.
async fn send(request: http::request::Builder, body: &str) -> Answer {
    let request = request.body(Full::from(body.to_owned())).unwrap();
    let answer = Sender::new().send(request).await.unwrap();
    for (name, value) in [
        ("cache-control", "no-store"),
        ("content-security-policy", "default-src 'none'"),
        ("content-security-policy", "frame-ancestors 'none'"),
        ("content-security-policy", "trusted-types 'none'"),
        ("cross-origin-opener-policy", "same-origin"),
        ("referrer-policy", "no-referrer"),
        ("x-content-type-options", "nosniff"),
    ] {
        assert_contains(answer.header(name).unwrap_or_default(), value);
    }
    let is_cors = |(name, _): &(String, String)| name.starts_with("access-control-");
    assert!(!answer.headers.iter().any(is_cors), "{answer:?}");
    answer
}

#[track_caller]
fn assert_refused(answer: &Answer, status: u16, detail: &str) {
    assert_eq!(answer.status, status, "{}", answer.text());
    assert_contains(answer.json()["detail"].as_str().unwrap(), detail);
}

async fn each_view_and_file_is_served(console: &Console) {
    let get = async |path: &str| send(Request::get(format!("{}{path}", console.origin)), "").await;
    for view in ["/", "/fleet/status", "/n/demo", "/n/demo/events/a%2Fb.js"] {
        assert_contains(&get(view).await.text(), "/web/page.js");
    }
    let folder = "crates/cli/console/src/web";
    for (extension, content_type) in [("js", "text/javascript"), ("css", "text/css")] {
        for file in files(folder, extension) {
            let name = file.strip_prefix(folder).unwrap().display();
            let answer = get(&format!("/web/{name}")).await;
            assert_contains(
                answer.header("content-type").unwrap_or_default(),
                content_type,
            );
        }
    }
    assert_eq!(get("/web/frame.d.ts").await.status, 404);
}

async fn data_needs_the_token_and_a_local_name(console: &Console) {
    let me = || Request::get(format!("{}/api/me", console.origin));
    for request in [me(), me().header("authorization", "Bearer old")] {
        assert_refused(&send(request, "").await, 401, "open the whole link");
    }
    for path in ["/", "/api/me"] {
        let request = console.request("GET", path).header("host", "zen.example");
        assert_eq!(send(request, "").await.status, 421);
    }
    let unknown = send(console.request("GET", "/api/nothing"), "").await;
    assert_refused(&unknown, 404, "no such route");
    let misnamed = console.request("POST", "/api/namespaces/a%2Fb/events/search");
    assert_refused(&send(misnamed, "{}").await, 400, "not the name of a");
}

async fn another_site_cannot_post(console: &Console) {
    let without = |header: &str| {
        let mut request = console.request("POST", SEARCH);
        request.headers_mut().unwrap().remove(header);
        request
    };
    assert_refused(
        &send(without("zen-console"), "{}").await,
        403,
        "Zen-Console",
    );
    let form = without("content-type").header("content-type", "text/plain");
    assert_refused(&send(form, "{}").await, 415, "application/json");
    let preflight = Request::options(format!("{}{SEARCH}", console.origin))
        .header("origin", "https://other.example")
        .header("access-control-request-headers", "zen-console");
    assert_eq!(send(preflight, "").await.status, 401);
    for change in [
        "changes/plan",
        "changes/apply",
        "destinations/billing/enabled",
        "remediations/any/decision",
    ] {
        let request = console.request("GET", &format!("/api/namespaces/demo/{change}"));
        assert_eq!(send(request, "").await.status, 405, "{change}");
    }
    let cut_off = send(console.request("POST", SEARCH), "{").await;
    assert_refused(&cut_off, 400, "EOF");
}
