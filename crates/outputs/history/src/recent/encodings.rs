//! Undoes one layer of each encoding in which senders write text. It does no I/O.

use std::{borrow::Cow, collections::BTreeMap, sync::LazyLock};

use base64::{
    Engine as _,
    prelude::{BASE64_STANDARD_NO_PAD, BASE64_URL_SAFE_NO_PAD},
};
use encoding_rs::WINDOWS_1252;

/// HTML's entities of one character. A search ignores case, so they are in lower case, such as `&scaron;`.
static NAMED_ENTITIES: LazyLock<BTreeMap<String, char>> = LazyLock::new(|| {
    let mut named = BTreeMap::new();
    for entity in &entities::ENTITIES {
        let name = entity.entity.to_ascii_lowercase();
        // `&Gt;` is another sign than `&gt;`, so the name that is in lower case wins.
        if let Ok(char) = entity.characters.parse::<char>()
            && (name == entity.entity || !named.contains_key(&name))
        {
            named.insert(name, char);
        }
    }
    named
});

/// Length of the longest entity, `&CounterClockwiseContourIntegral;`.
const MAX_ENTITY_BYTES: usize = 33;

/// Lengths at which Ruby, PEM and MIME break the lines of base64.
const BASE64_LINES: [usize; 3] = [60, 64, 76];

/// Length from which base64 of binary data is searched too.
const MIN_BINARY_CHARS: usize = 32;

/// Reads UTF-8, and the bytes that are none as Windows-1252.
pub(super) fn as_text(bytes: &[u8]) -> Cow<'_, str> {
    if let Ok(text) = str::from_utf8(bytes) {
        return text.into();
    }
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        text += chunk.valid();
        text += &WINDOWS_1252.decode_without_bom_handling(chunk.invalid()).0;
    }
    text.into()
}

/// Resolves the escapes of JSON, or else those of URLs, or else those of HTML. `None`: the text has none.
pub(super) fn unescaped(text: &str) -> Option<String> {
    replaced(text, '\\', json_escape)
        .or_else(|| replaced(text, '%', percent_escape))
        .or_else(|| replaced(text, '&', entity))
}

fn replaced(text: &str, lead: char, escape: fn(&str) -> Option<(char, usize)>) -> Option<String> {
    let mut plain = String::new();
    let mut copied = 0;
    for (start, _) in text.match_indices(lead) {
        if let Some(before) = text.get(copied..start)
            && let Some((char, len)) = escape(text.split_at(start).1)
        {
            plain.reserve(text.len() - copied);
            plain.push_str(before);
            plain.push(char);
            copied = start + len;
        }
    }
    (copied > 0).then(|| plain + text.split_at(copied).1)
}

/// Returns the character for which the escape at the beginning stands, and the escape's length.
fn json_escape(text: &str) -> Option<(char, usize)> {
    let unit_at = |start: usize| {
        let digits = text.get(start..start + 6)?.strip_prefix("\\u")?;
        u16::from_str_radix(digits, 16).ok()
    };
    match text.chars().nth(1)? {
        'u' => {
            let units = [0, 6].into_iter().map_while(unit_at);
            let char = char::decode_utf16(units).next()?.ok()?;
            Some((char, 6 * char.len_utf16()))
        }
        'n' => Some(('\n', 2)),
        'r' => Some(('\r', 2)),
        't' => Some(('\t', 2)),
        same @ ('"' | '\\' | '/') => Some((same, 2)),
        _ => None,
    }
}

fn percent_escape(text: &str) -> Option<(char, usize)> {
    let byte_at = |start: usize| {
        let digits = text.get(start..start + 3)?.strip_prefix('%')?;
        u8::from_str_radix(digits, 16)
            .ok()
            .filter(|_| !digits.starts_with('+'))
    };
    if let ascii @ ..0x80 = byte_at(0)? {
        return Some((ascii.into(), 3));
    }
    let bytes: Vec<_> = [0, 3, 6, 9].into_iter().map_while(byte_at).collect();
    match bytes.utf8_chunks().next()?.valid().chars().next() {
        Some(char) => Some((char, 3 * char.len_utf8())),
        None => Some((as_text(&bytes).chars().next()?, 3)),
    }
}

fn entity(text: &str) -> Option<(char, usize)> {
    let end = text
        .bytes()
        .take(MAX_ENTITY_BYTES)
        .position(|it| it == b';')?;
    let entity = text.get(..=end)?.to_ascii_lowercase();
    let char = match entity.get(..end)?.strip_prefix("&#") {
        Some(number) => {
            let (digits, radix) = number
                .strip_prefix('x')
                .map_or((number, 10), |hex| (hex, 16));
            char::from_u32(u32::from_str_radix(digits, radix).ok()?)?
        }
        // People type a plain space for it.
        None if entity == "&nbsp;" => ' ',
        None => *NAMED_ENTITIES.get(&entity)?,
    };
    Some((char, end + 1))
}

/// Covers both alphabets.
#[expect(
    clippy::needless_bitwise_bool,
    reason = "random ids would mispredict branches"
)]
const fn is_base64(byte: u8) -> bool {
    ((byte | 0x20).wrapping_sub(b'a') < 26)
        | (byte.wrapping_sub(b'/') < 11)
        | (byte == b'+')
        | (byte == b'-')
        | (byte == b'_')
}

/// Tests eight bytes at once, since every byte of every body passes here.
fn first_capital(bytes: &[u8]) -> Option<usize> {
    const EACH: u64 = u64::MAX / 0xff;
    let has_none = |chunk: &&[u8; 8]| {
        let word = u64::from_ne_bytes(**chunk);
        let ascii = word & (EACH * 0x7f);
        let from_a = ascii + EACH * (0x80 - u64::from(b'A'));
        let beyond_z = ascii + EACH * (0x7f - u64::from(b'Z'));
        from_a & !beyond_z & !word & (EACH * 0x80) == 0
    };
    let skipped = 8 * bytes.as_chunks().0.iter().take_while(has_none).count();
    Some(
        skipped
            + bytes
                .get(skipped..)?
                .iter()
                .position(u8::is_ascii_uppercase)?,
    )
}

/// Returns the stretches that have a capital, and otherwise only base64, its escapes and line breaks.
pub(super) fn tokens(mut rest: &str) -> impl Iterator<Item = &str> {
    let is_other = |byte: u8| !is_base64(byte) && !matches!(byte, b'\\' | b'%' | b'\r' | b'\n');
    std::iter::from_fn(move || {
        let (before, after) = rest.split_at(first_capital(rest.as_bytes())?);
        let start = before.bytes().rposition(is_other).map_or(0, |it| it + 1);
        let end = before.len() + after.bytes().position(is_other).unwrap_or(after.len());
        let token = rest.get(start..end);
        rest = rest.split_at(end).1;
        token
    })
}

/// Returns the stretches that may be base64 of at least `min_len` characters. It skips most bytes of other text.
pub(super) fn base64_runs(mut rest: &[u8], min_len: usize) -> impl Iterator<Item = &[u8]> {
    let min_len = min_len.clamp(1, BASE64_LINES[0]);
    std::iter::from_fn(move || {
        while let Some(other) = rest.get(..min_len)?.iter().rposition(|it| !is_base64(*it)) {
            rest = rest.split_at(other + 1).1;
        }
        let start = rest;
        loop {
            let line = rest
                .iter()
                .position(|it| !is_base64(*it))
                .unwrap_or(rest.len());
            rest = rest.split_at(line).1;
            match rest {
                [b'\r', b'\n', next @ ..] | [b'\n', next @ ..] if BASE64_LINES.contains(&line) => {
                    rest = next;
                }
                _ => return start.get(..start.len() - rest.len()),
            }
        }
    })
}

/// `None` also for names, paths and hexadecimal ids, which lack the capitals that base64 of a text has early on.
pub(super) fn from_base64(run: &[u8]) -> Option<Vec<u8>> {
    run.iter().take(16).find(|it| it.is_ascii_uppercase())?;
    // Most short runs are ids. Few of those begin as a text does: with ASCII, or with UTF-8's first byte.
    let begins_as_text = matches!(
        run,
        [b'I'..=b'Z' | b'a'..=b'f' | b'w'..=b'z' | b'0'..=b'8', ..]
    );
    if run.len() < MIN_BINARY_CHARS && !begins_as_text {
        return None;
    }
    let joined: Option<Vec<_>> = run
        .contains(&b'\n')
        .then(|| run.iter().copied().filter(|it| is_base64(*it)).collect());
    let text = joined.as_deref().unwrap_or(run);
    let standard = BASE64_STANDARD_NO_PAD.decode(text).ok();
    standard.or_else(|| BASE64_URL_SAFE_NO_PAD.decode(text).ok())
}
