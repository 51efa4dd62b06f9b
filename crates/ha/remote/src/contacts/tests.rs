use super::*;

fn at(n: u8) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, n], 7))
}

/// Returns the list of gateway `n`, whose process and journal have that number too.
fn list(n: u8, neighbours: &[u8]) -> pb::JournalList {
    let neighbour = |n: &u8| pb::Neighbour {
        name: format!("gw-{n}"),
        process: (*n).into(),
        address: at(*n).to_string(),
    };
    pb::JournalList {
        journals: vec![pb::ListedJournal {
            log: n.into(),
            ..Default::default()
        }],
        knowledge: Some(pb::FleetKnowledge {
            name: format!("gw-{n}"),
            process: n.into(),
            neighbours: neighbours.iter().map(neighbour).collect(),
            stored_journals: vec!["gw-9".to_owned()],
            knows_all_stored: true,
        }),
    }
}

fn seeded(addresses: &[SocketAddr]) -> Contacts {
    let contacts = Contacts::default();
    assert!(!contacts.has_found_all());
    contacts.note_lookup(addresses, &[]);
    contacts.follow_wanted();
    contacts
}

#[test]
fn a_gateway_that_dns_hides_is_found_through_another() {
    let contacts = seeded(&[at(1), at(2)]);
    contacts.note_break(at(2));
    contacts.note_list(at(1), list(1, &[3]));
    assert_eq!(contacts.hearsay().unheard, ["gw-3".to_owned()].into());
    assert!(!contacts.has_found_all());
    assert_eq!(contacts.follow_wanted(), [at(1), at(2), at(3)].into());

    contacts.note_list(at(3), list(3, &[1]));
    let hearsay = contacts.hearsay();
    assert!(hearsay.unheard.is_empty() && hearsay.has_all_stored);
    assert_eq!(hearsay.served[&LogId(3)], "gw-3");
    assert_eq!(hearsay.stored, ["gw-9".to_owned()].into());
    assert!(contacts.has_found_all());
}

#[test]
fn an_address_stays_while_it_answers_or_a_gateway_names_it() {
    let contacts = seeded(&[at(1), at(2)]);
    contacts.note_list(at(1), list(1, &[2]));
    contacts.note_list(at(2), list(2, &[]));
    contacts.note_lookup(&[], &[at(1), at(2)]);
    assert_eq!(contacts.follow_wanted(), [at(1), at(2)].into());
    contacts.note_break(at(2));
    assert_eq!(contacts.follow_wanted(), [at(1), at(2)].into());
    assert_eq!(contacts.hearsay().unheard, ["gw-2".to_owned()].into());
    contacts.note_list(at(1), list(1, &[]));
    assert_eq!(contacts.follow_wanted(), [at(1)].into());
    contacts.note_break(at(1));
    assert_eq!(contacts.follow_wanted(), [].into());
    assert_eq!(contacts.hearsay(), Hearsay::default());
}

#[test]
fn a_gateway_behind_a_proxy_gets_no_second_connection() {
    let contacts = seeded(&[at(1), at(20)]);
    contacts.note_list(at(20), list(2, &[1]));
    contacts.note_list(at(1), list(1, &[2]));
    contacts.note_break(at(20));
    assert_eq!(contacts.follow_wanted(), [at(1), at(20)].into());
}

#[test]
fn a_dead_address_counts_only_while_all_gateways_run_0_7_0() {
    let contacts = seeded(&[at(1), at(2), at(3)]);
    let of_0_7_0 = |n| pb::JournalList {
        knowledge: None,
        ..list(n, &[])
    };
    contacts.note_list(at(1), of_0_7_0(1));
    contacts.note_list(at(2), of_0_7_0(2));
    contacts.note_break(at(3));
    assert_eq!(contacts.hearsay().unheard, [at(3).to_string()].into());
    contacts.note_list(at(2), list(2, &[]));
    let hearsay = contacts.hearsay();
    assert!(hearsay.unheard.is_empty() && !hearsay.has_all_stored);
}

#[test]
fn an_adopter_speaks_for_a_journal_until_its_own_gateway_is_heard_or_named() {
    let mut of_0_7 = list(2, &[]);
    of_0_7.knowledge = None;
    for (other, is_trusted) in [
        (list(2, &[1]), true),
        (list(9, &[]), false),
        (list(2, &[9]), false),
        (of_0_7, false),
    ] {
        let contacts = seeded(&[at(1), at(2)]);
        let mut serving = list(1, &[]);
        serving.journals.push(pb::ListedJournal {
            name: "gw-9".to_owned(),
            log: 90,
            epoch: 2,
            ..Default::default()
        });
        contacts.note_list(at(1), serving);
        contacts.note_list(at(2), other);
        contacts.note_break(at(2));
        contacts.note_list(at(1), list(1, &[]));
        let holder = contacts.hearsay().trusted_holders.remove(&LogId(90));
        assert_eq!(holder, is_trusted.then_some(LogId(1)));
    }
}
