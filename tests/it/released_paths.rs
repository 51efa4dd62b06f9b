//! Checks that paths of earlier releases still compile, although their items have other names by now.
#![allow(unused_imports, reason = "the test is that these paths exist")]

use zen_fabric::{
    api::remediation::Change as _,
    cli::drain::What as _,
    config::flags::Of as _,
    coordination::{
        event::Refused as _,
        layout::Place as _,
        preview::Change as _,
        replica::{Standing as _, look as _},
        wire::Place as _,
    },
    embedded::store::{Change as _, Part as _, Seen as _, What as _},
    engine::{
        sources::{Told as _, kept as _},
        status::{Change as _, Known as _, waiting::Heard as _},
        twins::Twins as _,
    },
    gateway::{
        hopeless as _,
        judge::{signed as _, stored as _},
        routes::Refused as _,
        verify::{Place as _, Refused as _},
    },
    journal::{
        Heard as _, Seen as _,
        batch::Taken as _,
        port::Standing as _,
        remote::{metrics::Refused as _, resolve::Change as _},
        source::Heard as _,
    },
    ops::recent::Kept as _,
    peer::told::Told as _,
    region::{Seen as _, Standing as _, Way as _},
};
