//! Chooses the media type with which a reply keeps its meaning. It is never HTML, since all teams share one domain.

use super::Withheld;
use decide::media;

pub(super) const UTF8_TEXT: &str = "text/plain; charset=utf-8";

/// The sounds that Twilio plays to a caller.
const AUDIO_TYPES: [&str; 10] = [
    "audio/mpeg",
    "audio/wav",
    "audio/wave",
    "audio/x-wav",
    "audio/aiff",
    "audio/x-aifc",
    "audio/x-aiff",
    "audio/x-gsm",
    "audio/gsm",
    "audio/ulaw",
];

/// Maximum length of a parameter's value, which is that of a multipart boundary.
const MAX_PARAMETER: usize = 70;

/// How the sender reads a body that is declared as HTML, or not at all. Flask and Express declare each string as HTML.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reader {
    /// As instructions in XML. Plain text would reach the customer.
    Twilio,
    /// As text.
    Other,
}

/// Returns the `Content-Type` for the sender. `None`: the body is empty.
pub(super) fn choose(
    declared: &str,
    body: &[u8],
    reader: Reader,
) -> Result<Option<String>, Withheld> {
    if body.is_empty() {
        return Ok(None);
    }
    let essence = match media::essence(declared) {
        Some(essence) => essence.to_ascii_lowercase(),
        None if declared.is_empty() => String::new(),
        None => return Err(Withheld::UnknownMediaType),
    };
    let charset = parameter(declared, "charset").filter(|it| !it.eq_ignore_ascii_case("utf-8"));
    let with_charset = |name: &str| charset.map(|it| format!("{name}; charset={it}"));
    let start = without_prolog(body);
    let is_xml = first_element(start) == Some(b"Response");
    let has_doctype = start
        .get(..9)
        .is_some_and(|it| it.eq_ignore_ascii_case(b"<!doctype"));
    let is_page = has_doctype || first_element(start).is_some();
    Ok(Some(match essence.as_str() {
        "application/json" => essence,
        name if name.starts_with("application/") && name.ends_with("+json") => {
            "application/json".to_owned()
        }
        "text/xml" | "application/xml" => with_charset(&essence).unwrap_or(essence),
        "text/html" | "text/plain" | "" if is_xml => {
            with_charset("text/xml").unwrap_or_else(|| "text/xml".to_owned())
        }
        "text/html" | "" if reader == Reader::Twilio => return Err(Withheld::NoTwiml),
        "text/html" if is_page => return Err(Withheld::UnknownMediaType),
        "text/html" | "text/plain" | "" => {
            with_charset("text/plain").unwrap_or_else(|| UTF8_TEXT.to_owned())
        }
        // Discord takes files so.
        "multipart/form-data" => {
            let boundary = parameter(declared, "boundary").ok_or(Withheld::UnknownMediaType)?;
            format!("{essence}; boundary=\"{boundary}\"")
        }
        name if AUDIO_TYPES.contains(&name) => essence,
        _ => return Err(Withheld::UnknownMediaType),
    }))
}

/// Returns a parameter's value, unless it has a character with which it could begin another media type.
fn parameter<'a>(declared: &'a str, name: &str) -> Option<&'a str> {
    let mut parameters = declared.split(';').filter_map(|it| it.split_once('='));
    let (_, value) = parameters.find(|(own, _)| own.trim().eq_ignore_ascii_case(name))?;
    let value = value.trim().trim_matches('"');
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.+=:'".contains(&byte);
    ((1..=MAX_PARAMETER).contains(&value.len()) && value.bytes().all(is_plain)).then_some(value)
}

/// Skips a byte order mark, white space, the XML declaration and comments.
fn without_prolog(body: &[u8]) -> &[u8] {
    let mut rest = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body);
    loop {
        rest = rest.trim_ascii_start();
        let end: &[u8] = match rest {
            [b'<', b'?', ..] => b"?>",
            [b'<', b'!', b'-', b'-', ..] => b"-->",
            _ => return rest,
        };
        let at = rest.windows(end.len()).position(|it| it == end);
        rest = at
            .and_then(|at| rest.get(at + end.len()..))
            .unwrap_or_default();
    }
}

/// Returns the name of the element with which a body begins. Slack's `<@U1>` and `<https://…>` are none.
fn first_element(body: &[u8]) -> Option<&[u8]> {
    let tag = body.strip_prefix(b"<")?;
    let (name, rest) = tag.split_at(tag.iter().position(|it| !it.is_ascii_alphanumeric())?);
    let is_end = |byte: &u8| matches!(byte, b'>' | b'/') || byte.is_ascii_whitespace();
    (!name.is_empty() && rest.first().is_some_and(is_end)).then_some(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reply_keeps_its_meaning_or_is_withheld() {
        let (text, xml, json) = (Some(UTF8_TEXT), Some("text/xml"), Some("application/json"));
        for (declared, body, expected) in [
            ("Application/JSON; charset=utf-8", "{}", json),
            ("application/problem+json", "{}", json),
            ("application/xml", "<a/>", Some("application/xml")),
            (
                "text/xml; charset=ISO-8859-1",
                "<a/>",
                Some("text/xml; charset=ISO-8859-1"),
            ),
            ("text/html", "<?xml version='1.0'?><Response/>", xml),
            (
                "text/html; charset=utf-8",
                "\u{feff}\n  <Response><Say/></Response>",
                xml,
            ),
            ("text/html", "You ran /deploy", text),
            ("text/html", "<@U1> has deployed", text),
            ("text/html", "<https://ci.test/1|Build 1>", text),
            ("text/plain", "<b> is bold", text),
            ("text/plain; charset=a,text/html", "ok", None),
            ("", "ok", text),
            (
                "multipart/form-data; boundary=--a1",
                "-",
                Some("multipart/form-data; boundary=\"--a1\""),
            ),
            ("audio/mpeg", "ID3", Some("audio/mpeg")),
            ("text/html", "<!-- a --><Response/>", xml),
            ("text/html", "<?xml?><!-- a --><html>", None),
            ("text/html", "<h1>", None),
            ("text/html", "<!DOCTYPE html>", None),
            ("image/svg+xml", "<?xml version='1.0'?><svg/>", None),
            ("application/xhtml+xml", "<html/>", None),
            ("application/json, text/html", "<h1>", None),
        ] {
            let chosen = choose(declared, body.as_bytes(), Reader::Other);
            assert_eq!(
                chosen.ok().flatten().as_deref(),
                expected,
                "{declared}: {body}"
            );
        }
        assert_eq!(choose("application/json", b"", Reader::Other), Ok(None));
    }

    #[test]
    fn twilio_gets_text_only_if_it_is_declared_so() {
        assert_eq!(
            choose("text/html", b"OK", Reader::Twilio),
            Err(Withheld::NoTwiml)
        );
        let text = Some(UTF8_TEXT.to_owned());
        assert_eq!(choose("text/plain", b"Thanks", Reader::Twilio), Ok(text));
    }
}
