//! Runs the role `core`: one of the replicas that share the work, in a process of its own.

use std::{convert::Infallible, io, os::fd::AsFd as _};

use serde::Serialize;
use tokio::net::unix::pipe;
use tracing::warn;

use super::{
    base::ProcessContext,
    clock,
    error::Error,
    process,
    replica::{self, Replica},
};
use config::Config;
use ops::{
    kube::client,
    printer::Printer,
    shutdown::{Budget, Draining},
};

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Ready<'a> {
    pid: u32,
    admin: &'a str,
    peer: &'a str,
    holder: &'a str,
}

struct Running {
    base: ProcessContext,
    replica: Replica,
    /// Standard input, if the process is to stop at its end.
    stdin: Option<pipe::Receiver>,
}

/// Runs a core until a signal; with `until_input_ends` also until standard input ends, which is when the process
/// that started this one is gone.
///
/// # Errors
/// The core could not be started, an essential part of it has failed, or it was ended before its work was finished.
pub async fn run(config: Config, until_input_ends: bool, printer: Printer) -> Result<(), Error> {
    let sender_connections = 0;
    process::run(
        &config,
        sender_connections,
        start(&config, until_input_ends),
        &printer,
    )
    .await
}

/// Starts the admin port and the replica. With `until_input_ends`, it also watches standard input.
async fn start(config: &Config, until_input_ends: bool) -> Result<Running, Error> {
    let stdin = until_input_ends.then(open_stdin).transpose()?;
    let base = ProcessContext::start(config, replica::READINESS_CHECKS).await?;
    clock::monitor_skew(config, &base).await?;
    let token = base.write_token(config)?;
    let (client, _) = client::for_settings(&config.api)?;
    let replica = Replica::start_standalone(config, &base, client).await?;
    base.routes.attach(replica.routes(token));
    Ok(Running {
        base,
        replica,
        stdin,
    })
}

/// Opens standard input, which must be a pipe: the process that started this one holds its other end.
fn open_stdin() -> io::Result<pipe::Receiver> {
    let input = io::stdin().as_fd().try_clone_to_owned()?;
    pipe::Receiver::from_owned_fd(input)
}

/// Waits until the other end of standard input is closed; for ever if `stdin` is `None`.
async fn stdin_closed(stdin: Option<&pipe::Receiver>) {
    let Some(stdin) = stdin else {
        return std::future::pending().await;
    };
    let mut buffer = [0; 64];
    loop {
        if stdin.readable().await.is_err() {
            return;
        }
        match stdin.try_read(&mut buffer) {
            Ok(0) => return,
            Err(error) if error.kind() != io::ErrorKind::WouldBlock => return,
            Ok(_) | Err(_) => {}
        }
    }
}

impl process::Running for Running {
    async fn wait_for_failure(&self) -> Error {
        tokio::select! {
            biased;
            task = self.base.tasks.wait_for_panic() => Error::Panicked(task),
            error = self.replica.wait_for_failure() => error,
            () = stdin_closed(self.stdin.as_ref()) => Error::Orphaned,
        }
    }

    /// Waits until the core is ready, prints its addresses, and writes the ready file. Returns only on an error.
    async fn announce_ready(
        &self,
        config: &Config,
        printer: &Printer,
    ) -> Result<Infallible, Error> {
        self.base.wait_until_ready().await;
        let holder = self.replica.holder();
        let ready = Ready {
            pid: std::process::id(),
            admin: &self.base.admin_url(),
            peer: self.replica.peer_address(),
            holder: &holder,
        };
        let text = format!(
            "{holder} works; peers {}, admin {}\n",
            ready.peer, ready.admin
        );
        printer.tell(text).await?;
        process::write_ready_file(config, &ready)?;
        std::future::pending().await
    }

    /// Stops the core. Each of its buckets stays with it until another core takes the bucket over. If none does, the
    /// core finishes only the events that it is already processing.
    async fn stop(self, draining: Draining, _: &Config, budget: &Budget) -> Result<(), Error> {
        let shutdown = async {
            // An eighth of the time is kept for closing the admin port and flushing traces.
            self.replica.stop(budget.left() * 7 / 8).await;
            if self.base.tasks.stop(budget.half()).await.is_err() {
                warn!("the admin port did not close in time");
            }
        };
        draining.drain(budget.left(), shutdown).await?;
        Ok(())
    }
}
