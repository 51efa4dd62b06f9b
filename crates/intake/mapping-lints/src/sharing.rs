//! Finds the mistakes by which a Destination's `subscribers.when` can work for no event.

use cel::{Budget, Inputs, Lookup, Program, Scope, Value, Variable};

use crate::{CONSTANT_OPERATIONS, LintContext};
use api::Ingestor;
use decide::forward::is_removed;
use endpoint::routes::Endpoint;

const SUBSCRIBER: &str = "subscriber";

/// Only the lookups of built-in variables are known, so the words `subscriber` and `item` swap places.
fn with_subscriber_as_item(when: &str) -> Option<Program> {
    let ends_word = |it: char| !it.is_alphanumeric() && it != '_';
    let swap = |piece: &str| match piece.trim_end_matches(ends_word) {
        SUBSCRIBER => piece.replace(SUBSCRIBER, "item"),
        "item" => piece.replace("item", SUBSCRIBER),
        _ => piece.to_owned(),
    };
    let text: String = when.split_inclusive(ends_word).map(swap).collect();
    Program::compile(&text, Scope::REQUEST.with(Variable::Item)).ok()
}

/// Returns why `when` fails or is false whatever the event and the team. A leading `false` is meant so.
#[must_use]
pub fn why_never_true(when: &str) -> Option<String> {
    let program = with_subscriber_as_item(when)?;
    let lookups = program.lookups();
    let of_subscriber = lookups.iter().filter(|it| it.variable == Variable::Item);
    let mut fields = of_subscriber.filter_map(|it| it.path.first());
    let is_guarded = when.contains("has(subscriber.");
    if let Some(field) = fields.find(|it| !matches!(&***it, "namespace" | "labels"))
        && !is_guarded
    {
        return Some(format!(
            "subscriber has no {field}, but namespace and labels"
        ));
    }
    let mut budget = Budget::new(CONSTANT_OPERATIONS);
    let constant = program.evaluate(&Inputs::default(), &mut budget).ok()?;
    let is_meant = matches!(constant, Value::Bool(true)) || when.trim_start().starts_with("false");
    let why = "it is never true, whatever the event: compare a field of body, headers, query or subscriber";
    (!is_meant).then(|| why.to_owned())
}

/// Returns why `when` fails for each event of this publisher, as for a header that isn't stored.
#[must_use]
pub fn why_failing_for(
    when: &str,
    publisher: &Ingestor,
    endpoint: Option<&Endpoint>,
) -> Option<String> {
    let program = Program::compile_with(when, Scope::REQUEST, vec![SUBSCRIBER.into()]).ok()?;
    let context = LintContext::new(publisher, endpoint);
    let mut needed = program.lookups().into_iter().filter(|it| it.needed);
    needed.find_map(|it| context.why_absent(&it).or_else(|| why_not_shared(&it)))
}

fn why_not_shared(lookup: &Lookup) -> Option<String> {
    let name = lookup.path.first()?;
    let is_header = matches!(lookup.variable, Variable::Headers | Variable::HeaderValues);
    // Some shared events get headers of our own.
    let is_absent = is_header && is_removed(name) && !name.starts_with("zen-");
    is_absent.then(|| format!("the header {name} isn't forwarded"))
}
