//! Has every journal remove its old files, and waits for that.

use std::time::Duration;

use futures::future::join_all;
use tokio::time::sleep;

use crate::{events::one_line, process::Client, verbs::find::Finder};
use admin::erasure::{PurgeAnswer, PurgeRequest};
use command::{Failure, Streams};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Number of polls without progress after which a journal counts as stuck: five minutes. A checkpoint shows none.
const MAX_IDLE_POLLS: u32 = 600;

/// Number of failed polls in a row that a restart or a takeover may cause: a minute.
const MAX_FAILED_POLLS: u32 = 120;

/// Wait from which the user is told about it, in seconds.
const LONG_WAIT: u64 = 30;

const STUCK: &str =
    "its purge has made no progress for five minutes: `zen-fabric check` may say why";

#[derive(Debug, Default)]
pub(super) struct Purged {
    pub(super) count: usize,
    pub(super) journals: usize,
    /// The longest `purgeWithin` of the gateways.
    pub(super) within: Duration,
}

/// Polls until the purge has ended, or is stuck. The answer names the same files at every gateway.
async fn wait_for_end(client: &Client, mut answer: PurgeAnswer) -> PurgeAnswer {
    let (mut idle_polls, mut failed_polls) = (0, 0);
    while !answer.has_ended {
        sleep(POLL_INTERVAL).await;
        let up_to = Some(answer.up_to);
        let problem = match client.purge(&PurgeRequest { up_to }).await {
            Ok(next) => {
                let has_moved = next.seconds_left < answer.seconds_left;
                idle_polls = if has_moved { 0 } else { idle_polls + 1 };
                (answer, failed_polls) = (next, 0);
                (idle_polls >= MAX_IDLE_POLLS).then(|| STUCK.to_owned())
            }
            Err(error) => {
                failed_polls += 1;
                (failed_polls >= MAX_FAILED_POLLS).then(|| Failure::from(error).in_one_line())
            }
        };
        if let Some(problem) = problem {
            answer.remains.push(problem);
            break;
        }
    }
    answer
}

pub(super) async fn purge(
    finder: &mut Finder,
    streams: &mut Streams<'_>,
) -> Result<Purged, Failure> {
    let Finder {
        journals, report, ..
    } = finder;
    let mut begun = Vec::new();
    for (index, client) in journals.clients.iter().enumerate() {
        if !report.left_out.contains(&index) {
            let result = client.purge(&PurgeRequest::default()).await;
            begun.extend(
                report
                    .answer((index, client), result)?
                    .map(|it| (client, it)),
            );
        }
    }
    report.notes.print(streams)?;
    let seconds = begun.iter().map(|(_, it)| it.seconds_left).max();
    if let Some(seconds) = seconds.filter(|it| *it >= LONG_WAIT) {
        writeln!(
            streams.err,
            "purging the journals, which takes about {seconds} s"
        )?;
    }
    let waits = begun
        .into_iter()
        .map(async |(client, answer)| (client, wait_for_end(client, answer).await));
    let mut purged = Purged {
        journals: journals.clients.len(),
        ..Purged::default()
    };
    for (client, answer) in join_all(waits).await {
        let (noun, name) = (client.noun(), client.name().unwrap_or("local"));
        for why in &answer.remains {
            writeln!(
                streams.err,
                "error: {noun} {name} isn't purged, since {}",
                one_line(why)
            )?;
        }
        purged.count += usize::from(answer.remains.is_empty());
        purged.within = purged
            .within
            .max(Duration::from_secs(answer.purge_within_seconds));
    }
    Ok(purged)
}
