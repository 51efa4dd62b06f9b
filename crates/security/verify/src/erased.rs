//! Lets the verifiers of all schemes stand behind one type.

use std::fmt;

use super::{Abilities, Accepted, Rejection, Request, Scheme};

/// Methods of [`Scheme`] that verify requests, for use as a trait object.
pub(super) trait Verify: fmt::Debug + Send + Sync {
    fn key_count(&self) -> usize;
    fn verify<'a>(&self, request: &Request<'a>) -> Result<Accepted<'a>, Rejection>;
    fn abilities(&self) -> Abilities<'_>;
}

impl<S: Scheme> Verify for S {
    fn key_count(&self) -> usize {
        Scheme::keys(self)
    }

    fn verify<'a>(&self, request: &Request<'a>) -> Result<Accepted<'a>, Rejection> {
        Scheme::verify(self, request)
    }

    fn abilities(&self) -> Abilities<'_> {
        Scheme::abilities(self)
    }
}
