//! `zen-fabric region`: shows which regions accept events, and empties a region before maintenance.
//!
//! A region is drained while a `ConfigMap` beside its fleet says so: its gateways look there, and tell the
//! others.

mod drain;
mod gateways;

use std::path::PathBuf;

use kube::Client;
use serde_json::json;

use super::fleet::FleetClient;
use command::{Environment, Exit, Failure, Streams, cluster};
use ops::kube::failure::Failure as Refused;
use region::mark;

/// The arguments of `zen-fabric region`.
#[derive(clap::Args, Debug)]
pub struct Args {
    #[command(subcommand)]
    what: What,
}

#[derive(clap::Subcommand, Debug)]
enum What {
    /// Show which regions accept events, as the gateways of this region know
    Status(gateways::Args),
    /// Let other regions take the events of this one, and wait until none is left here
    Drain(drain::Args),
    /// End the drain, so that this region accepts events again
    Undrain(FleetFlags),
}

/// Flags that say which region's fleet is meant.
#[derive(clap::Args, Debug)]
struct FleetFlags {
    /// Kubeconfig of the region's cluster [env: `ZEN_FABRIC_KUBECONFIG`, KUBECONFIG] [default: the cluster that
    /// this Pod runs in, or ~/.kube/config]
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// Namespace of the fleet's `ShardMap` and Leases [default: zen-system] [env: `ZEN_FABRIC_NAMESPACE`]
    #[arg(long, value_name = "NAMESPACE")]
    namespace: Option<String>,
    /// Name of the fleet and of its `ShardMap` [default: zen-fabric] [env: `ZEN_FABRIC_FLEET`]
    #[arg(long, value_name = "NAME")]
    fleet: Option<String>,
}

impl FleetFlags {
    async fn connect(&self, environment: &Environment) -> Result<FleetClient, Failure> {
        let (namespace, name) = (self.namespace.as_deref(), self.fleet.as_deref());
        Ok(FleetClient::connect(self.kubeconfig.as_deref(), namespace, name, environment).await?)
    }
}

/// The `ConfigMap` that drains a region for as long as it exists.
pub(super) struct Mark {
    client: Client,
    namespace: String,
    name: String,
}

impl Mark {
    pub(super) fn for_fleet(FleetClient { client, place }: &FleetClient) -> Self {
        Self::new(client.clone(), &place.namespace, &place.release)
    }

    /// Creates the handle for the `ConfigMap` that drains a region: while it exists, the region's gateways hand
    /// events over to other regions. `namespace` and `fleet` are the namespace and the name of the region's fleet.
    pub(super) fn new(client: Client, namespace: &str, fleet: &str) -> Self {
        Self {
            client,
            namespace: namespace.to_owned(),
            name: mark(fleet),
        }
    }

    fn all(&self) -> String {
        format!("/api/v1/namespaces/{}/configmaps", self.namespace)
    }

    fn object(&self) -> String {
        format!("configmap {}/{}", self.namespace, self.name)
    }

    /// Drains the region: creates the `ConfigMap` that makes its gateways forward events to other regions.
    /// Returns false if the region was already drained.
    pub(super) async fn put(&self) -> Result<bool, Refused> {
        let body = json!({
            "apiVersion": "v1", "kind": "ConfigMap",
            "metadata": { "name": self.name },
            "data": {
                "about": "While this object is here, the region is drained: its gateways forward events to other regions. `zen-fabric region undrain` removes it.",
            },
        });
        match cluster::create(&self.client, self.object(), self.all(), &body).await {
            Ok(_) => Ok(true),
            Err(failure) if failure.cause.code() == Some(409) => Ok(false),
            Err(failure) => Err(failure),
        }
    }

    /// Returns whether the `ConfigMap` exists that makes the region's gateways forward events to other regions.
    /// Older events may still wait in the region.
    pub(super) async fn stands(&self) -> Result<bool, Refused> {
        let uri = format!("{}/{}", self.all(), self.name);
        let found = cluster::find(&self.client, self.object(), uri).await?;
        Ok(found.is_some())
    }

    /// Ends the drain of the region, and returns a sentence about what that has changed.
    async fn end(&self) -> Result<String, Refused> {
        if matches!(self.stands().await, Ok(false)) {
            return Ok(format!(
                "the region isn't drained: there is no {}. --namespace and --fleet name another fleet",
                self.object()
            ));
        }
        self.remove().await?;
        Ok("the region accepts events again".to_owned())
    }

    /// Deletes the `ConfigMap` that drains the region, if it is there.
    pub(super) async fn remove(&self) -> Result<(), Refused> {
        let uri = format!("{}/{}", self.all(), self.name);
        cluster::delete(&self.client, self.object(), uri).await
    }
}

pub async fn run(
    args: &Args,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    match &args.what {
        What::Status(args) => gateways::status(args, environment, streams).await,
        What::Drain(args) => drain::run(args, environment, streams).await,
        What::Undrain(place) => {
            let mark = Mark::for_fleet(&place.connect(environment).await?);
            let told = mark.end().await?;
            writeln!(streams.out, "{told}")?;
            Ok(Exit::Success)
        }
    }
}

#[cfg(test)]
mod tests {
    use http::{Method, Request, Response};
    use kube::client::Body;

    use super::*;

    #[tokio::test]
    async fn undrain_says_where_nothing_was_drained() {
        let told = async |found: u16| {
            let service = tower::service_fn(move |request: Request<Body>| {
                let is_read = request.method() == Method::GET;
                let response = Response::builder().status(if is_read { found } else { 200 });
                let response = response.body(Body::from(b"{}".to_vec()));
                std::future::ready(Ok::<_, std::io::Error>(response.unwrap()))
            });
            let mark = Mark::new(Client::new(service, "default"), "zen", "other");
            mark.end().await.unwrap()
        };
        assert_eq!(told(200).await, "the region accepts events again");
        // A user who may remove it need not be allowed to read it.
        assert_eq!(told(403).await, "the region accepts events again");
        let nothing = told(404).await;
        assert!(
            nothing.contains("configmap zen/other-region-drained"),
            "{nothing}"
        );
    }
}
