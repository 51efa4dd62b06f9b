//! Prints what a verb has changed, and what the gateways have refused.

use serde_json::json;

use super::{Change, Verb};
use crate::{events::one_line, terminal::count_events, verbs::find::Finder};
use command::{Failure, Streams, output::Format};

impl Change<'_> {
    pub(super) fn print_result(
        &self,
        finder: &Finder,
        streams: &mut Streams<'_>,
    ) -> Result<(), Failure> {
        for warning in &self.warnings {
            writeln!(streams.err, "warning: {}", one_line(warning))?;
        }
        for (destination, (count, why)) in &self.refused {
            let (verb, events, why) = (self.verb.name(), count_events(*count), one_line(why));
            writeln!(
                streams.err,
                "error: cannot {verb} {events} for {destination}: {why}"
            )?;
        }
        if self.args.output == Format::Json {
            let refused: usize = self.refused.values().map(|(count, _)| count).sum();
            return streams.print_json(&json!({
                "events": self.changed.values().sum::<usize>(), "refused": refused,
                "complete": self.is_complete(finder), "leftOut": self.plan.left_out,
                "dryRun": self.args.dry_run, "run": self.run_name.as_ref().filter(|_| !self.args.dry_run),
            }));
        }
        let would = if self.args.dry_run { "would be " } else { "" };
        let done = if matches!(self.verb, Verb::Cancel | Verb::CancelFailed) {
            "cancelled"
        } else {
            "queued"
        };
        for ((id, destination), count) in self.changed.iter().filter(|(_, count)| **count > 0) {
            let events = id.clone().unwrap_or_else(|| count_events(*count));
            writeln!(
                streams.out,
                "{events} {would}{done} for {}",
                finder.with_host(destination)
            )?;
        }
        Ok(())
    }
}
