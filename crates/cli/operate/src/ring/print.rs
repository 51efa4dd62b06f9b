//! Prints the results of `zen-fabric ring`, as text for people or as JSON for programs.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::{Format, shard::Shard};
use crate::{
    fleet::{BucketLookup, Fleet},
    terminal::{or_dash, table},
};
use base::Epoch;
use command::{Failure, Streams};
use coordination::{
    assign::{Account, accounts, assign},
    explain::{Choice, Explanation, Why},
    layout::Placement,
    names::Holder,
    preview::{Diff, Share, Shift},
    records::{Member, ShardMapSpec, Stage},
    text,
};

/// One row in the output of `ring show`: a replica of the fleet, or a former one that still owns buckets.
struct Row<'a> {
    holder: Holder,
    member: Option<&'a Member>,
    assigned: Account,
    standby_for: usize,
    epoch_count: usize,
    build: Option<&'a str>,
    /// `Joins` if only a Lease names the replica so far; `None` for a former replica.
    state: Option<String>,
}

/// Prints the result of `ring show`: the buckets that each core owns, also for cores that have only just started.
pub(super) fn ownership(
    fleet: &Fleet,
    output: Format,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let next_map = fleet.next_map();
    let rows = core_rows(fleet, &next_map);
    match output {
        Format::Json => streams.print_json(&ownership_json(fleet, &rows)),
        Format::Text => print_ownership_table(fleet, &rows, streams),
    }
}

/// Returns a row of `ring show` for each core that owns buckets or is in `next_map`, the `ShardMap` as the leader will
/// soon write it. A row has the core's current buckets and load, and for how many buckets it would be the standby.
fn core_rows<'a>(fleet: &'a Fleet, next_map: &'a ShardMapSpec) -> Vec<Row<'a>> {
    let mut input = fleet.assignment_input();
    let planned = assign(&input);
    // Each replica is shown with what it owns today: a bucket that moves is still its old owner's.
    input.current = fleet.current_owners();
    let mut load_by_core = accounts(&input);
    let holders = load_by_core.keys().map(|holder| (holder.clone(), None));
    let mut members: BTreeMap<Holder, Option<&Member>> = holders.collect();
    for (holder, member) in next_map.holders() {
        members.insert(holder, Some(member));
    }
    let row = |(holder, member): (Holder, Option<&'a Member>)| {
        let is_standby = |placement: &&Placement| placement.standby.as_ref() == Some(&holder);
        let grants = fleet.map.grants.values();
        let grants = grants.filter(|grant| grant.owner == holder);
        let epochs: BTreeSet<Epoch> = grants.map(|grant| grant.epoch).collect();
        let lease = fleet.leases.iter().find(|lease| lease.holder == holder);
        Row {
            member,
            assigned: load_by_core.remove(&holder).unwrap_or_default(),
            standby_for: planned.values().filter(is_standby).count(),
            epoch_count: epochs.len(),
            build: lease.map(|lease| &*lease.build),
            state: member.map(|member| match fleet.map.state(&holder) {
                Some(_) => format!("{:?}", member.state),
                None => "Joins".to_owned(),
            }),
            holder,
        }
    };
    members.into_iter().map(row).collect()
}

/// Prints the `ShardMap` as a table of cores, and then the buckets that are moving. A core's load is its number of
/// Ingestors, and AT MOST the limit (`bound`) of that. STANDBY FOR counts the buckets that it would take over.
fn print_ownership_table(
    fleet: &Fleet,
    rows: &[Row<'_>],
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let map = &fleet.map;
    writeln!(
        streams.out,
        "Version {} of term {}, written by {}; {} of {} buckets owned, {} moving.\n",
        map.version,
        map.term,
        map.leader,
        map.grants.len(),
        map.buckets,
        map.moves.len()
    )?;
    let head = [
        "REPLICA",
        "ZONE",
        "WEIGHT",
        "STATE",
        "BUILD",
        "BUCKETS",
        "INGESTORS",
        "AT MOST",
        "STANDBY FOR",
        "EPOCHS",
    ];
    let non_empty = |text: &&str| !text.is_empty();
    let cells = |row: &Row<'_>| {
        [
            row.holder.to_string(),
            or_dash(row.member.map(|member| &*member.zone).filter(non_empty)),
            or_dash(row.member.map(|member| member.weight)),
            row.state.as_deref().unwrap_or("gone").to_owned(),
            or_dash(row.build.filter(non_empty)),
            row.assigned.buckets.len().to_string(),
            or_dash(fleet.if_load_known(row.assigned.load)),
            or_dash(
                row.assigned
                    .bound
                    .and_then(|bound| fleet.if_load_known(bound)),
            ),
            row.standby_for.to_string(),
            row.epoch_count.to_string(),
        ]
    };
    write!(streams.out, "{}", table(head, rows.iter().map(cells)))?;
    for transfer in text::encode(map).moves {
        writeln!(
            streams.out,
            "\n{} from {} to {} since version {}: {}",
            transfer.buckets,
            transfer.from,
            transfer.to,
            transfer.since,
            stage_text(transfer.stage.into())
        )?;
    }
    Ok(())
}

/// Returns the `ShardMap` and its cores as JSON. `holder` is a core's `pod#incarnation`. Its load is its number of
/// Ingestors, and `bound` the limit of that. Both are null if the Ingestors couldn't be listed.
fn ownership_json(fleet: &Fleet, rows: &[Row<'_>]) -> Value {
    let map = &fleet.map;
    let replica = |row: &Row<'_>| {
        json!({
            "holder": row.holder.to_string(),
            "zone": row.member.map(|member| &*member.zone),
            "weight": row.member.map(|member| member.weight),
            "state": row.state,
            "build": row.build,
            "buckets": row.assigned.buckets.to_string(),
            "ingestors": fleet.if_load_known(row.assigned.load),
            "bound": row.assigned.bound.and_then(|bound| fleet.if_load_known(bound)),
            "standbyFor": row.standby_for,
            "epochs": row.epoch_count,
        })
    };
    json!({
        "term": map.term, "version": map.version, "leader": map.leader.to_string(),
        "buckets": map.buckets, "owned": map.grants.len(),
        "replicas": rows.iter().map(replica).collect::<Vec<_>>(),
        "moves": text::encode(map).moves,
    })
}

pub(super) fn explanation(
    lookup: &BucketLookup,
    explained: &Explanation,
    shard: Option<&Shard>,
    output: Format,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    if output == Format::Json {
        return streams.print_json(&explanation_json(lookup, explained, shard));
    }
    let (key, bucket) = (&lookup.key, explained.bucket.0);
    match &lookup.uid {
        Some(uid) => writeln!(
            streams.out,
            "Key:     {key} is in bucket {bucket}: the top ten bits of the FNV-1a hash of its UID, {uid}."
        )?,
        None => writeln!(streams.out, "Bucket:  {bucket}")?,
    }
    write!(streams.out, "{explained}")?;
    if let Some(shard) = shard {
        writeln!(streams.out, "Ring:    {}", shard_text(shard))?;
    }
    Ok(())
}

fn shard_text(shard: &Shard) -> String {
    let names = shard.gateways.join(", ");
    let (count, members) = (shard.gateways.len(), shard.members);
    let text = format!(
        "its shard has {count} of {members} gateways: {names}. Events bypass the ring if they have no id, are above 1 MiB, or their Ingestor has an ordered Destination."
    );
    if shard.is_agreed {
        return text;
    }
    format!(
        "{text} They choose differently, so a retry can arrive twice: compare their --ring-gateways-per-endpoint, and run `zen-fabric ring gateways`."
    )
}

fn explanation_json(
    lookup: &BucketLookup,
    explained: &Explanation,
    shard: Option<&Shard>,
) -> Value {
    let choice = |choice: &Choice| {
        json!({
            "holder": choice.holder.to_string(), "zone": &*choice.zone,
            "load": choice.load, "bound": choice.bound,
        })
    };
    json!({
        "key": lookup.key,
        "uid": lookup.uid,
        "bucket": explained.bucket.0,
        "owner": explained.owner.as_ref().map(|(owner, _)| owner.to_string()),
        "epoch": explained.owner.as_ref().map(|(_, epoch)| epoch.0),
        "reason": reason_name(&explained.why),
        "why": explained.why.to_string(),
        "standby": explained.standby.as_ref().map(ToString::to_string),
        "choices": explained.choices.iter().map(choice).collect::<Vec<_>>(),
        "gateways": shard.map(|it| &it.gateways),
        "gatewaysAgree": shard.and_then(Shard::do_all_agree),
    })
}

/// Returns the reason why a bucket has its owner as one word, for programs.
const fn reason_name(why: &Why) -> &'static str {
    match why {
        Why::Unowned => "Unowned",
        Why::OwnerGone => "OwnerGone",
        Why::Moving { .. } => "Moving",
        Why::Leaving(_) => "Leaving",
        Why::First => "FirstChoice",
        Why::FirstIsFull(_) => "FirstChoiceFull",
        Why::FirstIsOlder(_) => "FirstChoiceOlder",
        Why::Stays(_) => "Stays",
    }
}

/// Prints which buckets move between cores, and each core's buckets and Ingestors before and after.
pub(super) fn diff(
    fleet: &Fleet,
    diff: &Diff,
    output: Format,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    if output == Format::Json {
        return streams.print_json(&diff_json(fleet, diff));
    }
    let load = |load: u64| or_dash(fleet.if_load_known(load));
    if diff.shifts.is_empty() {
        writeln!(streams.out, "Nothing moves.\n")?;
    } else {
        let moved = diff.moved();
        let (buckets, ingestors) = (moved.buckets, load(moved.load));
        writeln!(
            streams.out,
            "{buckets} buckets with {ingestors} Ingestors move.\n"
        )?;
        for shift in &diff.shifts {
            writeln!(
                streams.out,
                "{} → {}: {} buckets with {} Ingestors: {}",
                holder_or_nobody(shift.from.as_ref()),
                holder_or_nobody(shift.to.as_ref()),
                shift.buckets.len(),
                load(shift.load),
                shift.buckets
            )?;
        }
        writeln!(streams.out)?;
    }
    let head = ["REPLICA", "BUCKETS", "AFTER", "INGESTORS", "AFTER"];
    let rows = diff.shares.iter().map(|(holder, (before, after))| {
        [
            holder.to_string(),
            before.buckets.to_string(),
            after.buckets.to_string(),
            load(before.load),
            load(after.load),
        ]
    });
    Ok(write!(streams.out, "{}", table(head, rows))?)
}

/// Returns the difference between two assignments of buckets as JSON: the moves between cores (`shifts`), and each
/// core's buckets and load before and after (`shares`). A load is a number of Ingestors, or null if that is unknown.
fn diff_json(fleet: &Fleet, diff: &Diff) -> Value {
    let load = |load: u64| fleet.if_load_known(load);
    let share = |share: &Share| json!({ "buckets": share.buckets, "ingestors": load(share.load) });
    let shift = |shift: &Shift| {
        json!({
            "from": shift.from.as_ref().map(ToString::to_string),
            "to": shift.to.as_ref().map(ToString::to_string),
            "buckets": shift.buckets.to_string(),
            "ingestors": load(shift.load),
        })
    };
    let mut shares = serde_json::Map::new();
    for (holder, (before, after)) in &diff.shares {
        let change = json!({ "before": share(before), "after": share(after) });
        shares.insert(holder.to_string(), change);
    }
    json!({
        "moved": share(&diff.moved()),
        "moves": diff.shifts.iter().map(shift).collect::<Vec<_>>(),
        "replicas": shares,
    })
}

fn holder_or_nobody(holder: Option<&Holder>) -> String {
    holder.map_or_else(|| "nobody".to_owned(), ToString::to_string)
}

/// Describes how far the move of a bucket to another core has got.
const fn stage_text(stage: Stage) -> &'static str {
    match stage {
        Stage::Ask => "its owner is asked",
        Stage::Warn => "its owner was warned",
        Stage::Fence => "taken from its owner",
    }
}
