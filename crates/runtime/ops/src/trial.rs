//! Has what cores and commands know of a trial: `zen-fabric dev` on a real cluster, with a user's own credentials.

/// End of the version that a trial's cores write into their Leases, by which `zen-fabric check` knows them.
pub const BUILD_SUFFIX: &str = "+trial";

/// Reason of `Ready=False` for a rule or a remediation in a trial.
pub const REASON: &str = "Trial";

pub const NO_REMEDIATIONS: &str = "a trial of `zen-fabric dev` carries out no remediations, and starts no Jobs. \
    For those, install the chart, or run `dev` without a cluster";
