//! Finds requests whose raw header gives their length twice, which is used for request smuggling. Does no I/O.
//!
//! The HTTP library drops `Content-Length` where `Transfer-Encoding` stands beside it, as RFC 9112
//! allows; a proxy in front of us may have chosen the other one, so such a request is refused
//! (section 6.1: "ought to be handled as an error").

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Framing {
    /// The chunked request has no `Content-Length`, as it should be.
    Clean,
    /// The request has both `Content-Length` and `Transfer-Encoding`, as in an attempt of request smuggling.
    ConflictingLength,
    /// `Content-Length` can't be checked, because the client sent the request before it got the last response.
    Unknown,
}

/// Checks a chunked request for a `Content-Length` (request smuggling). `raw` was read since the last request began.
pub(crate) fn check(raw: &[u8], method: &str) -> Framing {
    // Skips line ends before a request, as the parser does.
    let start = raw.iter().position(|byte| !matches!(byte, b'\r' | b'\n'));
    let head = start.and_then(|start| raw.get(start..)).unwrap_or_default();
    let starts_with_method = head
        .strip_prefix(method.as_bytes())
        .is_some_and(|rest| rest.first() == Some(&b' '));
    if !starts_with_method {
        return Framing::Unknown;
    }
    for line in head.split_inclusive(|byte| *byte == b'\n') {
        let Some(line) = line.strip_suffix(b"\n") else {
            return Framing::Unknown;
        };
        let line = line.strip_suffix(b"\r").unwrap_or(line);
        if line.is_empty() {
            return Framing::Clean;
        }
        let name = line.split(|byte| *byte == b':').next().unwrap_or_default();
        if name.trim_ascii().eq_ignore_ascii_case(b"content-length") {
            return Framing::ConflictingLength;
        }
    }
    Framing::Unknown
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn content_length_is_found_in_any_order_and_case() {
        for head in [
            "POST / HTTP/1.1\r\nContent-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n",
            "POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\ncontent-LENGTH:5\r\n\r\n0\r\n\r\n",
            "\r\n\nPOST / HTTP/1.1\nTransfer-Encoding: chunked\nContent-Length : 5\n\n",
        ] {
            assert_eq!(
                check(head.as_bytes(), "POST"),
                Framing::ConflictingLength,
                "{head:?}"
            );
        }
        let clean =
            "POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\nContent-Length: 5\r\n\r\n";
        assert_eq!(check(clean.as_bytes(), "POST"), Framing::Clean);
    }

    #[test]
    fn incomplete_header_is_unknown() {
        for raw in [
            "",
            "5\r\nhello\r\n0\r\n\r\n",
            "POST / HTTP/1.1\r\nHost: x\r\n",
            "PUT / HTTP/1.1\r\n\r\n",
        ] {
            assert_eq!(check(raw.as_bytes(), "POST"), Framing::Unknown, "{raw:?}");
        }
    }

    proptest! {
        #[test]
        fn never_panics(raw in prop::collection::vec(any::<u8>(), 0..200)) {
            let _ = check(&raw, "POST");
        }
    }
}
