//! `zen-fabric migrate`: converts objects of Zen Watcher, the older project, and lists fields without a counterpart.
//!
//! Each converted field is removed from the old object (`fields`). The fields that remain are reported.

mod fields;
mod ingestor;
mod logs;
mod mapping;
mod observation;
#[cfg(test)]
mod tests;

use std::{fmt::Write as _, path::PathBuf};

use serde_json::Value;

use crate::{
    comment::one_line,
    objects::kind,
    validate::{self, Document, Input},
};
use command::{Exit, Failure, Streams, cluster::text_at, output::ObjectFormat};
use ops::escaped::is_terminal_control;

/// API group of Zen Watcher, the older project whose objects are converted.
const GROUP: &str = "zen.kube-zen.io";

/// Known API versions of Zen Watcher.
const VERSIONS: [&str; 3] = ["v1alpha1", "v1", "v2"];

/// The arguments of `zen-fabric migrate`.
#[derive(clap::Args, Debug)]
pub struct Args {
    /// YAML or JSON files with Zen Watcher objects, which may have several documents; `-` is standard input
    #[arg(required = true, value_name = "FILE")]
    pub files: Vec<PathBuf>,
    /// Print YAML, or JSON; the notes on fields that are left out then go to standard error
    #[arg(short, long, value_enum, default_value_t)]
    pub output: ObjectFormat,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct UnmappedField {
    /// Path of the field in the old object, such as `spec.dedup.fields`.
    field: String,
    /// What to do without this field, or why Zen Fabric doesn't need it.
    advice: &'static str,
}

/// An object that was converted from one of Zen Watcher, with the old fields that have no counterpart.
#[derive(Clone, Debug, PartialEq)]
struct Converted {
    object: Value,
    unmapped: Vec<UnmappedField>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Migrated {
    /// The converted objects as YAML.
    pub text: String,
    /// Documents that could not be converted, and faults of the result that have to be fixed by hand.
    pub problems: Vec<String>,
}

/// Prints objects of Zen Fabric that were converted from those of Zen Watcher. Problems go to standard error.
pub fn run(args: &Args, streams: &mut Streams<'_>) -> Result<Exit, Failure> {
    let mut documents = Vec::new();
    for file in &args.files {
        let input = validate::read_input(file, streams);
        let input =
            input.map_err(|error| Failure::usage(format!("{}: {error}", file.display())))?;
        documents.extend(validate::documents::read(&input).map_err(Failure::usage)?);
    }
    let migrated = migrate(&documents)?;
    match args.output {
        ObjectFormat::Yaml => write!(streams.out, "{}", migrated.text)?,
        ObjectFormat::Json => {
            let objects: Vec<Value> = serde_saphyr::from_multiple(&migrated.text)?;
            streams.print_json_list(&objects)?;
            for note in migrated
                .text
                .lines()
                .filter_map(|line| line.strip_prefix("# "))
            {
                writeln!(streams.err, "{note}")?;
            }
        }
    }
    for problem in &migrated.problems {
        writeln!(streams.err, "{problem}")?;
    }
    Ok(Exit::from_success(migrated.problems.is_empty()))
}

/// Converts documents with objects of Zen Watcher into objects of Zen Fabric. Does no I/O.
///
/// # Errors
/// An object can't be written as YAML.
pub fn migrate(documents: &[Document]) -> Result<Migrated, serde_saphyr::ser::Error> {
    let mut migrated = Migrated::default();
    if documents.is_empty() {
        let empty = "there are no objects to convert".to_owned();
        migrated.problems.push(empty);
    }
    for document in documents {
        let title = one_line(&document.title());
        match convert(&document.object) {
            Ok(objects) => {
                for converted in objects {
                    append_yaml(&title, &converted, &mut migrated.text)?;
                }
            }
            Err(why) => {
                let file = &document.file;
                migrated.problems.push(format!("{file}: {title}: {why}"));
            }
        }
    }
    let report = validate::validate(&[Input {
        name: "the result".to_owned(),
        text: migrated.text.clone(),
    }]);
    let unreadable = report.unreadable.iter().map(ToString::to_string);
    migrated.problems.extend(unreadable);
    for error in report.errors() {
        let (object, field, message) = (&error.object, &error.field, &error.message);
        let colon = if field.is_empty() { "" } else { ": " };
        let problem = format!("to be fixed in the result: {object}: {field}{colon}{message}");
        migrated.problems.push(problem);
    }
    Ok(migrated)
}

/// Converts one object of Zen Watcher. An `Ingester` with several sources becomes several Ingestors.
fn convert(object: &Value) -> Result<Vec<Converted>, &'static str> {
    let (group, version) = text_at(object, "/apiVersion")
        .split_once('/')
        .unwrap_or_default();
    let mut objects = match (group, kind(object)) {
        (GROUP, "Ingester") => ingestor::convert(object)?,
        (GROUP, "Observation") => vec![observation::convert(object)],
        _ => return Err("is no Ingester or Observation of zen.kube-zen.io, and is left out"),
    };
    if !VERSIONS.contains(&version) {
        for converted in &mut objects {
            let unknown = UnmappedField {
                field: format!("apiVersion {version}"),
                advice: "isn't known, so that fields may have another meaning",
            };
            converted.unmapped.insert(0, unknown);
        }
    }
    Ok(objects)
}

/// Appends a converted object as YAML, after a comment that lists the old fields without a counterpart.
fn append_yaml(
    source_name: &str,
    converted: &Converted,
    text: &mut String,
) -> Result<(), serde_saphyr::ser::Error> {
    let mut object = serde_saphyr::to_string(&converted.object)?;
    if object.contains(is_terminal_control) {
        // The output stream escapes control characters, and YAML reads escapes only in quoted strings. So the object
        // is written as JSON, which quotes all strings and is valid YAML.
        object = format!("{:#}", converted.object);
    }
    if !text.is_empty() {
        text.push_str("---\n");
    }
    let heading_end = if converted.unmapped.is_empty() {
        "."
    } else {
        ". Without a counterpart:"
    };
    // Writing to a String can't fail.
    writeln!(text, "# From {source_name}{heading_end}").ok();
    for UnmappedField { field, advice: why } in &converted.unmapped {
        writeln!(text, "#   {}: {why}", one_line(field)).ok();
    }
    text.push_str(&object);
    if !text.ends_with('\n') {
        text.push('\n');
    }
    Ok(())
}

/// Returns the metadata that users set, which a converted object keeps: name, namespace, labels and annotations.
fn user_metadata(object: &Value) -> serde_json::Map<String, Value> {
    /// Annotation that `kubectl apply` writes for itself.
    const APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";
    let old = object.get("metadata").and_then(Value::as_object);
    let user_fields = ["name", "generateName", "namespace", "labels", "annotations"];
    let mut metadata = old.cloned().unwrap_or_default();
    metadata.retain(|name, _| user_fields.contains(&name.as_str()));
    if let Some(Value::Object(annotations)) = metadata.get_mut("annotations") {
        annotations.remove(APPLIED);
    }
    metadata.retain(|_, value| !fields::is_empty_value(value));
    metadata
}
