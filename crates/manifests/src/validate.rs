//! `zen-fabric validate`: checks objects in files as an API server would, and finds faults that an API server can't
//! see.
//!
//! ```text
//!  files ──▶ documents ──▶ server: the embedded API's store, asked to create each and keep nothing
//!                    └───▶ lints: expressions, filters that decide nothing, paths, Secrets
//! ```

mod lints;
mod server;
mod trial;

use std::{collections::BTreeMap, fmt, fs, io, path::PathBuf};

use ::delivery::Rules;

pub use decide::documents::{self, Document, Input, Unreadable};
pub use lints::Level;

use self::{
    lints::Accepted,
    server::{Complaint, DEFAULT_NAMESPACE, Server, Verdict},
};
use api::{
    Destination, RemediationRule, ZenAgentRemediation,
    remediation::{Action, Verify},
    tenant,
};
use command::{Exit, Failure, Streams, cluster::text_at};

/// The arguments of `zen-fabric validate`.
#[derive(clap::Args, Debug)]
pub struct Args {
    /// YAML or JSON files, which may have several documents; `-` is standard input
    #[arg(required = true, value_name = "FILE")]
    pub files: Vec<PathBuf>,
    /// Also show what valid files would do with this: a captured request, or objects as `kubectl get --output json`
    /// prints them. Findings then go to standard error
    #[arg(long = "try", value_name = "FILE")]
    pub tried: Option<PathBuf>,
}

/// Maximum size of a file that is read, in bytes: an object may have 1.5 MiB on a server, and a file of a thousand
/// Ingestors has about one.
const MAX_BYTES: u64 = 64 * 1_024 * 1_024;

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

/// Result of validating all files.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// Errors and warnings about the Kubernetes objects in the files, in the order of the YAML or JSON documents.
    pub findings: Vec<Finding>,
    /// Files that can't be read as YAML or JSON.
    pub unreadable: Vec<Unreadable>,
    /// Number of documents that were validated.
    pub checked: usize,
    /// Objects that weren't validated, since this program doesn't know their kinds. Each is named as `Kind
    /// namespace/name`.
    pub foreign: Vec<String>,
}

/// Validates the Kubernetes objects in the files, and prints the complaints.
pub fn run(args: &Args, streams: &mut Streams<'_>) -> Result<Exit, Failure> {
    let mut inputs = Vec::new();
    let mut unreadable = Vec::new();
    for file in &args.files {
        match read_input(file, streams) {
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
        write!(streams.out, "{report}")?;
        return Ok(report.exit());
    };
    write!(streams.err, "{report}")?;
    let usage_error =
        |error: &dyn fmt::Display| Failure::usage(format!("{}: {error}", file.display()));
    let sample = read_input(file, streams).map_err(|error| usage_error(&error))?;
    let documents: Vec<Document> = inputs
        .iter()
        .filter_map(|it| documents::read(it).ok())
        .flatten()
        .collect();
    let valid: Vec<_> = documents
        .iter()
        .filter(|document| report.is_valid(document))
        .collect();
    let text = trial::run(&valid, &sample).map_err(|error| usage_error(&error))?;
    if text.is_empty() {
        writeln!(
            streams.err,
            "{}: no valid object in these files accepts it",
            file.display()
        )?;
    }
    write!(streams.out, "{text}")?;
    Ok(report.exit())
}

/// Reads a file, or standard input.
pub(super) fn read_input(file: &PathBuf, streams: &mut Streams<'_>) -> io::Result<Input> {
    use io::Read as _;

    let mut bytes = Vec::new();
    let is_stdin = file.as_os_str() == "-";
    let size = if is_stdin {
        (&mut *streams.input)
            .take(MAX_BYTES + 1)
            .read_to_end(&mut bytes)?
    } else {
        fs::File::open(file)?
            .take(MAX_BYTES + 1)
            .read_to_end(&mut bytes)?
    };
    if u64::try_from(size).is_ok_and(|size| size > MAX_BYTES) {
        return Err(io::Error::other(format!(
            "is larger than {MAX_BYTES} bytes"
        )));
    }
    Ok(Input {
        name: file.display().to_string(),
        text: decode_text(bytes)?,
    })
}

/// Decodes the text of a file in UTF-8, or in UTF-16, which older shells of Windows write for `kubectl get … >
/// file`.
fn decode_text(bytes: Vec<u8>) -> io::Result<String> {
    let unit: fn([u8; 2]) -> u16 = match bytes.get(..2) {
        Some([0xff, 0xfe]) => u16::from_le_bytes,
        Some([0xfe, 0xff]) => u16::from_be_bytes,
        Some(_) | None => {
            let text = String::from_utf8(bytes);
            return text.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error));
        }
    };
    let (pairs, _) = bytes.as_chunks::<2>();
    let text = char::decode_utf16(pairs.iter().copied().map(unit));
    let text: Result<String, _> = text.collect();
    text.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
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
    let mut findings: Vec<Vec<Finding>> = vec![Vec::new(); documents.len()];
    let mut server = Server::new();
    let mut accepted = Vec::new();
    let mut secrets = Vec::new();
    for (document, findings) in documents.iter().zip(&mut findings) {
        let mut add = |level, complaint| findings.push(Finding::new(document, level, complaint));
        match server.judge(&document.object) {
            Verdict::Foreign => {
                report.foreign.push(document.title());
                continue;
            }
            Verdict::Refused(complaints) => {
                for complaint in complaints {
                    add(Level::Error, complaint);
                }
            }
            Verdict::Accepted(object, mut complaints) => {
                match kind(&document.object) {
                    "Ingestor" => match serde_json::from_value(object) {
                        Ok(ingestor) => accepted.push(Accepted { document, ingestor }),
                        // The server's own words come first.
                        Err(_) if !complaints.is_empty() => {}
                        Err(error) => complaints.push(Complaint::whole_object(error.to_string())),
                    },
                    "Destination" => complaints.extend(destination_fault(object)),
                    "RemediationRule" => complaints.extend(rule_fault(object)),
                    "ZenAgentRemediation" => complaints.extend(remediation_fault(object)),
                    "Secret" => secrets.push(document),
                    "Namespace" => complaints.extend(namespace_faults(&document.object)),
                    _ => {}
                }
                for complaint in complaints {
                    add(Level::Error, complaint);
                }
            }
        }
        for (field, new_name) in document.renamed() {
            let message = format!(
                "kubectl reads this name as {new_name}, since it has no quotes: put it in quotes"
            );
            add(Level::Warning, Complaint { field, message });
        }
        for field in document.needing_quotes() {
            let message =
                "kubectl can't read a `?` within { } or [ ]: put the value in quotes".to_owned();
            add(Level::Error, Complaint { field, message });
        }
        report.checked += 1;
    }
    let single = accepted.iter().flat_map(|entry| {
        let parsed = lints::lint_ingestor(&entry.ingestor).into_iter();
        parsed.map(|(level, complaint)| (entry.document, level, complaint))
    });
    let duplicates = duplicate_documents(&documents);
    for (document, level, complaint) in single
        .chain(lints::lint_across_documents(&accepted, &secrets))
        .chain(duplicates)
    {
        let index = documents
            .iter()
            .position(|candidate| std::ptr::eq(candidate, document));
        if let Some(findings) = index.and_then(|index| findings.get_mut(index)) {
            findings.push(Finding::new(document, level, complaint));
        }
    }
    report.findings = findings.into_iter().flatten().collect();
    report
}

pub(crate) fn kind(object: &serde_json::Value) -> &str {
    text_at(object, "/kind")
}

/// Returns the first fault in the CEL expressions or the signature of a Destination.
fn destination_fault(object: serde_json::Value) -> Option<Complaint> {
    let spec = match serde_json::from_value::<Destination>(object) {
        Ok(destination) => destination.spec,
        Err(error) => return Some(Complaint::whole_object(error.to_string())),
    };
    if let Err((field, error)) = Rules::new(&spec) {
        return Some(Complaint {
            field: format!("spec.{field}"),
            message: error.to_string(),
        });
    }
    let sign = spec.webhook?.sign?;
    sign.mtls.is_some().then(|| Complaint {
        field: "spec.webhook.sign".to_owned(),
        message: "can't be mtls: gateways show receivers no certificate".to_owned(),
    })
}

/// Returns the first fault in the patch or the CEL expression of a remediation.
fn remediation_fault(object: serde_json::Value) -> Option<Complaint> {
    match serde_json::from_value::<ZenAgentRemediation>(object) {
        Ok(one) => action_fault(&one.spec.action, one.spec.verify.as_ref()),
        Err(error) => Some(Complaint::whole_object(error.to_string())),
    }
}

/// Returns the first fault in the patch or the CEL expressions of a `RemediationRule`.
fn rule_fault(object: serde_json::Value) -> Option<Complaint> {
    let spec = match serde_json::from_value::<RemediationRule>(object) {
        Ok(rule) => rule.spec,
        Err(error) => return Some(Complaint::whole_object(error.to_string())),
    };
    let wrong = remedy::rules::Rule::new(&spec).err();
    let wrong = wrong.map(|(field, error)| Complaint {
        field: format!("spec.{field}"),
        message: error.to_string(),
    });
    wrong.or_else(|| action_fault(&spec.action.change, spec.verify.as_ref()))
}

fn action_fault(action: &Action, verify: Option<&Verify>) -> Option<Complaint> {
    let patch = action.patch.as_deref().map(remedy::plan::read);
    if let Some(Err(refusal)) = patch {
        return Some(Complaint::whole_object(refusal.message));
    }
    let error = remedy::verify::compile(verify?).err()?;
    Some(Complaint {
        field: "spec.verify.expression".to_owned(),
        message: error.to_string(),
    })
}

/// Returns the faults in the annotations of a Namespace that limit the webhook requests to all its Ingestors, for
/// example their number per second.
fn namespace_faults(namespace: &serde_json::Value) -> Vec<Complaint> {
    let annotations = namespace.pointer("/metadata/annotations").cloned();
    let annotations = annotations.and_then(|value| serde_json::from_value(value).ok());
    let complaint = tenant::complaints(&annotations.unwrap_or_default()).into_iter();
    complaint
        .map(|complaint| Complaint {
            field: "metadata.annotations".to_owned(),
            message: complaint.to_string(),
        })
        .collect()
}

/// Returns the documents that describe the same object as an earlier document.
fn duplicate_documents(documents: &[Document]) -> Vec<(&Document, Level, Complaint)> {
    let mut first: BTreeMap<String, &Document> = BTreeMap::new();
    let mut found = Vec::new();
    for document in documents {
        let text = |pointer| {
            document
                .object
                .pointer(pointer)
                .and_then(serde_json::Value::as_str)
        };
        let (Some(version), Some(name)) = (text("/apiVersion"), text("/metadata/name")) else {
            continue;
        };
        let namespace = text("/metadata/namespace").unwrap_or(DEFAULT_NAMESPACE);
        let group = version.split_once('/').map_or("", |(group, _)| group);
        let key = format!("{group}/{}/{namespace}/{name}", kind(&document.object));
        match first.get(&key) {
            None => {
                first.insert(key, document);
            }
            // Files that can be applied by themselves each have their namespace.
            Some(earlier) if kind(&document.object) == "Namespace" && earlier.object == document.object => {}
            Some(earlier) => found.push((
                document,
                Level::Error,
                Complaint {
                    field: "metadata.name".to_owned(),
                    message: format!(
                        "document {} of {} is the same object: what is applied last replaces the other",
                        earlier.number, earlier.file
                    ),
                },
            )),
        }
    }
    found
}

impl Complaint {
    fn whole_object(message: String) -> Self {
        Self {
            field: String::new(),
            message,
        }
    }
}

impl Finding {
    fn new(document: &Document, level: Level, complaint: Complaint) -> Self {
        Self {
            file: document.file.clone(),
            document: document.number,
            object: document.title(),
            level,
            line: document.line(&complaint.field),
            field: complaint.field,
            message: complaint.message,
        }
    }
}

impl Report {
    /// Returns the exit code for the report. 0: all documents are valid; 1: some are invalid; 2: a file can't be
    /// read.
    #[must_use]
    pub fn exit(&self) -> Exit {
        if !self.unreadable.is_empty() {
            Exit::Usage
        } else if self.invalid() > 0 {
            Exit::Failure
        } else {
            Exit::Success
        }
    }

    fn is_valid(&self, document: &Document) -> bool {
        let is_about = |finding: &&Finding| {
            (&finding.file, finding.document) == (&document.file, document.number)
        };
        let mut findings = self.findings.iter().filter(is_about);
        !findings.any(|finding| finding.level == Level::Error)
    }

    /// Returns the number of invalid documents.
    #[must_use]
    pub fn invalid(&self) -> usize {
        let mut places: Vec<(&str, usize)> = self
            .findings
            .iter()
            .filter(|finding| finding.level == Level::Error)
            .map(|finding| (finding.file.as_str(), finding.document))
            .collect();
        places.sort_unstable();
        places.dedup();
        places.len()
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
        let invalid = self.invalid();
        writeln!(
            f,
            "{} valid, {invalid} invalid",
            self.checked.saturating_sub(invalid)
        )
    }
}

#[cfg(test)]
mod tests;
