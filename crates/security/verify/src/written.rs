//! Reads and writes HMAC-SHA256 signatures in the formats that webhook providers use in headers.

use base64::{Engine as _, prelude::BASE64_STANDARD};

use super::{Rejected, Rejection, decode_lower_hex, list, rejection::title_case};
use base::text::prefixed_hex;

/// Format in which a provider writes signatures into a header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SignatureFormat {
    /// One signature in lower-case hexadecimal after this prefix, such as `sha256=`.
    Hex(&'static str),
    /// A list of signatures, one per valid secret. Each is in lower-case hexadecimal after this prefix.
    ListOfHex(&'static str),
    /// The header contains a single signature, in base64 and without a prefix.
    Base64,
}

impl SignatureFormat {
    /// Reads the signatures from the value of the header `name`, which must have the format that `self` describes,
    /// such as hexadecimal digits after `sha256=`. There must be at least one.
    pub(super) fn parse(self, name: &str, value: &[u8]) -> Result<Vec<[u8; 32]>, Rejection> {
        let from_hex = |text: &[u8]| {
            let mut signature = [0; 32];
            decode_lower_hex(text, &mut signature).map(|()| signature)
        };
        let signatures: Vec<_> = match self {
            Self::Hex(prefix) => {
                let text = value.strip_prefix(prefix.as_bytes());
                text.and_then(from_hex).into_iter().collect()
            }
            Self::ListOfHex(prefix) => {
                let all = list::signatures(value, prefix.as_bytes())?;
                all.into_iter().filter_map(from_hex).collect()
            }
            Self::Base64 => {
                let bytes = BASE64_STANDARD.decode(value).ok();
                let signature = bytes.and_then(|bytes| bytes.try_into().ok());
                signature.into_iter().collect()
            }
        };
        if signatures.is_empty() {
            let (name, form) = (title_case(name), self.format_description());
            return Err(Rejected::BadSignature.because(format!("{name} has no signature: {form}")));
        }
        Ok(signatures)
    }

    /// Formats one signature as the value of a header. In a list format, the list has this one entry.
    pub(super) fn encode(self, signature: &[u8]) -> String {
        match self {
            Self::Hex(prefix) | Self::ListOfHex(prefix) => prefixed_hex(prefix, signature),
            Self::Base64 => BASE64_STANDARD.encode(signature),
        }
    }

    fn format_description(self) -> String {
        match self {
            Self::Hex(prefix) | Self::ListOfHex(prefix) => {
                format!("that would be `{prefix}` and 64 lower-case hexadecimal digits")
            }
            Self::Base64 => "that would be the base64 of 32 bytes".to_owned(),
        }
    }
}
