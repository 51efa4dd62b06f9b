//! Runs the lab in its own Linux namespaces, so that it doesn't touch this machine's network and mounts. When the lab
//! ends, by whatever signal, the kernel ends all its processes.

use std::{
    fs::{self, File},
    io::stdin,
    net::TcpListener,
    os::{
        fd::{AsFd as _, OwnedFd},
        unix::process::CommandExt as _,
    },
    path::Path,
    process::Stdio,
};

use harness::error::{Attempt as _, Error, Result};
use rustix::fs::{FlockOperation, flock};
use tokio::{
    process::{Child, Command},
    signal::unix::{SignalKind, signal},
};

use crate::{plan::link, pod_logs, shell::script};

/// Locks `dir` while the returned file is open, and deletes what an earlier lab has left there, except its images
/// and the logs of failed parts.
pub(crate) fn claim(dir: &Path) -> Result<File> {
    make_folder(dir)?;
    let lock = dir.join("lock");
    let lock = File::create(&lock).attempt(format!("write {}", lock.display()))?;
    flock(&lock, FlockOperation::NonBlockingLockExclusive).attempt(format!(
        "use {}: another lab runs there; stop it, or choose another folder with --dir",
        dir.display()
    ))?;
    clear(dir, &["lock", "images", pod_logs::KEPT])?;
    Ok(lock)
}

/// Starts this program again in new namespaces, with an empty folder `work`. It runs these trials or, without any, a
/// cluster for the user. Returns whether it succeeded, or `None` if a signal stopped it.
pub(crate) async fn run(dir: &Path, trials: &[&str]) -> Result<Option<bool>> {
    let work = dir.join("work");
    make_folder(&work)?;
    clear(&work, &[])?;
    make_folder(&work.join("tmp"))?;
    let logs = Path::new("../logs").join(trials.first().unwrap_or(&""));
    make_folder(&work.join(&logs))?;
    link(&logs, &work.join("logs"))?;
    link(Path::new("../charts"), &work.join("charts"))?;

    let mut terminate = signal(SignalKind::terminate()).attempt("wait for signals")?;
    let mut interrupt = signal(SignalKind::interrupt()).attempt("wait for signals")?;
    let mut cleaner = start_cleaner(dir)?;
    // What the lab serves on this machine is a socket that was opened here.
    let socket = TcpListener::bind("127.0.0.1:0").attempt("open a port on loopback")?;
    let mut lab = again("start", dir, trials)
        .env("TMPDIR", work.join("tmp"))
        .stdin(OwnedFd::from(socket))
        .spawn()
        .attempt("start the lab")?;
    let passed = tokio::select! {
        biased;
        _signal = terminate.recv() => None,
        _signal = interrupt.recv() => None,
        status = lab.wait() => Some(status.attempt("wait for the lab")?.success()),
    };
    if passed.is_none() {
        lab.kill().await.attempt("end the lab")?;
    }
    let attempt = "remove the lab's control groups";
    if !cleaner.wait().await.attempt(attempt)?.success() {
        return Err(Error::new(attempt));
    }
    Ok(passed)
}

/// Replaces this process by the same command in the namespaces of the lab that runs in `dir`.
pub(crate) fn enter(dir: &Path) -> Result<()> {
    Err(again("enter", dir, &[]).as_std_mut().exec()).attempt("enter the lab")
}

/// Returns the listening socket that [`run`] has passed to this process instead of its standard input.
pub(crate) fn socket() -> Result<tokio::net::TcpListener> {
    let given = stdin().as_fd().try_clone_to_owned();
    let listener = TcpListener::from(given.attempt("take the port on loopback")?);
    let ready = listener.set_nonblocking(true);
    ready.attempt("use the port on loopback")?;
    tokio::net::TcpListener::from_std(listener).attempt("use the port on loopback")
}

fn again(verb: &str, dir: &Path, trials: &[&str]) -> Command {
    let mut command = script("apart.sh");
    command
        .arg(verb)
        .arg(dir)
        .arg(dir.join("bin/lab"))
        .arg("--inside")
        .args(trials.iter().map(|name| format!("--trial={name}")))
        .args(std::env::args_os().skip(1));
    command
}

/// Starts the process that deletes the lab's control groups when it is waited for, or when this program is killed.
fn start_cleaner(dir: &Path) -> Result<Child> {
    script("apart.sh")
        .arg("clean")
        .arg(dir)
        .stdin(Stdio::piped())
        // Ctrl-C is for the lab.
        .process_group(0)
        .spawn()
        .attempt("start the cleaner of control groups")
}

fn make_folder(path: &Path) -> Result<()> {
    fs::create_dir_all(path).attempt(format!("make {}", path.display()))
}

fn clear(dir: &Path, kept: &[&str]) -> Result<()> {
    let entries = fs::read_dir(dir).attempt(format!("read {}", dir.display()))?;
    for entry in entries.flatten() {
        if kept.iter().any(|name| entry.file_name() == *name) {
            continue;
        }
        let path = entry.path();
        let removed = match entry.file_type() {
            Ok(kind) if kind.is_dir() => fs::remove_dir_all(&path),
            _ => fs::remove_file(&path),
        };
        removed.attempt(format!("remove {}", path.display()))?;
    }
    Ok(())
}
