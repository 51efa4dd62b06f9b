//! `zen-fabric drain` and `undrain`: make one core give its work away and stay in the fleet, or take work again.

use std::time::Duration;

use super::replicas::{self, Replica};
use admin::fleet::Status;
use command::{Environment, Exit, Failure, Streams, output::Format};

/// Interval at which `drain` asks the core how many buckets it still owns.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The arguments of `zen-fabric drain` and `zen-fabric undrain`.
#[derive(clap::Args, Debug)]
pub struct Args {
    /// Name of the core's Pod
    pod: String,
    #[command(flatten)]
    replica_flags: replicas::ReplicaFlags,
    /// How long `drain` waits until the core has handed off all its buckets
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = replicas::duration)]
    timeout: Duration,
    /// Print text, or the fleet's status as JSON
    #[arg(short, long, value_enum, default_value_t = Format::Text)]
    output: Format,
}

/// Request of an operator to a replica: to drain, or to take that back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Give all buckets to other cores, and take no new ones.
    Drain,
    /// Take buckets again.
    Undrain,
}

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error(
        "{pod} still owns {owned} buckets after {timeout:?}, because no other core can take them (see zen-fabric status). It keeps processing them until one can"
    )]
    StillOwns {
        pod: String,
        owned: usize,
        timeout: Duration,
    },
    #[error("no core {pod} answers; those that do: {}", .others.join(", "))]
    Unknown { pod: String, others: Vec<String> },
}

pub async fn run(
    args: &Args,
    action: Action,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let pod = &args.pod;
    let replicas = args.replica_flags.replicas(environment)?;
    let (replica, status) = find_replica(&replicas, pod).await?;
    let message = match action {
        Action::Drain => {
            replica.post("/fleet/drain").await?;
            wait_until_drained(replica, pod, args.timeout).await?;
            let buckets = owned_buckets(&status, pod);
            format!(
                "{pod} has moved its {buckets} buckets to other cores, and gets no work until `zen-fabric undrain {pod}`"
            )
        }
        Action::Undrain => {
            replica.post("/fleet/undrain").await?;
            format!("{pod} may get work again")
        }
    };
    match args.output {
        Format::Json => streams.print_json(&replica.status().await?)?,
        Format::Text => writeln!(streams.out, "{message}")?,
    }
    Ok(Exit::Success)
}

/// Returns the core that runs in this Pod, and its status. Fails if it doesn't answer.
async fn find_replica<'r>(
    replicas: &'r [Replica],
    pod: &str,
) -> Result<(&'r Replica, Status), Failure> {
    let mut others = Vec::new();
    for (replica, status) in replicas::core_statuses(replicas).await? {
        if status.pod == pod {
            return Ok((replica, status));
        }
        others.push(status.pod);
    }
    let pod = pod.to_owned();
    Err(Error::Unknown { pod, others }.into())
}

async fn wait_until_drained(
    replica: &Replica,
    pod: &str,
    timeout: Duration,
) -> Result<(), Failure> {
    let mut owned = 0;
    let polling = async {
        loop {
            owned = owned_buckets(&replica.status().await?, pod);
            if owned == 0 {
                return Ok(());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    let outcome = tokio::time::timeout(timeout, polling).await;
    outcome.map_err(|_elapsed| Error::StillOwns {
        pod: pod.to_owned(),
        owned,
        timeout,
    })?
}

/// Returns the number of buckets that the Pod owns, also under earlier identities from before a restart.
fn owned_buckets(status: &Status, pod: &str) -> usize {
    let members = status.members.iter().filter(|member| member.pod == pod);
    members.map(|member| member.buckets).sum()
}
