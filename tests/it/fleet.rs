//! Tests the coordination of several cores in one process, with real sockets, mutual TLS and one API server. Each
//! core has its own async runtime, which a test can end like a process.

mod duplicate_names;
mod log;
mod ownership;
mod strangers;
mod world;
