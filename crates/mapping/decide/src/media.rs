//! Reads media types and character encodings as senders declare them, small mistakes included.

use std::borrow::Cow;

use encoding_rs::{Encoding, UTF_8};

/// Returns the media type of a `Content-Type`, without parameters. Some senders put it in quotes, forget the
/// semicolon before a parameter, or write a comma in its place. `None`: there is no type, or there are two
/// different ones.
#[must_use]
pub fn essence(content_type: &str) -> Option<&str> {
    // The most common value needs no parsing.
    if content_type == "application/json" {
        return Some(content_type);
    }
    let parts = content_type.split(',').filter_map(|part| {
        let part = part.trim().trim_start_matches('"');
        let end = part.find(|c: char| matches!(c, ';' | '"') || c.is_whitespace());
        // A part without a slash is a parameter after a comma, not a type.
        part.get(..end.unwrap_or(part.len()))
            .filter(|part| part.contains('/'))
    });
    let mut types = parts.peekable();
    let first = *types.peek()?;
    types
        .all(|part| part.eq_ignore_ascii_case(first))
        .then_some(first)
}

/// Returns whether the media type is JSON: `application/json`, its older names, or a `+json` type (RFC 6839).
#[must_use]
pub fn is_json(essence: &str) -> bool {
    let suffix = essence.len().checked_sub("+json".len());
    let suffix = suffix.and_then(|at| essence.get(at..));
    suffix.is_some_and(|end| end.eq_ignore_ascii_case("+json")) || is_plain_json(essence)
}

/// Returns whether the media type is that of a URL-encoded form.
#[must_use]
pub fn is_form(essence: &str) -> bool {
    essence.eq_ignore_ascii_case("application/x-www-form-urlencoded")
}

/// Returns whether a `Content-Type` names a known charset that isn't UTF-8.
#[must_use]
pub fn has_other_charset(content_type: &str) -> bool {
    charset(content_type).is_some_and(|it| it != UTF_8)
}

/// Returns whether the media type is `application/json` or one of its older names.
#[must_use]
pub fn is_plain_json(essence: &str) -> bool {
    [
        "application/json",
        "text/json",
        "application/x-json",
        "text/x-json",
    ]
    .iter()
    .any(|name| essence.eq_ignore_ascii_case(name))
}

/// Returns the encoding that the parameter `charset` of a `Content-Type` names, if it is known.
fn charset(content_type: &str) -> Option<&'static Encoding> {
    const NAME: &str = "charset=";
    // Most content types have no parameter, and need no copy in lower case.
    if !content_type.contains('=') {
        return None;
    }
    let at = content_type.to_ascii_lowercase().find(NAME)? + NAME.len();
    let value = content_type.get(at..)?.trim_start().trim_start_matches('"');
    let end = value.find(|c: char| matches!(c, ';' | ',' | '"') || c.is_whitespace());
    Encoding::for_label_no_replacement(value.get(..end.unwrap_or(value.len()))?.as_bytes())
}

/// Error: bytes are no text in their charset.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("it is not valid {}", charset.name())]
pub struct Malformed<'b> {
    pub(crate) charset: &'static Encoding,
    /// The text, with U+FFFD for each malformed sequence.
    pub lossy: Cow<'b, str>,
}

/// Decodes an event's body by its byte order mark, or else by the parameter `charset`, or else as UTF-8.
pub(super) fn decode_text<'b>(
    content_type: &str,
    body: &'b [u8],
) -> Result<Cow<'b, str>, Malformed<'b>> {
    match charset(content_type).unwrap_or(UTF_8).decode(body) {
        (text, _, false) => Ok(text),
        (lossy, charset, true) => Err(Malformed { charset, lossy }),
    }
}

/// Decodes a file as UTF-8, or by its byte order mark: the `>` of Windows PowerShell writes UTF-16.
pub fn decode_file(bytes: &[u8]) -> Result<Cow<'_, str>, Malformed<'_>> {
    decode_text("", bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sloppy_media_type_is_readable() {
        for content_type in [
            "application/json",
            " application/json;charset=utf-8",
            "application/json ; charset=utf-8;",
            "application/json charset=utf-8",
            "application/json, charset=utf-8",
            "\"application/json\"",
            "application/json, application/json; charset=utf-8",
        ] {
            assert_eq!(
                essence(content_type),
                Some("application/json"),
                "{content_type}"
            );
        }
        assert_eq!(essence("Application/JSON"), Some("Application/JSON"));
        for none in ["", "json", ";", "application/json, text/plain"] {
            assert_eq!(essence(none), None, "{none}");
        }
        assert!(is_json("application/CloudEvents+JSON") && is_json("text/json"));
        assert!(!is_json("application/jsonl") && !is_json("+jso"));
    }

    #[test]
    fn text_is_decoded_by_its_charset() {
        let utf16 = |mark: &[u8], unit: fn(u16) -> [u8; 2]| {
            let units = "{\"a\":\"\u{fc}\u{1f600}\"}".encode_utf16().flat_map(unit);
            [mark.to_vec(), units.collect()].concat()
        };
        let read = "{\"a\":\"\u{fc}\u{1f600}\"}";
        for (content_type, body) in [
            ("", read.as_bytes().to_vec()),
            ("", [b"\xef\xbb\xbf", read.as_bytes()].concat()),
            (
                "a/b; charset=latin1",
                [b"\xef\xbb\xbf", read.as_bytes()].concat(),
            ),
            ("", utf16(b"\xff\xfe", u16::to_le_bytes)),
            ("", utf16(b"\xfe\xff", u16::to_be_bytes)),
            ("x/y; charset=utf-16", utf16(b"", u16::to_le_bytes)),
            ("x/y; charset=utf-16be", utf16(b"", u16::to_be_bytes)),
        ] {
            assert_eq!(
                decode_text(content_type, &body).unwrap(),
                read,
                "{content_type} {body:?}"
            );
        }
        for (charset, body) in [
            ("latin1", &b"\"\xfc\""[..]),
            ("\"ISO-8859-1\"", b"\"\xfc\""),
            ("windows-1252; x=y", b"\"\xfc\""),
            ("gbk", b"\"\xa8\xb9\""),
        ] {
            let content_type = format!("application/json; charset={charset}");
            assert_eq!(
                decode_text(&content_type, body).unwrap(),
                "\"\u{fc}\"",
                "{charset}"
            );
        }
    }

    #[test]
    fn no_charset_is_guessed() {
        let misdeclared = decode_text("a/b; charset=latin1", "\u{fc}".as_bytes());
        assert_eq!(misdeclared.unwrap(), "\u{c3}\u{bc}");
        assert_eq!(decode_text("a/b", b"[\0]\0").unwrap(), "[\0]\0");
        assert_eq!(decode_text("", b"").unwrap(), "");
        assert!(matches!(
            decode_text("a/b", "\u{fc}".as_bytes()),
            Ok(Cow::Borrowed(_))
        ));
    }

    #[test]
    fn a_charset_without_a_decoder_is_like_an_unknown_one() {
        assert_eq!(
            decode_text("a/b; charset=iso-2022-kr", b"{}").unwrap(),
            "{}"
        );
    }

    #[test]
    fn malformed_text_is_refused() {
        for (content_type, body, charset) in [
            ("application/json", &b"\"\xfc\""[..], "UTF-8"),
            ("a/b; charset=utf-8", b"\"\xfc\"", "UTF-8"),
            ("a/b; charset=klingon", b"\"\xfc\"", "UTF-8"),
            ("a/b; charset=latin1", b"\xef\xbb\xbfa\xfc", "UTF-8"),
            ("a/b", b"\xff\xfea\0b", "UTF-16LE"),
            ("a/b; charset=shift_jis", b"a\x81", "Shift_JIS"),
        ] {
            let malformed = decode_text(content_type, body).unwrap_err();
            assert_eq!(malformed.charset.name(), charset, "{content_type}");
            assert!(malformed.lossy.contains('\u{fffd}'));
        }
    }
}
