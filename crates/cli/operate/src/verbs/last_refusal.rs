//! `zen-fabric describe destination`: shows the last response with which a Destination's receiver refused something.

use futures::future::join_all;
use serde_json::json;

use super::{name_of, parse_name};
use crate::{
    events::one_line,
    gateways::answer_of,
    journals::Silent,
    namespace::{Namespace, NamespaceFlags},
    process::Client,
    session::Levels,
};
use admin::last_refusals::ShownRefusal;
use api::{Destination, names::is_subdomain, session::Level};
use command::{Environment, Exit, Failure, Streams, output::Format};
use ops::kube::call;

#[derive(clap::Args, Debug)]
pub(super) struct Args {
    /// Name of the Destination
    #[arg(value_parser = |text: &str| parse_name("destination", text))]
    name: String,
    /// Print text, or JSON
    #[arg(short, long, value_enum, ignore_case = true, default_value_t = Format::Text)]
    output: Format,
}

pub(super) async fn run(
    args: &Args,
    cluster: &NamespaceFlags,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let name = name_of(&args.name);
    let namespace = cluster.namespace([&args.name], environment)?;
    let levels = Levels::exactly(Level::Payloads);
    let gateways = Box::pin(cluster.gateways(&namespace, levels, environment)).await?;
    let survey = gateways.survey().await;
    let clients = gateways.journals(survey, Silent::Fails).await.clients;
    let results = join_all(clients.iter().map(Client::last_refusals)).await;
    let (mut exit, mut refusals) = (Exit::Success, Vec::new());
    for (client, result) in clients.iter().zip(results) {
        let answer = answer_of(client, result, &mut exit, streams)?;
        refusals.extend(answer.unwrap_or_default().items);
    }
    refusals.retain(|it| it.destination == name);
    let last = refusals.into_iter().max_by_key(|it| it.at);
    if last.is_none() {
        require_destination(&namespace, name).await?;
    }
    let destination = format!("{}/{name}", namespace.name);
    match args.output {
        Format::Json => {
            let refusal = last
                .map(|it| json!({ "at": it.at, "message": it.message, "response": it.response }));
            streams.print_json(&json!({ "destination": destination, "lastRefusal": refusal }))?;
        }
        Format::Text => write!(
            streams.out,
            "Destination:  {destination}\n{}",
            describe(last)
        )?,
    }
    Ok(exit)
}

/// A user who may not read Destinations gets no error, and so only misses the hint at a typo.
async fn require_destination(namespace: &Namespace, name: &str) -> Result<(), Failure> {
    let is_missing = !is_subdomain(name)
        || call::get::<Destination>(&namespace.api, Some(&namespace.name), name)
            .await
            .is_err_and(|it| it.cause.is_object_missing());
    if is_missing {
        let namespace = &namespace.name;
        return Err(format!(
            "there is no Destination {name} in the namespace {namespace}: check the name, and -n"
        )
        .into());
    }
    Ok(())
}

fn describe(refusal: Option<ShownRefusal>) -> String {
    let Some(refusal) = refusal else {
        return "Last refusal: none. Gateways keep one for a day, or until they restart\n"
            .to_owned();
    };
    let response = refusal.response.as_deref().unwrap_or("(empty)");
    format!(
        "Last refusal: {:.0}\nFailure:      {}\nResponse:     {}\n",
        refusal.at,
        one_line(&refusal.message),
        one_line(response)
    )
}
