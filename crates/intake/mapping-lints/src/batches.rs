//! Finds settings that don't fit `split`. Most take the body for an entry, whereas it is a batch of one.

use cel::{Program, Variable};
use decide::media;

use super::Finding;
use api::ingestor::Webhook;

/// Returns whether `split` expects the body itself to be the list.
pub(super) fn is_body_a_list(webhook: &Webhook) -> bool {
    let split = webhook.split.as_ref();
    split.is_some_and(|it| it.at.as_deref().unwrap_or_default().is_empty())
}

/// Returns a finding if an expression reads a list only as a map. With `.?`, that gives no error, and finds nothing.
pub(super) fn lint_list_as_map(path: &str, program: &Program) -> Option<Finding> {
    let fields = program.keys_used(Variable::Body)?;
    let name = fields.first()?;
    Some(Finding {
        field: path.to_owned(),
        why: format!(
            "with split, body is a list of one entry, so {name} is a field of body[0]. If the sender sends no lists, remove split"
        ),
        fatal: false,
    })
}

pub(super) fn lint_webhook(webhook: &Webhook) -> impl Iterator<Item = Finding> {
    [lint_content_types(webhook), lint_event_type(webhook)]
        .into_iter()
        .flatten()
}

fn lint_content_types(webhook: &Webhook) -> Option<Finding> {
    let mut types = webhook.content_types.iter();
    let accepts_json = types.any(|it| media::is_json(&it.to_ascii_lowercase()));
    (webhook.split.is_some() && !accepts_json).then(|| Finding {
        field: "source.webhook.split".to_owned(),
        why: "only JSON is split, and contentTypes accepts none".to_owned(),
        fatal: false,
    })
}

fn lint_event_type(webhook: &Webhook) -> Option<Finding> {
    let places = &webhook.event_type_from;
    let misses_entry = |it: &String| it.starts_with('/') && it.split('/').nth(1) != Some("0");
    let first = places.first()?;
    (is_body_a_list(webhook) && places.iter().all(misses_entry)).then(|| Finding {
        field: "source.webhook.eventTypeFrom".to_owned(),
        why: format!("with split, the body is a list of one entry: write /0{first}"),
        fatal: false,
    })
}
