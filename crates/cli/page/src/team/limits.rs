//! Limits the requests and the bytes of answers that are in flight on a port, by the rule of [`FairPool`].

use std::sync::Arc;

use axum::http::StatusCode;
use tokio::sync::OwnedMutexGuard;

use super::route::Route;
use base::{
    locks::NamespaceLocks,
    pool::{self, FairPool},
};
use ops::admin_port::ErrorResponse;

/// A command has one request in flight at each gateway, so this serves 64 people of one team at once.
const MAX_REQUESTS: u32 = 128;

/// Half of it is the largest answer that commands read: a body of 25 MiB, which may double as JSON.
const MAX_BYTES: u32 = 128 << 20;

/// Knows namespaces by their UIDs.
#[derive(Debug)]
pub(super) struct Limits {
    requests: FairPool,
    answer_bytes: FairPool,
    turns: NamespaceLocks,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            requests: FairPool::new(MAX_REQUESTS),
            answer_bytes: FairPool::new(MAX_BYTES),
            turns: NamespaceLocks::default(),
        }
    }
}

/// A request in flight, until this is dropped.
#[derive(Debug)]
pub(super) struct Permit {
    limits: Arc<Limits>,
    namespace_uid: String,
    /// Its part of the requests, and then that of the bytes.
    held: Vec<pool::Permit>,
}

/// The body of an answer, which keeps its request in flight until the last byte is sent.
pub(super) struct HeldBody {
    json: Vec<u8>,
    _permit: Permit,
}

impl Limits {
    pub(super) fn admit(self: &Arc<Self>, namespace_uid: &str) -> Result<Permit, ErrorResponse> {
        let request = self.requests.try_take_in(namespace_uid, 1);
        Ok(Permit {
            limits: Arc::clone(self),
            namespace_uid: namespace_uid.to_owned(),
            held: vec![request.ok_or_else(|| too_many("requests"))?],
        })
    }
}

impl Permit {
    /// Waits until no other request of the namespace is being worked on. Each namespace so has at most one place in
    /// the queue for the history's files.
    pub(super) async fn turn(&self) -> OwnedMutexGuard<()> {
        self.limits.turns.of(&self.namespace_uid).lock_owned().await
    }

    /// Counts the bytes of the answer. One that says what was sent again is never refused: it has a few KiB, and
    /// commands repeat a request after 429.
    pub(super) fn hold(&mut self, bytes: usize, route: Route) -> Result<(), ErrorResponse> {
        let bytes = u32::try_from(bytes).ok().filter(|it| *it <= MAX_BYTES / 2);
        let pool = &self.limits.answer_bytes;
        let taken = bytes.and_then(|bytes| pool.try_take_in(&self.namespace_uid, bytes));
        if taken.is_none() && !route.is_change() {
            return Err(too_many("bytes of answers"));
        }
        self.held.extend(taken);
        Ok(())
    }

    pub(super) const fn attach_to(self, json: Vec<u8>) -> HeldBody {
        HeldBody {
            json,
            _permit: self,
        }
    }
}

impl AsRef<[u8]> for HeldBody {
    fn as_ref(&self) -> &[u8] {
        &self.json
    }
}

fn too_many(what: &str) -> ErrorResponse {
    let detail = format!(
        "the gateway has too many {what} in flight, of this namespace or of all: try again in a moment"
    );
    ErrorResponse(StatusCode::TOO_MANY_REQUESTS, detail)
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn two_namespaces_leave_requests_for_a_third() {
        let limits = Arc::<Limits>::default();
        let fill = |uid| Vec::from_iter(std::iter::from_fn(|| limits.admit(uid).ok()));
        let (shop, bank) = (fill("shop"), fill("bank"));
        assert_eq!((shop.len(), bank.len()), (64, 32));
        assert_eq!(limits.admit("bank").unwrap_err().0, 429);
        assert!(limits.admit("third").is_ok());
        drop((shop, bank));
        assert_eq!(limits.requests.held(), 0);
    }

    #[test]
    fn a_namespace_gets_half_of_the_bytes_until_they_are_sent() {
        let limits = Arc::<Limits>::default();
        let answer = |uid, bytes, route| {
            let mut permit = limits.admit(uid).unwrap();
            let held = permit.hold(bytes, route).ok();
            held.map(|()| permit.attach_to(Vec::new()))
        };
        let shop = answer("shop", 64 << 20, Route::Payloads).unwrap();
        assert!(answer("shop", 1, Route::Search).is_none());
        assert!(answer("shop", 1, Route::Resend).is_some());
        let _bank = answer("bank", 32 << 20, Route::Payloads).unwrap();
        assert!(answer("bank", 1, Route::Search).is_none());
        assert!(answer("third", 1, Route::Search).is_some());
        drop(shop);
        assert!(answer("bank", 1, Route::Search).is_some());
    }

    #[test]
    fn a_namespace_waits_only_for_its_own_search() {
        let limits = Arc::<Limits>::default();
        let [first, second, other] = ["shop", "shop", "bank"].map(|uid| limits.admit(uid).unwrap());
        let turn = first.turn().now_or_never().unwrap();
        assert!(second.turn().now_or_never().is_none());
        assert!(other.turn().now_or_never().is_some());
        drop(turn);
        assert!(second.turn().now_or_never().is_some());
    }
}
