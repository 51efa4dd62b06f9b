//! Describes what an entry of `auth` configures, whatever its scheme.

use super::{Header, Source};
use api::ingestor::{KeySource, SecretRef};

/// Where an entry of `auth` says that its keys are. A verifier is refused for an entry that names both places.
#[derive(Clone, Copy, Debug)]
pub struct KeyPlaces<'a> {
    pub secret: Option<&'a SecretRef>,
    /// A `ConfigMap` or a URL.
    pub elsewhere: Option<Source<'a>>,
}

impl<'a> KeyPlaces<'a> {
    /// Those of a scheme for which the user gives no key.
    pub(super) const NONE: Self = Self {
        secret: None,
        elsewhere: None,
    };

    pub(super) const fn in_secret(secret: &'a SecretRef) -> Self {
        Self {
            secret: Some(secret),
            elsewhere: None,
        }
    }

    /// Reads the field `keys` of an entry.
    pub(super) fn of(keys: &'a KeySource) -> Self {
        let config_map = keys.config_map_ref.as_ref().map(Source::ConfigMap);
        Self {
            secret: keys.secret_ref.as_ref(),
            elsewhere: config_map.or_else(|| keys.url.as_deref().map(Source::Url)),
        }
    }
}

/// What an entry of `auth` demands of a request, beyond what [`SchemeInfo`](super::SchemeInfo) says for all entries.
#[derive(Clone, Debug)]
pub struct Demands {
    /// More headers for verification. An invalid name is left out here, and refused when the verifier is created.
    pub headers: Vec<Header>,
    /// Accepted difference in seconds between a request's signed time and now, or 0 if no time is signed. It also
    /// decides how long the gateway must remember a delivery, so as not to accept it twice.
    pub tolerance: u32,
}

impl Demands {
    /// Those of a scheme with fixed headers that signs no time.
    pub(super) const NONE: Self = Self::signed_within(0);

    /// Returns those of a scheme with fixed headers that signs the time.
    pub(super) const fn signed_within(tolerance: u32) -> Self {
        Self {
            headers: Vec::new(),
            tolerance,
        }
    }
}
