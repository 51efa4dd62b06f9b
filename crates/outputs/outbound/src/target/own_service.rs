//! Decides whether a receiver is a Service of its Destination's namespace, and at which addresses. Does no I/O.

use std::{net::IpAddr, sync::Arc};

use http::Uri;
use ipnet::IpNet;
use k8s_openapi::api::core::v1::Service;
use kube::ResourceExt as _;

use super::{Target, errors::not_sent};
use api::{annotations::DELIVER_TO, destination::DestinationReason, names::is_subdomain};
use base::condition::Condition;
use ops::kube::failure::Failure;
use reports::outgoing::NotSent;

/// The permission of each namespace to deliver to its own Services.
#[derive(Clone, Debug)]
pub struct OwnServices {
    cluster_domain: String,
    fleet_namespace: String,
}

impl OwnServices {
    #[must_use]
    pub fn new(cluster_domain: &str, fleet_namespace: &str) -> Self {
        Self {
            cluster_domain: cluster_domain.trim_matches('.').to_ascii_lowercase(),
            fleet_namespace: fleet_namespace.to_owned(),
        }
    }

    /// Returns `NAME` if the host is `NAME.NAMESPACE.svc`, with or without the cluster's domain.
    pub(crate) fn name_in(&self, url: &Uri, namespace: &str) -> Option<String> {
        let host = url.host()?.to_ascii_lowercase();
        let (name, rest) = host.split_once('.')?;
        let domain = rest.strip_prefix(namespace)?.strip_prefix(".svc")?;
        let is_in_cluster = domain.is_empty()
            || domain.strip_prefix('.')?.trim_end_matches('.') == self.cluster_domain;
        (is_in_cluster && is_subdomain(name)).then(|| name.to_owned())
    }

    /// The error ends a sentence about the Service.
    fn cluster_ips(&self, service: &Service, port: u16) -> Result<Vec<IpNet>, String> {
        let needs_listing = |what| {
            format!(
                "{what}, so an administrator must list it in the annotation {DELIVER_TO} of the Namespace"
            )
        };
        let namespace = service.namespace().unwrap_or_default();
        if namespace == self.fleet_namespace {
            return Err(needs_listing("is in Zen Fabric's own namespace"));
        }
        if namespace == "default" && service.name_any() == "kubernetes" {
            return Err("is the API server: name another one".to_owned());
        }
        let spec = service.spec.clone().unwrap_or_default();
        if spec.type_.as_deref() == Some("ExternalName") {
            return Err(needs_listing("has the type ExternalName"));
        }
        let addresses = spec.cluster_ips.iter().flatten();
        let addresses = addresses.filter_map(|it| it.parse::<IpAddr>().ok());
        let networks: Vec<_> = addresses.map(IpNet::from).collect();
        if networks.is_empty() {
            return Err(needs_listing("is headless"));
        }
        // With IPVS, the other ports of a cluster IP lead to the gateway's node.
        let has_port = spec.ports.iter().flatten().any(|it| {
            it.port == i32::from(port) && it.protocol.as_deref().is_none_or(|it| it == "TCP")
        });
        if !has_port {
            return Err(format!(
                "has no TCP port {port}: put one of its ports into the URL"
            ));
        }
        Ok(networks)
    }
}

/// What the watch of Services says about one reading of a Service. Each request asks anew.
#[derive(Clone)]
pub(crate) struct ServiceWatch {
    /// Holds while the watch works, and has reported no change.
    pub(crate) is_current: Condition,
    pub(crate) is_deleted: Condition,
}

#[derive(Clone)]
pub(super) struct WatchedService {
    cluster_ips: Arc<[IpAddr]>,
    watch: ServiceWatch,
}

impl Target {
    /// Lets requests go to the Service's cluster IPs without DNS, for as long as `watch` vouches for them.
    pub(crate) fn follow_service(
        &mut self,
        rule: &OwnServices,
        service: &Service,
        watch: ServiceWatch,
    ) {
        let networks = rule.cluster_ips(service, self.port()).ok();
        self.watched_service = networks.map(|networks| WatchedService {
            cluster_ips: networks.iter().map(IpNet::addr).collect(),
            watch,
        });
    }

    pub(super) fn current_cluster_ips(&self) -> Option<Arc<[IpAddr]>> {
        let service = self.watched_service.as_ref()?;
        let is_current = service.watch.is_current.holds();
        is_current.then(|| Arc::clone(&service.cluster_ips))
    }

    /// Its address may be another team's by now, while a cache of DNS still has it.
    pub(crate) fn is_service_deleted(&self) -> bool {
        let service = self.watched_service.as_ref();
        service.is_some_and(|it| it.watch.is_deleted.holds())
    }

    /// Confines the receiver to the cluster IPs of the Service that its URL names. Call it after `allow_networks`.
    pub(crate) fn allow_own_service(
        &mut self,
        rule: &OwnServices,
        service: Result<&Service, &Failure>,
    ) -> Result<(), NotSent> {
        if self.is_listed {
            return Ok(());
        }
        let refused = |why: &str| {
            let message = format!("the Service {} {why}", self.uri.host().unwrap_or_default());
            not_sent(DestinationReason::AddressRefused, &message)
        };
        let networks = match service {
            Ok(service) => rule
                .cluster_ips(service, self.port())
                .map_err(|why| refused(&why)),
            Err(failure) if failure.cause.is_object_missing() => {
                Err(refused("doesn't exist: create it, or correct the URL"))
            }
            // This tells nothing about the Service, so a working receiver must stay.
            Err(failure) => {
                return Err(not_sent(
                    DestinationReason::ReadFailed,
                    &failure.to_string(),
                ));
            }
        };
        match networks {
            Ok(networks) => {
                self.allowed_networks = networks;
                self.is_own_service = true;
            }
            Err(refusal) if self.allowed_networks.is_empty() => return Err(refusal),
            // What `--receiver-networks` allows stays allowed.
            Err(refusal) => self.service_refusal = Some(refusal),
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::{io, net::SocketAddr};

    use fetch::{KeepAlive, Resolve, SsrfGuard};
    use futures::future::BoxFuture;
    use http_body_util::Full;
    use serde_json::{Value, json};

    use super::*;
    use crate::target::send::RESPONSE_LIMITS;

    fn rule() -> OwnServices {
        OwnServices::new("cluster.local", "zen-system")
    }

    #[test]
    fn only_whole_names_in_the_own_namespace_count() {
        for (host, is_own) in [
            ("ci.shop.svc", true),
            ("CI.shop.svc.cluster.local:8080", true),
            ("ci.shop.svc.cluster.local.", true),
            ("ci.shop", false),
            ("ci.shop2.svc", false),
            ("ci.other.svc", false),
            ("pod.ci.shop.svc", false),
            ("ci.shop.svc.example.test", false),
            ("ci.shop.svccluster.local", false),
            (".shop.svc", false),
        ] {
            let url = format!("http://{host}/").parse().unwrap();
            let name = rule().name_in(&url, "shop");
            assert_eq!(name.as_deref(), is_own.then_some("ci"), "{host}");
        }
    }

    #[test]
    fn a_refusal_says_how_to_name_an_own_service() {
        for (host, has_advice) in [
            ("ci.shop", true),
            ("ci.other.svc", true),
            ("hooks.example.test", false),
        ] {
            let target = Target::of_url(&format!("http://{host}/")).unwrap();
            let error = fetch::Error::Url("must begin with https://");
            let refusal = target.explain(&error).to_string();
            assert_eq!(refusal.contains("NAME.THIS-NAMESPACE.svc"), has_advice);
        }
    }

    fn allow(namespace: &str, name: &str, spec: &Value, listed: &str) -> Result<Target, NotSent> {
        let mut target = Target::of_url(&format!("http://{name}.{namespace}.svc/"))?;
        let team = json!({ "metadata": { "annotations": { DELIVER_TO: listed } } });
        target.allow_networks(&[], &serde_json::from_value(team).unwrap())?;
        let service = json!({ "metadata": { "namespace": namespace, "name": name }, "spec": spec });
        target.allow_own_service(&rule(), Ok(&serde_json::from_value(service).unwrap()))?;
        Ok(target)
    }

    #[test]
    fn a_service_is_reached_at_its_cluster_ips_or_refused_by_name() {
        let usual = json!({ "clusterIPs": ["10.0.0.7", "fd00::7"], "ports": [{ "port": 80 }] });
        let target = allow("shop", "ci", &usual, "").unwrap();
        let networks = ["10.0.0.7/32", "fd00::7/128"].map(|it| it.parse::<IpNet>().unwrap());
        assert_eq!(target.allowed_networks, networks);
        assert!(target.is_own_service);

        let headless = json!({ "clusterIPs": ["None"] });
        let alias = json!({ "type": "ExternalName" });
        let udp =
            json!({ "clusterIPs": ["10.0.0.7"], "ports": [{ "port": 80, "protocol": "UDP" }] });
        for (namespace, name, spec, why) in [
            ("shop", "ci", &headless, "ci.shop.svc is headless"),
            ("shop", "ci", &alias, "ExternalName"),
            ("shop", "ci", &udp, "no TCP port 80"),
            ("default", "kubernetes", &usual, "the API server"),
            ("zen-system", "zen-fabric-gateway", &usual, "own namespace"),
        ] {
            let refusal = allow(namespace, name, spec, "").err().unwrap();
            assert!(refusal.to_string().contains(why), "{refusal}");
        }
        let listed = allow("shop", "ci", &headless, "ci.shop.svc:80").unwrap();
        assert!(!listed.is_own_service);
    }

    #[derive(Debug)]
    struct FixedAddress(SocketAddr);

    impl Resolve for FixedAddress {
        fn resolve<'a>(
            &'a self,
            _: fetch::Query<'a>,
        ) -> BoxFuture<'a, io::Result<Vec<SocketAddr>>> {
            Box::pin(async { Ok(vec![self.0]) })
        }

        fn proxy(&self) -> Option<&fetch::Proxy> {
            None
        }
    }

    /// Sends a request whose host resolves to 127.0.0.1, and returns why it is refused.
    async fn refusal_on_loopback(target: &Target, url: &str, allowed: Vec<IpNet>) -> String {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let guard = SsrfGuard::new(fetch::Options {
            allowed,
            ca: None,
            resolver: Arc::new(FixedAddress(listener.local_addr().unwrap())),
        });
        let request = http::Request::post(url).body(Full::default()).unwrap();
        let connection = &mut KeepAlive::default();
        let sent = target.send(&guard, request, RESPONSE_LIMITS, connection);
        sent.await.unwrap_err().to_string()
    }

    #[tokio::test]
    async fn no_request_goes_where_dns_and_the_service_disagree() {
        let spec = json!({ "clusterIPs": ["127.0.0.2"], "ports": [{ "port": 80 }] });
        let target = allow("shop", "ci", &spec, "").unwrap();
        // Other targets may reach this network over TLS, as they may reach public addresses.
        let allowed = vec!["127.0.0.0/8".parse().unwrap()];
        let refusal = refusal_on_loopback(&target, "https://ci.shop.svc:80/", allowed).await;
        assert!(
            refusal.contains("no cluster IP of this Service"),
            "{refusal}"
        );
    }

    #[tokio::test]
    async fn a_headless_service_outside_the_gateways_networks_is_refused_by_name() {
        let networks = ["127.0.0.2/32".parse().unwrap()];
        let service =
            json!({ "metadata": { "namespace": "shop" }, "spec": { "clusterIPs": ["None"] } });
        let service = serde_json::from_value(service).unwrap();
        let mut target = Target::of_url("http://ci.shop.svc/").unwrap();
        let team = serde_json::from_value(json!({})).unwrap();
        target.allow_networks(&networks, &team).unwrap();
        target.allow_own_service(&rule(), Ok(&service)).unwrap();
        assert_eq!(target.allowed_networks, networks);

        let refusal = refusal_on_loopback(&target, "http://ci.shop.svc/", Vec::new()).await;
        assert!(refusal.contains("ci.shop.svc is headless"), "{refusal}");
    }

    #[tokio::test]
    async fn a_service_needs_dns_only_while_its_watch_fails() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let spec = json!({ "clusterIPs": ["127.0.0.1"], "ports": [{ "port": port }] });
        let service = json!({ "metadata": { "namespace": "shop" }, "spec": spec });
        let service: Service = serde_json::from_value(service).unwrap();
        let mut target = Target::of_url(&format!("http://ci.shop.svc:{port}/")).unwrap();
        target.allow_own_service(&rule(), Ok(&service)).unwrap();
        let guard = SsrfGuard::new(fetch::Options {
            resolver: Arc::new(fetch::NullResolver),
            ..fetch::Options::default()
        });
        for is_watched in [false, true] {
            let watch = ServiceWatch {
                is_current: Condition::new(move || is_watched),
                is_deleted: Condition::new(|| false),
            };
            target.follow_service(&rule(), &service, watch);
            let request = http::Request::post(target.uri.clone());
            let request = request.body(Full::default()).unwrap();
            let connection = &mut KeepAlive::default();
            let has_connected = tokio::select! {
                accepted = listener.accept() => accepted.is_ok(),
                _ = target.send(&guard, request, RESPONSE_LIMITS, connection) => false,
            };
            assert_eq!(has_connected, is_watched);
        }
    }
}
