//! Trial of gateways with a store: one is lost with its volume, and the `HorizontalPodAutoscaler` adds and removes one.
//! Events wait in their journals each time.

mod autoscaling;
mod loss;
mod traffic;

use std::time::Duration;

use cluster::store::{ENVIRONMENT, Link, Store};
use harness::{
    error::{Attempt as _, Error, Result},
    objects::{Kind, text},
    report::Measured,
};
use serde_json::Value;

pub(super) use self::autoscaling::SETTLED_AFTER;
use self::traffic::Traffic;
use super::{NAMESPACE, PODS, Trial};
use crate::{print_line, relay::open_to_pods};

const STATEFUL_SETS: Kind = ("apps/v1", "statefulsets");

/// Number of gateways at the start, and the autoscaler's minimum.
const FEWEST: u64 = 2;

impl Trial {
    pub(super) async fn store(&self) -> Result<Vec<Measured>> {
        let store = Store::start(&self.cluster.shell.path("")).await;
        let store = store.attempt("start SeaweedFS")?;
        let link = store.link().await.attempt("start the store's proxy")?;
        let values = self.prepare_store(&store, &link).await?;
        self.install_with(&[&values]).await?;
        let traffic = Traffic::start(self).await?;

        // The trial takes minutes, so each step's figures are printed when it ends. Only the last ones have goals.
        print_line(&self.lose_gateway(&traffic).await?.lines());
        print_line(&self.enable_autoscaling(&values).await?.lines());
        for measured in self.add_and_remove_gateway(&traffic).await? {
            print_line(&measured.lines());
        }
        Ok(traffic.finish().await)
    }

    /// Creates the Secrets with the store's credentials and key; returns Helm's flag with the chart's values.
    pub(super) async fn prepare_store(&self, store: &Store, link: &Link) -> Result<String> {
        let flags = store.flags(link, "lab");
        let flag = |start: &str| {
            let value = flags.iter().find_map(|flag| flag.strip_prefix(start));
            value.ok_or_else(|| Error::new(format!("find {start} among the store's flags")))
        };
        let (url, keys) = (flag("--store=")?, flag("--store-key-file=")?);
        let address = flag("--store-endpoint=http://")?.parse();
        let address = address.attempt("read the store's address")?;
        let address = open_to_pods(&self.cluster.tasks, address).await?;

        self.load.in_namespace(NAMESPACE).create_namespace().await?;
        let login = ENVIRONMENT.map(|(name, value)| format!("--from-literal={name}={value}"));
        let login = login.join(" ");
        self.kubectl_in_system(&format!("create secret generic zen-store-login {login}"))
            .await?;
        let key = [
            &format!("--namespace={NAMESPACE}"),
            "create",
            "secret",
            "generic",
            "zen-store-key",
            &format!("--from-file=keys={keys}"),
        ];
        self.run("kubectl", &key).await?;
        Ok(format!(
            "--set=gateway.replicas={FEWEST},gateway.resources.requests.cpu={}m,\
             gateway.store.url={url},gateway.store.endpoint=http://{address},\
             gateway.store.keySecret=zen-store-key,gateway.store.credentialsSecret=zen-store-login",
            autoscaling::REQUESTED_MILLICORES
        ))
    }

    async fn pod(&self, name: &str) -> Result<Value> {
        let pod = self.load.in_namespace(NAMESPACE).get(PODS, name).await?;
        pod.ok_or_else(|| Error::new(format!("find the Pod {name}")))
    }

    /// Returns the entry of a gateway's stored journal in the status of the gateway `asked`.
    async fn stored_journal(&self, name: &str, asked: &str) -> Result<Value> {
        let path = format!("/api/v1/namespaces/{NAMESPACE}/pods/{asked}:8081/proxy/gateway");
        let status = self.kubectl(&format!("get --raw {path}")).await?;
        let status: Value = serde_json::from_str(&status).attempt(format!("read {path}"))?;
        let mut journals = status["store"]["journals"].as_array().into_iter().flatten();
        let journal = journals.find(|journal| text(journal, "/name") == name);
        journal
            .cloned()
            .ok_or_else(|| Error::new(format!("find the journal {name} in {status}")))
    }

    /// Waits until exactly so many gateways are wanted, there and Ready; returns how long that took.
    async fn until_gateways(&self, count: u64) -> Result<Duration> {
        self.until_replicas(STATEFUL_SETS, "zen-fabric-gateway", count)
            .await
    }
}

fn gateway_name(number: u64) -> String {
    format!("zen-fabric-gateway-{number}")
}
