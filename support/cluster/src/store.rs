//! A real S3 server for tests, on the loopback interface. It is `SeaweedFS`, which `make tools` provides.

mod checkpoints;
mod link;
mod traffic;

use std::{
    ffi::OsString,
    fs,
    io::{Error, Result},
    net::{Ipv4Addr, SocketAddr},
    path::Path,
    time::Duration,
};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use tempfile::TempDir;
use testbed::ports;

pub use self::checkpoints::StoredCheckpoint;
pub use self::{link::Link, traffic::Traffic};
use crate::Process;
use base::testing::provided;

/// Variables with which a gateway logs in. Without static credentials, it would ask a cloud's metadata service.
pub const ENVIRONMENT: [(&str, &str); 4] = [
    ("AWS_ACCESS_KEY_ID", "AKIAZENFABRICTESTS01"),
    ("AWS_SECRET_ACCESS_KEY", "k4Rw-9tXb-2mQv-7hLc"),
    ("AWS_REGION", "us-east-1"),
    ("NO_PROXY", "127.0.0.1"),
];

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tools/seaweedfs.sh");

/// Longest time for a start. It takes seconds on a machine that does nothing else.
const PATIENCE: Duration = Duration::from_mins(3);

/// The server's process, which ends when this is dropped.
#[derive(Debug)]
pub struct Store {
    address: SocketAddr,
    // Ends before its folder is deleted.
    process: Process,
    dir: TempDir,
}

impl Store {
    /// Starts a server with a new folder in `parent`, and waits until its bucket `zen` takes objects.
    pub async fn start(parent: &Path) -> Result<Self> {
        // The script needs it too, but this error says how to get it.
        provided::find("seaweedfs").map_err(Error::other)?;
        let dir = tempfile::tempdir_in(parent.canonicalize()?)?;
        let key = BASE64_STANDARD.encode(rand::random::<[u8; 32]>());
        fs::write(dir.path().join("keys"), key + "\n")?;

        let port = ports::reserve()?;
        let mut args = variables();
        args.extend([SCRIPT.into(), dir.path().into(), port.to_string().into()]);
        for _ in 1..8 {
            args.push(ports::reserve()?.to_string().into());
        }
        let process = Process::alone("env".into(), args, dir.path().join("log"));
        let store = Self {
            address: (Ipv4Addr::LOCALHOST, port).into(),
            process: process.map_err(Error::other)?,
            dir,
        };
        store.process.start().map_err(Error::other)?;
        store.until_ready().await?;
        Ok(store)
    }

    async fn until_ready(&self) -> Result<()> {
        let is_ready = async {
            while self.process.is_running() {
                if self.dir.path().join("ready").exists() {
                    return true;
                }
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
            false
        };
        if tokio::time::timeout(PATIENCE, is_ready).await == Ok(true) {
            return Ok(());
        }
        let log = self.process.log_tail();
        Err(Error::other(format!("SeaweedFS takes no object:\n{log}")))
    }

    /// Returns the id of the server's process, while it runs.
    #[must_use]
    pub fn pid(&self) -> Option<u32> {
        self.process.id()
    }

    /// Starts a proxy in front of the server. Gateways with different links can be cut off one by one.
    pub async fn link(&self) -> Result<Link> {
        Link::start(self.address).await
    }

    /// Returns the bucket that [`Store::flags`] names, without a link in between.
    pub fn bucket(&self, prefix: &str) -> Result<store::Bucket> {
        let location = store::Location {
            url: format!("s3://zen/{prefix}"),
            endpoint: Some(format!("http://{}", self.address)),
            ca_files: Vec::new(),
            proxy: None,
            proxy_login: None,
        };
        store::Bucket::open_for_test(&location, &self.dir.path().join("keys"), &ENVIRONMENT)
            .map_err(Error::other)
    }

    /// Returns the flags of a gateway that keeps its journals below `prefix`, and reaches the server through `link`.
    #[must_use]
    pub fn flags(&self, link: &Link, prefix: &str) -> Vec<String> {
        let keys = self.dir.path().join("keys");
        vec![
            format!("--store=s3://zen/{prefix}"),
            format!("--store-endpoint=http://{}", link.proxy.address()),
            format!("--store-key-file={}", keys.display()),
        ]
    }
}

/// Returns [`ENVIRONMENT`] as arguments of the program `env`.
#[must_use]
pub fn variables() -> Vec<OsString> {
    let assignments = ENVIRONMENT.map(|(name, value)| format!("{name}={value}").into());
    assignments.to_vec()
}
