//! Checks that paths of earlier releases still compile, although their items have other names by now.
#![allow(unused_imports, reason = "the test is that these paths exist")]

use zen_fabric::{
    api::{
        ingestor::{Inside as _, shut_out as _},
        paths::accepts_strangers_of as _,
        remediation::Change as _,
        tenant::{Allowance as _, MOST as _, complaints as _},
    },
    cli::drain::What as _,
    config::{Loaded as _, flags::Of as _},
    coordination::{
        event::Refused as _,
        layout::Place as _,
        preview::Change as _,
        replica::{Standing as _, look as _},
        wire::{MEMBER as _, Place as _, message::MOST_FRAME as _},
    },
    embedded::{
        faults::On as _,
        store::{
            At as _, Change as _, Delete as _, Fields as _, List as _, Part as _, Seen as _,
            What as _, Write as _,
        },
    },
    engine::{
        aggregate::behind as _,
        cel::{
            plain as _,
            times::{any as _, text as _},
            whole as _,
        },
        names::{apart as _, is_given as _},
        pace::Width as _,
        queue::{Home as _, ItemEnd as _, Window as _, Work as _},
        sources::{
            Told as _,
            cursor::{
                beginning as _, behind as _, followed as _, followed_lines as _, following as _,
                is_kept as _, lines as _, nanos as _, progress as _,
            },
            kept as _,
        },
        status::{Change as _, Known as _, project as _, waiting::Heard as _},
        twins::Twins as _,
        verdict::after_plain as _,
        vocabulary::truth as _,
        writer::{Trouble as _, Written as _},
    },
    gateway::{
        Prepared as _,
        catalog::Found as _,
        hopeless as _,
        judge::{signed as _, stored as _},
        limits::Addresses as _,
        replay::recognised as _,
        routes::{Absent as _, Refused as _},
        secrets::Holder as _,
        verify::{
            About as _, Material as _, Place as _, Refused as _, Several as _, Signed as _,
            Unusable as _, Wish as _, basic::of_keys as _, written::Written as _,
        },
    },
    journal::{
        End as _, Ended as _, Heard as _, Items as _, Seen as _,
        batch::{NotTaken as _, Sourced as _, Taken as _},
        changes::Since as _,
        facts::Facts as _,
        outgoing::Sending as _,
        port::Standing as _,
        remote::{
            ANSWER as _, MESSAGE as _,
            codec::{
                MOST_BODY as _, after as _, claims as _, digest as _, epoch as _, error as _,
                fenced as _, holder as _, ingestor as _, limit as _, outcome as _, sent as _,
            },
            metrics::Refused as _,
            resolve::{Change as _, EVERY as _},
            view::{Named as _, refusal as _},
        },
        source::Heard as _,
    },
    kube::{
        client::{of as _, watching as _},
        fence::is_there as _,
        objects::{Objects as _, Which as _},
        trouble::{Trouble as _, tell as _},
        waits::Waits as _,
    },
    ops::{
        admin::{
            Late as _, contract as _,
            token::{from_here as _, to_known_host as _},
        },
        escaped::is_obeyed as _,
        metrics::nameless as _,
        process::step_back as _,
        recent::Kept as _,
        telemetry::context::{answered as _, brought as _, carry_on as _, failed as _},
    },
    peer::{
        Expected as _, alike as _, ca::Pair as _, expiry::first as _, identity::Expected as _,
        told::Told as _,
    },
    region::{Handed as _, Own as _, Ports as _, Seen as _, Standing as _, Way as _, mark as _},
};
