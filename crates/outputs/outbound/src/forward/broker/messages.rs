//! Turns a broker's error into the reason and the message of a status. It does no I/O.

use brokers::{Error, ErrorKind, KafkaTarget, NatsTarget, Settings, Target};
use secrecy::ExposeSecret as _;

use crate::{
    forward::health::problem,
    redact::{redacted, redacted_quote},
    target::errors::tls_advice,
};
use api::destination::DestinationReason;
use base::quote::Quote;
use reports::facts::ForwardProblem;

/// A broker's failure in our own words, and in the broker's. Neither has the Destination's secret.
#[derive(Clone)]
pub(in crate::forward) struct Explained {
    pub(in crate::forward) problem: ForwardProblem,
    pub(in crate::forward) quote: Option<Quote>,
}

/// Says what is wrong and what to do.
pub(super) fn explain(error: &Error, settings: &Settings) -> Explained {
    explain_at(error, settings, "")
}

/// Explains an error of an event whose subject comes from `tokens`.
pub(super) fn explain_subject(error: &Error, settings: &Settings) -> Explained {
    explain_at(error, settings, " with an event's tokens")
}

fn explain_at(error: &Error, settings: &Settings, subject_suffix: &str) -> Explained {
    let (broker, field, place, size_limits) = match &settings.target {
        Target::Kafka(KafkaTarget { topic, .. }) => (
            "Kafka",
            "spec.kafka",
            format!("the topic {topic}"),
            "the topic's max.message.bytes, or spec.kafka.maxRequestBytes",
        ),
        Target::Nats(NatsTarget { subject, .. }) => (
            "NATS",
            "spec.nats",
            format!("the subject {subject}{subject_suffix}"),
            "the server's max_payload or the stream's max_msg_size",
        ),
    };
    let broker = format!("{broker} at {}", settings.addresses.join(","));
    let (reason, text) = match (error.kind, &settings.target) {
        (ErrorKind::Unreachable | ErrorKind::Timeout, _) => {
            let mode = settings.tls.as_ref().map_or("without TLS", |_| "with TLS");
            let advice = connection_advice(error, settings, field);
            let text = format!("{broker} can't be reached {mode}: {advice}");
            (DestinationReason::Unreachable, text)
        }
        (ErrorKind::AdvertisedUnreachable, _) => (
            DestinationReason::Unreachable,
            format!(
                "{broker} answers, but the brokers that it advertises don't: check its advertised.listeners, and that networkPolicy.gatewayEgress admits them"
            ),
        ),
        (ErrorKind::Slow, _) => (
            DestinationReason::ReceiverFails,
            format!(
                "{broker} answers, but doesn't store all events in time: look for a quota, too few replicas in sync, or one broker that can't be reached"
            ),
        ),
        (ErrorKind::Unacknowledged, _) => (
            DestinationReason::ReceiverFails,
            format!(
                "{broker} is connected, but nothing acknowledges {place}: its stream is overloaded or has no_ack, or only a subscriber listens there"
            ),
        ),
        (ErrorKind::Refused, _) => (
            DestinationReason::ReceiverRefuses,
            format!("{broker} refuses the login, or its right to write to {place}"),
        ),
        (ErrorKind::TopicMissing, Target::Kafka(KafkaTarget { topic, .. })) => (
            DestinationReason::TopicMissing,
            format!("{broker} has no topic {topic}: create it"),
        ),
        (ErrorKind::TopicMissing, Target::Nats(_)) => (
            DestinationReason::TopicMissing,
            format!("{broker} has no JetStream stream for {place}: create one"),
        ),
        (ErrorKind::SecretUnusable, _) => (
            DestinationReason::SecretUnusable,
            format!("a Secret that {field} names can't be used: correct it"),
        ),
        (ErrorKind::TooLarge, _) => (
            DestinationReason::TooLarge,
            format!("the event is too large for {broker}: raise {size_limits}"),
        ),
        (ErrorKind::KeyMissing, _) => (
            DestinationReason::ReceiverFails,
            format!(
                "{broker} refuses an event without a key, so {place} is probably compacted: set `key` in the Ingestor's entry, and name another topic for the events that have none"
            ),
        ),
        (ErrorKind::Other, _) => (
            DestinationReason::ReceiverFails,
            format!("{broker} fails on {place}"),
        ),
    };
    with_details(reason, &text, error, settings)
}

fn with_details(
    reason: DestinationReason,
    text: &str,
    error: &Error,
    settings: &Settings,
) -> Explained {
    let redact = |text: &str| match settings.login_secret() {
        Some(secret) => redacted(text, secret.expose_secret()),
        None => text.to_owned(),
    };
    let problem = match error.detail.as_str() {
        "" => problem(reason, text),
        detail => problem(reason, &format!("{text}: {}", redact(detail))),
    };
    let quote = error.quote.as_ref();
    let quote = quote.and_then(|it| redacted_quote(it.expose(), redact));
    Explained { problem, quote }
}

fn connection_advice(error: &Error, settings: &Settings, field: &str) -> String {
    // Kafka's client verifies certificates by itself, and refuses such a one even if `tls.ca` has it.
    if matches!(settings.target, Target::Kafka(_)) && error.detail.contains("CaUsedAsEndEntity") {
        return "its certificate is marked as that of an authority: make it with `-addext basicConstraints=critical,CA:FALSE`, or sign it with a separate authority".to_owned();
    }
    let advice = tls_advice(&error.detail, &format!("name it in {field}.tls.ca"));
    let handshake = match &settings.target {
        Target::Nats(_) if settings.tls.is_some() => {
            ", that spec.nats.handshakeFirst is as its handshake_first"
        }
        Target::Nats(_) | Target::Kafka(_) => "",
    };
    advice.unwrap_or_else(|| format!(
        "check that it is running, that TLS and login of {field} match its listener{handshake}, and that networkPolicy.gatewayEgress admits it"
    ))
}

/// Explains why a topic or stream that took events a moment ago doesn't answer.
pub(super) fn explain_election(settings: &Settings) -> Explained {
    let message = format!(
        "the topic or stream at {} took events until now, and doesn't answer: it is electing a leader, or was deleted",
        settings.addresses.join(",")
    );
    Explained {
        problem: problem(DestinationReason::ReceiverFails, &message),
        quote: None,
    }
}

#[cfg(test)]
mod tests {
    use brokers::NatsLogin;

    use super::*;

    #[test]
    fn the_brokers_words_stay_apart_and_lose_the_secret() {
        let settings = Settings {
            addresses: vec!["nats:4222".into()],
            tls: None,
            target: Target::Nats(NatsTarget {
                subject: "hooks".into(),
                login: Some(NatsLogin::Token("t0ken-of-the-shop".into())),
                is_handshake_first: false,
            }),
        };
        let error = Error {
            kind: ErrorKind::Refused,
            detail: "authorization violation".into(),
            quote: Quote::new("unknown token t0ken-of-the-shop"),
        };
        let Explained { problem, quote } = explain(&error, &settings);
        assert_eq!(
            problem.message,
            "NATS at nats:4222 refuses the login, or its right to write to the subject hooks: authorization violation"
        );
        assert_eq!(quote.unwrap().expose(), "unknown token …");
    }
}
