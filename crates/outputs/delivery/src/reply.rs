//! Decides whether a service's response may go to a sender, and with which media type.

mod media_type;

use std::fmt;

use bytes::Bytes;
use http::{
    Response, StatusCode,
    header::{CONTENT_ENCODING, CONTENT_TYPE},
};

pub use self::media_type::Reader;
use api::annotations::REPLY_FROM;

/// Maximum size of a reply's body, in bytes. Slack's largest view has 250 KB.
pub const MAX_REPLY_BYTES: u32 = 256 * 1_024;

/// The response that a sender gets in place of the usual one: the service's, or the fallback.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reply {
    pub status: StatusCode,
    /// `None`: the body is empty.
    pub content_type: Option<String>,
    pub body: Bytes,
}

/// The reason why a 2xx isn't passed on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Withheld {
    /// The Namespace doesn't list this host and port.
    HostNotListed(String),
    TooLarge,
    Incomplete,
    Compressed,
    HasCredential,
    /// It is a web page, or has another media type that no sender reads.
    UnknownMediaType,
    NoTwiml,
    FromBroker,
}

impl Reply {
    /// Makes a fallback, or a reply that another gateway has checked.
    #[must_use]
    pub fn new(status: StatusCode, declared_type: &str, body: Bytes) -> Self {
        let chosen = media_type::choose(declared_type, &body, Reader::Other);
        Self {
            status,
            content_type: chosen.unwrap_or_else(|_| Some(media_type::UTF8_TEXT.to_owned())),
            body,
        }
    }

    /// Converts a 2xx, of whose body at most [`MAX_REPLY_BYTES`] were read. `credentials` are those of its request.
    pub fn of_response<'a>(
        response: Response<Bytes>,
        is_whole: bool,
        reader: Reader,
        mut credentials: impl Iterator<Item = &'a str>,
    ) -> Result<Self, Withheld> {
        let (head, body) = response.into_parts();
        if !is_whole {
            let is_at_limit = body.len() >= MAX_REPLY_BYTES as usize;
            return Err(if is_at_limit {
                Withheld::TooLarge
            } else {
                Withheld::Incomplete
            });
        }
        let mut codings = head.headers.get_all(CONTENT_ENCODING).iter();
        if codings.any(|it| !it.as_bytes().eq_ignore_ascii_case(b"identity")) {
            return Err(Withheld::Compressed);
        }
        let text = String::from_utf8_lossy(&body);
        if credentials.any(|credential| quotes(&text, credential)) {
            return Err(Withheld::HasCredential);
        }
        let declared = head
            .headers
            .get(CONTENT_TYPE)
            .and_then(|it| it.to_str().ok());
        Ok(Self {
            status: head.status,
            content_type: media_type::choose(declared.unwrap_or_default(), &body, reader)?,
            body,
        })
    }
}

/// Returns whether a text has a credential, even without its scheme, or escaped as JSON libraries do.
fn quotes(text: &str, credential: &str) -> bool {
    let is_scheme = |word: &str| {
        ["bearer", "basic", "token"]
            .iter()
            .any(|it| it.eq_ignore_ascii_case(word))
    };
    let value = match credential.split_once(' ') {
        Some((word, value)) if is_scheme(word) => value.trim(),
        _ => credential,
    };
    let escaped = value.replace('\\', r"\\").replace('"', r#"\""#);
    let forms = [value, &escaped, &escaped.replace('/', r"\/")];
    !value.is_empty() && forms.iter().any(|form| text.contains(form))
}

impl fmt::Display for Withheld {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::HostNotListed(host) => write!(
                f,
                "the Namespace's annotation {REPLY_FROM} doesn't list {host}. An administrator must add it"
            ),
            Self::TooLarge => write!(f, "its body has more than {} KiB", MAX_REPLY_BYTES / 1_024),
            Self::Incomplete => f.write_str("its body broke off or paused. Make the service send it at once"),
            Self::Compressed => f.write_str("it has a Content-Encoding. Turn the service's compression off"),
            Self::HasCredential => f.write_str(
                "its body contains a key, token or signature of the Destination, or the value of a header's secretRef. Make the service leave that out",
            ),
            Self::UnknownMediaType => f.write_str(
                "it is a web page, or has a Content-Type that no sender reads. Make the service respond with JSON, XML or text/plain",
            ),
            Self::NoTwiml => f.write_str(
                "it is no TwiML, and Twilio would send or read it out as text. Make the service respond with <Response/>, or with Content-Type: text/plain",
            ),
            Self::FromBroker => {
                f.write_str("a broker has none. Name an http Destination in response.after, or remove reply")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_whole_credential_is_found_and_a_part_is_not() {
        for (text, credential, is_quoted) in [
            ("token: abc/def", "Bearer abc/def", true),
            (r#"{"key":"abc\/def"}"#, "abc/def", true),
            (r#"{"key":"a\"b"}"#, "a\"b", true),
            ("Bearer abc", "Bearer abc/def", false),
            ("a long way", "a long secret", false),
            ("anything", "", false),
        ] {
            assert_eq!(quotes(text, credential), is_quoted, "{text}");
        }
    }

    #[test]
    fn a_body_that_broke_off_is_withheld() {
        let reply = Reply::of_response(
            Response::new("{".into()),
            false,
            Reader::Other,
            std::iter::empty(),
        );
        assert_eq!(reply, Err(Withheld::Incomplete));
    }
}
