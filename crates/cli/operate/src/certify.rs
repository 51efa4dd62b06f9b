//! `zen-fabric certify`: creates a fleet's certificate authority, and the certificates of its cores and gateways.
//!
//! A fleet needs certificates that name each Pod. This command makes them where no other issuer is
//! installed: `ca` once, `peer` beside each process. With `ca --gateway-secret`, gateways need no `peer`, and so
//! no key of the authority in their Pods.

mod secrets;

use std::{
    fs,
    net::{IpAddr, Ipv4Addr},
    path::{Path, PathBuf},
    time::Duration,
};

use sha2::{Digest as _, Sha256};
use tracing::{error, info};
use zeroize::Zeroizing;

use self::secrets::FleetSecrets;
use base::{
    tasks::Tasks,
    time::{Clock as _, SystemClock},
};
use command::{Environment, Exit, Failure, Streams, connection::ClusterFlags};
use config::Config;
use ops::{
    admin_port::{self, Admin, Probes},
    metrics,
    ready::Readiness,
    shutdown::Signals,
};
use peer::{
    PeerIdentity, Role,
    ca::{self, Authority, LEAF_DAYS},
};

/// Interval at which `--watch` checks whether the authority has changed or the certificate must be renewed.
const POLL_INTERVAL: Duration = Duration::from_secs(10);

/// Age at which a certificate is renewed: two thirds of its lifetime, so that a failure leaves days to fix it.
const RENEW_AFTER: Duration = Duration::from_hours(LEAF_DAYS as u64 * 24 * 2 / 3);

/// How long open connections to `/livez`, `/readyz` and `/metrics` may take when the process ends.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(1);

/// The arguments of `zen-fabric certify`.
#[derive(clap::Args, Debug)]
pub struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand, Debug)]
enum Command {
    /// Create a certificate authority if there is none yet: in a Secret, or in files
    #[command(group = clap::ArgGroup::new("place").required(true))]
    Ca(Ca),
    /// Issue the certificate of one process, signed by the certificate authority
    Peer(Peer),
}

#[derive(clap::Args, Debug)]
struct Ca {
    /// Keep the certificate authority in this Secret, of type kubernetes.io/tls
    #[arg(long, value_name = "NAME", group = "place")]
    secret: Option<String>,
    /// Keep the certificate authority in this folder, as tls.crt and tls.key
    #[arg(long, value_name = "DIR", group = "place")]
    out: Option<PathBuf>,
    /// Also put a new certificate for gateways into this Secret. Run this daily: it is valid for 30 days, and `check`
    /// fails when it is 3 days old
    #[arg(long, value_name = "NAME", conflicts_with = "out")]
    gateway_secret: Option<String>,
    /// Namespace of the certificate authority's Secret [default: zen-system] [env: `ZEN_FABRIC_NAMESPACE`]
    #[arg(short, long, value_name = "NAMESPACE")]
    namespace: Option<String>,
    /// Fleet for whose processes the certificate authority signs; a label of the Secret names it
    #[arg(long, value_name = "NAME", default_value = "zen-fabric")]
    fleet: String,
    #[command(flatten)]
    cluster: ClusterFlags,
}

#[derive(clap::Args, Debug)]
struct Peer {
    /// Folder with the certificate authority's tls.crt and tls.key, as its Secret is mounted
    #[arg(long, value_name = "DIR")]
    ca: PathBuf,
    /// Write the process's ca.crt, tls.crt and tls.key into this folder
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
    /// Fleet to which the process with the certificate belongs
    #[arg(long, value_name = "NAME", default_value = "zen-fabric")]
    fleet: String,
    /// Role of the process with the certificate
    #[arg(long, value_enum)]
    role: PeerRole,
    /// Name of the Pod in which the process runs; a core needs it
    #[arg(long, value_name = "POD", required_if_eq("role", "core"))]
    pod_name: Option<String>,
    /// Keep running, and renew the certificate before it expires
    #[arg(long)]
    watch: bool,
    /// With --watch: the address of /livez, /readyz and /metrics
    #[arg(long, value_name = "ADDRESS", default_value_t = IpAddr::V4(Ipv4Addr::LOCALHOST))]
    admin_bind: IpAddr,
    /// With --watch: the port of /livez, /readyz and /metrics; 0 picks a free one
    #[arg(long, value_name = "PORT", default_value_t = 8085)]
    admin_port: u16,
}

#[derive(clap::ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
enum PeerRole {
    Core,
    Gateway,
}

#[derive(Debug, thiserror::Error)]
#[error("the {object} exists, but has no usable CA: delete it, or name another one")]
struct Error {
    object: String,
    #[source]
    source: ca::Error,
}

pub async fn run(
    args: &Args,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    match &args.command {
        Command::Ca(args) => run_ca(args, environment, streams).await,
        Command::Peer(args) => run_peer(args, streams).await,
    }
}

async fn run_ca(
    args: &Ca,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let Some(name) = &args.secret else {
        let dir = args.out.clone().unwrap_or_default();
        let outcome = ensure_ca_in_dir(&dir)?;
        writeln!(streams.out, "{}: {outcome}", dir.display())?;
        return Ok(Exit::Success);
    };
    if args.gateway_secret.as_ref() == Some(name) {
        let why = "--gateway-secret would overwrite the CA: name another Secret than with --secret";
        return Err(Failure::usage(why));
    }
    let (client, _) = args.cluster.connect(environment)?;
    let namespace = args.namespace.as_deref();
    let namespace = namespace.or_else(|| command::variable(environment, "ZEN_FABRIC_NAMESPACE"));
    let namespace = namespace.map_or_else(|| Config::default().fleet.namespace, str::to_owned);
    let secrets = FleetSecrets {
        client: &client,
        namespace: &namespace,
        fleet: &args.fleet,
    };
    let (authority, outcome) = secrets.ensure_ca(name).await?;
    writeln!(streams.out, "secret {namespace}/{name}: {outcome}")?;
    if let Some(gateway_secret) = &args.gateway_secret {
        let identity = secrets
            .issue_for_gateways(&authority, gateway_secret)
            .await?;
        writeln!(
            streams.out,
            "secret {namespace}/{gateway_secret}: {identity}"
        )?;
    }
    Ok(Exit::Success)
}

const CREATED_MESSAGE: &str = "made a new authority";
const EXISTS_MESSAGE: &str = "already has a CA, which was left as it is";

/// Creates a CA and writes it to `dir`. An existing CA is only validated. Returns the message for the user.
fn ensure_ca_in_dir(dir: &Path) -> Result<&'static str, Failure> {
    if dir.join("tls.crt").exists() || dir.join("tls.key").exists() {
        let object = format!("authority in {}", dir.display());
        Authority::read(dir).map_err(|source| Error { object, source })?;
        return Ok(EXISTS_MESSAGE);
    }
    let (_, pair) = Authority::create(Some(SystemClock.now()))?;
    pair.keep(dir)?;
    Ok(CREATED_MESSAGE)
}

/// Issues the certificate of one core or gateway. With `--watch`, it then keeps renewing it.
async fn run_peer(args: &Peer, streams: &mut Streams<'_>) -> Result<Exit, Failure> {
    let role = match args.role {
        PeerRole::Core => Role::Core,
        PeerRole::Gateway => Role::Gateway,
    };
    let identity =
        PeerIdentity::new(&args.fleet, role, args.pod_name.as_deref()).map_err(Failure::usage)?;
    // The digest is taken before `issue` reads the CA, so that a CA that is replaced in between causes a renewal.
    let signer_digest = ca_digest(&args.ca);
    issue(args, &identity)?;
    writeln!(streams.out, "{}: {identity}", args.out.display())?;
    if args.watch {
        keep_renewing(args, &identity, signer_digest, streams).await?;
    }
    Ok(Exit::Success)
}

fn issue(args: &Peer, identity: &PeerIdentity) -> Result<(), ca::Error> {
    let authority = Authority::read(&args.ca)?;
    let pair = authority.sign(identity, SystemClock.now())?;
    authority.write(&args.out, &pair).map(drop)
}

/// Returns a digest of the certificate authority's files. Another digest means that the authority was replaced.
fn ca_digest(dir: &Path) -> Option<[u8; 32]> {
    let mut digest = Sha256::new();
    for name in ["tls.crt", "tls.key"] {
        digest.update(Zeroizing::new(fs::read(dir.join(name)).ok()?));
    }
    Some(digest.finalize().into())
}

/// Renews the certificate when it gets old or the CA is replaced, until a stop signal. `signer_digest` identifies the
/// CA that signed the current one. After a failure the old certificate stays in place, and `/readyz` says why.
async fn keep_renewing(
    args: &Peer,
    identity: &PeerIdentity,
    mut signer_digest: Option<[u8; 32]>,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let readiness = Readiness::new();
    let gate = readiness.gate("certificate");
    let tasks = Tasks::new();
    let server = Admin::bind(args.admin_bind, args.admin_port).await?;
    writeln!(streams.out, "probes: http://{}", server.address())?;
    streams.out.flush()?;
    let registry = metrics::registry()?;
    registry.register(Box::new(metrics::gates::Gates::new(readiness.clone())?))?;
    let probes = Probes {
        readiness,
        registry,
    };
    server.serve(admin_port::probes(probes), &tasks);
    gate.open();
    let mut issued_at = SystemClock.instant();
    let renewing = async {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let (now, current_digest) = (SystemClock.instant(), ca_digest(&args.ca));
            let is_old = now.duration_since(issued_at) >= RENEW_AFTER;
            if !is_old && (current_digest.is_none() || current_digest == signer_digest) {
                continue;
            }
            match issue(args, identity) {
                Ok(()) => {
                    info!(%identity, "made a new certificate");
                    gate.open();
                    (issued_at, signer_digest) = (now, current_digest);
                }
                Err(failure) => {
                    let why: &dyn std::error::Error = &failure;
                    error!(
                        error = why,
                        "can't issue a new certificate; the old one stays in use"
                    );
                    gate.shut(failure.to_string());
                }
            }
        }
    };
    let mut signals = Signals::of_process()?;
    tokio::select! {
        _ = signals.next() => {}
        () = renewing => {}
    }
    tasks.stop(SHUTDOWN_GRACE).await.ok();
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn incomplete_ca_is_kept_and_reported() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(ensure_ca_in_dir(dir.path()).unwrap(), CREATED_MESSAGE);
        fs::remove_file(dir.path().join("tls.crt")).unwrap();
        let message = ensure_ca_in_dir(dir.path()).unwrap_err().to_string();
        assert!(message.contains("delete it"), "{message}");
        assert!(message.contains("tls.crt"), "{message}");
    }
}
