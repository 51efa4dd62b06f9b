//! Tests the start and the end of `zen-fabric` processes: they stop in order, say what they wait for, and report
//! their readiness correctly.

use std::{
    fs,
    io::{self, PipeReader, PipeWriter, Write as _},
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use rustix::process::Signal;
use serde_json::Value;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
};

use super::{
    dev::{Child, Dev},
    process::{Installation, Process, closed_port, send_signal},
};
use crate::common::{api::Cluster, assert_contains, found, install, until};

async fn connect(dev: &Dev) -> TcpStream {
    let address = dev.ready.gateway.trim_start_matches("http://");
    TcpStream::connect(address).await.unwrap()
}

/// Checks that SIGTERM ends `zen-fabric dev` cleanly: it and its three cores exit with status 0.
async fn stops_in_order(mut dev: Dev) {
    dev.stop().await;
    for n in 0..3 {
        let stopped = format!("a core stopped pod=core-{n} how=exit status: 0");
        assert_contains(&dev.output(), &stopped);
    }
}

#[tokio::test]
async fn slow_drain_leaves_time_to_stop() {
    let flags = [
        "--replicas=3",
        "--drain-timeout=500ms",
        "--body-timeout=100ms",
        "--max-wait=100ms",
    ];
    let (_dir, dev) = Dev::fresh(&flags).await;
    let mut mute = connect(&dev).await;
    // After this preface the client never reads, nor answers what it is asked.
    let preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
    mute.write_all(preface).await.unwrap();
    stops_in_order(dev).await;
}

#[tokio::test]
async fn only_second_ctrl_c_aborts() {
    let flags = [
        "--replicas=3",
        "--body-timeout=10m",
        "--drain-timeout=20m",
        "--grace-period=30m",
    ];
    let (_dir, mut dev) = Dev::fresh(&flags).await;
    let mut open_request = connect(&dev).await;
    let head = "POST /hooks/demo/github HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\n\
        Content-Length: 2\r\nExpect: 100-continue\r\n\r\n";
    open_request.write_all(head.as_bytes()).await.unwrap();
    // The gateway waits for a body that never comes.
    let mut status_line = [0; 12];
    open_request.read_exact(&mut status_line).await.unwrap();
    assert_eq!(&status_line, b"HTTP/1.1 100");
    dev.signal(Signal::TERM);
    dev.until_printed("draining; a second Ctrl-C aborts").await;
    for signal in [Signal::TERM, Signal::TERM, Signal::INT] {
        dev.signal(signal);
        tokio::time::sleep(Duration::from_millis(100)).await;
        assert_eq!(dev.process.child.ended(), None);
    }
    dev.signal(Signal::INT);
    let status = dev.process.ended().await;
    let output = dev.output();
    assert_eq!(status.code(), Some(1), "{status}:\n{output}");
    assert_contains(&output, "aborted by a second SIGINT");
}

#[tokio::test]
async fn idle_connection_and_repeated_sigterm_change_nothing() {
    let (_dir, dev) = Dev::fresh(&["--replicas=3"]).await;
    let _idle = connect(&dev).await;
    let children = dev.children();
    dev.signal(Signal::TERM);
    dev.until_printed("draining").await;
    // A signal to a whole process group comes to the children like this.
    for _ in 0..3 {
        for child in &children {
            // It may have ended.
            let _ = send_signal(child.pid, Signal::TERM);
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    stops_in_order(dev).await;
}

/// Creates a pipe that is full, so that a process that writes to it blocks. Nobody reads from it.
async fn full_pipe() -> (PipeReader, PipeWriter) {
    let (reader, writer) = io::pipe().unwrap();
    let mut filling = writer.try_clone().unwrap();
    let written = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&written);
    // Ends with the reader.
    std::thread::spawn(move || {
        while let Ok(count) = filling.write(&[b'x'; 1_024]) {
            counter.fetch_add(count, Ordering::SeqCst);
        }
    });
    let mut before = 0;
    found("the pipe is full", async || {
        tokio::time::sleep(Duration::from_millis(50)).await;
        let now = written.load(Ordering::SeqCst);
        let full = now > 0 && now == std::mem::replace(&mut before, now);
        full.then_some(())
    })
    .await;
    (reader, writer)
}

#[tokio::test]
async fn unread_output_blocks_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let (unread, full) = full_pipe().await;
    let (pid, fd) = (std::process::id(), std::os::fd::AsRawFd::as_raw_fd(&full));
    let script = format!(r#"exec "$0" "$@" >/proc/{pid}/fd/{fd}"#);
    let mut dev = Dev::start_as(&data, |command| {
        super::process::in_shell(command.arg("--replicas=3"), &script)
    })
    .await;
    // A new child is listed, though the line about it can't be written.
    let first = &dev.children()[0];
    send_signal(first.pid, Signal::KILL).unwrap();
    let is_new = |child: &Child| child.name == first.name && child.pid != first.pid;
    until("it has come back", || dev.children().iter().any(is_new)).await;
    // The new one may be too young to handle SIGTERM: it just ends then.
    dev.stop().await;
    drop(unread);
}

/// Writes a kubeconfig for an API server that accepts connections and never answers; returns the server's socket.
async fn mute_api(kubeconfig: &Path) -> TcpListener {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let server = format!("http://{}", listener.local_addr().unwrap());
    let text = format!(
        "apiVersion: v1\nkind: Config\ncurrent-context: mute\n\
         clusters: [{{ name: mute, cluster: {{ server: \"{server}\" }} }}]\n\
         contexts: [{{ name: mute, context: {{ cluster: mute, user: mute }} }}]\n\
         users: [{{ name: mute, user: {{}} }}]\n"
    );
    fs::write(kubeconfig, text).unwrap();
    listener
}

#[tokio::test]
async fn probes_answer_during_start() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let kubeconfig = dir.path().join("kubeconfig");
    let _api = mute_api(&kubeconfig).await;
    let ready_file = data.with_extension("ready.json");
    fs::write(&ready_file, r#"{"pid":1}"#).unwrap();
    let process = Process::run("dev", &data, |command| {
        command
            .args(["--gateway-port=0", "--kubeconfig"])
            .arg(&kubeconfig)
    });
    let readyz = found("the API is what is waited for", async || {
        if let Some(status) = process.child.ended() {
            panic!("ended with {status}: {}", process.output());
        }
        let answer = process.ask("/readyz").await;
        let waits = "waiting for api: waiting for the API server";
        answer.text().contains(waits).then_some(answer)
    })
    .await;
    assert_eq!(readyz.status, 503);
    let text = readyz.text();
    assert_contains(&text, "waiting for gateway: ");
    assert_contains(&text, "waiting for cores: ");
    assert!(!text.contains("journal"), "it is open: {text}");
    for path in ["/livez", "/metrics", "/openapi.json"] {
        assert_eq!(process.ask(path).await.status, 200, "{path}");
    }
    assert_eq!(process.ask("/tallies").await.status, 503);
    assert!(!ready_file.exists(), "nothing is ready");
}

#[tokio::test(flavor = "multi_thread")]
async fn waits_for_missing_crds() {
    let cluster = Cluster::without_crds().await;
    let installation = Installation::new(&cluster.kubeconfig).await;
    let mut gateway = installation.gateway("", &[]);
    let nobody = closed_port();
    let pod = "--pod-name=core-0 --pod-uid=uid --region=eu --namespace=default";
    let flags = format!("{pod} --peer-port=0 --gateways={nobody}");
    let mut core = installation.start("core", &flags, &[]);
    // Readiness is told after 5 s, which are enough for dozens of attempts.
    for process in [&gateway, &core] {
        process.line_with("not ready yet").await;
    }
    for (process, wants) in [
        (&gateway, "Ingestors"),
        (&core, "Ingestors"),
        (&core, "ShardMaps"),
    ] {
        let line = format!("the definition of {wants} is not installed in this cluster");
        process.line_with(&line).await;
        let output = process.output();
        // Readiness, which is told after 5 s, names the same reason.
        let lines = output.lines().filter(|text| text.contains(&line));
        let watches = lines.filter(|text| !text.contains("not ready yet"));
        assert_eq!(watches.count(), 1, "{line}:\n{output}");
        assert!(output.lines().count() < 20, "{output}");
        let ready = process.ask("/readyz").await.text();
        assert_contains(&ready, "zen-fabric crd | kubectl apply");
    }

    install(&cluster.client, &[]).await;
    gateway.ready::<Value>().await;
    core.ready::<Value>().await;
    let output = core.output();
    assert_contains(&output, "there is no ShardMap, and no core remembers one");
    assert!(!output.contains("the ShardMap is lost"), "{output}");
}

/// Returns the soft and hard limit for core dumps of a process, as the kernel reports them.
#[cfg(target_os = "linux")]
fn core_limit(pid: u32) -> Vec<String> {
    let limits = fs::read_to_string(format!("/proc/{pid}/limits")).unwrap();
    let (_, rest) = limits.split_once("Max core file size").unwrap();
    let fields = rest.split_whitespace();
    fields.take(2).map(str::to_owned).collect()
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn core_dumps_are_off_by_default() {
    let (dir, dev) = Dev::fresh(&[]).await;
    assert_eq!(core_limit(dev.ready.pid), ["0", "0"]);
    drop(dev);
    let dev = Dev::start_with(&dir.path().join("data"), &["--core-dumps=true"]).await;
    assert_eq!(core_limit(dev.ready.pid), core_limit(std::process::id()));
}
