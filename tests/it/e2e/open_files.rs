//! Starts a process with a low limit of open files, as containerd 2 does.

use std::{fs, process::Command};

use super::process::Process;

#[tokio::test]
async fn soft_limit_is_raised_and_a_low_hard_limit_is_logged() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    let process = Process::run("dev", &data, |command| {
        let mut shell = Command::new("sh");
        shell
            .args([
                "-c",
                r#"ulimit -Sn 256 && ulimit -Hn 900 && exec "$@" >"$0" 2>&1"#,
            ])
            .arg(data.with_extension("out"))
            .arg(command.get_program())
            .args(command.get_args())
            .args(["--gateway-port=0", "--api-port=0", "--replicas=1"])
            .envs(
                command
                    .get_envs()
                    .map(|(name, value)| (name, value.unwrap())),
            );
        *command = shell;
        command
    });
    process
        .line_with("the limit of open files is too low")
        .await;
    let limits = fs::read_to_string(format!("/proc/{}/limits", process.child.id())).unwrap();
    let line = limits.lines().find(|it| it.contains("open files")).unwrap();
    assert_eq!(line.matches(" 900 ").count(), 2, "{line}");
}
