//! Prints the record of an erasure: who has searched where, and what remains. It holds no text of the filter.

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde_json::json;

use super::{Erasing, coverage::Gap, purge::Purged};
use crate::terminal::count_events;
use command::{Exit, Failure, Streams, output::Format};

/// The places that no erasure reaches. The guide says what to do about each.
const NOT_ERASED: [&str; 8] = [
    "Observations",
    "receivers",
    "brokers",
    "statuses",
    "logs",
    "backups",
    "other regions",
    "external stores",
];

impl Erasing<'_> {
    /// Returns the gaps that remain, and the places of those that the user has cleared.
    fn gaps(&self) -> (BTreeSet<Gap>, Vec<&String>) {
        let mut gaps = self.coverage.gaps.clone();
        for finder in self.teams.iter().map(|it| &it.finder) {
            let silent = finder
                .report
                .left_out
                .iter()
                .filter_map(|it| finder.journals.clients.get(*it));
            gaps.extend(silent.map(|it| {
                Gap::Unanswered(format!("{} {}", it.noun(), it.name().unwrap_or("local")))
            }));
        }
        let is_gap = |place: &&String| gaps.iter().any(|it| it.place() == Some(place));
        let cleared: Vec<_> = self.args.cleared.iter().filter(is_gap).collect();
        gaps.retain(|gap| !cleared.iter().any(|it| gap.place() == Some(it)));
        (gaps, cleared)
    }

    fn not_erased(&self) -> Vec<&'static str> {
        let mut clients = self.teams.iter().flat_map(|it| &it.finder.journals.clients);
        let further = [
            (!self.args.all_namespaces, "deleted namespaces"),
            (
                !self.has_all_sharers,
                "the copies of publishers and subscribers",
            ),
            (
                clients.any(|it| it.is_in_cluster() && !it.has_store()),
                "volumes of removed gateways that no status names",
            ),
        ];
        let further = further
            .into_iter()
            .filter_map(|(stays, place)| stays.then_some(place));
        NOT_ERASED.into_iter().chain(further).collect()
    }

    fn print_search(&self, streams: &mut Streams<'_>) -> std::io::Result<()> {
        let Self {
            searched,
            unjudged,
            began_at,
            ..
        } = self;
        let failed = if *unjudged > 0 {
            format!("; --where failed on {unjudged}")
        } else {
            String::new()
        };
        writeln!(
            streams.out,
            "searched {searched} stored copies in {}, as {} at {began_at:.0}{failed}",
            self.namespaces(),
            self.coverage.user
        )
    }

    fn ids_stay_until(&self, purged: &Purged) -> Option<Timestamp> {
        let expiry = self.teams.iter().filter_map(|it| it.ids_expire_at).max()?;
        let until = expiry.checked_add(purged.within).ok()?;
        Timestamp::from_second(until.as_second() + 1).ok()
    }

    pub(super) fn finish(
        &self,
        purged: &Purged,
        streams: &mut Streams<'_>,
    ) -> Result<Exit, Failure> {
        let (args, (count, undelivered)) = (self.args, self.counts());
        let mut staying = 0;
        for team in &self.teams {
            staying += team.print_staying(args.undelivered, streams)?;
        }
        let (gaps, cleared) = self.gaps();
        for gap in gaps.iter().filter(|it| !matches!(it, Gap::Unanswered(_))) {
            writeln!(streams.err, "error: {gap}")?;
        }
        let is_complete = gaps.is_empty()
            && staying == 0
            && purged.count == purged.journals
            && self.teams.iter().all(|it| it.finder.report.is_complete());
        let not_erased = self.not_erased();
        let until = self.ids_stay_until(purged);
        if args.output == Format::Json {
            streams.print_json(&json!({
                "events": count,
                "undelivered": undelivered,
                "staying": staying,
                "dryRun": args.dry_run,
                "complete": is_complete,
                "journals": purged.journals,
                "purgedJournals": purged.count,
                "idsStayUntil": until,
                "notErased": not_erased,
                "user": self.coverage.user, "startedAt": self.began_at, "cluster": self.cluster,
                "namespaces": self.teams.iter().map(|it| &it.finder.namespace.name).collect::<Vec<_>>(),
                "ingestor": args.objects.ingestor, "destination": args.objects.destination,
                "searched": self.searched, "filterFailures": self.unjudged, "cleared": cleared,
                "gaps": gaps.iter().map(Gap::to_string).collect::<Vec<_>>(),
            }))?;
        } else if args.dry_run {
            writeln!(streams.out, "{} would be erased", count_events(count))?;
            self.print_search(streams)?;
        } else {
            let how = if is_complete {
                ""
            } else {
                ", but not all is gone: see the errors, and run the command again"
            };
            writeln!(streams.out, "erased {}{how}", count_events(count))?;
            writeln!(
                streams.out,
                "purged {} of {} journals",
                purged.count, purged.journals
            )?;
            let how_long = until.map_or_else(
                || "for idempotency.window, and then until the next purge".to_owned(),
                |until| format!("until {until} at most"),
            );
            writeln!(streams.out, "senders' ids stay {how_long}")?;
            self.print_search(streams)?;
            writeln!(streams.out, "not erased: {}", not_erased.join(", "))?;
        }
        Ok(Exit::from_success(is_complete))
    }
}
