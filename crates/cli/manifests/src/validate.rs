//! `zen-fabric validate`: checks objects in files as an API server would, and finds faults that it can't see.
//!
//! ```text
//!  files ──▶ documents ──▶ server: the embedded API's store, asked to create each and keep nothing
//!                    └───▶ lints: expressions, filters that decide nothing, paths, Secrets
//! ```

mod kept;
mod lints;
mod namespace;
mod replies;
mod server;
mod sharing;
mod trial;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt, fs, io,
    path::{Path, PathBuf},
    ptr,
};

use ::delivery::Rules;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

pub use decide::documents::{self, Document, Input, Unreadable};
pub use lints::Level;

use self::{
    lints::Accepted,
    server::{DEFAULT_NAMESPACE, Server, Verdict},
};
use crate::objects::kind;
use api::{
    Destination, RemediationRule, ZenAgentRemediation,
    receiver::{ForwardSpec, ReceiverSpec},
    remediation::{Action, Verify},
};
use command::{Exit, Failure, Streams, output::Format, request::read_bounded};
use decide::forward::SharingCondition;
use delivery::shape::{MessageShape, Shape};

/// The arguments of `zen-fabric validate`.
#[derive(clap::Args, Debug)]
pub struct Args {
    /// YAML or JSON files, which may have several documents; `-` is standard input
    #[arg(required = true, value_name = "FILE")]
    pub files: Vec<PathBuf>,
    /// Also show what valid files would do with this: a JSON payload, a captured request, the lines of `get events
    /// --payloads`, or objects as `kubectl get --output json` prints them; `-` is standard input. It shows the
    /// Observations, and the request for each `http` Destination. Findings then go to standard error
    #[arg(long = "try", value_name = "FILE")]
    pub tried: Option<PathBuf>,
    /// Print text or JSON
    #[arg(short, long, value_enum, default_value_t = Format::Text)]
    pub output: Format,
}

/// One complaint about one document in a validated file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    pub file: String,
    /// The document's number in the file, from 1.
    pub document: usize,
    /// Kind, namespace and name of the object.
    pub object: String,
    /// Severity of the complaint, which says whether the document is invalid.
    pub level: Level,
    /// Path of the field; empty for the whole object.
    pub field: String,
    /// Line of the field in the file, if the text is YAML.
    pub line: Option<u64>,
    pub message: String,
}

/// A [`Finding`] without its document. The empty field stands for the whole object.
#[derive(Clone, Debug)]
struct Complaint {
    level: Level,
    field: String,
    message: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// Errors and warnings, in the order of the documents.
    pub findings: Vec<Finding>,
    /// Files that can't be read as YAML or JSON.
    pub unreadable: Vec<Unreadable>,
    /// Number of documents that were validated.
    pub checked: usize,
    /// Objects of unknown kinds, which weren't validated, each as `Kind namespace/name`.
    pub foreign: Vec<String>,
}

/// Validates the Kubernetes objects in the files, and prints the findings. With `--try FILE`, it also dry-runs the
/// valid objects on the sample in that file. That result then goes to stdout, and the findings to stderr.
pub fn run(args: &Args, streams: &mut Streams<'_>) -> Result<Exit, Failure> {
    let mut inputs = Vec::new();
    let mut unreadable = Vec::new();
    for file in &args.files {
        match read_input(file, streams).and_then(require_content) {
            Ok(input) => inputs.push(input),
            Err(error) => unreadable.push(Unreadable {
                file: file.display().to_string(),
                message: error.to_string(),
            }),
        }
    }
    let mut report = validate(&inputs);
    report.unreadable.splice(0..0, unreadable);
    let Some(file) = &args.tried else {
        match args.output {
            Format::Text => write!(streams.out, "{report}")?,
            Format::Json => streams.print_json(&report.to_json(None))?,
        }
        return Ok(report.exit());
    };
    write!(streams.err, "{report}")?;
    let name = file.display();
    let usage_error = |error: &dyn fmt::Display| Failure::usage(format!("{name}: {error}"));
    let bytes = read_bytes(file, streams).map_err(|error| usage_error(&error))?;
    let documents = inputs.iter().flat_map(documents::read).flatten();
    let valid: Vec<_> = documents
        .filter(|document| report.is_valid(document))
        .collect();
    let trial = trial::run(&valid, &bytes).map_err(|error| usage_error(&error))?;
    if trial.is_empty() {
        writeln!(
            streams.err,
            "{name}: no valid object in these files accepts it"
        )?;
    }
    match args.output {
        Format::Text => write!(streams.out, "{trial}")?,
        Format::Json => streams.print_json(&report.to_json(Some(&trial)))?,
    }
    Ok(report.exit())
}

/// Fails for a file without objects: the command that should have filled it has probably failed.
fn require_content(input: Input) -> io::Result<Input> {
    if documents::read(&input).is_ok_and(|documents| documents.is_empty()) {
        return Err(io::Error::other("has no objects"));
    }
    Ok(input)
}

/// Reads a file, or standard input, as text.
pub(super) fn read_input(file: &Path, streams: &mut Streams<'_>) -> io::Result<Input> {
    let bytes = read_bytes(file, streams)?;
    let text =
        decide::media::decode_file(&bytes).map_err(|why| io::Error::other(why.to_string()))?;
    let text = text.into_owned();
    let name = file.display().to_string();
    Ok(Input { name, text })
}

fn read_bytes(file: &Path, streams: &mut Streams<'_>) -> io::Result<Vec<u8>> {
    if file.as_os_str() == "-" {
        return read_bounded(&mut *streams.input);
    }
    read_bounded(fs::File::open(file)?)
}

/// Validates the Kubernetes objects in these texts. Does no I/O: the same texts give the same report.
#[must_use]
pub fn validate(inputs: &[Input]) -> Report {
    let mut report = Report::default();
    let mut documents = Vec::new();
    for input in inputs {
        match documents::read(input) {
            Ok(parsed) => documents.extend(parsed),
            Err(error) => report.unreadable.push(error),
        }
    }
    let mut server = Server::new();
    let (mut accepted, mut secrets, mut complaints) = (Vec::new(), Vec::new(), Vec::new());
    for document in &documents {
        let mut faults = match server.dry_run_create(&document.object) {
            Verdict::Foreign => {
                report.foreign.push(document.title());
                continue;
            }
            Verdict::Refused(faults) => faults,
            Verdict::Accepted(object, mut faults) => {
                match kind(&document.object) {
                    "Ingestor" => match parse(object) {
                        Ok(ingestor) => accepted.push(Accepted { document, ingestor }),
                        // The server's complaints are reported instead of the parser's.
                        Err(_) if !faults.is_empty() => {}
                        Err(fault) => faults.push(fault),
                    },
                    "Destination" => {
                        faults.extend(check_destination(object, &document.object).err());
                    }
                    "RemediationRule" => faults.extend(check_rule(object).err()),
                    "ZenAgentRemediation" => faults.extend(check_remediation(object).err()),
                    "Secret" => secrets.push(document),
                    "Namespace" => faults.extend(namespace::faults(&document.object)),
                    _ => {}
                }
                faults
            }
        };
        faults.extend(quoting_faults(document));
        complaints.extend(faults.into_iter().map(|fault| (document, fault)));
        report.checked += 1;
    }
    complaints.extend(lints::lint(&accepted, &secrets));
    complaints.extend(replies::lint(&accepted, &documents));
    complaints.extend(sharing::lint(&accepted, &documents));
    complaints.extend(duplicate_documents(&documents));
    for document in &documents {
        let its_own = complaints.extract_if(.., |(about, _)| ptr::eq(*about, document));
        report
            .findings
            .extend(its_own.map(|(_, complaint)| complaint.locate(document)));
    }
    report
}

fn parse<K: DeserializeOwned>(object: Value) -> Result<K, Complaint> {
    serde_json::from_value(object).map_err(|why| error("", why))
}

/// Warns of unquoted keys that `kubectl` coerces (`on` to `true`), and rejects unquoted values that it can't parse.
fn quoting_faults(document: &Document) -> Vec<Complaint> {
    let coerced_keys = document.renamed().into_iter().map(|(field, coerced_to)| {
        let why = format!(
            "kubectl reads this name as {coerced_to}, since it has no quotes: put it in quotes"
        );
        warning(field, why)
    });
    let why = "kubectl can't read a `?` within { } or [ ]: put the value in quotes";
    let unreadable = document.needing_quotes().into_iter();
    coerced_keys
        .chain(unreadable.map(|field| error(field, why)))
        .collect()
}

/// Checks the CEL expressions and the signature of a Destination. `object` has the defaults, unlike `as_written`.
fn check_destination(object: Value, as_written: &Value) -> Result<(), Complaint> {
    let spec = parse::<Destination>(object)?.spec;
    let rules = Rules::new(&spec).map_err(|(field, why)| error(format!("spec.{field}"), why))?;
    let Some(receiver) = spec.receiver() else {
        return Ok(());
    };
    if let Some((field, why)) = receiver.unusable_scheme() {
        return Err(error(field, why));
    }
    let invalid = match receiver {
        ReceiverSpec::Forward(ForwardSpec::Http(http)) => Shape::new(http).err(),
        ReceiverSpec::Forward(ForwardSpec::Kafka(kafka)) => MessageShape::for_kafka(kafka).err(),
        ReceiverSpec::Forward(ForwardSpec::Nats(nats)) => MessageShape::for_nats(nats).err(),
        ReceiverSpec::Forward(ForwardSpec::Subscribers(teams)) => {
            let when = teams.when.as_deref().map(SharingCondition::new).transpose();
            when.map_err(|why| error("spec.subscribers.when", why))?;
            if let Some(why) = teams
                .when
                .as_deref()
                .and_then(mapping_lints::sharing::why_never_true)
            {
                return Err(error("spec.subscribers.when", why));
            }
            if teams
                .namespace_selector
                .as_ref()
                .is_some_and(api::destination::NamespaceSelector::admits_all)
            {
                let why = "is empty, so it admits all namespaces";
                return Err(warning("spec.subscribers.namespaceSelector", why));
            }
            None
        }
        ReceiverSpec::Slack(_)
        | ReceiverSpec::Teams(_)
        | ReceiverSpec::PagerDuty(_)
        | ReceiverSpec::Webhook(_) => None,
    };
    if let Some(invalid) = invalid {
        return Err(error(invalid.field, invalid.why));
    }
    if let Some(advice) = rules.when_advice() {
        let why = format!("skips the Observations on which it fails: {advice}");
        return Err(warning("spec.when", why));
    }
    if as_written.pointer("/spec/every").is_none() {
        return Ok(());
    }
    if !receiver.is_chat() {
        let why = "has no effect: only slack and teams collect Observations into one message";
        return Err(warning("spec.every", why));
    }
    if let Some(pace) = delivery::slower_pace(&spec) {
        return Err(warning("spec.every", format!("is too short: {pace}")));
    }
    Ok(())
}

fn check_remediation(object: Value) -> Result<(), Complaint> {
    let spec = parse::<ZenAgentRemediation>(object)?.spec;
    check_action(&spec.action, spec.verify.as_ref())
}

fn check_rule(object: Value) -> Result<(), Complaint> {
    let spec = parse::<RemediationRule>(object)?.spec;
    remedy::rules::Rule::new(&spec).map_err(|(field, why)| error(format!("spec.{field}"), why))?;
    check_action(&spec.action.change, spec.verify.as_ref())
}

/// Checks the patch of a remediation, and the CEL expression that verifies its effect.
fn check_action(action: &Action, verify: Option<&Verify>) -> Result<(), Complaint> {
    if let Some(patch) = &action.patch {
        remedy::plan::parse_patch(patch).map_err(|refusal| error("", refusal.message))?;
    }
    if let Some(verify) = verify {
        remedy::verify::compile(verify).map_err(|why| error("spec.verify.expression", why))?;
    }
    Ok(())
}

/// Returns the documents that describe the same object as an earlier document.
fn duplicate_documents(documents: &[Document]) -> Vec<(&Document, Complaint)> {
    let mut first_by_key = BTreeMap::new();
    let mut duplicates = Vec::new();
    for document in documents {
        let object = &document.object;
        let text = |pointer| object.pointer(pointer).and_then(Value::as_str);
        let (Some(version), Some(name)) = (text("/apiVersion"), text("/metadata/name")) else {
            continue;
        };
        let namespace = text("/metadata/namespace").unwrap_or(DEFAULT_NAMESPACE);
        let group = version.split_once('/').map_or("", |(group, _)| group);
        let key = format!("{group}/{}/{namespace}/{name}", kind(object));
        let first = *first_by_key.entry(key).or_insert(document);
        // Self-contained files often repeat the same Namespace, which is harmless.
        let is_same_namespace = kind(object) == "Namespace" && first.object == *object;
        if !ptr::eq(first, document) && !is_same_namespace {
            let why = format!(
                "document {} of {} is the same object: what is applied last replaces the other",
                first.number, first.file
            );
            duplicates.push((document, error("metadata.name", why)));
        }
    }
    duplicates
}

fn error(field: impl Into<String>, message: impl ToString) -> Complaint {
    Complaint::new(Level::Error, field, message)
}

fn warning(field: impl Into<String>, message: impl ToString) -> Complaint {
    Complaint::new(Level::Warning, field, message)
}

impl Complaint {
    fn new(level: Level, field: impl Into<String>, message: impl ToString) -> Self {
        Self {
            level,
            field: field.into(),
            message: message.to_string(),
        }
    }

    /// Makes a finding of the complaint, with the place of its field in `document`.
    fn locate(self, document: &Document) -> Finding {
        Finding {
            file: document.file.clone(),
            document: document.number,
            object: document.title(),
            level: self.level,
            line: document.line(&self.field),
            field: self.field,
            message: self.message,
        }
    }
}

impl Report {
    /// Returns the exit code. 0: all documents are valid; 1: some are invalid; 2: a file can't be read.
    #[must_use]
    pub fn exit(&self) -> Exit {
        if !self.unreadable.is_empty() {
            Exit::Usage
        } else if self.invalid_count() > 0 {
            Exit::Failure
        } else {
            Exit::Success
        }
    }

    pub(crate) fn errors(&self) -> impl Iterator<Item = &Finding> {
        let findings = self.findings.iter();
        findings.filter(|finding| finding.level == Level::Error)
    }

    fn to_json(&self, trial: Option<&trial::Trial>) -> Value {
        let finding = |it: &Finding| {
            let level = if it.level == Level::Error {
                "error"
            } else {
                "warning"
            };
            json!({
                "file": it.file, "line": it.line, "document": it.document, "object": it.object,
                "level": level, "field": it.field, "message": it.message,
            })
        };
        let unreadable = |it: &Unreadable| json!({ "file": it.file, "message": it.message });
        let invalid = self.invalid_count();
        json!({
            "valid": self.checked.saturating_sub(invalid),
            "invalid": invalid,
            "findings": self.findings.iter().map(finding).collect::<Value>(),
            "unreadable": self.unreadable.iter().map(unreadable).collect::<Value>(),
            "notChecked": self.foreign,
            "trial": trial,
        })
    }

    fn is_valid(&self, document: &Document) -> bool {
        let mut errors = self.errors();
        !errors.any(|error| error.file == document.file && error.document == document.number)
    }

    #[must_use]
    pub fn invalid_count(&self) -> usize {
        let places = self.errors().map(|error| (&error.file, error.document));
        places.collect::<BTreeSet<_>>().len()
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.file)?;
        if let Some(line) = self.line {
            write!(f, ":{line}")?;
        }
        write!(f, ": document {}, {}: ", self.document, self.object)?;
        if self.level == Level::Warning {
            f.write_str("warning: ")?;
        }
        if !self.field.is_empty() {
            write!(f, "{}: ", self.field)?;
        }
        f.write_str(&self.message)
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for error in &self.unreadable {
            writeln!(f, "{error}")?;
        }
        for finding in &self.findings {
            writeln!(f, "{finding}")?;
        }
        for title in &self.foreign {
            writeln!(
                f,
                "not checked, of a kind that this build does not know: {title}"
            )?;
        }
        let invalid = self.invalid_count();
        let valid = self.checked.saturating_sub(invalid);
        writeln!(f, "{valid} valid, {invalid} invalid")
    }
}

#[cfg(test)]
mod tests;
