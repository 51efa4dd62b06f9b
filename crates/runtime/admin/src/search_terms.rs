//! Reads search terms as people type and paste them, for commands, gateways and the web UI. It does no I/O.

use std::{borrow::Cow, collections::BTreeSet};

use icu_normalizer::ComposingNormalizer;
use ops::escaped::is_bidi_control;

use decide::names::MAX_TYPE_CHARS;

/// Maximum number of items in a list of types. Each pattern is tried on every event.
const MAX_TYPES: usize = 64;

/// In UTF-8, each character for which [`is_invisible`] holds begins with one of these bytes.
const INVISIBLE_LEADS: [u8; 2] = [0xd8, 0xe2];

/// Returns whether it is a direction mark or a space without width, which come along with copied text.
const fn is_invisible(char: char) -> bool {
    is_bidi_control(char) || matches!(char, '\u{200b}' | '\u{2060}')
}

/// Removes what a line from a file or a copied word brings along: a CR, spaces, a byte order mark and invisible marks.
#[must_use]
pub fn trimmed(text: &str) -> &str {
    text.trim_matches(|it: char| it.is_whitespace() || it == '\u{feff}' || is_invisible(it))
}

/// Reads an event's id from the command line.
pub fn parse_event_id(text: &str) -> Result<String, &'static str> {
    match trimmed(text) {
        "" => Err("a value is required"),
        id => Ok(id.to_owned()),
    }
}

/// Returns the form in which a typed text is looked for.
#[must_use]
pub fn text_term(typed: &str) -> String {
    folded(trimmed(typed))
}

/// Returns a text in lower case, with composed accents (NFC), and without invisible marks.
#[must_use]
pub fn folded(text: &str) -> String {
    let lower_case = without_invisible(text.to_lowercase());
    if let Cow::Owned(composed) = ComposingNormalizer::new_nfc().normalize(&lower_case) {
        return composed;
    }
    lower_case
}

#[must_use]
pub fn without_invisible(mut text: String) -> String {
    // Every searched body passes here, and a byte is much quicker to find than a character.
    let has_lead = INVISIBLE_LEADS
        .iter()
        .any(|it| text.as_bytes().contains(it));
    if has_lead && text.contains(is_invisible) {
        text.retain(|it| !is_invisible(it));
    }
    text
}

/// The types of events that a search asks for, such as `invoice.*,charge.failed`.
#[derive(Clone, Debug)]
pub struct TypeFilter {
    text: String,
    /// Each whole name as typed, in lower case and in upper case. The index of a history knows only exact spellings.
    names: BTreeSet<String>,
    /// The items with a `*`, folded.
    patterns: Vec<String>,
}

impl TypeFilter {
    /// Reads a list with commas, in which `*` stands for any text.
    pub fn parse(text: &str) -> Result<Self, String> {
        let items: Vec<_> = text
            .split(',')
            .map(trimmed)
            .filter(|it| !it.is_empty())
            .collect();
        if !(1..=MAX_TYPES).contains(&items.len()) {
            return Err(format!(
                "name 1 to {MAX_TYPES} types, as in 'invoice.*,charge.failed'"
            ));
        }
        let mut names = BTreeSet::new();
        let mut patterns = Vec::new();
        for item in items {
            if !item.contains('*') {
                // The stored type was cut in the same way.
                let name: String = item.chars().take(MAX_TYPE_CHARS).collect();
                names.extend([folded(&name), name.to_uppercase(), name]);
            } else if item.chars().count() > MAX_TYPE_CHARS {
                return Err(format!(
                    "only the first {MAX_TYPE_CHARS} characters of a type are stored: shorten the pattern, or use --where, as in \"body.type.endsWith('.paid')\""
                ));
            } else {
                patterns.push(folded(item));
            }
        }
        Ok(Self {
            text: text.to_owned(),
            names,
            patterns,
        })
    }

    /// Matches only this spelling, in which no character has a special meaning.
    #[must_use]
    pub fn exactly(name: &str) -> Self {
        Self {
            text: name.to_owned(),
            names: [name.to_owned()].into(),
            patterns: Vec::new(),
        }
    }

    #[must_use]
    pub fn as_typed(&self) -> &str {
        &self.text
    }

    /// Returns all types that match. `None`: it has a pattern, so they can't be listed.
    #[must_use]
    pub fn spellings(&self) -> Option<&BTreeSet<String>> {
        self.patterns.is_empty().then_some(&self.names)
    }

    /// An event without a type never matches.
    #[must_use]
    pub fn matches(&self, event_type: Option<&str>) -> bool {
        let Some(event_type) = event_type else {
            return false;
        };
        let name = folded(event_type);
        self.names.contains(event_type) || self.patterns.iter().any(|it| fits(it, &name))
    }
}

/// Returns whether a name fits a pattern that has at least one `*`.
fn fits(pattern: &str, name: &str) -> bool {
    let mut parts = pattern.split('*');
    let prefix = parts.next().unwrap_or_default();
    let suffix = parts.next_back().unwrap_or_default();
    let Some(mut rest) = name.strip_prefix(prefix) else {
        return false;
    };
    for part in parts {
        let Some((_, after)) = rest.split_once(part) else {
            return false;
        };
        rest = after;
    }
    rest.ends_with(suffix)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pasted_terms_are_cleaned() {
        assert_eq!(text_term("\u{61c}+20\u{61c}100"), "+20100");
        assert_eq!(text_term(" ZOE\u{308}\r"), "zo\u{eb}");
        assert_eq!(
            text_term("\u{202a}Ann\u{200e}@example.com\u{202c}"),
            "ann@example.com"
        );
        assert_eq!(parse_event_id("\u{feff}evt_A\r").unwrap(), "evt_A");
        assert!(parse_event_id("\u{200e}\r").is_err());
    }

    #[test]
    fn types_take_patterns_lists_and_other_capitals() {
        for (typed, stored, expected) in [
            ("invoice.*", "invoice.paid", true),
            ("invoice.*", "invoices", false),
            ("invoice", "invoice.paid", false),
            ("*.paid", "invoice.paid", true),
            ("a*b*c", "a.b.c", true),
            ("ab*b", "ab", false),
            ("push, invoice.paid\r", "invoice.paid", true),
            ("Invoice.Paid", "invoice.paid", true),
            ("payment.sale", "PAYMENT.SALE", true),
            ("Push Hook", "Push Hook", true),
            ("push*", "Push Hook", true),
        ] {
            let filter = TypeFilter::parse(typed).unwrap();
            assert_eq!(filter.matches(Some(stored)), expected, "{typed}");
            assert!(
                filter
                    .spellings()
                    .is_none_or(|it| it.contains(stored) == expected)
            );
            assert!(!filter.matches(None));
        }
    }

    #[test]
    fn a_long_type_is_cut_and_a_hopeless_one_is_refused() {
        let stored = "a".repeat(MAX_TYPE_CHARS);
        let filter = TypeFilter::parse(&format!("{stored}.paid")).unwrap();
        assert!(filter.matches(Some(&stored)));
        for wrong in [
            " , ".to_owned(),
            format!("{stored}.*"),
            "a,".repeat(MAX_TYPES + 1),
        ] {
            assert!(TypeFilter::parse(&wrong).is_err(), "{wrong}");
        }
    }
}
