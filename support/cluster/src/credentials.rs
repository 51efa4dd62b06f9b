//! Creates the keys, tokens and kubeconfigs for the API server of a test's cluster.

use std::path::{Path, PathBuf};

use aws_lc_rs::{
    encoding::{AsDer as _, PublicKeyX509Der},
    signature::{ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair, KeyPair as _},
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use kube::{
    Config,
    config::{KubeConfigOptions, Kubeconfig},
};
use serde_json::json;

use super::{Error, User};

/// Name of the file with the key that signs service account tokens.
pub(super) const SERVICE_ACCOUNT_KEY: &str = "service-account.pem";

/// Name of the file with the key that verifies service account tokens.
pub(super) const SERVICE_ACCOUNT_PUBLIC_KEY: &str = "service-account.pub.pem";

/// Name of the file with each user's token.
pub(super) const TOKENS: &str = "tokens.csv";

/// Writes the service account key, and for each of `users` a random token and a kubeconfig for the server at `url`.
pub(super) fn write(dir: &Path, url: &str, users: &[User]) -> Result<(), Error> {
    let (private, public) = service_account_keys()?;
    write_private(&dir.join(SERVICE_ACCOUNT_KEY), &private)?;
    write_private(&dir.join(SERVICE_ACCOUNT_PUBLIC_KEY), &public)?;
    let mut lines = Vec::new();
    for user in users {
        let token = uuid::Uuid::new_v4().to_string();
        let (name, groups) = (user.name(), user.groups().join(","));
        lines.push(format!("{token},{name},{name},\"{groups}\"\n"));
        write_kubeconfig(dir, url, user, &token)?;
    }
    write_private(&dir.join(TOKENS), &lines.concat())
}

/// Writes the kubeconfig of `user`. It names the certificate's file, which the server writes when it starts.
fn write_kubeconfig(dir: &Path, url: &str, user: &User, token: &str) -> Result<(), Error> {
    // JSON is YAML.
    let kubeconfig = json!({
        "apiVersion": "v1", "kind": "Config", "current-context": "testbed",
        "clusters": [{ "name": "testbed", "cluster": {
            "server": url, "certificate-authority": dir.join("certs/apiserver.crt"),
        }}],
        "users": [{ "name": user.name(), "user": { "token": token } }],
        "contexts": [{ "name": "testbed", "context": { "cluster": "testbed", "user": user.name() } }],
    });
    write_private(&kubeconfig_path(dir, user), &kubeconfig.to_string())
}

pub(super) fn kubeconfig_path(dir: &Path, user: &User) -> PathBuf {
    dir.join(format!("{}.kubeconfig", user.file_name()))
}

/// Reads a client configuration from a kubeconfig, with the client's own retries off.
pub(super) fn config(path: &Path) -> Result<Config, Error> {
    let to_error = |source| Error::Kubeconfig {
        path: path.to_owned(),
        source: Box::new(source),
    };
    let kubeconfig = Kubeconfig::read_from(path).map_err(to_error)?;
    // Everything that is awaited here is ready at once: no plugin and no file but those above.
    let mut config = futures::executor::block_on(Config::from_custom_kubeconfig(
        kubeconfig,
        &KubeConfigOptions::default(),
    ))
    .map_err(to_error)?;
    config.default_retry = false;
    Ok(config)
}

/// Creates a key pair for service accounts. Returns the private and the public half, as PEM.
fn service_account_keys() -> Result<(String, String), Error> {
    let pair = EcdsaKeyPair::generate(&ECDSA_P256_SHA256_ASN1_SIGNING)
        .map_err(|_unspecified| Error::Key)?;
    let private = pair.to_pkcs8v1().map_err(|_unspecified| Error::Key)?;
    let public: PublicKeyX509Der<'_> = pair
        .public_key()
        .as_der()
        .map_err(|_unspecified| Error::Key)?;
    Ok((
        pem("PRIVATE KEY", private.as_ref()),
        pem("PUBLIC KEY", public.as_ref()),
    ))
}

fn pem(label: &str, der: &[u8]) -> String {
    let encoded = STANDARD.encode(der);
    let mut pem = format!("-----BEGIN {label}-----\n");
    let mut rest = encoded.as_str();
    // RFC 7468: lines of 64 characters.
    while let Some((line, more)) = rest.split_at_checked(64) {
        pem.push_str(line);
        pem.push('\n');
        rest = more;
    }
    pem.push_str(rest);
    pem + &format!("\n-----END {label}-----\n")
}

fn write_private(path: &Path, text: &str) -> Result<(), Error> {
    base::disk::write_private(path, text.as_bytes())
        .map_err(Error::io(format!("write {}", path.display())))
}
