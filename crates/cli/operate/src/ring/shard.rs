//! Asks the gateways which of them store the events of an Ingestor, for `zen-fabric ring explain`.

use std::collections::BTreeSet;

use crate::{
    fleet::FleetClient,
    gateway_views::{self, AdminPorts, Views},
};
use command::{Environment, Failure, Streams};
use region::ring::RingEntry;

/// The gateways to which some gateway hands the events of an Ingestor.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Shard {
    pub(super) gateways: Vec<String>,
    /// Number of members in the ring.
    pub(super) members: usize,
    /// False if the gateways choose differently, because of their flags or their views of the ring.
    pub(super) is_agreed: bool,
    /// If false, a gateway that wasn't heard may choose differently.
    pub(super) have_all_answered: bool,
}

impl Shard {
    /// `None`: no gateway is a member of a ring.
    fn of(views: &Views<RingEntry>, have_all_answered: bool) -> Option<Self> {
        let choices: BTreeSet<_> = views.values().map(|view| owners_in(view)).collect();
        let chosen: BTreeSet<_> = choices.iter().flatten().collect();
        let journals = views
            .values()
            .flatten()
            .filter_map(|it| it.journal.as_ref());
        let members = journals.collect::<BTreeSet<_>>().len();
        (members > 0).then(|| Self {
            is_agreed: choices.len() == 1,
            have_all_answered,
            gateways: chosen.iter().map(|(name, _)| (*name).to_owned()).collect(),
            members,
        })
    }

    /// `None`: that is unknown, since a gateway didn't answer.
    pub(super) fn do_all_agree(&self) -> Option<bool> {
        self.have_all_answered.then_some(self.is_agreed)
    }
}

/// Returns the names with their journals, since gateways on one host can have the same name.
fn owners_in(view: &[RingEntry]) -> BTreeSet<(&str, Option<&str>)> {
    let owners = view.iter().filter(|it| it.share > 0.0);
    owners
        .map(|it| (&*it.gateway, it.journal.as_deref()))
        .collect()
}

/// `None`: there is no ring, or no gateway can be asked. That fails only with `ports`, since the rest of the
/// explanation needs no gateway.
pub(super) async fn ask(
    uid: &str,
    ports: &AdminPorts,
    cluster: Option<&FleetClient>,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Option<Shard>, Failure> {
    let route = format!("/ring?ingestor={uid}");
    let (views, failures) = match cluster {
        _ if !ports.is_empty() => ports.ask(&route, environment).await?,
        None => return Ok(None),
        Some(cluster) => match gateway_views::ask_pods(cluster, &route).await {
            Ok(answers) => answers,
            Err(gateway_views::Error::NoGateway(_)) => return Ok(None),
            Err(error) => (Views::new(), vec![error.into()]),
        },
    };
    for failure in &failures {
        writeln!(streams.err, "note: can't ask a gateway: {failure}")?;
    }
    Ok(Shard::of(&views, failures.is_empty()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each view has the shares of the members `a`, `b` and `c`.
    fn shard_of(views: &[&[f64]]) -> Option<Shard> {
        let entry = |(name, share): (&str, &f64)| RingEntry {
            node: None,
            copy_problem: None,
            gateway: name.to_owned(),
            journal: Some(name.to_owned()),
            share: *share,
            problem: None,
        };
        let view = |shares: &[f64]| ["a", "b", "c"].into_iter().zip(shares).map(entry).collect();
        let numbered = views.iter().enumerate();
        Shard::of(
            &numbered
                .map(|(number, it)| (number.to_string(), view(it)))
                .collect(),
            true,
        )
    }

    #[test]
    fn a_shard_has_every_gateway_that_some_view_chooses() {
        let shard = |names: &[&str], is_agreed| Shard {
            gateways: names.iter().map(|it| it.to_string()).collect(),
            members: 3,
            is_agreed,
            have_all_answered: true,
        };
        let (two, all): (&[f64], &[f64]) = (&[0.5, 0.0, 0.5], &[0.3, 0.4, 0.3]);
        assert_eq!(shard_of(&[two, two]), Some(shard(&["a", "c"], true)));
        assert_eq!(shard_of(&[two, all]), Some(shard(&["a", "b", "c"], false)));
        assert_eq!(shard_of(&[two, &[]]), Some(shard(&["a", "c"], false)));
        assert_eq!(shard_of(&[&[], &[]]), None);
    }

    #[test]
    fn agreement_is_unknown_unless_all_have_answered() {
        let mut shard = shard_of(&[&[0.5, 0.0, 0.5]]).unwrap();
        assert_eq!(shard.do_all_agree(), Some(true));
        shard.have_all_answered = false;
        assert_eq!(shard.do_all_agree(), None);
    }
}
