//! Writes events of the history for people. It does no I/O.

use std::collections::BTreeMap;

use crate::events::one_line;
use admin::history::{Attempt, Delivery, KeptRequest, Outcome};

/// The table of `history list`. Rows are printed as they come, so the first event decides the widths.
pub(super) struct Table {
    gateway: usize,
    event_id: usize,
    event_type: usize,
}

impl Table {
    /// `longest_name` is the length of the longest name that the column GATEWAY is known to get.
    pub(super) fn for_first(event: &KeptRequest, longest_name: usize) -> Self {
        Self {
            gateway: event.gateway.len().max(longest_name).max(7),
            event_id: event.event_id.len().clamp(8, 64),
            event_type: event
                .event_type
                .as_ref()
                .map_or(4, |name| name.len().max(24)),
        }
    }

    pub(super) fn head(&self) -> String {
        self.line([
            "ID",
            "ACCEPTED",
            "GATEWAY",
            "BYTES",
            "EVENT ID",
            "TYPE",
            "DELIVERIES",
        ])
    }

    pub(super) fn row(&self, event: &KeptRequest) -> String {
        let outcome = |it: &Delivery| format!("{}={}", it.destination, it.outcome.as_str());
        let outcomes: Vec<_> = event.deliveries.iter().map(outcome).collect();
        let outcomes = Some(outcomes.join(",")).filter(|all| !all.is_empty());
        self.line([
            &event.id,
            &format!("{:.3}", event.accepted_at),
            &event.gateway,
            &event.bytes.to_string(),
            &one_line(&event.event_id),
            &one_line(event.event_type.as_deref().unwrap_or("-")),
            outcomes.as_deref().unwrap_or("-"),
        ])
    }

    fn line(&self, cells: [&str; 7]) -> String {
        let [id, at, gateway, bytes, event_id, event_type, deliveries] = cells;
        let (gateway_width, id_width, type_width) = (self.gateway, self.event_id, self.event_type);
        format!(
            "{id:<18} {at:<24}  {gateway:<gateway_width$}  {bytes:>8}  {event_id:<id_width$}  {event_type:<type_width$}  {deliveries}"
        )
    }
}

/// Returns an event for people: its facts, its headers, its body and its deliveries, with empty lines between them.
pub(crate) fn describe(event: KeptRequest) -> String {
    let payload = event.payload.unwrap_or_default();
    let facts = [
        ("Id:", Some(event.id)),
        ("Ingestor:", Some(event.ingestor)),
        ("Gateway:", Some(event.gateway)),
        ("Accepted:", Some(format!("{:.3}", event.accepted_at))),
        ("Event id:", Some(event.event_id)),
        ("Type:", event.event_type),
        ("Request id:", event.request_id),
        ("Query:", Some(payload.query).filter(|it| !it.is_empty())),
        (
            "Body:",
            payload.body_base64.as_ref().map(|_| "in base64".to_owned()),
        ),
    ];
    let fact =
        |(name, value): (_, Option<String>)| Some(format!("{name:<12}{}\n", one_line(&value?)));
    let facts: String = facts.into_iter().filter_map(fact).collect();
    let header = |(name, value): &(String, String)| format!("{name}: {}\n", one_line(value));
    let headers: String = payload.headers.iter().map(header).collect();
    let body = payload.body.or(payload.body_base64).unwrap_or_default();
    let request = format!("{facts}\n{headers}\n{}\n", body.trim_end_matches('\n'));
    let deliveries: String = event.deliveries.iter().map(describe_delivery).collect();
    format!("{}\n{deliveries}", request.trim_end_matches('\n'))
}

fn describe_delivery(delivery: &Delivery) -> String {
    let failures = match delivery.failures {
        0 => String::new(),
        1 => ", 1 failed attempt".to_owned(),
        count => format!(", {count} failed attempts"),
    };
    let (name, outcome) = (&delivery.destination, delivery.outcome.as_str());
    let mut lines = vec![format!("Delivery to {name}: {outcome}{failures}")];
    lines.extend(delivery.result.iter().map(|result| format!("  {result}")));
    let mut previous: Option<&Attempt> = None;
    for attempt in &delivery.attempts {
        let run = |it: &Attempt| (it.resent, it.webhook_id.clone());
        if previous.map(run) != Some(run(attempt)) {
            let again = if attempt.resent { "sent again, " } else { "" };
            lines.push(format!("  {again}with webhook-id {}", attempt.webhook_id));
        }
        previous = Some(attempt);
        if attempt.number == 0 {
            let cancellation = attempt.error.as_deref().unwrap_or("cancelled");
            lines.push(format!("        {:.3}  {cancellation}", attempt.at));
            continue;
        }
        lines.push(format!(
            "  {:>4}  {:.3}  {}",
            attempt.number,
            attempt.at,
            attempt.summary()
        ));
        if attempt.gave_up && attempt.sharing.is_none() {
            lines.push("        given up: the event became a dead letter".to_owned());
        }
        lines.extend(attempt.reply_summary().map(|it| format!("        {it}")));
    }
    let changes = delivery.changes.iter();
    lines.extend(changes.map(|it| format!("  {} by {} at {:.3}", it.action, it.user, it.at)));
    lines.extend(describe_subscribers(delivery));
    lines.extend(describe_state(delivery));
    let lines = lines.iter().map(|line| one_line(line) + "\n");
    std::iter::once("\n".to_owned()).chain(lines).collect()
}

/// Returns a line for each state in which teams are, beginning with those that have got the event.
fn describe_subscribers(delivery: &Delivery) -> impl Iterator<Item = String> {
    let mut by_state = BTreeMap::<_, Vec<_>>::new();
    for (team, state) in &delivery.subscribers {
        by_state.entry(state).or_default().push(team.as_str());
    }
    let groups = by_state.into_iter().rev();
    groups.map(|(state, teams)| format!("  {}: {}", state.label(), teams.join(", ")))
}

/// Returns the lines about a delivery that still waits in the journal, or has a dead letter there.
fn describe_state(delivery: &Delivery) -> Vec<String> {
    let Some(id) = &delivery.id else {
        return Vec::new();
    };
    let webhook_id = delivery.webhook_id.as_ref();
    let unshown = webhook_id.filter(|id| {
        delivery
            .attempts
            .last()
            .is_none_or(|it| it.webhook_id != **id)
    });
    let mut lines = Vec::from_iter(unshown.map(|id| format!("  with webhook-id {id}")));
    // An event without a history has no attempts.
    let response = delivery.response_summary();
    let response = response.filter(|_| delivery.attempts.is_empty());
    lines.extend(response.map(|it| format!("  Last response: {it}")));
    let cause = [delivery.reason.as_deref(), delivery.message.as_deref()];
    let cause = cause.into_iter().flatten().collect::<Vec<_>>().join(": ");
    if delivery.outcome == Outcome::Failed {
        lines.push(format!("  Dead letter {id}: {cause}"));
    } else if delivery.reason.is_some() {
        lines.push(format!("  Next attempt: on hold. {cause}"));
    } else {
        if !cause.is_empty() && delivery.attempts.is_empty() {
            lines.push(format!("  Latest failure at this Destination: {cause}"));
        }
        lines.push(match delivery.next_attempt_at {
            Some(at) => format!("  Next attempt: {at:.0}"),
            None => "  Next attempt: under way, or as soon as it is this event's turn".to_owned(),
        });
    }
    lines
}
