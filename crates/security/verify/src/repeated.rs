//! Finds the secrets of an endpoint in texts that a sender wrote, because such texts must not be stored with the
//! event. GitHub once sent secrets in a header of their own, and proxies copy `Authorization`.

use std::fmt;

use base64::{
    Engine as _,
    prelude::{BASE64_STANDARD_NO_PAD, BASE64_URL_SAFE_NO_PAD},
};
use secrecy::{ExposeSecret as _, SecretSlice};
use subtle::ConstantTimeEq as _;

use super::{MIN_SECRET, hashed::Hash};

/// Maximum length, in bytes, of a secret that is searched for in a request's headers and URL, so that it isn't
/// stored with the event. Longer values are sets of keys, which nobody puts into a header.
const MAX_SECRET_BYTES: usize = 512;

/// Finds the endpoint's secrets in a request's headers and URL. A text that contains one must not be stored.
pub(super) struct SecretFinder {
    /// Secrets that must not be stored with a request: each as it is, in base64 and in hexadecimal.
    texts: Vec<SecretSlice<u8>>,
    /// Hashes of further secrets that must not be stored with a request; the gateway doesn't know the secrets
    /// themselves. Such a secret is found only if it is a header's whole value, or the last word in it.
    hashes: Vec<Hash>,
    min_length: usize,
}

impl fmt::Debug for SecretFinder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} texts", self.texts.len() + self.hashes.len())
    }
}

impl SecretFinder {
    /// Prepares to look for `secrets` in the headers and URLs of requests. Secrets shorter than [`MIN_SECRET`] are
    /// left out, since many texts would contain them by chance.
    pub(super) fn new(secrets: &[&[u8]]) -> Self {
        let lengths = MIN_SECRET..=MAX_SECRET_BYTES;
        let secrets = secrets
            .iter()
            .copied()
            .filter(|secret| lengths.contains(&secret.len()));
        let (hashed, plain): (Vec<&[u8]>, Vec<&[u8]>) =
            secrets.partition(|secret| secret.starts_with(b"sha256:"));
        let encodings = |secret: &[u8]| {
            [
                secret.to_vec(),
                BASE64_STANDARD_NO_PAD.encode(secret).into_bytes(),
                BASE64_URL_SAFE_NO_PAD.encode(secret).into_bytes(),
                base::text::hex(secret).into_bytes(),
            ]
        };
        let mut texts: Vec<Vec<u8>> = plain.into_iter().flat_map(encodings).collect();
        texts.sort_unstable();
        texts.dedup();
        let hashes: Vec<_> = hashed
            .into_iter()
            .filter_map(Hash::from_secret_value)
            .collect();
        let lengths = texts.iter().map(Vec::len);
        let lengths = lengths.chain(hashes.iter().map(|_| MIN_SECRET));
        Self {
            min_length: lengths.min().unwrap_or(usize::MAX),
            texts: texts.into_iter().map(SecretSlice::from).collect(),
            hashes,
        }
    }

    /// Returns whether a text contains one of the secrets. The duration of the search may reveal something about
    /// the secrets, but it is only done for requests with a valid signature.
    pub(super) fn found_in(&self, text: &[u8]) -> bool {
        // Most headers are shorter than any secret.
        if text.len() < self.min_length {
            return false;
        }
        let mut texts = self.texts.iter();
        if texts.any(|secret| contains(text, secret.expose_secret())) {
            return true;
        }
        if self.hashes.is_empty() {
            return false;
        }
        // The last word is tried, too, because a scheme such as `Bearer` may precede the secret.
        let last_word = text.rsplit(u8::is_ascii_whitespace).next().unwrap_or(text);
        [text, last_word].into_iter().any(|part| {
            let hash = Hash::digest(part);
            self.hashes.iter().any(|known| known.ct_eq(&hash).into())
        })
    }
}

fn contains(text: &[u8], part: &[u8]) -> bool {
    let mut windows = text.windows(part.len());
    windows.any(|window| window.first() == part.first() && window == part)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secret_is_found_in_any_encoding() {
        let hash = base::text::hex(&<[u8; 32]>::from(<sha2::Sha256 as sha2::Digest>::digest(
            b"open sesame",
        )));
        let hashed = format!("sha256:{hash}");
        let secrets: [&[u8]; 3] = [b"a-secret?>of the test", b"short", hashed.as_bytes()];
        let repeated = SecretFinder::new(&secrets);
        for (text, found) in [
            ("a-secret?>of the test", true),
            ("Bearer a-secret?>of the test", true),
            // base64 and openssl give these.
            ("YS1zZWNyZXQ/Pm9mIHRoZSB0ZXN0", true),
            ("YS1zZWNyZXQ_Pm9mIHRoZSB0ZXN0", true),
            ("612d7365637265743f3e6f66207468652074657374", true),
            ("open sesame", true),
            ("a-secret?>of the tes", false),
            ("short", false),
            (hashed.as_str(), false),
            ("", false),
        ] {
            assert_eq!(repeated.found_in(text.as_bytes()), found, "{text}");
        }
        assert!(!SecretFinder::new(&[]).found_in(b"anything that is long enough"));
        assert!(!format!("{repeated:?}").contains("secret"));
    }
}
