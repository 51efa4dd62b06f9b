//! Tests a client that a generator has made from the gateway's OpenAPI document.

use std::{fs, os::unix::fs::symlink, path::Path, process::Command};

use base::testing::provided;
use manifests::openapi;
use serde_json::{Value, json};

use super::world::World;
use crate::common::stdout_of;

/// JavaScript program that sends an event twice with the generated client, then one to an endpoint that doesn't
/// exist, and prints the answers.
const SENDER: &str = r#"
import { defaults, sendEvent } from "./client.js";
defaults.baseUrl = process.argv[2];
const sent = [];
for (const path of ["open", "open", "unknown"])
    sent.push(await sendEvent("team", path, { ref: "main" }, { idempotencyKey: "e1" }));
console.log(JSON.stringify(sent.map(({ status, data }) => ({ status, data }))));
"#;

/// Generates a TypeScript client from the gateway's OpenAPI document into a folder, and compiles it to JavaScript.
/// The compiler also checks its types.
fn generate(dir: &Path, generator: &Path) {
    symlink(generator.join("node_modules"), dir.join("node_modules")).unwrap();
    fs::write(dir.join("package.json"), r#"{ "type": "module" }"#).unwrap();
    fs::write(dir.join("openapi.json"), openapi::document().to_string()).unwrap();
    fs::write(dir.join("send.js"), SENDER).unwrap();
    let program = |name: &str| {
        let mut command = Command::new("node");
        command
            .arg(dir.join("node_modules/.bin").join(name))
            .current_dir(dir);
        command
    };
    stdout_of(program("oazapfts").args(["openapi.json", "client.ts"]));
    let arguments = "client.ts --strict --skipLibCheck --target es2022 --module nodenext";
    stdout_of(program("tsc").args(arguments.split(' ')));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs openapi-client: make test-ignored"]
async fn sends_events_and_reads_answers() {
    let generator = provided::find("openapi-client").unwrap();
    let world = World::new().await;
    let webhook = json!({ "auth": [{ "none": {} }] });
    let uid = world.serve("open", webhook).await;
    let dir = tempfile::tempdir().unwrap();
    generate(dir.path(), &generator);
    let mut sender = Command::new("node");
    sender
        .arg(dir.path().join("send.js"))
        .arg(format!("http://{}", world.address()));
    let answers: Value = serde_json::from_str(&stdout_of(&mut sender)).unwrap();
    let accepted = json!({ "status": 202, "data": { "id": "header/e1", "status": "accepted" } });
    assert_eq!((&answers[0], &answers[1]), (&accepted, &accepted));
    assert_eq!(
        answers[2]["data"]["type"],
        "urn:zen-fabric:problem:not-found"
    );
    assert_eq!(world.tally(&uid).requests, 1);
}
