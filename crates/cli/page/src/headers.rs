//! Keeps browsers from caching, framing or running what gateways and the web UI answer.

use axum::{
    http::{HeaderValue, header},
    response::Response,
};

/// Content security policy of the page: scripts and styles come only from the server, and no text becomes markup.
const CSP: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; \
    frame-ancestors 'none'; base-uri 'none'; form-action 'none'; \
    require-trusted-types-for 'script'; trusted-types 'none'";

/// Adds the HTTP headers by which browsers protect the page, such as its content security policy.
pub async fn add_security_headers(mut response: Response) -> Response {
    let headers = response.headers_mut();
    // A new tab may get the token from another, so a site that opens it must not keep a handle on it.
    let same_origin = HeaderValue::from_static("same-origin");
    headers.insert("cross-origin-opener-policy", same_origin);
    for (name, value) in [
        (header::CACHE_CONTROL, "no-store"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "no-referrer"),
        (header::CONTENT_SECURITY_POLICY, CSP),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
    response
}
