//! Guards the routes that are only for this machine, also against a website in the browser of its user.

use std::net::{Ipv4Addr, SocketAddr};

use axum::{
    extract::{ConnectInfo, Request},
    http::{StatusCode, header, uri::Authority},
    middleware::Next,
    response::{IntoResponse, Response},
};

/// Returns the answer 403 if a request doesn't come from a loopback address.
pub fn refuse_unless_loopback(request: &Request) -> Option<Response> {
    let is_loopback = request
        .extensions()
        .get::<ConnectInfo<SocketAddr>>()
        .is_some_and(|peer| peer.0.ip().to_canonical().is_loopback());
    let message = "only from this machine; through `kubectl port-forward` in a cluster\n";
    (!is_loopback).then(|| (StatusCode::FORBIDDEN, message).into_response())
}

/// Refuses a request with 403 unless it comes from a loopback address. This is an axum middleware.
pub async fn require_loopback(request: Request, next: Next) -> Response {
    match refuse_unless_loopback(&request) {
        Some(refusal) => refusal,
        None => next.run(request).await,
    }
}

/// Guards against DNS rebinding: refuses a request from a loopback address whose `Host` is a public DNS name. A
/// website could otherwise point its name at 127.0.0.1 and read a forwarded admin port through the user's browser.
pub async fn refuse_dns_rebinding(request: Request, next: Next) -> Response {
    if !may_be_dns_rebinding(&request) {
        return next.run(request).await;
    }
    let message =
        "ask for localhost, an IP address, or a name within the cluster that ends in .svc\n";
    (StatusCode::MISDIRECTED_REQUEST, message).into_response()
}

/// Returns whether a request comes from a loopback address, and has a public DNS name as its `Host`.
pub(super) fn may_be_dns_rebinding(request: &Request) -> bool {
    let host = request.headers().get(header::HOST);
    let is_local = refuse_unless_loopback(request).is_none();
    is_local && host.is_some_and(|host| !host.to_str().is_ok_and(is_private_host))
}

/// Returns whether a `Host` header is an IP address, or a name that nobody can register in the public DNS.
fn is_private_host(host: &str) -> bool {
    let Ok(host) = host.parse::<Authority>() else {
        return false;
    };
    let name = host.host().trim_end_matches('.').to_ascii_lowercase();
    let private_suffixes = [".localhost", ".svc", ".cluster.local", ".internal"];
    !name.contains('.')
        || name.starts_with('[')
        || name.parse::<Ipv4Addr>().is_ok()
        || private_suffixes.iter().any(|suffix| name.ends_with(suffix))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_the_internet_are_not_known() {
        let known = [
            "localhost:8081",
            "127.0.0.1:8081",
            "10.0.0.7",
            "[::1]:8081",
            "[::ffff:10.0.0.7]:8081",
            "zen-fabric-core",
            "zen-fabric-core.zen-system.svc:8081",
            "a.b.svc.cluster.local.",
            "host.docker.internal",
        ];
        for host in known {
            assert!(is_private_host(host), "{host}");
        }
        for host in [
            "evil.example:8081",
            "127.0.0.1.evil.example",
            "svc.example",
            "a b",
            "",
        ] {
            assert!(!is_private_host(host), "{host}");
        }
    }
}
