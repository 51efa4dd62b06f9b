//! Settings of the schemes `hmac` and `publicKey`, in which users describe how a sender signs.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    auth::{HEADER_NAME, PUBLIC_URL, SecretRef, URL_BASE},
    keys::KeySource,
};
use crate::schema::{TOKEN, rule, rule_at};

/// Maximum length of a JSON pointer, in characters.
pub(super) const POINTER_LENGTH: usize = 256;
/// Pattern of a JSON pointer (RFC 6901) to a field, such as `/data/id`.
pub(super) const POINTER: &str = "^(/([^/~{}]|~[01])+)+$";
/// Maximum length of a template, in characters. Adyen's has some 600.
const TEMPLATE: usize = 1_024;
/// Three days, for which some senders retry with the first signature.
const MAX_TOLERANCE_SECONDS: u32 = 259_200;

/// Returns the rules that both schemes have. `has_time` is CEL that is true if the entry says where the time is.
fn template_rules(has_time: &str) -> Vec<Value> {
    vec![
        rule(
            "!has(self.template) || self.template.contains('{body}') || (has(self.allowUnsignedBody) && self.allowUnsignedBody)",
            "template must name {body}: else the signature does not cover what is accepted. If the sender signs no more, set allowUnsignedBody: true",
        ),
        rule(
            &format!(
                "{has_time} == (has(self.template) && self.template.contains('{{timestamp}}'))"
            ),
            "timestampHeader is needed where template names {timestamp}, and only there: a timestamp that is not signed proves nothing",
        ),
        rule(
            "has(self.idHeader) == (has(self.template) && self.template.contains('{id}'))",
            "idHeader is needed where template names {id}, and only there: idempotency.header names an id that is not signed",
        ),
        rule(
            &format!("!has(self.toleranceSeconds) || {has_time}"),
            "toleranceSeconds needs timestampHeader",
        ),
    ]
}

fn hmac_rules() -> Vec<Value> {
    let own = [
        rule_at(
            ".header",
            "has(self.header) != has(self.signatureField)",
            "say where the signature is: set either header or signatureField",
        ),
        rule(
            "self.algorithm != 'sha1' || (has(self.allowSha1) && self.allowSha1)",
            "sha1 is weak and is used only with allowSha1: true",
        ),
        rule(
            "!has(self.idHeader) || !has(self.header) || self.idHeader.lowerAscii() != self.header.lowerAscii()",
            "idHeader must be another header than the signature's",
        ),
        rule(
            "!has(self.timestampPrefix) || has(self.timestampHeader)",
            "timestampPrefix needs timestampHeader",
        ),
        rule(
            "has(self.prefix) || !has(self.timestampHeader) || !has(self.header) || self.timestampHeader.lowerAscii() != self.header.lowerAscii()",
            "prefix is needed where time and signature share a header: it says which value is the signature, such as v1=",
        ),
    ];
    let mut rules = template_rules("(has(self.timestampHeader) || has(self.timestampField))");
    rules.extend(own);
    rules
}

/// A configurable HMAC over the body, or over a template with parts of the request.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = hmac_rules()))]
pub struct HmacAuth {
    /// Secret with the shared keys. Several may be valid at once.
    pub secret_ref: SecretRef,
    /// The header that carries the signature, or several, separated by commas, semicolons or spaces.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(min = 1, max = HEADER_NAME), regex(pattern = TOKEN))]
    pub header: String,
    /// Hash function; `sha1` only with `allowSha1: true`.
    #[serde(default)]
    pub algorithm: HmacAlgorithm,
    /// Must be true to allow `algorithm: sha1`, which is weak.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_sha1: bool,
    /// Encoding of the signature.
    #[serde(default)]
    pub encoding: HmacEncoding,
    /// Text before the signature in its header, such as `sha256=`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64), regex(pattern = "^[!-~]+$"))]
    pub prefix: Option<String>,
    /// Template of the signed text. `{body}` stands for the raw body, `{timestamp}` and `{id}` for the headers named below, `{method}`, `{path}` (with the query) and `{url}` for those of the request, `{decodedUrl}` for the URL with the escapes of `:/?@!$'()*,;` decoded, and `{field:/a/b}` for a field of the JSON body. Default: `{body}`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = TEMPLATE))]
    pub template: Option<String>,
    /// Header with the time of the signature, in Unix seconds or milliseconds or as RFC 3339. It is required if the template names `{timestamp}`, and may be the signature's own header.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = HEADER_NAME), regex(pattern = TOKEN))]
    pub timestamp_header: Option<String>,
    /// Text before the time in the header `timestampHeader`, if that header is a list. Default: `t=` if this is also the signature's header, else nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64), regex(pattern = "^[!-~]+$"))]
    pub timestamp_prefix: Option<String>,
    /// Header with the delivery's id, by which repeated deliveries are recognised. It is required if the template names `{id}`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = HEADER_NAME), regex(pattern = TOKEN))]
    pub id_header: Option<String>,
    /// Part of `{url}` before the path, such as `https://hooks.example.com`. Default: the gateway's public URL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = PUBLIC_URL), regex(pattern = URL_BASE))]
    pub public_url: Option<String>,
    /// Largest difference between the timestamp and the current time, in seconds. Above 3600, it may not exceed `idempotency.window`. Default: 300.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = MAX_TOLERANCE_SECONDS))]
    pub tolerance_seconds: Option<u32>,
    /// The only format of the time that is accepted, and the one that `sign` writes. Default: any is accepted, and seconds are written.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timestamp_format: Option<TimestampFormat>,
    /// Text that `sign` writes between time and signature if they share a header. Default: a comma.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub separator: Option<Separator>,
    /// JSON pointer to the signature in the body, such as `/signature/signature`, instead of `header`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 2, max = POINTER_LENGTH), regex(pattern = POINTER))]
    pub signature_field: Option<String>,
    /// JSON pointer to `{timestamp}` in the body, instead of `timestampHeader`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 2, max = POINTER_LENGTH), regex(pattern = POINTER))]
    pub timestamp_field: Option<String>,
    /// How the Secret's values are written. Default: `text`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_encoding: Option<KeyEncoding>,
    /// Must be true if `template` has no `{body}`. Whoever has seen a request can then change all that isn't signed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_unsigned_body: bool,
}

/// A signature by the sender's private key, over the body or over a template with parts of the request.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = template_rules("has(self.timestampHeader)")))]
pub struct PublicKeyAuth {
    /// Public keys of the sender: a JWKS, PEM, or in a `ConfigMap` or Secret also hexadecimal or base64.
    pub keys: KeySource,
    /// Algorithm of the signature.
    pub algorithm: PublicKeyAlgorithm,
    /// The header that carries the signature.
    #[schemars(length(min = 1, max = HEADER_NAME), regex(pattern = TOKEN))]
    pub header: String,
    /// Encoding of the signature.
    #[serde(default)]
    pub encoding: HmacEncoding,
    /// Text before the signature in its header.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64), regex(pattern = "^[!-~]+$"))]
    pub prefix: Option<String>,
    /// Template of the signed text, as for `hmac`. Default: `{body}`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = TEMPLATE))]
    pub template: Option<String>,
    /// Header with `{timestamp}`. It may be the signature's own header.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = HEADER_NAME), regex(pattern = TOKEN))]
    pub timestamp_header: Option<String>,
    /// Text before the time in its header. Default: `t=` in the signature's header, else nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64), regex(pattern = "^[!-~]+$"))]
    pub timestamp_prefix: Option<String>,
    /// The only format of the time that is accepted. Default: any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timestamp_format: Option<TimestampFormat>,
    /// Header with `{id}`, by which repeated deliveries are recognised.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = HEADER_NAME), regex(pattern = TOKEN))]
    pub id_header: Option<String>,
    /// Largest difference between the timestamp and the current time, in seconds. Above 3600, it may not exceed `idempotency.window`. Default: 300.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = MAX_TOLERANCE_SECONDS))]
    pub tolerance_seconds: Option<u32>,
    /// Must be true if `template` has no `{body}`. Whoever has seen a request can then change all that isn't signed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_unsigned_body: bool,
}

/// Algorithm of a signature by a private key.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PublicKeyAlgorithm {
    /// Ed25519.
    #[default]
    #[serde(rename = "ed25519")]
    Ed25519,
    /// ECDSA on P-256 with SHA-256, with the signature in DER.
    #[serde(rename = "ecdsa-p256-sha256")]
    P256,
}

/// Format of a signed time.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum TimestampFormat {
    /// Unix seconds.
    Seconds,
    /// Unix milliseconds.
    Milliseconds,
    /// RFC 3339. A time without a zone is in UTC.
    Rfc3339,
    /// Like `rfc3339`, but `sign` writes microseconds and no zone.
    #[serde(rename = "rfc3339WithoutZone")]
    Rfc3339WithoutZone,
}

/// Text between the values in a header.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub enum Separator {
    /// A comma.
    #[serde(rename = ",")]
    Comma,
    /// A semicolon.
    #[serde(rename = ";")]
    Semicolon,
    /// A comma and a space.
    #[serde(rename = ", ")]
    CommaAndSpace,
}

/// Form of a shared key in its Secret.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum KeyEncoding {
    /// The text is the key.
    Text,
    /// Hexadecimal digits, in either case.
    Hex,
}

/// Hash function of an HMAC.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum HmacAlgorithm {
    /// SHA-1; weak, by explicit opt-in only.
    Sha1,
    /// SHA-256, the default.
    #[default]
    Sha256,
    /// SHA-512.
    Sha512,
}

/// Encoding of a signature.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum HmacEncoding {
    /// Lower-case hexadecimal digits, the default.
    #[default]
    Hex,
    /// Standard base64 with padding.
    Base64,
    /// Base64 with the URL-safe alphabet, with or without padding.
    Base64url,
    /// Like `base64url`, but `sign` writes no padding.
    #[serde(rename = "base64urlUnpadded")]
    Base64urlUnpadded,
}
