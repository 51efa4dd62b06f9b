//! Defines what only a few schemes can do besides verifying requests.

use std::fmt;

use super::{ControlAction, Request};

/// What the verifier of an `auth` entry can do besides verifying requests.
#[derive(Clone, Copy, Debug)]
pub struct Abilities<'a> {
    pub challenges: Option<&'a dyn AnswersChallenges>,
    pub fetched_keys: Option<&'a dyn LearnsKeys>,
    pub control_messages: Option<&'a dyn ReadsControlMessages>,
}

impl Abilities<'_> {
    /// Those of a scheme that only verifies.
    pub const NONE: Self = Self {
        challenges: None,
        fetched_keys: None,
        control_messages: None,
    };
}

/// Proves to a provider that the receiver has the key, too.
pub trait AnswersChallenges: fmt::Debug {
    /// Returns a challenge's HMAC in hexadecimal, by the key that signed the request. `None`: no key signed it.
    fn respond(&self, request: &Request<'_>, challenge: &str) -> Option<String>;

    /// Returns the HMAC of a token by the first key. `None`: there is no key.
    fn mac_of_token(&self, token: &str) -> Option<Vec<u8>>;
}

/// Verifies by keys that the gateway fetches when a request needs them.
pub trait LearnsKeys: fmt::Debug {
    /// Returns the URL from which to fetch the key that the request needs. Called after `Rejected::UnknownKey`.
    fn lacks(&self, request: &Request<'_>) -> Option<String>;

    /// Adds the keys that the gateway has fetched from a URL that [`LearnsKeys::lacks`] named. False: none is new.
    fn learn(&self, url: &str, text: &[u8]) -> bool;
}

/// Understands the signed requests of a provider that are no events, and that the scheme therefore refuses.
pub trait ReadsControlMessages: fmt::Debug {
    /// Returns the action that a signed control message asks for.
    fn wish(&self, request: &Request<'_>) -> Option<ControlAction>;
}
