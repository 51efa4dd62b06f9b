//! Starts the gateways and cores of a chaos test as real processes, each with the identity and certificate of its Pod.

use std::{
    ffi::OsString,
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::Arc,
};

use base::tasks::Tasks;
use cluster::store;
use harness::{
    endpoints::LOAD,
    error::{Attempt as _, Error, Result},
    process::{Node, flag},
};
use peer::{PeerIdentity, Role, ca::Dev};

use super::{
    Bed, FLEET, SYSTEM,
    clock::WrongClock,
    dns::{self, Caches},
    identity::Identity,
    links::Links,
    network::Network,
    ring,
};

/// Means for faults that must be there from a core's start.
#[derive(Debug, Default)]
pub struct Wiring {
    /// If set, proxies run in these tasks on all connections of each core.
    pub proxies: Option<Tasks>,
    pub wrong_clocks: Vec<WrongClock>,
    /// Number of gateways beside the first. Cores with proxies reach only the first.
    pub more_gateways: usize,
    pub gateway_flags: Vec<String>,
    /// If set, each gateway has a stored journal with its Pod's name.
    pub store_flags: Option<Vec<String>>,
    /// Address of each gateway in the ring; empty for a fleet without one.
    pub ring: Vec<SocketAddr>,
    /// If set, all processes reach the API server through it, and find the gateways of the ring in its DNS.
    pub network: Option<Arc<Network>>,
}

/// Gateway and cores of one chaos test. They end when the test cluster ([`Bed`]) is dropped.
#[derive(Debug)]
pub struct Fleet {
    pub gateway: Node,
    pub more_gateways: Vec<Node>,
    /// All cores, also those that are stopped.
    pub cores: Vec<Node>,
    /// Proxies of each core; empty unless the [`Wiring`] asks for them.
    pub links: Vec<Links>,
    wiring: Wiring,
    authority: Dev,
    /// Path of the `zen-fabric` program that the gateways and cores run.
    binary: PathBuf,
}

impl Fleet {
    /// Starts the gateways and so many cores, and waits until each reports that it is ready.
    pub async fn start(bed: &Bed, binary: PathBuf, cores: usize, wiring: Wiring) -> Result<Self> {
        let authority = Dev::create(&bed.dir.join("pki"));
        let authority = authority.attempt("make an authority for the fleet's certificates")?;
        if let Some(network) = &wiring.network {
            network.api_server.set_target(Some(bed.api_server()?));
            network.dns.publish(&wiring.ring)?;
        }
        let mut gateway = start_gateway(bed, &authority, &binary, &wiring, 0).await?;
        gateway.ready().await?;
        let mut more_gateways = Vec::new();
        for number in 1..=wiring.more_gateways {
            let mut gateway = start_gateway(bed, &authority, &binary, &wiring, number).await?;
            gateway.ready().await?;
            more_gateways.push(gateway);
        }
        let mut fleet = Self {
            gateway,
            more_gateways,
            cores: Vec::new(),
            links: Vec::new(),
            wiring,
            authority,
            binary,
        };
        for _ in 0..cores {
            fleet.add(bed).await?;
        }
        for core in &mut fleet.cores {
            core.ready().await?;
        }
        for clock in fleet.wiring.wrong_clocks.clone() {
            clock.require_loaded(fleet.core(clock.core)?)?;
        }
        Ok(fleet)
    }

    /// Adds a core and starts it. Does not wait until it is ready.
    pub async fn add(&mut self, bed: &Bed) -> Result<()> {
        let number = self.cores.len();
        let identity = Identity::create(bed, "zen-fabric-core", &format!("core-{number}")).await?;
        let mut args = common_args(bed, &self.authority, Role::Core, &identity)?;
        args.extend([
            format!("--pod-name={}", identity.pod).into(),
            format!("--pod-uid={}", identity.uid).into(),
            "--region=here".into(),
            format!("--zone=zone-{}", number % ZONES).into(),
        ]);
        args.extend(self.connect(bed, &identity).await?);
        let mut program = self.binary.clone();
        let mut clocks = self.wiring.wrong_clocks.iter();
        if let Some(clock) = clocks.find(|clock| clock.core == number) {
            program = "env".into();
            args = [clock.env_args(&bed.dir)?, args].concat();
        }
        if let Some(network) = &self.wiring.network {
            let in_dns = network.dns.env_args(Caches::of_core(number));
            args = [in_dns, vec![program.into()], args].concat();
            program = "env".into();
        }
        let mut core = Node::new(Some(&bed.cluster), &program, &bed.dir, &identity.pod, args)?;
        core.start()?;
        self.cores.push(core);
        Ok(())
    }

    /// Starts a gateway whose Pod is gone in a new one, with another address and the same volume. Does not wait until
    /// it is ready.
    pub async fn replace_gateway(&mut self, bed: &Bed, number: usize) -> Result<()> {
        let failure = || Error::new(format!("move gateway-{number}: it isn't in DNS"));
        let network = self.wiring.network.as_ref().ok_or_else(failure)?;
        *self.wiring.ring.get_mut(number).ok_or_else(failure)? = ring::free_address()?;
        network.dns.publish(&self.wiring.ring)?;
        let new = start_gateway(bed, &self.authority, &self.binary, &self.wiring, number).await?;
        *self.gateways().nth(number).ok_or_else(failure)? = new;
        Ok(())
    }

    /// Starts a new core's proxies, if it is to have any; returns the flags for its connections.
    async fn connect(&mut self, bed: &Bed, identity: &Identity) -> Result<Vec<OsString>> {
        if let Some(network) = &self.wiring.network {
            identity.connect_through(bed, network.api_server.address())?;
            let gateways = format!("--gateways={}:{}", dns::NAME, network.journal_port);
            return Ok(vec!["--peer-port=0".into(), gateways.into()]);
        }
        let gateway = self.gateway.address("journal")?;
        let Some(tasks) = &self.wiring.proxies else {
            let addresses = self
                .gateways()
                .map(|it| Ok(it.address("journal")?.to_string()));
            let addresses = addresses.collect::<Result<Vec<_>>>()?.join(",");
            return Ok(vec![
                "--peer-port=0".into(),
                format!("--gateways={addresses}").into(),
            ]);
        };
        let peer_port = reserve_port()?;
        let links = Links::start(bed, tasks, peer_port, gateway).await?;
        identity.connect_through(bed, links.api_server.address())?;
        let flags = vec![
            format!("--peer-port={peer_port}").into(),
            format!("--peer-address={}", links.peers.address()).into(),
            format!("--gateways={}", links.gateway.address()).into(),
        ];
        self.links.push(links);
        Ok(flags)
    }

    /// Returns the number and the proxies of the last core, the only one that they can cut off from all others.
    pub fn last_links(&self) -> Result<(usize, Links)> {
        let last = self.links.iter().cloned().enumerate().next_back();
        last.ok_or_else(|| Error::new("cut a core off: the fleet has no proxies"))
    }

    pub fn gateways(&mut self) -> impl Iterator<Item = &mut Node> {
        [&mut self.gateway]
            .into_iter()
            .chain(&mut self.more_gateways)
    }

    pub fn core(&mut self, number: usize) -> Result<&mut Node> {
        let missing = || Error::new(format!("find core-{number}"));
        self.cores.get_mut(number).ok_or_else(missing)
    }

    /// Returns the number of the core that runs under this Pod name.
    pub fn index_of(&self, pod: &str) -> Result<usize> {
        let index = self.cores.iter().position(|core| core.name() == pod);
        index.ok_or_else(|| Error::new(format!("find {pod} among the cores")))
    }

    /// Returns the URL to which senders append the name of an Ingestor.
    pub fn hooks(&self) -> Result<String> {
        hooks_of(&self.gateway)
    }

    /// Restarts the processes that exited by themselves since the last call, as a kubelet would; returns how each ended.
    pub fn restart_exited(&mut self) -> Result<Vec<String>> {
        let mut ends = Vec::new();
        for node in self.cores.iter_mut().chain([&mut self.gateway]) {
            if let Some(why) = node.unexpected_exit() {
                ends.push(why);
                node.start()?;
            }
        }
        Ok(ends)
    }

    /// Returns the CPU seconds that all cores of the chaos test have used.
    pub fn cpu(&self) -> f64 {
        self.cores.iter().map(Node::cpu).sum()
    }
}

/// Returns the URL at a gateway to which senders append the name of an Ingestor.
pub fn hooks_of(gateway: &Node) -> Result<String> {
    Ok(format!(
        "http://{}/hooks/{LOAD}/",
        gateway.address("gateway")?
    ))
}

/// Does not wait until the gateway is ready.
async fn start_gateway(
    bed: &Bed,
    authority: &Dev,
    binary: &Path,
    wiring: &Wiring,
    number: usize,
) -> Result<Node> {
    let identity =
        Identity::create(bed, "zen-fabric-gateway", &format!("gateway-{number}")).await?;
    let mut args = common_args(bed, authority, Role::Gateway, &identity)?;
    // The same ports after a restart, as a Service gives them.
    args.push(format!("--gateway-port={}", reserve_port()?).into());
    let network = wiring.network.as_ref();
    let journal_port = network.map_or_else(reserve_port, |it| Ok(it.journal_port))?;
    args.push(format!("--journal-port={journal_port}").into());
    args.push("--receiver-networks=127.0.0.1/32".into());
    args.extend(wiring.gateway_flags.iter().map(OsString::from));
    let mut variables = Vec::new();
    if let Some(address) = wiring.ring.get(number) {
        args.push(format!("--journal-bind={}", address.ip()).into());
        let in_dns = network.map(|_| format!("ZEN_RING={}:{}", dns::NAME, ring::PORT).into());
        variables.push(in_dns.unwrap_or_else(|| ring::variable(&wiring.ring)));
    }
    if let Some(flags) = &wiring.store_flags {
        args.extend(flags.iter().map(OsString::from));
        args.push(format!("--store-journal={}", identity.pod).into());
        variables.extend(store::variables());
    }
    if let Some(network) = network {
        identity.connect_through(bed, network.api_server.address())?;
        variables.extend(network.dns.env_args(Caches::of_gateway(number)));
    }
    let (program, args) = (
        Path::new("env"),
        [variables, vec![binary.into()], args].concat(),
    );
    let mut gateway = Node::new(Some(&bed.cluster), program, &bed.dir, &identity.pod, args)?;
    gateway.start()?;
    Ok(gateway)
}

/// Returns the arguments that gateways and cores share.
fn common_args(
    bed: &Bed,
    authority: &Dev,
    role: Role,
    identity: &Identity,
) -> Result<Vec<OsString>> {
    let pod = &identity.pod;
    let peer = PeerIdentity::new(FLEET, role, Some(pod)).attempt("name a peer")?;
    let files = authority.issue(&peer);
    let files = files.attempt(format!("make a certificate for {pod}"))?;
    let command = if role == Role::Core {
        "core"
    } else {
        "gateway"
    };
    Ok(vec![
        command.into(),
        flag("kubeconfig", &identity.kubeconfig),
        flag("data-dir", &bed.dir.join(pod)),
        format!("--fleet={FLEET}").into(),
        format!("--namespace={SYSTEM}").into(),
        "--admin-port=0".into(),
        flag("peer-ca", &files.ca),
        flag("peer-cert", &files.certificate),
        flag("peer-key", &files.key),
    ])
}

/// Number of availability zones over which the cores of a chaos test are spread.
const ZONES: usize = 3;

fn reserve_port() -> Result<u16> {
    testbed::ports::reserve().attempt("find a free port")
}
