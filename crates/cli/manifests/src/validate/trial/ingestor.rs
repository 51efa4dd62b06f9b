//! Dry-runs an Ingestor: which events of a sample reach it, and what it makes of them.

use std::{collections::HashMap, fmt};

use http::Method;
use serde::Serialize;
use serde_json::{Value, json};

use super::{
    batch::{NewEvents, Splitter},
    request::{Service, ShownRequest},
    sample::Sample,
    sharing::SharedDestination,
    title,
};
use crate::judge::{self, trial_event};
use crate::{
    comment::one_line,
    objects::kind,
    validate::Document,
    verify::{self, CapturedRequest},
};
use ::verify::Request;
use api::{
    DecisionSpec, Ingestor,
    decision::{Identity, QueueEntry},
    paths,
};
use base::{Event, LogId, PackedHeaders, Position, Record, RecordId};
use command::cluster::text_at;
use decide::changes::{CHANGE_HEADER, CHANGES_HEADER, ChangeExpressions, Values};
use decide::{
    forward::{self, CompiledQueue},
    names,
    pipeline::{self, Compiled, DedupKind, Verdict},
};
use delivery::Item;
use endpoint::{media, routes::Endpoint};

/// An event, or why the Ingestor doesn't accept it.
type Arrival = Result<Event, String>;

#[derive(Default, Serialize)]
pub(super) struct IngestorRun {
    object: String,
    events: Losses,
    summary: Vec<String>,
    results: Vec<Outcome>,
    /// Name and `ended` of the last Observation, by the name that its duplicates share.
    #[serde(skip)]
    latest: HashMap<String, (String, Option<bool>)>,
    /// The alerts whose last Observation is a beginning.
    #[serde(skip)]
    open_alerts: std::collections::HashSet<String>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
enum Outcome {
    Observation(Value),
    Request(ShownRequest),
    Note(String),
}

/// Numbers of the events that a Destination gets, and of those among them on which an expression fails.
#[derive(Clone, Copy, Default)]
struct Forwarded {
    count: usize,
    errors: usize,
}

impl IngestorRun {
    /// Runs the events of a sample through an Ingestor. `None`: the sample isn't meant for this Ingestor.
    pub(super) fn new(
        document: &Document,
        ingestor: &Ingestor,
        sample: &Sample,
        services: &[Service],
        shared: &[SharedDestination],
    ) -> Option<Self> {
        let mut run = Self {
            object: document.title(),
            ..Self::default()
        };
        let events = run.select(ingestor, sample)?;
        let compiled = Compiled::new(DecisionSpec::of(ingestor, "")).ok()?;
        let queues = forward_queues(ingestor);
        let mut forwarded = vec![Forwarded::default(); queues.len()];
        let (mut splitter, mut total) = (Splitter::new(ingestor), 0);
        let service = |name: &str| services.iter().find(|it| it.is_named(ingestor, name));
        let sharing = |name: &str| shared.iter().find(|it| it.is_named(ingestor, name));
        for (number, (heading, arrival)) in (1..).zip(events) {
            run.results.extend(heading.map(Outcome::Note));
            let new_events = arrival.and_then(|request| splitter.split(request));
            for (heading, mut event) in run.admit(new_events) {
                run.results.extend(heading.map(Outcome::Note));
                total += 1;
                // The names of Observations follow from it.
                if event.event_id.is_empty() {
                    event.event_id = format!("event-{number}").into();
                }
                run.forward(&queues, &event, &mut forwarded, service, sharing);
                if compiled.spec().makes_observations() {
                    run.map(&compiled, event);
                } else {
                    run.events.total += 1;
                }
            }
        }
        run.summary.splice(0..0, run.events.heading(document));
        if matches!(sample, Sample::History(_)) {
            for (queue, Forwarded { count, errors }) in queues.iter().zip(forwarded) {
                let (title, name) = (&run.object, queue.destination());
                let failures = match errors {
                    0 => String::new(),
                    _ => format!("; its `when` or `key` fails on {errors}"),
                };
                run.summary.push(format!(
                    "{title} forwards {count} of {total} events to {name}{failures}"
                ));
            }
        }
        Some(run)
    }

    /// Returns the events of a request, and notes a refusal or repeated entries.
    fn admit(&mut self, new_events: Result<NewEvents, String>) -> Vec<(Option<String>, Event)> {
        match new_events {
            Ok(NewEvents { events, repeats }) => {
                self.events.total += repeats.len();
                self.events.duplicates += repeats.len();
                let note = |id| Outcome::Note(format!("the entry {id} is dropped as a repeat"));
                self.results.extend(repeats.iter().map(note));
                events
            }
            Err(why) => {
                self.events.total += 1;
                self.events.failed += 1;
                self.results.push(Outcome::Note(why));
                Vec::new()
            }
        }
    }

    /// Returns the events of a sample that reach the Ingestor, each with an optional heading.
    fn select(
        &mut self,
        ingestor: &Ingestor,
        sample: &Sample,
    ) -> Option<Vec<(Option<String>, Arrival)>> {
        let events: Vec<_> = match sample {
            Sample::Requests(all) => {
                let arrival = |it: &CapturedRequest| {
                    Some((it.notes.first().cloned(), request_event(ingestor, it)?))
                };
                all.iter().filter_map(arrival).collect()
            }
            Sample::History(all) => {
                let own = all.iter().filter(|kept| kept.is_of(ingestor));
                own.map(|kept| {
                    let heading = format!("event {}, {}", kept.id, kept.event.event_id);
                    (Some(heading), Ok(kept.event.clone()))
                })
                .collect()
            }
            Sample::Objects { others, .. } => {
                let of_kind: Vec<_> = others
                    .iter()
                    .filter(|it| follows_kind(ingestor, it))
                    .collect();
                let events = of_kind
                    .iter()
                    .filter_map(|object| informer_event(ingestor, object));
                let events: Vec<_> = events.map(|event| (None, event)).collect();
                let (title, count, total) = (&self.object, events.len(), of_kind.len());
                if count < total {
                    self.summary.push(format!(
                        "{title} follows {count} of {total} objects, by its namespace and selectors"
                    ));
                }
                events
            }
        };
        (!events.is_empty() || !self.summary.is_empty()).then_some(events)
    }

    /// Notes for each queue whether its Destination gets the event, and as which request. Its number in `counts` rises.
    fn forward<'a>(
        &mut self,
        queues: &[CompiledQueue],
        event: &Event,
        counts: &mut [Forwarded],
        service: impl Fn(&str) -> Option<&'a Service>,
        sharing: impl Fn(&str) -> Option<&'a SharedDestination>,
    ) {
        let copies = forward::copies(queues, event);
        let errors = copies.errors.iter().map(|(_, message)| message.clone());
        self.results.extend(errors.map(Outcome::Note));
        for (queue, forwarded) in queues.iter().zip(counts) {
            let name = queue.destination();
            forwarded.errors += usize::from(copies.errors.iter().any(|(id, _)| *id == queue.id));
            let Some(copy) = copies.events.iter().find(|copy| copy.ingestor == queue.id) else {
                let mut withheld = copies.withheld.iter();
                let note = if withheld.any(|(copy, _)| copy.ingestor == queue.id) {
                    format!("the request becomes a dead letter of the Destination {name}")
                } else {
                    format!("the Destination {name} doesn't get the request: its `when` is false")
                };
                self.results.push(Outcome::Note(note));
                continue;
            };
            forwarded.count += 1;
            match service(name)
                .map(|service| service.request(copy))
                .transpose()
            {
                Ok(request) => {
                    let note = format!("the request is forwarded to the Destination {name}");
                    self.results.push(Outcome::Note(note));
                    self.results.extend(request.map(Outcome::Request));
                    let of_teams = sharing(name).into_iter().flat_map(|it| it.describe(copy));
                    self.results.extend(of_teams.map(Outcome::Note));
                }
                Err(why) => self.results.push(Outcome::Note(why)),
            }
        }
    }

    fn map(&mut self, compiled: &Compiled, event: Event) {
        let (log, position) = (LogId(0), Position(0));
        let id = RecordId { log, position };
        let decision = compiled.decide(&Record { id, event });
        self.events.add(&decision.items);
        for error in decision.errors {
            self.results
                .push(Outcome::Note(format!("{}: {}", error.field, error.message)));
        }
        for item in decision.items {
            let outcome = match item {
                Verdict::Write(item) => self.store(&compiled.spec().ingestor, &item),
                Verdict::Filtered { filter } => {
                    Outcome::Note(format!("the filter {filter} drops the event"))
                }
                Verdict::Dead(dead) => Outcome::Note(format!("{}: {}", dead.reason, dead.message)),
            };
            self.results.push(outcome);
        }
    }

    /// Returns the Observation of an item, unless it is a duplicate. An alert that ends or begins again is none.
    fn store(&mut self, ingestor: &Identity, item: &pipeline::Item) -> Outcome {
        if let Some(alert) = item.alert() {
            if item.spec.ended == Some(false) {
                self.open_alerts.insert(alert.to_owned());
            } else if !self.open_alerts.remove(alert) {
                self.events.duplicates += 1;
                return Outcome::Note(
                    "dedup drops the end of an alert that hasn't begun".to_owned(),
                );
            }
        }
        let name = match (self.latest.get(&item.name), item.dedup) {
            (None, _) => item.name.clone(),
            (Some((last, ended)), DedupKind::Fingerprint { .. }) if *ended != item.spec.ended => {
                names::after(ingestor, last)
            }
            (Some((last, _)), dedup) => {
                self.events.duplicates += 1;
                return Outcome::Note(match dedup {
                    DedupKind::Aggregate { .. } => format!("dedup counts the event in {last}"),
                    DedupKind::Event | DedupKind::Fingerprint { .. } => {
                        format!("dedup drops the event as a duplicate of {last}")
                    }
                });
            }
        };
        self.latest
            .insert(item.name.clone(), (name.clone(), item.spec.ended));
        let metadata = match &*ingestor.namespace {
            "" => json!({ "name": name }),
            namespace => json!({ "name": name, "namespace": namespace }),
        };
        Outcome::Observation(json!({
            "apiVersion": "zen.watcher.io/v1", "kind": "Observation", "metadata": metadata, "spec": item.spec,
        }))
    }

    pub(super) fn observations(&self) -> impl Iterator<Item = Item> {
        self.results.iter().filter_map(|outcome| match outcome {
            Outcome::Observation(object) => Item::parse(object.to_string().into()).ok(),
            Outcome::Request(_) | Outcome::Note(_) => None,
        })
    }
}

/// Writes the Observations as YAML documents. Their titles and all else are comments.
impl fmt::Display for IngestorRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for line in &self.summary {
            writeln!(f, "# {}", one_line(line))?;
        }
        for outcome in &self.results {
            match outcome {
                Outcome::Note(note) => writeln!(f, "# {}", one_line(note))?,
                Outcome::Request(request) => {
                    for line in request.lines() {
                        writeln!(f, "{}", format!("#   {}", one_line(&line)).trim_end())?;
                    }
                }
                Outcome::Observation(object) => {
                    let heading = Item::parse(object.to_string().into()).map(|item| title(&item));
                    let yaml = serde_saphyr::to_string(object).unwrap_or_default();
                    write!(
                        f,
                        "---\n# {}\n{yaml}",
                        one_line(&heading.unwrap_or_default())
                    )?;
                }
            }
        }
        Ok(())
    }
}

fn forward_queues(ingestor: &Ingestor) -> Vec<CompiledQueue> {
    let entries = ingestor.spec.output.destinations.iter();
    let compile = |entry| CompiledQueue::new(Identity::of(ingestor, ""), QueueEntry::from(entry));
    entries.flat_map(compile).collect()
}

/// Counts the events that an Ingestor doesn't keep in full. Each item of an exploded event counts as an event.
#[derive(Default, Serialize)]
struct Losses {
    total: usize,
    dropped: usize,
    duplicates: usize,
    failed: usize,
    truncated: usize,
}

impl Losses {
    fn add(&mut self, items: &[Verdict]) {
        // An event for which `explode` gives no item is dropped.
        self.total += items.len().max(1);
        self.dropped += usize::from(items.is_empty());
        for item in items {
            match item {
                Verdict::Write(item) => self.truncated += usize::from(item.is_truncated()),
                Verdict::Filtered { .. } => self.dropped += 1,
                Verdict::Dead(_) => self.failed += 1,
            }
        }
    }

    /// Returns a text such as `Ingestor demo/github drops 2 of 5 events`, or `None` if all are kept in full.
    fn heading(&self, document: &Document) -> Option<String> {
        let (total, plural) = (self.total, if self.total == 1 { "" } else { "s" });
        let counts = [
            ("drops", self.dropped),
            ("finds duplicates in", self.duplicates),
            ("fails on", self.failed),
            ("cuts the details of", self.truncated),
        ];
        let losses = counts.into_iter().filter(|(_, count)| *count > 0);
        let losses: Vec<_> = losses
            .map(|(verb, count)| format!("{verb} {count}"))
            .collect();
        if losses.is_empty() {
            return None;
        }
        let (title, losses) = (document.title(), losses.join(" and "));
        Some(format!("{title} {losses} of {total} event{plural}"))
    }
}

/// Returns the event that an Ingestor's endpoint makes of the request. `None`: it was sent to another endpoint.
fn request_event(ingestor: &Ingestor, captured: &CapturedRequest) -> Option<Result<Event, String>> {
    let endpoint = Endpoint::of(ingestor).ok()?;
    let target = captured.target();
    if let Some((namespace, path)) = verify::endpoint_of(target) {
        // Files may leave the namespace to `kubectl apply`.
        let mut ingestor = ingestor.clone();
        let own_namespace = &mut ingestor.metadata.namespace;
        own_namespace.get_or_insert_with(|| namespace.to_owned());
        if paths::path_of(&ingestor) != Some((namespace, path)) {
            return None;
        }
    }
    let request = Request {
        headers: &captured.headers,
        body: captured.body.as_deref().unwrap_or_default(),
        now: captured.sent_at.unwrap_or_default(),
        method: &Method::POST,
        target,
        certificates: &[],
    };
    let length = Some(request.body.len() as u64);
    let accepted = media::check_unless_heartbeat(&endpoint, request.headers, length);
    let stored = accepted.and_then(|()| judge::stored_event(&endpoint, &request));
    Some(stored.map_err(|problem| problem.explained().1.to_owned()))
}

/// Returns whether an Ingestor follows objects of this one's kind.
pub(super) fn follows_kind(ingestor: &Ingestor, object: &Value) -> bool {
    let Some(informer) = &ingestor.spec.source.informer else {
        return false;
    };
    let group = text_at(object, "/apiVersion").split_once('/');
    // Without API discovery, the plural of the kind has to be guessed.
    let kind = kind(object).to_lowercase();
    let stem = kind.trim_end_matches('y');
    let suffix = informer.resource.strip_prefix(&kind);
    let is_plural =
        matches!(suffix, Some("" | "s" | "es")) || informer.resource == format!("{stem}ies");
    group.map_or("", |(group, _)| group) == informer.group && is_plural
}

/// Returns the event that an Ingestor makes of an object. `None`: its namespace or its selectors leave the object out.
fn informer_event(ingestor: &Ingestor, object: &Value) -> Option<Arrival> {
    let informer = ingestor.spec.source.informer.as_ref()?;
    // Either file may leave the namespace to `kubectl apply`.
    let own = ingestor
        .metadata
        .namespace
        .as_deref()
        .filter(|_| !informer.all_namespaces);
    let namespace = text_at(object, "/metadata/namespace");
    if own.is_some_and(|own| !namespace.is_empty() && own != namespace) {
        return None;
    }
    let mut headers = PackedHeaders::new(&[("content-type", "application/json")]);
    // A file has no previous version, so each value comes from none.
    if !informer.on_change_of.is_empty() {
        let expressions = ChangeExpressions::new(&informer.on_change_of).ok()?;
        let (values, error) = expressions.values(object.to_string().as_bytes());
        if let Some(error) = error {
            return Some(Err(error));
        }
        let changes = expressions.describe(&Values::default(), &values);
        headers = headers.with([(CHANGE_HEADER, "updated"), (CHANGES_HEADER, &changes)]);
    }
    match embedded::selects(object, &informer.label_selector, &informer.field_selector) {
        Ok(is_selected) => {
            is_selected.then(|| Ok(trial_event(headers, object.to_string().into_bytes())))
        }
        Err(why) => Some(Err(format!("the selectors can't be tried here: {why}"))),
    }
}
