//! Verifies requests by the client's TLS certificate: by the authority that issued it, and by the names in it.
//!
//! The handshake has proved that the client has the private key; who issued the certificate is judged
//! here, since each endpoint has authorities of its own.

use api::ingestor::{Auth, MtlsAuth};
use signatures::certificate::{self, CertificateVerifier, Names, authorities};

use super::{
    Abilities, Accepted, AuthError, Demands, KeyPlaces, Rejected, Rejection,
    request::{Outgoing, Request},
    scheme::{Bad, HeadersResult, KeyMaterial, Scheme, SchemeInfo, SecretFormat, Source},
};

/// Verifies requests by the client's TLS certificate, for the `auth` entry `mtls`. Contains the trusted CAs.
#[derive(Debug)]
pub struct Mtls {
    verifier: CertificateVerifier,
    /// Number of values in the Secret or `ConfigMap` that hold certificate authorities.
    bundle_count: usize,
}

impl Scheme for Mtls {
    type Config = MtlsAuth;

    const ABOUT: SchemeInfo = SchemeInfo {
        name: "mtls",
        flag: "mtls",
        summary: "a client certificate of your authority",
        secret: Some(SecretFormat {
            holds: "certificates of authorities in PEM; for `zen-fabric send` the client's own, with its key",
            shortest: 1,
        }),
        headers: &[],
        event: None,
        provider: None,
        // TLS protects the connection, but the certificate proves nothing about a single event.
        blind: &[Bad::Stale, Bad::Replayed, Bad::Tampered],
    };

    fn config(auth: &Auth) -> Option<&MtlsAuth> {
        auth.mtls.as_ref()
    }

    fn key_places(config: &MtlsAuth) -> KeyPlaces<'_> {
        KeyPlaces {
            secret: config.ca.secret_ref.as_ref(),
            elsewhere: config.ca.config_map_ref.as_ref().map(Source::ConfigMap),
        }
    }

    fn demands(_: &MtlsAuth) -> Demands {
        Demands::NONE
    }

    fn new(config: &MtlsAuth, material: &KeyMaterial<'_>) -> Result<Self, AuthError> {
        if config.ca.secret_ref.is_some() == config.ca.config_map_ref.is_some() {
            let why = "exactly one must be set: configMapRef or secretRef";
            return Err(AuthError::configuration("mtls.ca", why));
        }
        let bundles = material.secrets.iter();
        let bundles: Vec<_> = bundles.filter_map(|pem| authorities(pem).ok()).collect();
        let names = Names {
            dns: config.dns_names.clone(),
            uris: config.uris.clone(),
            emails: config.email_addresses.clone(),
        };
        Ok(Self {
            bundle_count: bundles.len(),
            verifier: CertificateVerifier::new(bundles.into_iter().flatten().collect(), names),
        })
    }

    /// Returns the number of usable CA bundles.
    fn keys(&self) -> usize {
        self.bundle_count
    }

    /// Explains why a value of the Secret or `ConfigMap` is no CA bundle. `None`: it is one.
    fn unfit(_: &MtlsAuth, value: &[u8]) -> Option<String> {
        authorities(value).err().map(|error| error.to_string())
    }

    fn verify<'a>(&self, request: &Request<'a>) -> Result<Accepted<'a>, Rejection> {
        let verdict = self.verifier.verify(request.certificates, request.now);
        verdict.map_err(to_rejection)?;
        Ok(Accepted::new(Self::ABOUT.name))
    }

    fn sign(_config: &MtlsAuth, _secret: &[u8], _outgoing: &Outgoing<'_>) -> HeadersResult {
        // No header is needed: the client presents its certificate in the TLS handshake.
        Ok(Vec::new())
    }

    fn abilities(&self) -> Abilities<'_> {
        Abilities::NONE
    }
}

fn to_rejection(why: certificate::CertificateError) -> Rejection {
    use certificate::CertificateError as Why;
    match why {
        Why::Missing => Rejected::MissingSignature.because("the client showed no certificate"),
        Why::Malformed => Rejected::Malformed.because("the client's certificate can't be read"),
        Why::OutsideValidity => {
            Rejected::Stale.because("the client's certificate has expired, or isn't valid yet")
        }
        Why::Untrusted => Rejected::BadSignature
            .because("no authority of the endpoint has issued the client's certificate"),
        Why::NotForClients => Rejected::BadSignature.because(
            "the client's certificate was issued for other uses, such as servers only: its extended key usage lacks clientAuth",
        ),
        Why::OtherName => Rejected::BadSignature
            .because("the certificate has none of the names that the endpoint asks for"),
    }
}
