//! Keeps who subscribes to which Destination, and who feeds it. Does no I/O.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
    time::Instant,
};

use k8s_openapi::jiff::Timestamp;

use super::{Catalog, Name};
use api::{Ingestor, destination::SUBSCRIBERS_PER_NAMESPACE};
use base::IngestorUid;
use decide::forward::StoredPolicy;
use endpoint::routes::Spec;
use fan_out::{Listing, Subscriber, SubscriberState, Subscriptions};

/// All subscribers of a gateway at one moment.
#[derive(Debug, Default)]
pub(crate) struct SubscriberTable {
    pub(crate) listing: Arc<Listing>,
    pub(crate) settings: HashMap<IngestorUid, Arc<SubscriberSettings>>,
}

/// What the fan-out needs of one subscriber.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct SubscriberSettings {
    /// `namespace/name`.
    pub(crate) title: Arc<str>,
    /// The spec that the local journal has for its new events.
    pub(crate) spec: Option<Spec>,
    pub(crate) event_type_from: Vec<String>,
    /// False if it is disabled, or has no usable spec and gets none.
    pub(crate) is_active: bool,
}

#[derive(Debug)]
struct Row {
    uid: IngestorUid,
    destination: Name,
    created_at: Option<Timestamp>,
    /// Set by the first table that has it.
    seen_at: Option<Instant>,
    settings: Option<Arc<SubscriberSettings>>,
}

/// An Ingestor with entries in `output.destinations`.
#[derive(Debug, PartialEq, Eq)]
struct Feeder {
    uid: IngestorUid,
    destinations: Vec<String>,
    regions: Vec<String>,
}

#[derive(Debug, Default)]
pub(super) struct SubscriptionIndex {
    rows: BTreeMap<Name, Row>,
    by_destination: BTreeMap<Name, BTreeSet<Name>>,
    feeders: BTreeMap<Name, Feeder>,
    is_table_current: bool,
}

impl SubscriptionIndex {
    /// Takes an Ingestor's newest version, or its deletion. Returns the subscribers whose publishers have changed.
    pub(super) fn put(
        &mut self,
        name: &Name,
        found: Option<(&IngestorUid, &Ingestor)>,
    ) -> Vec<Name> {
        self.put_row(name, found);
        let feeder = found.map(|(uid, ingestor)| Feeder {
            uid: uid.clone(),
            destinations: ingestor
                .spec
                .output
                .destinations
                .iter()
                .map(|it| it.name.clone())
                .collect(),
            regions: StoredPolicy::regions_of(ingestor.spec.placement.as_ref()),
        });
        let feeder = feeder.filter(|it| !it.destinations.is_empty());
        if self.feeders.get(name) == feeder.as_ref() {
            return Vec::new();
        }
        let earlier = self.feeders.remove(name);
        let destinations = earlier
            .iter()
            .chain(&feeder)
            .flat_map(|it| &it.destinations);
        let subscribers =
            destinations.filter_map(|it| self.by_destination.get(&(name.0.clone(), it.clone())));
        let subscribers: Vec<_> = subscribers.flatten().cloned().collect();
        self.feeders.extend(feeder.map(|it| (name.clone(), it)));
        self.is_table_current &= subscribers.is_empty();
        subscribers
    }

    fn put_row(&mut self, name: &Name, found: Option<(&IngestorUid, &Ingestor)>) {
        let row = found.and_then(|(uid, ingestor)| {
            let source = ingestor.spec.source.subscription.as_ref()?;
            Some(Row {
                uid: uid.clone(),
                destination: (source.namespace.clone(), source.destination.clone()),
                created_at: ingestor.metadata.creation_timestamp.as_ref().map(|it| it.0),
                seen_at: None,
                settings: None,
            })
        });
        let identity = |row: &Row| (row.uid.clone(), row.destination.clone());
        if self.rows.get(name).map(identity) == row.as_ref().map(identity) {
            return;
        }
        self.is_table_current = false;
        if let Some(earlier) = self.rows.remove(name)
            && let Some(names) = self.by_destination.get_mut(&earlier.destination)
        {
            names.remove(name);
            if names.is_empty() {
                self.by_destination.remove(&earlier.destination);
            }
        }
        if let Some(row) = row {
            self.by_destination
                .entry(row.destination.clone())
                .or_default()
                .insert(name.clone());
            self.rows.insert(name.clone(), row);
        }
    }

    pub(super) fn set_settings(&mut self, name: &Name, settings: Option<SubscriberSettings>) {
        if let Some(row) = self
            .rows
            .get_mut(name)
            .filter(|it| it.settings.as_deref() != settings.as_ref())
        {
            (row.settings, self.is_table_current) = (settings.map(Arc::new), false);
        }
    }

    fn feeders_of<'a>(
        &'a self,
        (namespace, destination): &'a Name,
    ) -> impl Iterator<Item = &'a Feeder> {
        let from = self.feeders.range((namespace.clone(), String::new())..);
        let in_namespace = from.take_while(move |((own, _), _)| own == namespace);
        in_namespace
            .map(|(_, it)| it)
            .filter(|it| it.destinations.contains(destination))
    }

    /// Returns the regions that all publishers of a subscriber allow. `None`: it is none, or has none.
    pub(super) fn regions_of(&self, subscriber: &Name) -> Option<Vec<String>> {
        let feeders = self.feeders_of(&self.rows.get(subscriber)?.destination);
        feeders
            .map(|it| it.regions.clone())
            .reduce(StoredPolicy::common_regions)
    }

    fn subscriptions_to(
        &self,
        destination: &Name,
        names: &BTreeSet<Name>,
        now: Instant,
    ) -> Subscriptions {
        let rows = names
            .iter()
            .filter_map(|name| Some((name, self.rows.get(name)?)));
        let mut rows: Vec<_> = rows.collect();
        rows.sort_by_key(|((namespace, name), row)| (namespace, row.created_at, name));
        let ranked = rows
            .chunk_by(|(one, _), (other, _)| one.0 == other.0)
            .flat_map(|it| it.iter().enumerate());
        let subscribers = ranked.map(|(rank, ((namespace, name), row))| {
            let state = match &row.settings {
                _ if rank >= SUBSCRIBERS_PER_NAMESPACE => SubscriberState::Surplus,
                Some(settings) if !settings.is_active => SubscriberState::Paused,
                Some(_) | None => SubscriberState::Active,
            };
            let (uid, seen_at) = (row.uid.clone(), row.seen_at.unwrap_or(now));
            (
                fan_out::Name::new(namespace, name),
                Subscriber {
                    uid,
                    seen_at,
                    state,
                },
            )
        });
        Subscriptions {
            publishers: self
                .feeders_of(destination)
                .map(|it| it.uid.forward_queue(&destination.1))
                .collect(),
            subscribers: subscribers.collect(),
        }
    }
}

impl Catalog {
    /// Returns the subscribers as of the last [`Catalog::reconcile`]. `None`: they are unchanged, or not all read yet.
    pub(crate) fn take_subscriber_table(&mut self, now: Instant) -> Option<SubscriberTable> {
        if !self.listed() || std::mem::replace(&mut self.subscriptions.is_table_current, true) {
            return None;
        }
        for row in self.subscriptions.rows.values_mut() {
            row.seen_at.get_or_insert(now);
        }
        let index = &self.subscriptions;
        let listing = index.by_destination.iter().map(|(destination, names)| {
            let subscriptions = index.subscriptions_to(destination, names, now);
            (
                fan_out::Name::new(&destination.0, &destination.1),
                subscriptions,
            )
        });
        let settings = index
            .rows
            .values()
            .filter_map(|it| Some((it.uid.clone(), it.settings.clone()?)));
        Some(SubscriberTable {
            listing: Arc::new(listing.collect()),
            settings: settings.collect(),
        })
    }
}
