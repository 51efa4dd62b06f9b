//! Finds the Destination whose requests `listen` reproduces.

use http::{HeaderMap, Uri};
use kube::Resource as _;
use serde::Deserialize as _;
use serde_json::Value;

use crate::team::Team;
use api::{
    decision::{Identity, QueueEntry},
    destination::Http,
    ingestor::{Forward, Method},
};
use base::Event;
use command::{Failure, cluster};
use decide::forward::{self, CompiledQueue, KEY_HEADER};
use delivery::shape::Shape;

/// An `http` Destination of the Ingestor.
pub(super) struct Destination {
    pub(super) http: Http,
    /// True if the sender gets its response.
    pub(super) gives_reply: bool,
    queue: CompiledQueue,
    /// True if `--destination` names it. Only then may it rewrite events, or leave some out.
    is_named: bool,
}

impl Destination {
    /// Reads the Destination that the user has named.
    pub(super) async fn named(team: &Team, ingestor: &Value, name: &str) -> Result<Self, Failure> {
        let entries = entries(ingestor);
        let Some(entry) = entries.iter().find(|it| it.name == name) else {
            let names: Vec<_> = entries.iter().map(|it| it.name.as_str()).collect();
            return Err(Failure::usage(format!(
                "--destination: the Ingestor doesn't forward to {name}; its output.destinations are [{}]",
                names.join(", ")
            )));
        };
        let destination = Self::read(team, ingestor, entry, true).await?;
        destination.ok_or_else(|| {
            Failure::usage(format!(
                "--destination: {name} has no spec.http, so it sends no requests"
            ))
        })
    }

    /// Returns the Ingestor's first `http` Destination, and prefers one that doesn't rewrite events.
    pub(super) async fn first(
        team: &Team,
        ingestor: &Value,
        warnings: &mut Vec<String>,
    ) -> Option<Self> {
        let mut found = Vec::new();
        for entry in entries(ingestor) {
            match Self::read(team, ingestor, &entry, false).await {
                Ok(destination) => found.extend(destination),
                Err(failure) => {
                    warnings.push(format!("ignoring a Destination: {}", failure.in_one_line()));
                }
            }
        }
        found.into_iter().min_by_key(Self::rewrites)
    }

    /// Reads the Destination of an entry. `None`: it is a broker.
    async fn read(
        team: &Team,
        ingestor: &Value,
        entry: &Forward,
        is_named: bool,
    ) -> Result<Option<Self>, Failure> {
        let (namespace, name) = (&team.namespace, &entry.name);
        let uri = format!(
            "{}/{name}",
            api::Destination::url_path(&(), Some(namespace))
        );
        let title = format!("Destination {namespace}/{name}");
        let object = cluster::get_optional(&team.api, title.clone(), uri).await?;
        let object = object.ok_or_else(|| format!("there is no {title}"))?;
        let Some(http) = object.pointer("/spec/http") else {
            return Ok(None);
        };
        let http =
            Http::deserialize(http).map_err(|error| format!("cannot read the {title}: {error}"))?;
        compile(&http, name)?;
        let ingestor_name = ingestor.pointer("/metadata/name").and_then(Value::as_str);
        let identity = Identity {
            uid: String::new(),
            namespace: namespace.clone(),
            namespace_uid: String::new(),
            name: ingestor_name.unwrap_or_default().to_owned(),
        };
        let entry = QueueEntry {
            destination: name.clone(),
            when: entry.when.clone().filter(|_| is_named),
            key: entry.key.clone(),
        };
        let queue = CompiledQueue::new(identity, entry)
            .map_err(|error| format!("the Ingestor's entry for the {title} is invalid: {error}"))?;
        let awaited = ingestor.pointer("/spec/source/webhook/response/after");
        let has_reply = ingestor.pointer("/spec/source/webhook/reply").is_some();
        Ok(Some(Self {
            http,
            gives_reply: has_reply && awaited.and_then(Value::as_str) == Some(name.as_str()),
            queue,
            is_named,
        }))
    }

    pub(super) fn name(&self) -> &str {
        self.queue.destination()
    }

    /// Returns whether its requests are made for some API, rather than for a handler of the sender's webhooks.
    fn rewrites(&self) -> bool {
        let has_own_method = !matches!(self.http.method, None | Some(Method::Post));
        has_own_method || self.http.path.is_some() || self.http.body.is_some()
    }

    /// Returns the shape of its requests, with `url` in place of its own. `None`: events are sent as they came.
    pub(super) fn shape(&self, url: &Uri) -> Result<Option<Shape>, Failure> {
        if self.rewrites() && !self.is_named {
            return Ok(None);
        }
        let mut http = self.http.clone();
        http.url = url.to_string();
        compile(&http, self.name()).map(Some)
    }

    /// Says how the requests of `listen` differ from its own, if they do. `given` has the headers of `--header`.
    pub(super) fn difference(&self, given: &HeaderMap) -> Option<String> {
        let name = self.name();
        if self.rewrites() && !self.is_named {
            return Some(format!(
                "the Destination {name} changes the method, path or body, and you get the events as they came: for its requests, add --destination {name}"
            ));
        }
        let of_secrets = self
            .http
            .headers
            .iter()
            .filter(|it| it.secret_ref.is_some());
        let missing: Vec<_> = of_secrets
            .map(|it| it.name.as_str())
            .chain(self.http.oauth2.as_ref().map(|_| "Authorization"))
            .filter(|header| !given.contains_key(*header))
            .collect();
        let missing = missing.join(", ");
        (!missing.is_empty()).then(|| {
            format!("the requests lack {missing}, for which the Destination {name} reads a Secret: add --header 'NAME: VALUE'")
        })
    }

    /// Applies the entry's `when` and `key` to the copy of an event. `None`: the Destination doesn't get the event, also if `when` fails.
    pub(super) fn select(
        &self,
        event: &Event,
        mut copy: Event,
        warnings: &mut Vec<String>,
    ) -> Option<Event> {
        let copies = forward::copies(std::slice::from_ref(&self.queue), event);
        warnings.extend(copies.errors.into_iter().map(|(_, message)| message));
        if let Some(key) = forward::header(copies.events.first()?, KEY_HEADER) {
            copy.headers = copy.headers.with([(KEY_HEADER, key)]);
        }
        Some(copy)
    }
}

fn entries(ingestor: &Value) -> Vec<Forward> {
    super::known_items(ingestor, "/spec/output/destinations")
}

fn compile(http: &Http, name: &str) -> Result<Shape, Failure> {
    Shape::new(http).map_err(|it| {
        format!(
            "{} of the Destination {name} is invalid: {}",
            it.field, it.why
        )
        .into()
    })
}
