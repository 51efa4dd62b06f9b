//! Writes forwarded events to Kafka and to NATS `JetStream` (ADR 0037).
//!
//! A [`Client`] only connects, sends, and says what kind of error it met. The caller decides what is sent again.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

mod kafka;
mod nats;
mod tls;

use std::fmt;

use secrecy::SecretString;

pub use self::tls::Tls;
use self::{kafka::KafkaClient, nats::NatsClient};
use api::destination::{Compression, SaslMechanism};
use base::{Event, quote::Quote};

/// Name under which brokers list our connections.
const CLIENT_NAME: &str = "zen-fabric";

/// A Destination's broker, with the values of its Secrets.
#[derive(Debug)]
pub struct Settings {
    /// Each is `host:port`.
    pub addresses: Vec<String>,
    /// `None`: plain text.
    pub tls: Option<Tls>,
    pub target: Target,
}

#[derive(Debug)]
pub enum Target {
    Kafka(KafkaTarget),
    Nats(NatsTarget),
}

#[derive(Debug)]
pub struct KafkaTarget {
    pub topic: String,
    pub sasl: Option<(SaslMechanism, Password)>,
    pub compression: Compression,
    pub max_request_bytes: usize,
}

#[derive(Debug)]
pub struct NatsTarget {
    pub subject: String,
    pub login: Option<NatsLogin>,
    pub is_handshake_first: bool,
}

#[derive(Debug)]
pub struct Password {
    pub username: String,
    pub password: SecretString,
}

#[derive(Debug)]
pub enum NatsLogin {
    /// Content of a `.creds` file: a JWT and the seed of its key.
    Credentials(SecretString),
    Token(SecretString),
    Password(Password),
}

impl Settings {
    /// Returns the secret value that the broker gets to see, and so might quote in an error.
    #[must_use]
    pub fn login_secret(&self) -> Option<&SecretString> {
        match &self.target {
            Target::Kafka(kafka) => kafka.sasl.as_ref().map(|(_, login)| &login.password),
            Target::Nats(nats) => nats.login.as_ref().map(|login| match login {
                NatsLogin::Credentials(secret) | NatsLogin::Token(secret) => secret,
                NatsLogin::Password(login) => &login.password,
            }),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorKind {
    /// There is no connection, or no answer on it.
    Unreachable,
    /// Kafka answers at the Destination's addresses, but not at those that it advertises.
    AdvertisedUnreachable,
    /// Kafka hasn't answered for this event in time. Only other events can tell whether it is away or slow.
    Timeout,
    /// The broker answers, but doesn't store events in time. The client is intact.
    Slow,
    /// NATS is connected, and has neither stored nor refused the event in time.
    Unacknowledged,
    /// The login is wrong, or lacks a right.
    Refused,
    /// The topic doesn't exist, or no stream covers the subject.
    TopicMissing,
    /// A certificate, a key or a login can't be read.
    SecretUnusable,
    /// This event exceeds a limit of the broker, the topic or the stream.
    TooLarge,
    /// The topic refuses this event, which has no key, as a compacted topic does.
    KeyMissing,
    Other,
}

#[derive(Clone, Debug)]
pub struct Error {
    pub kind: ErrorKind,
    /// Our own words, an error code, or what the client library says of a connection. It may be empty.
    pub detail: String,
    /// A text that may have the broker's words. [`Settings::login_secret`] is to be redacted in both texts.
    pub quote: Option<Quote>,
}

impl Error {
    fn quoting(self, text: impl fmt::Display) -> Self {
        let quote = Quote::new(&text.to_string());
        Self { quote, ..self }
    }
}

impl ErrorKind {
    fn with(self, detail: impl fmt::Display) -> Error {
        Error {
            kind: self,
            detail: detail.to_string(),
            quote: None,
        }
    }
}

/// Connections to one broker, for one topic or subject. They close when this is dropped.
pub struct Client(Protocol);

enum Protocol {
    Kafka(Box<KafkaClient>),
    Nats(Box<NatsClient>),
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").finish_non_exhaustive()
    }
}

impl Client {
    /// Connects and logs in. For Kafka it also checks that the topic exists.
    pub async fn connect(settings: &Settings) -> Result<Self, Error> {
        let (addresses, tls) = (&settings.addresses, settings.tls.as_ref());
        let protocol = match &settings.target {
            Target::Kafka(target) => {
                let connecting = KafkaClient::connect(addresses, tls, target);
                Protocol::Kafka(Box::new(Box::pin(connecting).await?))
            }
            Target::Nats(target) => {
                let connecting = NatsClient::connect(addresses, tls, target);
                Protocol::Nats(Box::new(Box::pin(connecting).await?))
            }
        };
        Ok(Self(protocol))
    }

    /// Sends the copy of an event, and waits until the broker has stored it. After an error it may be stored too.
    /// NATS appends `subject_suffix` to its subject.
    pub async fn send(&self, copy: Event, subject_suffix: &str) -> Result<(), Error> {
        match &self.0 {
            Protocol::Kafka(client) => client.send(&copy).await,
            Protocol::Nats(client) => client.send(copy, subject_suffix).await,
        }
    }

    /// Asks Kafka for new partitions. By itself, the client asks only after an error.
    pub async fn refresh(&self) -> Result<(), Error> {
        match &self.0 {
            Protocol::Kafka(client) => Box::pin(client.refresh()).await,
            Protocol::Nats(_) => Ok(()),
        }
    }
}
