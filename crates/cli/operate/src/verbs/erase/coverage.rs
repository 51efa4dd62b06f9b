//! Finds the places that may have the events, and that an erasure can't search (ADR 0061).

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use futures::future::join_all;

use super::team::patiently;
use crate::{
    journals::LOCAL_SUFFIX,
    process::Client,
    verbs::{find::Finder, ingestors::IngestorInfo},
};
use admin::erasure::{CoverageAnswer, CoverageRequest};
use command::{Failure, Streams};

/// A reason for which an erasure isn't complete. It is part of the record, so it quotes no event and no filter.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Gap {
    /// A gateway, a journal or a namespace, whose error has been printed.
    Unanswered(String),
    AbsentVolume {
        gateway: String,
    },
    Elsewhere {
        journal: String,
    },
    Versions,
    Owed {
        namespace: String,
    },
    OwnerlessHistory,
    NoIngestor {
        namespaces: String,
    },
    FilterFailed,
}

impl Gap {
    /// Returns the value of `--cleared` that closes it.
    pub(super) fn place(&self) -> Option<&str> {
        if let Self::AbsentVolume { gateway } = self {
            return Some(gateway);
        }
        (*self == Self::Versions).then_some("versions")
    }
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unanswered(place) => write!(f, "{place} is left out"),
            Self::AbsentVolume { gateway } => write!(f, "the volume of the absent gateway {gateway} may have payloads. Scale up until that gateway runs, and erase again. Or delete its PersistentVolumeClaim, and add --cleared {gateway}. If gateways have no claims, add that flag once the Pod is gone, and the disk of a dead node is wiped"),
            Self::Elsewhere { journal } => write!(f, "the journal {journal} wasn't searched, since another gateway serves it: add that one's --data-dir, or leave the flag out"),
            Self::Versions => f.write_str("the bucket is versioned, so its old versions keep the payloads. Turn versioning off and delete them, or delete them after each erasure and add --cleared versions"),
            Self::Owed { namespace } => write!(f, "a shared webhook's publisher still has earlier events for {namespace}, which weren't searched. Let the subscriber catch up, have the owner retry or discard the dead letters, and erase again. An administrator's `erase -A` searches them where they are"),
            Self::OwnerlessHistory => f.write_str("a removed history of a deleted or unknown namespace wasn't searched. An administrator deletes all removed histories with `zen-fabric history erase --all-gateways`"),
            Self::NoIngestor { namespaces } => write!(f, "there was nothing to search, since no webhook or subscriber in {namespaces} fits the flags: check -n, the names and the cluster"),
            Self::FilterFailed => f.write_str("--where has failed on every event that it was to judge: check its fields, and guard optional ones with has()"),
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Coverage {
    pub(super) user: String,
    pub(super) gaps: BTreeSet<Gap>,
    /// The deleted namespaces that have left events or histories: their names by their UIDs.
    pub(super) deleted_namespaces: BTreeMap<String, String>,
}

impl Coverage {
    /// Asks every journal of a namespace, and adds its removed histories to what `finder` searches. It must come before
    /// the search, which then finds each earlier event that no publisher owes.
    pub(super) async fn ask(
        &mut self,
        finder: &mut Finder,
        request: &CoverageRequest,
        streams: &mut Streams<'_>,
    ) -> Result<(), Failure> {
        let clients = &finder.journals.clients;
        let results = join_all(clients.iter().map(|it| patiently(|| it.coverage(request)))).await;
        let mut histories = BTreeSet::new();
        let mut volumes = BTreeSet::new();
        for (journal, result) in clients.iter().enumerate().zip(results) {
            if let Some(answer) = finder.report.answer(journal, result)? {
                self.note_gaps(&answer, &finder.namespace.name);
                self.user = answer.user;
                self.deleted_namespaces.extend(answer.deleted_namespaces);
                histories.extend(answer.histories);
                volumes.extend(answer.absent_volume);
            }
        }
        finder.report.notes.print(streams)?;
        // Without a store, only statuses remember the gateways that were removed.
        if clients
            .iter()
            .all(|it| it.is_in_cluster() && !it.has_store())
        {
            volumes.extend(finder.ingestors.iter().flat_map(|it| it.journals.clone()));
        }
        for name in clients
            .iter()
            .filter(|it| !it.is_stored())
            .filter_map(Client::name)
        {
            volumes.remove(name.strip_suffix(LOCAL_SUFFIX).unwrap_or(name));
        }
        self.gaps.extend(
            volumes
                .into_iter()
                .map(|gateway| Gap::AbsentVolume { gateway }),
        );
        for ingestor in finder.webhook_ingestors("") {
            histories.remove(&ingestor.name);
        }
        finder
            .ingestors
            .extend(histories.into_iter().map(|name| IngestorInfo {
                namespace: finder.namespace.name.clone(),
                name,
                takes_requests: true,
                // It may be one, and come back during the erasure.
                is_subscriber: true,
                ..IngestorInfo::default()
            }));
        Ok(())
    }

    fn note_gaps(&mut self, answer: &CoverageAnswer, namespace: &str) {
        let namespace = namespace.to_owned();
        let gaps = [
            (answer.is_bucket_versioned, Gap::Versions),
            (answer.is_owed_events, Gap::Owed { namespace }),
            (answer.has_unknown_history, Gap::OwnerlessHistory),
        ];
        self.gaps.extend(
            gaps.into_iter()
                .filter_map(|(applies, gap)| applies.then_some(gap)),
        );
    }
}
