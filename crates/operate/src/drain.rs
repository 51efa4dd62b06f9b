//! `zen-fabric drain` and `undrain`: make one core give its work away and stay in the fleet, or take work again.

use std::{path::PathBuf, time::Duration};

use super::replicas::{self, Replica};
use command::{Environment, Exit, Failure, Streams, output::Format};
use ops::admin::fleet::Status;

/// Interval at which `drain` asks the core how many buckets it still owns.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The arguments of `zen-fabric drain` and `zen-fabric undrain`.
#[derive(clap::Args, Debug)]
pub struct Args {
    /// Name of the core's Pod
    pod: String,
    #[command(flatten)]
    replica_flags: replicas::ReplicaFlags,
    /// How long `drain` waits until the core has given all its buckets away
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

#[doc(hidden)]
pub use Action as What;

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error(
        "{pod} still owns {left} buckets after {waited:?}, because no other core can take them (see zen-fabric status). It keeps processing them until one can"
    )]
    Left {
        pod: String,
        left: usize,
        waited: Duration,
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
    let dirs: Vec<PathBuf> = args.replica_flags.dirs(environment)?;
    let (replica, status) = find_replica(args, &dirs).await?;
    let path = match action {
        Action::Drain => "/fleet/drain",
        Action::Undrain => "/fleet/undrain",
    };
    let buckets_before = owned_buckets(&status, &args.pod);
    replica.post(path).await?;
    if action == Action::Drain {
        wait_until_drained(args, &replica).await?;
    }
    if args.output == Format::Json {
        let status = replica.status().await?;
        streams.print_json(&status)?;
        return Ok(Exit::Success);
    }
    if action == Action::Undrain {
        writeln!(streams.out, "{} may get work again", args.pod)?;
        return Ok(Exit::Success);
    }
    writeln!(
        streams.out,
        "{} has moved its {buckets_before} buckets to other cores, and gets no work until `zen-fabric undrain {}`",
        args.pod, args.pod
    )?;
    Ok(Exit::Success)
}

/// Returns the core that runs in the Pod `args.pod`, if it answers.
async fn find_replica(args: &Args, dirs: &[PathBuf]) -> Result<(Replica, Status), Failure> {
    let mut others = Vec::new();
    for answer in replicas::core_statuses(&args.replica_flags, dirs).await? {
        if answer.1.pod == args.pod {
            return Ok(answer);
        }
        others.push(answer.1.pod);
    }
    let pod = args.pod.clone();
    Err(Error::Unknown { pod, others }.into())
}

async fn wait_until_drained(args: &Args, replica: &Replica) -> Result<(), Failure> {
    let mut left = 0;
    let waiting = async {
        loop {
            left = owned_buckets(&replica.status().await?, &args.pod);
            if left == 0 {
                return Ok(());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    match tokio::time::timeout(args.timeout, waiting).await {
        Ok(outcome) => outcome,
        Err(_elapsed) => Err(Error::Left {
            pod: args.pod.clone(),
            left,
            waited: args.timeout,
        }
        .into()),
    }
}

/// Returns the number of buckets that the Pod owns, also under earlier identities from before a restart.
fn owned_buckets(status: &Status, pod: &str) -> usize {
    let members = status.members.iter();
    members
        .filter(|member| member.pod == pod)
        .map(|member| member.buckets)
        .sum()
}
