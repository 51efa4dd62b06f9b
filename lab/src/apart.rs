//! Runs the lab, a test cluster, in its own Linux namespaces, so that it doesn't touch this machine's network and
//! mounts. When the lab ends, by whatever signal, the kernel ends all its processes.

use std::{
    fs,
    io::stdin,
    net::TcpListener,
    os::fd::{AsFd as _, OwnedFd},
    path::Path,
    process::{Child, Command, ExitCode, ExitStatus},
    time::Duration,
};

use harness::error::{Attempt as _, Error, Result};
use rustix::{
    fs::{FlockOperation, flock},
    process::{Pid, Signal, kill_process},
};
use tokio::signal::unix::{SignalKind, signal};

/// Interval between two checks whether the lab's process has exited.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Command line that starts a program in new Linux namespaces. The kernel ends them when this process dies.
const IN_NEW_NAMESPACES: &str =
    "setpriv --pdeathsig KILL unshare --net --mount --pid --mount-proc --fork --kill-child --";

/// Starts this program again in new Linux namespaces, after it has deleted all older files in `dir`. The new
/// process runs the test of the Helm charts that has the name `trial` or, with `None`, a test cluster until a
/// signal arrives. Returns its exit code, or `None` if a signal stopped it.
pub(crate) async fn run(dir: &Path, trial: Option<&str>) -> Result<Option<ExitCode>> {
    fs::create_dir_all(dir).attempt(format!("make {}", dir.display()))?;
    let lock = dir.join("lock");
    let lock = fs::File::create(&lock).attempt(format!("write {}", lock.display()))?;
    flock(&lock, FlockOperation::NonBlockingLockExclusive).attempt(format!(
        "use {}: another lab runs there; stop it, or choose another folder with --dir",
        dir.display()
    ))?;
    clear(dir)?;
    let temporary = dir.join("tmp");
    fs::create_dir(&temporary).attempt(format!("make {}", temporary.display()))?;
    // What the lab serves on this machine is a socket that was opened here.
    let socket = TcpListener::bind("127.0.0.1:0").attempt("open a port on loopback")?;
    let program = std::env::current_exe().attempt("find this program")?;
    let mut words = IN_NEW_NAMESPACES.split(' ');
    let mut child = Command::new(words.next().unwrap_or_default())
        .args(words)
        .arg(program)
        .arg("--inside")
        .args(trial.map(|name| format!("--trial={name}")))
        .args(std::env::args_os().skip(1))
        .env("TMPDIR", &temporary)
        .stdin(OwnedFd::from(socket))
        .spawn()
        .attempt("start the lab: it needs util-linux")?;
    let status = wait(&mut child).await?;
    let code = status.map(|status| status.code().and_then(|code| u8::try_from(code).ok()));
    Ok(code.map(|code| ExitCode::from(code.unwrap_or(1))))
}

/// Returns the listening socket that [`run`] has passed to this process instead of its standard input.
pub(crate) fn socket() -> Result<tokio::net::TcpListener> {
    let given = stdin().as_fd().try_clone_to_owned();
    let listener = TcpListener::from(given.attempt("take the port on loopback")?);
    let ready = listener.set_nonblocking(true);
    ready.attempt("use the port on loopback")?;
    tokio::net::TcpListener::from_std(listener).attempt("use the port on loopback")
}

/// Deletes the files that an earlier lab has left in `dir`, except its lock file.
fn clear(dir: &Path) -> Result<()> {
    let entries = fs::read_dir(dir).attempt(format!("read {}", dir.display()))?;
    for entry in entries
        .flatten()
        .filter(|entry| entry.file_name() != "lock")
    {
        let path = entry.path();
        let removed = match entry.file_type() {
            Ok(kind) if kind.is_dir() => fs::remove_dir_all(&path),
            _ => fs::remove_file(&path),
        };
        removed.attempt(format!("remove {}", path.display()))?;
    }
    Ok(())
}

/// Waits until the lab (a test cluster, which runs as a child process in its own Linux namespaces) has exited.
/// Returns its exit status, or `None` if a signal stopped it. SIGTERM is forwarded to the lab, because `unshare`
/// doesn't do that; Ctrl-C reaches it directly from the terminal.
async fn wait(child: &mut Child) -> Result<Option<ExitStatus>> {
    let mut terminate = signal(SignalKind::terminate()).attempt("wait for signals")?;
    let mut interrupt = signal(SignalKind::interrupt()).attempt("wait for signals")?;
    let mut stopped = false;
    loop {
        tokio::select! {
            _signal = terminate.recv() => {
                stopped = true;
                let pid = child.id();
                let inner = fs::read_to_string(format!("/proc/{pid}/task/{pid}/children"));
                let inner = inner.ok().and_then(|text| text.trim().parse().ok());
                let inner = inner.and_then(Pid::from_raw);
                let inner = inner.ok_or_else(|| Error::new("find the lab to end it"))?;
                kill_process(inner, Signal::TERM).attempt("end the lab")?;
            }
            _signal = interrupt.recv() => stopped = true,
            () = tokio::time::sleep(POLL_INTERVAL) => {}
        }
        if let Some(status) = child.try_wait().attempt("wait for the lab")? {
            return Ok((!stopped).then_some(status));
        }
    }
}
