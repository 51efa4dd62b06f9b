//! Keeps expressions from deciding for all entries of a batch that `split` couldn't cut (ADR 0105).
//!
//! They are written for one entry, but read more than `split` does, such as Latin-1 or JSON with a trailing comma.

use base::Event;
use cel::{Program, Scope, Variable};

use super::header;
use crate::names::EVENT_TYPE_HEADER;

/// Marks such a request, and all its copies.
pub const UNSPLIT_HEADER: &str = "zen-unsplit";

const WHY: &str = "the request may have several entries, which `split` couldn't separate: it needs strict JSON in UTF-8, with only one way to the list";

/// Says in a request's headers whether it is such a batch. What its sender has written there doesn't count.
pub fn set_unsplit(request: &mut Event, is_batch: bool) {
    if is_unsplit(request) {
        request.headers = request.headers.without(UNSPLIT_HEADER);
    }
    if is_batch {
        request.headers = request.headers.with([(UNSPLIT_HEADER, "true")]);
    }
}

pub(super) fn is_unsplit(event: &Event) -> bool {
    header(event, UNSPLIT_HEADER).is_some()
}

/// Fails if the `used` variables have the body of such a batch.
pub(super) fn check_variables(used: Scope, event: &Event) -> Result<(), String> {
    if used.has(Variable::Body) && is_unsplit(event) {
        return Err(WHY.to_owned());
    }
    Ok(())
}

/// Fails if a `when` may read the body of such a batch, or its type, which can be that of the first entry.
pub(super) fn check_when(when: &Program, event: &Event) -> Result<(), String> {
    let may_read_type = |variable| {
        let names = when.keys_used(variable);
        names.is_none_or(|names| names.iter().any(|name| &**name == EVENT_TYPE_HEADER))
    };
    let headers = [Variable::Headers, Variable::HeaderValues];
    if is_unsplit(event) && headers.into_iter().any(may_read_type) {
        return Err(WHY.to_owned());
    }
    check_variables(when.uses(), event)
}
