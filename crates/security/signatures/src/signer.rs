//! Signs tokens and requests as a sender does, for `zen-fabric send` and for tests.

use std::fmt;

use aws_lc_rs::{
    rand::SystemRandom,
    signature::{
        ECDSA_P256_SHA256_FIXED_SIGNING, ECDSA_P384_SHA384_FIXED_SIGNING, EcdsaKeyPair,
        Ed25519KeyPair, RSA_PKCS1_SHA256, RSA_PSS_SHA512, RsaKeyPair,
    },
};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use hmac::{Hmac, KeyInit as _, Mac as _};
use serde_json::{Value, json};
use sha2::Sha256;
use x509_parser::pem::Pem;

use crate::{
    algorithm::Algorithm,
    keys::{SHARED_BYTES, Unreadable},
};

/// Private key or shared secret with which tokens and requests are signed.
pub enum Signer {
    Shared(Hmac<Sha256>),
    Rsa(Box<RsaKeyPair>),
    P256(EcdsaKeyPair),
    P384(EcdsaKeyPair),
    Ed25519(Ed25519KeyPair),
}

impl fmt::Debug for Signer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Signer")
    }
}

impl Signer {
    /// Reads a private key for signing in PEM (PKCS #8). Any other text is used as a shared secret.
    ///
    /// # Errors
    /// The text is no private key that can sign, or the shared secret is too short. The error says why.
    pub fn read(secret: &[u8]) -> Result<Self, Unreadable> {
        let unreadable = |why: &str| Err(Unreadable::new(why));
        let pem = pki::pem::normalized(secret);
        if !pem.starts_with("-----BEGIN") {
            if secret.len() < SHARED_BYTES {
                return unreadable(
                    "a shared secret has 32 bytes at least, and a private key is in PEM",
                );
            }
            return Hmac::new_from_slice(secret)
                .map(Self::Shared)
                .or_else(|error| unreadable(&error.to_string()));
        }
        let block = Pem::iter_from_buffer(pem.as_bytes()).next();
        let Some(Ok(block)) = block else {
            return unreadable("the PEM block is broken");
        };
        if block.label != "PRIVATE KEY" {
            return unreadable(
                "the key must be `PRIVATE KEY` in PEM: convert it with `openssl pkcs8 -topk8 -nodes`",
            );
        }
        let der = &block.contents;
        if let Ok(key) = Ed25519KeyPair::from_pkcs8_maybe_unchecked(der) {
            return Ok(Self::Ed25519(key));
        }
        if let Ok(key) = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, der) {
            return Ok(Self::P256(key));
        }
        if let Ok(key) = EcdsaKeyPair::from_pkcs8(&ECDSA_P384_SHA384_FIXED_SIGNING, der) {
            return Ok(Self::P384(key));
        }
        match RsaKeyPair::from_pkcs8(der) {
            Ok(key) => Ok(Self::Rsa(Box::new(key))),
            Err(_) => unreadable("the private key is of a kind that is unknown here"),
        }
    }

    /// Returns the algorithm with which this key signs tokens.
    #[must_use]
    pub const fn jwt_algorithm(&self) -> Algorithm {
        match self {
            Self::Shared(_) => Algorithm::Hs256,
            Self::Rsa(_) => Algorithm::Rs256,
            Self::P256(_) => Algorithm::Es256,
            Self::P384(_) => Algorithm::Es384,
            Self::Ed25519(_) => Algorithm::EdDsa,
        }
    }

    /// Returns the algorithm with which this key signs requests.
    #[must_use]
    pub const fn http_signature_algorithm(&self) -> Algorithm {
        match self {
            Self::Rsa(_) => Algorithm::Ps512,
            Self::Shared(_) | Self::P256(_) | Self::P384(_) | Self::Ed25519(_) => {
                self.jwt_algorithm()
            }
        }
    }

    /// Signs a message with this key. A key has one algorithm for tokens and one for requests, which may be the
    /// same. `None`: `algorithm` is another one, or the system has no randomness.
    #[must_use]
    pub fn sign(&self, algorithm: Algorithm, message: &[u8]) -> Option<Vec<u8>> {
        let random = SystemRandom::new();
        match (self, algorithm) {
            (Self::Shared(key), Algorithm::Hs256) => {
                let tag = key.clone().chain_update(message).finalize();
                Some(tag.into_bytes().to_vec())
            }
            (Self::P256(key), Algorithm::Es256) | (Self::P384(key), Algorithm::Es384) => {
                Some(key.sign(&random, message).ok()?.as_ref().to_vec())
            }
            (Self::Ed25519(key), Algorithm::EdDsa) => Some(key.sign(message).as_ref().to_vec()),
            (Self::Rsa(key), Algorithm::Rs256 | Algorithm::Ps512) => {
                let encoding = if algorithm == Algorithm::Rs256 {
                    &RSA_PKCS1_SHA256
                } else {
                    &RSA_PSS_SHA512
                };
                let mut signature = vec![0; key.public_modulus_len()];
                key.sign(encoding, &random, message, &mut signature).ok()?;
                Some(signature)
            }
            _ => None,
        }
    }

    /// Returns a signed JSON Web Token with these claims. `key` is the key id in its header (`kid`).
    #[must_use]
    pub fn token(&self, key: Option<&str>, claims: &Value) -> Option<String> {
        let algorithm = self.jwt_algorithm();
        let mut header = json!({ "alg": algorithm.jose(), "typ": "JWT" });
        if let (Some(key), Some(header)) = (key, header.as_object_mut()) {
            header.insert("kid".to_owned(), key.into());
        }
        let part = |value: &Value| URL_SAFE_NO_PAD.encode(value.to_string());
        let signed = format!("{}.{}", part(&header), part(claims));
        let signature = self.sign(algorithm, signed.as_bytes())?;
        Some(format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature)))
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{
        KeyPair, PKCS_ECDSA_P256_SHA256, PKCS_ECDSA_P384_SHA384, PKCS_ED25519, PKCS_RSA_SHA256,
    };

    use super::*;
    use crate::keys::{Source, read};

    #[test]
    fn signed_message_verifies() {
        let pairs = [
            &PKCS_ECDSA_P256_SHA256,
            &PKCS_ECDSA_P384_SHA384,
            &PKCS_ED25519,
            &PKCS_RSA_SHA256,
        ]
        .map(|by| {
            let pair = KeyPair::generate_for(by).unwrap();
            (pair.serialize_pem(), pair.public_key_pem())
        });
        let secret = "a shared secret of 32 bytes at least".to_owned();
        for (private, public) in pairs.into_iter().chain([(secret.clone(), secret)]) {
            let signer = Signer::read(private.as_bytes()).unwrap();
            for algorithm in [signer.jwt_algorithm(), signer.http_signature_algorithm()] {
                let key = read(public.as_bytes(), None, Source::Secret)
                    .unwrap()
                    .remove(0);
                let key = key.pin(&[algorithm]).unwrap();
                let signature = signer.sign(algorithm, b"message").unwrap();
                assert!(key.verify(b"message", &signature), "{algorithm:?}");
                assert!(!key.verify(b"massage", &signature), "{algorithm:?}");
            }
        }
        for wrong in [
            "short",
            "-----BEGIN EC PRIVATE KEY-----\nAAAA\n-----END EC PRIVATE KEY-----\n",
        ] {
            assert!(Signer::read(wrong.as_bytes()).is_err());
        }
    }
}
