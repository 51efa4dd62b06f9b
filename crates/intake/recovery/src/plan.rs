//! Decides to which queue of this gateway each queue of a source moves, if to any. It does no I/O.
//!
//! Another cluster has other UIDs, so names are all that can match. These rules keep one team's events from another.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use crate::shared::Team;
use admin::recovery::{Request, Selector, Source};
use api::decision::Identity;
use base::QueueId;
use decide::forward::{StoredPolicy, owed::NamespaceHash};

/// A forward queue, as the specs in its journal describe it.
#[derive(Clone, Debug)]
pub(crate) struct Queue {
    pub(crate) id: QueueId,
    pub(crate) ingestor: Identity,
    pub(crate) destination: String,
    /// That of the spec in force. Of a deleted Ingestor, those of all specs that may have been its last.
    pub(crate) policies: Vec<StoredPolicy>,
}

impl Queue {
    fn allows(&self, region: &str) -> bool {
        !self.policies.is_empty() && self.policies.iter().all(|it| it.allows(region))
    }

    pub(crate) fn is_ordered(&self) -> bool {
        self.policies.iter().any(|it| it.ordered)
    }

    /// Returns whether two journals of one cluster mean the same queue.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        self.id == other.id && self.ingestor.namespace_uid == other.ingestor.namespace_uid
    }

    fn names(&self) -> (&str, &str, &str) {
        let Identity {
            namespace, name, ..
        } = &self.ingestor;
        (namespace, name, &self.destination)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub(crate) enum Stay {
    #[error("its namespace was deleted and created again")]
    EarlierNamespace,
    #[error("the journals disagree about which namespace has this name")]
    SeveralNamespaces,
    #[error(
        "its namespace has no Ingestor left there; --only moves it, if the name still means the same team"
    )]
    NotNamed,
    #[error("no Ingestor of that name here names this Destination")]
    NoTarget,
    #[error("its Ingestor was deleted, or no longer names this Destination")]
    Deleted,
    #[error("its placement doesn't allow {0}")]
    PlacementThere(String),
    #[error("its placement in this cluster doesn't allow {0}")]
    PlacementHere(String),
    #[error("this subscriber isn't Ready here")]
    NotSubscribed,
    #[error("this subscriber's own, older events must move first")]
    OwnEventsFirst,
}

impl Stay {
    pub(crate) const fn is_by_placement(&self) -> bool {
        matches!(self, Self::PlacementThere(_) | Self::PlacementHere(_))
    }
}

pub(crate) struct Planner<'a> {
    request: &'a Request,
    region: &'a str,
    targets: BTreeMap<(&'a str, &'a str, &'a str), &'a Queue>,
    /// The UIDs under each namespace's name: in the source's specs in force, and in those of all its queues.
    in_force: BTreeMap<&'a str, BTreeSet<&'a str>>,
    with_queues: BTreeMap<&'a str, BTreeSet<&'a str>>,
    /// The UIDs of the namespaces whose successor a gateway of the source has seen.
    replaced: BTreeSet<&'a str>,
}

fn uids_by_namespace<'a>(
    ingestors: impl IntoIterator<Item = &'a Identity>,
) -> BTreeMap<&'a str, BTreeSet<&'a str>> {
    let mut uids = BTreeMap::<_, BTreeSet<_>>::new();
    for ingestor in ingestors {
        let of_name = uids.entry(ingestor.namespace.as_str()).or_default();
        of_name.insert(ingestor.namespace_uid.as_str());
    }
    uids
}

pub(crate) fn selects(selector: &Selector, ingestor: &Identity) -> bool {
    selector.namespace == ingestor.namespace
        && (selector.ingestor.as_ref()).is_none_or(|name| *name == ingestor.name)
}

pub(crate) fn is_selected(request: &Request, ingestor: &Identity) -> bool {
    request.only.is_empty() || request.only.iter().any(|it| selects(it, ingestor))
}

/// Returns why a queue that the plan has chosen may get no more events. `target` is `None` if no Ingestor names it.
pub(crate) fn changed_target(
    request: &Request,
    region: &str,
    target: Option<&Queue>,
) -> Option<Stay> {
    let Some(target) = target else {
        return Some(Stay::Deleted);
    };
    let needs_placement =
        matches!(request.source, Source::External(_)) && !request.ignore_placement;
    (needs_placement && !target.allows(region)).then(|| Stay::PlacementHere(region.to_owned()))
}

impl<'a> Planner<'a> {
    /// `in_force` has the source's Ingestors that weren't deleted, and `with_queues` those of all its queues.
    pub(crate) fn new(
        request: &'a Request,
        region: &'a str,
        targets: &'a [Queue],
        in_force: impl IntoIterator<Item = &'a Identity>,
        with_queues: impl IntoIterator<Item = &'a Identity>,
    ) -> Self {
        Self {
            request,
            region,
            targets: targets.iter().map(|it| (it.names(), it)).collect(),
            in_force: uids_by_namespace(in_force),
            with_queues: uids_by_namespace(with_queues),
            replaced: BTreeSet::new(),
        }
    }

    /// Keeps all queues of this Ingestor's namespace from moving, in every journal.
    pub(crate) fn note_replaced_namespace(&mut self, ingestor: &'a Identity) {
        self.replaced.insert(&ingestor.namespace_uid);
    }

    /// Returns the queue to which a selected one moves.
    pub(crate) fn target_of(&self, queue: &Queue) -> Result<QueueId, Stay> {
        let target = self.targets.get(&queue.names());
        if matches!(self.request.source, Source::Cache(_)) {
            let same = target.filter(|it| it.is_same(queue));
            return same.map(|it| it.id.clone()).ok_or(Stay::Deleted);
        }
        self.check_namespace(&queue.ingestor.namespace, &queue.ingestor.namespace_uid)?;
        let target = target.ok_or(Stay::NoTarget)?;
        if !self.request.ignore_placement {
            if !queue.allows(self.region) {
                return Err(Stay::PlacementThere(self.region.to_owned()));
            }
            if !target.allows(self.region) {
                return Err(Stay::PlacementHere(self.region.to_owned()));
            }
        }
        Ok(target.id.clone())
    }

    /// Counts a Namespace of the source's roster as in force.
    pub(crate) fn note_subscriber(&mut self, namespace: &'a str, uid: &'a str) {
        self.in_force.entry(namespace).or_default().insert(uid);
    }

    /// Checks that a name on a shared event means the team that has it now.
    pub(crate) fn check_subscriber(&self, team: &Team) -> Result<(), Stay> {
        let name = &*team.name.namespace;
        let mut known = [&self.in_force, &self.with_queues]
            .into_iter()
            .filter_map(|it| it.get(name))
            .flatten();
        let uid = known.find(|uid| {
            team.namespace
                .is_none_or(|hash| hash == NamespaceHash::of(uid))
        });
        if team.is_gone || uid.is_none() && self.with_queues.contains_key(name) {
            return Err(Stay::EarlierNamespace);
        }
        self.check_namespace(name, uid.copied().unwrap_or_default())
    }

    fn check_namespace(&self, name: &str, uid: &str) -> Result<(), Stay> {
        if self.replaced.contains(uid) {
            return Err(Stay::EarlierNamespace);
        }
        match self.in_force.get(name) {
            Some(uids) if !uids.contains(uid) => Err(Stay::EarlierNamespace),
            Some(uids) if uids.len() > 1 => Err(Stay::SeveralNamespaces),
            None if self.with_queues.get(name).is_some_and(|it| it.len() > 1) => {
                Err(Stay::SeveralNamespaces)
            }
            None if self.request.only.iter().all(|it| it.namespace != name) => Err(Stay::NotNamed),
            Some(_) | None => Ok(()),
        }
    }
}
