//! Checks the default limits for the requests to a namespace. Annotations of a Namespace, which replace these
//! limits, have the same bounds.

use super::Problems;
use crate::Config;
use api::{duration::IDEMPOTENCY_WINDOW, tenant::MOST};

pub(super) fn check(config: &Config, problems: &mut Problems) {
    let gateway = &config.gateway;
    let (rate, burst) = (gateway.tenant_requests_per_second, gateway.tenant_burst);
    for (name, value, most) in [
        ("tenant-requests-per-second", rate, MOST.requests_per_second),
        ("tenant-burst", burst, MOST.burst),
    ] {
        problems.require(value <= most, name, || format!("must be at most {most}"));
    }
    problems.require(burst == 0 || rate > 0, "tenant-burst", || {
        "says nothing without tenant-requests-per-second".to_owned()
    });
    let window = gateway.tenant_replay_window;
    let right = window.is_zero() || IDEMPOTENCY_WINDOW.contains(&window);
    problems.require(right, "tenant-replay-window", || {
        "must be from 10s to 168h, or 0s".to_owned()
    });
}
