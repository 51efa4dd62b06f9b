//! Chooses the keys in a Secret that has several values, if the `auth` entry names none of them.
//!
//! A Secret often holds all that belongs to an app, its public id for example. A person who knows that must not be
//! able to sign with it. So only values that were surely generated as keys count.

use std::{collections::BTreeMap, fmt};

use api::ingestor::Auth;
use signatures::{certificate, keys::Source as Trust};

use super::{Descriptor, SecretBytes, basic, is_placeholder, trimmed_secret};

/// Minimum length, in bytes, of a value that is taken for a key if a Secret has several values. Generated keys are
/// not shorter. Most ids, such as that of an app, are.
const MIN_KEY_BYTES: usize = 16;

/// Maximum length, in bytes, of a value that is taken for a key as it is. Longer values are files, such as
/// certificates. A key for HMAC needs at most 128 bytes (the block of SHA-512), but tokens are longer.
const MAX_KEY_BYTES: usize = 4_096;

/// Result of guessing whether a value of a Secret is a key, by its content.
#[derive(Clone, Copy, PartialEq, Eq)]
enum KeyGuess {
    Key,
    /// The value may be a key, or an id such as that of an app: some people generate their keys as UUIDs.
    Unsure,
    Other,
}

/// Report of which values in a referenced Secret are used as keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Held {
    /// Number of values in the Secret that the scheme can't use as keys.
    pub unused: usize,
    /// The guess which values are keys, if the `auth` entry selects none by name. `None`: there was no choice.
    pub several: Option<GuessedKeys>,
}

/// Guess which values of a Secret are keys, if it has several and the `auth` entry names none of them in `key`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GuessedKeys {
    /// Names of the values in the Secret that are keys.
    pub keys: Vec<String>,
    /// Number of values in the Secret that are not used, because they may be public, such as an id or a URL.
    pub left_out: usize,
}

impl fmt::Display for GuessedKeys {
    /// Writes, for a message about the Secret, which of its values are used as credentials and how many are not.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.keys.as_slice() {
            [] => f.write_str("no value of it is surely a key")?,
            [key] => write!(f, "its key is {key}")?,
            keys => write!(f, "its keys are {}", keys.join(", "))?,
        }
        if self.left_out > 0 {
            write!(
                f,
                "; {} of its values may be public and are not used: name the keys in `secretRef.key`, one or a list",
                self.left_out
            )?;
        }
        Ok(())
    }
}

impl GuessedKeys {
    /// Guesses which values of a Secret are credentials, and counts the others (`left_out`), which may be public ids.
    /// `None`: there is no choice, as `secretRef.key` is set, or the Secret has one value or is a `basic` login.
    #[must_use]
    pub fn of(auth: &Auth, data: &BTreeMap<String, SecretBytes>) -> Option<Self> {
        let secret = Descriptor::find(auth)?.secret(auth)?;
        let is_basic_auth = auth.basic.is_some() && basic::credentials_from_secret(data).is_some();
        if secret.key.is_some() || is_basic_auth || data.len() < 2 {
            return None;
        }
        let keys = likely_keys(auth, data);
        Some(Self {
            left_out: data.len() - keys.len(),
            keys,
        })
    }
}

/// Guesses which entries of a Secret are credentials (`KeyGuess::Key`), and returns their names. An entry's name may
/// suggest a secret (`Some(true)`), a public value (`Some(false)`), or neither; its content decides the rest.
fn likely_keys(auth: &Auth, data: &BTreeMap<String, SecretBytes>) -> Vec<String> {
    let any_name_says_secret = data
        .keys()
        .any(|name| name_suggests_secret(name) == Some(true));
    let guesses = data.iter().map(|(name, value)| {
        let value = trimmed_secret(value);
        // A placeholder counts, so that the verifier can report that it wasn't replaced.
        if is_placeholder(value) || is_key_or_ca_file(auth, name, value) {
            return (name, KeyGuess::Key);
        }
        let guess = match name_suggests_secret(name) {
            _ if auth.mtls.is_some() || looks_like_file(value) => KeyGuess::Other,
            Some(false) => KeyGuess::Other,
            _ if is_named_for_rotation(name, data) && !is_surely_public(value) => KeyGuess::Key,
            // Beside a name such as `api_secret`, a name such as `api_key` is the public half of the pair.
            None if any_name_says_secret
                && name_words(name).len() > 1
                && name.to_ascii_lowercase().ends_with("key") =>
            {
                KeyGuess::Other
            }
            Some(true) if value.len() >= MIN_KEY_BYTES && !is_number_or_url(value) => KeyGuess::Key,
            Some(true) | None => guess_by_content(auth, value),
        };
        (name, guess)
    });
    let guesses: Vec<_> = guesses.collect();
    // Values that may be keys or ids count as keys only if the Secret has no other kind of value.
    let all_unsure = guesses.iter().all(|(_, guess)| *guess == KeyGuess::Unsure);
    let keys = guesses
        .into_iter()
        .filter(|(_, guess)| *guess == KeyGuess::Key || all_unsure);
    keys.map(|(name, _)| name.clone()).collect()
}

/// Returns whether a value is a key by its name, however weak it is: `secret`, `secret-2`, or one of a pair such as
/// `token` and `token-2`. Beside other values, the pair's name must end as a secret's, which `token-url` doesn't.
fn is_named_for_rotation(name: &str, data: &BTreeMap<String, SecretBytes>) -> bool {
    let first = name.strip_suffix("-2").unwrap_or(name);
    let is_pair = data.contains_key(first) && data.contains_key(&format!("{first}-2"));
    let ends_as_secret = name_words(first)
        .last()
        .is_some_and(|word| name_suggests_secret(word) == Some(true));
    first == "secret" || is_pair && (data.len() == 2 || ends_as_secret)
}

fn is_surely_public(value: &[u8]) -> bool {
    str::from_utf8(value)
        .is_ok_and(|text| text.is_empty() || text.contains("://") || is_public_id(text))
}

/// Returns whether the name of a Secret's value marks it as secret (true) or public (false). `None`: neither.
fn name_suggests_secret(name: &str) -> Option<bool> {
    name_words(name)
        .iter()
        .rev()
        .find_map(|word| match &**word {
            "secret" | "secrets" | "token" | "tokens" | "password" | "passwords" => Some(true),
            "id" | "sid" | "username" | "name" | "public" | "publishable" | "fingerprint"
            | "thumbprint" | "digest" | "checksum" => Some(false),
            _ => None,
        })
}

/// Splits the name of a Secret's value, such as `client-id`, `CLIENT_ID` or `clientId`, into words in lower case.
fn name_words(name: &str) -> Vec<String> {
    let mut words = String::new();
    let mut after_lowercase = false;
    for letter in name.chars() {
        if after_lowercase && letter.is_ascii_uppercase() {
            words.push(' ');
        }
        after_lowercase = letter.is_ascii_lowercase();
        words.push(letter.to_ascii_lowercase());
    }
    let words = words.split(|letter: char| !letter.is_ascii_alphabetic());
    let words = words.filter(|word| !word.is_empty());
    words.map(str::to_owned).collect()
}

/// Returns whether a Secret's entry `name` is a CA bundle (for `mtls`) or a key file (for `jwt` and `httpSignature`). A
/// file that begins with a server's certificate doesn't count, even if its CA follows: that CA may be a public one,
/// which must not be trusted here. `Trust::Secret` lets the parser accept shared secrets, too.
fn is_key_or_ca_file(auth: &Auth, name: &str, value: &[u8]) -> bool {
    if name == "tls.crt" {
        return false;
    }
    if auth.mtls.is_some() {
        return certificate::begins_with_authority(value);
    }
    if let Some(config) = &auth.public_key {
        return super::public_key::read_keys(config.algorithm, value).is_ok();
    }
    let uses_key_files = auth.jwt.is_some() || auth.http_signature.is_some();
    uses_key_files
        && looks_like_file(value)
        && signatures::keys::read(value, None, Trust::Secret).is_ok()
}

/// Returns whether a value of a Secret is the content of a file, such as PEM, JSON or a certificate.
fn looks_like_file(value: &[u8]) -> bool {
    let text = base::secret::trimmed_bytes(value);
    let begins = |start: &[u8]| text.trim_ascii_start().starts_with(start);
    // A certificate in DER begins with 0x30 0x82, which is `MII` in base64.
    let certificate = begins(&[0x30, 0x82]) || (begins(b"MII") && value.len() > 256);
    certificate || begins(b"-----BEGIN") || begins(b"{") || value.len() > MAX_KEY_BYTES
}

/// Returns whether a value of a Secret is a number, a time, an address or a URL, and so no key.
fn is_number_or_url(value: &[u8]) -> bool {
    let url = value.windows(3).any(|part| part == b"://");
    url || value.is_ascii() && !value.iter().any(u8::is_ascii_alphabetic)
}

/// Guesses from its content alone whether a value of a Secret is a key. Binary data always counts as one.
fn guess_by_content(auth: &Auth, value: &[u8]) -> KeyGuess {
    let Ok(text) = std::str::from_utf8(value) else {
        return KeyGuess::Key;
    };
    if is_number_or_url(value) || is_public_id(text) {
        return KeyGuess::Other;
    }
    if text.len() >= MIN_KEY_BYTES && is_id(text) {
        return KeyGuess::Unsure;
    }
    if text.len() >= MIN_KEY_BYTES && is_random(text) {
        return KeyGuess::Key;
    }
    // A chosen password needn't look random. It counts if the Secret has only values such as `user:password`.
    let password = text.split_once(':').map(|(_, password)| password);
    if auth.basic.is_some()
        && password.is_some_and(|password| !is_number_or_url(password.as_bytes()))
    {
        return KeyGuess::Unsure;
    }
    KeyGuess::Other
}

/// Returns whether a text is a public id that looks random: an account at Twilio, an app at GitHub, a publishable
/// key of Stripe, an access key's id at AWS.
fn is_public_id(text: &str) -> bool {
    let rest = text.strip_prefix("AC").unwrap_or_default();
    let is_twilio_account = rest.len() == 32 && rest.bytes().all(|byte| byte.is_ascii_hexdigit());
    let mut prefixes = ["pk_live_", "pk_test_", "Iv1.", "Iv23", "AKIA"].iter();
    is_twilio_account || prefixes.any(|start| text.starts_with(start))
}

/// Returns whether a value of a Secret looks like an id, such as that of an app, and not like a key: a UUID, or
/// less than 16 bytes in hexadecimal. A prefix such as `Iv1.` is ignored.
fn is_id(text: &str) -> bool {
    let digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_hexdigit());
    let uuid = text.len() == 36 && text.split('-').count() == 5 && text.split('-').all(digits);
    let last = text.rsplit('.').next().unwrap_or_default();
    uuid || last.len() < 2 * MIN_KEY_BYTES && digits(last)
}

/// Returns whether a text looks like a random key: letters, capitals and digits alternate. This recognized all of 1,000
/// keys (32 characters, hexadecimal or base64), and mistook one in sixty of 20,000 package names for a key.
fn is_random(text: &str) -> bool {
    let class = |byte: &u8| match byte {
        b'0'..=b'9' => Some(0),
        b'a'..=b'z' => Some(1),
        b'A'..=b'Z' => Some(2),
        _ => None,
    };
    let class_changes = text.as_bytes().windows(2).filter(|pair| {
        let [before, after] = pair else { return false };
        match (class(before), class(after)) {
            // A capital before a lower-case letter doesn't count, because words in names begin that way.
            (Some(2), Some(1)) | (None, _) | (_, None) => false,
            (before, after) => before != after,
        }
    });
    let symbols = text.bytes().filter(|byte| b"!#$%^&*|~<>?;".contains(byte));
    // A key needs one change or symbol per six characters, and four are enough for any length.
    6 * (class_changes.count() + symbols.count()) >= text.len().min(24)
}
