//! `zen-fabric region`: shows which regions accept events, and empties a region before maintenance.
//!
//! A region is drained while a `ConfigMap` beside its fleet says so. Its gateways read that and tell the others.

mod drain;
mod gateways;

use serde_json::json;

use super::fleet::FleetClient;
use command::{Environment, Exit, Failure, Streams, cluster, connection::ClusterFlags};
use ops::kube::failure::Failure as ApiFailure;

/// The arguments of `zen-fabric region`.
#[derive(clap::Args, Debug)]
pub struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand, Debug)]
enum Command {
    /// Show which regions accept events, as seen by this region's gateways
    Status(gateways::Args),
    /// Let other regions take the events of this one, and wait until none is left here
    Drain(drain::Args),
    /// End the drain, so that this region accepts events again
    Undrain(FleetFlags),
}

/// Flags that say which region's fleet is meant.
#[derive(clap::Args, Debug)]
struct FleetFlags {
    #[command(flatten)]
    cluster: ClusterFlags,
    /// Namespace of the fleet's `ShardMap` and Leases [default: zen-system] [env: `ZEN_FABRIC_NAMESPACE`]
    #[arg(short, long, value_name = "NAMESPACE")]
    namespace: Option<String>,
    /// Name of the fleet and of its `ShardMap` [default: zen-fabric] [env: `ZEN_FABRIC_FLEET`]
    #[arg(long, value_name = "NAME")]
    fleet: Option<String>,
}

impl FleetFlags {
    fn connect(&self, environment: &Environment) -> Result<FleetClient, Failure> {
        let (namespace, name) = (self.namespace.as_deref(), self.fleet.as_deref());
        Ok(FleetClient::connect(
            &self.cluster,
            namespace,
            name,
            environment,
        )?)
    }
}

/// The `ConfigMap` beside a fleet that makes its gateways hand events over to other regions while it exists.
#[expect(
    missing_debug_implementations,
    reason = "a client of Kubernetes has none"
)]
pub struct DrainMarker<'a> {
    pub fleet: &'a FleetClient,
}

impl DrainMarker<'_> {
    fn name(&self) -> String {
        region::drain_config_map_name(&self.fleet.names.release)
    }

    fn collection_path(&self) -> String {
        format!("/api/v1/namespaces/{}/configmaps", self.fleet.namespace())
    }

    fn object_name(&self) -> String {
        format!("configmap {}/{}", self.fleet.namespace(), self.name())
    }

    /// Drains the region. Returns false if it was already drained.
    pub async fn create(&self) -> Result<bool, ApiFailure> {
        let body = json!({
            "apiVersion": "v1", "kind": "ConfigMap",
            "metadata": { "name": self.name() },
            "data": {
                "about": "While this object is here, the region is drained: its gateways hand events over to other regions. `zen-fabric region undrain` removes it.",
            },
        });
        let uri = self.collection_path();
        match cluster::create(&self.fleet.client, self.object_name(), uri, &body).await {
            Ok(_) => Ok(true),
            Err(failure) if failure.cause.code() == Some(409) => Ok(false),
            Err(failure) => Err(failure),
        }
    }

    pub async fn exists(&self) -> Result<bool, ApiFailure> {
        let uri = format!("{}/{}", self.collection_path(), self.name());
        let marker = cluster::get_optional(&self.fleet.client, self.object_name(), uri).await?;
        Ok(marker.is_some())
    }

    /// Ends the drain of the region, and returns a sentence about what that has changed.
    async fn undrain(&self) -> Result<String, ApiFailure> {
        if matches!(self.exists().await, Ok(false)) {
            return Ok(format!(
                "the region isn't drained: there is no {}. --namespace and --fleet name another fleet",
                self.object_name()
            ));
        }
        self.remove().await?;
        Ok("the region accepts events again".to_owned())
    }

    /// Deletes the `ConfigMap` that drains the region, if it is there.
    pub async fn remove(&self) -> Result<(), ApiFailure> {
        let uri = format!("{}/{}", self.collection_path(), self.name());
        cluster::delete(&self.fleet.client, self.object_name(), uri).await
    }
}

pub async fn run(
    args: &Args,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    match &args.command {
        Command::Status(args) => gateways::status(args, environment, streams).await,
        Command::Drain(args) => drain::run(args, environment, streams).await,
        Command::Undrain(flags) => {
            let fleet = &flags.connect(environment)?;
            writeln!(streams.out, "{}", DrainMarker { fleet }.undrain().await?)?;
            Ok(Exit::Success)
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use super::*;

    #[tokio::test]
    async fn undrain_reports_missing_marker() {
        let message = async |code_of_get: u16| {
            let fleet = &FleetClient::simulated(move |method, _| {
                let code = if method == "GET" { code_of_get } else { 200 };
                ready(Ok((code, "{}".to_owned())))
            });
            DrainMarker { fleet }.undrain().await.unwrap()
        };
        assert_eq!(message(200).await, "the region accepts events again");
        // A user who may remove it need not be allowed to read it.
        assert_eq!(message(403).await, "the region accepts events again");
        let text = message(404).await;
        assert!(text.contains("configmap zen/f-region-drained"), "{text}");
    }
}
