//! Dry-runs Ingestors, Destinations and remediation rules on requests, a history or objects. Does no I/O.

mod batch;
mod ingestor;
mod reactions;
mod request;
mod sample;
mod sharing;

use std::fmt;

use serde::Serialize;
use serde_json::Value;

use self::{
    ingestor::IngestorRun, reactions::Reaction, request::Service, sample::Sample,
    sharing::SharedDestination,
};
use super::Document;
use crate::{comment::one_line, objects::kind};
use api::Ingestor;
use delivery::{Item, formats};

/// What objects would do with a sample. It is deterministic, so that users can compare runs.
#[derive(Serialize)]
pub(super) struct Trial {
    ingestors: Vec<IngestorRun>,
    /// Destinations and rules, which get the sample's Observations and those that the Ingestors make.
    reactions: Vec<Reaction>,
}

/// Returns what the valid `documents` would do with the content of a file. Fails if that can't be read.
pub(super) fn run(documents: &[Document], file: &[u8]) -> Result<Trial, String> {
    let mut sample = Sample::read(file)?;
    let parse = |document: &Document| serde_json::from_value(as_stored(&document.object)).ok();
    let ingestors = documents.iter().filter(|it| kind(&it.object) == "Ingestor");
    let ingestors: Vec<(_, Ingestor)> = ingestors.filter_map(|it| Some((it, parse(it)?))).collect();
    // Some senders post objects of Kubernetes, as Trivy does with its reports.
    if let Sample::Objects {
        observations,
        others,
    } = &sample
        && observations.is_empty()
        && !ingestors.iter().any(|(_, it)| {
            others
                .iter()
                .any(|object| ingestor::follows_kind(it, object))
        })
    {
        sample = Sample::Requests(
            others
                .iter()
                .map(|it| sample::payload(&it.to_string()))
                .collect(),
        );
    }
    let services = Service::all_in(documents);
    let shared = SharedDestination::all_in(documents);
    let runs = ingestors
        .iter()
        .filter_map(|(document, it)| IngestorRun::new(document, it, &sample, &services, &shared));
    let ingestors: Vec<_> = runs.collect();
    if let Sample::History(events) = &sample
        && let Some(event) = events.first().filter(|_| ingestors.is_empty())
    {
        return Err(format!(
            "these events came to {}, and the files have no valid Ingestor of that name",
            event.ingestor
        ));
    }
    let mut observations = match sample {
        Sample::Objects { observations, .. } => observations,
        Sample::Requests(_) | Sample::History(_) => Vec::new(),
    };
    observations.extend(ingestors.iter().flat_map(IngestorRun::observations));
    let documents = documents.iter().filter(|_| !observations.is_empty());
    let reactions = documents
        .filter_map(|it| Reaction::new(it, &observations))
        .collect();
    Ok(Trial {
        ingestors,
        reactions,
    })
}

/// Returns an object without its null fields, such as `labelSelector:` in YAML, which an API server drops.
fn as_stored(written: &Value) -> Value {
    if let Some(items) = written.as_array() {
        return items.iter().map(as_stored).collect();
    }
    let Some(fields) = written.as_object() else {
        return written.clone();
    };
    let set = fields.iter().filter(|(_, value)| !value.is_null());
    set.map(|(name, value)| (name.clone(), as_stored(value)))
        .collect()
}

impl Trial {
    pub(super) const fn is_empty(&self) -> bool {
        self.ingestors.is_empty() && self.reactions.is_empty()
    }
}

impl fmt::Display for Trial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for run in &self.ingestors {
            write!(f, "{run}")?;
        }
        // Behind Observations, the text stays YAML.
        let prefix = if self.ingestors.is_empty() { "" } else { "# " };
        for line in self.reactions.iter().flat_map(Reaction::lines) {
            writeln!(f, "{prefix}{}", one_line(&line))?;
        }
        Ok(())
    }
}

/// Returns what a chat shows of an Observation in the first line.
fn title(item: &Item) -> String {
    let spec = item.observation().ok().map(|observation| observation.spec);
    formats::title(item, spec.as_ref())
}

#[cfg(test)]
mod tests {
    use std::{fs, path::PathBuf};

    use serde_json::{Value, json};

    use super::*;

    /// A person must understand each title without looking anything up: read `titles.txt` after a change of a sample.
    #[test]
    fn titles_of_the_samples() {
        let events = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../../tests/data/events");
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
