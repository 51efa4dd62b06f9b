//! Starts a process of `zen-fabric`, such as a gateway or a core, on free ports, for other tests, and stops it by its
//! own process id.

use std::{
    ffi::{OsStr, OsString},
    fs,
    path::{Path, PathBuf},
    process::{Command, ExitStatus},
};

use rustix::process::{Pid, Signal, kill_process, test_kill_process};
use serde::de::DeserializeOwned;
use serde_json::Value;
use tempfile::TempDir;

use crate::{
    command::{Output, zen_fabric},
    common::{
        found, stdout_of,
        web::{Answer, Sender},
    },
};

/// A running process of `zen-fabric`. It is killed when this value is dropped.
pub(crate) struct Process {
    pub(crate) child: cluster::Process,
    data: PathBuf,
}

/// Starts a command with a new log. It ends with the returned value, or with the tests' process, however that ends.
pub(crate) fn start(command: &Command, log: PathBuf) -> cluster::Process {
    // `env` takes its options first, and then becomes the program.
    let (mut options, mut variables) = (Vec::<OsString>::new(), Vec::new());
    if let Some(folder) = command.get_current_dir() {
        options.extend(["-C".into(), folder.into()]);
    }
    for (name, value) in command.get_envs() {
        match value {
            Some(value) => variables.push([name, value].join(OsStr::new("="))),
            None => options.extend(["-u".into(), name.into()]),
        }
    }
    let words = [command.get_program()]
        .into_iter()
        .chain(command.get_args());
    let args = options
        .into_iter()
        .chain(variables)
        .chain(words.map(OsString::from));
    let _ = fs::remove_file(&log);
    let process = cluster::Process::alone("env".into(), args.collect(), log).unwrap();
    process.start().unwrap();
    process
}

impl Process {
    /// Starts `zen-fabric ROLE` with the data directory `data`, and with the arguments and variables that `configure`
    /// adds. Its output and its ready file are next to that directory.
    pub(crate) fn run(
        role: &str,
        data: &Path,
        configure: impl FnOnce(&mut Command) -> &mut Command,
    ) -> Self {
        let ready_file = data.with_extension("ready.json");
        Self::spawn(data, |command| {
            let command = command
                .args([role, "--admin-port=0"])
                .args(["--data-dir".as_ref(), data.as_os_str()])
                .args(["--ready-file".as_ref(), ready_file.as_os_str()])
                // No balancer has to notice that it ends.
                .env("ZEN_FABRIC_SHUTDOWN_DELAY", "0s")
                // The default would let a test reach a real provider.
                .env("ZEN_FABRIC_HOOK_HOSTS", "");
            configure(command)
        })
    }

    /// Starts a command that runs until it is stopped, such as `listen`, for a user whose home is the folder `home`.
    pub(crate) fn command(home: &Path, line: &str) -> Self {
        Self::spawn(home, |command| {
            let command = command.args(line.split(' ')).env("HOME", home);
            command.env_remove("XDG_CONFIG_HOME")
        })
    }

    fn spawn(data: &Path, configure: impl FnOnce(&mut Command) -> &mut Command) -> Self {
        let mut command = Command::new(env!("CARGO_BIN_EXE_zen-fabric"));
        Self {
            child: start(configure(&mut command), data.with_extension("out")),
            data: data.to_owned(),
        }
    }

    pub(crate) fn pid(&self) -> u32 {
        self.child.id().unwrap()
    }

    /// Waits until the process has printed a line with this text, and returns the line.
    pub(crate) async fn line_with(&self, text: &str) -> String {
        found(text, async || {
            let output = self.output();
            let mut lines = output.split_inclusive('\n');
            let line = lines.find(|line| line.contains(text) && line.ends_with('\n'))?;
            Some(line.trim_end().to_owned())
        })
        .await
    }

    /// Waits until the process has exited.
    pub(crate) async fn ended(&mut self) -> ExitStatus {
        found("the process ends", async || self.child.ended()).await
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
            if let Some(status) = self.child.ended() {
                panic!("it ended with {status}:\n{}", self.output());
            }
            serde_json::from_str(&self.ready_file()).ok()
        })
        .await
    }

    /// Waits until this gateway is ready, and returns the URL of the sample's webhook there.
    pub(crate) async fn sample_url(&mut self) -> String {
        let ready: Value = self.ready().await;
        format!("{}/hooks/demo/github", ready["gateway"].as_str().unwrap())
    }

    /// Sends a GET request to the admin port of the gateway or core, and returns the answer. Tries again until the
    /// port answers.
    pub(crate) async fn ask(&self, path: &str) -> Answer {
        let sender = Sender::new();
        found("the admin port answers", async || {
            let url = fs::read_to_string(self.data.join("admin-url")).ok()?;
            sender.get(&format!("{url}{path}")).await.ok()
        })
        .await
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("--- output of the process ---\n{}", self.output());
        }
    }
}

/// Lets a script of `sh` start a command, with `exec "$0" "$@"`.
pub(crate) fn in_shell<'a>(command: &'a mut Command, script: &str) -> &'a mut Command {
    let mut shell = Command::new("sh");
    shell.args(["-c", script]).arg(command.get_program());
    let variables = command
        .get_envs()
        .map(|(name, value)| (name, value.unwrap()));
    shell.args(command.get_args()).envs(variables);
    *command = shell;
    command
}

/// Sends a signal to a process that the test has started, or that `zen-fabric dev` has started for it.
pub(crate) fn send_signal(pid: u32, signal: Signal) -> rustix::io::Result<()> {
    kill_process(to_pid(pid), signal)
}

pub(crate) fn is_running(pid: u32) -> bool {
    test_kill_process(to_pid(pid)).is_ok()
}

fn to_pid(pid: u32) -> Pid {
    Pid::from_raw(pid.try_into().unwrap()).unwrap()
}

/// Returns an address that refuses connections.
pub(crate) fn closed_port() -> String {
    testbed::ports::reserve_address().unwrap().to_string()
}

/// Returns a port for a process to listen on, which no other test takes between its restarts.
pub(crate) fn reserved_port() -> u16 {
    testbed::ports::reserve().unwrap()
}

/// Compiles the library that changes the wall clock for one process; returns its path.
pub(crate) fn wrong_clock(dir: &Path) -> String {
    let library = dir.join("shift.so");
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/clock/shift.c");
    let mut cc = Command::new("cc");
    cc.args(["-shared", "-fPIC", "-o"]).arg(&library);
    stdout_of(cc.args([source, "-ldl"]));
    library.to_str().unwrap().to_owned()
}

/// A folder with certificates, as `docs/install.md` describes, for gateways and cores that run as processes of their
/// own on one API server.
pub(crate) struct Installation {
    dir: TempDir,
    pub(crate) kubeconfig: PathBuf,
}

impl Installation {
    pub(crate) async fn new(kubeconfig: impl Into<PathBuf>) -> Self {
        let (dir, kubeconfig) = (tempfile::tempdir().unwrap(), kubeconfig.into());
        let at = dir.path().display();
        let make_ca = format!("certify ca --out {at}/ca");
        zen_fabric(&make_ca).await.ok();
        let ca = || fs::read(dir.path().join("ca/tls.crt")).unwrap();
        let before = ca();
        zen_fabric(&make_ca).await.prints(0, "left as it is");
        assert_eq!(ca(), before);
        for (role, flags, path) in [
            ("gateway", "", "gateway"),
            ("core", "--pod-name=core-0", "core/core-0"),
        ] {
            let line =
                format!("certify peer --ca {at}/ca --out {at}/{role}-pki --role {role} {flags}");
            let uri = format!("spiffe://zen-fabric/zen-fabric/{path}");
            zen_fabric(&line).await.prints(0, &uri);
        }
        Self { dir, kubeconfig }
    }

    /// Returns the data directory of the gateway or of the core.
    pub(crate) fn data(&self, role: &str) -> PathBuf {
        self.dir.path().join(role)
    }

    /// Returns the folder with the certificate of the gateway or of the core.
    pub(crate) fn certificates(&self, role: &str) -> PathBuf {
        self.dir.path().join(format!("{role}-pki"))
    }

    /// Starts the gateway or the core with these flags and variables.
    pub(crate) fn start(&self, role: &str, flags: &str, environment: &[(&str, &str)]) -> Process {
        self.start_in(role, &self.data(role), flags, environment)
    }

    /// Like [`Installation::start`], with another data directory.
    pub(crate) fn start_in(
        &self,
        role: &str,
        data: &Path,
        flags: &str,
        environment: &[(&str, &str)],
    ) -> Process {
        let file = |name: &str| self.certificates(role).join(name);
        Process::run(role, data, |command| {
            command.arg("--kubeconfig").arg(&self.kubeconfig);
            command.arg("--peer-ca").arg(file("ca.crt"));
            command.arg("--peer-cert").arg(file("tls.crt"));
            command.arg("--peer-key").arg(file("tls.key"));
            command.envs(environment.iter().copied());
            command.args(flags.split_whitespace())
        })
    }

    /// Starts the gateway on free ports.
    pub(crate) fn gateway(&self, flags: &str, environment: &[(&str, &str)]) -> Process {
        let flags = format!("--gateway-port=0 --journal-port=0 {flags}");
        self.start("gateway", &flags, environment)
    }

    /// Runs a command of `zen-fabric` on the gateway's data directory.
    pub(crate) async fn run(&self, line: &str) -> Output {
        let data = self.data("gateway");
        zen_fabric(&format!("{line} --data-dir {}", data.display())).await
    }
}
