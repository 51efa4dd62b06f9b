//! Defines the arguments of `zen-fabric retry`, `resend` and `cancel`.

use clap::builder::NonEmptyStringValueParser;

use crate::{
    namespace::NamespaceFlags,
    verbs::{EventFlags, ObjectFlags, parse_name},
};
use admin::history::{Outcome, parse_run_name};
use api::names::is_subdomain;
use command::output::Format;

/// The arguments that `zen-fabric retry`, `resend` and `cancel` share.
#[derive(clap::Args, Debug)]
pub(super) struct Args {
    /// Any id of an event, such as the sender's. Without ids, the command counts the events and asks first
    #[arg(value_name = "ID", value_parser = admin::search_terms::parse_event_id)]
    #[arg(conflicts_with_all = ["all", "since", "until", "condition", "contains"])]
    pub(super) ids: Vec<String>,
    /// Choose all events of the namespace. It is needed if there is no id and no filter
    #[arg(long)]
    pub(super) all: bool,
    #[command(flatten)]
    pub(super) objects: ObjectFlags,
    #[command(flatten)]
    pub(super) filter: EventFlags,
    /// Only count the events
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Don't ask for confirmation
    #[arg(short, long)]
    pub(super) yes: bool,
    /// Print text, or JSON
    #[arg(short, long, value_enum, ignore_case = true, default_value_t = Format::Text)]
    pub(super) output: Format,
    #[command(flatten)]
    pub(super) cluster: NamespaceFlags,
}

/// The arguments of `zen-fabric cancel`.
#[derive(clap::Args, Debug)]
pub struct CancelArgs {
    /// Instead of waiting events, dead letters that you have seen and don't need. They raise no warning any more
    #[arg(long)]
    pub(super) failed: bool,
    #[command(flatten)]
    pub(super) common: Args,
}

/// The arguments of `zen-fabric retry`.
#[derive(clap::Args, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are flags")]
pub struct RetryArgs {
    /// Only events that were given up: dead letters, without cancelled and expired ones
    #[arg(long, conflicts_with_all = ["ids", "waiting"])]
    pub(super) failed: bool,
    /// Only events that were cancelled, which no other filter takes
    #[arg(long, conflicts_with_all = ["ids", "waiting"])]
    pub(super) cancelled: bool,
    /// Send the named events although the entry's `when` has failed on them, and doesn't select them now
    #[arg(long, hide_short_help = true)]
    pub(super) ignore_when: bool,
    /// Only events that are queued, or still being retried
    #[arg(long, conflicts_with = "ids")]
    pub(super) waiting: bool,
    /// Send dead letters to this Destination instead of their own, as after a mistyped name
    #[arg(long, value_name = "DESTINATION", conflicts_with = "waiting", value_parser = NonEmptyStringValueParser::new())]
    pub(super) to: Option<String>,
    #[command(flatten)]
    pub(super) common: Args,
}

/// The arguments of `zen-fabric resend`.
#[derive(clap::Args, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are flags")]
pub struct ResendArgs {
    /// Instead of delivered events, those that the Destination never got: its `when` was false, or it is new
    #[arg(long, conflicts_with = "subscriber")]
    pub(super) skipped: bool,
    /// Instead of delivered events, those whose outcome is unknown, such as dropped and discarded ones
    #[arg(long, conflicts_with = "subscriber", hide_short_help = true)]
    pub(super) unknown: bool,
    /// Instead of delivered events, those that were given up, also if their dead letters are gone. Not those whose dead letters are cancelled
    #[arg(long, conflicts_with = "subscriber", hide_short_help = true)]
    pub(super) failed: bool,
    /// Send copies of the events of --destination to this other entry of their Ingestor, such as staging. Its `when` applies, unless that is exactly "false"
    #[arg(long, value_name = "DESTINATION", conflicts_with = "subscriber", value_parser = |text: &str| parse_name("destination", text))]
    pub(super) to: Option<String>,
    /// Use the webhook-id that each event first had at this Destination, so that the service can drop those that it has. A renamed Destination has other ids
    #[arg(long, conflicts_with = "run")]
    pub(super) same_id: bool,
    /// Name from which the new webhook-ids are derived. Reuse it to repeat an interrupted resend [default: random]
    #[arg(long, value_name = "NAME", value_parser = parse_run_name, hide_short_help = true)]
    pub(super) run: Option<String>,
    /// Send shared events to this subscriber alone, and only those that it hasn't got: dropped and skipped ones too
    #[arg(long, value_name = "NAMESPACE/NAME", value_parser = parse_subscriber)]
    pub(super) subscriber: Option<String>,
    #[command(flatten)]
    pub(super) common: Args,
}

impl ResendArgs {
    pub(super) fn outcomes(&self) -> Vec<Outcome> {
        let flags = [
            (self.skipped, Outcome::Skipped),
            (self.unknown, Outcome::Unknown),
            (self.failed, Outcome::Failed),
        ];
        flags
            .into_iter()
            .filter_map(|(is_set, outcome)| is_set.then_some(outcome))
            .collect()
    }
}

fn parse_subscriber(text: &str) -> Result<String, &'static str> {
    let (namespace, name) = text.split_once('/').unwrap_or_default();
    let is_valid = is_subdomain(namespace) && is_subdomain(name);
    is_valid.then(|| text.to_owned()).ok_or("write the namespace and the name of the team's Ingestor, as in the Destination's status.subscribers")
}
