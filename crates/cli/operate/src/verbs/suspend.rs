//! `zen-fabric suspend` and `resume`: set a Destination's `spec.enabled`.

use kube::Resource as _;
use serde_json::json;

use super::{ingestors::list_ingestors, name_of, parse_name};
use crate::namespace::{Namespace, NamespaceFlags};
use api::{Destination, names::is_subdomain};
use command::{Environment, Exit, Failure, Streams, cluster, output::Format};

/// The arguments of `zen-fabric suspend` and `zen-fabric resume`.
#[derive(clap::Args, Debug)]
pub struct Args {
    /// Name of the Destination
    #[arg(value_parser = |text: &str| parse_name("destination", text))]
    destination: String,
    /// Check the change and print its warnings, but don't make it
    #[arg(long)]
    dry_run: bool,
    /// Print text, or JSON
    #[arg(short, long, value_enum, ignore_case = true, default_value_t = Format::Text)]
    output: Format,
    #[command(flatten)]
    cluster: NamespaceFlags,
}

pub async fn suspend(
    args: &Args,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    run(false, args, environment, streams).await
}

pub async fn resume(
    args: &Args,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    run(true, args, environment, streams).await
}

async fn run(
    enabled: bool,
    args: &Args,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let name = name_of(&args.destination);
    check_name(name)?;
    let namespace = args.cluster.namespace([&args.destination], environment)?;
    let warnings = set_enabled(&namespace, name, enabled, args.dry_run).await?;
    let qualified = format!("{}/{name}", namespace.name);
    let suffix = if args.dry_run { " (dry run)" } else { "" };
    match args.output {
        Format::Json => streams.print_json(
            &json!({ "destination": qualified, "enabled": enabled, "dryRun": args.dry_run }),
        )?,
        Format::Text if enabled => writeln!(streams.out, "{qualified} resumed{suffix}")?,
        Format::Text => writeln!(
            streams.out,
            "{qualified} suspended{suffix}: its events wait until `zen-fabric resume {qualified}`"
        )?,
    }
    for warning in warnings {
        writeln!(streams.err, "warning: {warning}")?;
    }
    Ok(Exit::Success)
}

fn check_name(name: &str) -> Result<(), Failure> {
    let invalid = || Failure::usage(format!("{name:?} is not the name of a Destination"));
    is_subdomain(name).then_some(()).ok_or_else(invalid)
}

/// Changes the Destination `name`, and returns warnings.
pub async fn set_enabled(
    namespace: &Namespace,
    name: &str,
    enabled: bool,
    is_dry_run: bool,
) -> Result<Vec<String>, Failure> {
    check_name(name)?;
    let collection = Destination::url_path(&(), Some(&namespace.name));
    let query = if is_dry_run { "?dryRun=All" } else { "" };
    let object = format!("destination {}/{name}", namespace.name);
    let patch = json!({ "spec": { "enabled": enabled } });
    match cluster::merge_patch(
        &namespace.api,
        object,
        format!("{collection}/{name}{query}"),
        &patch,
    )
    .await
    {
        Err(failure) if failure.cause.code() == Some(403) => {
            let advice = "This edits the Destination, which the role `edit` allows and zen-fabric-resend doesn't";
            return Err(format!("{failure}. {advice}").into());
        }
        result => result?,
    };
    if enabled {
        return Ok(Vec::new());
    }
    Ok(
        match list_ingestors(&namespace.api, Some(&namespace.name)).await {
            Ok(ingestors) => {
                let failing_over = ingestors
                    .iter()
                    .filter(|it| it.failover_destination == name);
                failing_over.map(|ingestor| format!(
                "the Ingestor {} has placement.failover, so its new events will go to another region and be delivered there. To hold them, suspend {name} in every region",
                ingestor.name
            )).collect::<Vec<_>>()
            }
            Err(failure) => vec![format!(
                "it is unknown whether placement.failover will send the events to another region: {}",
                failure.in_one_line()
            )],
        },
    )
}
