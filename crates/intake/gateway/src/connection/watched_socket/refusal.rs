//! Replaces hyper's refusals of requests that it can't parse by the gateway's problem documents. Does no I/O.

use bytes::Bytes;

use endpoint::problem::{Kind, MEDIA_TYPE};

/// Returns the problem document for a refusal that the HTTP library has written by itself. Such a refusal has a 4xx
/// status line, and lacks the request id that every response of the gateway has.
pub(super) fn replacement_for(bytes: &[u8]) -> Option<(Kind, Bytes)> {
    let status = bytes.strip_prefix(b"HTTP/1.1 ")?.get(..3)?;
    let (kind, detail) = match status {
        b"400" => (Kind::Malformed, "the request can't be parsed"),
        b"414" => (Kind::UriTooLong, "the request target is too long"),
        b"431" => (
            Kind::HeadersTooLarge,
            "the header has too many fields or bytes",
        ),
        _ => return None,
    };
    let has_request_id = bytes
        .windows(12)
        .any(|window| window.eq_ignore_ascii_case(b"x-request-id"));
    if has_request_id {
        return None;
    }
    let request_id = "";
    let body = kind.because(detail).to_json(request_id);
    let (status, length) = (kind.status(), body.len());
    let head = format!(
        "HTTP/1.1 {status}\r\ncontent-type: {MEDIA_TYPE}\r\ncontent-length: {length}\r\n\
         cache-control: no-store\r\nx-content-type-options: nosniff\r\nconnection: close\r\n\r\n"
    );
    let document = [head.as_bytes(), body.as_slice()].concat();
    Some((kind, document.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_library_refusals_are_replaced() {
        let own = b"HTTP/1.1 431 Request Header Fields Too Large\r\nconnection: close\r\n\r\n";
        let (kind, document) = replacement_for(own).unwrap();
        assert_eq!(kind, Kind::HeadersTooLarge);
        let text = String::from_utf8(document.to_vec()).unwrap();
        assert!(text.starts_with("HTTP/1.1 431 Request Header Fields Too Large\r\n"));
        assert!(text.contains("application/problem+json"), "{text}");
        let ours = b"HTTP/1.1 400 Bad Request\r\nX-Request-Id: 1\r\n\r\n";
        assert_eq!(replacement_for(ours), None);
        assert_eq!(replacement_for(b"HTTP/1.1 202 Accepted\r\n\r\n"), None);
        assert_eq!(replacement_for(b""), None);
    }
}
