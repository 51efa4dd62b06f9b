//! Reads from a certificate when it expires or should be renewed, and whether it belongs to a given public key.

use rustls::pki_types::{CertificateDer, pem::PemObject as _};
use x509_parser::{certificate::X509Certificate, prelude::FromDer as _};

/// Begins the organizational unit in the subject of a shared certificate. A time in Unix seconds follows.
pub(crate) const RENEWAL_DUE_PREFIX: &str = "renew by ";

/// Returns the expiry of a certificate in seconds since the Unix epoch. `None`: the certificate can't be read.
#[must_use]
pub fn ends(certificate: &CertificateDer<'_>) -> Option<i64> {
    let (_, certificate) = X509Certificate::from_der(certificate).ok()?;
    Some(certificate.validity().not_after.timestamp())
}

/// Returns by when a certificate should have been renewed, in Unix seconds. `None`: it doesn't say.
#[must_use]
pub fn renewal_due(certificate: &CertificateDer<'_>) -> Option<i64> {
    let (_, certificate) = X509Certificate::from_der(certificate).ok()?;
    let unit = certificate.subject().iter_organizational_unit().next()?;
    let seconds = unit.as_str().ok()?.strip_prefix(RENEWAL_DUE_PREFIX)?;
    seconds.parse().ok()
}

/// Returns the earliest expiry in a certificate chain, in Unix seconds. From then on, the chain is refused.
#[must_use]
pub fn earliest<'c>(chain: impl IntoIterator<Item = &'c CertificateDer<'c>>) -> Option<i64> {
    chain.into_iter().filter_map(ends).min()
}

/// Returns whether the first certificate in a PEM text belongs to this public key, given as DER.
#[must_use]
pub fn has_key(pem: &str, public_key: &[u8]) -> bool {
    CertificateDer::from_pem_slice(pki::pem::normalized(pem.as_bytes()).as_bytes()).is_ok_and(
        |certificate| {
            X509Certificate::from_der(&certificate)
                .is_ok_and(|(_, certificate)| certificate.public_key().raw == public_key)
        },
    )
}
