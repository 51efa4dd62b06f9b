//! Decides whether a client trusts a server's certificate.

use std::sync::Arc;

use rustls::{
    CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
    client::{
        WebPkiServerVerifier,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_name,
    },
    crypto::{self, CryptoProvider, WebPkiSupportedAlgorithms},
    pki_types::{CertificateDer, ServerName, UnixTime},
    server::ParsedCertificate,
};
use rustls_platform_verifier::Verifier as PlatformVerifier;
use x509_parser::parse_x509_certificate;

/// Whom a client trusts. Each certificate may be that of a CA, or the server's own.
#[derive(Clone, Debug)]
pub enum Trust {
    Only(Vec<CertificateDer<'static>>),
    /// The CAs of this machine, and these certificates.
    SystemAnd(Vec<CertificateDer<'static>>),
    /// No certificate is verified.
    AnyServer,
}

impl Trust {
    pub const SYSTEM: Self = Self::SystemAnd(Vec::new());
}

#[derive(Debug)]
pub(crate) struct Verifier {
    named: Vec<CertificateDer<'static>>,
    /// `None` for [`Trust::AnyServer`].
    chains: Option<Arc<dyn ServerCertVerifier>>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Verifier {
    pub(crate) fn new(trust: Trust, provider: Arc<CryptoProvider>) -> Result<Self, Error> {
        let mut verifier = Self {
            named: Vec::new(),
            chains: None,
            algorithms: provider.signature_verification_algorithms,
        };
        match trust {
            Trust::Only(named) => {
                let mut roots = RootCertStore::empty();
                named.iter().try_for_each(|it| roots.add(it.clone()))?;
                let chains = WebPkiServerVerifier::builder_with_provider(roots.into(), provider)
                    .build()
                    .map_err(|error| Error::General(error.to_string()))?;
                verifier.chains = Some(chains);
                verifier.named = named;
            }
            Trust::SystemAnd(named) => {
                let chains = PlatformVerifier::new_with_extra_roots(named.clone(), provider)?;
                verifier.chains = Some(Arc::new(chains));
                verifier.named = named;
            }
            Trust::AnyServer => {}
        }
        Ok(verifier)
    }
}

fn verify_dates(certificate: &CertificateDer<'_>, now: UnixTime) -> Result<(), CertificateError> {
    let (_, parsed) =
        parse_x509_certificate(certificate).map_err(|_malformed| CertificateError::BadEncoding)?;
    let now = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
    if now < parsed.validity().not_before.timestamp() {
        return Err(CertificateError::NotValidYet);
    }
    if now > parsed.validity().not_after.timestamp() {
        return Err(CertificateError::Expired);
    }
    Ok(())
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.named.iter().any(|named| named == certificate) {
            // The user vouches for this very certificate, so its issuer and its CA flag don't matter.
            verify_dates(certificate, now)?;
            verify_server_name(&ParsedCertificate::try_from(certificate)?, name)?;
        } else if let Some(chains) = &self.chains {
            chains.verify_server_cert(certificate, intermediates, name, ocsp, now)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        // Where any key would do, this proves nothing, and it fails for X.509 version 1.
        if self.chains.is_none() {
            return Ok(HandshakeSignatureValid::assertion());
        }
        crypto::verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if self.chains.is_none() {
            return Ok(HandshakeSignatureValid::assertion());
        }
        crypto::verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair, date_time_ymd};

    use super::*;

    /// Returns a certificate like that of `openssl req -x509`, valid from 2020 to 2030.
    fn self_signed() -> CertificateDer<'static> {
        let mut params = CertificateParams::new(["a.test".to_owned()]).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.not_before = date_time_ymd(2020, 1, 1);
        params.not_after = date_time_ymd(2030, 1, 1);
        let key = KeyPair::generate().unwrap();
        params.self_signed(&key).unwrap().into()
    }

    #[test]
    fn a_named_certificate_is_trusted_for_its_name_and_dates() {
        let (named, other) = (self_signed(), self_signed());
        for trust in [Trust::Only, Trust::SystemAnd] {
            let provider = Arc::new(crypto::aws_lc_rs::default_provider());
            let verifier = Verifier::new(trust(vec![named.clone()]), provider).unwrap();
            for (certificate, host, year, expected) in [
                (&named, "a.test", 2025, "Ok("),
                (&named, "b.test", 2025, "NotValidForName"),
                (&named, "a.test", 2019, "NotValidYet"),
                (&named, "a.test", 2031, "Expired"),
                (&other, "a.test", 2025, "Err("),
            ] {
                let seconds = date_time_ymd(year, 1, 1).unix_timestamp() as u64;
                let now = UnixTime::since_unix_epoch(Duration::from_secs(seconds));
                let (name, chain) = (host.try_into().unwrap(), [named.clone()]);
                let result = verifier.verify_server_cert(certificate, &chain, &name, &[], now);
                assert!(format!("{result:?}").contains(expected), "{result:?}");
            }
        }
    }
}
