//! `zen-fabric ring`: shows which core owns which bucket and why, and what would move if the fleet changed.
//!
//! It only reads the `ShardMap`, the gateways' views of their ring, and in a cluster Leases and Ingestors. It predicts
//! with the leader's code.

mod gateways;
mod print;
mod shard;

use std::{collections::BTreeMap, path::PathBuf};

use clap::{Arg, Id, builder::Resettable};
use command::{Environment, Exit, Failure, Streams, connection::ClusterFlags, output::Format};
use coordination::{
    assign::assign,
    explain::explain,
    names::PodName,
    preview::{self, FleetChange},
};

use crate::{
    fleet::{self, FleetClient},
    gateway_views::AdminPorts,
};

/// The arguments of `zen-fabric ring`.
#[derive(clap::Args, Debug)]
pub struct Args {
    #[command(flatten)]
    cluster: ClusterFlags,
    /// Namespace of the fleet's `ShardMap` and Leases [default: zen-system] [env: `ZEN_FABRIC_NAMESPACE`]
    #[arg(short, long, global = true, value_name = "NAMESPACE")]
    namespace: Option<String>,
    /// Name of the fleet and of its `ShardMap`, and prefix of its Leases [default: zen-fabric] [env:
    /// `ZEN_FABRIC_FLEET`]
    #[arg(long, global = true, value_name = "NAME")]
    fleet: Option<String>,
    /// Read the `ShardMap` from this file instead of a cluster, as `kubectl get shardmap -o yaml` writes it; the
    /// file lacks the cores' versions and the Ingestor counts
    #[arg(
        short,
        long,
        global = true,
        value_name = "FILE",
        conflicts_with_all = ["kubeconfig", "context"]
    )]
    file: Option<PathBuf>,
    /// Print text or JSON
    #[arg(short, long, global = true, value_enum, default_value_t = Format::Text)]
    output: Format,
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand, Debug)]
enum Command {
    /// Show the cores, the buckets that each owns, and the buckets that move
    Show,
    /// Show which gateways own deliveries; exits with 1 if they see different members
    Gateways(AdminPorts),
    /// Say why a core processes the events of an Ingestor, and which gateways of the ring store them
    #[command(
        mut_arg("data_dir", allow_cluster_flags),
        mut_arg("admin_url", |it| allow_cluster_flags(it).conflicts_with("data_dir"))
    )]
    Explain {
        /// NAMESPACE/NAME of an Ingestor, its UID, or the number of a bucket
        key: String,
        #[command(flatten)]
        ports: AdminPorts,
    },
    /// Say which buckets would move if the fleet changed, and change nothing
    #[command(group = clap::ArgGroup::new("change").required(true))]
    Preview {
        /// Say what would move if this core were gone
        #[arg(long, value_name = "POD", group = "change")]
        without: Option<String>,
        /// Say what would move with this many more cores
        #[arg(long, value_name = "NUMBER", group = "change", value_parser = clap::value_parser!(u16).range(1..=100))]
        add: Option<u16>,
        /// Say what would move if all cores of this zone were gone
        #[arg(long, value_name = "ZONE", group = "change")]
        zone_down: Option<String>,
    },
    /// Compare two assignments of buckets to cores: the `ShardMap` of a file with the current one, or those of two
    /// files. Without a file, compare the current assignment with the one that the leader would make
    Diff {
        /// A `ShardMap` as `kubectl get shardmap -o yaml` wrote it
        old: Option<PathBuf>,
        /// Another `ShardMap`, instead of the current one
        new: Option<PathBuf>,
    },
}

/// Clears the conflicts of a flag of [`AdminPorts`], since `explain` still reads the `ShardMap` from a cluster.
fn allow_cluster_flags(flag: Arg) -> Arg {
    flag.conflicts_with(Resettable::<Id>::Reset)
}

impl Args {
    fn connect(&self, environment: &Environment) -> Result<FleetClient, Failure> {
        let (namespace, name) = (self.namespace.as_deref(), self.fleet.as_deref());
        Ok(FleetClient::connect(
            &self.cluster,
            namespace,
            name,
            environment,
        )?)
    }

    /// Reads the `ShardMap` of `--file`, or else that of the cluster, whose client is then returned too.
    async fn read_fleet(
        &self,
        environment: &Environment,
        streams: &mut Streams<'_>,
    ) -> Result<(fleet::Fleet, Option<FleetClient>), Failure> {
        if let Some(path) = &self.file {
            return Ok((fleet::read_file(path, streams)?, None));
        }
        let cluster = self.connect(environment)?;
        Ok((cluster.read(streams).await?, Some(cluster)))
    }
}

/// Runs a subcommand of `zen-fabric ring`. Nothing is changed.
pub async fn run(
    args: &Args,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    // Between two files there is nothing to ask of a cluster.
    if let Command::Diff {
        old: Some(old),
        new: Some(new),
    } = &args.command
    {
        let before = fleet::read_file(old, streams)?.current_owners();
        let after = fleet::read_file(new, streams)?;
        let diff = preview::diff(&before, &after.current_owners(), &BTreeMap::new());
        print::diff(&after, &diff, args.output, streams)?;
        return Ok(Exit::Success);
    }
    match &args.command {
        Command::Gateways(ports) => return gateways::run(args, ports, environment, streams).await,
        Command::Show => {
            let (fleet, _) = args.read_fleet(environment, streams).await?;
            print::ownership(&fleet, args.output, streams)?;
        }
        Command::Explain { key, ports } => {
            let (fleet, cluster) = args.read_fleet(environment, streams).await?;
            let lookup = fleet::find_bucket(key, cluster.as_ref()).await?;
            let input = fleet.assignment_input();
            let placement = assign(&input).remove(&lookup.bucket);
            let standby = placement.and_then(|placement| placement.standby);
            let mut explained = explain(&fleet.next_map(), &input, lookup.bucket, standby);
            if fleet.loads.is_none() {
                explained = explained.without_loads();
            }
            let shard = match &lookup.uid {
                Some(uid) => shard::ask(uid, ports, cluster.as_ref(), environment, streams).await?,
                None => None,
            };
            print::explanation(&lookup, &explained, shard.as_ref(), args.output, streams)?;
        }
        Command::Preview {
            without,
            add,
            zone_down,
        } => {
            let (fleet, _) = args.read_fleet(environment, streams).await?;
            // `clap` has made sure that one of the three is set.
            let change = match (without.as_deref(), zone_down.as_deref()) {
                (Some(pod), _) => FleetChange::Without(PodName(pod.into())),
                (None, Some(zone)) => FleetChange::ZoneDown(zone.into()),
                (None, None) => FleetChange::Add(add.unwrap_or(1)),
            };
            let diff = preview::preview(&fleet.assignment_input(), &change)?;
            print::diff(&fleet, &diff, args.output, streams)?;
        }
        Command::Diff { old, .. } => {
            let (fleet, _) = args.read_fleet(environment, streams).await?;
            let current = fleet.current_owners();
            let (before, after) = match old {
                Some(old) => (fleet::read_file(old, streams)?.current_owners(), current),
                None => (current, preview::owners(&assign(&fleet.assignment_input()))),
            };
            let diff = preview::diff(&before, &after, &fleet.loads.clone().unwrap_or_default());
            print::diff(&fleet, &diff, args.output, streams)?;
        }
    }
    Ok(Exit::Success)
}
