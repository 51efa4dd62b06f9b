//! Starts a process of `zen-fabric`, such as a gateway or a core, on free ports, for other tests, and stops it by its
//! own process id.

use std::{
    fs,
    path::{Path, PathBuf},
    process::{self, Command, Stdio},
};

use serde::de::DeserializeOwned;

use super::dev::{Answer, Sender, found};
use crate::command::zen_fabric;

/// A running process of `zen-fabric`. It is killed when this value is dropped.
pub(crate) struct Part {
    pub(crate) child: process::Child,
    data: PathBuf,
}

impl Part {
    /// Starts `zen-fabric ROLE` with the data directory `data`, and with the arguments and variables that `configure`
    /// adds. Its output and its ready file are next to that directory.
    pub(crate) fn run(
        role: &str,
        data: &Path,
        configure: impl FnOnce(&mut Command) -> &mut Command,
    ) -> Self {
        let output = fs::File::create(data.with_extension("out")).unwrap();
        let ready_file = data.with_extension("ready.json");
        let mut command = Command::new(env!("CARGO_BIN_EXE_zen-fabric"));
        command
            .args([role, "--admin-port=0"])
            .args(["--data-dir".as_ref(), data.as_os_str()])
            .args(["--ready-file".as_ref(), ready_file.as_os_str()])
            // No balancer has to notice that it ends.
            .env("ZEN_FABRIC_SHUTDOWN_DELAY", "0s")
            .stdin(Stdio::null())
            .stdout(output.try_clone().unwrap())
            .stderr(output);
        Self {
            child: configure(&mut command).spawn().unwrap(),
            data: data.to_owned(),
        }
    }

    /// Starts a gateway or core with the data directory `data` and the certificate in the folder `pki`.
    pub(crate) fn spawn(
        role: &str,
        data: &Path,
        kubeconfig: &Path,
        pki: &Path,
        flags: &[&str],
    ) -> Self {
        Self::spawn_in(role, data, kubeconfig, pki, flags, &[])
    }

    /// Starts a gateway or core like [`Self::spawn`], with additional environment variables.
    pub(crate) fn spawn_in(
        role: &str,
        data: &Path,
        kubeconfig: &Path,
        pki: &Path,
        flags: &[&str],
        environment: &[(&str, &str)],
    ) -> Self {
        let file = |name: &str| pki.join(name).into_os_string();
        Self::run(role, data, |command| {
            command
                .args(["--kubeconfig".as_ref(), kubeconfig.as_os_str()])
                .args(["--peer-ca".into(), file("ca.crt")])
                .args(["--peer-cert".into(), file("tls.crt")])
                .args(["--peer-key".into(), file("tls.key")])
                .args(flags)
                .envs(environment.iter().copied())
        })
    }

    /// Starts a gateway on free ports.
    pub(crate) fn gateway(data: &Path, kubeconfig: &Path, pki: &Path, flags: &[&str]) -> Self {
        let ports = ["--gateway-port=0", "--journal-port=0"];
        Self::spawn("gateway", data, kubeconfig, pki, &[&ports, flags].concat())
    }

    /// Returns what the process has printed so far.
    pub(crate) fn output(&self) -> String {
        fs::read_to_string(self.data.with_extension("out")).unwrap_or_default()
    }

    pub(crate) fn ready_file(&self) -> String {
        fs::read_to_string(self.data.with_extension("ready.json")).unwrap_or_default()
    }

    /// Waits until the process has written its ready file, and returns the file's content.
    pub(crate) async fn ready<T: DeserializeOwned>(&mut self) -> T {
        found("the process is ready", async || {
            if let Some(status) = self.child.try_wait().unwrap() {
                panic!("it ended with {status}:\n{}", self.output());
            }
            serde_json::from_str(&self.ready_file()).ok()
        })
        .await
    }

    /// Sends a GET request to the admin port of the gateway or core, and returns the answer. Tries again until the
    /// port answers.
    pub(crate) async fn ask(&self, path: &str) -> Answer {
        let sender = Sender::new();
        found("the admin port answers", async || {
            let url = fs::read_to_string(self.data.join("admin-url")).ok()?;
            let request = http::Request::get(format!("{url}{path}"));
            sender
                .send(request.body(Default::default()).unwrap())
                .await
                .ok()
        })
        .await
    }
}

impl Drop for Part {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("--- output of the process ---\n{}", self.output());
        }
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Creates a certificate authority in `dir`, and certificates in the folders `gateway` and `core-0`, as
/// `docs/install.md` describes.
pub(crate) async fn certify(dir: &Path) {
    let ca = dir.join("ca");
    let ca = ca.to_str().unwrap();
    let made = zen_fabric(&["certify", "ca", "--out", ca], &[], "").await;
    assert_eq!(made.0, 0, "{made:?}");
    let before = fs::read(dir.join("ca/tls.crt")).unwrap();
    let again = zen_fabric(&["certify", "ca", "--out", ca], &[], "").await;
    assert!(again.1.contains("left as it is"), "{again:?}");
    assert_eq!(fs::read(dir.join("ca/tls.crt")).unwrap(), before);
    for (of, role, uri) in [
        (
            "gateway",
            vec!["gateway"],
            "spiffe://zen-fabric/zen-fabric/gateway",
        ),
        (
            "core-0",
            vec!["core", "--pod-name=core-0"],
            "spiffe://zen-fabric/zen-fabric/core/core-0",
        ),
    ] {
        let out = dir.join(of);
        let out = out.to_str().unwrap();
        let peer = ["certify", "peer", "--ca", ca, "--out", out, "--role"];
        let made = zen_fabric(&[&peer[..], &role].concat(), &[], "").await;
        assert!(made.1.contains(uri), "{made:?}");
    }
}
