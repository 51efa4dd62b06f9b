//! Creates the certificate authorities that sign certificates of cores and gateways. One is kept in files, for
//! `zen-fabric certify`; the other usually ends with its process, for `dev` and for tests.

use std::{
    fs, io,
    path::{Path, PathBuf},
    time::Duration,
};

use jiff::{Span, Timestamp, tz::TimeZone};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, PublicKeyData as _, SanType,
};
use zeroize::Zeroizing;

use super::{expiry, identity::PeerIdentity, tls::Files};
use base::{
    Millis,
    disk::{make_dir, write_private},
};

/// Validity of a Pod's own certificate. It is renewed long before its end, and useless after a week if stolen.
pub const LEAF_DAYS: i32 = 7;

/// Validity of the certificate that gateways share. No restart renews it, and its expiry cuts them off from cores and
/// from each other, so a failing renewal must leave weeks to mend it.
const SHARED_VALIDITY: Duration = Duration::from_hours(30 * 24);

/// Age at which that certificate's renewal is overdue. It is renewed daily, so two runs may fail unreported.
const SHARED_RENEWAL_DUE: Duration = Duration::from_hours(3 * 24);

const AUTHORITY_DAYS: i32 = 3_650;

/// Reason why a certificate could not be created. Files that nothing refers to may be left behind.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("write {}", path.display())]
    Write {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("read {}", path.display())]
    Read {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("{} and {} have no CA that can sign", certificate.display(), key.display())]
    NoAuthority {
        certificate: PathBuf,
        key: PathBuf,
        #[source]
        source: rcgen::Error,
    },
    #[error("{} is not the certificate of the key in {}", certificate.display(), key.display())]
    OtherKey { certificate: PathBuf, key: PathBuf },
    #[error("make a certificate")]
    Make(#[from] rcgen::Error),
}

/// A certificate and its private key in PEM format.
#[derive(Debug)]
pub struct CertificateAndKey {
    pub certificate: String,
    pub key: Zeroizing<String>,
}

impl CertificateAndKey {
    /// Saves a CA's certificate and key as files in `dir`, where [`Authority::read`] finds them.
    pub fn keep(&self, dir: &Path) -> Result<(), Error> {
        make_dir(dir).map_err(write_error(dir))?;
        write_file(&dir.join("tls.key"), &self.key)?;
        write_file(&dir.join("tls.crt"), &self.certificate)
    }
}

/// Certificate authority that signs the certificates of a fleet's cores and gateways.
pub struct Authority {
    certificate: String,
    issuer: Issuer<'static, KeyPair>,
}

impl std::fmt::Debug for Authority {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Authority").finish_non_exhaustive()
    }
}

/// Returns the date `days` after `now`, for the end of a certificate.
fn date_after(now: Millis, days: i32) -> Option<(i32, u8, u8)> {
    let today = Timestamp::from_millisecond(now.0).ok()?;
    let today = today.to_zoned(TimeZone::UTC).date();
    let day = today.checked_add(Span::new().try_days(days).ok()?).ok()?;
    let (month, day_of_month) = (u8::try_from(day.month()), u8::try_from(day.day()));
    Some((i32::from(day.year()), month.ok()?, day_of_month.ok()?))
}

/// Sets a certificate's expiry to `days` after `now`. `not_before` keeps rcgen's default (1975), so that a peer with a
/// slow clock accepts the certificate.
fn set_expiry(params: &mut CertificateParams, now: Millis, days: i32) {
    // One day is added, because the certificate expires at the start of that date.
    if let Some((year, month, day)) = date_after(now, days + 1) {
        params.not_after = rcgen::date_time_ymd(year, month, day);
    }
}

fn authority_params() -> CertificateParams {
    let mut params = CertificateParams::default();
    let name = "zen-fabric peers";
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}

impl Authority {
    /// Creates a CA, and also returns its certificate and key to be stored. Without `now`, the CA never expires.
    pub fn create(now: Option<Millis>) -> Result<(Self, CertificateAndKey), Error> {
        let mut params = authority_params();
        if let Some(now) = now {
            set_expiry(&mut params, now, AUTHORITY_DAYS);
        }
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
        let pair = CertificateAndKey {
            certificate: params.self_signed(&key)?.pem(),
            key: Zeroizing::new(key.serialize_pem()),
        };
        let authority = Self {
            certificate: pair.certificate.clone(),
            issuer: Issuer::new(params, key),
        };
        Ok((authority, pair))
    }

    /// Reads `tls.crt` and `tls.key` in `dir`, as in a mounted Secret, and checks them as [`Authority::of`] does.
    pub fn read(dir: &Path) -> Result<Self, Error> {
        let read = |name: &str| {
            let path = dir.join(name);
            match fs::read_to_string(&path) {
                Ok(certificate_pem) => Ok((path, Zeroizing::new(certificate_pem))),
                Err(source) => Err(Error::Read { path, source }),
            }
        };
        let (certificate, certificate_pem) = read("tls.crt")?;
        let (key, key_pem) = read("tls.key")?;
        Self::of((certificate, &certificate_pem), (key, &key_pem))
    }

    /// Creates a certificate authority from the texts of its certificate and key. The paths are for error messages.
    ///
    /// # Errors
    /// Certificate and key don't belong together, or they are not those of a certificate authority.
    pub fn of(
        (certificate, certificate_pem): (PathBuf, &str),
        (key, key_pem): (PathBuf, &str),
    ) -> Result<Self, Error> {
        let key_pair = KeyPair::from_pem(key_pem);
        // rcgen doesn't check that the key matches the certificate, and peers would refuse what a wrong key signs.
        let public_key = key_pair.as_ref().map(KeyPair::subject_public_key_info);
        if public_key.is_ok_and(|public_key| !expiry::has_key(certificate_pem, &public_key)) {
            return Err(Error::OtherKey { certificate, key });
        }
        let issuer = key_pair.and_then(|pair| Issuer::from_ca_cert_pem(certificate_pem, pair));
        let issuer = issuer.map_err(|source| Error::NoAuthority {
            certificate,
            key,
            source,
        })?;
        let certificate = certificate_pem.to_owned();
        Ok(Self {
            certificate,
            issuer,
        })
    }

    /// Returns the authority's own certificate in PEM format.
    #[must_use]
    pub fn certificate(&self) -> &str {
        &self.certificate
    }

    /// Signs a new certificate for the core or gateway with this identity. The certificate has a new private key.
    pub fn sign(&self, identity: &PeerIdentity, now: Millis) -> Result<CertificateAndKey, Error> {
        let mut params = leaf_params(identity)?;
        set_expiry(&mut params, now, LEAF_DAYS);
        self.issue_certificate(&params)
    }

    /// Signs a certificate that several Pods share, and that somebody else renews daily. It says when its renewal is
    /// overdue, since its beginning is backdated and tells no age.
    pub fn sign_shared(
        &self,
        identity: &PeerIdentity,
        now: Millis,
    ) -> Result<CertificateAndKey, Error> {
        let mut params = leaf_params(identity)?;
        let since_epoch = Duration::from_millis(now.0.unsigned_abs());
        params.not_after = rcgen::date_time_ymd(1970, 1, 1) + since_epoch + SHARED_VALIDITY;
        let due = (since_epoch + SHARED_RENEWAL_DUE).as_secs();
        let note = format!("{}{due}", expiry::RENEWAL_DUE_PREFIX);
        let subject = &mut params.distinguished_name;
        subject.push(DnType::OrganizationalUnitName, note);
        self.issue_certificate(&params)
    }

    /// Generates a private key, and issues a certificate with these `params` for it.
    fn issue_certificate(&self, params: &CertificateParams) -> Result<CertificateAndKey, Error> {
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
        Ok(CertificateAndKey {
            certificate: params.signed_by(&key, &self.issuer)?.pem(),
            key: Zeroizing::new(key.serialize_pem()),
        })
    }

    /// Writes the three files that a core or gateway needs for connections to its peers into `dir`: trusted
    /// authority, certificate and key. The key is written before the certificate that needs it.
    pub fn write(&self, dir: &Path, pair: &CertificateAndKey) -> Result<Files, Error> {
        make_dir(dir).map_err(write_error(dir))?;
        let files = Files {
            ca: dir.join("ca.crt"),
            certificate: dir.join("tls.crt"),
            key: dir.join("tls.key"),
        };
        write_file(&files.ca, &self.certificate)?;
        write_file(&files.key, &pair.key)?;
        write_file(&files.certificate, &pair.certificate)?;
        Ok(files)
    }
}

/// Returns the parameters for the certificate of a core or gateway, without its expiry.
fn leaf_params(identity: &PeerIdentity) -> Result<CertificateParams, Error> {
    let mut params = CertificateParams::default();
    let uri = identity.to_string();
    params.subject_alt_names = vec![SanType::URI(uri.as_str().try_into()?)];
    let name = identity.pod.as_deref().unwrap_or(identity.role.as_str());
    // A common name has at most 64 characters.
    let name: String = name.chars().take(64).collect();
    params.distinguished_name.push(DnType::CommonName, name);
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![
        ExtendedKeyUsagePurpose::ServerAuth,
        ExtendedKeyUsagePurpose::ClientAuth,
    ];
    params.use_authority_key_identifier_extension = true;
    Ok(params)
}

/// Certificate authority for a fleet on one machine, as in development. Unless it is [kept](Dev::kept), its key
/// exists only in this process, and all certificates must be issued again after a restart.
#[derive(Debug)]
pub struct Dev {
    dir: PathBuf,
    authority: Authority,
}

impl Dev {
    /// Creates a new certificate authority, which writes the certificates that it issues into folders below `dir`.
    pub fn create(dir: &Path) -> Result<Self, Error> {
        let (authority, _) = Authority::create(None)?;
        make_dir(dir).map_err(write_error(dir))?;
        Ok(Self {
            dir: dir.to_owned(),
            authority,
        })
    }

    /// Loads the development CA from `dir`, after creating and saving one that never expires if there is none.
    /// Processes that trust it then also do so after a restart.
    pub fn kept(dir: &Path) -> Result<Self, Error> {
        if !dir.join("tls.crt").exists() {
            let (_, pair) = Authority::create(None)?;
            pair.keep(dir)?;
        }
        Ok(Self {
            dir: dir.to_owned(),
            authority: Authority::read(dir)?,
        })
    }

    /// Issues a certificate for the core or gateway with this identity. It replaces, and so rotates, an existing one.
    pub fn issue(&self, identity: &PeerIdentity) -> Result<Files, Error> {
        self.issue_and_write(identity, &leaf_params(identity)?)
    }

    /// Issues a certificate that has already expired, for tests.
    #[cfg(any(test, feature = "testing"))]
    pub fn issue_expired(&self, identity: &PeerIdentity) -> Result<Files, Error> {
        let mut params = leaf_params(identity)?;
        params.not_after = rcgen::date_time_ymd(2020, 1, 1);
        self.issue_and_write(identity, &params)
    }

    /// Issues a certificate from this development CA, and writes it with its key and the CA's certificate to
    /// `<dir>/<fleet>/<role>[-<pod>]/`. Returns the paths of the three files.
    fn issue_and_write(
        &self,
        identity: &PeerIdentity,
        params: &CertificateParams,
    ) -> Result<Files, Error> {
        let pair = self.authority.issue_certificate(params)?;
        let dir = self.dir.join(&*identity.fleet).join(match &identity.pod {
            Some(pod) => format!("{}-{pod}", identity.role.as_str()),
            None => identity.role.as_str().to_owned(),
        });
        self.authority.write(&dir, &pair)
    }
}

fn write_file(path: &Path, text: &str) -> Result<(), Error> {
    write_private(path, text.as_bytes()).map_err(write_error(path))
}

fn write_error(path: &Path) -> impl FnOnce(io::Error) -> Error {
    let path = path.to_owned();
    move |source| Error::Write { path, source }
}

#[cfg(test)]
mod tests {
    use rustls::pki_types::{CertificateDer, pem::PemObject as _};

    use super::*;
    use crate::Role;

    #[test]
    fn only_a_shared_certificate_lasts_30_days_and_is_due_after_3() {
        const DAY: i64 = 86_400;
        let now = 20_000 * DAY + 1_234;
        let (authority, _) = Authority::create(None).unwrap();
        let identity = PeerIdentity::new("f", Role::Gateway, None).unwrap();
        let times = |pair: CertificateAndKey| {
            let certificate = CertificateDer::from_pem_slice(pair.certificate.as_bytes()).unwrap();
            (
                expiry::renewal_due(&certificate),
                expiry::ends(&certificate),
            )
        };
        let shared = authority.sign_shared(&identity, Millis(now * 1_000));
        assert_eq!(
            times(shared.unwrap()),
            (Some(now + 3 * DAY), Some(now + 30 * DAY))
        );
        let own = authority.sign(&identity, Millis(now * 1_000));
        assert_eq!(times(own.unwrap()), (None, Some(20_008 * DAY)));
    }

    #[test]
    fn date_after_crosses_months_and_years() {
        let after = |time: &str, days| {
            let now = Millis(time.parse::<Timestamp>().unwrap().as_millisecond());
            date_after(now, days).unwrap()
        };
        assert_eq!(after("2026-12-28T23:59:59Z", 8), (2027, 1, 5));
        assert_eq!(after("2028-02-28T00:00:00Z", 1), (2028, 2, 29));
    }
}
