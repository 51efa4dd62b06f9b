//! Tests the coordination of several cores in one process, with real sockets, mutual TLS and one API server. Each
//! core has its own async runtime, which a test can end like a process.

mod crashes;
mod duplicate_names;
mod log;
mod moves;
mod outages;
mod proxy;
mod repairs;
mod strangers;
mod world;
