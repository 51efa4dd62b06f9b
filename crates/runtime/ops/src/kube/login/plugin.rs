//! Runs a kubeconfig's credential plugin (`exec`). Errors show neither its arguments nor its standard output, which
//! may have secrets. The user sees its standard error.

use std::{
    io::{self, IsTerminal as _, Read as _},
    process::{Command, ExitStatus, Stdio},
};

use jiff::Timestamp;
use kube::config::{ExecConfig, ExecInteractiveMode};
use serde::Deserialize;
use serde_json::json;

use super::{
    credentials::{Credentials, bearer},
    values,
};
use base::Millis;
use pki::Identity;

/// Bytes of a plugin's output that are read. An API server takes no larger header.
const MAX_OUTPUT_BYTES: u64 = 1 << 20;

#[derive(Deserialize)]
struct ExecCredential {
    status: Status,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Status {
    token: Option<String>,
    client_certificate_data: Option<String>,
    client_key_data: Option<String>,
    expiration_timestamp: Option<Timestamp>,
}

pub(super) fn run(config: &ExecConfig) -> Result<Credentials, String> {
    let program = values::text(config.command.as_deref());
    let program = program.ok_or("the user's exec names no credential plugin: add its command")?;
    let failed = |why: &str| format!("the credential plugin {program} {why}");
    let mode = &config.interactive_mode;
    let is_interactive = *mode != Some(ExecInteractiveMode::Never) && io::stdin().is_terminal();
    if *mode == Some(ExecInteractiveMode::Always) && !is_interactive {
        let why = "has interactiveMode: Always, so standard input must be a terminal";
        return Err(failed(why));
    }
    match output(command(program, config, is_interactive)) {
        Ok((status, output)) if status.success() => {
            parse(&output).map_err(|why| failed(&format!("gave no usable credentials: {why}")))
        }
        Ok((status, _)) => Err(failed(&format!(
            "failed ({status}): log in again, and check with `kubectl auth whoami`"
        ))),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            let hint = values::text(config.install_hint.as_deref());
            let hint = hint.unwrap_or("Install it, or add its directory to PATH");
            Err(failed(&format!("was not found. {hint}")))
        }
        Err(error) => Err(failed(&format!("can't be run: {error}"))),
    }
}

fn command(program: &str, config: &ExecConfig, is_interactive: bool) -> Command {
    let spec = match &config.cluster {
        Some(cluster) => json!({ "interactive": is_interactive, "cluster": cluster }),
        None => json!({ "interactive": is_interactive }),
    };
    let info = json!({ "apiVersion": config.api_version, "kind": "ExecCredential", "spec": spec });
    let variables = config.env.iter().flatten();
    let mut command = Command::new(program);
    command
        .args(config.args.iter().flatten())
        .envs(variables.filter_map(|it| it.get("name").zip(it.get("value"))))
        .env("KUBERNETES_EXEC_INFO", info.to_string());
    if !is_interactive {
        // Piped input is meant for our own command.
        command.stdin(Stdio::null());
    }
    command
}

fn output(mut command: Command) -> io::Result<(ExitStatus, Vec<u8>)> {
    let mut child = command.stdout(Stdio::piped()).spawn()?;
    let mut output = Vec::new();
    let pipe = child.stdout.take();
    let read = pipe.map(|pipe| pipe.take(MAX_OUTPUT_BYTES).read_to_end(&mut output));
    let status = child.wait()?;
    read.transpose()?;
    Ok((status, output))
}

fn parse(output: &[u8]) -> Result<Credentials, String> {
    let parsed = serde_json::from_slice(output).or_else(|_| serde_saphyr::from_slice(output));
    let ExecCredential { status } = parsed.map_err(|_quotes_output| {
        "its standard output must be an ExecCredential with a status, and nothing else"
    })?;
    let token = values::text(status.token.as_deref());
    let chain = values::text(status.client_certificate_data.as_deref());
    let pair = chain.zip(status.client_key_data.as_deref());
    if token.is_none() && pair.is_none() {
        return Err("its status has neither a token nor a certificate with its key".to_owned());
    }
    let identity = pair.map(|(chain, key)| Identity::from_pem(chain.as_bytes(), key.as_bytes()));
    let expires_at = status.expiration_timestamp.map(Timestamp::as_millisecond);
    Ok(Credentials {
        bearer: token.map(bearer).transpose()?,
        identity: identity.transpose().map_err(|why| why.to_string())?,
        // Go writes a time that isn't set as the year 1.
        expires_at: expires_at.filter(|millis| *millis >= 0).map(Millis),
    })
}
