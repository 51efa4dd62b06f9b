//! Lets the manifests of two regions differ, takes the home region's service down, and sends it one bad event.

use std::{sync::Arc, time::Duration};

use futures::future::join_all;
use harness::{
    clock::{Moment, millis},
    error::{Error, Result},
    objects::{INGESTORS, condition, eventually, text},
    report::Bar,
    sender::{HttpClient, Load},
};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::Options;
use crate::{
    bed::forwarding::{DESTINATION, unordered},
    figures::Figures,
    regions::{BAD_EVENT, HOME, INGESTOR, INTERCONTINENTAL, OTHER, Regions},
};

pub const EVENTS_MOVE: &str =
    "time until events reach the other region's service, with `after: 10s`";
const EVENTS_RETURN: &str =
    "time from the service's recovery until new events stay at home, with `returnAfter: 10s`";
const DRIFT_SHOWS: &str = "time until both regions report different manifests, without traffic";

/// Both `after` and `returnAfter`: the shortest that the CRD allows.
const DELAY: Duration = Duration::from_secs(10);

/// Time for which a Destination is down before a gateway keeps a new event as a trial.
const TRIAL_AFTER: Duration = Duration::from_mins(5);

/// Longest wait for a condition or a move: twice the longest of their goals.
const NOTICED_WITHIN: Duration = Duration::from_mins(1);

/// Time for which the scenario watches where events go, before and after a move.
const WATCHED_FOR: Duration = Duration::from_secs(3);

/// Events a second for each region. It sets the precision of the times.
const RATE: u32 = 10;

pub(super) async fn fail_over(options: &Options) -> Result<Figures> {
    // An older home region would know neither failover nor drift.
    let one_release = Options {
        older: None,
        ..options.clone()
    };
    let mut regions = Regions::start(&one_release, "region-failover", 1).await?;
    regions.set_links(INTERCONTINENTAL);
    let delay = format!("{}s", DELAY.as_secs());
    let failover = json!({ "destination": DESTINATION, "after": delay, "returnAfter": delay });
    for index in [HOME, OTHER] {
        change_spec(
            &mut regions,
            index,
            json!({ "placement": { "failover": failover } }),
        )
        .await?;
    }
    let rounds = options.pick(2, 1);
    until_agreement(&mut regions, "True").await?;
    for _ in 0..rounds {
        drift(&mut regions).await?;
    }
    regions.figures.goal(DRIFT_SHOWS, "ms", Bar::max(30_000.0));

    let loads = [regions.send(HOME, RATE)?, regions.send(OTHER, RATE)?];
    check_events_reach(&mut regions, HOME).await?;
    for _ in 0..rounds {
        outage(&mut regions).await?;
    }
    join_all(loads.iter().map(Load::stop)).await;
    regions
        .figures
        .goal(EVENTS_MOVE, "ms", Bar::max(millis(DELAY) + 5_000.0));
    regions
        .figures
        .require(EVENTS_RETURN, "ms", Bar::min(millis(DELAY)));

    if !options.short {
        bad_event(&mut regions).await?;
    }
    regions.check_none_refused();
    regions.finish().await?;
    Ok(regions.figures.clone())
}

/// Gives the other region's entry a `when`, until both regions have reported that.
async fn drift(regions: &mut Regions) -> Result<()> {
    regions.figures.note("the manifests differ");
    let entry = json!({ "name": DESTINATION, "when": "body.ref != ''" });
    let changed_at = Moment::now();
    change_spec(
        regions,
        OTHER,
        json!({ "output": { "destinations": [entry] } }),
    )
    .await?;
    until_agreement(regions, "False").await?;
    regions.figures.add_time(DRIFT_SHOWS, changed_at.elapsed());
    change_spec(regions, OTHER, json!({ "output": unordered() })).await?;
    until_agreement(regions, "True").await
}

/// Takes the home's service down until events have moved, and waits for their return.
async fn outage(regions: &mut Regions) -> Result<()> {
    regions.figures.note("the home's service is down");
    let down_at = Moment::now();
    regions.receiver(HOME)?.kill();
    let moved_at = next_arrival(regions, OTHER).await?;
    regions
        .figures
        .add_time(EVENTS_MOVE, moved_at.since(down_at));
    until_condition(regions, HOME, "FailingOver", "True").await?;
    check_events_reach(regions, OTHER).await?;

    regions.figures.note("the home's service is back");
    let back_at = Moment::now();
    regions.receiver(HOME)?.restart()?;
    let returned_at = next_arrival(regions, HOME).await?;
    regions
        .figures
        .add_time(EVENTS_RETURN, returned_at.since(back_at));
    check_events_reach(regions, HOME).await
}

/// Sends an event that always fails to a quiet queue, where it looks like an outage, and measures how long later events
/// move.
async fn bad_event(regions: &mut Regions) -> Result<()> {
    regions.check_arrived().await;
    regions.figures.note("the service refuses one event");
    let (url, sent_at) = (format!("{}{INGESTOR}", regions.hooks(HOME)?), Moment::now());
    if let Some(why) = HttpClient::default().send(&url, BAD_EVENT).await {
        return Err(Error::new(format!("send the bad event: {why}")));
    }
    // Until then, the condition could still be that of the last outage.
    sleep(DELAY).await;
    until_condition(regions, HOME, "FailingOver", "True").await?;
    let load = regions.send(HOME, RATE)?;
    next_arrival(regions, OTHER).await?;

    let received = Arc::clone(&regions.receiver(OTHER)?.received);
    let last_moved_at = || {
        received
            .lock()
            .request_times
            .last()
            .copied()
            .unwrap_or_default()
    };
    let have_returned = async || Ok(last_moved_at().elapsed() > DELAY);
    eventually("events return", TRIAL_AFTER + NOTICED_WITHIN, have_returned).await?;
    check_events_reach(regions, HOME).await?;
    load.stop().await;

    let what = "time for which one bad event moves the others, with `returnAfter: 10s`";
    let moved_for = last_moved_at().since(sent_at.after(DELAY));
    let goal = Bar::max((TRIAL_AFTER + DELAY).as_secs_f64());
    regions.figures.add(what, [moved_for.as_secs_f64()]);
    regions.figures.goal(what, "s", goal);
    Ok(())
}

/// Waits until a region's service gets an event that is sent from now on; returns the time of its arrival.
async fn next_arrival(regions: &mut Regions, index: usize) -> Result<Moment> {
    let first = regions.ledger.lock().sent();
    let received = Arc::clone(&regions.receiver(index)?.received);
    let earliest = || {
        let received = received.lock();
        let new = received
            .arrivals
            .iter()
            .filter(|(number, _)| **number >= first);
        new.map(|(_, arrival)| arrival.first_at).min()
    };
    let has_one = async || Ok(earliest().is_some());
    eventually("new events change the region", NOTICED_WITHIN, has_one).await?;
    Ok(earliest().unwrap_or_default())
}

/// Checks that all events of the next seconds reach this region's service.
async fn check_events_reach(regions: &mut Regions, index: usize) -> Result<()> {
    let first = regions.ledger.lock().sent();
    sleep(WATCHED_FOR).await;
    let events = first..regions.ledger.lock().sent();
    let received = Arc::clone(&regions.receiver(index)?.received);
    let has = |number| received.lock().arrivals.contains_key(&number);
    let has_all = async || Ok(!events.is_empty() && events.clone().all(has));
    let arrived = eventually(
        &format!("events {events:?} arrive"),
        NOTICED_WITHIN,
        has_all,
    )
    .await;
    let elsewhere = if index == HOME { OTHER } else { HOME };
    let elsewhere = Arc::clone(&regions.receiver(elsewhere)?.received);
    let rule =
        "new events reach only the home's service while it works, and otherwise the other region's";
    regions
        .figures
        .check(rule, arrived.err().map(|error| error.chain()));
    for number in events {
        let has_strayed = elsewhere.lock().arrivals.contains_key(&number);
        regions
            .figures
            .check(rule, has_strayed.then(|| format!("event {number}")));
    }
    Ok(())
}

async fn change_spec(regions: &mut Regions, index: usize, spec: Value) -> Result<()> {
    let (objects, patch) = (regions.objects(index)?, json!({ "spec": spec }));
    objects.merge(INGESTORS, INGESTOR, &patch).await.map(drop)
}

async fn until_agreement(regions: &mut Regions, status: &str) -> Result<()> {
    for index in [HOME, OTHER] {
        until_condition(regions, index, "RegionsAgree", status).await?;
    }
    Ok(())
}

async fn until_condition(
    regions: &mut Regions,
    index: usize,
    name: &str,
    status: &str,
) -> Result<()> {
    let objects = regions.objects(index)?;
    let what = format!("the Ingestor of region {index} has {name}={status}");
    eventually(&what, NOTICED_WITHIN, async || {
        let ingestor = objects.get(INGESTORS, INGESTOR).await?.unwrap_or_default();
        Ok(condition(&ingestor, name).is_some_and(|it| text(it, "/status") == status))
    })
    .await
}
