//! Verifies requests by the Standard Webhooks specification: `v1` (HMAC-SHA256) and `v1a` (Ed25519) over
//! `id.timestamp.body`, also with Svix' header names. <https://github.com/standard-webhooks/standard-webhooks>
//!
//! A secret `whsec_<base64>`, or bare base64, verifies `v1`; `whpk_<base64>` is a public key and
//! verifies `v1a` alone: what everybody may know is never taken for an HMAC key. `whsk_<base64>` is
//! the private key to it, with which `zen-fabric send` signs.

use std::fmt;

use aws_lc_rs::signature::{ED25519, Ed25519KeyPair, KeyPair as _, ParsedPublicKey};
use base64::Engine as _;
use zeroize::Zeroizing;

use super::{
    Abilities, Accepted, AuthError, BASE64, Demands, KeyPlaces, MIN_SECRET, Rejected, Rejection,
    TOLERANCE, check_fresh, delivery_id,
    list::MAX_SIGNATURES,
    mac::{Keys, mac},
    optional_header, parse_unix_seconds,
    request::{Outgoing, Request},
    required_header,
    scheme::{Header, HeadersResult, KeyMaterial, Scheme, SchemeInfo, SecretFormat, to_headers},
};
use api::ingestor::{Auth, HmacAlgorithm, SecretAuth};

/// Maximum number of Ed25519 signatures that are verified per request. One takes some 100 µs.
const MAX_VERIFICATIONS: usize = 8;

const ID: &str = "webhook-id";
const TIME: &str = "webhook-timestamp";
const SIGNATURE: &str = "webhook-signature";
const SVIX_ID: &str = "svix-id";
const SVIX_TIME: &str = "svix-timestamp";
const SVIX_SIGNATURE: &str = "svix-signature";

/// Verifies requests by the Standard Webhooks specification, for the `auth` entry `standardWebhooks`.
pub struct StandardWebhooks {
    hmac_keys: Keys,
    public_keys: Vec<ParsedPublicKey>,
}

impl fmt::Debug for StandardWebhooks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (shared, public) = (&self.hmac_keys, self.public_keys.len());
        write!(f, "StandardWebhooks({shared:?}, {public} public keys)")
    }
}

/// Values of a request's three signature headers, which have the names of Standard Webhooks or those of Svix.
struct Envelope<'a> {
    id: &'a str,
    time: &'a [u8],
    signatures: &'a [u8],
}

impl Scheme for StandardWebhooks {
    type Config = SecretAuth;

    const ABOUT: SchemeInfo = SchemeInfo {
        name: "standardWebhooks",
        flag: "standard-webhooks",
        summary: "v1 and v1a signatures over id, timestamp and body",
        secret: Some(SecretFormat {
            holds: "`whsec_…` as the provider shows it, or the public key `whpk_…`",
            shortest: MIN_SECRET,
        }),
        headers: &[
            Header::stored(ID),
            Header::stored(TIME),
            Header::hidden(SIGNATURE),
            Header::stored(SVIX_ID),
            Header::stored(SVIX_TIME),
            Header::hidden(SVIX_SIGNATURE),
        ],
        event: None,
        provider: None,
        blind: &[],
    };

    fn config(auth: &Auth) -> Option<&SecretAuth> {
        auth.standard_webhooks.as_ref()
    }

    fn key_places(config: &SecretAuth) -> KeyPlaces<'_> {
        KeyPlaces::in_secret(&config.secret_ref)
    }

    fn demands(_: &SecretAuth) -> Demands {
        Demands::signed_within(TOLERANCE)
    }

    fn new(_: &SecretAuth, material: &KeyMaterial<'_>) -> Result<Self, AuthError> {
        let (public, shared): (Vec<&[u8]>, Vec<&[u8]>) = material
            .secrets
            .iter()
            .partition(|secret| secret.starts_with(b"whpk_"));
        let shared: Vec<_> = shared.into_iter().filter_map(decode_hmac_key).collect();
        let public = public.into_iter().filter_map(|secret| {
            let bytes = BASE64.decode(secret.strip_prefix(b"whpk_")?).ok()?;
            ParsedPublicKey::new(&ED25519, bytes).ok()
        });
        Ok(Self {
            hmac_keys: Keys::new(
                HmacAlgorithm::Sha256,
                shared.iter().map(|key| key.as_slice()),
            ),
            public_keys: public.collect(),
        })
    }

    fn keys(&self) -> usize {
        self.hmac_keys.len() + self.public_keys.len()
    }

    /// Explains why a value of the Secret is no usable key. Only refused values are passed, so the result is always
    /// `Some`. A value that is valid base64 was refused because it decodes to fewer than 8 bytes.
    fn unfit(_: &SecretAuth, value: &[u8]) -> Option<String> {
        let why = if value.starts_with(b"whsk_") {
            "it is the private key; the public one, `whpk_…`, belongs here"
        } else if value.starts_with(b"whpk_") {
            "what follows `whpk_` is no public key: 32 bytes in base64"
        } else {
            let text = value.strip_prefix(b"whsec_").unwrap_or(value);
            match BASE64.decode(text) {
                Ok(_short) => "it stands for less than 8 bytes",
                Err(_other) => "what follows `whsec_` is no base64",
            }
        };
        Some(why.to_owned())
    }

    fn verify<'a>(&self, request: &Request<'a>) -> Result<Accepted<'a>, Rejection> {
        let envelope = Envelope::read(request)?;
        check_fresh(parse_unix_seconds(envelope.time)?, request.now, TOLERANCE)?;
        let expected = self.hmac_keys.tags(&envelope.signed_parts(request.body));
        let mut attempts_left = MAX_VERIFICATIONS;
        let valid = envelope
            .signatures
            .split(|byte| *byte == b' ')
            .take(MAX_SIGNATURES)
            .filter_map(|entry| {
                let comma = entry.iter().position(|byte| *byte == b',')?;
                let (version, rest) = entry.split_at_checked(comma)?;
                Some((version, BASE64.decode(rest.get(1..)?).ok()?))
            })
            .any(|(version, signature)| match version {
                b"v1" => expected.contains(&signature),
                b"v1a" => {
                    self.verify_ed25519(&envelope, request.body, &signature, &mut attempts_left)
                }
                _ => false,
            });
        if !valid {
            return Err(Rejected::BadSignature.into());
        }
        let accepted = Accepted::new(Self::ABOUT.name).with_signed_id(envelope.id);
        // GitLab may repeat a delivery with another body, so the id alone identifies it.
        Ok(if request.headers.contains_key("x-gitlab-event") {
            accepted.with_dedup_by_id_only()
        } else {
            accepted
        })
    }

    fn sign(_: &SecretAuth, secret: &[u8], outgoing: &Outgoing<'_>) -> HeadersResult {
        // The key is base64, so what an editor has added can't be part of it.
        let secret = base::secret::trimmed_bytes(secret);
        let time = outgoing.now.to_string();
        let envelope = Envelope {
            id: outgoing.id,
            time: time.as_bytes(),
            signatures: b"",
        };
        let pieces = envelope.signed_parts(outgoing.body);
        let signature = if let Some(private) = secret.strip_prefix(b"whsk_") {
            let pair = private_key(private).ok_or(
                "a private key of standard-webhooks is `whsk_` and 32 or 64 bytes in base64",
            )?;
            format!("v1a,{}", BASE64.encode(pair.sign(&pieces.concat())))
        } else {
            let key = decode_hmac_key(secret).ok_or(
                "a secret of standard-webhooks is base64 of at least 8 bytes, with or without `whsec_`",
            )?;
            format!(
                "v1,{}",
                BASE64.encode(mac(HmacAlgorithm::Sha256, &key, &pieces))
            )
        };
        to_headers(&[(ID, outgoing.id), (TIME, &time), (SIGNATURE, &signature)])
    }

    fn abilities(&self) -> Abilities<'_> {
        Abilities::NONE
    }
}

/// Decodes an HMAC key from base64, with or without the prefix `whsec_`. `None`: it is invalid or too short.
fn decode_hmac_key(secret: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
    let text = secret.strip_prefix(b"whsec_").unwrap_or(secret);
    let key = BASE64.decode(text).ok().map(Zeroizing::new)?;
    (key.len() >= MIN_SECRET).then_some(key)
}

/// Reads a private key of Standard Webhooks: the seed, or the seed and the public key.
fn private_key(text: &[u8]) -> Option<Ed25519KeyPair> {
    let bytes = BASE64.decode(text).ok().map(Zeroizing::new)?;
    let pair = Ed25519KeyPair::from_seed_unchecked(bytes.get(..32)?).ok()?;
    let public = bytes.get(32..)?;
    (public.is_empty() || public == pair.public_key().as_ref()).then_some(pair)
}

impl StandardWebhooks {
    /// Verifies an Ed25519 signature (`v1a`) with each public key. `attempts_left` limits the work for one request.
    fn verify_ed25519(
        &self,
        envelope: &Envelope<'_>,
        body: &[u8],
        signature: &[u8],
        attempts_left: &mut usize,
    ) -> bool {
        if self.public_keys.is_empty() || signature.len() != 64 {
            return false;
        }
        let text = envelope.signed_parts(body).concat();
        self.public_keys.iter().any(|key| {
            let may_try = *attempts_left > 0;
            *attempts_left = attempts_left.saturating_sub(1);
            may_try && key.verify_sig(&text, signature).is_ok()
        })
    }
}

impl<'a> Envelope<'a> {
    /// Reads the headers of Standard Webhooks if the request has their signature or id, and else those of Svix.
    fn read(request: &Request<'a>) -> Result<Self, Rejection> {
        let headers = request.headers;
        let standard = headers.contains_key(SIGNATURE) || headers.contains_key(ID);
        let (id, time, signature) = if standard {
            (ID, TIME, SIGNATURE)
        } else {
            (SVIX_ID, SVIX_TIME, SVIX_SIGNATURE)
        };
        let signatures = optional_header(request, signature).ok_or(Rejected::MissingSignature)?;
        Ok(Self {
            id: delivery_id(request, id)?,
            time: required_header(request, time)?,
            signatures,
        })
    }

    fn signed_parts<'b>(&self, body: &'b [u8]) -> [&'b [u8]; 5]
    where
        'a: 'b,
    {
        [self.id.as_bytes(), b".", self.time, b".", body]
    }
}
