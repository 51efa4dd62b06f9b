//! Checks that paths of earlier releases still compile, although their items have other names by now.
#![allow(unused_imports, reason = "the test is that these paths exist")]

use zen_fabric::{
    api::{
        ingestor::{Inside as _, shut_out as _},
        paths::accepts_strangers_of as _,
        remediation::Change as _,
        tenant::{MOST as _, complaints as _},
    },
    cli::drain::What as _,
    config::flags::Of as _,
    coordination::{
        event::Refused as _,
        layout::Place as _,
        preview::Change as _,
        replica::{Standing as _, look as _},
        wire::Place as _,
    },
    embedded::store::{
        At as _, Change as _, Delete as _, Fields as _, List as _, Part as _, Seen as _, What as _,
        Write as _,
    },
    engine::{
        aggregate::behind as _,
        cel::{
            plain as _,
            times::{any as _, text as _},
            whole as _,
        },
        names::{apart as _, is_given as _},
        queue::Home as _,
        sources::{
            Told as _,
            cursor::{beginning as _, behind as _, is_kept as _, nanos as _},
            kept as _,
        },
        status::{Change as _, Known as _, project as _, waiting::Heard as _},
        twins::Twins as _,
        verdict::after_plain as _,
        vocabulary::truth as _,
    },
    gateway::{
        hopeless as _,
        judge::{signed as _, stored as _},
        replay::recognised as _,
        routes::{Absent as _, Refused as _},
        secrets::Holder as _,
        verify::{Place as _, Refused as _, basic::of_keys as _, written::Written as _},
    },
    journal::{
        Heard as _, Seen as _,
        batch::Taken as _,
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
        trouble::{Trouble as _, tell as _},
        waits::Waits as _,
    },
    ops::{
        admin::token::to_known_host as _,
        process::step_back as _,
        recent::Kept as _,
        telemetry::context::{answered as _, brought as _, carry_on as _, failed as _},
    },
    peer::{alike as _, expiry::first as _, told::Told as _},
    region::{Own as _, Seen as _, Standing as _, Way as _, mark as _},
};
