//! Lets two candidates race for expired Leases on the real API server: with the crate `kube-leader-election`, and with
//! the compare-and-swap on which our elector relies (ADR 0007).

use std::{collections::BTreeMap, ffi::OsString};

use cluster::User;
use harness::{
    error::{Attempt as _, Result},
    report::Bar,
};
use tokio::process::Command;

use super::Options;
use crate::{
    bed::{Bed, SYSTEM},
    figures::Figures,
};

const RIVAL: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/rival/Cargo.toml");

pub(super) async fn electors(options: &Options) -> Result<Figures> {
    let bed = Bed::start(&options.scratch.join("electors")).await?;
    let mut figures = Figures::new("electors");
    let leases = options.pick(1_000, 100);
    let of_crate = if options.too_strong {
        Bar::max(0.0)
    } else {
        Bar::NONE
    };
    for (way, name, bar) in [
        ("crate", "kube-leader-election", of_crate),
        ("swap", "a write with the resourceVersion", Bar::max(0.0)),
    ] {
        let by_winners = race(&bed, options, way, leases).await?;
        let count = |winners| by_winners.get(&winners).copied().unwrap_or_default();
        let what = format!("{name}: of {leases} expired Leases, both candidates won");
        figures.add_count(&what, count(2));
        figures.require(&what, "", bar);
        let wrong = (count(1) + count(2) != leases).then(|| format!("{name}: {by_winners:?}"));
        figures.check("each Lease has a winner", wrong);
    }
    Ok(figures)
}

/// Builds and runs the program in `chaos/rival`; returns the number of Leases by their number of winners.
async fn race(
    bed: &Bed,
    options: &Options,
    way: &str,
    leases: usize,
) -> Result<BTreeMap<u8, usize>> {
    let attempt = "run chaos/rival";
    let cargo: OsString = env!("CARGO").into();
    let output = Command::new(cargo)
        .args([
            "run",
            "--quiet",
            "--locked",
            "--manifest-path",
            RIVAL,
            "--target-dir",
        ])
        .arg(options.scratch.join("rival"))
        .args(["--", way, SYSTEM, &leases.to_string()])
        .env("KUBECONFIG", bed.cluster.kubeconfig(&User::admin()))
        .kill_on_drop(true)
        .output();
    let output = output.await.attempt(attempt)?;
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).trim()).attempt(attempt);
    }
    serde_json::from_slice(&output.stdout).attempt("read what chaos/rival has counted")
}
