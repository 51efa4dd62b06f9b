//! Settings of schemes that mostly use public keys: JWTs, signed HTTP requests, client certificates, Amazon SNS, PayPal.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::auth::{HEADER_NAME, SecretRef};
use crate::{
    limits::SUBDOMAIN,
    schema::{DNS_SUBDOMAIN, TOKEN, rule},
};

/// Maximum length of a URL of keys, of a token's issuer, and of a claim's value, in characters.
const MAX_URL: usize = 2_048;

/// Maximum length of the name of a token's claim, in characters. Some names are URLs.
const MAX_CLAIM: usize = 253;

/// Maximum number of values in one list of an `auth` entry: audiences, claims and their values (JWT), signed parts
/// of a request (HTTP signatures), or topics (Amazon SNS). An endpoint has one or a few senders.
const MAX_ITEMS: usize = 16;

/// Maximum number of names that an entry of `auth` accepts in client certificates: a service mesh has many workloads.
const MAX_NAMES: usize = 64;

/// A reference to a `ConfigMap` of the Ingestor's namespace.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct ConfigMapRef {
    /// The `ConfigMap`'s name.
    #[schemars(length(min = 1, max = SUBDOMAIN), regex(pattern = DNS_SUBDOMAIN))]
    pub name: String,
    /// One key of the `ConfigMap`; absent: all of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = SUBDOMAIN), regex(pattern = "^[-._a-zA-Z0-9]+$"))]
    pub key: Option<String>,
}

/// Source of the keys that verify signatures. Exactly one field is set.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [rule(
    "[has(self.url), has(self.configMapRef), has(self.secretRef)].filter(x, x).size() == 1",
    "exactly one must be set: url, configMapRef or secretRef",
)]))]
pub struct KeySource {
    /// URL of a JSON Web Key Set (JWKS), with `https://`. The gateway fetches it every 10 minutes, and when a request names an unknown key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 9, max = MAX_URL), regex(pattern = "^https://[!-~]+$"))]
    pub url: Option<String>,
    /// A `ConfigMap` with public keys: as a JWKS, or each in PEM under its key id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub config_map_ref: Option<ConfigMapRef>,
    /// A Secret with public or shared keys: as a JWKS, or each under its key id, in PEM or as a bare secret of at least 32 bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_ref: Option<SecretRef>,
}

/// Source of the CA certificates that verify client certificates. Exactly one field is set.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [rule(
    "has(self.configMapRef) != has(self.secretRef)",
    "exactly one must be set: configMapRef or secretRef",
)]))]
pub struct CaSource {
    /// A `ConfigMap` with CA certificates in PEM.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub config_map_ref: Option<ConfigMapRef>,
    /// A Secret with CA certificates in PEM, such as the `ca.crt` of a Secret that cert-manager writes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_ref: Option<SecretRef>,
}

/// A JSON Web Token, such as those of `OpenID Connect`.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [rule(
    "!has(self.algorithms) || !self.algorithms.exists(a, a == 'HS256') || (has(self.keys.secretRef) && self.algorithms.size() == 1)",
    "HS256 needs keys.secretRef, and no other algorithm beside it: whoever verifies with a shared secret could sign with it, too",
)]))]
pub struct JwtAuth {
    /// Issuer of the token. The token's claim `iss` must be equal, byte by byte.
    #[schemars(length(min = 1, max = MAX_URL))]
    pub issuer: String,
    /// Accepted audiences. The token's claim `aud` must have one of them.
    #[schemars(
        length(min = 1, max = MAX_ITEMS),
        inner(length(min = 1, max = MAX_URL)),
        extend("x-kubernetes-list-type" = "set")
    )]
    pub audiences: Vec<String>,
    /// Public keys of the issuer, or the secret that it shares with you.
    pub keys: KeySource,
    /// Allowed signature algorithms, the preferred one first. A key that names no algorithm is used with the first that fits it.
    #[serde(default = "default_algorithms")]
    #[schemars(length(min = 1, max = 10), extend("x-kubernetes-list-type" = "set"))]
    pub algorithms: Vec<JwtAlgorithm>,
    /// Claims that the token must have, each with one of the listed values.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = MAX_ITEMS), extend(
        "x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"],
    ))]
    pub claims: Vec<Claim>,
    /// The claim that names the tenant. A token whose tenant is not the Ingestor's namespace gets 403.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = MAX_CLAIM))]
    pub tenant_claim: Option<String>,
    /// Type that the token's header `typ` must name, such as `at+jwt`.
    #[serde(default, rename = "type", skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64))]
    pub kind: Option<String>,
    /// Whether a token is valid for one event only. It must then have a `jti`, which is the delivery's id.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub single_use: bool,
    /// HTTP header that contains only the token. Default: `Authorization`, with `Bearer` before the token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = HEADER_NAME), regex(pattern = TOKEN))]
    pub header: Option<String>,
    /// Largest tolerated difference between the issuer's clock and the gateway's, in seconds.
    #[serde(default = "default_skew_seconds")]
    #[schemars(range(min = 0, max = 600))]
    pub skew_seconds: u32,
}

impl Default for JwtAuth {
    fn default() -> Self {
        Self {
            issuer: String::new(),
            audiences: Vec::new(),
            keys: KeySource::default(),
            algorithms: default_algorithms(),
            claims: Vec::new(),
            tenant_claim: None,
            kind: None,
            single_use: false,
            header: None,
            skew_seconds: default_skew_seconds(),
        }
    }
}

fn default_algorithms() -> Vec<JwtAlgorithm> {
    vec![
        JwtAlgorithm::Rs256,
        JwtAlgorithm::Es256,
        JwtAlgorithm::EdDsa,
    ]
}

const fn default_skew_seconds() -> u32 {
    120
}

/// A signature algorithm of JSON Web Tokens. The names are those of the token's header `alg`.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub enum JwtAlgorithm {
    /// RSA, PKCS #1 v1.5, SHA-256.
    #[serde(rename = "RS256")]
    Rs256,
    /// RSA, PKCS #1 v1.5, SHA-384.
    #[serde(rename = "RS384")]
    Rs384,
    /// RSA, PKCS #1 v1.5, SHA-512.
    #[serde(rename = "RS512")]
    Rs512,
    /// RSA-PSS, SHA-256.
    #[serde(rename = "PS256")]
    Ps256,
    /// RSA-PSS, SHA-384.
    #[serde(rename = "PS384")]
    Ps384,
    /// RSA-PSS, SHA-512.
    #[serde(rename = "PS512")]
    Ps512,
    /// ECDSA on P-256.
    #[serde(rename = "ES256")]
    Es256,
    /// ECDSA on P-384.
    #[serde(rename = "ES384")]
    Es384,
    /// Ed25519.
    #[serde(rename = "EdDSA")]
    EdDsa,
    /// HMAC-SHA256, with a secret that the issuer and the receiver share.
    #[serde(rename = "HS256")]
    Hs256,
}

/// A claim that a token must have, and its accepted values.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Claim {
    /// The claim's name, such as `repository`.
    #[schemars(length(min = 1, max = MAX_CLAIM))]
    pub name: String,
    /// Accepted values. The token's claim must be one of them, or a list with one of them. Numbers and booleans are compared as they are written, such as `true`.
    #[schemars(
        length(min = 1, max = MAX_ITEMS),
        inner(length(max = MAX_URL)),
        extend("x-kubernetes-list-type" = "set")
    )]
    pub values: Vec<String>,
}

/// A signed request (RFC 9421), whose `Content-Digest` must be signed, too.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct HttpSignatureAuth {
    /// Keys of the senders.
    pub keys: KeySource,
    /// Parts of the request that the signature must cover besides `content-digest`. `@target-uri` may be covered in parts: `@authority`, `@path` and `@query`.
    #[serde(default = "default_components")]
    #[schemars(
        length(max = MAX_ITEMS),
        inner(length(min = 1, max = HEADER_NAME), regex(pattern = "^@?[-!#$%&'*+.^_`|~0-9a-z]+$")),
        extend("x-kubernetes-list-type" = "set")
    )]
    pub components: Vec<String>,
    /// Allowed signature algorithms, the preferred one first. A key that names no algorithm is used with the first that fits it. Default: all, `rsa-pss-sha512` before `rsa-v1_5-sha256`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 6), extend("x-kubernetes-list-type" = "set"))]
    pub algorithms: Vec<HttpAlgorithm>,
    /// Maximum age of the signature, in seconds: the difference between its parameter `created` and the current time.
    #[serde(default = "default_signature_age_seconds")]
    #[schemars(range(min = 1, max = 3600))]
    pub max_age_seconds: u32,
    /// Value that the signature's parameter `tag` must have.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 255))]
    pub tag: Option<String>,
}

impl Default for HttpSignatureAuth {
    fn default() -> Self {
        Self {
            keys: KeySource::default(),
            components: default_components(),
            algorithms: Vec::new(),
            max_age_seconds: default_signature_age_seconds(),
            tag: None,
        }
    }
}

/// Returns the parts of a request that an HTTP message signature (RFC 9421) must cover by default.
fn default_components() -> Vec<String> {
    ["@method", "@target-uri"].map(str::to_owned).to_vec()
}

const fn default_signature_age_seconds() -> u32 {
    300
}

/// A signature algorithm of signed HTTP requests (RFC 9421). The names are those of the signature's parameter `alg`.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub enum HttpAlgorithm {
    /// Ed25519.
    #[serde(rename = "ed25519")]
    Ed25519,
    /// ECDSA on P-256.
    #[serde(rename = "ecdsa-p256-sha256")]
    P256,
    /// ECDSA on P-384.
    #[serde(rename = "ecdsa-p384-sha384")]
    P384,
    /// RSA-PSS, SHA-512.
    #[serde(rename = "rsa-pss-sha512")]
    RsaPss,
    /// RSA, PKCS #1 v1.5, SHA-256.
    #[serde(rename = "rsa-v1_5-sha256")]
    RsaV15,
    /// HMAC-SHA256, with a shared secret.
    #[serde(rename = "hmac-sha256")]
    Hmac,
}

/// A client certificate (mutual TLS).
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct MtlsAuth {
    /// CA certificates that verify the senders' certificates.
    pub ca: CaSource,
    /// Accepted DNS names of the certificate, compared case-insensitively. If `dnsNames`, `uris` or `emailAddresses` has entries, the certificate must match one of them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = MAX_NAMES),
        inner(length(min = 1, max = SUBDOMAIN)),
        extend("x-kubernetes-list-type" = "set")
    )]
    pub dns_names: Vec<String>,
    /// Accepted URIs of the certificate, such as SPIFFE ids. One match in `dnsNames`, `uris` or `emailAddresses` is enough.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = MAX_NAMES),
        inner(length(min = 1, max = MAX_URL)),
        extend("x-kubernetes-list-type" = "set")
    )]
    pub uris: Vec<String>,
    /// Accepted email addresses of the certificate. One match in `dnsNames`, `uris` or `emailAddresses` is enough.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = MAX_NAMES),
        inner(length(min = 3, max = 320)),
        extend("x-kubernetes-list-type" = "set")
    )]
    pub email_addresses: Vec<String>,
}

/// Amazon SNS: notifications of your topics. The gateway confirms their subscriptions by itself.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct SnsAuth {
    /// ARNs of the accepted topics, such as `arn:aws:sns:eu-west-1:123456789012:alerts`.
    #[schemars(
        length(min = 1, max = MAX_ITEMS),
        inner(
            length(min = 20, max = 512),
            regex(pattern = "^arn:(aws|aws-cn|aws-eusc|aws-us-gov):sns:[-a-z0-9]+:[0-9]{12}:[-_.A-Za-z0-9]+$")
        ),
        extend("x-kubernetes-list-type" = "set")
    )]
    pub topic_arns: Vec<String>,
    /// Maximum age of a notification, in seconds. SNS can be told to retry for an hour.
    #[serde(default = "default_notification_age_seconds")]
    #[schemars(range(min = 60, max = 86_400))]
    pub max_age_seconds: u32,
}

impl Default for SnsAuth {
    fn default() -> Self {
        Self {
            topic_arns: Vec::new(),
            max_age_seconds: default_notification_age_seconds(),
        }
    }
}

const fn default_notification_age_seconds() -> u32 {
    3_600
}

/// PayPal's signature, which covers the transmission's id and time, the webhook's id, and a CRC-32 of the body.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [rule(
    "has(self.allowUnsignedBody) && self.allowUnsignedBody",
    "PayPal signs only a CRC-32 of the body, which another body can match: set allowUnsignedBody: true",
)]))]
pub struct PaypalAuth {
    /// The id that PayPal has given the webhook.
    #[schemars(length(min = 1, max = 64), regex(pattern = "^[-_A-Za-z0-9]+$"))]
    pub webhook_id: String,
    /// Whether the requests come from PayPal's sandbox, and not from live accounts.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub sandbox: bool,
    /// Must be true: whoever has seen a request can make another body with the same CRC-32.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_unsigned_body: bool,
}
