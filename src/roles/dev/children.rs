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
    collections::{BTreeMap, BTreeSet},
    fs::{self, File, OpenOptions},
    io,
    path::{Path, PathBuf},
    process::{ExitStatus, Stdio},
    sync::Arc,
    time::{Duration, Instant},
};

use rustix::process::{Pid, Signal, kill_process};
use serde::{Deserialize, Serialize};
use tokio::{
    process::{Child, Command},
    sync::{Mutex, mpsc, watch},
};
use tracing::{info, warn};

use crate::roles::{
    error::{Error, write_failed},
    remove_if_exists,
};
use base::{disk::make_dir, tasks::Tasks, time::Clock};
use coordination::names::PodName;

/// Pause before an ended core is started again. It is long enough to see other cores take over its buckets.
const RESTART_DELAY: Duration = Duration::from_secs(2);

/// Interval at which `dev` looks for the ready file of a core that it has started.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Maximum number of unprinted messages about ended and restarted cores; further ones are dropped.
const MAX_EVENTS: usize = 64;

/// A child process, as the ready file of `dev` lists it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct ChildInfo {
    pub(super) role: &'static str,
    /// Name of the simulated Pod in which the child process runs, such as `core-0`.
    pub(super) name: String,
    pub(super) pid: u32,
}

/// A change of a child process, which `dev` prints on the terminal.
#[derive(Debug)]
pub(super) enum ChildEvent {
    /// A child process has ended, and will be started again.
    Died {
        pod: PodName,
        pid: u32,
        status: ExitStatus,
        /// Time at which `dev` noticed that the child process had ended.
        noticed_at: Instant,
        log: PathBuf,
    },
    /// A child process has been started again after its end, and is ready to process events.
    Restarted {
        /// Name of the core that runs in the child process, as `pod#incarnation`.
        holder: String,
        pid: u32,
    },
}

pub(super) struct Children {
    shared: Arc<Shared>,
    running_changes: Mutex<watch::Receiver<BTreeMap<u16, ChildInfo>>>,
    events: Mutex<mpsc::Receiver<ChildEvent>>,
    count: usize,
}

/// Parts that the tasks of all Pods use.
struct Shared {
    program: PathBuf,
    clock: Arc<dyn Clock>,
    /// The child processes that run, by their Pod's index.
    running: watch::Sender<BTreeMap<u16, ChildInfo>>,
    /// Indices of the Pods that have been ready at least once.
    ready: watch::Sender<BTreeSet<u16>>,
    events: mpsc::Sender<ChildEvent>,
    tasks: Tasks,
}

/// A simulated Pod: `dev` starts its child process again whenever it ends, with the same name and data directory.
struct SimulatedPod {
    name: PodName,
    index: u16,
    dir: PathBuf,
    flags: Vec<String>,
    shared: Arc<Shared>,
}

#[derive(Debug, Deserialize)]
struct Ready {
    pid: u32,
    holder: String,
}

impl Children {
    /// Starts `count` cores, with their data directories in `parent_dir`. `flags_for` returns the flags of one of them.
    /// After an error, no child process runs.
    pub(super) fn start(
        count: u16,
        parent_dir: &Path,
        clock: Arc<dyn Clock>,
        flags_for: impl Fn(&PodName) -> Result<Vec<String>, Error>,
    ) -> Result<Self, Error> {
        let (events, event_receiver) = mpsc::channel(MAX_EVENTS);
        let shared = Arc::new(Shared {
            program: std::env::current_exe()?,
            clock,
            running: watch::Sender::default(),
            ready: watch::Sender::default(),
            events,
            tasks: Tasks::new(),
        });
        let mut pods = Vec::new();
        for index in 0..count {
            let name = PodName(format!("core-{index}").into());
            let dir = parent_dir.join(&*name.0);
            let uid = pod_uid(&dir)?;
            let mut flags = flags_for(&name)?;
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
            pods.push(SimulatedPod {
                name,
                index,
                dir,
                flags,
                shared: Arc::clone(&shared),
            });
        }
        for pod in pods {
            shared.tasks.spawn("child", pod.run());
        }
        Ok(Self {
            running_changes: Mutex::new(shared.running.subscribe()),
            shared,
            events: Mutex::new(event_receiver),
            count: count.into(),
        })
    }

    /// Waits until each child process has been ready once.
    pub(super) async fn wait_until_ready(&self) {
        let mut ready = self.shared.ready.subscribe();
        // This can't fail: the sender is a field of this object.
        ready.wait_for(|ready| ready.len() >= self.count).await.ok();
    }

    /// Returns the child processes that run.
    pub(super) fn list(&self) -> Vec<ChildInfo> {
        self.shared.running.borrow().values().cloned().collect()
    }

    /// Waits until a child process starts or ends.
    pub(super) async fn changed(&self) {
        let mut changes = self.running_changes.lock().await;
        // This can't fail: the sender is a field of this object.
        changes.changed().await.ok();
    }

    /// Returns the next message about an ended or restarted child process.
    pub(super) async fn next_event(&self) -> ChildEvent {
        match self.events.lock().await.recv().await {
            Some(event) => event,
            None => std::future::pending().await,
        }
    }

    /// Waits until a task that supervises a child process has panicked, and returns the task's name.
    pub(super) async fn wait_for_panic(&self) -> &'static str {
        self.shared.tasks.wait_for_panic().await
    }

    /// Sends SIGTERM to all child processes, so that they finish their work. A process that has not ended within
    /// `grace` is killed.
    pub(super) async fn stop(&self, grace: Duration) {
        self.shared.tasks.token().cancel();
        if self.shared.tasks.stop(grace).await.is_err() {
            // The runtime drops their tasks when it ends, which kills them.
            warn!("cores did not end in time and are killed");
        }
    }
}

impl SimulatedPod {
    /// Starts the Pod's process, and again after each end, until `dev` stops.
    async fn run(self) {
        let stop = self.shared.tasks.token();
        loop {
            match self.spawn() {
                Ok(child) => self.track_until_exit(child).await,
                Err(error) => warn!(pod = %self.name, %error, "can't start a core; will retry"),
            }
            tokio::select! {
                () = stop.cancelled() => return,
                () = tokio::time::sleep(RESTART_DELAY) => {}
            }
        }
    }

    /// Registers a child process in `running` until it exits. Reports the exit unless `dev` itself has stopped it.
    async fn track_until_exit(&self, mut child: Child) {
        let Shared { running, clock, .. } = &*self.shared;
        let pid = child.id().unwrap_or_default();
        let (role, name) = ("core", self.name.to_string());
        let info = ChildInfo { role, name, pid };
        running.send_modify(|running| drop(running.insert(self.index, info)));
        let exit = self.supervise(&mut child, pid).await;
        running.send_modify(|running| drop(running.remove(&self.index)));
        if let Some(status) = exit {
            let (pod, noticed_at) = (self.name.clone(), clock.instant());
            self.notify(ChildEvent::Died {
                pod,
                pid,
                status,
                noticed_at,
                log: self.dir.join("log"),
            });
        }
    }

    fn notify(&self, event: ChildEvent) {
        // If the queue is full, the message is dropped: it is only a line for the terminal.
        self.shared.events.try_send(event).ok();
    }

    /// Starts the core's process, with its output appended to the Pod's log.
    fn spawn(&self) -> io::Result<Child> {
        remove_if_exists(&self.dir.join("ready.json"))?;
        let path = self.dir.join("log");
        let log = OpenOptions::new().create(true).append(true).open(path)?;
        Command::new(&self.shared.program)
            .arg("core")
            .args(&self.flags)
            .stdin(Stdio::piped())
            .stdout(log.try_clone()?)
            .stderr(log)
            // Ctrl-C must reach this process alone, which stops the cores in order.
            .process_group(0)
            .kill_on_drop(true)
            .spawn()
    }

    /// Waits for a child process to exit, and reports when it becomes ready. If `dev` stops first, this sends SIGTERM,
    /// waits for the exit, and returns `None`.
    async fn supervise(&self, child: &mut Child, pid: u32) -> Option<ExitStatus> {
        let stop = self.shared.tasks.token();
        // The child exits when its standard input closes, and `wait` would close it. So the pipe is kept here.
        let _stdin = child.stdin.take();
        let mut is_starting = true;
        loop {
            tokio::select! {
                ended = child.wait() => return ended.ok(),
                () = stop.cancelled() => break,
                () = tokio::time::sleep(POLL_INTERVAL), if is_starting => {
                    if let Some(holder) = self.ready_holder(pid) {
                        is_starting = false;
                        self.mark_ready(holder, pid);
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

    /// Returns `pod#incarnation` of the core in the child process `pid`, once it has written its ready file.
    fn ready_holder(&self, pid: u32) -> Option<String> {
        let text = fs::read(self.dir.join("ready.json")).ok()?;
        let ready: Ready = serde_json::from_slice(&text).ok()?;
        (ready.pid == pid).then_some(ready.holder)
    }

    /// Marks the Pod as ready. After a restart it also queues a message for the terminal; the first start needs none.
    fn mark_ready(&self, holder: String, pid: u32) {
        let ready = &self.shared.ready;
        let is_first_start = ready.send_if_modified(|ready| ready.insert(self.index));
        if !is_first_start {
            self.notify(ChildEvent::Restarted { holder, pid });
        }
    }
}

/// Sends SIGTERM to a child process, so that it finishes its work and ends.
fn terminate(child: &Child) {
    let pid = child.id().and_then(|pid| i32::try_from(pid).ok());
    if let Some(pid) = pid.and_then(Pid::from_raw) {
        // It may have ended meanwhile.
        kill_process(pid, Signal::TERM).ok();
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
