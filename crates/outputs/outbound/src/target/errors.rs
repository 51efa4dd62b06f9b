//! Explains why nothing can be sent to a Destination's receiver. It does no I/O.

use std::io::ErrorKind;

use api::{DestinationSpec, annotations::DELIVER_TO, destination::DestinationReason};
use ops::kube::failure::Failure;
use reports::outgoing::NotSent;

/// Returns the error for a message that the gateway holds back, with reason and message for the condition `Ready`.
pub(crate) fn not_sent(reason: DestinationReason, message: &str) -> NotSent {
    NotSent::Held {
        reason: reason.as_str().to_owned(),
        message: message.to_owned(),
    }
}

pub(crate) fn cannot_build(error: impl std::fmt::Display) -> NotSent {
    not_sent(
        DestinationReason::Unreadable,
        &format!("the message can't be made: {error}"),
    )
}

pub(crate) fn destination_read_error(failure: &Failure) -> NotSent {
    if failure.cause.code() == Some(403) {
        let message =
            "gateways may not read Destinations: install the chart with gateway.deliveries: true";
        return not_sent(DestinationReason::Forbidden, message);
    }
    not_sent(DestinationReason::ReadFailed, &failure.to_string())
}

pub(crate) fn secret_read_error(failure: &Failure, namespace: &str, name: &str) -> NotSent {
    match failure.cause.code() {
        Some(404) => {
            let message = format!("there is no Secret {namespace}/{name}: create it");
            not_sent(DestinationReason::SecretMissing, &message)
        }
        Some(403) => {
            let message = format!(
                "gateways may not read Secret {namespace}/{name}: {}",
                reports::facts::how_to_grant("secret", name)
            );
            not_sent(DestinationReason::SecretForbidden, &message)
        }
        _ => not_sent(DestinationReason::ReadFailed, &failure.to_string()),
    }
}

/// Returns what to do about a failed TLS handshake, by the words of rustls in its error. `own_ca` says where a
/// certificate authority is named.
pub(crate) fn tls_advice(error: &str, own_ca: &str) -> Option<String> {
    if error.contains("NoApplicationProtocol") {
        return Some("gateways speak only HTTP/1.1: enable it at the service".to_owned());
    }
    pki::advice(error, own_ca, "name one in tls.clientSecretRef")
}

/// Explains why a request to the receiver of `spec` got no response.
pub(crate) fn request_error(error: &fetch::Error, spec: &DestinationSpec) -> NotSent {
    let own_ca = match spec.http {
        Some(_) => {
            "name it in spec.http.tls.ca, or without tls start the gateways with --fetch-ca FILE (gateway.trustedCa of the chart)"
        }
        None => "start the gateways with --fetch-ca FILE (gateway.trustedCa of the chart)",
    };
    let unreachable = |other_advice: Option<&str>| {
        let why = error.with_causes();
        let advice = tls_advice(&why, own_ca).or_else(|| other_advice.map(str::to_owned));
        let advice = advice
            .map(|advice| format!("; {advice}"))
            .unwrap_or_default();
        not_sent(DestinationReason::Unreachable, &format!("{why}{advice}"))
    };
    match error {
        fetch::Error::Refused { host, range } => {
            let message = format!(
                "{host} has {range} address. Receivers must have a public address, or a private one that the annotation {DELIVER_TO} of the Namespace lists"
            );
            not_sent(DestinationReason::AddressRefused, &message)
        }
        fetch::Error::Url(why) => {
            let message = format!(
                "the URL {why}; only a host with a private address that the annotation {DELIVER_TO} of the Namespace lists may use HTTP"
            );
            not_sent(DestinationReason::AddressRefused, &message)
        }
        fetch::Error::Connect { source, .. }
            if matches!(
                source.kind(),
                ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset
            ) =>
        {
            unreachable(Some(
                "it accepted the connection, and closed it during the handshake: check that this port speaks TLS, and whether it wants a client certificate (tls.clientSecretRef)",
            ))
        }
        fetch::Error::Connect { .. } => unreachable(Some(
            "check that it is running; where network policies are enabled, networkPolicy.gatewayEgress of the chart must allow the traffic",
        )),
        fetch::Error::Http { source, .. } if source.is_parse_too_large() => unreachable(Some(
            "a response may have 100 headers, and 64 KiB of them: make the service, or a proxy in front of it, send fewer",
        )),
        // hyper has no method for a response that doesn't begin with `HTTP/1`.
        fetch::Error::Http { source, .. } if source.to_string().contains("HTTP version") => {
            unreachable(Some(
                "gateways speak only HTTP/1.1: enable it at a service that has only HTTP/2, and use https:// for a port with TLS",
            ))
        }
        fetch::Error::Http { source, .. } if source.is_parse() => unreachable(Some(
            "the response has a malformed status or header: correct the service, or a proxy in front of it",
        )),
        fetch::Error::Timeout { .. } if spec.http.is_some() => unreachable(Some(
            "spec.http.timeout may be 60s, and a service that needs longer must store the event, answer, and work on it afterwards",
        )),
        fetch::Error::Resolve { .. }
        | fetch::Error::Trust(_)
        | fetch::Error::Http { .. }
        | fetch::Error::Status { .. }
        | fetch::Error::Redirect { .. }
        | fetch::Error::Timeout { .. }
        | fetch::Error::TooLarge { .. } => unreachable(None),
    }
}
