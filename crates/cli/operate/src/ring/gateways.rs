//! `zen-fabric ring gateways`: shows which gateways own deliveries, and whether all of them see the same ring.

use std::collections::{BTreeMap, BTreeSet};

use super::Args;
use crate::{
    gateway_views::{self, AdminPorts, Views},
    terminal,
};
use command::{Environment, Exit, Failure, Streams, output::Format};
use region::ring::RingEntry;

const ROUTE: &str = "/ring";

/// Succeeds only if every gateway answers, and all see the same members.
pub(super) async fn run(
    args: &Args,
    ports: &AdminPorts,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let (views, failures) = if ports.is_empty() {
        gateway_views::ask_pods(&args.connect(environment)?, ROUTE).await?
    } else {
        ports.ask(ROUTE, environment).await?
    };
    match args.output {
        Format::Json => streams.print_json(&views)?,
        Format::Text => write!(streams.out, "{}", table(&views))?,
    }
    for failure in &failures {
        writeln!(streams.err, "a gateway doesn't answer: {failure}")?;
    }
    let is_split = is_split(&views);
    if is_split {
        writeln!(
            streams.err,
            "the gateways see different members, so a repeated delivery can arrive twice. If this lasts, check that each has --ring and reaches the ring port of all others"
        )?;
    }
    Ok(Exit::from_success(!is_split && failures.is_empty()))
}

fn is_split(views: &Views<RingEntry>) -> bool {
    let members = views
        .values()
        .map(|view| view.iter().filter_map(|it| it.journal.as_ref()).collect());
    members.collect::<BTreeSet<BTreeSet<_>>>().len() > 1
}

/// Formats a row for each gateway, and further rows for one on which the views differ.
fn table(views: &Views<RingEntry>) -> String {
    if views.values().all(Vec::is_empty) {
        return "no gateway reports a ring: they run without --ring (the chart's gateway.ring.enabled), or the URL isn't that of an admin port\n".to_owned();
    }
    let mut shares = BTreeMap::<_, Vec<f64>>::new();
    for (gateway, view) in views {
        if view.is_empty() {
            let problem = "it runs without --ring, or its release is too old";
            shares.insert((gateway, None, Some(problem)), vec![0.0]);
        }
        for entry in view {
            let row = (
                &entry.gateway,
                entry.journal.as_deref(),
                entry.problem.as_deref(),
            );
            shares.entry(row).or_default().push(entry.share);
        }
    }
    let rows = shares
        .into_iter()
        .map(|((gateway, journal, problem), shares)| {
            let largest_share = shares.iter().copied().fold(0.0, f64::max);
            [
                gateway.clone(),
                journal.unwrap_or("-").to_owned(),
                format!("{:.0}%", largest_share * 100.0),
                format!("{}/{}", shares.len(), views.len()),
                problem.unwrap_or("-").to_owned(),
            ]
        });
    terminal::table(
        ["GATEWAY", "JOURNAL", "SHARE", "SEEN BY", "PROBLEM"],
        rows.collect::<Vec<_>>(),
    )
}
