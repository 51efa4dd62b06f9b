//! `zen-fabric approve`: shows what a remediation changes, and records the user's decision about it.

use std::{io, mem, time::Duration};

use kube::{Client, Resource as _};
use serde_json::{Value, json};

use crate::terminal::read_answer;
use api::{
    RemediationStatus, ZenAgentRemediation,
    remediation::{Decision, Phase},
};
use command::{
    Environment, Exit, Failure, Streams, cluster,
    connection::{ClusterFlags, qualified_name},
    output::Format,
};
use ops::kube::{call, failure::Failure as ApiFailure};

/// Interval at which the remediation is read after the decision, for 10 seconds at most.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
const MAX_POLLS: usize = 40;

/// The arguments of `zen-fabric approve`.
#[derive(clap::Args, Debug)]
pub struct Args {
    /// The `ZenAgentRemediation` to decide on, as `kubectl get zarem -A` lists it
    #[arg(value_name = "[NAMESPACE/]NAME")]
    remediation: String,
    /// Namespace of the remediation [default: that of the context]
    #[arg(short, long, value_name = "NAMESPACE")]
    namespace: Option<String>,
    /// Deny the remediation, so that it never makes its change
    #[arg(long)]
    deny: bool,
    /// Undo the remediation: put back the values that its patch has changed
    #[arg(long, conflicts_with = "deny")]
    undo: bool,
    /// Don't ask for confirmation
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    cluster: ClusterFlags,
    /// Print text, or the remediation as JSON at the end; the text then goes to standard error
    #[arg(short, long, value_enum, default_value_t = Format::Text)]
    output: Format,
}

/// Reason why no decision about the remediation is written.
#[derive(Debug, thiserror::Error)]
enum Error {
    #[error("{0:?} is no remediation: write NAMESPACE/NAME, or NAME with --namespace")]
    Name(String),
    #[error("{name} can't be {verb} while it is {phase}{why}")]
    Phase {
        name: String,
        verb: &'static str,
        phase: &'static str,
        why: String,
    },
    #[error(
        "{0} has no plan yet. If this lasts, remediation is off: set the chart's value remediation.enabled"
    )]
    NoPlan(String),
}

/// Shows a remediation's plan, asks for confirmation, writes the decision to `spec.approval`, and waits for the
/// outcome.
pub async fn run(
    args: &Args,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let named = qualified_name(&args.remediation, args.namespace.as_deref())?;
    if args.remediation.matches('/').count() > 1 || args.remediation.split('/').any(str::is_empty) {
        return Err(Failure::usage(Error::Name(args.remediation.clone())));
    }
    let (client, _) = args.cluster.connect(environment)?;
    let parts = named.as_deref().and_then(|named| named.split_once('/'));
    let (namespace, name) =
        parts.unwrap_or_else(|| (client.default_namespace(), &args.remediation));
    if args.output == Format::Text {
        return decide(args, &client, namespace, name, streams).await;
    }
    let mut dialogue = Streams {
        input: &mut *streams.input,
        out: &mut *streams.err,
        told: Box::new(io::sink()),
        err: &mut io::sink(),
    };
    let exit = decide(args, &client, namespace, name, &mut dialogue).await?;
    let remediation: ZenAgentRemediation = call::get(&client, Some(namespace), name).await?;
    streams.print_json(&remediation)?;
    Ok(exit)
}

async fn decide(
    args: &Args,
    client: &Client,
    namespace: &str,
    name: &str,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let remediation: ZenAgentRemediation = call::get(client, Some(namespace), name).await?;
    let decision = match (args.deny, args.undo) {
        (true, _) => Decision::Deny,
        (_, true) => Decision::Undo,
        _ => Decision::Approve,
    };
    let plan_digest = plan_to_decide(&args.remediation, &remediation, decision)?;
    print_plan(&remediation, decision, streams)?;
    let decision_name = format!("{decision:?}");
    if !args.yes && !confirm(&decision_name, streams)? {
        writeln!(streams.out, "nothing is decided")?;
        return Ok(Exit::Failure);
    }
    let user = current_user(client).await?;
    let approval = json!({ "decision": decision_name, "plan": plan_digest, "by": user });
    let path = ZenAgentRemediation::url_path(&(), Some(namespace));
    let write_approval = async |approval: &Value| {
        let patch = json!({
            "metadata": { "uid": remediation.metadata.uid }, "spec": { "approval": approval },
        });
        let object = format!("remediation {}", args.remediation);
        cluster::merge_patch(client, object, format!("{path}/{name}"), &patch).await
    };
    // An identical patch wouldn't change the object, so no core would act on it. The old approval is cleared first.
    if serde_json::to_value(&remediation.spec.approval)? == approval {
        write_approval(&Value::Null).await?;
    }
    let patched = write_approval(&approval).await?;
    let generation = patched.pointer("/metadata/generation");
    let generation = generation.and_then(Value::as_i64);
    await_outcome(client, namespace, name, decision, generation, streams).await
}

/// Returns the digest of the plan, which a decision must name. Fails if the phase doesn't allow the decision.
fn plan_to_decide(
    name: &str,
    remediation: &ZenAgentRemediation,
    decision: Decision,
) -> Result<String, Error> {
    let status = remediation.status.clone().unwrap_or_default();
    let (name, condition) = (name.to_owned(), condition_suffix(&status));
    let is_allowed = match decision {
        Decision::Approve | Decision::Deny => status.phase == Some(Phase::Proposed),
        Decision::Undo => matches!(status.phase, Some(Phase::Succeeded | Phase::Failed)),
    };
    match status.plan {
        Some(plan) if is_allowed => Ok(plan),
        _ if status.phase.is_none() && condition.is_empty() => Err(Error::NoPlan(name)),
        _ => {
            let phase = status.phase.map_or("not planned", Phase::as_str);
            let verb = match decision {
                Decision::Approve => "approved",
                Decision::Deny => "denied",
                Decision::Undo => "undone",
            };
            let can_undo = matches!(status.phase, Some(Phase::Succeeded | Phase::Failed))
                && remediation.spec.action.patch.is_some()
                && status.changed_at.is_some();
            let advice = if can_undo {
                ". To restore the former values, use --undo"
            } else {
                ""
            };
            Err(Error::Phase {
                name,
                verb,
                phase,
                why: format!("{condition}{advice}"),
            })
        }
    }
}

/// Returns the message of the remediation's condition, with a colon before it; empty if there is none.
fn condition_suffix(status: &RemediationStatus) -> String {
    let ready = status.conditions.first();
    ready.map_or_else(String::new, |ready| format!(": {}", ready.message))
}

fn print_plan(
    remediation: &ZenAgentRemediation,
    decision: Decision,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let spec = &remediation.spec;
    let mut status = remediation.status.clone().unwrap_or_default();
    let target = &spec.target;
    let in_namespace = target.namespace.as_ref();
    let in_namespace = in_namespace.map(|name| format!(" in namespace {name}"));
    let verb = match (&spec.action.delete, &spec.action.restart) {
        (Some(_), _) => "deletes",
        (_, Some(_)) => "restarts",
        _ if decision == Decision::Undo => "restores",
        _ => "patches",
    };
    writeln!(
        streams.out,
        "{} {verb} {}/{}{}",
        remediation.metadata.name.as_deref().unwrap_or_default(),
        target.kind,
        target.name,
        in_namespace.unwrap_or_default(),
    )?;
    if decision == Decision::Undo {
        for change in &mut status.changes {
            mem::swap(&mut change.before, &mut change.after);
        }
    }
    let changes: Vec<String> = status.changes.iter().map(ToString::to_string).collect();
    for change in &changes {
        writeln!(streams.out, "  {change}")?;
    }
    // The status redacts possible secrets as `…`. The approver may read the patch, so it is shown in full.
    let is_hidden = changes.iter().any(|change| change.contains('…'));
    if is_hidden && let Ok(Some(patch)) = remedy::plan::patch(remediation) {
        let which = if decision == Decision::Undo {
            "patch to undo"
        } else {
            "patch"
        };
        writeln!(
            streams.out,
            "… is text that may be secret. The {which} is {patch}"
        )?;
    }
    if let Some(rule) = &spec.rule {
        writeln!(
            streams.out,
            "Rule: {}",
            delivery::formats::one_line(&rule.name)
        )?;
    }
    if let Some(cause) = remedy::announcement::cause(remediation) {
        writeln!(streams.out, "Cause: {cause}")?;
    }
    if decision == Decision::Undo {
        let note = "This restores the former values, except where somebody has changed them since.";
        writeln!(streams.out, "{note}")?;
    }
    if decision == Decision::Approve {
        for warning in remedy::announcement::warnings(&status) {
            writeln!(streams.out, "Warning: {warning}")?;
        }
    }
    Ok(())
}

fn confirm(question: &str, streams: &mut Streams<'_>) -> Result<bool, Failure> {
    write!(streams.out, "{question}? [y/N] ")?;
    streams.out.flush()?;
    let answer = read_answer(streams)?.to_lowercase();
    Ok(answer == "y" || answer == "yes")
}

/// Returns the user's name, as the API server knows it; `dev` for the API of `dev`, which has no users.
async fn current_user(client: &Client) -> Result<String, ApiFailure> {
    let uri = "/apis/authentication.k8s.io/v1/selfsubjectreviews".to_owned();
    let review = json!({
        "apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview",
    });
    match cluster::create(client, "your name".to_owned(), uri, &review).await {
        Ok(review) => Ok(cluster::text_at(&review, "/status/userInfo/username").to_owned()),
        Err(failure) if failure.cause.code() == Some(404) => Ok("dev".to_owned()),
        Err(failure) => Err(failure),
    }
}

/// Prints what the remediation does after the decision, or how to follow it if it takes more than 10 seconds.
async fn await_outcome(
    client: &Client,
    namespace: &str,
    name: &str,
    decision: Decision,
    generation: Option<i64>,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let mut last_condition = String::new();
    for _ in 0..MAX_POLLS {
        tokio::time::sleep(POLL_INTERVAL).await;
        let remediation: ZenAgentRemediation = call::get(client, Some(namespace), name).await?;
        let status = remediation.status.unwrap_or_default();
        let is_running = status.phase == Some(Phase::Running);
        if status.observed_generation < generation || is_running {
            last_condition = condition_suffix(&status);
            continue;
        }
        let phase = status.phase.map_or("", Phase::as_str);
        writeln!(streams.out, "{phase}{}", condition_suffix(&status))?;
        let expected = match decision {
            Decision::Approve => Phase::Succeeded,
            Decision::Deny => Phase::Denied,
            Decision::Undo => Phase::Undone,
        };
        return Ok(Exit::from_success(status.phase == Some(expected)));
    }
    writeln!(
        streams.out,
        "It continues{last_condition}\nkubectl -n {namespace} get zarem {name} --watch"
    )?;
    Ok(Exit::Success)
}
