//! Verifies requests by a JSON Web Token of an issuer whose keys are known, for one of the endpoint's audiences.
//!
//! <https://www.rfc-editor.org/rfc/rfc8725>. A token says who sends, and covers no body. It is usually
//! sent many times; with `singleUse` each is good for one event.

use api::ingestor::{Auth, JwtAlgorithm, JwtAuth};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use serde_json::{Map, Value, json};
use signatures::{
    Algorithm, Signer,
    jwt::{self, Rules, TokenVerifier},
};

use super::{
    Abilities, Accepted, AuthError, Demands, KeyPlaces, LearnsKeys, Rejected, Rejection,
    header_name,
    keys::{self, RefreshableVerifier},
    optional_header,
    request::{Outgoing, Request},
    scheme::{
        Bad, Header, HeadersResult, KeyMaterial, Scheme, SchemeInfo, SecretFormat, to_headers,
    },
};

const AUTHORIZATION: &str = "authorization";

/// Usual maximum lifetime of a JSON Web Token in seconds: an hour at Google, and minutes elsewhere.
const MAX_LIFETIME_SECONDS: u32 = 3_600;

/// Lifetime, in seconds, of a JSON Web Token that `zen-fabric send` makes.
const NEW_TOKEN_SECONDS: i64 = 300;

/// Verifies requests by a JSON Web Token, for the entry `jwt` of an Ingestor's `auth`. Contains the keys.
#[derive(Debug)]
pub struct Jwt {
    /// Name of the header that has only the token. `None`: the token is in `Authorization`.
    header: Option<String>,
    namespace: String,
    /// Number of seconds for which the gateway recognizes a repeated delivery. `None`: unknown.
    replay_window: Option<u64>,
    rules: Rules,
    verifier: RefreshableVerifier<TokenVerifier>,
}

impl Scheme for Jwt {
    type Config = JwtAuth;

    const ABOUT: SchemeInfo = SchemeInfo {
        name: "jwt",
        flag: "jwt",
        summary: "a JSON Web Token in Authorization, or in a header of your choice",
        secret: Some(SecretFormat {
            holds: "a JWKS, public keys in PEM, or for HS256 a shared secret of 32 bytes at least",
            shortest: 1,
        }),
        headers: &[],
        event: None,
        provider: None,
        blind: &[Bad::Tampered],
    };

    fn config(auth: &Auth) -> Option<&JwtAuth> {
        auth.jwt.as_ref()
    }

    fn key_places(config: &JwtAuth) -> KeyPlaces<'_> {
        KeyPlaces::of(&config.keys)
    }

    fn demands(config: &JwtAuth) -> Demands {
        let name = config.header.as_deref().unwrap_or(AUTHORIZATION);
        // Only single-use tokens are remembered: for the longest lifetime that issuers commonly give.
        let tolerance = if config.single_use {
            MAX_LIFETIME_SECONDS
        } else {
            0
        };
        Demands {
            headers: vec![Header::configured(name, false)],
            tolerance,
        }
    }

    /// Creates the verifier. `material.place` describes the endpoint, which remembers deliveries `remembered` seconds.
    fn new(config: &JwtAuth, material: &KeyMaterial<'_>) -> Result<Self, AuthError> {
        let header = config.header.as_deref();
        let header = header.map(|name| header_name("jwt.header", name));
        keys::check_source("jwt.keys", &config.keys)?;
        let is_symmetric = config.algorithms.contains(&JwtAlgorithm::Hs256);
        if is_symmetric && (config.algorithms.len() > 1 || config.keys.secret_ref.is_none()) {
            let why = "HS256 needs keys.secretRef, and no other algorithm beside it: whoever verifies with a shared secret could sign with it, too";
            return Err(AuthError::configuration("jwt.algorithms", why));
        }
        if config.audiences.is_empty() {
            let why = "at least one: a token for somebody else must not pass";
            return Err(AuthError::configuration("jwt.audiences", why));
        }
        let rules = rules_from_config(config);
        let verifier = TokenVerifier::new(rules.clone(), &keys::read_keys(material));
        Ok(Self {
            header: header.transpose()?,
            namespace: material.place.namespace.to_owned(),
            replay_window: material.place.remembered,
            verifier: RefreshableVerifier::new(&config.keys, material, verifier),
            rules,
        })
    }

    fn keys(&self) -> usize {
        self.verifier.get().keys()
    }

    /// Explains why a value of the key source has no key for the allowed algorithms. `None`: it has one.
    fn unfit(config: &JwtAuth, value: &[u8]) -> Option<String> {
        keys::why_unusable(&config.keys, &rules_from_config(config).algorithms, value)
    }

    fn verify<'a>(&self, request: &Request<'a>) -> Result<Accepted<'a>, Rejection> {
        let token = self.token_in(request).ok_or(Rejected::MissingSignature)?;
        let token = std::str::from_utf8(token);
        let token = token.map_err(|_binary| to_rejection(jwt::TokenError::Malformed))?;
        let verdict = self.verifier.get().verify(token, request.now);
        let claims = verdict.map_err(|why| {
            if matches!(why, jwt::TokenError::Expired | jwt::TokenError::NotYetValid) {
                expiry_rejection(why, token, request.now)
            } else {
                to_rejection(why)
            }
        })?;
        // The tenant is checked after the signature, so a stranger can't probe for tenants.
        if claims
            .tenant
            .as_deref()
            .is_some_and(|tenant| tenant != self.namespace)
        {
            return Err(Rejected::OtherTenant.into());
        }
        // Only `singleUse` requires a token id (`jti`), which then identifies the delivery.
        if self.rules.requires_jti {
            self.check_lifetime(claims.expires().saturating_sub(request.now))?;
        }
        let accepted = Accepted::new(Self::ABOUT.name);
        let id = claims.id.as_deref().filter(|_| self.rules.requires_jti);
        Ok(match id {
            Some(id) => accepted.with_signed_id(id.to_owned()),
            None => accepted,
        })
    }

    fn sign(config: &JwtAuth, secret: &[u8], outgoing: &Outgoing<'_>) -> HeadersResult {
        let signer = Signer::read(secret).map_err(|error| error.to_string())?;
        let token = signer.token(None, &new_claims(config, outgoing));
        let token = token.ok_or("the key can't sign")?;
        match &config.header {
            Some(name) => to_headers(&[(name, &token)]),
            None => to_headers(&[(AUTHORIZATION, &format!("Bearer {token}"))]),
        }
    }

    fn abilities(&self) -> Abilities<'_> {
        Abilities {
            fetched_keys: Some(self),
            ..Abilities::NONE
        }
    }
}

impl LearnsKeys for Jwt {
    /// Returns the URL from which to fetch a key that is missing. `None`: the keys don't come from a URL.
    fn lacks(&self, _request: &Request<'_>) -> Option<String> {
        self.verifier.keys_url()
    }

    /// Replaces the keys by those in `text`, which was fetched from their URL. Returns whether they were replaced.
    fn learn(&self, _url: &str, text: &[u8]) -> bool {
        self.verifier
            .replace_keys(text, |keys| TokenVerifier::new(self.rules.clone(), keys))
    }
}

impl Jwt {
    /// Refuses a token that may be used only once (`singleUse`) if it stays valid for longer than the gateway
    /// remembers the event that came with it. After that time, the same request would count as a new event.
    fn check_lifetime(&self, expires_in: i64) -> Result<(), Rejection> {
        let lifetime = expires_in.saturating_add(self.rules.skew_seconds.into());
        let lifetime = u64::try_from(lifetime).unwrap_or_default();
        match self.replay_window {
            Some(window) if lifetime >= window => Err(Rejected::BadSignature.because(format!(
                "the token is good for {lifetime} s, and events are remembered for {window} s: `singleUse` needs a token that expires earlier, or a longer `idempotency.window`"
            ))),
            Some(_) | None => Ok(()),
        }
    }

    fn token_in<'a>(&self, request: &Request<'a>) -> Option<&'a [u8]> {
        let Some(header) = &self.header else {
            let text = optional_header(request, AUTHORIZATION)?;
            let (scheme, token) = text.split_at_checked(7)?;
            return scheme
                .eq_ignore_ascii_case(b"bearer ")
                .then(|| token.trim_ascii());
        };
        optional_header(request, header)
    }
}

fn rules_from_config(config: &JwtAuth) -> Rules {
    let claims = config.claims.iter();
    Rules {
        issuer: config.issuer.clone(),
        audiences: config.audiences.clone(),
        algorithms: config
            .algorithms
            .iter()
            .copied()
            .map(to_algorithm)
            .collect(),
        token_type: config.kind.clone(),
        claims: claims
            .map(|claim| (claim.name.clone(), claim.values.clone()))
            .collect(),
        tenant_claim: config.tenant_claim.clone(),
        requires_jti: config.single_use,
        skew_seconds: config.skew_seconds,
    }
}

const fn to_algorithm(configured: JwtAlgorithm) -> Algorithm {
    match configured {
        JwtAlgorithm::Rs256 => Algorithm::Rs256,
        JwtAlgorithm::Rs384 => Algorithm::Rs384,
        JwtAlgorithm::Rs512 => Algorithm::Rs512,
        JwtAlgorithm::Ps256 => Algorithm::Ps256,
        JwtAlgorithm::Ps384 => Algorithm::Ps384,
        JwtAlgorithm::Ps512 => Algorithm::Ps512,
        JwtAlgorithm::Es256 => Algorithm::Es256,
        JwtAlgorithm::Es384 => Algorithm::Es384,
        JwtAlgorithm::EdDsa => Algorithm::EdDsa,
        JwtAlgorithm::Hs256 => Algorithm::Hs256,
    }
}

fn to_rejection(why: jwt::TokenError) -> Rejection {
    use jwt::TokenError as Why;
    let (why, detail) = match why {
        Why::Malformed => (Rejected::Malformed, "what came is no JSON Web Token"),
        Why::BadHeader => (
            Rejected::Malformed,
            "the token's header has another `typ` than `kind` asks for, or has `crit`",
        ),
        Why::UnknownKey => (
            Rejected::UnknownKey,
            "the token's `kid` names a key that the endpoint doesn't have",
        ),
        Why::Expired => (Rejected::Stale, "the token has expired"),
        Why::NotYetValid => (Rejected::Stale, "the token isn't valid yet"),
        Why::BadAlgorithm => (
            Rejected::BadSignature,
            "the token's algorithm isn't among `algorithms`, or isn't that of its key",
        ),
        Why::BadSignature => (
            Rejected::BadSignature,
            "the token's signature isn't of the key that it names",
        ),
        Why::BadClaim => (
            Rejected::BadSignature,
            "the token lacks a claim that the endpoint asks for, or has another value there",
        ),
        Why::WrongIssuer => (Rejected::BadSignature, "the token is of another `issuer`"),
        Why::WrongAudience => (
            Rejected::BadSignature,
            "the token is for none of the endpoint's `audiences`",
        ),
    };
    why.because(detail)
}

/// Creates the refusal of a token that has expired or isn't valid yet. It says how many seconds ago the token
/// expired, or in how many it becomes valid, by the token's own claims `exp` and `nbf`.
fn expiry_rejection(why: jwt::TokenError, token: &str, now: i64) -> Rejection {
    let claim = if why == jwt::TokenError::Expired {
        "exp"
    } else {
        "nbf"
    };
    let claims = token.split('.').nth(1);
    let claims = claims.and_then(|text| URL_SAFE_NO_PAD.decode(text).ok());
    let claims: Option<Value> = claims.and_then(|text| serde_json::from_slice(&text).ok());
    let claimed_time = claims.and_then(|claims| claims.get(claim)?.as_i64());
    let Some(age) = claimed_time.map(|claimed_time| now.saturating_sub(claimed_time)) else {
        return to_rejection(why);
    };
    let seconds = age.unsigned_abs();
    let detail = if age < 0 {
        format!("the token is valid only in {seconds} s")
    } else {
        format!("the token expired {seconds} s ago")
    };
    Rejected::Stale.because(detail).with_age(age)
}

/// Returns the claims for a new token that the endpoint accepts, for `zen-fabric send`.
fn new_claims(config: &JwtAuth, outgoing: &Outgoing<'_>) -> Value {
    let mut claims = Map::new();
    let required = config.claims.iter();
    claims.extend(required.filter_map(|claim| {
        let value = claim.values.first()?;
        Some((claim.name.clone(), Value::from(value.as_str())))
    }));
    if let Some(tenant) = &config.tenant_claim {
        // The path is `/hooks/<namespace>/…`, and the namespace is the tenant.
        let namespace = outgoing.uri.path().split('/').nth(2).unwrap_or_default();
        claims.insert(tenant.clone(), namespace.into());
    }
    let standard = json!({
        "iss": config.issuer, "aud": config.audiences.first(), "jti": outgoing.id,
        "iat": outgoing.now, "nbf": outgoing.now, "exp": outgoing.now + NEW_TOKEN_SECONDS,
    });
    claims.extend(standard.as_object().cloned().unwrap_or_default());
    claims.into()
}
