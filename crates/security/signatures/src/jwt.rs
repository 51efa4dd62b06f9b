//! Verifies JSON Web Tokens (RFC 7519) by the rules of RFC 8725.
//!
//! The key is one of the configured ones: what a token says about keys in its own header (`jwk`, `jku`, `x5c`) is not
//! read. The key's algorithm decides, and a token that names another is refused. Senders use a token many times: one
//! whose signature was found valid is known by its digest, and only its times are looked at again.

use std::sync::Arc;

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use serde::{Deserialize, de::IgnoredAny};
use serde_json::{Map, Value};

use crate::{
    algorithm::Algorithm,
    cache::{self, VerifiedCache},
    keys::{Key, PinnedKey},
};
use base::with_names;

/// Maximum length of a JSON Web Token in bytes. Tokens of the large providers have 1 to 10 KiB.
const MAX_TOKEN_BYTES: usize = 16 * 1_024;

/// Maximum number of keys that are tried for a JSON Web Token without a key id.
const MAX_KEYS_TRIED: usize = 8;

/// Requirements that a JSON Web Token must meet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rules {
    pub issuer: String,
    /// Accepted audiences: the token's `aud` must have one of them.
    pub audiences: Vec<String>,
    /// Signature algorithms that are allowed for a token, the preferred first.
    pub algorithms: Vec<Algorithm>,
    /// Required `typ` of the token's header, such as `at+jwt`. `None`: any.
    pub token_type: Option<String>,
    /// Claims that the token must have, each with the values that are accepted.
    pub claims: Vec<(String, Vec<String>)>,
    /// Name of the claim that holds the tenant. The token must have this claim.
    pub tenant_claim: Option<String>,
    /// True if the token must have an id, in the claim `jti`.
    pub requires_jti: bool,
    /// Accepted difference, in seconds, between the clocks of the token's issuer and of the gateway.
    pub skew_seconds: u32,
}

/// Content of a valid JSON Web Token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Token {
    /// Id of the token, from the claim `jti`.
    pub id: Option<Arc<str>>,
    /// Value of the token's claim that holds the tenant.
    pub tenant: Option<Arc<str>>,
    expires: i64,
    not_before: Option<i64>,
}

impl Token {
    /// Returns the token's time of expiry in Unix seconds.
    #[must_use]
    pub const fn expires(&self) -> i64 {
        self.expires
    }
}

with_names! {
    /// Reason why a JSON Web Token is refused.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum TokenError: label {
        /// The text is no JSON Web Token: its parts, base64url or JSON are broken.
        Malformed = "malformed",
        /// The token's header has an unsupported extension (`crit`) or the wrong `typ`.
        BadHeader = "bad_header",
        /// The token's algorithm is not allowed, or doesn't fit the key.
        BadAlgorithm = "bad_algorithm",
        /// No key has the token's `kid`. A newer key set may have it.
        UnknownKey = "unknown_key",
        BadSignature = "bad_signature",
        Expired = "expired",
        NotYetValid = "not_yet_valid",
        /// A claim of the token is missing, or has a wrong value.
        BadClaim = "bad_claim",
        WrongIssuer = "wrong_issuer",
        WrongAudience = "wrong_audience",
    }
}

/// Verifies JSON Web Tokens with the issuer's keys, and checks the endpoint's requirements, such as the audience.
#[derive(Debug)]
pub struct TokenVerifier {
    rules: Rules,
    keys: Vec<PinnedKey>,
    cache: VerifiedCache<Token>,
}

#[derive(Deserialize)]
struct Header {
    alg: String,
    kid: Option<String>,
    typ: Option<String>,
    crit: Option<IgnoredAny>,
}

impl TokenVerifier {
    /// Creates a verifier of tokens. Binds (`pin`) each key to one allowed algorithm, and skips keys that fit none.
    #[must_use]
    pub fn new(rules: Rules, keys: &[Key]) -> Self {
        let keys = keys.iter().filter_map(|key| key.pin(&rules.algorithms));
        Self {
            keys: keys.collect(),
            rules,
            cache: VerifiedCache::default(),
        }
    }

    /// Returns the number of keys that can be used to verify tokens.
    #[must_use]
    pub const fn keys(&self) -> usize {
        self.keys.len()
    }

    /// Verifies a JSON Web Token at the time `now`, in Unix seconds.
    ///
    /// # Errors
    /// The token is refused. The error is the reason.
    pub fn verify(&self, token: &str, now: i64) -> Result<Arc<Token>, TokenError> {
        if token.len() > MAX_TOKEN_BYTES {
            return Err(TokenError::Malformed);
        }
        let digest = cache::cache_key([token.as_bytes()]);
        let token = if let Some(cached) = self.cache.get(&digest) {
            cached
        } else {
            let verified = Arc::new(self.verify_except_times(token)?);
            self.cache.put(digest, &verified);
            verified
        };
        let skew = i64::from(self.rules.skew_seconds);
        if now > token.expires.saturating_add(skew) {
            return Err(TokenError::Expired);
        }
        if token
            .not_before
            .is_some_and(|not_before| now < not_before.saturating_sub(skew))
        {
            return Err(TokenError::NotYetValid);
        }
        Ok(token)
    }

    /// Verifies a JSON Web Token as [`Self::verify`] does, and returns all its claims as a JSON object.
    ///
    /// # Errors
    /// The token is refused. The error is the reason.
    pub fn verified_claims(&self, token: &str, now: i64) -> Result<Value, TokenError> {
        self.verify(token, now)?;
        // Claims may have kilobytes, so they aren't cached.
        decode_part(token.split('.').nth(1).unwrap_or_default())
    }

    /// Makes all checks of a token that don't depend on the time.
    fn verify_except_times(&self, token: &str) -> Result<Token, TokenError> {
        let mut parts = token.split('.');
        let (Some(header), Some(claims), Some(signature), None) =
            (parts.next(), parts.next(), parts.next(), parts.next())
        else {
            return Err(TokenError::Malformed);
        };
        let signed = token
            .get(..header.len() + 1 + claims.len())
            .unwrap_or_default();
        let header: Header = decode_part(header)?;
        self.check_header(&header)?;
        self.check_signature(&header, signed.as_bytes(), signature)?;
        self.check_claims(&decode_part(claims)?)
    }

    fn check_header(&self, header: &Header) -> Result<(), TokenError> {
        // `crit` lists extensions that the receiver must understand. None is supported, not even `b64` (RFC 7797).
        if header.crit.is_some() {
            return Err(TokenError::BadHeader);
        }
        // `typ` is a media type, whose `application/` may be left out (RFC 7515, 4.1.9).
        let subtype = |text: &str| {
            let text = text.to_ascii_lowercase();
            let short = text.strip_prefix("application/").map(str::to_owned);
            short.unwrap_or(text)
        };
        match (&self.rules.token_type, &header.typ) {
            (Some(expected), Some(actual)) if subtype(expected) == subtype(actual) => Ok(()),
            (Some(_), _) => Err(TokenError::BadHeader),
            (None, _) => Ok(()),
        }
    }

    fn check_signature(
        &self,
        header: &Header,
        signed: &[u8],
        signature: &str,
    ) -> Result<(), TokenError> {
        let algorithm = Algorithm::from_jose(&header.alg);
        let algorithm = algorithm.filter(|named| self.rules.algorithms.contains(named));
        let algorithm = algorithm.ok_or(TokenError::BadAlgorithm)?;
        let id = header.kid.as_deref();
        let mut by_id = self.keys.iter().filter(|key| key.matches_id(id)).peekable();
        if by_id.peek().is_none() {
            return Err(TokenError::UnknownKey);
        }
        let mut by_algorithm = by_id.filter(|key| key.algorithm() == algorithm).peekable();
        if by_algorithm.peek().is_none() {
            return Err(TokenError::BadAlgorithm);
        }
        let valid = by_algorithm
            .take(MAX_KEYS_TRIED)
            .any(|key| key.verifies_token(signed, signature));
        valid.then_some(()).ok_or(TokenError::BadSignature)
    }

    fn check_claims(&self, claims: &Map<String, Value>) -> Result<Token, TokenError> {
        let string_claim = |name: &str| claims.get(name).and_then(Value::as_str);
        if string_claim("iss") != Some(&self.rules.issuer) {
            return Err(TokenError::WrongIssuer);
        }
        let audiences = claims.get("aud").unwrap_or(&Value::Null);
        if !self
            .rules
            .audiences
            .iter()
            .any(|audience| claim_has(audiences, audience))
        {
            return Err(TokenError::WrongAudience);
        }
        for (name, values) in &self.rules.claims {
            let claim = claims.get(name).ok_or(TokenError::BadClaim)?;
            if !values.iter().any(|value| claim_has(claim, value)) {
                return Err(TokenError::BadClaim);
            }
        }
        let tenant = match &self.rules.tenant_claim {
            None => None,
            Some(name) => Some(string_claim(name).ok_or(TokenError::BadClaim)?.into()),
        };
        let id = string_claim("jti").filter(|id| is_id(id)).map(Arc::from);
        if self.rules.requires_jti && id.is_none() {
            return Err(TokenError::BadClaim);
        }
        Ok(Token {
            id,
            tenant,
            expires: time_claim(claims.get("exp"))?.ok_or(TokenError::BadClaim)?,
            not_before: time_claim(claims.get("nbf"))?,
        })
    }
}

/// Returns whether a text can be an event's id: 1 to 255 visible ASCII characters.
fn is_id(text: &str) -> bool {
    (1..=255).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_graphic())
}

/// Decodes and parses the JSON in one part of a token: its header or its claims.
fn decode_part<T: serde::de::DeserializeOwned>(text: &str) -> Result<T, TokenError> {
    let json = URL_SAFE_NO_PAD.decode(text).ok();
    json.and_then(|json| serde_json::from_slice(&json).ok())
        .ok_or(TokenError::Malformed)
}

/// Returns whether a token's claim is this value, or a list with it. Numbers and booleans are compared as text.
fn claim_has(claim: &Value, value: &str) -> bool {
    match claim {
        Value::String(text) => text == value,
        Value::Array(items) => items
            .iter()
            .any(|item| !item.is_array() && claim_has(item, value)),
        Value::Bool(claim) => claim.to_string() == value,
        Value::Number(claim) => claim.to_string() == value,
        Value::Null | Value::Object(_) => false,
    }
}

/// Reads a token's claim that is a time in Unix seconds, which may have a fraction. `None`: the claim is absent.
fn time_claim(claim: Option<&Value>) -> Result<Option<i64>, TokenError> {
    let Some(claim) = claim else {
        return Ok(None);
    };
    if let Some(seconds) = claim.as_i64() {
        return Ok(Some(seconds));
    }
    let seconds = claim.as_f64().ok_or(TokenError::Malformed)?;
    // The upper bound is 2^53. Larger JSON numbers aren't exact, and are no plausible times.
    if !(0.0..9_007_199_254_740_992.0).contains(&seconds) {
        return Err(TokenError::Malformed);
    }
    #[expect(clippy::cast_possible_truncation, reason = "within the bounds above")]
    Ok(Some(seconds as i64))
}

#[cfg(test)]
mod tests;
