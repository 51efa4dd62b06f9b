//! `zen-fabric region drain`: lets other regions take the events of this one, and waits until the events that are
//! already here are processed.
//!
//! Whoever removes a region goes by what this says. So it calls a region empty only where statuses say so, somebody
//! writes them, and no gateway knows better.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use kube::{Client, Resource as _};
use serde_json::Value;

use super::{FleetFlags, Mark, gateways};
use crate::{
    check,
    fleet::{Error as Unread, FleetClient},
    replicas::duration,
};
use api::Ingestor;
use base::time::{Clock as _, SystemClock};
use command::{Environment, Exit, Failure, Streams, cluster};
use ops::kube::failure::Failure as Refused;

/// Interval at which the command checks which events are left in the drained region.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Time without new or waiting events after which a drained region counts as empty. Its own gateways learn of the
/// drain within 2 s, and those of other regions half a second later. Ingestors' statuses show events some seconds
/// after they came.
const CALM: Duration = Duration::from_secs(10);

/// Shortest time after which the command can say that a region is empty: [`CALM`], the 10 s without new or waiting
/// events, and 5 s to see that a core leads the fleet. Without running cores, nobody would report waiting events.
const LEAST: Duration = Duration::from_secs(15);

/// Interval at which the command prints what it waits for while a region becomes empty.
const TELL_EVERY: Duration = Duration::from_secs(10);

/// Maximum number of Ingestors that a message lists by name; all are counted.
const NAMED: usize = 5;

#[derive(clap::Args, Debug)]
pub(super) struct Args {
    #[command(flatten)]
    place: FleetFlags,
    /// How long to wait until no event is left in this region, 15s at least; the region stays drained also after
    /// that
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = duration)]
    timeout: Duration,
}

/// Reason why the command can't say that the drained region is empty.
#[derive(Debug, thiserror::Error)]
enum Error {
    #[error(
        "after {waited:?} events still come here or wait here, of {}: those of Ingestors that are held wait until that ends, cores must run (zen-fabric check), and another region must take what comes (zen-fabric region status). The region stays drained, and this command can be repeated",
        named(.left)
    )]
    Left { waited: Duration, left: Vec<String> },
    #[error(
        "after {waited:?} it isn't known whether events are left here: {}. The region stays drained, and this command can be repeated",
        .why.join("; ")
    )]
    Unknown { waited: Duration, why: Vec<String> },
}

/// Result of the check whether events are left in a drained region.
enum Found {
    /// The drained region has processed all events of the Ingestors whose new events go to other regions. The list
    /// has every Ingestor, also those whose events still come to this region.
    Empty(Vec<IngestorEvents>),
    /// Events of these Ingestors still wait in the region, or new ones have come within the last 10 s.
    Left(Vec<String>),
    /// No waiting event was found, but there may be some. The texts say why that isn't certain.
    Unknown(Vec<String>),
}

impl Found {
    /// Returns a sentence about what the command waits for until the region is empty. `None`: it is empty.
    fn told(&self) -> Option<String> {
        match self {
            Self::Empty(_) => None,
            Self::Left(left) => Some(format!(
                "waiting for events of {}: none may be left here, and none may have come for {CALM:?}",
                named(left)
            )),
            Self::Unknown(why) => Some(why.join("; ")),
        }
    }
}

/// Returns a text with the first of these names, and the number of the others.
fn named(names: &[String]) -> String {
    let first: Vec<_> = names.iter().take(NAMED).map(String::as_str).collect();
    let more = names.len().saturating_sub(NAMED);
    let more = (more > 0).then(|| format!(" and {more} more"));
    format!("{}{}", first.join(", "), more.unwrap_or_default())
}

pub(super) async fn run(
    args: &Args,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let region = Region::of(&args.place, environment, streams).await?;
    region.mark.put().await?;
    writeln!(
        streams.out,
        "the region is drained: new events go to other regions if spec.placement allows it"
    )?;
    if region.is_alone {
        writeln!(
            streams.err,
            "no other region accepts events at present, so they stay here: `zen-fabric region status` says why"
        )?;
    }
    streams.out.flush()?;
    let (mut looked, waited) = (Looked::default(), args.timeout.max(LEAST));
    let begun = SystemClock.instant();
    let (until, mut told) = (begun + waited, begun);
    loop {
        let found = region.look(&mut looked, streams).await?;
        let now = SystemClock.instant();
        let is_late = now >= until;
        if now.saturating_duration_since(told) >= TELL_EVERY
            && let Some(text) = found.told()
        {
            writeln!(streams.err, "{text}")?;
            told = now;
        }
        match found {
            Found::Empty(all) => {
                stay(&all, streams)?;
                return Ok(Exit::Success);
            }
            Found::Left(left) if is_late => return Err(Error::Left { waited, left }.into()),
            Found::Unknown(why) if is_late => return Err(Error::Unknown { waited, why }.into()),
            Found::Left(_) | Found::Unknown(_) => tokio::time::sleep(LOOK_EVERY).await,
        }
    }
}

/// Prints that the drained region has finished all events of the Ingestors whose new events go to other regions.
/// Also names the Ingestors whose events still come to the drained region, because no other region may store them.
fn stay(all: &[IngestorEvents], streams: &mut Streams<'_>) -> Result<(), Failure> {
    let (moved, stay): (Vec<_>, Vec<_>) = all.iter().partition(|one| one.moves);
    writeln!(
        streams.out,
        "no events are left of the {} Ingestors that other regions serve; `zen-fabric region undrain` ends the drain",
        moved.len()
    )?;
    if !stay.is_empty() {
        let names: Vec<_> = stay.into_iter().map(|one| one.name.clone()).collect();
        writeln!(
            streams.out,
            "events of {} Ingestors still come here, since spec.placement gives them no other region, or too few for two copies: {}",
            names.len(),
            named(&names)
        )?;
    }
    Ok(())
}

/// The region that is drained, and what was known of its fleet before the drain.
struct Region {
    fleet_client: FleetClient,
    mark: Mark,
    /// Name of the drained region. `None`: neither its gateways nor its cores have told it.
    own: Option<Arc<str>>,
    /// Number of all regions, as far as is known.
    regions: usize,
    /// Whether no other region accepts events, so that they stay in this one.
    is_alone: bool,
    /// Whether the command can find out if cores run. Without running cores, an Ingestor's status doesn't show new
    /// waiting events, because only cores write it.
    sees_cores: bool,
}

impl Region {
    async fn of(
        place: &FleetFlags,
        environment: &Environment,
        streams: &mut Streams<'_>,
    ) -> Result<Self, Failure> {
        let fleet_client = place.connect(environment).await?;
        let mark = Mark::for_fleet(&fleet_client);
        let fleet = match fleet_client.read(streams).await {
            // Nobody would look at the drain.
            Err(error @ Unread::NoMap { .. }) => return Err(error.into()),
            // Nor can it be made where nobody answers.
            Err(Unread::Call(failure)) if failure.cause.code().is_none() => {
                return Err((*failure).into());
            }
            fleet => fleet.map_err(Failure::from),
        };
        let leader = fleet_client.leader().await.map_err(Failure::from);
        let unseen = fleet.as_ref().err().or_else(|| leader.as_ref().err());
        if let Some(failure) = unseen {
            let why = failure.in_one_line();
            writeln!(streams.err, "note: couldn't check whether cores run: {why}")?;
        }
        let sees_cores = unseen.is_none();
        let known = gateways::known(&mark.client, &mark.namespace).await?;
        if known.is_none() {
            writeln!(
                streams.err,
                "note: no gateway can be asked through the API server whether other regions accept events: `zen-fabric region status` says why"
            )?;
        }
        let count = known.as_ref().map(gateways::count);
        // Gateways say by which name they go. That in the cores' Leases is the default one where nobody has set it.
        // Without any name a region that is listed alone is taken for this one.
        let own = known.as_ref().and_then(gateways::own);
        let leases = fleet.ok().map(|fleet| fleet.leases).unwrap_or_default();
        let own = own.or_else(|| leases.into_iter().next().map(|lease| lease.region));
        Ok(Self {
            own,
            regions: count.unwrap_or(usize::MAX),
            is_alone: known.is_some_and(|known| !gateways::others_take(&known)),
            sees_cores,
            fleet_client,
            mark,
        })
    }

    async fn look(&self, looked: &mut Looked, streams: &mut Streams<'_>) -> Result<Found, Failure> {
        let client = &self.mark.client;
        let all = match ingestors(client, self.own.as_deref(), self.regions).await {
            Ok(all) => all,
            Err(failure) if is_passing(&failure) => {
                return Ok(Found::Unknown(vec![failure.to_string()]));
            }
            Err(failure) => return Err(failure.into()),
        };
        let now = SystemClock.instant();
        looked.see(now, &all);
        let left = looked.left(now, &all);
        if !left.is_empty() {
            return Ok(Found::Left(left));
        }
        let mut why = Vec::new();
        if self.sees_cores {
            let silent = check::unreported(&self.fleet_client, streams).await;
            why.extend(silent.unwrap_or_else(|failure| Some(failure.in_one_line())));
        }
        let stay = looked.staying(now, &all);
        why.extend(gateways::doubts(&self.mark, stay).await);
        Ok(if why.is_empty() {
            Found::Empty(all)
        } else {
            Found::Unknown(why)
        })
    }
}

/// Returns whether a failure of the API server may be over in a moment, as while it is upgraded.
fn is_passing(failure: &Refused) -> bool {
    failure
        .cause
        .code()
        .is_none_or(|code| code == 429 || code >= 500)
}

/// An Ingestor's numbers of accepted and of unfinished events, from its status, and whether other regions take its
/// events while this one is drained.
#[derive(Clone, Debug, PartialEq, Eq)]
struct IngestorEvents {
    /// Namespace and name of the Ingestor, as `namespace/name`.
    name: String,
    /// Whether the Ingestor's events go to another region while this one is drained.
    moves: bool,
    accepted: i64,
    backlog: i64,
}

async fn ingestors(
    client: &Client,
    own: Option<&str>,
    regions: usize,
) -> Result<Vec<IngestorEvents>, Refused> {
    let path = Ingestor::url_path(&(), None);
    let read = |object: &Value| standing(object, own, regions);
    cluster::list(client, "ingestors of all namespaces", &path, read).await
}

/// Reads from an Ingestor how many events it has, and whether other regions take them. `own` is the region of the
/// cluster, if that is known, and `regions` the number of all regions.
fn standing(object: &Value, own: Option<&str>, regions: usize) -> Option<IngestorEvents> {
    let text = |path: &str| object.pointer(path).and_then(Value::as_str);
    let number = |path: &str| object.pointer(path).and_then(Value::as_i64);
    let others = object.pointer("/spec/placement").map(|placement| {
        let listed = placement.get("regions").and_then(Value::as_array);
        let Some(listed) = listed.filter(|listed| !listed.is_empty()) else {
            return regions.saturating_sub(1);
        };
        let Some(own) = own else {
            return listed.len() - 1;
        };
        let others = listed.iter().filter(|region| region.as_str() != Some(own));
        others.count()
    });
    let copies = number("/spec/placement/copies").unwrap_or(1);
    let copies = usize::try_from(copies).unwrap_or(1).max(1);
    Some(IngestorEvents {
        name: format!(
            "{}/{}",
            text("/metadata/namespace")?,
            text("/metadata/name")?
        ),
        moves: others.is_some_and(|others| others >= copies),
        accepted: number("/status/counters/accepted").unwrap_or(0),
        backlog: number("/status/backlog").unwrap_or(0),
    })
}

/// Number of events that each Ingestor had accepted at the last check, and since when that hasn't changed.
#[derive(Debug, Default)]
struct Looked(BTreeMap<String, (i64, Instant)>);

impl Looked {
    fn see(&mut self, now: Instant, all: &[IngestorEvents]) {
        for one in all {
            let known = self.0.entry(one.name.clone());
            let (accepted, since) = known.or_insert((one.accepted, now));
            if *accepted != one.accepted {
                (*accepted, *since) = (one.accepted, now);
            }
        }
    }

    /// Returns whether an Ingestor has accepted nothing for [`CALM`].
    fn is_calm(&self, now: Instant, one: &IngestorEvents) -> bool {
        let since = self.0.get(&one.name).map(|(_, since)| *since);
        since.is_some_and(|since| now.saturating_duration_since(since) >= CALM)
    }

    /// Returns the Ingestors whose events should go to other regions, but aren't all gone from this one: some still
    /// wait here, or new ones have come within the last 10 s.
    fn left(&self, now: Instant, all: &[IngestorEvents]) -> Vec<String> {
        let moved = all.iter().filter(|one| one.moves);
        let left = moved.filter(|one| one.backlog > 0 || !self.is_calm(now, one));
        left.map(|one| one.name.clone()).collect()
    }

    /// Returns how many events wait in this region because no other region takes them. `None`: some have come
    /// within the last 10 s, so the Ingestors' statuses may not have the exact number yet.
    fn staying(&self, now: Instant, all: &[IngestorEvents]) -> Option<u64> {
        let stay = all.iter().filter(|one| !one.moves);
        let waits = stay.map(|one| {
            let backlog = self.is_calm(now, one).then_some(one.backlog);
            backlog.map(|backlog| u64::try_from(backlog).unwrap_or(0))
        });
        waits.sum()
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use http::{Request, Response};
    use kube::client::Body;
    use serde_json::json;

    use super::*;
    use wire::Place as Named;

    /// A drained region without running cores is not called empty, even if no Ingestor's status shows waiting
    /// events: only cores write these statuses.
    #[tokio::test]
    async fn a_region_without_cores_is_not_called_empty() {
        let object = json!({
            "metadata": { "namespace": "team", "name": "a" },
            "spec": { "placement": {} },
        });
        let listed = json!({ "items": [object] }).to_string();
        let service = tower::service_fn(move |request: Request<Body>| {
            let is_list = request.uri().path().ends_with("/ingestors");
            let response = Response::builder().status(if is_list { 200 } else { 404 });
            let response = response.body(Body::from(listed.clone().into_bytes()));
            std::future::ready(Ok::<_, io::Error>(response.unwrap()))
        });
        let client = Client::new(service, "default");
        let place = Named {
            namespace: "zen".into(),
            release: "f".into(),
            owned: false,
        };
        let mut region = Region {
            mark: Mark::new(client.clone(), "zen", "f"),
            fleet_client: FleetClient { client, place },
            own: None,
            regions: 2,
            is_alone: false,
            sees_cores: true,
        };
        let mut looked = Looked::default();
        let before = SystemClock.instant().checked_sub(CALM).unwrap();
        looked.see(before, &[standing(&object, None, 2).unwrap()]);
        let mut streams = Streams {
            input: &mut io::empty(),
            out: &mut io::sink(),
            told: Box::new(io::sink()),
            err: &mut io::sink(),
        };
        let found = region.look(&mut looked, &mut streams).await.unwrap();
        let told = found.told().unwrap();
        assert!(told.contains("the fleet has no leader"), "{told}");
        region.sees_cores = false;
        let found = region.look(&mut looked, &mut streams).await.unwrap();
        assert!(matches!(found, Found::Empty(_)));
    }

    fn one(name: &str, placement: Value, accepted: i64, backlog: i64) -> IngestorEvents {
        let object = json!({
            "metadata": { "namespace": "team", "name": name },
            "spec": { "placement": placement },
            "status": { "counters": { "accepted": accepted }, "backlog": backlog },
        });
        standing(&object, Some("eu"), 2).unwrap()
    }

    #[test]
    fn a_region_is_empty_once_nothing_waits_and_nothing_has_come_for_a_while() {
        let start = SystemClock.instant();
        let mut looked = Looked::default();
        let mut look = |second: i64, accepted, backlog, staying| {
            let all = [
                one("a", json!({ "regions": ["eu", "us"] }), accepted, backlog),
                one("b", json!({ "regions": ["eu"] }), staying, 7),
            ];
            let now = start + Duration::from_secs(second.unsigned_abs());
            looked.see(now, &all);
            (looked.left(now, &all).is_empty(), looked.staying(now, &all))
        };
        assert_eq!(look(0, 5, 0, 1), (false, None), "more may come");
        assert_eq!(look(9, 6, 0, 1), (false, None));
        assert_eq!(look(18, 6, 0, 1), (false, Some(7)));
        assert_eq!(look(19, 6, 1, 2), (false, None));
        assert_eq!(look(20, 6, 0, 3), (true, None), "b's events stay here");
    }

    #[test]
    fn events_stay_where_no_other_region_may_have_them() {
        let moves = |placement| one("a", placement, 0, 0).moves;
        assert!(moves(json!({})));
        assert!(moves(json!({ "regions": ["eu", "us"] })));
        assert!(!moves(json!({ "regions": ["eu"] })));
        // It was taken out of the list before it is removed, and may still have events.
        assert!(moves(json!({ "regions": ["us"] })));
        // One of the two copies is made here while that is possible.
        assert!(!moves(json!({ "regions": ["eu", "us"], "copies": 2 })));
        assert!(!moves(json!({ "copies": 2 })));
        assert!(moves(json!({ "regions": ["eu", "us", "ap"], "copies": 2 })));
        let of = |spec: Value, own| {
            let object = json!({ "metadata": { "namespace": "a", "name": "b" }, "spec": spec });
            standing(&object, own, usize::MAX).unwrap().moves
        };
        assert!(!of(json!({}), None));
        assert!(!of(json!({ "placement": { "regions": ["eu"] } }), None));
        assert_eq!(named(&["a".into(), "b".into()]), "a, b");
        let many: Vec<_> = (0..7).map(|n| n.to_string()).collect();
        assert_eq!(named(&many), "0, 1, 2, 3, 4 and 2 more");
    }

    #[test]
    fn an_api_server_that_is_away_for_a_moment_ends_no_drain() {
        let refused = |code| Refused {
            verb: ops::kube::failure::Verb::List,
            object: "ingestors".to_owned(),
            cause: ops::kube::failure::Cause::from_answer(code, None, b""),
        };
        for (code, passes) in [(403, false), (404, false), (429, true), (503, true)] {
            assert_eq!(is_passing(&refused(code)), passes, "{code}");
        }
    }
}
