//! Checks the addresses of a `kafka` or `nats` Destination, and reads its Secrets.

use std::sync::Arc;

use brokers::{KafkaTarget, NatsLogin, NatsTarget, Password, Settings, Target, Tls};
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt as _;

use super::{BrokerReceiver, shaper::Shaper};
use crate::forward::{
    Shared,
    health::{problem, problem_of_field},
    no_receiver::NoReceiver,
    objects::ObjectReader,
    secrets::{SecretReader, text, value},
};
use api::{
    Destination,
    destination::{
        BrokerTls, Compression, DestinationReason, Kafka, MAX_KAFKA_REQUEST_BYTES, Nats,
        RequestHeader,
    },
};
use delivery::shape::{InvalidField, MessageShape};
use reports::facts::ForwardProblem;

/// Reads the settings of a broker, with the Secrets that they name.
pub(in crate::forward) struct SettingsReader<'a, 'b> {
    shared: &'a Shared,
    secrets: SecretReader<'a, 'b>,
    destination: &'a Destination,
}

impl<'a, 'b> SettingsReader<'a, 'b> {
    pub(in crate::forward) fn new(
        shared: &'a Shared,
        objects: &'a mut ObjectReader<'b>,
        destination: &'a Destination,
    ) -> Self {
        Self {
            shared,
            secrets: SecretReader::new(objects, destination),
            destination,
        }
    }

    /// Returns the Destination's receiver. It connects only when it is used, and `compile` runs only after a change.
    async fn into_receiver(
        mut self,
        settings: Settings,
        headers: &[RequestHeader],
        compile: impl FnOnce() -> Result<MessageShape, InvalidField>,
    ) -> Result<Arc<BrokerReceiver>, NoReceiver> {
        let header_secrets = self.secrets.header_values(headers).await?;
        let namespace = self.destination.namespace().unwrap_or_default();
        let uid = self.destination.uid().unwrap_or_default();
        let (pool, versions) = (&self.shared.brokers, self.secrets.versions);
        if let Some(known) = pool.known(&uid, &versions) {
            return Ok(known);
        }
        let shaper = Shaper {
            shape: compile().map_err(|it| problem_of_field(&it))?,
            header_secrets,
            namespace: namespace.clone(),
            large_body_lock: self.shared.http.large_body_lock.clone(),
        };
        Ok(pool.insert(&namespace, uid, (settings, shaper), versions))
    }

    pub(in crate::forward) async fn kafka(
        mut self,
        spec: &Kafka,
    ) -> Result<Arc<BrokerReceiver>, NoReceiver> {
        let addresses = self.allowed(&spec.brokers)?;
        let mut sasl = None;
        if let Some(login) = &spec.sasl {
            let secret = self.secrets.sendable(&login.secret_ref.name).await?;
            sasl = Some((login.mechanism, password(&secret)?));
        }
        let max_request_bytes = spec.max_request_bytes.unwrap_or(MAX_KAFKA_REQUEST_BYTES);
        let settings = Settings {
            addresses,
            tls: self.tls(spec.tls.as_ref(), spec.plaintext).await?,
            target: Target::Kafka(KafkaTarget {
                topic: spec.topic.clone(),
                sasl,
                compression: spec.compression.unwrap_or(Compression::None),
                max_request_bytes: max_request_bytes as usize,
            }),
        };
        let compile = || MessageShape::for_kafka(spec);
        self.into_receiver(settings, &spec.headers, compile).await
    }

    pub(in crate::forward) async fn nats(
        mut self,
        spec: &Nats,
    ) -> Result<Arc<BrokerReceiver>, NoReceiver> {
        let addresses = self.allowed(&spec.servers)?;
        let mut login = None;
        if let Some(name) = &spec.secret_ref {
            login = Some(nats_login(&*self.secrets.sendable(&name.name).await?)?);
        }
        let settings = Settings {
            addresses,
            tls: self.tls(spec.tls.as_ref(), spec.plaintext).await?,
            target: Target::Nats(NatsTarget {
                subject: spec.subject.clone(),
                login,
                is_handshake_first: spec.handshake_first,
            }),
        };
        let compile = || MessageShape::for_nats(spec);
        self.into_receiver(settings, &spec.headers, compile).await
    }

    /// Returns the addresses if the operator has listed all of them.
    fn allowed(&self, addresses: &[String]) -> Result<Vec<String>, ForwardProblem> {
        let listed = &self.shared.gateway.allowed_brokers;
        let is_listed = |address: &str| listed.iter().any(|it| it.eq_ignore_ascii_case(address));
        if let Some(address) = addresses.iter().find(|address| !is_listed(address)) {
            let message = format!(
                "{address} isn't among the brokers that gateways may reach: an administrator adds it to gateway.allowedBrokers of the chart (--allowed-brokers)"
            );
            return Err(problem(DestinationReason::AddressRefused, &message));
        }
        Ok(addresses.to_vec())
    }

    async fn tls(
        &mut self,
        spec: Option<&BrokerTls>,
        is_plaintext: bool,
    ) -> Result<Option<Tls>, NoReceiver> {
        match spec {
            _ if is_plaintext => Ok(None),
            Some(spec) => self.secrets.tls(spec).await.map(Some),
            None => Ok(Some(Tls::default())),
        }
    }
}

fn password(secret: &Secret) -> Result<Password, ForwardProblem> {
    Ok(Password {
        username: text(secret, "username")?,
        password: value(secret, "password")?,
    })
}

fn nats_login(secret: &Secret) -> Result<NatsLogin, ForwardProblem> {
    let has = |key| secret.data.iter().any(|data| data.contains_key(key));
    if has("creds") {
        value(secret, "creds").map(NatsLogin::Credentials)
    } else if has("token") {
        value(secret, "token").map(NatsLogin::Token)
    } else if has("username") || has("password") {
        password(secret).map(NatsLogin::Password)
    } else {
        let message = format!(
            "Secret {} has no login for NATS: give it the key creds, or token, or username and password",
            secret.name_any()
        );
        Err(problem(DestinationReason::SecretUnusable, &message))
    }
}
