//! Says which of the subscribers among the files would get a shared event.

use std::collections::BTreeMap;

use kube::ResourceExt as _;

use crate::{
    objects::kind,
    validate::{Document, server::DEFAULT_NAMESPACE},
};
use api::{Destination, Ingestor};
use base::{Event, LogId, Position, RecordId};
use command::cluster::text_at;
use decide::forward::{SharedEvent, SharingCondition, TeamVariable};

/// A Destination with `subscribers`.
pub(super) struct SharedDestination {
    name: String,
    namespace: Option<String>,
    when: Option<SharingCondition>,
    teams: Vec<Team>,
}

struct Team {
    /// `namespace/name` of its Ingestor.
    name: String,
    variable: TeamVariable,
    is_admitted: bool,
    /// False if its Namespace isn't among the files, so that its labels are unknown.
    has_labels: bool,
}

fn of_kind<'a>(
    documents: &'a [Document],
    wanted: &str,
) -> impl Iterator<Item = &'a serde_json::Value> {
    documents
        .iter()
        .map(|it| &it.object)
        .filter(move |it| kind(it) == wanted)
}

impl SharedDestination {
    pub(super) fn all_in(documents: &[Document]) -> Vec<Self> {
        let parsed = of_kind(documents, "Destination")
            .filter_map(|it| serde_json::from_value(it.clone()).ok());
        parsed.filter_map(|it| Self::new(&it, documents)).collect()
    }

    fn new(destination: &Destination, documents: &[Document]) -> Option<Self> {
        let rules = destination.spec.subscribers.as_ref()?;
        let name = destination.name_any();
        let namespace = destination.namespace();
        let subscribes = |ingestor: &&serde_json::Value| {
            let wanted = text_at(ingestor, "/spec/source/subscription/namespace");
            text_at(ingestor, "/spec/source/subscription/destination") == name
                && namespace.as_ref().is_none_or(|it| it == wanted)
        };
        let team = |ingestor| {
            let written = Some(text_at(ingestor, "/metadata/namespace"));
            let own = written
                .filter(|it| !it.is_empty())
                .unwrap_or(DEFAULT_NAMESPACE);
            let object =
                of_kind(documents, "Namespace").find(|it| text_at(it, "/metadata/name") == own);
            let labels = object
                .and_then(|it| it.pointer("/metadata/labels"))
                .cloned();
            let mut labels: BTreeMap<_, _> =
                serde_json::from_value(labels.unwrap_or_default()).unwrap_or_default();
            labels.insert("kubernetes.io/metadata.name".to_owned(), own.to_owned());
            let may_be_selected = object.is_none() && rules.namespace_selector.is_some();
            Team {
                name: format!("{own}/{}", text_at(ingestor, "/metadata/name")),
                variable: TeamVariable::new(own, &labels),
                is_admitted: may_be_selected || rules.admits(own, &labels),
                has_labels: object.is_some(),
            }
        };
        Some(Self {
            teams: of_kind(documents, "Ingestor")
                .filter(subscribes)
                .map(team)
                .collect(),
            when: rules
                .when
                .as_deref()
                .map(SharingCondition::new)
                .transpose()
                .ok()?,
            name,
            namespace,
        })
    }

    /// Files may leave the namespace to `kubectl apply`.
    pub(super) fn is_named(&self, publisher: &Ingestor, name: &str) -> bool {
        let namespaces = self.namespace.clone().zip(publisher.namespace());
        self.name == name && namespaces.is_none_or(|(own, other)| own == other)
    }

    /// Returns a sentence for each subscriber.
    pub(super) fn describe(&self, copy: &Event) -> Vec<String> {
        if self.teams.is_empty() {
            return vec![format!(
                "to see who gets it, add the subscribers of {} and their Namespaces to the files",
                self.name
            )];
        }
        let event = SharedEvent::new(
            copy,
            RecordId {
                log: LogId(0),
                position: Position(0),
            },
        );
        let filter = self.when.as_ref().map(|it| it.for_event(&event));
        let describe = |team: &Team| {
            let name = &team.name;
            if !team.is_admitted {
                return format!("the subscriber {name} isn't admitted");
            }
            let outcome = match filter.as_ref().map(|it| it.passes(&team.variable)) {
                None | Some(Ok(true)) => "gets it".to_owned(),
                Some(Ok(false)) => "is skipped: subscribers.when is false".to_owned(),
                Some(Err(why)) => format!("doesn't get it: subscribers.when fails: {why}"),
            };
            let caveat = if team.has_labels {
                ""
            } else {
                " (its Namespace isn't in the files: tried as admitted, without labels)"
            };
            format!("the subscriber {name} {outcome}{caveat}")
        };
        self.teams.iter().map(describe).collect()
    }
}
