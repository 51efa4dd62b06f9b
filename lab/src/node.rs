//! Starts a node with containerd and a kubelet. `node.sh` sets it up.

use std::{
    ffi::OsString,
    io,
    path::{Path, PathBuf},
    process::{Output, Stdio},
    time::Duration,
};

use harness::{
    error::{Attempt as _, Error, Result},
    objects::{Answer, eventually, is_ready},
};
use http::Method;
use tokio::process::{Child, Command};
use zen_fabric::testing::{
    cluster::{Process, User},
    provided,
};

use crate::cluster::{Plan, Site};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/node.sh");

/// Longest wait until the node is ready. It takes seconds, longer on a busy machine.
const READY_WITHIN: Duration = Duration::from_mins(3);

/// Fails unless this process is root, which containerd needs.
pub(crate) fn check() -> Result<()> {
    if rustix::process::geteuid().is_root() {
        return Ok(());
    }
    Err(Error::new("start containerd: it needs root"))
}

/// Starts the node, loads the container image of each release, and waits until the node is ready.
pub(crate) async fn start(site: &Site, plan: &Plan) -> Result<Process> {
    let kubelet = provided::find("kubelet").map_err(Error::new)?;
    let mut args: Vec<OsString> = vec![
        folder(&plan.dir).into(),
        site.api.kubeconfig(&User::admin()).into(),
        kubelet.into(),
    ];
    for (name, archive) in images(plan).await? {
        let mut image = OsString::from(format!("{name}="));
        image.push(archive);
        args.push(image);
    }
    let node = site
        .api
        .process(SCRIPT.into(), args, site.dir.join("node.log"));
    node.start().attempt("start a node")?;
    eventually("the node is ready", READY_WITHIN, async || {
        if !node.is_running() {
            return Err(node.log_tail())
                .attempt("keep the node running: node.log says why it ended");
        }
        let answer = site
            .objects
            .send(Method::GET, "/api/v1/nodes/node-0", None)
            .await;
        Ok(matches!(answer, Answer::Success(node) if is_ready(&node)))
    })
    .await?;
    Ok(node)
}

/// Returns the archive of each image, with the tag or the whole reference by which charts name it.
async fn images(plan: &Plan) -> Result<Vec<(String, PathBuf)>> {
    if let Some(release) = plan.release.clone() {
        return Ok(vec![(release.image_reference, release.image_archive)]);
    }
    // The image of this release comes last, so that its tag is its own even if another release was given the same one.
    let own = (version(&plan.binary).await?, plan.binary.clone());
    let mut images = Vec::new();
    for (tag, binary) in plan.others.iter().chain([&own]) {
        let archive = plan.dir.join(format!("{tag}.tar"));
        pack(binary, &archive).await?;
        images.push((tag.clone(), archive));
    }
    Ok(images)
}

/// Process that deletes the node's control groups when this program ends, also by SIGKILL. They would otherwise remain
/// after the lab's namespaces are gone.
pub(crate) struct Cleaner(Child);

impl Cleaner {
    pub(crate) fn start(dir: &Path) -> Result<Self> {
        let child = Command::new(SCRIPT)
            .arg("--clean")
            .arg(folder(dir))
            // It ends with this program, or when it is closed.
            .stdin(Stdio::piped())
            .stderr(Stdio::piped())
            // Ctrl-C is for the lab.
            .process_group(0)
            .spawn();
        child.attempt(format!("start {SCRIPT}")).map(Self)
    }

    pub(crate) async fn clean(self) -> Result<()> {
        let output = self.0.wait_with_output().await;
        succeeded(output, "remove the node's control groups").map(drop)
    }
}

/// Returns the folder with the node's files. Its control groups are named after this folder.
fn folder(dir: &Path) -> PathBuf {
    dir.join("node")
}

/// Builds the container image of a release, as `make image` does.
async fn pack(binary: &Path, archive: &Path) -> Result<()> {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../tools/image.sh");
    let mut command = Command::new(script);
    let output = command
        .arg(archive)
        .env("ZEN_FABRIC_BINARY", binary)
        .output();
    succeeded(
        output.await,
        &format!("make an image of {}", binary.display()),
    )
    .map(drop)
}

/// Returns the version that a `zen-fabric` program prints.
async fn version(binary: &Path) -> Result<String> {
    let attempt = format!(
        "ask {} for its version: `make build` builds it",
        binary.display()
    );
    let text = succeeded(
        Command::new(binary).arg("--version").output().await,
        &attempt,
    )?;
    let version = text.split_whitespace().nth(1).map(str::to_owned);
    version.ok_or_else(|| Error::new(format!("{attempt}; it says {text:?}")))
}

pub(crate) fn succeeded(output: io::Result<Output>, attempt: &str) -> Result<String> {
    let output = output.attempt(attempt)?;
    let [out, err] =
        [output.stdout, output.stderr].map(|text| String::from_utf8_lossy(&text).into_owned());
    if output.status.success() {
        return Ok(out);
    }
    Err(err.trim()).attempt(attempt)
}
