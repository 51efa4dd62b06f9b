//! Reaches the admin port of a gateway's Pod through `kubectl exec`, so that its token stays in the Pod.
//!
//! `zen-fabric relay` runs there. It reads a line `METHOD PATH JSON`, answers with a line `STATUS JSON`, and ends with
//! its input. So the work stops when the local command does, although Ctrl-C doesn't reach a Pod.

use std::{
    io::{BufRead as _, BufReader},
    path::Path,
    process::Stdio,
    sync::OnceLock,
};

use bytes::Bytes;
use http::{Method, StatusCode};
use tokio::{
    io::{self, AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _},
    process::{Child, ChildStdin, ChildStdout, Command},
    sync::Mutex,
    time::timeout,
};

use crate::{
    http::{ANSWER_LIMIT, TIMEOUT, excerpt},
    process::Client,
};
use command::{Environment, Exit, Failure, Streams};
use ops::kube::kubeconfig::Selection;

/// Data directory of the chart's gateways.
const POD_DATA_DIR: &str = "/var/lib/zen-fabric";

/// Runs `zen-fabric relay`, the end in the Pod.
pub async fn run(environment: &Environment, streams: &mut Streams<'_>) -> Result<Exit, Failure> {
    let data_dir = command::variable(environment, "ZEN_FABRIC_DATA_DIR");
    let client = Client::new(Path::new(data_dir.unwrap_or(POD_DATA_DIR)), None)?;
    for line in BufReader::new(&mut *streams.input).lines() {
        let line = line?;
        let mut parts = line.splitn(3, ' ');
        let [method, path, json] = [(); 3].map(|()| parts.next().unwrap_or_default());
        // Any other beginning would change the host to which the token goes.
        if !path.starts_with('/') {
            return Err(Failure::usage("a line must be METHOD /PATH JSON"));
        }
        let (status, body) = client
            .exchange(method.parse()?, path, json.to_owned())
            .await?;
        let body = String::from_utf8_lossy(&body).replace('\n', " ");
        writeln!(streams.out, "{} {body}", status.as_u16())?;
        streams.out.flush()?;
    }
    Ok(Exit::Success)
}

/// The local end: one `kubectl exec` for all requests to a Pod.
#[derive(Debug)]
pub struct PodRelay {
    pub pod: String,
    kubectl: Mutex<(Child, ChildStdin, io::BufReader<ChildStdout>)>,
    /// Why a request has failed. No other follows it, since a late answer would be taken for that one's.
    failure: OnceLock<String>,
}

impl PodRelay {
    pub fn start(
        pod: String,
        namespace: &str,
        cluster: Option<&Selection>,
        environment: &Environment,
    ) -> io::Result<Self> {
        let mut command = Command::new("kubectl");
        command.args(["exec", &pod, "-i", "-n", namespace, "-c", "gateway"]);
        command.envs(environment.iter().cloned());
        if let Some(cluster) = cluster {
            match cluster.files.as_slice() {
                [only] => command.arg("--kubeconfig").arg(only),
                _ => command.env("KUBECONFIG", cluster.names()),
            };
            command.args(cluster.context.iter().flat_map(|name| ["--context", name]));
        }
        let mut child = command
            .args(["--", "zen-fabric", "relay"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn()?;
        let pipes = child.stdin.take().zip(child.stdout.take());
        let (input, output) = pipes.ok_or(io::ErrorKind::BrokenPipe)?;
        let kubectl = Mutex::new((child, input, io::BufReader::new(output)));
        Ok(Self {
            pod,
            kubectl,
            failure: OnceLock::new(),
        })
    }

    /// Returns the status and the body of the answer to a request, or what kubectl says instead.
    pub async fn exchange(
        &self,
        method: &Method,
        path: &str,
        json: &str,
    ) -> Result<(StatusCode, Bytes), String> {
        let (child, input, output) = &mut *self.kubectl.lock().await;
        if let Some(why) = self.failure.get() {
            return Err(why.clone());
        }
        let exchanging = async {
            let mut line = Vec::new();
            let request = format!("{method} {path} {json}\n");
            if input.write_all(request.as_bytes()).await.is_ok() {
                let mut output = output.take(ANSWER_LIMIT as u64);
                output.read_until(b'\n', &mut line).await.ok();
            }
            let status = line.get(..3).and_then(|it| StatusCode::from_bytes(it).ok());
            if let Some(status) = status.filter(|_| line.ends_with(b"\n")) {
                return Ok((status, Bytes::from(line).slice(3..)));
            }
            if let Some(errors) = child.stderr.take().filter(|_| line.is_empty()) {
                errors.take(4_096).read_to_end(&mut line).await.ok();
            }
            Err(excerpt(&line).replace('\n', " "))
        };
        let answer = timeout(TIMEOUT, exchanging).await;
        let answer = answer.unwrap_or_else(|_| Err(format!("no answer within {TIMEOUT:?}")));
        answer.map_err(|why| self.failure.get_or_init(|| why).clone())
    }
}
