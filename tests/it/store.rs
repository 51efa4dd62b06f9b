//! Tests gateways whose journals are in object storage, as real processes with a real S3 server.
//!
//! Much of a test's time is the ten seconds after which a journal is adopted, so each fleet goes through several
//! situations, and the fleets run side by side on one server.

mod dev;
mod erasure;
mod fleet;
mod local_events;
mod loss;
mod moves;
mod omitted_flags;
mod outage;
mod recovery;
mod ring;
mod scale_down;
mod second_copies;
mod servers;
pub(crate) mod service;
mod starts;
mod twins;

use std::sync::{Arc, Weak};

use cluster::store::Store;
use tokio::sync::Mutex;

/// Returns the S3 server of all tests that run now. Each uses a prefix of its own.
async fn shared_store() -> Arc<Store> {
    static RUNNING: Mutex<Weak<Store>> = Mutex::const_new(Weak::new());
    let mut running = RUNNING.lock().await;
    if let Some(store) = running.upgrade() {
        return store;
    }
    let store = Arc::new(Store::start(&std::env::temp_dir()).await.unwrap());
    *running = Arc::downgrade(&store);
    store
}
