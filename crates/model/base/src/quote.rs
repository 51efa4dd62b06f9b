//! Keeps what a receiver has written apart from our own messages (ADR 0095).

use std::{fmt, sync::Arc};

/// Text from a service or a broker. It may quote an event, so only the access level `payloads` may see it.
///
/// It has no `Display` and no `Serialize`, so that it can't slip into a status, a Kubernetes Event or the log.
#[derive(Clone, PartialEq, Eq)]
pub struct Quote(Arc<str>);

impl Quote {
    /// `None`: the text is empty.
    #[must_use]
    pub fn new(text: &str) -> Option<Self> {
        (!text.is_empty()).then(|| Self(text.into()))
    }

    /// Returns the text, for a dead letter, the history, or a route of the level `payloads`.
    #[must_use]
    pub fn expose(&self) -> &str {
        &self.0
    }

    #[must_use]
    pub fn bytes(&self) -> usize {
        self.0.len()
    }
}

impl fmt::Debug for Quote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Quote(…)")
    }
}

/// Returns our own `message` followed by the receiver's text, for the same places as [`Quote::expose`].
#[must_use]
pub fn expose_after(message: &str, quote: Option<&Quote>) -> String {
    match quote {
        Some(quote) => format!("{message}: {}", quote.expose()),
        None => message.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_output_has_no_text() {
        let quote = Quote::new("ann@example.com");
        assert!(!format!("{quote:?}").contains("ann"));
        assert_eq!(expose_after("422", quote.as_ref()), "422: ann@example.com");
        assert_eq!(expose_after("422", Quote::new("").as_ref()), "422");
    }
}
