//! `zen-fabric init`: prints the manifest for a sender or a signal, headed by the steps that remain. Does no I/O.

mod grant;
mod service_url;
mod sharing;
mod signals;

use std::{ops::RangeInclusive, time::Duration};

use http::Uri;
use serde_json::{Map, Value, json};

use self::signals::{SIGNALS, Subject, SubjectParser};
use crate::{
    replicas,
    send::parse_url,
    senders::{CATALOGUE, Checked, RANDOM_KEY, Sender},
};
use api::{
    annotations::{DELIVER_TO, REPLY_FROM},
    duration,
};
use command::{Exit, Failure, Streams, output::table};

/// Default of `--keep-for`, which covers a weekend.
const KEEP_FOR: &str = "72h";

/// The values of `output.keepFor` that the CRD allows.
const KEEP_FOR_BOUNDS: RangeInclusive<Duration> =
    Duration::from_mins(1)..=Duration::from_hours(720);

/// Largest `maxBodyBytes` with the history and two Destinations: gateways allow 64 MiB for all outputs together.
const MAX_BODY_FOR_THREE_OUTPUTS: u64 = 64 * 1_024 * 1_024 / 3;

/// Schemes that sign with every key of a Secret. The others use one, and a new key must not replace it unasked.
const SIGN_WITH_ALL_KEYS: [&str; 3] = ["standardWebhooks", "stripe", "pagerduty"];

/// Maximum length of a DNS label, which names an Ingestor and a namespace.
const MAX_NAME_CHARS: usize = 63;

/// The arguments of `zen-fabric init`.
#[derive(clap::Args, Debug)]
#[command(group = clap::ArgGroup::new("subject").multiple(true).args(["positional_sender", "sender", "subscribe"]))]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub struct Args {
    /// Name of the sender, such as paddle, or of a source of Observations, such as falco; without it, all are listed
    #[arg(value_name = "SENDER", group = "recipe", value_parser = SubjectParser, hide_possible_values = true)]
    positional_sender: Option<Subject>,
    /// The same as SENDER
    #[arg(long, value_name = "NAME", group = "recipe", value_parser = SubjectParser, hide_possible_values = true)]
    sender: Option<Subject>,
    /// URL of the service that gets the events; without it, they are only kept
    #[arg(long, value_name = "URL", requires = "subject", value_parser = parse_url)]
    to: Option<Uri>,
    /// Share the events with other teams, through a Destination with `subscribers`
    #[arg(long, requires = "recipe", conflicts_with_all = ["to", "subscribe"])]
    share: bool,
    /// Get the events that another team shares. A sender then only chooses the signature and the events' types
    #[arg(long, value_name = "NAMESPACE/DESTINATION", value_parser = sharing::parse_source)]
    subscribe: Option<sharing::Source>,
    /// Namespace of the objects; default: the one in which you apply them
    #[arg(short, long, requires = "subject", value_parser = parse_name)]
    namespace: Option<String>,
    /// Name of the objects, and the last part of the endpoint's URL; default: the sender's
    #[arg(long, requires = "subject", value_parser = parse_name)]
    name: Option<String>,
    /// Name of the Destination, such as that of your service; default: that of the other objects
    #[arg(long, value_name = "NAME", requires = "to", conflicts_with = "share", value_parser = parse_name)]
    destination: Option<String>,
    /// Time for which the history keeps each request, 1m to 720h; default: 72h
    #[arg(long, value_name = "DURATION", requires = "subject", value_parser = parse_keep_for)]
    keep_for: Option<String>,
    /// Also print the Role and its binding that let gateways read the Secrets. The value is their account; default:
    /// zen-system:zen-fabric-gateway
    #[arg(long, value_name = "NAMESPACE:NAME", requires = "subject", value_parser = grant::parse_account)]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "zen-system:zen-fabric-gateway")]
    rbac: Option<grant::Account>,
    /// For trivy, kyverno, kubernetes-warnings and deployments: watch the whole cluster. The Observations stay in --namespace
    #[arg(short = 'A', long, requires = "namespace")]
    all_namespaces: bool,
    /// For a source of Observations: also print a Destination that sends them to Slack
    #[arg(long, requires = "subject")]
    slack: bool,
    /// For kyverno: watch the Reports of openreports.io, and not the policy reports of wgpolicyk8s.io
    #[arg(long, requires = "subject")]
    openreports: bool,
    /// For trivy and kyverno: print the whole text of the built-in mapping, which you can change, and upgrades don't
    #[arg(long, requires = "subject")]
    expand: bool,
}

/// Returns the time as the CRD takes it, which is as typed where possible.
fn parse_keep_for(text: &str) -> Result<String, String> {
    let time = replicas::duration(text)?;
    if !KEEP_FOR_BOUNDS.contains(&time) {
        let (min, max) = KEEP_FOR_BOUNDS.into_inner();
        let text = text.to_owned();
        return Err(duration::Error::Bounds { text, min, max }.to_string());
    }
    Ok(match duration::parse(text) {
        Ok(_) => text.to_owned(),
        Err(_) => duration::format(time),
    })
}

fn parse_name(text: &str) -> Result<String, String> {
    let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    let is_label = (1..=MAX_NAME_CHARS).contains(&text.len()) && text.bytes().all(is_allowed);
    if is_label && text.trim_matches('-') == text {
        return Ok(text.to_owned());
    }
    Err(format!(
        "want up to {MAX_NAME_CHARS} lower-case letters and digits, with `-` only between them"
    ))
}

/// Runs `zen-fabric init`.
pub fn run(args: &Args, streams: &mut Streams<'_>) -> Result<Exit, Failure> {
    let subject = args.positional_sender.or(args.sender);
    signals::check_flags(args, subject)?;
    let named = match subject {
        Some(Subject::Signal(signal)) => return signal.print(args, streams),
        Some(Subject::Sender(named)) => Some(named),
        None => None,
    };
    let namespace = args.namespace.as_deref();
    let to = args.to.as_ref();
    let to = to.map(|url| service_url::resolvable(url, namespace, streams));
    let choices = |name| Choices {
        name,
        namespace,
        to: None,
        keep_for: args.keep_for.as_deref().unwrap_or(KEEP_FOR),
        rbac: args.rbac.as_ref(),
    };
    let (to, name) = (to.transpose()?, args.name.as_deref());
    let manifest = match (named, &args.subscribe) {
        (_, Some(source)) => {
            let default_name = named.map_or_else(|| source.ingestor_name(), |(name, _)| name);
            let choices = Choices {
                to,
                ..choices(name.unwrap_or(default_name))
            };
            choices
                .subscriber(source, named.map(|(_, sender)| sender), streams)?
                .with_destination(args.destination.as_deref())
        }
        (Some((sender_name, sender)), None) => {
            let choices = Choices {
                to,
                ..choices(name.unwrap_or(sender_name))
            };
            let setup = Setup { sender, choices };
            if args.share {
                setup.publisher(sender_name)?
            } else {
                setup
                    .manifest()
                    .with_destination(args.destination.as_deref())
            }
        }
        (None, None) => {
            streams.out.write_all(list_senders().as_bytes())?;
            writeln!(
                streams.err,
                "Next: zen-fabric init NAME -n NAMESPACE --to URL"
            )?;
            let names = SIGNALS.each_ref().map(|it| it.name).join("|");
            writeln!(
                streams.err,
                "For Observations: zen-fabric init {names} -n NAMESPACE --slack"
            )?;
            return Ok(Exit::Success);
        }
    };
    print_manifest(&manifest, streams)?;
    Ok(Exit::Success)
}

fn print_manifest(manifest: &Manifest, streams: &mut Streams<'_>) -> Result<(), Failure> {
    for line in &manifest.comments {
        writeln!(streams.out, "{}", format!("# {line}").trim_end())?;
    }
    let documents: Result<Vec<_>, _> = manifest
        .objects
        .iter()
        .map(serde_saphyr::to_string)
        .collect();
    streams.out.write_all(documents?.join("---\n").as_bytes())?;
    Ok(())
}

fn list_senders() -> String {
    let rows = CATALOGUE
        .iter()
        .map(|(name, sender)| [name.as_str(), &sender.title, sender.scheme()]);
    let rows = [["NAME", "SENDER", "SCHEME"]].into_iter().chain(rows);
    table(&rows.map(|row| row.map(str::to_owned)).collect::<Vec<_>>())
}

/// The lines of the comments, and the objects below them.
struct Manifest {
    comments: Vec<String>,
    objects: Vec<Value>,
}

impl Manifest {
    /// Gives the Destination a name of its own, also where the Ingestor refers to it.
    fn with_destination(mut self, name: Option<&str>) -> Self {
        let Some(name) = name else {
            return self;
        };
        for object in &mut self.objects {
            let places: &[&str] = match object.get("kind").and_then(Value::as_str) {
                Some("Destination") => &["/metadata/name"],
                _ => &[
                    "/spec/output/destinations/0/name",
                    "/spec/source/webhook/response/after",
                ],
            };
            for place in places {
                if let Some(value) = object.pointer_mut(place) {
                    *value = name.into();
                }
            }
        }
        self
    }
}

/// The user's choices for the objects.
struct Choices<'a> {
    name: &'a str,
    namespace: Option<&'a str>,
    to: Option<Uri>,
    keep_for: &'a str,
    rbac: Option<&'a grant::Account>,
}

struct Setup<'a> {
    sender: &'a Sender,
    choices: Choices<'a>,
}

fn numbered(title: String, steps: &[Step]) -> Vec<String> {
    let mut lines = vec![title, String::new()];
    for (step, number) in steps.iter().zip(1..) {
        lines.push(format!("{number}. {}", step.heading));
        lines.extend(step.details.iter().map(|line| format!("     {line}")));
    }
    lines
}

/// Returns the `sign` with which a Destination signs as the sender does, with the key in this Secret.
fn signing_entry(sender: &Sender, secret_name: &str) -> Value {
    let (scheme, mut entry) = (sender.scheme(), sender.signing_entry(secret_name));
    if !SIGN_WITH_ALL_KEYS.contains(&scheme)
        && let Some(Value::Object(secret)) = entry.pointer_mut(&format!("/{scheme}/secretRef"))
    {
        secret.insert("key".to_owned(), "secret".into());
    }
    entry
}

impl Choices<'_> {
    /// Returns the Destination for a team's service, with the settings that the sender's recipe needs.
    fn service(&self, url: String, sender: Option<&Sender>, sign: Value) -> Value {
        let mut http = sender.map(|it| it.http.clone()).unwrap_or_default();
        http.insert("url".to_owned(), url.into());
        http.insert("sign".to_owned(), sign);
        self.object("Destination", &json!({ "http": http }))
    }

    fn metadata(&self, name: &str) -> Map<String, Value> {
        let mut metadata = Map::from_iter([("name".to_owned(), name.into())]);
        metadata.extend(
            self.namespace
                .map(|namespace| ("namespace".to_owned(), namespace.into())),
        );
        metadata
    }

    fn object(&self, kind: &str, spec: &Value) -> Value {
        let metadata = self.metadata(self.name);
        json!({ "apiVersion": format!("{}/v1", api::GROUP), "kind": kind, "metadata": metadata, "spec": spec })
    }

    fn kubectl(&self) -> String {
        self.namespace
            .map_or_else(|| "kubectl".to_owned(), |name| format!("kubectl -n {name}"))
    }

    fn permission_step(&self, reads_keys: bool, needs_reply: bool) -> Option<Step> {
        let mut details = Vec::new();
        if reads_keys && self.rbac.is_none() {
            details.push("Let gateways read the keys: with gateway.secretsByName, as in production, run init with --rbac. Otherwise:".to_owned());
            details.push(format!(
                "{} apply -f deploy/rbac/secrets.yaml   # opens all its Secrets",
                self.kubectl()
            ));
        }
        if let Some(url) = &self.to
            && let Some(host) = service_url::host_to_allow(url)
        {
            let namespace = self.namespace.unwrap_or("NAMESPACE");
            let annotate = |annotation| {
                format!(
                    "kubectl annotate namespace {namespace} '{annotation}={host}'   # or add it to that list"
                )
            };
            details.extend(needs_reply.then(|| annotate(REPLY_FROM)));
            if host.contains(&format!(".{namespace}.svc")) {
                details.push("Unless the chart has gateway.deliverToOwnServices:".to_owned());
            }
            details.extend(service_url::looks_private(url).then(|| annotate(DELIVER_TO)));
        }
        let heading = "Once, by an administrator (not needed with `zen-fabric dev`):".to_owned();
        (!details.is_empty()).then_some(Step { heading, details })
    }
}

impl Setup<'_> {
    fn manifest(&self) -> Manifest {
        let objects = std::iter::once(self.ingestor()).chain(self.destination());
        Manifest {
            comments: self.comments(),
            objects: self.choices.with_grant(objects.collect()),
        }
    }

    fn key_name(&self) -> String {
        format!("{}-webhook", self.choices.name)
    }

    /// Returns the name of the Secret with which the Destination signs, if it can't use the sender's.
    fn signing_secret(&self) -> Option<String> {
        (self.choices.to.is_some() && self.sender.needs_own_signature())
            .then(|| format!("{}-signing", self.choices.name))
    }

    fn ingestor(&self) -> Value {
        let mut webhook = self.sender.webhook.clone();
        webhook.insert(
            "auth".to_owned(),
            json!([self.sender.auth_entry(&self.key_name())]),
        );
        if !self.sender.event_type_from.is_empty() {
            webhook.insert(
                "eventTypeFrom".to_owned(),
                json!(self.sender.event_type_from),
            );
        }
        if self.sender.needs_reply() {
            self.connect_reply(&mut webhook);
        }
        let output = if self.choices.to.is_some() {
            json!({ "destinations": [{ "name": self.choices.name }], "keepFor": self.choices.keep_for })
        } else {
            json!({ "keepFor": self.choices.keep_for })
        };
        self.choices.object(
            "Ingestor",
            &json!({ "source": { "webhook": webhook }, "output": output }),
        )
    }

    /// Names the Destination whose reply the sender gets. Without one, removes the fields that need it.
    fn connect_reply(&self, webhook: &mut Map<String, Value>) {
        let Value::Object(response) = webhook.entry("response").or_insert_with(|| json!({})) else {
            return;
        };
        if self.choices.to.is_some() {
            response.insert("after".to_owned(), self.choices.name.into());
        } else {
            response.remove("timeout");
            webhook.remove("reply");
        }
    }

    fn sign(&self) -> Value {
        if let Some(name) = self.signing_secret() {
            return json!({ "standardWebhooks": { "secretRef": { "name": name } } });
        }
        signing_entry(self.sender, &self.key_name())
    }

    fn destination(&self) -> Option<Value> {
        let url = self.choices.to.as_ref()?.to_string();
        Some(self.choices.service(url, Some(self.sender), self.sign()))
    }

    fn comments(&self) -> Vec<String> {
        let sender = self.sender;
        let mut lines = numbered(format!("Webhooks of {}", sender.title), &self.steps());
        let is_second_hand = sender.checked == Checked::SecondHand;
        let max_body = sender.webhook.get("maxBodyBytes").and_then(Value::as_u64);
        let is_full = self.choices.to.is_some() && max_body > Some(MAX_BODY_FOR_THREE_OUTPUTS);
        let remarks = [
            sender.remark_on_batches().map(str::to_owned),
            (sender.needs_reply() && self.choices.to.is_none())
                .then(|| "The sender gets no reply until you run init again with --to.".to_owned()),
            is_full.then(|| {
                format!("If you add a second Destination, events above {MAX_BODY_FOR_THREE_OUTPUTS} bytes get 413.")
            }),
            is_second_hand
                .then(|| "This recipe is second-hand: try it with a real event.".to_owned()),
            sender
                .retries
                .as_ref()
                .map(|retries| format!("The sender's retries: {retries}.")),
            sender
                .docs
                .as_ref()
                .map(|url| format!("Its documentation: {url}")),
            sender.sample.as_deref().map(signals::advice_for_sample),
        ];
        lines.push(String::new());
        lines.extend(
            sender
                .notes
                .iter()
                .cloned()
                .chain(remarks.into_iter().flatten()),
        );
        lines
    }

    /// Returns the steps, in an order in which the endpoint works by the time that the sender tests it.
    fn steps(&self) -> Vec<Step> {
        let (sender, kubectl) = (self.sender, self.choices.kubectl());
        let reads_keys = sender.key.is_some() || self.signing_secret().is_some();
        let mut steps = Vec::new();
        steps.extend(
            self.choices
                .permission_step(reads_keys, sender.needs_reply()),
        );
        steps.extend(self.signing_secret().map(|secret| Step::new(
            "Create the Secret with which your service verifies the gateway, by Standard Webhooks:",
            format!("{kubectl} create secret generic {secret} --from-literal=secret=\"whsec_$(openssl rand -base64 24)\""),
        )));
        steps.push(Step::new(
            "Apply this file, and look up the ENDPOINT:",
            format!("{kubectl} get ingestor {}", self.choices.name),
        ));
        let mut details = sender.steps.clone();
        if sender.key.is_none() {
            details.push("Apply this file again once you have changed it.".to_owned());
        }
        let at_provider = Some(Step {
            heading: format!("At {}:", sender.title),
            details,
        });
        let last_steps = if sender.has_key_beforehand() {
            [self.key_step(), at_provider]
        } else {
            [at_provider, self.key_step()]
        };
        steps.extend(last_steps.into_iter().flatten());
        steps
    }

    fn key_step(&self) -> Option<Step> {
        let (key, name) = (self.sender.key.as_deref()?, self.key_name());
        let (kind, command) = if self.sender.has_public_key() {
            ("ConfigMap", format!("configmap {name} --from-literal=key"))
        } else {
            (
                "Secret",
                format!("secret generic {name} --from-literal=secret"),
            )
        };
        // Hexadecimal digits need no escapes in a URL.
        let hint = if key == RANDOM_KEY {
            ", such as `openssl rand -hex 20` prints"
        } else {
            ""
        };
        let command = format!("{} create {command}='VALUE'", self.choices.kubectl());
        Some(Step::new(
            &format!("Create the {kind}. VALUE is {key}{hint}:"),
            command,
        ))
    }
}

/// A numbered step in the comments, with its commands or instructions.
struct Step {
    heading: String,
    details: Vec<String>,
}

impl Step {
    fn new(heading: &str, command: String) -> Self {
        Self {
            heading: heading.to_owned(),
            details: vec![command],
        }
    }
}
