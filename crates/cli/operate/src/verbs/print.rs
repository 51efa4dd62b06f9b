//! Prints the events of `zen-fabric get events`.

use std::collections::HashSet;

use jiff::Timestamp;

use super::{name_of, state::why_settled};
use crate::{events::one_line, terminal::or_dash};
use admin::{
    history::{Delivery, KeptRequest},
    undelivered::senders_id,
};
use base::time::{Clock as _, SystemClock};
use command::{Failure, Streams, output::table_with};

const COLUMNS: [&str; 12] = [
    "NAMESPACE",
    "ID",
    "INGESTOR",
    "TYPE",
    "DESTINATION",
    "STATE",
    "AGE",
    "ACCEPTED",
    "GATEWAY",
    "FAILURES",
    "NEXT-ATTEMPT",
    "MESSAGE",
];

/// Number of columns without `-o wide`.
const NARROW_COLUMNS: usize = 7;

#[derive(clap::ValueEnum, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Format {
    #[default]
    Text,
    Wide,
    Json,
    Yaml,
    Name,
}

/// Prints the events that the previous search didn't have in the same state.
#[derive(Default)]
pub(super) struct Printer {
    pub(super) format: Format,
    pub(super) has_namespaces: bool,
    pub(super) needs_head: bool,
    pub(super) shown: HashSet<String>,
    pub(super) widths: [usize; COLUMNS.len()],
}

/// The output escapes bidi marks, which YAML undoes only in double quotes. So such an event is in YAML's JSON style.
fn to_yaml(event: &KeptRequest) -> Result<String, Failure> {
    let yaml = serde_saphyr::to_string(event)?;
    if !yaml.contains(ops::escaped::is_terminal_control) {
        return Ok(yaml);
    }
    let mut json = serde_json::to_string_pretty(event)?;
    // YAML folds the first two, and refuses the others.
    for char in ['\u{2028}', '\u{2029}', '\u{fffe}', '\u{ffff}'] {
        json = json.replace(char, &format!("\\u{:04x}", u32::from(char)));
    }
    Ok(json + "\n")
}

impl Printer {
    pub(super) fn print(
        &mut self,
        events: &[KeptRequest],
        streams: &mut Streams<'_>,
    ) -> Result<(), Failure> {
        let fingerprint = |event: &KeptRequest| {
            let outcomes = event.deliveries.iter().map(|it| it.outcome.as_str());
            format!("{} {}", event.id, outcomes.collect::<String>())
        };
        let earlier = std::mem::replace(&mut self.shown, events.iter().map(fingerprint).collect());
        let events: Vec<_> = events
            .iter()
            .filter(|it| !earlier.contains(&fingerprint(it)))
            .collect();
        match self.format {
            Format::Json => events
                .iter()
                .try_for_each(|it| streams.print_json_line(it))?,
            Format::Yaml => {
                for event in events {
                    write!(streams.out, "---\n{}", to_yaml(event)?)?;
                }
            }
            Format::Name => {
                for event in events {
                    writeln!(streams.out, "{}", one_line(senders_id(&event.event_id)))?;
                }
            }
            Format::Text | Format::Wide if events.is_empty() => {}
            Format::Text | Format::Wide => {
                let now = Timestamp::from_millisecond(SystemClock.now().0)?;
                write!(streams.out, "{}", self.table(&events, now))?;
            }
        }
        Ok(streams.out.flush()?)
    }

    fn table(&mut self, events: &[&KeptRequest], now: Timestamp) -> String {
        let has_head = std::mem::take(&mut self.needs_head);
        let mut rows = Vec::from_iter(has_head.then(|| COLUMNS.map(str::to_owned)));
        for event in events {
            rows.extend(event.deliveries.iter().map(|it| row(event, Some(it), now)));
            rows.extend(event.deliveries.is_empty().then(|| row(event, None, now)));
        }
        for row in &mut rows {
            if self.format != Format::Wide {
                row.iter_mut().skip(NARROW_COLUMNS).for_each(String::clear);
            }
            if !self.has_namespaces {
                // An empty cell takes no room only at the end.
                row[0].clear();
                row.rotate_left(1);
            }
            for (width, cell) in self.widths.iter_mut().zip(row) {
                *width = cell.chars().count().max(*width);
            }
        }
        table_with(&rows, self.widths, "   ")
    }
}

fn row(
    event: &KeptRequest,
    delivery: Option<&Delivery>,
    now: Timestamp,
) -> [String; COLUMNS.len()] {
    let state = delivery.map(|it| match why_settled(it).or(it.reason.as_deref()) {
        Some(reason) => format!("{} ({reason})", it.outcome.as_str()),
        None => it.outcome.as_str().to_owned(),
    });
    let age = match now.duration_since(event.accepted_at).as_secs().max(0) {
        seconds @ ..120 => format!("{seconds}s"),
        seconds @ 120..7_200 => format!("{}m", seconds / 60),
        seconds @ 7_200..172_800 => format!("{}h", seconds / 3_600),
        seconds => format!("{}d", seconds / 86_400),
    };
    let next_attempt_at = delivery.and_then(|it| it.next_attempt_at);
    [
        event
            .ingestor
            .split('/')
            .next()
            .unwrap_or_default()
            .to_owned(),
        one_line(senders_id(&event.event_id)),
        name_of(&event.ingestor).to_owned(),
        or_dash(event.event_type.as_deref().map(one_line)),
        or_dash(delivery.map(|it| &it.destination)),
        or_dash(state),
        age,
        format!("{:.3}", event.accepted_at),
        event.gateway.clone(),
        // Without a history, the number of a dead letter's attempts isn't known.
        or_dash(delivery.map(|it| it.failures).filter(|it| *it > 0)),
        or_dash(next_attempt_at.map(|at| format!("{at:.0}"))),
        or_dash(delivery.and_then(Delivery::cause).as_deref().map(one_line)),
    ]
}
