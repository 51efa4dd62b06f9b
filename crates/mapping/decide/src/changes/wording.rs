//! Words how one value has changed, so that the part that differs fits into the title of a chat message.

/// Several images with their registries, if an expression joins them. Of a later difference, only the fact is known.
const MAX_KEPT_CHARS: usize = 512;

/// Two values fit into the 200 bytes of a title.
const MAX_SHOWN_CHARS: usize = 80;

/// What is shown before the first difference of long values: enough for the name of an image.
const CONTEXT_CHARS: usize = 24;

/// The length of a SHA-256 digest, and the part of it that Docker shows.
const DIGEST_DIGITS: usize = 64;
const SHOWN_DIGEST_DIGITS: usize = 12;

/// Stands for a value that is absent or null, or whose expression fails.
const NONE: &str = "none";

/// Stands for a difference that can't be shown.
pub(super) const CHANGED: &str = "changed";

pub(super) fn one_line(text: &str) -> String {
    text.replace(|it: char| it.is_control() || it.is_whitespace(), " ")
}

/// Returns what is kept of a value for showing it later. It is never empty.
pub(super) fn kept(text: &str) -> String {
    if text.is_empty() {
        return "\"\"".to_owned();
    }
    let mut parts = text.split(':');
    let first = parts.next().unwrap_or_default();
    let later = parts.flat_map(|part| {
        let rest = part.trim_start_matches(|it: char| it.is_ascii_hexdigit());
        let is_digest = part.len() - rest.len() >= DIGEST_DIGITS;
        match part.get(..SHOWN_DIGEST_DIGITS).filter(|_| is_digest) {
            Some(digits) => [":", digits, rest],
            None => [":", part, ""],
        }
    });
    let chars = first.chars().chain(later.flat_map(str::chars));
    one_line(&at_most(chars, MAX_KEPT_CHARS))
}

/// Returns up to `count` characters, of which the last is `…` if there are more.
fn at_most(mut chars: impl Iterator<Item = char>, count: usize) -> String {
    let mut text: String = chars.by_ref().take(count).collect();
    if chars.next().is_some() {
        text.pop();
        text.push('…');
    }
    text
}

/// Words the change between two kept texts. `None`: there is no value. An empty text: the value is hidden.
pub(super) fn change(old: Option<&str>, new: Option<&str>) -> String {
    let [old, new] = match (old, new) {
        (Some(""), _) | (_, Some("")) => return CHANGED.to_owned(),
        (Some(old), Some(new)) => differing_parts(old, new),
        _ => [old, new].map(|side| side.map_or_else(|| NONE.to_owned(), alone)),
    };
    if old == new {
        return CHANGED.to_owned();
    }
    format!("{old} → {new}")
}

fn fits(text: &str) -> bool {
    text.chars().nth(MAX_SHOWN_CHARS).is_none()
}

/// Shortens a value that has none to differ from. Of a long image, the name and the tag say most.
fn alone(text: &str) -> String {
    match text.rsplit_once('/').filter(|_| !fits(text)) {
        Some((_, name)) => at_most(format!("…/{name}").chars(), MAX_SHOWN_CHARS),
        None => at_most(text.chars(), MAX_SHOWN_CHARS),
    }
}

fn common_beginning<'a>(old: &'a str, new: &str) -> &'a str {
    let same = old.chars().zip(new.chars()).take_while(|(a, b)| a == b);
    let bytes = same.map(|(it, _)| it.len_utf8()).sum::<usize>();
    old.get(..bytes).unwrap_or_default()
}

fn differing_parts(old: &str, new: &str) -> [String; 2] {
    let last_slash = common_beginning(old, new).rfind('/').filter(|at| *at > 0);
    let [old, new] = [old, new].map(|text| match last_slash.and_then(|at| text.get(at..)) {
        Some(rest) => format!("…{rest}"),
        None => text.to_owned(),
    });
    if fits(&old) && fits(&new) {
        return [old, new];
    }
    let common_chars = common_beginning(&old, &new).chars().count();
    let skipped = common_chars.saturating_sub(CONTEXT_CHARS);
    [old, new].map(|text| {
        let mark = (skipped > 0).then_some('…').into_iter();
        at_most(mark.chain(text.chars().skip(skipped)), MAX_SHOWN_CHARS)
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const REGISTRY: &str = "111122223333.dkr.ecr.eu-central-1.example.com/storefront";

    fn worded(old: &str, new: &str) -> String {
        change(Some(&kept(old)), Some(&kept(new)))
    }

    #[test]
    fn images_lose_what_they_share_and_most_of_their_digests() {
        let [a, b] = ["a1", "b2"].map(|it| it.repeat(32));
        assert_eq!(
            worded("envoy:1.31", "envoy:1.32"),
            "envoy:1.31 → envoy:1.32"
        );
        assert_eq!(
            worded(
                &format!("{REGISTRY}/cart:4.1@sha256:{a}"),
                &format!("{REGISTRY}/cart:4.2@sha256:{b}")
            ),
            "…/cart:4.1@sha256:a1a1a1a1a1a1 → …/cart:4.2@sha256:b2b2b2b2b2b2"
        );
        assert_eq!(
            worded("a.example.com/shop/cart:1", "b.example.com/shop/cart:1"),
            "a.example.com/shop/cart:1 → b.example.com/shop/cart:1"
        );
        assert_eq!(worded("/ready", "/live"), "/ready → /live");
        assert_eq!(
            worded(&a, &b),
            format!("{a} → {b}"),
            "no digest of an image"
        );
    }

    #[test]
    fn joined_images_show_the_one_that_differs() {
        let digest = "0f".repeat(32);
        let all = |tag: &str| {
            ["proxy:1", tag, "agent:3"].map(|it| format!("{REGISTRY}/{it}@sha256:{digest}"))
        };
        let text = worded(&all("cart:4.1").join(", "), &all("cart:4.2").join(", "));
        let (old, new) = text.split_once(" → ").unwrap();
        assert!(old.starts_with("…/cart:4.1@") && new.starts_with("…/cart:4.2@"));
    }

    #[test]
    fn a_long_new_image_keeps_its_name_and_tag() {
        let long = format!("{REGISTRY}/{REGISTRY}/cart:4.2");
        assert_eq!(change(None, Some(&long)), "none → …/cart:4.2");
        assert_eq!(change(Some("shop/cart:1"), None), "shop/cart:1 → none");
    }

    #[test]
    fn a_difference_beyond_what_is_kept_is_only_a_change() {
        let long = |end: &str| "x".repeat(MAX_KEPT_CHARS) + end;
        assert_eq!(worded(&long("1"), &long("2")), CHANGED);
    }

    proptest! {
        #[test]
        fn the_first_difference_is_always_shown(before in "[xä/:\n]{0,500}", after in "[xä/:\n]{0,500}") {
            let text = worded(&format!("{before}1{after}"), &format!("{before}2{after}"));
            let (old, new) = text.split_once(" → ").unwrap();
            prop_assert!(old.contains('1') && new.contains('2'), "{text}");
            prop_assert!(fits(old) && fits(new) && !text.contains('\n'), "{text}");
        }
    }
}
