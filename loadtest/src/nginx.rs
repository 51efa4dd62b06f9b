//! Runs nginx as a baseline: the cheapest way to answer a request, or to pass it to a service.

use std::{net::SocketAddr, path::Path, time::Duration};

use cluster::Process;
use harness::{
    error::{Attempt as _, Result},
    objects::eventually,
};
use tempfile::TempDir;

/// One process of nginx, which ends when this is dropped.
pub(crate) struct Nginx {
    pub(crate) address: SocketAddr,
    pub(crate) pids: Vec<u32>,
    _process: Process,
    _dir: TempDir,
}

impl Nginx {
    /// Starts an nginx that passes each request to `upstream`.
    pub(crate) async fn proxying(scratch: &Path, upstream: SocketAddr) -> Result<Self> {
        let upstream = format!(
            "upstream receiver {{ server {upstream}; keepalive 256; keepalive_requests 1000000; }}"
        );
        let location = r#"proxy_pass http://receiver; proxy_http_version 1.1; proxy_set_header Connection "";"#;
        Self::start(scratch, &upstream, location).await
    }

    /// Starts an nginx that answers each request with 202, and neither verifies nor stores it.
    pub(crate) async fn accepting(scratch: &Path) -> Result<Self> {
        Self::start(scratch, "", "return 202;").await
    }

    async fn start(scratch: &Path, upstream: &str, location: &str) -> Result<Self> {
        let attempt = "start nginx, which must be on the PATH (Debian: nginx-light)";
        let dir = tempfile::tempdir_in(scratch).attempt(attempt)?;
        let prefix = dir.path().canonicalize().attempt(attempt)?;
        let address = testbed::ports::reserve_address().attempt(attempt)?;
        std::fs::write(
            prefix.join("nginx.conf"),
            config(address, upstream, location),
        )
        .attempt(attempt)?;
        let flags = ["-e", "stderr", "-c", "nginx.conf", "-p"].map(Into::into);
        let args = flags.into_iter().chain([prefix.clone().into()]).collect();
        let process = Process::alone("nginx".into(), args, prefix.join("log")).attempt(attempt)?;
        process.start().attempt(attempt)?;
        let listens = async || Ok(tokio::net::TcpStream::connect(address).await.is_ok());
        let listening = eventually("it listens", Duration::from_secs(10), listens);
        listening.await.attempt(attempt)?;
        Ok(Self {
            address,
            pids: process.id().into_iter().collect(),
            _process: process,
            _dir: dir,
        })
    }
}

/// Returns a configuration at its best: no log, and connections that stay open on both sides.
fn config(listen: SocketAddr, upstream: &str, location: &str) -> String {
    format!(
        "
daemon off;
master_process off;
pid nginx.pid;
events {{ worker_connections 1000; }}
http {{
  access_log off;
  keepalive_requests 1000000;
  client_body_temp_path tmp;
  proxy_temp_path tmp;
  fastcgi_temp_path tmp;
  uwsgi_temp_path tmp;
  scgi_temp_path tmp;
  {upstream}
  server {{
    listen {listen};
    location / {{ {location} }}
  }}
}}
"
    )
}
