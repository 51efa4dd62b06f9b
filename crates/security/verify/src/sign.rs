//! Computes signatures as a sender does, for the hints of `zen-fabric dev` and for the load generator. Does no I/O.

use aws_lc_rs::digest::{SHA256, digest};

use super::mac;
use api::ingestor::HmacAlgorithm;
use base::PayloadDigest;
use base::text::hex;

/// Returns the HMAC of a text whose parts are given one after the other.
#[must_use]
pub fn mac(algorithm: HmacAlgorithm, key: &[u8], parts: &[&[u8]]) -> Vec<u8> {
    mac::mac(algorithm, key, parts)
}

/// Returns the signature that GitHub sends for a body, as the value of `X-Hub-Signature-256`.
#[must_use]
pub fn github(key: &[u8], body: &[u8]) -> String {
    format!("sha256={}", hex(&mac(HmacAlgorithm::Sha256, key, &[body])))
}

/// Returns the SHA-256 of an event's body, by the same fast code as its HMAC.
#[must_use]
pub fn payload_digest(body: &[u8]) -> PayloadDigest {
    let digest = digest(&SHA256, body);
    PayloadDigest(digest.as_ref().first_chunk().copied().unwrap_or_default())
}
