//! Makes the manifests for signals: sources of Observations such as Falco and Trivy. The Ingestor's spec is the text of
//! a file in `examples/`, so that it keeps its comments.

use std::ffi::OsStr;

use clap::{
    builder::{PossibleValue, TypedValueParser},
    error::ErrorKind,
};
use serde_json::{Value, json};

use super::{
    Args, Choices, KEEP_FOR, Manifest, Step,
    grant::{CORE_ACCOUNT, SYSTEM_NAMESPACE, source_rules},
    numbered, print_manifest,
};
use crate::senders::{NamedSender, SenderParser};
use api::{Ingestor, ingestor::Mapping};
use command::{Exit, Failure, Streams};

#[derive(Debug)]
pub(super) struct Signal {
    pub(super) name: &'static str,
    title: &'static str,
    /// A manifest that ends with the Ingestor's spec.
    example: &'static str,
    /// The `sample` of the catalogue's sender for the same tool.
    sender_sample: Option<&'static str>,
    /// The example's `mapping`. Its line stands right above `dedup:`.
    mapping: Option<Mapping>,
}

pub(super) static SIGNALS: [Signal; 5] = [
    Signal {
        name: "falco",
        title: "Alerts of Falco",
        example: include_str!("../../../../../examples/falco.yaml"),
        sender_sample: Some("falco.yaml"),
        mapping: None,
    },
    Signal {
        name: "trivy",
        title: "Vulnerabilities in the reports of the Trivy operator",
        example: include_str!("../../../../../examples/cluster/trivy-reports.yaml"),
        sender_sample: Some("trivy-operator.yaml"),
        mapping: Some(Mapping::Trivy),
    },
    Signal {
        name: "kyverno",
        title: "Failures in the PolicyReports of Kyverno",
        example: include_str!("../../../../../examples/cluster/policy-reports.yaml"),
        sender_sample: Some("policy-reporter.yaml"),
        mapping: Some(Mapping::Kyverno),
    },
    Signal {
        name: "kubernetes-warnings",
        title: "Warnings of Kubernetes",
        example: include_str!("../../../../../examples/cluster/warnings.yaml"),
        sender_sample: None,
        mapping: None,
    },
    Signal {
        name: "deployments",
        title: "What changes in Deployments",
        example: include_str!("../../../../../examples/cluster/deployment-changes.yaml"),
        sender_sample: None,
        mapping: None,
    },
];

/// The lines of an example that begin its informer, and that widen it to the cluster.
const INFORMER_LINE: &str = "    informer:\n";
const ALL_NAMESPACES_LINE: &str = "      allNamespaces: true\n";

/// The lines that name Kyverno's reports in its example, and those that `--openreports` prints instead.
const POLICY_REPORTS_LINES: &str =
    "group: wgpolicyk8s.io\n      version: v1alpha2\n      resource: policyreports\n";
const OPEN_REPORTS_LINES: &str =
    "group: openreports.io\n      version: v1alpha1\n      resource: reports\n";

/// Values for Falcosidekick's Helm chart, which takes headers only as one text, and has no value for the concurrency.
const FALCOSIDEKICK_VALUES: &str = r#"config:
  webhook: { address: "ENDPOINT", customHeaders: "X-Api-Key:VALUE" }
  extraEnv: [{ name: WEBHOOK_MAXCONCURRENTREQUESTS, value: "64" }]
enabled: true # without it, Falco's chart installs no Falcosidekick"#;

/// What `init` prints a manifest for.
#[derive(Clone, Copy, Debug)]
pub(super) enum Subject {
    Sender(NamedSender),
    Signal(&'static Signal),
}

/// Parses the name of a signal or a sender, and gives the names to shell completion.
#[derive(Clone, Copy, Debug)]
pub(super) struct SubjectParser;

impl TypedValueParser for SubjectParser {
    type Value = Subject;

    fn parse_ref(
        &self,
        command: &clap::Command,
        arg: Option<&clap::Arg>,
        value: &OsStr,
    ) -> Result<Subject, clap::Error> {
        match SIGNALS
            .iter()
            .find(|it| value.eq_ignore_ascii_case(it.name))
        {
            Some(signal) => Ok(Subject::Signal(signal)),
            None => SenderParser
                .parse_ref(command, arg, value)
                .map(Subject::Sender)
                .map_err(|error| misspelled_signal(value).unwrap_or(error)),
        }
    }

    fn possible_values(&self) -> Option<Box<dyn Iterator<Item = PossibleValue> + '_>> {
        let mut names: Vec<_> = SenderParser.possible_values()?.collect();
        names.extend(SIGNALS.iter().map(|it| PossibleValue::new(it.name)));
        Some(Box::new(names.into_iter()))
    }
}

/// Returns an error that names the signal from which `value` differs by one typing mistake, if there is one.
fn misspelled_signal(value: &OsStr) -> Option<clap::Error> {
    let typed = value.to_string_lossy().to_lowercase();
    let Signal { name, .. } = SIGNALS
        .iter()
        .find(|it| strsim::osa_distance(&typed, it.name) == 1)?;
    let message = format!(
        "there is no source {typed:?}; the nearest is {name}. `zen-fabric init` lists all\n"
    );
    Some(clap::Error::raw(ErrorKind::InvalidValue, message))
}

/// Says how to get Observations from the sender whose sample is this file.
pub(super) fn advice_for_sample(file: &str) -> String {
    match SIGNALS.iter().find(|it| it.sender_sample == Some(file)) {
        Some(Signal { name, .. }) => {
            format!("This makes no Observations. For those, run `zen-fabric init {name}` instead.")
        }
        None => format!("To make Observations of its events, see examples/{file}."),
    }
}

/// Refuses the flags for signals that don't apply to the subject.
pub(super) fn check_flags(args: &Args, subject: Option<Subject>) -> Result<(), Failure> {
    let signal = match subject {
        Some(Subject::Signal(signal)) => Some(signal),
        Some(Subject::Sender(_)) | None => None,
    };
    if args.openreports && !signal.is_some_and(Signal::watches_policy_reports) {
        return Err(Failure::usage("--openreports is only for kyverno"));
    }
    if args.expand && signal.is_none_or(|it| it.mapping.is_none()) {
        return Err(Failure::usage(
            "--expand is only for trivy and kyverno, which have a built-in mapping",
        ));
    }
    if signal.is_none() && (args.slack || args.all_namespaces) {
        let names = SIGNALS.each_ref().map(|it| it.name).join(", ");
        return Err(Failure::usage(format!(
            "--slack and --all-namespaces are for sources of Observations: {names}"
        )));
    }
    Ok(())
}

impl Signal {
    fn watches_policy_reports(&self) -> bool {
        self.example.contains(POLICY_REPORTS_LINES)
    }

    pub(super) fn print(&self, args: &Args, streams: &mut Streams<'_>) -> Result<Exit, Failure> {
        let signal = self.name;
        if args.to.is_some() || args.share || args.subscribe.is_some() || args.keep_for.is_some() {
            return Err(Failure::usage(format!(
                "{signal} makes Observations, and --to, --share, --subscribe and --keep-for are for a sender's requests: use --slack, or a sender that `zen-fabric init` lists"
            )));
        }
        let choices = Choices {
            name: args.name.as_deref().unwrap_or(signal),
            namespace: args.namespace.as_deref(),
            to: None,
            keep_for: KEEP_FOR,
            rbac: args.rbac.as_ref(),
        };
        let text = self.ingestor_text(&choices, args)?;
        let object: Value = serde_saphyr::from_str(&text)?;
        let ingestor: Ingestor = serde_json::from_value(object.clone())?;
        let informer = ingestor.spec.source.informer.as_ref();
        let mut objects = match informer {
            Some(informer) => {
                let rules = source_rules(informer, &ingestor.spec.expanded().dedup);
                choices.watch_grant(&rules, args.all_namespaces)
            }
            None if args.all_namespaces => {
                return Err(Failure::usage(format!(
                    "{signal} sends the alerts of all namespaces anyway: remove --all-namespaces"
                )));
            }
            None => Vec::new(),
        };
        objects.extend(args.slack.then(|| slack_destination(&choices, &ingestor)));
        // The grant covers the Ingestor's key too, but the Ingestor is printed from its text.
        objects.push(object);
        let mut objects = choices.with_grant(objects);
        objects.pop();
        let comments = self.comments(&choices, args, informer.is_none());
        let separator = if objects.is_empty() { "" } else { "---\n" };
        print_manifest(&Manifest { comments, objects }, streams)?;
        write!(streams.out, "{separator}{text}")?;
        Ok(Exit::Success)
    }

    fn ingestor_text(&self, choices: &Choices<'_>, args: &Args) -> Result<String, Failure> {
        let head = serde_saphyr::to_string(&json!({
            "apiVersion": format!("{}/v1", api::GROUP), "kind": "Ingestor", "metadata": choices.metadata(choices.name),
        }))?;
        let (_, spec) = self.example.rsplit_once("\nspec:\n").unwrap_or_default();
        let mut spec = spec
            .replace(
                &format!("{}-key", self.name),
                &format!("{}-key", choices.name),
            )
            .replace(ALL_NAMESPACES_LINE, "");
        if args.openreports {
            spec = spec.replace(POLICY_REPORTS_LINES, OPEN_REPORTS_LINES);
        }
        if args.all_namespaces {
            spec = spec.replace(
                INFORMER_LINE,
                &[INFORMER_LINE, ALL_NAMESPACES_LINE].concat(),
            );
        }
        if let Some(mapping) = self.mapping.filter(|_| args.expand) {
            spec = expanded(&spec, mapping);
        }
        Ok(format!("{head}spec:\n{spec}"))
    }

    fn comments(&self, choices: &Choices<'_>, args: &Args, is_webhook: bool) -> Vec<String> {
        let (name, kubectl) = (choices.name, choices.kubectl());
        let mut steps = Vec::new();
        steps.extend(choices.permission_step(is_webhook || args.slack, false));
        if is_webhook {
            steps.push(Step::new(
                "Create the Secret. VALUE is a random key, such as `openssl rand -hex 20` prints:",
                format!("{kubectl} create secret generic {name}-key --from-literal=secret='VALUE'"),
            ));
        }
        if args.slack {
            steps.push(Step::new(
                "In Slack, add an Incoming Webhook to your channel, and store its URL:",
                format!("{kubectl} create secret generic {name}-slack --from-literal=url='URL'"),
            ));
        }
        steps.push(Step::new(
            "Apply this file, and see that the Ingestor is ready:",
            format!("{kubectl} get ingestor {name}"),
        ));
        if is_webhook {
            steps.push(Step {
                heading: "Give Falcosidekick's Helm chart these values, with that ENDPOINT. In Falco's chart, they go under `falcosidekick`:".to_owned(),
                details: FALCOSIDEKICK_VALUES.lines().map(str::to_owned).collect(),
            });
        }
        steps.push(Step::new(
            "Look at the Observations:",
            format!("{kubectl} get observations -l zen.io/source={name}"),
        ));
        let mut lines = numbered(self.title.to_owned(), &steps);
        lines.push(String::new());
        if is_webhook {
            lines.push("Without WEBHOOK_MAXCONCURRENTREQUESTS=64, alerts are sent one at a time, so urgent ones wait behind a burst.".to_owned());
        }
        if self.watches_policy_reports() && !args.openreports {
            lines.push(
                "If Kyverno's chart has openreports.enabled, run init with --openreports."
                    .to_owned(),
            );
        }
        lines.push(if is_webhook {
            "Falcosidekick never retries: an alert that is refused or can't be sent is lost.".to_owned()
        } else if args.all_namespaces {
            format!("The grants are for cores that run as {CORE_ACCOUNT} in {SYSTEM_NAMESPACE}. Replace these names if yours differ.")
        } else {
            "This watches one namespace of a cluster. For all, run init with --all-namespaces.".to_owned()
        });
        lines
    }
}

/// Puts a mapping's text in place of its line. The text ends within `dedup`, which the spec's own entries continue.
fn expanded(spec: &str, mapping: Mapping) -> String {
    let mut text = String::new();
    for line in spec.split_inclusive('\n') {
        if line.starts_with("  mapping:") {
            let lines = mapping.text().split_inclusive('\n');
            text.extend(lines.flat_map(|line| ["  ", line]));
        } else if line != "  dedup:\n" {
            text.push_str(line);
        }
    }
    text
}

/// Returns a Destination for the Ingestor's Observations, and for our own announcements about it.
fn slack_destination(choices: &Choices<'_>, ingestor: &Ingestor) -> Value {
    let name = choices.name;
    let slack = json!({ "secretRef": { "name": format!("{name}-slack") } });
    // An announcement that names no Ingestor goes to every channel, and not to none.
    let is_own = format!(
        "event.source == 'zen-fabric' && event.?details.?ingestor.orValue('{name}') == '{name}'"
    );
    let when = if ingestor.spec.source.webhook.is_some() {
        // Falco's reports about itself are `info`. So are ends of remediations, which `minSeverity` would also drop.
        format!("event.source == '{name}' && event.severity != 'info' || {is_own}")
    } else {
        format!("event.source == '{name}' || {is_own}")
    };
    let is_scanner = ingestor.spec.dedup.until_absent_for.is_some();
    let spec = if is_scanner {
        json!({ "slack": slack, "when": when, "every": "1h" })
    } else {
        json!({ "slack": slack, "when": when })
    };
    choices.object("Destination", &spec)
}
