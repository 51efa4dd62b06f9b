//! Checks that the API descriptions in `contracts/` match the code, and that they break no client of a released
//! version.

pub(crate) mod documented;

use std::{fs, path::Path, process::Command};

use serde_json::{Value, json};
use zen_fabric::{api::observation_schema, cli::openapi, testing::provided};

use crate::common::root;

fn read(path: &Path) -> Value {
    serde_json::from_slice(&fs::read(path).unwrap()).unwrap()
}

#[test]
fn files_match_the_program() {
    for (file, document, argument) in [
        ("openapi.json", openapi::document(), ""),
        ("observation.json", observation_schema(), " --observation"),
    ] {
        let text = fs::read_to_string(root().join("contracts").join(file)).unwrap_or_default();
        assert!(
            text == format!("{document:#}\n"),
            "contracts/{file} is out of date: run `zen-fabric contract{argument} > contracts/{file}`"
        );
    }
}

/// Runs a program that looks for breaking changes in an API, and returns its report. `None`: there are none.
fn complaint(command: &mut Command) -> Option<String> {
    let output = command.output().unwrap();
    let text = [output.stdout, output.stderr].concat();
    let text = String::from_utf8_lossy(&text).into_owned();
    (!output.status.success()).then_some(text)
}

#[test]
#[ignore = "needs buf: make test-all"]
fn messages_stay_as_they_were_released() {
    let buf = provided::find("buf").unwrap();
    let dir = tempfile::tempdir().unwrap();
    let mut command = Command::new(buf.join("node_modules/.bin/buf"));
    command
        .arg("breaking")
        .arg(root().join("proto"))
        .arg("--against")
        .arg(root().join("contracts/released/proto"))
        .current_dir(dir.path())
        .env("BUF_CACHE_DIR", dir.path().join("cache"));
    assert_eq!(complaint(&mut command), None);
}

/// Returns an OpenAPI document with one response of this schema, since the program oasdiff compares only whole
/// documents.
fn answering(schema: &Value) -> Value {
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
#[ignore = "needs oasdiff: make test-all"]
fn documents_stay_as_they_were_released() {
    let program = provided::find("oasdiff").unwrap();
    let dir = tempfile::tempdir().unwrap();
    let write = |name: &str, document: &Value| {
        let path = dir.path().join(name);
        fs::write(&path, document.to_string()).unwrap();
        path
    };
    let today = root().join("contracts");
    let released = today.join("released");
    for (released, today) in [
        (read(&released.join("openapi.json")), openapi::document()),
        (
            answering(&read(&released.join("observation.json"))),
            answering(&read(&today.join("observation.json"))),
        ),
    ] {
        let mut command = Command::new(&program);
        command.args(["breaking", "--fail-on", "ERR"]);
        command.arg(write("released.json", &released));
        command.arg(write("today.json", &today));
        assert_eq!(complaint(&mut command), None);
    }
}
