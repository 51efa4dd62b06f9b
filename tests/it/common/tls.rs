//! Issues certificates: for gateways and cores, for webhook senders, and for a test's own server.

use std::sync::Arc;

use peer::{Credentials, Files, PeerIdentity, Role, ca::Dev};
use prometheus::Registry;
use rcgen::{BasicConstraints, Certificate, CertificateParams, IsCa, Issuer, KeyPair};
use rustls::{ServerConfig, pki_types::PrivateKeyDer};
use tempfile::TempDir;
use tokio_rustls::TlsAcceptor;

/// A certificate authority for gateways and cores, in a folder of its own.
#[derive(Debug)]
pub(crate) struct PeerCa {
    pub(crate) ca: Dev,
    pub(crate) dir: TempDir,
}

impl PeerCa {
    pub(crate) fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let ca = Dev::create(dir.path()).unwrap();
        Self { ca, dir }
    }

    pub(crate) fn issue(&self, fleet: &str, role: Role, pod: Option<&str>) -> Files {
        let identity = PeerIdentity::new(fleet, role, pod).unwrap();
        self.ca.issue(&identity).unwrap()
    }

    pub(crate) async fn core(&self, fleet: &str, pod: Option<&str>) -> Arc<Credentials> {
        let files = self.issue(fleet, Role::Core, pod);
        Credentials::load(files, &Registry::new()).await.unwrap()
    }
}

/// A certificate authority for the client certificates of webhook senders.
pub(crate) struct ClientCa {
    pub(crate) pem: String,
    issuer: Issuer<'static, KeyPair>,
}

impl ClientCa {
    pub(crate) fn new() -> Self {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().unwrap();
        let pem = params.self_signed(&key).unwrap().pem();
        let issuer = Issuer::new(params, key);
        Self { pem, issuer }
    }

    pub(crate) fn issue(&self, dns_name: &str) -> (Certificate, KeyPair) {
        let params = CertificateParams::new([dns_name.to_owned()]).unwrap();
        let key = KeyPair::generate().unwrap();
        (params.signed_by(&key, &self.issuer).unwrap(), key)
    }

    /// Issues a certificate by which an API server knows a user and their group.
    pub(crate) fn issue_to_user(&self, name: &str, group: &str) -> (Certificate, KeyPair) {
        let mut params = CertificateParams::default();
        params
            .distinguished_name
            .push(rcgen::DnType::CommonName, name);
        params
            .distinguished_name
            .push(rcgen::DnType::OrganizationName, group);
        let key = KeyPair::generate().unwrap();
        (params.signed_by(&key, &self.issuer).unwrap(), key)
    }
}

/// Returns the TLS side of a server with these host names and this protocol, and its self-signed certificate as PEM.
pub(crate) fn tls_acceptor(hosts: &[&str], alpn: &[u8]) -> (TlsAcceptor, String) {
    let hosts: Vec<String> = hosts.iter().map(|host| (*host).to_owned()).collect();
    let made = rcgen::generate_simple_self_signed(hosts).unwrap();
    let key = PrivateKeyDer::Pkcs8(made.signing_key.serialize_der().into());
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![made.cert.der().clone()], key)
        .unwrap();
    config.alpn_protocols = vec![alpn.to_vec()];
    (TlsAcceptor::from(Arc::new(config)), made.cert.pem())
}
