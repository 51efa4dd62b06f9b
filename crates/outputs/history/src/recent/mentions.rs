//! Finds a text in an event as a person reads it, however the sender has encoded it. It does no I/O.

use std::borrow::Cow;

use admin::search_terms::{folded, without_invisible};
use encoding_rs::{Encoding, UTF_8};

use super::encodings::{as_text, base64_runs, from_base64, tokens, unescaped};
use base::Event;
use decide::{
    forward::{header, is_own, is_removed},
    names::ENTRY_ID_PREFIX,
};

/// Number of encodings around a text that are undone. Each costs a few passes over what the last has left.
const MAX_LAYERS: usize = 8;

/// A shorter text occurs by chance in signatures and images, so it counts only in base64 of UTF-8.
const MIN_BYTES_IN_BINARY: usize = 8;

/// A shorter word is too often valid base64.
const MIN_BASE64_CHARS: usize = 7;

/// How letters begin where a sender hides an address from scrapers.
const ESCAPES_OF_LETTERS: [&str; 2] = ["&#", r"\u006"];

const MAX_LINK_BYTES: usize = 512;

/// Number of hexadecimal digits from which an id is taken for a digest that a gateway has made.
const MIN_DIGEST_DIGITS: usize = 32;

/// Returns whether an event's body, query, headers or ids have a text that is given in lower case, with composed accents.
#[must_use]
pub fn mentions(event: &Event, request_id: Option<&str>, lower_case: &str) -> bool {
    ids_mention(&event.event_id, request_id, lower_case)
        || is_header_value(event, lower_case)
        || has(&event.query, lower_case, MAX_LAYERS)
        || has(&as_text(&event.body), lower_case, MAX_LAYERS)
        || in_own_charset(event).is_some_and(|body| has(&body, lower_case, MAX_LAYERS))
}

/// A header matches only whole. Signatures, times and hosts contain a customer's number or domain by chance, and an
/// erasure would then take the events of others.
fn is_header_value(event: &Event, lower_case: &str) -> bool {
    event.headers.pairs().any(|(name, value)| {
        let is_equal = if value.is_ascii() {
            value.eq_ignore_ascii_case(lower_case)
        } else {
            folded(value) == lower_case
        };
        is_equal && !is_own(name) && !is_removed(name)
    })
}

/// An id that a gateway has made matches only whole, since a customer's number can be part of it by chance.
#[must_use]
pub fn ids_mention(event_id: &str, request_id: Option<&str>, lower_case: &str) -> bool {
    let is_hex = |text: &str| text.bytes().all(|it| it.is_ascii_hexdigit());
    let event_id = event_id.to_lowercase();
    if event_id == lower_case || request_id.is_some_and(|it| it.eq_ignore_ascii_case(lower_case)) {
        return true;
    }
    let Some((origin, id)) = event_id.split_once('/') else {
        return false;
    };
    let suffixed = id.rsplit_once('~').filter(|(_, suffix)| is_hex(suffix));
    let senders = suffixed.map_or(id, |(senders, _)| senders);
    let digits = event_id.strip_prefix(ENTRY_ID_PREFIX).unwrap_or(senders);
    let is_digest = digits.len() >= MIN_DIGEST_DIGITS && is_hex(digits);
    let qualified = lower_case.split_once('/').filter(|(it, _)| *it == origin);
    let has_part =
        senders.contains(lower_case) || qualified.is_some_and(|(_, it)| senders.starts_with(it));
    id == lower_case || has_part && !is_digest
}

/// Returns the body in the charset that it declares, unless that is UTF-8.
fn in_own_charset(event: &Event) -> Option<Cow<'_, str>> {
    let declared = || {
        let (_, label) = header(event, "content-type")?.split_once("harset=")?;
        Encoding::for_label_no_replacement(label.split(';').next()?.trim_matches('"').as_bytes())
    };
    let marked = Encoding::for_bom(&event.body).map(|(it, _)| it);
    let encoding = marked.or_else(declared).filter(|it| *it != UTF_8)?;
    Some(encoding.decode(&event.body).0)
}

fn has(text: &str, lower_case: &str, layers: usize) -> bool {
    has_escaped(text, lower_case, layers)
        || layers > 0 && has_in_tokens(text, lower_case, layers - 1)
}

fn has_escaped(text: &str, lower_case: &str, layers: usize) -> bool {
    // A term in ASCII needs neither the cases nor the accents of Unicode, which are slow.
    let text = if lower_case.is_ascii() {
        without_invisible(text.to_ascii_lowercase())
    } else {
        folded(text)
    };
    // Encoders leave letters and digits alone, so most bodies need no decoding.
    let mut words = lower_case.split(|it: char| !it.is_ascii_alphanumeric());
    if !words.all(|it| text.contains(it)) && !ESCAPES_OF_LETTERS.iter().any(|it| text.contains(it))
    {
        return false;
    }
    // Forms and links write a space as `+`.
    let may_have_plus = lower_case.contains(' ') && text.contains('=');
    if text.contains(lower_case) || may_have_plus && text.contains(&lower_case.replace(' ', "+")) {
        return true;
    }
    let plain = unescaped(&text).filter(|_| layers > 0);
    drop(text);
    plain.is_some_and(|it| has_escaped(&it, lower_case, layers - 1))
}

fn has_in_tokens(text: &str, lower_case: &str, layers: usize) -> bool {
    let min_len = (lower_case.len() * 4 / 3).max(MIN_BASE64_CHARS);
    tokens(text).filter(|it| it.len() >= min_len).any(|token| {
        let readings = std::iter::successors(unescaped(token), |it| unescaped(it));
        let plain = readings.take(layers).last();
        has_in_base64(
            plain.as_deref().unwrap_or(token),
            lower_case,
            min_len,
            layers,
        )
    })
}

fn has_in_base64(text: &str, lower_case: &str, min_len: usize, layers: usize) -> bool {
    let is_in = |bytes: &[u8], layers| {
        str::from_utf8(bytes).map_or_else(
            |_binary| has_in_binary(bytes, lower_case),
            |text| has(text, lower_case, layers),
        )
    };
    base64_runs(text.as_bytes(), min_len).any(|run| {
        let is_in = |part, layers| from_base64(part).is_some_and(|bytes| is_in(&bytes, layers));
        // A link's path, or a prefix such as `tok_`, runs into its token.
        let unprefixed = run.splitn(2, |it| *it == b'_').skip(1);
        let mut parts = run
            .split(|it| *it == b'/')
            .chain(unprefixed)
            .filter(|it| (min_len..run.len()).contains(&it.len()));
        is_in(run, layers)
            || run.len() <= MAX_LINK_BYTES && parts.any(|it| is_in(it, layers.min(1)))
    })
}

/// Protobuf and Avro have their strings between other bytes.
fn has_in_binary(bytes: &[u8], lower_case: &str) -> bool {
    let mut strings = bytes.utf8_chunks().map(|it| it.valid());
    lower_case.len() >= MIN_BYTES_IN_BINARY
        && strings.any(|it| it.len() >= lower_case.len() && has_escaped(it, lower_case, 1))
}

#[cfg(test)]
mod tests {
    use base64::prelude::*;

    use super::*;

    #[test]
    fn text_is_found_whatever_its_escapes() {
        for (written, read) in [
            (r#"{"name":"J\u00f6rg \ud83d\ude00"}"#, "\"name\":\"jörg 😀"),
            (
                r#"{"url":"https:\/\/a.example\/b?c=%40"}"#,
                "https://a.example/b?c=%40",
            ),
            (r#"{"Message":"{\"to\":\"a\\u0026b\"}"}"#, "\"to\":\"a&b\""),
            (
                "From=%2B4917&Body=Gr%C3%BC%C3%9Fe+an+alle",
                "+4917&body=grüße an alle",
            ),
            ("payload=%7B%22a%22%3A%22%5Cu00e9%22%7D", "\"é\""),
            (r"\ud83d\u12 \x é\", r"\x é\"),
            (
                r#"{"url":"/pay?to=ann+1%40example.com"}"#,
                "ann+1@example.com",
            ),
            ("url=%2Fpay%3Fto%3Dann%2540example.com", "ann@example.com"),
            ("charset=windows-1252&name=Pr%FCf%8Aek", "prüfšek"),
            (
                "<b>O&#39;Neil &amp; M&Uuml;ller&#x40;&yuml;</b>",
                "o'neil & müller@ÿ",
            ),
            ("O&rsquo;Brien,&nbsp;Milo&scaron;", "o’brien, miloš"),
            ("&lt;ann&commat;example&period;com&gt;", "<ann@example.com>"),
            ("&Lstrok;ukasz &ZHcy; &nosuch;", "łukasz ж &nosuch;"),
            ("a&CounterClockwiseContourIntegral;", "a∳"),
        ] {
            assert!(has(written, read, MAX_LAYERS), "{written}");
            assert!(!has(written, "absent", MAX_LAYERS));
        }
        assert!(!has("1+1", "1 1", MAX_LAYERS));
        assert_eq!(as_text(b"Pr\xfcfkunde"), "Prüfkunde");
    }

    #[test]
    fn text_is_found_in_base64_at_any_offset() {
        for offset in 30..60 {
            let inner = format!(
                r#"{{"a":"{}","to":"Ann%40example.com"}}"#,
                "?".repeat(offset)
            );
            let standard = BASE64_STANDARD.encode(&inner);
            let (first, second) = standard.split_at(76);
            let for_urls = BASE64_URL_SAFE_NO_PAD.encode(&inner);
            for written in [
                format!(r#"{{"data":"{standard}"}}"#),
                format!(r#"{{"mail":"{first}\r\n{second}"}}"#),
                format!("e30.{for_urls}.c2ln"),
                format!("https://example.com/u/{for_urls}/confirm"),
                format!("token_{for_urls}"),
                BASE64_STANDARD.encode([b"\x0a\xff", inner.as_bytes()].concat()),
            ] {
                assert!(has(&written, "ann@example.com", MAX_LAYERS), "{written}");
                assert!(!has(&written, "bob@example.com", MAX_LAYERS));
            }
        }
        assert!(!has(
            &BASE64_STANDARD.encode(b"\x01\xff\xfe4812\x90"),
            "4812",
            MAX_LAYERS
        ));
    }

    #[test]
    fn decoding_ends_after_its_layers() {
        let nested = |layers| format!("%{}40", "25".repeat(layers - 1));
        assert!(has(&nested(MAX_LAYERS), "@", MAX_LAYERS));
        assert!(!has(&nested(MAX_LAYERS + 1), "@", MAX_LAYERS));
    }

    #[test]
    fn ids_of_the_gateway_match_only_whole() {
        let uuid = "0b9f4812-52c1-4f7e-9a55-3d2c7c1e8f00";
        let digest = format!("content/{}", "4812".repeat(16));
        let entry = format!("{ENTRY_ID_PREFIX}{}", "4812".repeat(8));
        for event_id in [uuid, &digest, &entry, "github/a-b~00481200"] {
            assert!(!ids_mention(event_id, Some(uuid), "4812"), "{event_id}");
            assert!(ids_mention(event_id, None, event_id));
        }
        for text in ["4812", "stripe/evt_48", uuid] {
            assert!(ids_mention("stripe/EVT_4812", Some(uuid), text), "{text}");
        }
        assert!(!ids_mention("stripe/evt_4812", None, "rip"));
    }

    #[test]
    fn accents_and_invisible_marks_hide_no_text() {
        for written in ["Zo\u{eb}", "Zoe\u{308}", r"Zoe\u0308", "Zoe%CC%88"] {
            assert!(has(written, "zo\u{eb}", MAX_LAYERS), "{written}");
        }
        assert!(has(
            "ann\u{200e}@example.com",
            "ann@example.com",
            MAX_LAYERS
        ));
    }
}
