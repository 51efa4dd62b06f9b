//! Lets a simulation respond to the requests of its thread in place of the network.

use std::{
    cell::RefCell,
    sync::{Arc, Weak},
    time::Duration,
};

use bytes::Bytes;
use futures::future::BoxFuture;
use http::{Request, Response};
use http_body_util::Full;

/// The services of all Destinations.
pub trait Receivers: Send + Sync {
    fn respond(
        &self,
        request: Request<Full<Bytes>>,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<Response<Bytes>, fetch::Error>>;
}

thread_local! {
    static RECEIVERS: RefCell<Option<Weak<dyn Receivers>>> = const { RefCell::new(None) };
}

/// Gives this thread's requests to `receivers` for as long as they exist.
pub fn set_receivers(receivers: Weak<dyn Receivers>) {
    RECEIVERS.set(Some(receivers));
}

pub(crate) fn receivers() -> Option<Arc<dyn Receivers>> {
    RECEIVERS.with_borrow(|receivers| receivers.as_ref()?.upgrade())
}
