//! Keeps a fleet's certificate authority, and the certificate that its gateways share, in Secrets.

use k8s_openapi::api::core::v1::Secret;
use kube::Client;
use serde_json::{Value, json};
use zeroize::Zeroizing;

use super::{CREATED_MESSAGE, EXISTS_MESSAGE, Error};
use base::time::{Clock as _, SystemClock};
use command::{Failure, cluster};
use ops::kube::failure::Failure as ApiFailure;
use peer::{PeerIdentity, Role, ca::Authority};

pub(super) struct FleetSecrets<'a> {
    pub(super) client: &'a Client,
    pub(super) namespace: &'a str,
    pub(super) fleet: &'a str,
}

impl FleetSecrets<'_> {
    /// Returns the authority in the Secret `name`, which is made if there is none, and the message for the user.
    pub(super) async fn ensure_ca(&self, name: &str) -> Result<(Authority, &'static str), Failure> {
        if let Some(authority) = self.read_ca(name).await? {
            return Ok((authority, EXISTS_MESSAGE));
        }
        let (authority, pair) = Authority::create(Some(SystemClock.now()))?;
        let data = json!({ "tls.crt": pair.certificate, "tls.key": *pair.key });
        match self.create(name, &data).await {
            Ok(_) => Ok((authority, CREATED_MESSAGE)),
            // Another process has created the Secret meanwhile, so its CA is used.
            Err(failure) if failure.cause.code() == Some(409) => {
                let authority = self.read_ca(name).await?.ok_or(failure)?;
                Ok((authority, EXISTS_MESSAGE))
            }
            Err(failure) => Err(failure.into()),
        }
    }

    /// Puts a new certificate for all gateways into the Secret `name`, with its key and the authority's certificate.
    pub(super) async fn issue_for_gateways(
        &self,
        authority: &Authority,
        name: &str,
    ) -> Result<PeerIdentity, Failure> {
        let identity =
            PeerIdentity::new(self.fleet, Role::Gateway, None).map_err(Failure::usage)?;
        let pair = authority.sign_shared(&identity, SystemClock.now())?;
        let data = json!({
            "ca.crt": authority.certificate(), "tls.crt": pair.certificate, "tls.key": *pair.key,
        });
        let patch = json!({ "stringData": data });
        match cluster::merge_patch(self.client, self.title(name), self.uri(name), &patch).await {
            Err(failure) if failure.cause.code() == Some(404) => self.create(name, &data).await?,
            patched => patched?,
        };
        Ok(identity)
    }

    async fn read_ca(&self, name: &str) -> Result<Option<Authority>, Failure> {
        let object = self.title(name);
        let secret = cluster::get_optional(self.client, object.clone(), self.uri(name)).await?;
        let Some(secret) = secret else {
            return Ok(None);
        };
        let data = serde_json::from_value::<Secret>(secret)?.data;
        let text = |name: &str| {
            let stored = data.as_ref().and_then(|data| data.get(name));
            let bytes = stored.map_or(&[][..], |bytes| &bytes.0);
            Zeroizing::new(String::from_utf8_lossy(bytes).into_owned())
        };
        let (certificate, key) = (text("tls.crt"), text("tls.key"));
        let authority = Authority::of(("tls.crt".into(), &certificate), ("tls.key".into(), &key));
        Ok(Some(authority.map_err(|source| Error { object, source })?))
    }

    async fn create(&self, name: &str, data: &Value) -> Result<Value, ApiFailure> {
        let secret = json!({
            "apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/tls",
            "metadata": { "name": name, "labels": { "zen.io/fleet": self.fleet } },
            "stringData": data,
        });
        cluster::create(self.client, self.title(name), self.collection(), &secret).await
    }

    fn title(&self, name: &str) -> String {
        format!("secret {}/{name}", self.namespace)
    }

    fn collection(&self) -> String {
        format!("/api/v1/namespaces/{}/secrets", self.namespace)
    }

    fn uri(&self, name: &str) -> String {
        format!("{}/{name}", self.collection())
    }
}
