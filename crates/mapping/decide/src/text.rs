//! Shortens texts, and replaces characters in them, so that they fit where they are stored.

use std::borrow::Cow;

use super::names;

/// Number of hash characters at the end of a truncated text.
const HASH_CHARS: usize = 8;

/// Converts `text` to lower-case letters, digits and `filler`. Each run of other characters becomes one filler,
/// except at the ends. A text longer than `max_chars` is cut, and ends in a filler and a hash of the whole.
#[must_use]
pub fn sanitize(text: &str, filler: char, max_chars: usize) -> String {
    let mut result = String::with_capacity(text.len().min(max_chars));
    for c in text.chars() {
        let lower = c.to_ascii_lowercase();
        if lower.is_ascii_alphanumeric() {
            result.push(lower);
        } else if !result.is_empty() && !result.ends_with(filler) {
            result.push(filler);
        }
    }
    let end = result.trim_end_matches(filler).len();
    result.truncate(end);
    if result.len() > max_chars {
        let hash = hash(text);
        result.truncate(max_chars - HASH_CHARS - 1);
        let end = result.trim_end_matches(filler).len();
        result.truncate(end);
        result.push(filler);
        result.push_str(&hash);
    }
    result
}

/// Cuts `text` to `max_chars` characters, ending in `~` and a hash if it was cut. Control characters become spaces.
#[must_use]
pub fn clip(text: &str, max_chars: usize) -> String {
    let clean = |c: char| if c.is_control() { ' ' } else { c };
    if text.len() <= max_chars || text.chars().nth(max_chars).is_none() {
        return text.chars().map(clean).collect();
    }
    let kept = text.chars().take(max_chars.saturating_sub(HASH_CHARS + 1));
    let mut result: String = kept.map(clean).collect();
    result.push('~');
    result.push_str(&hash(text));
    result
}

/// Does what [`clip`] does, but doesn't copy a text that stays as it is.
pub(crate) fn clipped(text: &str, max_chars: usize) -> Cow<'_, str> {
    if text.len() <= max_chars && !text.contains(char::is_control) {
        return text.into();
    }
    clip(text, max_chars).into()
}

fn hash(text: &str) -> String {
    let digest = names::digest(&[text.as_bytes()]);
    base::text::hex_of_first(HASH_CHARS / 2, &digest)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn separators_become_one_filler() {
        for (text, result) in [
            ("github_pull_request.opened", "github_pull_request_opened"),
            ("  Policy-Violation!! ", "policy_violation"),
            ("a__b", "a_b"),
            ("\u{fc}", ""),
            ("Terminal shell in container", "terminal_shell_in_container"),
        ] {
            assert_eq!(sanitize(text, '_', 128), result);
        }
    }

    #[test]
    fn clipped_texts_stay_distinct() {
        let (one, other) = (
            format!("{}1", "a".repeat(200)),
            format!("{}2", "a".repeat(200)),
        );
        assert_ne!(sanitize(&one, '_', 128), sanitize(&other, '_', 128));
        assert_eq!(sanitize(&one, '_', 128).len(), 128);
        assert_ne!(clip(&one, 63), clip(&other, 63));
        assert_eq!(clip(&one, 63).chars().count(), 63);
    }

    proptest! {
        #[test]
        fn always_fits_its_pattern(text in "\\PC{0,80}", max_chars in 20_usize..64) {
            let pattern = regex::Regex::new("^([a-z0-9]([a-z0-9_]*[a-z0-9])?)?$").unwrap();
            let result = sanitize(&text, '_', max_chars);
            prop_assert!(result.len() <= max_chars && pattern.is_match(&result), "{}", result);
            prop_assert_eq!(sanitize(&result, '_', max_chars), result);
            prop_assert!(clip(&text, max_chars).chars().count() <= max_chars);
        }
    }
}
