//! Reads the Secrets of a Destination that gets forwarded events, and notes their versions.

use std::sync::Arc;

use brokers::Tls;
use http::HeaderValue;
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt as _;
use secrecy::{ExposeSecret as _, SecretString};

use super::{
    health::{problem, problem_of},
    no_receiver::{NoReceiver, NoReceiverCause, read_failed},
    objects::ObjectReader,
};
use crate::target::{
    errors::secret_read_error,
    secrets::{check_secret_type, secret_value, shared_secret},
};
use api::{
    Destination,
    destination::{BrokerTls, DestinationReason, RequestHeader, ValueRef},
};
use delivery::shape::header_value;
use reports::facts::ForwardProblem;

/// The Destination's generation and the `resourceVersion` of each Secret of which a receiver was made.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Versions {
    destination: Option<i64>,
    secrets: Vec<Option<String>>,
}

pub(super) struct SecretReader<'a, 'b> {
    objects: &'a mut ObjectReader<'b>,
    pub(super) versions: Versions,
}

impl<'a, 'b> SecretReader<'a, 'b> {
    pub(super) const fn new(objects: &'a mut ObjectReader<'b>, destination: &Destination) -> Self {
        let versions = Versions {
            destination: destination.metadata.generation,
            secrets: Vec::new(),
        };
        Self { objects, versions }
    }

    /// Reads a Secret whose values may go to the receiver. That of a service account has a key `token`, too.
    pub(super) async fn sendable(&mut self, name: &str) -> Result<Arc<Secret>, NoReceiver> {
        let secret = self.read(name).await?;
        check_secret_type(&secret).map_err(|error| problem_of(&error))?;
        Ok(secret)
    }

    /// Returns a value for each header with a `secretRef`.
    pub(super) async fn header_values(
        &mut self,
        headers: &[RequestHeader],
    ) -> Result<Vec<HeaderValue>, NoReceiver> {
        let mut values = Vec::new();
        for header in headers {
            let Some(reference) = &header.secret_ref else {
                continue;
            };
            let text = referenced_value(&*self.sendable(&reference.name).await?, reference)?;
            let mut value = header_value(text.expose_secret()).map_err(|why| {
                let message = format!(
                    "Secret {} can't be used for {}: {why}",
                    reference.name, header.name
                );
                problem(DestinationReason::SecretUnusable, &message)
            })?;
            value.set_sensitive(true);
            values.push(value);
        }
        Ok(values)
    }

    /// These Secrets may have the type `kubernetes.io/tls`: a private key is only used, and never sent.
    pub(super) async fn tls(&mut self, spec: &BrokerTls) -> Result<Tls, NoReceiver> {
        let mut tls = Tls::default();
        if let Some(ca) = &spec.ca {
            tls.ca = Some(text(&*self.read(&ca.secret_ref.name).await?, "ca.crt")?);
        }
        if let Some(client) = &spec.client_secret_ref {
            let secret = self.read(&client.name).await?;
            tls.client = Some((text(&secret, "tls.crt")?, value(&secret, "tls.key")?));
        }
        Ok(tls)
    }

    async fn read(&mut self, name: &str) -> Result<Arc<Secret>, NoReceiver> {
        let secret = self.objects.secret(name).await.map_err(|failure| {
            let error = secret_read_error(&failure, self.objects.namespace, name);
            let mut failed = read_failed(&failure, problem_of(&error));
            if failed.cause == NoReceiverCause::Forbidden {
                failed.cause = NoReceiverCause::SecretForbidden;
            }
            failed
        })?;
        self.versions.secrets.push(secret.resource_version());
        Ok(secret)
    }
}

fn referenced_value(secret: &Secret, reference: &ValueRef) -> Result<SecretString, ForwardProblem> {
    secret_value(reference, secret.data.clone().unwrap_or_default())
        .map_err(|error| problem_of(&error))
}

pub(super) fn value(secret: &Secret, key: &str) -> Result<SecretString, ForwardProblem> {
    let (name, key) = (secret.name_any(), Some(key.to_owned()));
    let data = secret.data.clone().unwrap_or_default();
    shared_secret(&ValueRef { name, key }, data).map_err(|error| problem_of(&error))
}

pub(super) fn text(secret: &Secret, key: &str) -> Result<String, ForwardProblem> {
    Ok(base::secret::trimmed(value(secret, key)?.expose_secret()).to_owned())
}
