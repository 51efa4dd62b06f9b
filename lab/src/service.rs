//! Provides the cluster IPs and DNS names of Services. The lab listens on each cluster IP, and forwards connections to a
//! ready endpoint. kube-proxy does the same in the kernel, and keeps the sender's address.

mod dns;

use std::{
    collections::BTreeMap,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use harness::{error::Result, objects::text};
use parking_lot::Mutex;
use rand::seq::IndexedRandom as _;
use serde_json::Value;
use tokio::net::TcpListener;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::cluster::Site;

/// Range of IP addresses from which the API server assigns cluster IPs to Services.
pub(crate) const RANGE: &str = "10.0.0.0/24";

/// Interval between two reads of the Services and their endpoints.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Services and `EndpointSlices`, as the API server had them a moment ago.
#[derive(Clone, Debug, Default)]
struct Directory {
    services: Vec<Value>,
    slices: Vec<Value>,
}

/// Pod that serves a Service's port.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Endpoint {
    address: SocketAddr,
    host: String,
    ready: bool,
    /// Whether the endpoint still accepts connections. This can be true while its Pod is being terminated, when
    /// `ready` is false.
    serving: bool,
}

type Shared = Arc<Mutex<Directory>>;

/// Starts to serve the cluster IPs and names of all Services.
pub(crate) async fn start(site: &Arc<Site>) -> Result<()> {
    let directory = Shared::default();
    dns::start(site, Arc::clone(&directory)).await?;
    let shared_site = Arc::clone(site);
    site.tasks.spawn("services", async move {
        let mut open = BTreeMap::new();
        loop {
            match read_directory(&shared_site).await {
                Ok(found) => *directory.lock() = found,
                Err(error) => shared_site.log(&error.chain()),
            }
            listen(&shared_site, &directory, &mut open).await;
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    });
    Ok(())
}

async fn read_directory(site: &Site) -> Result<Directory> {
    Ok(Directory {
        services: site.list("/api/v1/services").await?,
        slices: site
            .list("/apis/discovery.k8s.io/v1/endpointslices")
            .await?,
    })
}

/// Listens on the ports of new Services, and stops listening on those of deleted ones.
async fn listen(site: &Arc<Site>, directory: &Shared, open: &mut BTreeMap<SocketAddr, DropGuard>) {
    let ports = directory.lock().ports();
    open.retain(|address, _| ports.contains_key(address));
    for (address, [namespace, service, port]) in ports {
        if open.contains_key(&address) {
            continue;
        }
        match TcpListener::bind(address).await {
            Ok(listener) => {
                let (stop, shared) = (CancellationToken::new(), Arc::clone(directory));
                let is_api = (namespace.as_str(), service.as_str()) == ("default", "kubernetes");
                site.forward(listener, stop.clone(), move |site| {
                    if is_api {
                        return site.api_server();
                    }
                    let endpoints = shared.lock().endpoints(&namespace, &service, &port);
                    usable(&endpoints).choose(&mut rand::rng()).copied()
                });
                open.insert(address, stop.drop_guard());
            }
            Err(error) => site.log(&format!("listen on {address}: {error}")),
        }
    }
}

impl Directory {
    /// Returns the cluster IP and port of each Service's port, with the Service's namespace and name and the port's name.
    fn ports(&self) -> BTreeMap<SocketAddr, [String; 3]> {
        let mut ports = BTreeMap::new();
        for service in &self.services {
            let Some(address) = cluster_ip(service) else {
                continue;
            };
            let names = ["/metadata/namespace", "/metadata/name"].map(|path| text(service, path));
            let all = service.pointer("/spec/ports").and_then(Value::as_array);
            for port in all.into_iter().flatten() {
                if let Some(number) = port_of(port) {
                    let [namespace, name] = names.map(str::to_owned);
                    let port = text(port, "/name").to_owned();
                    ports.insert(
                        SocketAddr::new(address.into(), number),
                        [namespace, name, port],
                    );
                }
            }
        }
        ports
    }

    /// Returns all endpoints of a Service's port, also those that are not ready.
    fn endpoints(&self, namespace: &str, service: &str, port: &str) -> Vec<Endpoint> {
        let label = "/metadata/labels/kubernetes.io~1service-name";
        let slices = self.slices.iter().filter(|slice| {
            text(slice, "/metadata/namespace") == namespace && text(slice, label) == service
        });
        slices.flat_map(|slice| endpoints(slice, port)).collect()
    }

    /// Returns the IP addresses of a DNS name within `cluster.local`, such as `NAME.NAMESPACE.svc`; `None` if the name
    /// does not exist.
    fn resolve(&self, name: &str) -> Option<Vec<Ipv4Addr>> {
        let mut parts: Vec<&str> = name.strip_suffix(".svc")?.split('.').collect();
        let (namespace, service) = (parts.pop()?, parts.pop()?);
        let matching = self.services.iter().find(|candidate| {
            text(candidate, "/metadata/name") == service
                && text(candidate, "/metadata/namespace") == namespace
        })?;
        if let Some(address) = cluster_ip(matching) {
            return parts.is_empty().then(|| vec![address]);
        }
        // A headless Service has the addresses of its pods, and a name for each of them.
        let publishes_unready =
            matching.pointer("/spec/publishNotReadyAddresses") == Some(&true.into());
        let mut endpoints =
            self.endpoints(namespace, service, text(matching, "/spec/ports/0/name"));
        let host = parts.pop();
        endpoints.retain(|candidate| {
            (publishes_unready || candidate.ready) && host.is_none_or(|host| candidate.host == host)
        });
        let addresses = endpoints
            .iter()
            .filter_map(|candidate| match candidate.address.ip() {
                IpAddr::V4(address) => Some(address),
                IpAddr::V6(_) => None,
            });
        let addresses: Vec<_> = addresses.collect();
        (host.is_none() || !addresses.is_empty()).then_some(addresses)
    }
}

/// Returns a Service's cluster IP; `None` for a headless Service.
fn cluster_ip(service: &Value) -> Option<Ipv4Addr> {
    text(service, "/spec/clusterIP").parse().ok()
}

fn port_of(port: &Value) -> Option<u16> {
    u16::try_from(port.get("port")?.as_u64()?).ok()
}

/// Returns the endpoints of an `EndpointSlice` that have a port of this name.
fn endpoints(slice: &Value, port: &str) -> Vec<Endpoint> {
    let mut ports = slice["ports"].as_array().into_iter().flatten();
    let port = ports
        .find(|entry| text(entry, "/name") == port)
        .and_then(port_of);
    let all = slice["endpoints"].as_array().into_iter().flatten();
    let endpoint = |entry: &Value| {
        let holds =
            |what: &str| entry.pointer(&format!("/conditions/{what}")) != Some(&false.into());
        Some(Endpoint {
            address: SocketAddr::new(text(entry, "/addresses/0").parse().ok()?, port?),
            host: text(entry, "/hostname").to_owned(),
            ready: holds("ready"),
            serving: holds("serving"),
        })
    };
    all.filter_map(endpoint).collect()
}

/// Returns the endpoints to which new connections of a Service go, by the same rule as in kube-proxy: the ready ones, or
/// if none is ready, those that still accept connections while they terminate.
fn usable(endpoints: &[Endpoint]) -> Vec<SocketAddr> {
    let with = |wanted: fn(&Endpoint) -> bool| -> Vec<SocketAddr> {
        let found = endpoints.iter().filter(|endpoint| wanted(endpoint));
        found.map(|endpoint| endpoint.address).collect()
    };
    let ready = with(|endpoint| endpoint.ready);
    if ready.is_empty() {
        return with(|endpoint| endpoint.serving);
    }
    ready
}
