//! Follows `docs/production.md`, with the commands and values that it prints.

use harness::{
    endpoints::SECRET,
    error::{Attempt as _, Error, Result},
    objects::{LEASES, name_of, text},
    receiver::{HEALTHY, Receiver},
};
use serde_json::{Value, json};

use crate::{
    cluster::{Cluster, PODS, Size},
    manual::{block, filled_block, line},
    print_progress,
    relay::open_to_pods,
};

/// Namespace in which the charts are installed, as in the manual.
pub(crate) const NAMESPACE: &str = "zen-system";

pub(crate) const PAGE: &str = "docs/production.md";

/// The guide's file of values.
pub(crate) const VALUES: &str = "my.yaml";

/// The guide's installation in a cluster.
pub(crate) struct Guide<'c>(pub(crate) &'c Cluster);

impl Guide<'_> {
    /// Starts the cluster with all that the guide expects. Returns the receiver behind the team's Service `ci`.
    pub(crate) async fn start_cluster(&self, size: Size) -> Result<Receiver> {
        let cluster = self.0;
        print_progress(&format!("starting the cluster {}", cluster.name));
        cluster.start_store().await?;
        cluster.start(size).await?;
        print_progress("starting the Ingress controller, the store's Service and a receiver");
        let receiver = Receiver::start(HEALTHY)?;
        let address = open_to_pods(&cluster.tasks, receiver.address).await?;
        tokio::try_join!(
            Box::pin(cluster.start_ingress()),
            Box::pin(cluster.expose_store()),
            Box::pin(cluster.expose("shop", "ci", 8080, address)),
        )?;
        Ok(receiver)
    }

    /// Follows all steps but the build and the drill.
    pub(crate) async fn follow(&self) -> Result<()> {
        print_progress("installing by the production guide");
        self.create_secrets().await?;
        self.write_values()?;
        self.run(&block(PAGE, "helm test")?).await?;
        print_progress("connecting a team, and turning the proxy's retries on");
        self.connect_team().await?;
        self.upgrade("").await
    }

    /// Has the result of [`Guide::follow`] sooner, since it installs only once, and leaves `helm test` out.
    pub(crate) async fn install(&self) -> Result<()> {
        print_progress("installing by the production guide");
        self.create_secrets().await?;
        self.write_values()?;
        self.upgrade("").await?;
        print_progress("connecting a team");
        self.connect_team().await
    }

    /// Step 2, and the `ConfigMap` with the CA of the store's certificate.
    pub(crate) async fn create_secrets(&self) -> Result<()> {
        self.run(&block(PAGE, "create namespace zen-system")?)
            .await?;
        self.run(&block("docs/store.md", "AWS_ACCESS_KEY_ID=ACCESS-KEY")?)
            .await?;
        self.create_ca().await
    }

    pub(crate) async fn create_ca(&self) -> Result<()> {
        self.run("kubectl -n zen-system create configmap company-ca --from-file=ca.crt")
            .await
    }

    /// Step 3.
    pub(crate) fn write_values(&self) -> Result<()> {
        self.write_values_with(&[])
    }

    fn write_values_with(&self, further: &[String]) -> Result<()> {
        let values = values(&self.0.api_server().ip().to_string(), further)?;
        self.0.shell.write(VALUES, &values)
    }

    /// Step 5, with the key of the lab's senders, and the further Ingestor `orders`.
    pub(crate) async fn connect_team(&self) -> Result<()> {
        // The namespace exists, because the receiver is in it.
        self.run(&filled_block(PAGE, "kubectl create namespace shop", "")?)
            .await?;
        let commands = filled_block(PAGE, "$(openssl rand -hex 20)", &format!("'{SECRET}'"))?;
        self.0.shell.configure(".", "ordered.yaml")?;
        let commands = commands.replace("-f github.yaml", "-f github.yaml -f ordered.yaml");
        self.run(&format!("KUBECONFIG=$CLUSTER/team.kubeconfig\n{commands}"))
            .await?;
        self.run("kubectl -n shop wait --for=condition=Ready --timeout=2m ingestor/orders")
            .await
    }

    /// Step 7, with further flags for its `helm upgrade`. Waits for the new Pods.
    pub(crate) async fn upgrade(&self, flags: &str) -> Result<()> {
        self.run(&block(PAGE, "kind: Middleware")?).await?;
        self.write_values_with(&[block(PAGE, "router.middlewares")?])?;
        let install = line(PAGE, "helm upgrade --install")?;
        self.run(&format!("{install} {flags}")).await?;
        self.until_ready().await
    }

    pub(crate) async fn until_ready(&self) -> Result<()> {
        self.0
            .until_rolled_out(NAMESPACE, "statefulsets", "zen-fabric-gateway")
            .await?;
        self.0
            .until_rolled_out(NAMESPACE, "deployments", "zen-fabric-core")
            .await
    }

    /// Returns the Pods of the component `gateway` or `core`, in the order of their names.
    pub(crate) async fn pods(&self, component: &str) -> Result<Vec<Value>> {
        let mut pods = self.0.objects.in_namespace(NAMESPACE).list(PODS).await?;
        pods.retain(|pod| pod["metadata"]["labels"]["app.kubernetes.io/component"] == component);
        Ok(pods)
    }

    /// Returns the Pod of the leading core.
    pub(crate) async fn leader(&self) -> Result<Value> {
        let objects = self.0.objects.in_namespace(NAMESPACE);
        let lease = objects
            .get(LEASES, "zen-fabric-leader")
            .await?
            .unwrap_or_default();
        let holder = text(&lease, "/spec/holderIdentity");
        let leader = self
            .pods("core")
            .await?
            .into_iter()
            .find(|pod| holder.contains(name_of(pod)));
        leader.ok_or_else(|| Error::new(format!("find the Pod of the leader {holder:?}")))
    }

    async fn run(&self, commands: &str) -> Result<()> {
        self.0.shell.run(commands).await.map(drop)
    }
}

/// Merges the guide's values with those for the lab's store and its CA, and with further blocks of YAML.
fn values(api_server: &str, further: &[String]) -> Result<String> {
    let blocks = [
        filled_block(PAGE, "10.0.0.0/24", &format!("{api_server}/32"))?,
        block("docs/store.md", "s3.storage.svc")?,
        block("docs/install.md", "company-ca")?,
    ];
    let mut values = json!({});
    for block in blocks.iter().chain(further) {
        let part: Value = serde_saphyr::from_str(block).attempt(format!("read {block}"))?;
        json_patch::merge(&mut values, &part);
    }
    serde_saphyr::to_string(&values).attempt(format!("write {VALUES}"))
}

#[cfg(test)]
mod tests {
    use super::{PAGE, Value, block, json, values};

    #[test]
    fn the_manuals_values_make_one_file() {
        let retries = block(PAGE, "router.middlewares").unwrap();
        let text = values("192.0.2.1", &[retries]).unwrap();
        let values: Value = serde_saphyr::from_str(&text).unwrap();
        let (gateway, network) = (&values["gateway"], &values["networkPolicy"]);
        assert_eq!(
            network["apiServer"],
            json!(["10.96.0.1/32", "192.0.2.1/32"])
        );
        assert_eq!(network["storeEgress"][0]["ports"][0]["port"], 8333);
        assert_eq!(gateway["store"]["interval"], "100ms");
        assert_eq!(gateway["store"]["credentialsSecret"], "zen-store-login");
        assert_eq!(gateway["trustedCa"]["configMapName"], "company-ca");
        assert_eq!(gateway["ingress"]["className"], "traefik");
        assert!(gateway["ingress"]["annotations"].is_object());
    }
}
