//! Reads keys from a `ConfigMap`, a Secret or a URL, for the `auth` schemes that verify by public keys.

use std::{
    fmt,
    sync::{Arc, PoisonError, RwLock},
};

use api::ingestor::KeySource;
use signatures::{
    Algorithm, Key,
    keys::{self, Source as Trust},
};

use super::{AuthError, scheme::KeyMaterial};

/// Checks that an `auth` entry names exactly one source of keys: an `https://` URL, a `ConfigMap` or a Secret.
pub(super) fn check_source(field: &'static str, source: &KeySource) -> Result<(), AuthError> {
    let set = [
        source.url.is_some(),
        source.config_map_ref.is_some(),
        source.secret_ref.is_some(),
    ];
    if set.iter().filter(|set| **set).count() != 1 {
        let why = "exactly one must be set: url, configMapRef or secretRef";
        return Err(AuthError::configuration(field, why));
    }
    if source
        .url
        .as_ref()
        .is_some_and(|url| !url.starts_with("https://"))
    {
        return Err(AuthError::configuration(
            field,
            "url must begin with https://",
        ));
    }
    Ok(())
}

/// Explains why a value of the key source has no key for one of the `allowed` algorithms. `None`: it has one.
pub(super) fn why_unusable(
    source: &KeySource,
    allowed: &[Algorithm],
    value: &[u8],
) -> Option<String> {
    let trust = if source.secret_ref.is_some() {
        Trust::Secret
    } else {
        Trust::Public
    };
    match keys::read(value, None, trust) {
        Err(error) => Some(error.to_string()),
        Ok(keys) => {
            let usable = keys.iter().any(|key| key.pin(allowed).is_some());
            (!usable).then(|| "its keys fit none of `algorithms`".to_owned())
        }
    }
}

/// Returns the cryptographic keys in the values of a Secret or `ConfigMap`, or in the response of a URL. Values
/// without a readable key are left out. A key without an id gets the name of its value as id.
pub(super) fn read_keys(material: &KeyMaterial<'_>) -> Vec<Key> {
    // `material.secrets` has the values even of a public source, from which shared secrets are not accepted.
    let trust = if material.public {
        Trust::Public
    } else {
        Trust::Secret
    };
    let values = material.secrets.iter().zip(material.names);
    let parsed = values.filter_map(|(value, name)| {
        let name = (!name.is_empty()).then_some(*name);
        keys::read(value, name, trust).ok()
    });
    parsed.flatten().collect()
}

/// Verifier whose keys may come from a URL. It gets the URL's present keys if a request is signed with a newer one.
pub(super) struct RefreshableVerifier<J> {
    url: Option<String>,
    current: RwLock<CurrentKeys<J>>,
}

struct CurrentKeys<J> {
    verifier: Arc<J>,
    /// Response of the URL from which the present keys were read.
    response: Vec<u8>,
}

impl<J: fmt::Debug> fmt::Debug for RefreshableVerifier<J> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.get())
    }
}

impl<J> RefreshableVerifier<J> {
    /// Wraps a verifier. If its keys come from a URL, the only value in `material.secrets` is the URL's response. The
    /// response is kept, so that an unchanged one is recognized.
    pub(super) fn new(source: &KeySource, material: &KeyMaterial<'_>, verifier: J) -> Self {
        let response = material.secrets.first().filter(|_| source.url.is_some());
        Self {
            url: source.url.clone(),
            current: RwLock::new(CurrentKeys {
                verifier: Arc::new(verifier),
                response: response.map_or_else(Vec::new, |response| response.to_vec()),
            }),
        }
    }

    pub(super) fn get(&self) -> Arc<J> {
        let current = self.current.read().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(&current.verifier)
    }

    /// Returns the URL that may have newer keys. `None`: the keys come from a Secret or a `ConfigMap`.
    pub(super) fn keys_url(&self) -> Option<String> {
        self.url.clone()
    }

    /// Replaces the verifier by one with the keys in the URL's `response`. False: it is unchanged, or has no keys.
    pub(super) fn replace_keys(
        &self,
        response: &[u8],
        make_verifier: impl FnOnce(&[Key]) -> J,
    ) -> bool {
        let is_current = |current: &CurrentKeys<J>| current.response == response;
        if is_current(&self.current.read().unwrap_or_else(PoisonError::into_inner)) {
            return false;
        }
        let Ok(keys) = keys::read(response, None, Trust::Public) else {
            return false;
        };
        let newer = CurrentKeys {
            verifier: Arc::new(make_verifier(&keys)),
            response: response.to_vec(),
        };
        *self.current.write().unwrap_or_else(PoisonError::into_inner) = newer;
        true
    }
}
