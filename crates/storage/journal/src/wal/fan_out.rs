//! Stores the events of subscribers, and the file with the cursors of the fan-out.

use std::{io, sync::Arc, time::Duration};

use futures::{FutureExt as _, future::BoxFuture};

use super::{
    commit_result::CommitResult,
    engine::{Engine, lock},
    index::{Index, Ingestor},
    notes_file::{read_file, replace_file},
    read::run_blocking,
    stage::{EncodedGroup, StageResult},
};
use crate::{
    AppendError, CompressedBody,
    fan_out::{Cursors, FanOutLog, StoredGroups, VolumeReservation},
};
use base::{Event, Group, IngestorUid, Millis, Position, QueueId, RecordId, locks::FairGuard};

const CURSORS_FILE: &str = "fan-out.json";

#[derive(Debug)]
pub(super) struct WalFanOut(pub(super) Arc<Engine>);

/// The first groups of a list, which one commit writes or the journal has already.
#[derive(Default)]
struct StagedRun {
    records: Vec<Option<RecordId>>,
    commit: Option<Arc<CommitResult>>,
    /// What has stopped the next group.
    obstacle: Option<Result<StageResult, AppendError>>,
}

impl WalFanOut {
    /// Holds the lock throughout, so that no group is in a later commit than one that may still fail.
    fn stage(&self, groups: &[EncodedGroup], mut large_turn: Option<&FairGuard>) -> StagedRun {
        let (state, mut run) = (&mut *self.0.state(), StagedRun::default());
        for group in groups {
            match self.0.admit_locked(state, group, large_turn.take()) {
                Ok(StageResult::Staged(commit, id)) => {
                    run.records.push(Some(id));
                    run.commit = Some(commit);
                }
                Ok(StageResult::KnownKey { .. }) => run.records.push(None),
                obstacle @ (Ok(StageResult::RetryAfter(_) | StageResult::NeedsTurn) | Err(_)) => {
                    run.obstacle = Some(obstacle);
                    break;
                }
            }
        }
        run
    }

    async fn append_in_order(
        &self,
        groups: &[Group],
        compressed: &[CompressedBody],
        records: &mut Vec<Option<RecordId>>,
    ) -> Result<(), AppendError> {
        let (mut encoded, mut unencodable) = (Vec::new(), Ok(()));
        for group in groups {
            match self.0.encode(group, compressed) {
                Ok(group) => encoded.push(group),
                Err(error) => {
                    unencodable = Err(error);
                    break;
                }
            }
        }
        let mut large_turn = None;
        while let Some(rest @ [next, ..]) = encoded.get(records.len()..) {
            let run = self.stage(rest, large_turn.as_ref());
            if let Some(commit) = run.commit {
                commit.wait().await?;
            }
            records.extend(run.records);
            large_turn = None;
            match run.obstacle.transpose()? {
                Some(StageResult::RetryAfter(commit)) => drop(commit.wait().await),
                Some(StageResult::NeedsTurn) => {
                    large_turn = Some(self.0.wait_for_large_turn(&next.event.ingestor).await);
                }
                Some(StageResult::Staged(..) | StageResult::KnownKey { .. }) | None => {}
            }
        }
        unencodable
    }
}

fn queues_for<'a>(
    index: &'a Index,
    namespace: &str,
    destination: &'a str,
) -> impl Iterator<Item = &'a Ingestor> + use<'a> {
    let members = index.tenants.members_of(namespace).iter();
    let members = members.filter_map(|id| index.ingestor(*id));
    members.filter(move |it| {
        let name = it.uid.0.split_once('/').map(|(_ingestor, name)| name);
        name == Some(destination)
    })
}

fn closing() -> io::Error {
    io::Error::other("the journal is closing")
}

impl FanOutLog for WalFanOut {
    fn append_groups<'a>(
        &'a self,
        groups: &'a [Group],
        compressed: &'a [CompressedBody],
    ) -> BoxFuture<'a, StoredGroups> {
        Box::pin(async move {
            let mut records = Vec::new();
            let appending = self.append_in_order(groups, compressed, &mut records);
            let refusal = appending.await.err();
            StoredGroups { records, refusal }
        })
    }

    fn amend(&self, position: Position, event: Event) -> BoxFuture<'_, Result<(), AppendError>> {
        Box::pin(async move { self.0.amend(position, &event).await })
    }

    fn is_subscriber(&self, ingestor: &IngestorUid) -> bool {
        let index = &self.0.state().index;
        index
            .ingestor_id(ingestor)
            .is_some_and(|id| index.is_of_subscriber(id))
    }

    fn has_room(&self, ingestor: &IngestorUid, bytes: u64) -> bool {
        let state = self.0.state();
        let id = state.index.ingestor_id(ingestor);
        id.is_none_or(|id| self.0.check_room(&state, id, bytes).is_ok())
    }

    fn reserve_volume(&self) -> VolumeReservation {
        VolumeReservation {
            _counted: self.0.sharing.reserve_volume(),
        }
    }

    fn excess_bytes(&self, queue: &QueueId) -> u64 {
        let state = self.0.state();
        let id = state.index.ingestor_id(queue);
        let used = id.map_or(0, |id| state.share_bytes(id));
        used.saturating_sub(self.0.options.share_bytes - self.headroom_bytes())
    }

    fn headroom_bytes(&self) -> u64 {
        self.0.options.share_bytes / 4
    }

    fn handled_letter_age(&self) -> Duration {
        self.0.options.handled_letter_age
    }

    fn queues_for(&self, namespace: &str, destination: &str) -> Vec<(QueueId, u64)> {
        let index = &self.0.state().index;
        let queues = queues_for(index, namespace, destination);
        queues
            .map(|it| (it.uid.clone(), it.tally.filtered))
            .collect()
    }

    fn first_new_after(
        &self,
        namespace: &str,
        destination: &str,
        cursors: &Cursors,
    ) -> Option<Millis> {
        let first_new = |known: &Ingestor| {
            let mut events = known
                .queue
                .iter_after(cursors.get(&known.uid).map(|it| it.0));
            let first = events.find(|it| !known.queue.replays.contains(&it.position))?;
            Some(first.accepted_at)
        };
        let index = &self.0.state().index;
        queues_for(index, namespace, destination)
            .filter_map(first_new)
            .min()
    }

    fn next_position(&self) -> Position {
        Position(self.0.state().next_position)
    }

    fn load_cursors(&self) -> BoxFuture<'_, io::Result<Option<Vec<u8>>>> {
        let engine = Arc::clone(&self.0);
        let reading = run_blocking(move || read_file(&*engine.disk, CURSORS_FILE));
        reading.map(|read| read.ok_or_else(closing)?).boxed()
    }

    fn save_cursors(&self, json: Vec<u8>) -> BoxFuture<'_, io::Result<()>> {
        let engine = Arc::clone(&self.0);
        let writing = run_blocking(move || {
            let _alone = lock(&engine.notes_file);
            // A closed journal has released its directory.
            if engine.state().is_closing {
                return Err(closing());
            }
            replace_file(&*engine.disk, CURSORS_FILE, &json)
        });
        writing.map(|written| written.ok_or_else(closing)?).boxed()
    }
}
