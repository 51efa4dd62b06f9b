//! Pairs a client's private key with its certificate.

use rustls::{crypto::aws_lc_rs::sign, pki_types::CertificateDer, sign::CertifiedKey};
use x509_parser::parse_x509_certificate;

use crate::pem;

/// A client certificate with its chain and its private key.
#[derive(Clone, Debug)]
pub struct Identity(pub(crate) CertifiedKey);

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum IdentityError {
    #[error("the certificate can't be read: {0}")]
    Certificate(pem::Error),
    #[error("the key can't be read: {0}")]
    Key(pem::Error),
    #[error("the key must be RSA of 2048 bits or more, ECDSA on P-256, P-384 or P-521, or Ed25519")]
    Algorithm,
    #[error("the key belongs to none of the certificates: use the pair that was issued together")]
    Mismatch,
}

impl Identity {
    /// Reads both from PEM. The key's certificate may be anywhere in `chain`. Whether it is valid is for the server
    /// to decide.
    pub fn from_pem(chain: &[u8], key: &[u8]) -> Result<Self, IdentityError> {
        let chain = pem::certificates(chain).map_err(IdentityError::Certificate)?;
        let key = pem::private_key(key).map_err(IdentityError::Key)?;
        let key = sign::any_supported_type(&key).map_err(|_vague| IdentityError::Algorithm)?;
        let mut pair = CertifiedKey::new(chain, key);
        if pair.keys_match().is_err() {
            let public_key = pair.key.public_key().ok_or(IdentityError::Algorithm)?;
            let fits = |der: &CertificateDer<'_>| {
                parse_x509_certificate(der).is_ok_and(|(_, it)| it.public_key().raw == &*public_key)
            };
            let position = pair.cert.iter().position(fits);
            let position = position.ok_or(IdentityError::Mismatch)?;
            // Some exports begin with the root.
            pair.cert.split_at_mut(position + 1).0.reverse();
        }
        Ok(Self(pair))
    }
}

impl PartialEq for Identity {
    fn eq(&self, other: &Self) -> bool {
        self.0.cert == other.0.cert
    }
}

#[cfg(test)]
mod tests {
    use rcgen::generate_simple_self_signed;

    use super::*;

    #[test]
    fn the_certificate_of_the_key_comes_first() {
        let [own, other] = ["a", "b"].map(|it| generate_simple_self_signed([it.into()]).unwrap());
        let key = own.signing_key.serialize_pem();
        let read = |chain: String| Identity::from_pem(chain.as_bytes(), key.as_bytes());
        let identity = read(other.cert.pem() + &own.cert.pem()).unwrap();
        let expected = [own.cert.der().clone(), other.cert.der().clone()];
        assert_eq!(identity.0.cert, expected);
        assert_eq!(read(other.cert.pem()), Err(IdentityError::Mismatch));
    }

    #[test]
    fn a_certificate_of_version_1_is_shown() {
        use base64::prelude::*;

        const VERSION_3: [u8; 5] = [0xa0, 3, 2, 1, 2];
        let key = rcgen::KeyPair::generate().unwrap();
        let certificate = rcgen::CertificateParams::default().self_signed(&key);
        let mut der = certificate.unwrap().der().to_vec();
        let version = der.windows(5).position(|it| it == VERSION_3).unwrap();
        der[version + 4] = 0;
        let body = BASE64_STANDARD.encode(&der);
        let pem = format!("-----BEGIN CERTIFICATE-----\n{body}\n-----END CERTIFICATE-----");
        let identity = Identity::from_pem(pem.as_bytes(), key.serialize_pem().as_bytes()).unwrap();
        assert!(identity.0.keys_match().is_err(), "rustls alone refuses it");
        assert_eq!(identity.0.cert, [CertificateDer::from(der)]);
    }
}
