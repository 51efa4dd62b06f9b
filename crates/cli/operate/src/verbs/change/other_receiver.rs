//! Checks the Destination of `resend --to`, so that a mistake is named before any event is searched.

use super::{Request, Verb};
use crate::verbs::{find::Finder, ingestors::IngestorInfo, name_of};
use admin::history::{Delivery, KeptRequest, OBSERVATIONS};
use command::Failure;
use decide::forward::owed::RECEIVER_NAME;

impl Request {
    /// Lets a resend give its copies to `to`, instead of the filter's Destination.
    pub fn send_to(&mut self, to: &str) -> Result<(), Failure> {
        let fault = match self.filter.destination.as_deref().map(name_of) {
            _ if self.verb != Verb::Resend => "is only for a resend",
            _ if to.contains("://") => {
                "is a URL: name a Destination, or pipe `zen-fabric get events --payloads` into `zen-fabric send --data - --url URL`"
            }
            None => "needs --destination, the Destination whose events it gets",
            Some(from) if from == to => {
                "is the same as --destination: name another Destination, or leave --to out"
            }
            Some(_) if to == OBSERVATIONS => {
                "is no Destination: use --destination observations, without --to"
            }
            Some(_) if to.contains('/') => {
                "has a slash: give only the name of an entry of the same Ingestor"
            }
            Some(_) => {
                self.to = Some(to.to_owned());
                return Ok(());
            }
        };
        Err(Failure::usage(format!("--to {to} {fault}")))
    }

    /// Returns the Destination of `resend --to`.
    pub(super) fn other_receiver(&self) -> Option<&str> {
        self.to.as_deref().filter(|_| self.verb == Verb::Resend)
    }
}

impl IngestorInfo {
    fn has_subscribers_at(&self, destination: &str) -> bool {
        self.hosts
            .get(destination)
            .is_some_and(|it| it == RECEIVER_NAME)
    }
}

impl Finder {
    /// Fails unless one of the chosen Ingestors can resend to `to`.
    pub(super) fn require_other_receiver(&mut self, to: &str) -> Result<(), Failure> {
        let has_entry = |it: &IngestorInfo, name: &str| it.destinations.iter().any(|it| it == name);
        let from = self.destination.clone().unwrap_or_default();
        let mut chosen: Vec<_> = self.webhook_ingestors(&self.ingestor).collect();
        // A history also has the deliveries to a Destination whose entry is removed.
        if chosen.iter().any(|it| has_entry(it, &from)) {
            chosen.retain(|it| has_entry(it, &from));
        }
        if chosen.is_empty() {
            return self.explain_empty_result();
        }
        let names: Vec<_> = chosen.iter().map(|it| it.qualified_name()).collect();
        let names = names.join(", ");
        chosen.retain(|it| has_entry(it, to));
        let fault = if chosen.is_empty() {
            format!(
                "{to} is no entry of {names}: add `{{ name: {to}, when: \"false\" }}` to spec.output.destinations, so that it gets only what you resend"
            )
        } else if chosen.iter().any(|it| it.has_subscribers_at(to)) {
            format!(
                "{to} has subscribers, who would all get the events: name a Destination without"
            )
        } else if !chosen.iter().any(|it| it.has_history) {
            format!(
                "no Ingestor that forwards to {from} and {to} has spec.output.keepFor: set it to keep events from now on"
            )
        } else {
            return Ok(());
        };
        Err(format!("nothing was resent, since {fault}").into())
    }

    /// Returns the entries of an event's Ingestor that get only what `resend --to` sends them.
    pub fn switched_off_entries(&self, event: &KeptRequest) -> impl Iterator<Item = &String> {
        let own = self.webhook_ingestors(&event.ingestor).next();
        own.into_iter().flat_map(|ingestor| {
            let names = ingestor.switched_off.iter();
            names.filter(|name| ingestor.has_history && !ingestor.has_subscribers_at(name))
        })
    }

    /// Returns whether a delivery is to one of those entries.
    #[must_use]
    pub fn is_switched_off(&self, event: &KeptRequest, delivery: &Delivery) -> bool {
        self.switched_off_entries(event)
            .any(|it| *it == delivery.destination)
    }
}
