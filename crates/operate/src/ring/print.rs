//! Prints the results of `zen-fabric ring`, as text for people or as JSON for programs.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::Format;
use crate::fleet::{BucketLookup, Fleet, WeighedDiff};
use base::Epoch;
use command::{Failure, Streams, output};
use coordination::{
    assign::{Account, accounts, assign},
    explain::{Choice, Explanation, Why},
    names::Holder,
    preview::{Share, Shift},
    records::{Member, MemberState, ShardMapSpec, Stage},
    text,
};

/// One row in the output of `ring show`: a replica of the fleet, or a former one that still owns buckets.
struct Row<'a> {
    holder: Holder,
    member: Option<&'a Member>,
    account: Account,
    standby_for: usize,
    epoch_count: usize,
    build: Option<&'a str>,
    /// True if the replica is about to join the fleet: it has a Lease, but the ShardMap doesn't name it yet.
    is_joining: bool,
}

impl Row<'_> {
    /// Returns the state of the replica in this row, or `None` for a former replica of the fleet.
    fn state(&self) -> Option<&'static str> {
        let member = self.member?;
        Some(if self.is_joining {
            "Joins"
        } else {
            state_name(member.state)
        })
    }
}

pub(super) fn show(
    fleet: &Fleet,
    output: Format,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let outlook = fleet.outlook();
    let rows = rows(fleet, &outlook);
    match output {
        Format::Json => streams.print_json(&show_json(fleet, &rows)),
        Format::Text => show_text(fleet, &rows, streams),
    }
}

fn rows<'a>(fleet: &'a Fleet, outlook: &'a ShardMapSpec) -> Vec<Row<'a>> {
    let mut wanted = fleet.wanted();
    let layout = assign(&wanted);
    // Each replica is shown with what it owns today: a bucket that moves is still its old owner's.
    wanted.current = fleet.current_owners();
    let mut accounts = accounts(&wanted);
    let mut members: BTreeMap<Holder, Option<&Member>> = accounts
        .keys()
        .map(|holder| (holder.clone(), None))
        .collect();
    members.extend(
        outlook
            .holders()
            .map(|(holder, member)| (holder, Some(member))),
    );
    members
        .into_iter()
        .map(|(holder, member)| {
            let standby =
                |place: &&coordination::layout::Placement| place.standby.as_ref() == Some(&holder);
            let grants = fleet
                .map
                .grants
                .values()
                .filter(|grant| grant.owner == holder);
            let epochs: BTreeSet<Epoch> = grants.map(|grant| grant.epoch).collect();
            Row {
                member,
                account: accounts.remove(&holder).unwrap_or_default(),
                standby_for: layout.values().filter(standby).count(),
                epoch_count: epochs.len(),
                build: fleet
                    .leases
                    .iter()
                    .find(|lease| lease.holder == holder)
                    .map(|lease| &*lease.build),
                is_joining: member.is_some() && fleet.map.state(&holder).is_none(),
                holder,
            }
        })
        .collect()
}

fn show_text(fleet: &Fleet, rows: &[Row<'_>], streams: &mut Streams<'_>) -> Result<(), Failure> {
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
    let has_loads = fleet.loads.is_some();
    let mut table = vec![
        [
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
        ]
        .map(str::to_owned),
    ];
    for row in rows {
        let known = |of: &dyn Fn(&Member) -> String| row.member.map_or_else(|| "-".into(), of);
        let bound = row.account.bound.filter(|_| has_loads);
        table.push([
            row.holder.to_string(),
            known(&|member| or_dash(&member.zone)),
            known(&|member| member.weight.to_string()),
            row.state().unwrap_or("gone").to_owned(),
            or_dash(row.build.unwrap_or_default()),
            row.account.buckets.len().to_string(),
            number_or_dash(Some(row.account.load).filter(|_| has_loads)),
            number_or_dash(bound),
            row.standby_for.to_string(),
            row.epoch_count.to_string(),
        ]);
    }
    write!(streams.out, "{}", output::table(&table))?;
    for listed in text::encode(map).moves {
        writeln!(
            streams.out,
            "\n{} from {} to {} since version {}: {}",
            listed.buckets,
            listed.from,
            listed.to,
            listed.since,
            stage_text(listed.stage.into())
        )?;
    }
    Ok(())
}

fn show_json(fleet: &Fleet, rows: &[Row<'_>]) -> Value {
    let map = &fleet.map;
    let has_loads = fleet.loads.is_some();
    let replica = |row: &Row<'_>| {
        json!({
            "holder": row.holder.to_string(),
            "zone": row.member.map(|member| &*member.zone),
            "weight": row.member.map(|member| member.weight),
            "state": row.state(),
            "build": row.build,
            "buckets": row.account.buckets.to_string(),
            "ingestors": has_loads.then_some(row.account.load),
            "bound": row.account.bound.filter(|_| has_loads),
            "standbyFor": row.standby_for,
            "epochs": row.epoch_count,
        })
    };
    let moves: Vec<Value> = text::encode(map)
        .moves
        .iter()
        .map(|listed| serde_json::to_value(listed).unwrap_or_default())
        .collect();
    json!({
        "term": map.term, "version": map.version, "leader": map.leader.to_string(),
        "buckets": map.buckets, "owned": map.grants.len(),
        "replicas": rows.iter().map(replica).collect::<Vec<_>>(),
        "moves": moves,
    })
}

pub(super) fn explanation(
    lookup: &BucketLookup,
    explained: &Explanation,
    output: Format,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    match output {
        Format::Json => streams.print_json(&explanation_json(lookup, explained)),
        Format::Text => {
            let bucket = explained.bucket.0;
            match &lookup.uid {
                Some(uid) => writeln!(
                    streams.out,
                    "Key:     {} is in bucket {bucket}: the top ten bits of the FNV-1a hash of its UID, {uid}.",
                    lookup.key
                )?,
                None => writeln!(streams.out, "Bucket:  {bucket}")?,
            }
            write!(streams.out, "{explained}")?;
            Ok(())
        }
    }
}

fn explanation_json(lookup: &BucketLookup, explained: &Explanation) -> Value {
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

pub(super) fn diff(
    diff: &WeighedDiff,
    output: Format,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    match output {
        Format::Json => streams.print_json(&diff_json(diff)),
        Format::Text => diff_text(diff, streams),
    }
}

fn diff_text(weighed: &WeighedDiff, streams: &mut Streams<'_>) -> Result<(), Failure> {
    let WeighedDiff { diff, has_loads } = weighed;
    let load = |load: u64| number_or_dash(Some(load).filter(|_| *has_loads));
    let moved = diff.moved();
    if diff.shifts.is_empty() {
        writeln!(streams.out, "Nothing moves.\n")?;
    } else {
        writeln!(
            streams.out,
            "{} buckets with {} Ingestors move.\n",
            moved.buckets,
            load(moved.load)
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
    let mut table = vec![["REPLICA", "BUCKETS", "AFTER", "INGESTORS", "AFTER"].map(str::to_owned)];
    for (holder, (before, after)) in &diff.shares {
        table.push([
            holder.to_string(),
            before.buckets.to_string(),
            after.buckets.to_string(),
            load(before.load),
            load(after.load),
        ]);
    }
    write!(streams.out, "{}", output::table(&table))?;
    Ok(())
}

fn diff_json(weighed: &WeighedDiff) -> Value {
    let WeighedDiff { diff, has_loads } = weighed;
    let load = |load: u64| Some(load).filter(|_| *has_loads);
    let share = |share: &Share| json!({ "buckets": share.buckets, "ingestors": load(share.load) });
    let shift = |shift: &Shift| {
        json!({
            "from": shift.from.as_ref().map(ToString::to_string),
            "to": shift.to.as_ref().map(ToString::to_string),
            "buckets": shift.buckets.to_string(),
            "ingestors": load(shift.load),
        })
    };
    let shares: serde_json::Map<String, Value> = diff
        .shares
        .iter()
        .map(|(holder, (before, after))| {
            let sides = json!({ "before": share(before), "after": share(after) });
            (holder.to_string(), sides)
        })
        .collect();
    json!({
        "moved": share(&diff.moved()),
        "moves": diff.shifts.iter().map(shift).collect::<Vec<_>>(),
        "replicas": shares,
    })
}

/// Formats a number as text, or returns `-` if it is unknown.
fn number_or_dash(number: Option<u64>) -> String {
    number.map_or_else(|| "-".to_owned(), |number| number.to_string())
}

fn or_dash(text: &str) -> String {
    if text.is_empty() {
        "-".to_owned()
    } else {
        text.to_owned()
    }
}

fn holder_or_nobody(holder: Option<&Holder>) -> String {
    holder.map_or_else(|| "nobody".to_owned(), ToString::to_string)
}

const fn state_name(state: MemberState) -> &'static str {
    match state {
        MemberState::Active => "Active",
        MemberState::Draining => "Draining",
        MemberState::Unreachable => "Unreachable",
        MemberState::Down => "Down",
    }
}

const fn stage_text(stage: Stage) -> &'static str {
    match stage {
        Stage::Ask => "its owner is asked",
        Stage::Warn => "its owner was warned",
        Stage::Fence => "taken from its owner",
    }
}
