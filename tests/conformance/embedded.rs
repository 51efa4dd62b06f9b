//! Runs the conformance test cases on the embedded API, with a new API server for each case.

use std::sync::Arc;

use base::{tasks::Tasks, time::SystemClock};
use embedded::Server;

use crate::bench::{Bench, NamespaceCleaner};

pub(crate) async fn bench() -> Bench {
    let server = Server::in_memory(Arc::new(SystemClock), &Tasks::new());
    Bench::new(server.client(), NamespaceCleaner::Server).await
}

crate::cases::every_case!(cfg(test));
