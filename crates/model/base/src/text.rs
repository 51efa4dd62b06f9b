//! Formats bytes and errors as text.

use std::error::Error;

use data_encoding::HEXLOWER;

/// Returns the bytes as lower-case hexadecimal digits.
#[must_use]
pub fn hex(bytes: &[u8]) -> String {
    prefixed_hex("", bytes)
}

/// Returns the first `count` bytes as [`hex`] does, or all if there are fewer.
#[must_use]
pub fn hex_of_first(count: usize, bytes: &[u8]) -> String {
    hex(bytes.get(..count).unwrap_or(bytes))
}

/// Returns the bytes as [`hex`] does, behind a prefix such as `sha256=`.
#[must_use]
pub fn prefixed_hex(prefix: &str, bytes: &[u8]) -> String {
    let mut text = String::with_capacity(prefix.len() + bytes.len() * 2);
    text.push_str(prefix);
    HEXLOWER.encode_append(bytes, &mut text);
    text
}

/// Formats an error with its causes in one line.
#[must_use]
pub fn error_chain(error: &dyn Error) -> String {
    let causes = std::iter::successors(Some(error), |error| (*error).source());
    let texts: Vec<_> = causes.map(ToString::to_string).collect();
    texts.join(": ")
}
