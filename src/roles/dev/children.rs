//! Runs the cores of `zen-fabric dev` as child processes, and starts them again when they end, as a kubelet does.
//!
//! ```text
//!          ┌────────────── 2 s ──────────────┐
//!          ▼                                 │
//!  spawn ──▶ runs ──▶ writes its ready file  │     one task for each pod
//!            └──▶ ends, whatever ended it ───┘
//! ```
//!
//! Pods have names and UIDs that outlive a restart; a child that comes back takes the next
//! incarnation by itself. Its input is a pipe that this process holds open: when this process is
//! gone, however it went, the child reads the pipe's end and stops.

use std::{
    collections::BTreeSet,
    fs::{self, File, OpenOptions},
    io,
    path::{Path, PathBuf},
    process::{ExitStatus, Stdio},
    sync::Arc,
    time::{Duration, Instant},
};

use serde::{Deserialize, Serialize};
use tokio::{
    process::{Child, Command},
    sync::{mpsc, watch},
};
use tracing::{info, warn};

use crate::roles::{
    core,
    error::{Error, write_failed},
};
use base::{disk::make_dir, tasks::Tasks, time::Clock};
use coordination::names::PodName;

/// Pause between the end of a core's process and its next start. It is long enough to see other cores take over its
/// buckets.
const RESTART_DELAY: Duration = Duration::from_secs(2);

/// Interval at which `dev` looks for the ready file of a core that it has started.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Maximum number of messages about ended and restarted cores that may wait to be printed; further ones are
/// dropped.
const MAX_NOTICES: usize = 64;

/// Settings that all child processes of `dev` have in common.
#[derive(Clone, Debug)]
pub(super) struct World {
    /// Path of this program.
    pub(super) program: PathBuf,
    /// Flags for all children, each `--name=value`.
    pub(super) flags: Vec<String>,
    /// Folder that has the data directories of all child processes.
    pub(super) dir: PathBuf,
    /// Prefix of the child processes' Pod names; a number follows.
    pub(super) prefix: &'static str,
    /// Clock that gives the time at which a child process ended.
    pub(super) clock: Arc<dyn Clock>,
}

/// A child process of `zen-fabric dev`, as `dev` lists it in the JSON file that its flag `--ready-file` names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct ChildInfo {
    pub(super) role: &'static str,
    /// Name of the simulated Pod in which the child process runs, such as `core-0`.
    pub(super) name: String,
    pub(super) pid: u32,
}

/// A change of a child process, which `dev` prints on the terminal.
#[derive(Debug)]
pub(super) enum Notice {
    /// A child process has ended, and will be started again.
    Died {
        pod: PodName,
        pid: u32,
        how: ExitStatus,
        /// Time at which `dev` noticed that the child process had ended.
        at: Instant,
    },
    /// A child process has been started again after its end, and is ready to process events.
    Restarted {
        /// Name of the core that runs in the child process, as `pod#incarnation`.
        holder: String,
        pid: u32,
    },
}

/// The child processes of `dev`.
#[derive(Debug)]
pub(super) struct Children {
    list: Arc<watch::Sender<Vec<Option<ChildInfo>>>>,
    list_changes: tokio::sync::Mutex<watch::Receiver<Vec<Option<ChildInfo>>>>,
    notices: tokio::sync::Mutex<mpsc::Receiver<Notice>>,
    /// Indices of the child processes that have been ready at least once.
    ready: Arc<watch::Sender<BTreeSet<usize>>>,
    count: usize,
    tasks: Tasks,
}

/// A simulated Pod: `dev` starts its child process again whenever it ends, with the same name and data directory.
struct Pod {
    name: PodName,
    index: usize,
    dir: PathBuf,
    flags: Vec<String>,
    world: World,
    list: Arc<watch::Sender<Vec<Option<ChildInfo>>>>,
    notices: mpsc::Sender<Notice>,
    ready: Arc<watch::Sender<BTreeSet<usize>>>,
    tasks: Tasks,
}

/// Fields of the JSON file that a child process writes as soon as it is ready to process events.
#[derive(Debug, Deserialize)]
struct Ready {
    pid: u32,
    holder: String,
}

impl Children {
    /// Starts `count` child processes. `own_flags` returns the flags that one of them gets beside [`World::flags`].
    ///
    /// # Errors
    /// A folder or file for a child process can't be created. No child process runs then.
    pub(super) fn start(
        world: &World,
        count: u16,
        own_flags: impl Fn(&PodName) -> Result<Vec<String>, Error>,
    ) -> Result<Self, Error> {
        let count = usize::from(count);
        let tasks = Tasks::new();
        let list = Arc::new(watch::Sender::new(vec![None; count]));
        let (notices, notice_receiver) = mpsc::channel(MAX_NOTICES);
        let ready = Arc::new(watch::Sender::new(BTreeSet::new()));
        let mut pods = Vec::with_capacity(count);
        for index in 0..count {
            let name = PodName(format!("{}-{index}", world.prefix).into());
            let dir = world.dir.join(&*name.0);
            let uid = pod_uid(&dir)?;
            let mut flags = own_flags(&name)?;
            flags.extend([
                format!("--pod-name={name}"),
                format!("--pod-uid={uid}"),
                format!("--data-dir={}", dir.display()),
                format!("--ready-file={}", dir.join("ready.json").display()),
                "--until-input-ends".to_owned(),
            ]);
            // Empties the log that an earlier `dev` has left.
            let log = dir.join("log");
            File::create(&log).map_err(write_failed(&log))?;
            pods.push(Pod {
                name,
                index,
                dir,
                flags,
                world: world.clone(),
                list: Arc::clone(&list),
                notices: notices.clone(),
                ready: Arc::clone(&ready),
                tasks: tasks.clone(),
            });
        }
        for pod in pods {
            tasks.spawn("child", pod.run());
        }
        Ok(Self {
            list_changes: tokio::sync::Mutex::new(list.subscribe()),
            list,
            notices: tokio::sync::Mutex::new(notice_receiver),
            ready,
            count,
            tasks,
        })
    }

    /// Waits until each child process has been ready once.
    pub(super) async fn ready(&self) {
        let mut ready = self.ready.subscribe();
        // This can't fail: the sender is a field of this object.
        ready.wait_for(|ready| ready.len() >= self.count).await.ok();
    }

    /// Returns the child processes that run.
    pub(super) fn list(&self) -> Vec<ChildInfo> {
        self.list.borrow().iter().flatten().cloned().collect()
    }

    /// Waits until a child process starts or ends.
    pub(super) async fn changed(&self) {
        let mut changes = self.list_changes.lock().await;
        // This can't fail: the sender is a field of this object.
        changes.changed().await.ok();
    }

    /// Returns the next message about an ended or restarted child process; waits for ever when all have stopped.
    pub(super) async fn notice(&self) -> Notice {
        match self.notices.lock().await.recv().await {
            Some(notice) => notice,
            None => std::future::pending().await,
        }
    }

    /// Waits until a task that supervises a child process has panicked, and returns the task's name.
    pub(super) async fn broken(&self) -> &'static str {
        self.tasks.broken().await
    }

    /// Sends SIGTERM to all child processes, so that they finish their work. A process that has not ended within
    /// `grace` is killed.
    pub(super) async fn stop(&self, grace: Duration) {
        self.tasks.token().cancel();
        if self.tasks.stop(grace).await.is_err() {
            // The runtime drops their tasks when it ends, which kills them.
            warn!("cores did not end in time and are killed");
        }
    }
}

impl Pod {
    async fn run(self) {
        let stop = self.tasks.token();
        loop {
            match self.spawn() {
                Ok(mut child) => {
                    let pid = child.id().unwrap_or_default();
                    self.publish_pid(Some(pid));
                    let how = self.supervise(&mut child, pid).await;
                    self.publish_pid(None);
                    if let Some(how) = how {
                        let notice = Notice::Died {
                            pod: self.name.clone(),
                            pid,
                            how,
                            at: self.world.clock.instant(),
                        };
                        // When the queue is full, so many lines wait that nobody misses this one.
                        self.notices.try_send(notice).ok();
                    }
                }
                Err(error) => {
                    warn!(pod = %self.name, %error, "can't start a core; will retry");
                }
            }
            tokio::select! {
                () = stop.cancelled() => return,
                () = tokio::time::sleep(RESTART_DELAY) => {}
            }
        }
    }

    fn spawn(&self) -> io::Result<Child> {
        let ready = self.dir.join("ready.json");
        match fs::remove_file(&ready) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            Ok(()) | Err(_) => {}
        }
        let log = OpenOptions::new()
            .create(true)
            .append(true)
            .open(self.dir.join("log"))?;
        Command::new(&self.world.program)
            .arg("core")
            .args(&self.world.flags)
            .args(&self.flags)
            .stdin(Stdio::piped())
            .stdout(log.try_clone()?)
            .stderr(log)
            // Ctrl-C must reach this process alone, which stops the cores in order.
            .process_group(0)
            .kill_on_drop(true)
            .spawn()
    }

    /// Waits for the end of a child process. Returns `None` if `dev` has stopped it.
    async fn supervise(&self, child: &mut Child, pid: u32) -> Option<ExitStatus> {
        let stop = self.tasks.token();
        // Held open as long as the child lives; `wait` would close it.
        let _input = child.stdin.take();
        let mut is_starting = true;
        loop {
            tokio::select! {
                ended = child.wait() => return ended.ok(),
                () = stop.cancelled() => break,
                () = tokio::time::sleep(POLL_INTERVAL), if is_starting => {
                    if let Some(holder) = self.holder(pid) {
                        is_starting = false;
                        self.report_recovery(holder, pid);
                    }
                }
            }
        }
        terminate(child);
        match child.wait().await {
            Ok(how) => info!(pod = %self.name, %how, "a core stopped"),
            Err(error) => warn!(pod = %self.name, %error, "wait for a core"),
        }
        None
    }

    /// Returns the name of the core in the child process `pid`, once the core has written its ready file. The name
    /// is `pod#incarnation`, whose second part counts the starts of the core.
    fn holder(&self, pid: u32) -> Option<String> {
        let text = fs::read(self.dir.join("ready.json")).ok()?;
        let ready: Ready = serde_json::from_slice(&text).ok()?;
        (ready.pid == pid).then_some(ready.holder)
    }

    /// Reports that a child process works again after a restart. Its first start is not reported: `dev` says that
    /// it is ready.
    fn report_recovery(&self, holder: String, pid: u32) {
        if !self
            .ready
            .send_if_modified(|ready| ready.insert(self.index))
        {
            self.notices
                .try_send(Notice::Restarted { holder, pid })
                .ok();
        }
    }

    fn publish_pid(&self, pid: Option<u32>) {
        let listed = pid.map(|pid| ChildInfo {
            role: core::ROLE,
            name: self.name.to_string(),
            pid,
        });
        self.list.send_modify(|list| {
            if let Some(slot) = list.get_mut(self.index) {
                *slot = listed;
            }
        });
    }
}

/// Sends SIGTERM to a child process, so that it finishes its work and ends.
fn terminate(child: &Child) {
    let pid = child
        .id()
        .and_then(|pid| i32::try_from(pid).ok())
        .and_then(rustix::process::Pid::from_raw);
    if let Some(pid) = pid {
        // It may have ended meanwhile.
        rustix::process::kill_process(pid, rustix::process::Signal::TERM).ok();
    }
}

/// Returns the UID of the simulated Pod whose data directory is `dir`. The UID is made at the Pod's first start,
/// and stored in this directory.
pub(super) fn pod_uid(dir: &Path) -> Result<String, Error> {
    make_dir(dir).map_err(write_failed(dir))?;
    let path = dir.join("pod-uid");
    match fs::read_to_string(&path) {
        Ok(uid) if uuid::Uuid::parse_str(uid.trim()).is_ok() => Ok(uid.trim().to_owned()),
        // There is no UID, or only a part of one after a power cut: this is a new Pod.
        Ok(_) | Err(_) => {
            let uid = uuid::Uuid::new_v4().to_string();
            fs::write(&path, &uid).map_err(write_failed(&path))?;
            Ok(uid)
        }
    }
}
