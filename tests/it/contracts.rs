//! Checks that the API descriptions in `contracts/` match the code, and that they break no client of a released
//! version.

pub(crate) mod documented;

use std::{fs, process::Command};

use api::observation_schema;
use base::testing::provided;
use manifests::openapi;
use serde_json::{Value, json};

use crate::{
    common::{root, stdout_of},
    repository::read,
};

#[test]
fn files_match_the_program() {
    for (file, document, argument) in [
        ("openapi.json", openapi::document(), ""),
        ("observation.json", observation_schema(), " --observation"),
    ] {
        let text = read(format!("contracts/{file}"));
        assert!(
            text == format!("{document:#}\n"),
            "contracts/{file} is out of date: run `zen-fabric contract{argument} > contracts/{file}`"
        );
    }
}

/// A core of 0.7.0 still makes this call, and ignores its failure. buf's own exceptions would cover the whole file.
const DELETED_ON_PURPOSE: [&str; 3] = [
    r#"Previously present message "ReportStoredRequest" was deleted from file."#,
    r#"Previously present message "ReportStoredResponse" was deleted from file."#,
    r#"Previously present RPC "ReportStored" on service "Journal" was deleted."#,
];

#[test]
#[ignore = "needs buf: make test-ignored"]
fn messages_stay_as_they_were_released() {
    let buf = provided::find("buf").unwrap();
    let dir = tempfile::tempdir().unwrap();
    let mut command = Command::new(buf.join("node_modules/.bin/buf"));
    command
        .args(["breaking", "--error-format", "json"])
        .arg(root().join("proto"))
        .arg("--against")
        .arg(root().join("contracts/released/proto"))
        .current_dir(dir.path())
        .env("BUF_CACHE_DIR", dir.path().join("cache"));
    let output = command.output().unwrap();
    let findings = serde_json::Deserializer::from_slice(&output.stdout).into_iter::<Value>();
    let messages: Vec<_> = findings.map(|it| it.unwrap()["message"].clone()).collect();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert_eq!(messages, DELETED_ON_PURPOSE, "{errors}");
}

/// Returns an OpenAPI document with one response of this schema, since the program oasdiff compares only whole
/// documents.
fn as_openapi(schema: &Value) -> Value {
    let content = json!({ "application/json": { "schema": schema } });
    json!({
        "openapi": "3.1.0",
        "info": { "title": "Observation", "version": "1" },
        "paths": { "/": { "get": { "responses": {
            "200": { "description": "An Observation.", "content": content },
        } } } },
    })
}

#[test]
#[ignore = "needs oasdiff: make test-ignored"]
fn documents_stay_as_they_were_released() {
    let program = provided::find("oasdiff").unwrap();
    let dir = tempfile::tempdir().unwrap();
    let write = |name: &str, document: &Value| {
        let path = dir.path().join(name);
        fs::write(&path, document.to_string()).unwrap();
        path
    };
    let parse = |name: &str| serde_json::from_str(&read(format!("contracts/{name}"))).unwrap();
    // Both are parsed from files, because parsing rounds the largest bounds.
    let observation = as_openapi(&parse("released/observation.json"));
    for (released, today) in [
        (parse("released/openapi.json"), openapi::document()),
        (observation, as_openapi(&parse("observation.json"))),
    ] {
        let mut command = Command::new(&program);
        command.args(["breaking", "--fail-on", "ERR"]);
        command.arg(write("released.json", &released));
        command.arg(write("today.json", &today));
        stdout_of(&mut command);
    }
}
