//! Stops the programs of a test's cluster and removes their folder when the test's process ends, however it ends.
//!
//! A shell reads from a pipe whose other end only this process holds. Each line names a process
//! that began or ended; the end of the pipe, which comes even after SIGKILL, makes the shell kill
//! what still runs and remove the folder. It needs no privilege and, unlike a parent-death signal,
//! does not fire when merely the thread that started a child ends.

use std::{
    io::Write as _,
    os::unix::process::CommandExt as _,
    path::Path,
    process::{Child, Command, Stdio},
};

use super::Error;

/// Shell script that kills a test's programs and removes their folder, `$1`, when the test's process is gone. It
/// waits for the end of the killed programs, but for two seconds at most, because a process that nobody reaps
/// counts as alive for ever.
const SCRIPT: &str = r#"
trap '' INT TERM HUP
running=
while read -r verb pid; do
    case $verb in
    run) running="$running $pid" ;;
    end) rest=; for p in $running; do [ "$p" = "$pid" ] || rest="$rest $p"; done; running=$rest ;;
    esac
done
if [ -n "$running" ]; then
    kill -9 $running 2>/dev/null
    n=0
    while kill -0 $running 2>/dev/null && [ $n -lt 20 ]; do n=$((n + 1)); sleep 0.1; done
fi
rm -rf -- "$1"
"#;

/// A shell that ends a test's programs when the test's process is gone, and the pipe to this shell.
#[derive(Debug)]
pub(super) struct Janitor {
    shell: Child,
}

impl Janitor {
    /// Starts the shell that removes the folder `dir` and ends the programs when the test's process is gone.
    pub(super) fn start(dir: &Path) -> Result<Self, Error> {
        let shell = Command::new("/bin/sh")
            .arg("-c")
            .arg(SCRIPT)
            .arg("zen-fabric-test-janitor")
            .arg(dir)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            // A signal to the test's process group, such as Ctrl-C, must not reach the one that cleans up after it.
            .process_group(0)
            .spawn()
            .map_err(Error::io("start /bin/sh to clean up after the test bed"))?;
        Ok(Self { shell })
    }

    /// Tells the shell that cleans up after the test that the program with the id `pid` runs. The shell ends the
    /// program when the test's process is gone.
    pub(super) fn register(&self, pid: u32) -> Result<(), Error> {
        self.send_line("run", pid)
    }

    /// Tells the shell that cleans up after the test that the program with the id `pid` has ended and is about to
    /// be reaped. Another process may get the same id afterwards, and the shell must not kill that one.
    pub(super) fn unregister(&self, pid: u32) -> Result<(), Error> {
        self.send_line("end", pid)
    }

    fn send_line(&self, verb: &str, pid: u32) -> Result<(), Error> {
        // One write for the whole line, so that the lines of several threads don't mix.
        let line = format!("{verb} {pid}\n");
        let pipe = self.shell.stdin.as_ref();
        pipe.map_or(Ok(()), |mut pipe| pipe.write_all(line.as_bytes()))
            .map_err(Error::io("tell the test bed's janitor about a process"))
    }
}

impl Drop for Janitor {
    fn drop(&mut self) {
        // Waiting closes the pipe first. A shell that can't be waited for works all the same.
        drop(self.shell.wait());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sleeper() -> Child {
        Command::new("sleep")
            .arg("600")
            .process_group(0)
            .spawn()
            .unwrap()
    }

    #[test]
    fn closed_pipe_kills_programs_and_removes_folder() {
        let dir = tempfile::tempdir().unwrap().keep();
        let (mut running, mut ended) = (sleeper(), sleeper());
        let janitor = Janitor::start(&dir).unwrap();
        janitor.register(running.id()).unwrap();
        janitor.register(ended.id()).unwrap();
        janitor.unregister(ended.id()).unwrap();

        drop(janitor); // closes the pipe, as the kernel does for a process that dies

        assert!(!running.wait().unwrap().success());
        assert!(!dir.exists());
        assert_eq!(
            ended.try_wait().unwrap(),
            None,
            "a process that was said to have ended is not touched"
        );
        ended.kill().unwrap();
        ended.wait().unwrap();
    }
}
