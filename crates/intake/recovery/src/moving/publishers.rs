//! Adds to a plan which teams get the events of each publisher.

use std::collections::{BTreeMap, BTreeSet};

use super::{Found, Plan, Route};
use crate::{
    GatewayJournal,
    plan::{self, Planner, Stay},
    shared::{SharedQueues, Targets, Team},
};
use admin::recovery::{QueueProgress, Source};
use base::{LogId, Position};
use fan_out::{Name, RECEIVER_NAME, Roster};
use journal::{
    SubscriptionError,
    port::{Endpoints as _, Letters as _, Log as _},
};

/// By Destination and journal.
type Rosters = BTreeMap<Name, BTreeMap<LogId, Roster>>;

impl Plan<'_> {
    pub(super) async fn rosters(&self) -> Rosters {
        let mut all = Rosters::new();
        for journal in &self.journals {
            let log = journal.queues.fan_out();
            let id = journal.wal.log();
            for (destination, roster) in Roster::load_all(&*log, id).await {
                all.entry(destination).or_default().insert(id, roster);
            }
        }
        all
    }

    pub(super) async fn survey_publishers(
        &mut self,
        found: &[Found],
        rosters: &Rosters,
        own: &GatewayJournal,
        planner: &Planner<'_>,
    ) -> Result<(), String> {
        let request = self.request;
        // The events of an earlier namespace never move, and are not those of today's team.
        let stays = |(journal, queue, _): &&Found| {
            let stays = match planner.target_of(queue) {
                Ok(_) => !plan::is_selected(request, &queue.ingestor),
                Err(why) => why != Stay::EarlierNamespace,
            };
            stays && journal.wal.tally(&queue.id).backlog > 0
        };
        let owner =
            |(_, queue, _): &Found| Name::new(&queue.ingestor.namespace, &queue.ingestor.name);
        let with_older_events: BTreeSet<_> = found.iter().filter(stays).map(owner).collect();
        for route in self.routes.iter_mut().filter(|it| !it.is_subscribers()) {
            let Ok(target) = &route.target else { continue };
            let destination = route.destination_name();
            let rosters = rosters.get(&destination);
            if !own
                .receiver_of(target)
                .map_or_else(|| rosters.is_some(), |host| host == RECEIVER_NAME)
            {
                continue;
            }
            let present = own.fan_out.present_teams(&destination);
            let target_of = |team: &Team| {
                // Within one cluster, each handover checks the Namespace's UID.
                if matches!(request.source, Source::Cache(_)) {
                    return Ok(team.namespace);
                }
                planner.check_subscriber(team)?;
                let namespace = present.get(&team.name).ok_or(Stay::NotSubscribed)?;
                if with_older_events.contains(&team.name) {
                    return Err(Stay::OwnEventsFirst);
                }
                Ok(Some(*namespace))
            };
            let shared = SharedQueues {
                rosters: rosters.cloned().unwrap_or_default(),
                ..SharedQueues::default()
            };
            let surveyed = route.survey(shared, request.dead_letters, &target_of).await;
            surveyed
                .map_err(|error| format!("the events for {destination} can't be read: {error}"))?;
        }
        Ok(())
    }

    /// Keeps the names of the teams whose own queues the plan has given up on its way.
    pub(super) fn hold_back_unmoved_teams(&mut self) {
        let failed = self.routes.iter().filter(|it| it.has_failed);
        let failed: BTreeSet<_> = failed.map(|it| Name::parse(&it.ingestor)).collect();
        let shared = self.routes.iter_mut().filter_map(|it| it.shared.as_mut());
        for (team, account) in shared.flat_map(|it| &mut it.teams) {
            if failed.contains(&team.name) && account.target.is_ok() {
                account.target = Err(Stay::OwnEventsFirst);
            }
        }
    }
}

impl Route {
    fn destination_name(&self) -> Name {
        Name::new(&Name::parse(&self.ingestor).namespace, &self.destination)
    }

    async fn survey(
        &mut self,
        mut shared: SharedQueues,
        with_letters: bool,
        target_of: &impl Targets,
    ) -> Result<(), SubscriptionError> {
        for source in &self.sources {
            shared.survey(source, target_of).await?;
        }
        for (journal, id) in self.dead_letters.iter().filter(|_| with_letters) {
            if let Some(letter) = journal.wal.letter(*id).await {
                // Its retry is queued behind all cursors.
                shared.count(id.record.log, &letter.event, Position(u64::MAX), target_of);
            }
        }
        self.shared = Some(shared);
        Ok(())
    }

    /// Returns a row for each team whose names stay.
    pub(super) fn staying_teams(&self) -> impl Iterator<Item = QueueProgress> {
        let teams = self.shared.iter().flat_map(|it| &it.teams);
        teams
            .filter(|(_, account)| account.events > 0)
            .filter_map(|(team, account)| {
                Some(QueueProgress {
                    ingestor: team.name.to_string(),
                    destination: format!("subscription:{}", self.destination_name()),
                    waiting: account.events,
                    stay: Some(account.target.as_ref().err()?.to_string()),
                    stays_by_placement: account.target.as_ref().is_err_and(Stay::is_by_placement),
                    ..QueueProgress::default()
                })
            })
    }
}
