//! Gives the histories the lengths that they have after days. New ones would make checkpoints look small.

use std::sync::Arc;

use harness::{
    error::{Error, Result},
    ledger::count,
};

use super::Running;
use crate::generator::{Requests, SendMode, Window};

/// A history begins a new file at 512 KiB, so its last file has half of that on average. The ring spreads so many
/// events of this size over three journals at random, which gives that average, and lengths that differ.
const EVENTS_PER_INGESTOR: u64 = 12;
const BODY_BYTES: usize = 64 * 1_024;

/// Events that are under way. Their 6 MiB don't stall the store's commits.
const UNDER_WAY: usize = 96;

/// One of so many events may be refused. That changes the histories' lengths little.
const REFUSALS_DIVISOR: u64 = 100;

/// Sends large events to all `paths` in turn, and returns when they have arrived.
pub(super) async fn age(running: &mut Running, paths: &[String]) -> Result<()> {
    let sender = &mut running.sender;
    // A history of format 3 keeps bodies compressed, so others would leave its files shorter.
    let mut large = Requests::github_incompressible(&paths[0], BODY_BYTES);
    large.paths = paths.to_vec();
    let usual = std::mem::replace(&mut sender.requests, large);
    sender.connections = UNDER_WAY;
    sender.paced_by = Some(Arc::clone(&running.received));

    let events = EVENTS_PER_INGESTOR * count(paths.len());
    let (end, mut refused) = (sender.ledger.sent() + events, 0);
    while sender.ledger.sent() < end {
        let rest = Window::events(end - sender.ledger.sent());
        let errors = sender.send(SendMode::Closed, rest)?.errors;
        refused += errors.values().sum::<u64>();
        if refused > events / REFUSALS_DIVISOR {
            return Err(Error::new(format!(
                "age the histories: some events got {errors:?}"
            )));
        }
    }
    sender.requests = usual;
    sender.paced_by = None;
    running.until_delivered().await
}
