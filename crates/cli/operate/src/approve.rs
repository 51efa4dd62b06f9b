//! `zen-fabric approve`: shows what a remediation changes, and records the user's decision about it.

pub mod outcome;
pub mod plan;
pub mod record;

use std::{io, time::Duration};

use kube::Client;

use self::{
    outcome::{Outcome, await_outcome},
    plan::{Plan, check_allowed},
    record::{NotRecorded, ShownVersion},
};
use crate::terminal::read_answer;
use api::{ZenAgentRemediation, remediation::Decision};
use command::{
    Environment, Exit, Failure, Streams,
    connection::{ClusterFlags, qualified_name},
    output::Format,
};
use ops::kube::call;

/// After this time, the command says how to follow the remediation.
const WAIT_FOR_OUTCOME: Duration = Duration::from_secs(10);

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

#[derive(Debug, thiserror::Error)]
#[error("{0:?} is no remediation: write NAMESPACE/NAME, or NAME with --namespace")]
struct InvalidName(String);

/// Shows a remediation's plan, asks for confirmation, writes the decision to `spec.approval`, and waits for the
/// outcome.
pub async fn run(
    args: &Args,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let named = qualified_name(&args.remediation, args.namespace.as_deref())?;
    if args.remediation.matches('/').count() > 1 || args.remediation.split('/').any(str::is_empty) {
        return Err(Failure::usage(InvalidName(args.remediation.clone())));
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
    check_allowed(&args.remediation, &remediation, decision)?;
    write!(streams.out, "{}", Plan::of(&remediation, decision))?;
    if !args.yes && !confirm(&format!("{decision:?}"), streams)? {
        writeln!(streams.out, "nothing is decided")?;
        return Ok(Exit::Failure);
    }
    let seen = ShownVersion::of(&remediation);
    let generation = match record::record(client, (namespace, name), &seen, decision).await {
        // Unwrapped, so that the program recognizes refused credentials.
        Err(NotRecorded::Api(failure)) => return Err((*failure).into()),
        recorded => recorded?,
    };
    let outcome = await_outcome(
        client,
        (namespace, name),
        decision,
        generation,
        WAIT_FOR_OUTCOME,
    )
    .await?;
    writeln!(streams.out, "{outcome}")?;
    if matches!(outcome, Outcome::Continues(_)) {
        writeln!(
            streams.out,
            "kubectl -n {namespace} get zarem {name} --watch"
        )?;
    }
    Ok(Exit::from_success(!matches!(outcome, Outcome::NotDone(_))))
}

fn confirm(question: &str, streams: &mut Streams<'_>) -> Result<bool, Failure> {
    write!(streams.out, "{question}? [y/N] ")?;
    streams.out.flush()?;
    let answer = read_answer(streams)?.to_lowercase();
    Ok(answer == "y" || answer == "yes")
}
