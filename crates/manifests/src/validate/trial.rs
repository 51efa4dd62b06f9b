//! Dry-runs Ingestors, Destinations and remediation rules on a captured request, a history or objects. Does no I/O.

use http::Method;
use serde_json::{Value, json};

use super::{
    Document, Input, documents,
    kept::{self, KeptSample},
    kind,
};
use crate::{
    migrate::one_line,
    verify::{self, CapturedRequest},
};
use ::verify::Request;
use api::{
    DecisionSpec, Destination, Ingestor, RemediationRule,
    decision::{Identity, QueueEntry},
    paths,
};
use base::{
    Event, IngestorUid, LogId, Millis, Origin, PayloadDigest, Position, Record, RecordId,
    SpecDigest,
};
use command::cluster::text_at;
use decide::{
    forward::{self, CompiledQueue},
    names,
    pipeline::{Compiled, Verdict},
};
use delivery::{Choice, Item, Rules, formats};
use endpoint::routes::Endpoint;
use judge::Headers;
use remedy::rules::Rule;

enum Sample {
    Request(CapturedRequest),
    History(Vec<KeptSample>),
    Objects {
        observations: Vec<Item>,
        others: Vec<Value>,
    },
}

impl Sample {
    /// Reads a file as the events of a history, or as Kubernetes objects if all its documents have an `apiVersion`,
    /// and otherwise as a captured request.
    fn read(file: &Input) -> Result<Self, String> {
        if file.text.trim().is_empty() {
            return Err("it is empty: there is no event or object to try".to_owned());
        }
        if let Some(events) = kept::read(&file.text) {
            return events.map(Self::History);
        }
        let is_object = |document: &Document| document.object.get("apiVersion").is_some();
        let objects = match documents::read(file) {
            Ok(objects) if objects.iter().all(is_object) => objects,
            // The YAML parser has size limits, which a long list of objects may exceed.
            Err(error) if file.text.starts_with("apiVersion:") => {
                let hint = "For many objects, use `kubectl get --output json`";
                return Err(format!("{}\n{hint}", error.message));
            }
            Ok(_) | Err(_) => {
                return verify::parse_capture(file.text.as_bytes()).map(Self::Request);
            }
        };
        let (mut observations, mut others) = (Vec::new(), Vec::new());
        for document in objects {
            if kind(&document.object) == "Observation" {
                let item = Item::parse(document.object.to_string().into());
                observations.push(item.map_err(|error| format!("{}: {error}", document.title()))?);
            } else {
                others.push(document.object);
            }
        }
        Ok(Self::Objects {
            observations,
            others,
        })
    }
}

/// Returns what the valid `documents` would do with the request or the objects in `file`. Fails if `file` has neither.
/// The text is deterministic, so that users can compare runs.
pub(super) fn run(documents: &[Document], file: &Input) -> Result<String, String> {
    let sample = Sample::read(file)?;
    let texts = documents.iter().filter_map(|document| {
        let object = document.object.clone();
        match (kind(&document.object), &sample) {
            ("Ingestor", _) => {
                dry_run_ingestor(document, &serde_json::from_value(object).ok()?, &sample)
            }
            ("Destination", Sample::Objects { observations, .. }) => {
                let destination = serde_json::from_value(object).ok()?;
                dry_run_destination(document, &destination, observations)
            }
            ("RemediationRule", Sample::Objects { observations, .. }) => {
                let rule = serde_json::from_value(object).ok()?;
                dry_run_rule(document, &rule, observations)
            }
            _ => None,
        }
    });
    Ok(texts.collect())
}

// === Ingestors ===

/// Returns the Observations that an Ingestor makes of the sample as YAML, with comments on errors and dropped events.
/// `None`: the sample isn't meant for this Ingestor.
fn dry_run_ingestor(document: &Document, ingestor: &Ingestor, sample: &Sample) -> Option<String> {
    let mut ids = Vec::new();
    let events = match sample {
        Sample::Request(captured) => vec![request_event(ingestor, captured)?],
        Sample::History(all) => {
            let own = all.iter().filter(|kept| kept.is_of(ingestor));
            own.clone().next()?;
            ids.extend(own.clone().map(|kept| &kept.id));
            own.map(|kept| Ok(kept.event.clone())).collect()
        }
        Sample::Objects { others, .. } => informer_events(ingestor, others)?,
    };
    let compiled = Compiled::new(DecisionSpec::of(ingestor, "")).ok()?;
    let (mut texts, mut losses) = (Vec::new(), Losses::default());
    let queues = forward_queues(ingestor);
    let mut forwarded = vec![0; queues.len()];
    for (index, event) in events.into_iter().enumerate() {
        let (log, position) = (LogId(0), Position(0));
        let id = RecordId { log, position };
        if let Ok(event) = &event {
            let title = |id| comment(&format!("event {id}, {}", event.event_id));
            texts.extend(ids.get(index).map(title));
            texts.extend(forward_comments(&queues, event, &mut forwarded));
        }
        let decision = match event {
            Ok(_) if !compiled.spec().makes_observations() => continue,
            Ok(event) => compiled.decide(&Record { id, event }),
            Err(why) => {
                losses.total += 1;
                losses.failed += 1;
                texts.push(comment(&why));
                continue;
            }
        };
        losses.add(&decision.items);
        for error in decision.errors {
            texts.push(comment(&format!("{}: {}", error.field, error.message)));
        }
        for item in decision.items {
            texts.push(match item {
                Verdict::Write(item) => observation_yaml(&json!(item.spec)),
                Verdict::Filtered { filter } => {
                    comment(&format!("the filter {filter} drops the event"))
                }
                Verdict::Dead(dead) => comment(&format!("{}: {}", dead.reason, dead.message)),
            });
        }
    }
    let mut heading = losses.heading(document);
    for (queue, count) in queues.iter().zip(forwarded).filter(|_| !ids.is_empty()) {
        let (title, total, name) = (document.title(), ids.len(), queue.destination());
        heading += &comment(&format!(
            "{title} forwards {count} of {total} events to {name}"
        ));
    }
    Some(heading + &texts.concat())
}

fn forward_queues(ingestor: &Ingestor) -> Vec<CompiledQueue> {
    let entries = ingestor.spec.output.destinations.iter();
    let compile = |entry| CompiledQueue::new(Identity::of(ingestor, ""), QueueEntry::from(entry));
    entries.flat_map(compile).collect()
}

/// Returns a comment for each queue: whether its Destination gets the event. If so, its number in `counts` rises.
fn forward_comments(queues: &[CompiledQueue], event: &Event, counts: &mut [usize]) -> Vec<String> {
    let copies = forward::copies(queues, event);
    let result = |(queue, count): (&CompiledQueue, &mut usize)| {
        let name = queue.destination();
        if copies.events.iter().any(|copy| copy.ingestor == queue.id) {
            *count += 1;
            comment(&format!(
                "the request is forwarded to the Destination {name}"
            ))
        } else {
            comment(&format!(
                "the Destination {name} doesn't get the request: its `when` is false"
            ))
        }
    };
    let errors = copies.errors.iter().map(|(_, message)| comment(message));
    errors
        .chain(queues.iter().zip(counts).map(result))
        .collect()
}

/// Counts the events that an Ingestor doesn't keep in full. Each item of a split event counts as an event.
#[derive(Default)]
struct Losses {
    total: usize,
    dropped: usize,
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

    /// Returns a comment such as `# Ingestor demo/github drops 2 of 5 events`, or nothing if all are kept in full.
    fn heading(&self, document: &Document) -> String {
        let (total, plural) = (self.total, if self.total == 1 { "" } else { "s" });
        let counts = [
            ("drops", self.dropped),
            ("fails on", self.failed),
            ("cuts the details of", self.truncated),
        ];
        let losses = counts.into_iter().filter(|(_, count)| *count > 0);
        let losses: Vec<_> = losses
            .map(|(verb, count)| format!("{verb} {count}"))
            .collect();
        if losses.is_empty() {
            return String::new();
        }
        let (title, losses) = (document.title(), losses.join(" and "));
        comment(&format!("{title} {losses} of {total} event{plural}"))
    }
}

/// Returns an Observation as a YAML document, with its title as a comment.
fn observation_yaml(spec: &Value) -> String {
    let object = json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "Observation", "metadata": {}, "spec": spec,
    });
    let heading = Item::parse(object.to_string().into()).map(|item| comment(&title(&item)));
    let yaml = serde_saphyr::to_string(&object).unwrap_or_default();
    format!("---\n{}{yaml}", heading.unwrap_or_default())
}

fn comment(text: &str) -> String {
    format!("# {}\n", one_line(text))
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
    let now = captured.sent_at.unwrap_or_default();
    let request = Request {
        headers: &captured.headers,
        body: captured.body.as_deref().unwrap_or_default(),
        now,
        method: &Method::POST,
        target,
        certificates: &[],
    };
    let query = target.split_once('?').map_or("", |(_, query)| query);
    let stored = judge::stored_parts(&endpoint, &request);
    Some(match stored {
        Ok((headers, body)) => Ok(Event {
            accepted_at: Millis(now.saturating_mul(1_000)),
            query: query.into(),
            ..trial_event(headers, body)
        }),
        Err(problem) => {
            let (_reason, detail) = problem.explained();
            Err(detail.to_owned())
        }
    })
}

/// Returns the events that an Ingestor makes of those objects that it follows. `None`: it follows none.
fn informer_events(ingestor: &Ingestor, objects: &[Value]) -> Option<Vec<Result<Event, String>>> {
    let informer = ingestor.spec.source.informer.as_ref()?;
    let is_followed = |object: &&Value| {
        let group = text_at(object, "/apiVersion").split_once('/');
        // Without API discovery, the plural of the kind has to be guessed.
        let kind = kind(object).to_lowercase();
        let stem = kind.trim_end_matches('y');
        let suffix = informer.resource.strip_prefix(&kind);
        let is_plural =
            matches!(suffix, Some("" | "s" | "es")) || informer.resource == format!("{stem}ies");
        group.map_or("", |(group, _)| group) == informer.group && is_plural
    };
    let to_event = |object: &Value| {
        let headers = vec![("content-type".into(), "application/json".into())];
        Ok(trial_event(headers, object.to_string().into_bytes()))
    };
    Some(objects.iter().filter(is_followed).map(to_event).collect())
}

/// Makes an event of a request that no gateway has accepted. Its ids, digests and time are placeholders.
pub(super) fn trial_event(headers: Headers, body: Vec<u8>) -> Event {
    Event {
        ingestor: IngestorUid("".into()),
        spec: SpecDigest([0; 32]),
        event_id: "".into(),
        key: None,
        payload: PayloadDigest([0; 32]),
        accepted_at: Millis(0),
        origin: Origin::Request,
        traceparent: None,
        headers,
        query: "".into(),
        body: body.into(),
    }
}

// === Destinations and rules ===

/// Lists the Observations that a Destination would send, each with any error. `None`: it gets no Observations,
/// or its expressions don't compile.
fn dry_run_destination(
    document: &Document,
    destination: &Destination,
    observations: &[Item],
) -> Option<String> {
    if destination.spec.gets_forwarded_events() {
        return None;
    }
    let rules = Rules::new(&destination.spec).ok()?;
    let namespace = destination.metadata.namespace.as_ref();
    let namespace = namespace.filter(|_| !destination.spec.all_namespaces);
    // An Observation that would be sent without an error is listed with an empty note.
    let note_if_matched = |item: &Item| match rules.choose(item) {
        (Choice::Skip, _) => None,
        (Choice::Send, error) => Some(error.map_or_else(String::new, |why| format!("# {why}"))),
        (Choice::Refuse(why), _) => Some(format!("# it can't be sent: {why}")),
    };
    Some(list_matches(
        document,
        "sends",
        namespace,
        observations,
        note_if_matched,
    ))
}

/// Lists the Observations that a remediation rule would act on, each with its target. `None`: the rule doesn't compile.
fn dry_run_rule(
    document: &Document,
    rule: &RemediationRule,
    observations: &[Item],
) -> Option<String> {
    let compiled = Rule::new(&rule.spec).ok()?;
    let ingestor = Identity {
        uid: String::new(),
        namespace: String::new(),
        namespace_uid: String::new(),
        name: rule.spec.matches.ingestor.clone(),
    };
    let (event_id, item_index) = ("", 0);
    // An Ingestor in a file has no UID, so its Observations are recognised by their names' prefix, before the hash.
    let sample_name = names::event(&ingestor, event_id, item_index);
    let namespace = rule.metadata.namespace.as_ref();
    let kind = &*rule.spec.target.kind;
    // Without API discovery, cluster-scoped kinds have to be guessed.
    let is_cluster_wide = rule.spec.action.run.is_some()
        || ["Node", "Namespace", "PersistentVolume"].contains(&kind)
        || kind.starts_with("Cluster");
    let target_if_matched = |item: &Item| {
        if names::beginning(&item.metadata.name) != names::beginning(&sample_name) {
            return None;
        }
        match compiled.target(rule, &item.observation().ok()?.spec, is_cluster_wide) {
            Ok(target) => target.map(|target| format!("{}/{}", target.kind, target.name)),
            Err(error) => Some(format!("# {error}")),
        }
    };
    Some(list_matches(
        document,
        "takes",
        namespace,
        observations,
        target_if_matched,
    ))
}

/// Lists the Observations of `namespace` (`None`: of all) for which `choose` returns a note, under a heading such as
/// `Destination demo/chat sends 2 of 5`, in which `sends` is the `verb`.
fn list_matches(
    document: &Document,
    verb: &str,
    namespace: Option<&String>,
    observations: &[Item],
    choose: impl Fn(&Item) -> Option<String>,
) -> String {
    let is_in_scope =
        |item: &&Item| namespace.is_none_or(|namespace| *item.metadata.namespace == **namespace);
    let (mut total, mut matched, mut lines) = (0, 0, String::new());
    for item in observations.iter().filter(is_in_scope) {
        total += 1;
        if let Some(note) = choose(item) {
            matched += 1;
            let line = format!("{}  {}  {note}", item.metadata.name, title(item));
            lines += one_line(line.trim_end()).as_str();
            lines.push('\n');
        }
    }
    format!("{} {verb} {matched} of {total}\n{lines}", document.title())
}

/// Returns what a chat shows of an Observation in the first line.
fn title(item: &Item) -> String {
    let spec = item.observation().ok().map(|observation| observation.spec);
    formats::title(item, spec.as_ref())
}

#[cfg(test)]
mod tests {
    use std::{fs, path::PathBuf};

    use super::*;

    /// A person must understand each title without looking anything up: read `titles.txt` after a change of a sample.
    #[test]
    fn titles_of_the_samples() {
        let events = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../tests/data/events");
        let mut titles = String::new();
        for folder in ["", "cluster/"] {
            let files = fs::read_dir(events.join(folder)).unwrap();
            let names = files.map(|file| file.unwrap().file_name().into_string().unwrap());
            let mut names: Vec<_> = names.filter(|it| it.ends_with(".golden.yaml")).collect();
            names.sort();
            for name in names {
                let text = fs::read_to_string(events.join(folder).join(&name)).unwrap();
                titles += &format!("{folder}{}\n", name.trim_end_matches(".golden.yaml"));
                for made in serde_saphyr::from_str::<Vec<Value>>(&text).unwrap() {
                    let object = json!({ "metadata": {}, "spec": made["spec"] });
                    let item = Item::parse(object.to_string().into()).unwrap();
                    titles += &format!("  {}\n", title(&item));
                }
            }
        }
        let path = events.join("titles.txt");
        if std::env::var_os("UPDATE_GOLDEN").is_some() {
            fs::write(&path, &titles).unwrap();
        }
        assert_eq!(titles, fs::read_to_string(path).unwrap());
    }
}
