//! Starts a process with a low limit of open files, as containerd 2 does.

use std::fs;

use super::process::{Process, in_shell};

#[tokio::test]
async fn soft_limit_is_raised_and_a_low_hard_limit_is_logged() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    let process = Process::run("dev", &data, |command| {
        let command = command.args(["--gateway-port=0", "--api-port=0", "--replicas=1"]);
        in_shell(
            command,
            r#"ulimit -Sn 256 && ulimit -Hn 900 && exec "$0" "$@""#,
        )
    });
    process
        .line_with("the limit of open files is too low")
        .await;
    let limits = fs::read_to_string(format!("/proc/{}/limits", process.pid())).unwrap();
    let line = limits.lines().find(|it| it.contains("open files")).unwrap();
    assert_eq!(line.matches(" 900 ").count(), 2, "{line}");
}
