//! Tests the crate on a store in memory.

mod background;
mod connections;
mod damage;
mod ends;
mod external;
mod fleet;
mod formats;
mod identities;
mod messages;
mod mistakes;
mod mock;
mod network;
mod older_formats;
mod permits;
mod ring;
mod rotation;
mod scenes;
mod simulation;
mod sizes;
mod slow_commits;
mod takeovers;
mod wal;

const KEY: &str = "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=";
const OTHER_KEY: &str = "Hx4dHBsaGRgXFhUUExIREA8ODQwLCgkIBwYFBAMCAQA=";
