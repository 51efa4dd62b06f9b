//! Says which verbs apply to a delivery or to a list, and why a caller can't use one.

use crate::{
    answer::Action,
    caller::{Caller, Kind},
};
use admin::history::{Delivery, KeptRequest};
use api::session::Level;
use operate::verbs::{
    change::{Verb, verbs_for, verbs_for_list},
    filter::Filter,
};

/// What a caller may do with the events of one namespace.
#[derive(Debug)]
pub(crate) struct Rights {
    namespace: String,
    level: Option<Level>,
    has_page_token: bool,
}

impl Rights {
    pub(crate) async fn of(caller: &Caller, namespace: &str) -> Self {
        Self {
            namespace: namespace.to_owned(),
            level: caller.level(namespace).await,
            has_page_token: matches!(caller.kind(), Kind::Gateway { .. }),
        }
    }

    pub(crate) fn why_not(&self, verb: Verb) -> Option<String> {
        if self.level < Some(Level::Resend) {
            return Some(format!(
                "this needs the access level `resend`: ask for the ClusterRole zen-fabric-resend in {}",
                self.namespace
            ));
        }
        let why =
            "a gateway's link doesn't cancel events: use `zen-fabric ui` or `zen-fabric cancel`";
        (self.has_page_token && verb.cancels()).then(|| why.to_owned())
    }

    pub(crate) fn action(&self, verb: Verb, obstacle: Option<String>) -> Action {
        Action {
            verb: verb.as_str(),
            unavailable: self.why_not(verb).or(obstacle),
        }
    }
}

/// `can_resend` says whether the event's history can queue copies for the delivery's Destination.
pub(crate) fn actions_of(
    rights: &Rights,
    event: &KeptRequest,
    delivery: &Delivery,
    can_resend: bool,
) -> Vec<Action> {
    let verbs = verbs_for(event, delivery, can_resend).into_iter();
    verbs.map(|(verb, why)| rights.action(verb, why)).collect()
}

pub(crate) fn actions_of_list(rights: &Rights, filter: &Filter) -> Vec<Action> {
    let verbs = verbs_for_list(filter);
    verbs.map(|verb| rights.action(verb, None)).collect()
}
