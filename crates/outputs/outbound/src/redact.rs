//! Redacts a Destination's Secret in a receiver's answer, which more people may read than the Secret. No I/O.

use base64::{
    Engine as _,
    engine::general_purpose::{STANDARD, URL_SAFE},
};

use api::destination::ANSWER;
use base::quote::Quote;
use ops::escaped::is_terminal_control;

/// Length from which a part of a Secret is hidden, in bytes. Ordinary texts have shorter ones, too.
const MIN_PART_BYTES: usize = size_of::<Window>();

/// Eight consecutive bytes of a text.
type Window = u64;

/// Returns the first `ANSWER` characters of a receiver's text, without secrets and control characters.
pub(crate) fn redacted_quote(text: &str, redact: impl Fn(&str) -> String) -> Option<Quote> {
    // The first cut leaves a margin, so that a secret that straddles the final cut is still recognised.
    let text: String = text.trim().chars().take(2 * ANSWER).collect();
    let text = redact(&text).replace(is_terminal_control, " ");
    Quote::new(&text.chars().take(ANSWER).collect::<String>())
}

/// Replaces a secret and its substrings in a text by `…`, also in base64. Matching substrings covers a receiver that
/// echoes the secret with some characters escaped, such as `/`.
pub(super) fn redacted(text: &str, secret: &str) -> String {
    let path = secret.split('?').next().unwrap_or_default();
    let full_texts = [secret, path].into_iter().filter(|part| part.len() > 1);
    let text = full_texts.fold(text.to_owned(), |text, part| text.replace(part, "…"));
    // The base64 of a text depends on its offset modulo 3, so all three alignments are tried.
    let encoded = ["", "\0", "\0\0"].map(|padding| {
        let bytes = [padding, secret].concat();
        [STANDARD.encode(&bytes), URL_SAFE.encode(&bytes)]
    });
    let forms = encoded.iter().flatten().map(String::as_str).chain([secret]);
    // Every answer that a history keeps comes here, so each form is read only once, and few of its windows are sorted.
    let filter = WindowFilter::of(&text);
    let mut secret_windows = Vec::new();
    for form in forms {
        for_each_window(form, |_, window| {
            if filter.may_contain(window) {
                secret_windows.push(window);
            }
        });
    }
    secret_windows.sort_unstable();
    without_windows(&text, &secret_windows)
}

/// Calls `visit` with the offset and the content of each window of a text.
fn for_each_window(text: &str, mut visit: impl FnMut(usize, Window)) {
    let (mut window, mut end): (Window, usize) = (0, 0);
    for byte in text.as_bytes() {
        (window, end) = ((window << u8::BITS) | Window::from(*byte), end + 1);
        if end >= MIN_PART_BYTES {
            visit(end - MIN_PART_BYTES, window);
        }
    }
}

/// Replaces by `…` each run of characters that these sorted windows touch.
fn without_windows(text: &str, windows: &[Window]) -> String {
    let mut result = String::with_capacity(text.len());
    let mut hidden_until = 0;
    for_each_window(text, |start, window| {
        if windows.binary_search(&window).is_err() {
            return;
        }
        let shown = text.get(hidden_until..text.floor_char_boundary(start));
        if let Some(shown) = shown.filter(|shown| !shown.is_empty() || hidden_until == 0) {
            result.push_str(shown);
            result.push('…');
        }
        hidden_until = text.ceil_char_boundary(start + MIN_PART_BYTES);
    });
    result.push_str(text.get(hidden_until..).unwrap_or_default());
    result
}

/// A Bloom filter with one hash for the windows of a text.
struct WindowFilter(Box<[bool]>);

impl WindowFilter {
    /// 32 KiB, of which an answer of 400 bytes sets one entry in eighty.
    const HASH_BITS: u32 = 15;

    fn of(text: &str) -> Self {
        let mut entries = vec![false; 1 << Self::HASH_BITS].into_boxed_slice();
        for_each_window(text, |_, window| {
            if let Some(entry) = entries.get_mut(Self::hash(window)) {
                *entry = true;
            }
        });
        Self(entries)
    }

    fn may_contain(&self, window: Window) -> bool {
        matches!(self.0.get(Self::hash(window)), Some(true))
    }

    /// Fibonacci hashing: the factor is 2^64 divided by the golden ratio.
    const fn hash(window: Window) -> usize {
        (window.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (64 - Self::HASH_BITS)) as usize
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_hidden_in_each_form_in_which_receivers_quote_it() {
        let path = "/hooks/T0K3N-of-a-channel?key=v4lue-0f-it";
        let login = "siem:a-long-password";
        for (secret, text, shown) in [
            (path, "no route hooks/T0K3N-of-a-channel", "no route …"),
            (path, r#""\/hooks\/T0K3N-of-a-channel""#, r#""\/hooks\…""#),
            (path, "POST /hooks/T0K3N-of-a-channel", "POST …"),
            (path, "T0K3N-of-a- isn't known", "… isn't known"),
            (path, "no hooks for a channel", "no hooks for a channel"),
            (login, "Basic c2llbTphLWxvbmctcGFzc3dvcmQ=", "Basic …"),
            (login, r#"{"login":"a-long-password"}"#, r#"{"login":"…"}"#),
            ("R0", "no key R0", "no key …"),
        ] {
            assert_eq!(redacted(text, secret), shown);
        }
        // The characters at the ends hold bits of other texts, too.
        let inside = STANDARD.encode("user=siem:a-long-password&b=1");
        assert_eq!(redacted(&inside, login), "dXNlcj1…CZiPTE=");
    }

    #[test]
    fn every_part_of_a_long_token_is_hidden_and_few_are_compared() {
        let token: String = (0..200_u32)
            .map(|n| format!("{:08x}", n.wrapping_mul(2_654_435_761)))
            .collect();
        for start in [0, 1, 803, token.len() - MIN_PART_BYTES] {
            let (part, shorter) = (&token[start..][..8], &token[start..][..7]);
            let text = format!("{part}ü{shorter}ü{part}");
            assert_eq!(redacted(&text, &token), format!("…ü{shorter}ü…"));
        }
        let answer: String = (0..40).map(|n| format!("sku_{n}: {n},")).collect();
        assert_eq!(redacted(&answer, &token), answer);
        let (filter, mut compared) = (WindowFilter::of(&answer), 0);
        for_each_window(&token, |_, window| {
            compared += usize::from(filter.may_contain(window))
        });
        assert!(compared < token.len() / 20, "{compared}");
    }

    #[test]
    fn a_match_that_ends_inside_a_character_hides_all_of_it() {
        assert_eq!(redacted("a passwordö b", "passwordä"), "a … b");
    }
}
