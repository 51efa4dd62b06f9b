//! Process of `zen-fabric`, which can be killed, paused, drained and started again, as a kubelet would.

use std::{
    ffi::OsString,
    fs,
    net::SocketAddr,
    path::{Path, PathBuf},
    time::Duration,
};

use cluster::{Process, RealCluster};
use serde_json::Value;

use crate::{
    clock::Moment,
    error::{Attempt as _, Error, Result},
    objects::text,
};

/// Longest wait until a process is ready. It takes well below a second, longer on a busy machine.
const READY_WITHIN: Duration = Duration::from_mins(1);

/// Interval between two checks whether a process has written its ready file or has exited.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Clock ticks per second in the CPU times of `/proc`. Linux fixes the value for user space.
const TICKS_PER_SECOND: f64 = 100.0;

/// Process of `zen-fabric`, which ends with this program.
#[derive(Debug)]
pub struct Node {
    name: String,
    process: Process,
    ready_file: PathBuf,
    /// Content of the ready file, the JSON file that the process writes once it is ready.
    pub ready: Value,
    /// True if the process should run. If it exits while this is `true`, it has ended by itself.
    should_run: bool,
    /// CPU seconds that the process used before its last restart.
    earlier_cpu: f64,
}

impl Node {
    /// Prepares a process without starting it. Its log and its ready file go into `dir`. `cluster` is the test
    /// cluster with which the process ends, if there is one.
    pub fn new(
        cluster: Option<&RealCluster>,
        program: &Path,
        dir: &Path,
        name: &str,
        mut args: Vec<OsString>,
    ) -> Result<Self> {
        let ready_file = dir.join(format!("{name}.ready.json"));
        args.push(flag("ready-file", &ready_file));
        let log = dir.join(format!("{name}.log"));
        let process = match cluster {
            Some(cluster) => cluster.process(program.to_owned(), args, log),
            None => {
                Process::alone(program.to_owned(), args, log).attempt(format!("prepare {name}"))?
            }
        };
        Ok(Self {
            name: name.to_owned(),
            process,
            ready_file,
            ready: Value::Null,
            should_run: false,
            earlier_cpu: 0.0,
        })
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    /// Starts the process. Does not wait until it is ready.
    pub fn start(&mut self) -> Result<()> {
        // The file may be an earlier process's.
        drop(fs::remove_file(&self.ready_file));
        self.ready = Value::Null;
        self.should_run = true;
        self.process.start().attempt(format!("start {}", self.name))
    }

    /// Waits until the process has written its ready file.
    pub async fn ready(&mut self) -> Result<()> {
        let start = Moment::now();
        loop {
            let text = fs::read_to_string(&self.ready_file);
            if let Some(ready) = text.ok().and_then(|text| serde_json::from_str(&text).ok()) {
                self.ready = ready;
                return Ok(());
            }
            if let Some(status) = self.process.ended() {
                return Err(
                    self.error_with_log(&format!("ended with {status} before it was ready"))
                );
            }
            if start.elapsed() > READY_WITHIN {
                return Err(self.error_with_log(&format!("is not ready after {READY_WITHIN:?}")));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Creates an error that shows the end of the process's log.
    fn error_with_log(&self, name: &str) -> Error {
        Error::new(format!(
            "{} {name}:\n{}",
            self.name,
            self.process.log_tail()
        ))
    }

    /// Returns a text of the ready file.
    pub fn ready_field(&self, name: &str) -> Result<&str> {
        let found = self.ready.get(name).and_then(Value::as_str);
        let missing = || self.error_with_log(&format!("has no `{name}` in its ready file"));
        found.ok_or_else(missing)
    }

    /// Returns the address in a text of the ready file, which may be a URL.
    pub fn address(&self, name: &str) -> Result<SocketAddr> {
        let url = self.ready_field(name)?;
        let address = url
            .split_once("://")
            .map_or(url, |(_, rest)| rest.trim_end_matches('/'));
        address
            .parse()
            .attempt(format!("understand the address {url}"))
    }

    /// Kills the process with SIGKILL; returns the time of the kill.
    pub fn kill(&mut self) -> Result<Moment> {
        self.should_run = false;
        self.earlier_cpu += self.running_cpu();
        let moment = Moment::now();
        self.process.kill().attempt(format!("kill {}", self.name))?;
        Ok(moment)
    }

    /// Suspends the process with SIGSTOP; returns the time.
    pub fn pause(&self) -> Result<Moment> {
        let paused = self.process.pause();
        paused
            .attempt(format!("stop {}", self.name))
            .map(|()| Moment::now())
    }

    /// Continues the suspended process with SIGCONT; returns the time.
    pub fn resume(&self) -> Result<Moment> {
        let resumed = self.process.resume();
        resumed
            .attempt(format!("continue {}", self.name))
            .map(|()| Moment::now())
    }

    /// Sends SIGTERM to the process and waits until it has exited; returns how long that took.
    pub async fn drain(&mut self, timeout: Duration) -> Result<Duration> {
        let terminated_at = self.terminate()?;
        self.wait_for_exit(terminated_at, timeout).await
    }

    /// Sends SIGTERM to the process without waiting for its exit; returns the time.
    pub fn terminate(&mut self) -> Result<Moment> {
        self.should_run = false;
        let moment = Moment::now();
        let terminated_at = self.process.terminate();
        terminated_at.attempt(format!("ask {} to end", self.name))?;
        Ok(moment)
    }

    /// Waits until the process, which received SIGTERM at `asked`, has exited; returns how long that took.
    pub async fn wait_for_exit(
        &mut self,
        terminated_at: Moment,
        timeout: Duration,
    ) -> Result<Duration> {
        let cpu = self.running_cpu();
        loop {
            match self.process.ended() {
                Some(status) if status.success() => {
                    self.earlier_cpu += cpu;
                    return Ok(terminated_at.elapsed());
                }
                Some(status) => return Err(self.error_with_log(&format!("drained with {status}"))),
                None if terminated_at.elapsed() > timeout => {
                    return Err(
                        self.error_with_log(&format!("did not end within {timeout:?} of SIGTERM"))
                    );
                }
                None => tokio::time::sleep(POLL_INTERVAL).await,
            }
        }
    }

    /// Returns how the process ended, if it exited although the test had not stopped it.
    pub fn unexpected_exit(&self) -> Option<String> {
        let status = self.should_run.then(|| self.process.ended()).flatten()?;
        let error = self.error_with_log(&format!("ended by itself with {status}"));
        Some(error.to_string())
    }

    /// Returns whether the process should run.
    pub const fn should_run(&self) -> bool {
        self.should_run
    }

    /// Returns the process id, if the process runs.
    pub fn pid(&self) -> Option<u32> {
        self.process.id()
    }

    /// Returns the CPU seconds that the process has used, over all its starts.
    pub fn cpu(&self) -> f64 {
        self.earlier_cpu + self.running_cpu()
    }

    fn running_cpu(&self) -> f64 {
        self.pid().map_or(0.0, cpu_of)
    }

    /// Returns the ids of the processes that this one has listed in its ready file as its children.
    pub fn children(&self) -> Vec<u32> {
        let all = self.ready.get("children").and_then(Value::as_array);
        let pids = all.into_iter().flatten().map(|child| child.get("pid"));
        pids.filter_map(|pid| u32::try_from(pid?.as_u64()?).ok())
            .collect()
    }

    /// Returns the path of the kubeconfig that the ready file names.
    pub fn kubeconfig(&self) -> PathBuf {
        text(&self.ready, "/kubeconfig").into()
    }
}

/// Returns the path of the `zen-fabric` program beside the test that runs, where `cargo test --workspace` builds it.
pub fn binary_of_tests() -> Result<PathBuf> {
    let test = std::env::current_exe().attempt("find this test's program")?;
    let folder = test.parent().and_then(Path::parent).unwrap_or(&test);
    let binary = folder.join("zen-fabric");
    if binary.is_file() {
        return Ok(binary);
    }
    Err(Error::new(format!(
        "find {}: `cargo build --bin zen-fabric` builds it",
        binary.display()
    )))
}

/// Returns a flag with a path as its value.
#[must_use]
pub fn flag(name: &str, path: &Path) -> OsString {
    let mut flag = OsString::from(format!("--{name}="));
    flag.push(path);
    flag
}

/// Returns the CPU seconds that a process has used; 0 if there is no such process.
#[must_use]
pub fn cpu_of(process: u32) -> f64 {
    let text = fs::read_to_string(format!("/proc/{process}/stat")).unwrap_or_default();
    // Fields 14 and 15 of proc(5); the second field may hold spaces.
    let fields = text.rsplit_once(") ").map_or("", |(_, rest)| rest);
    let ticks = fields.split(' ').skip(11).take(2);
    let ticks = ticks.filter_map(|ticks| ticks.parse::<f64>().ok());
    ticks.sum::<f64>() / TICKS_PER_SECOND
}

/// Current and peak memory of a process, in bytes.
#[derive(Clone, Copy, Debug, Default)]
pub struct Memory {
    pub current: u64,
    /// The part of `current` without the program's own file, whose pages the kernel takes back at any time.
    pub anonymous: u64,
    pub peak: u64,
}

/// Returns the memory that a process uses; 0 if there is no such process.
#[must_use]
pub fn memory_of(process: u32) -> Memory {
    let text = fs::read_to_string(format!("/proc/{process}/status")).unwrap_or_default();
    let bytes = |name| bytes_of_field(&text, name);
    Memory {
        current: bytes("VmRSS:"),
        anonymous: bytes("RssAnon:"),
        peak: bytes("VmHWM:"),
    }
}

/// Returns a process's resident bytes, of which those that it shares with others count in part (PSS).
#[must_use]
pub fn proportional_memory_of(process: u32) -> u64 {
    let text = fs::read_to_string(format!("/proc/{process}/smaps_rollup")).unwrap_or_default();
    bytes_of_field(&text, "Pss:")
}

/// Reads a line such as `VmRSS: 12 kB`.
fn bytes_of_field(text: &str, name: &str) -> u64 {
    let line = text.lines().find_map(|line| line.strip_prefix(name));
    let kibibytes = line.and_then(|line| line.split_whitespace().next()?.parse::<u64>().ok());
    kibibytes.unwrap_or_default().saturating_mul(1_024)
}
