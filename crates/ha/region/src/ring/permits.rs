//! Puts the store's permits and receipts into the messages of a probe, and takes them out.

use base::permits::{Permit, PermitProbe, Receipt};

use crate::pb;

pub(super) fn encode_probe(probe: PermitProbe) -> pb::StandRequest {
    let encode = |Permit { incarnation, beat }| pb::Permit { incarnation, beat };
    pb::StandRequest {
        process: probe.holder,
        watcher: probe.watcher,
        permits: probe.permits.into_iter().map(encode).collect(),
        caller: None,
    }
}

pub(super) fn decode_probe(request: pb::StandRequest) -> PermitProbe {
    let decode = |pb::Permit { incarnation, beat }| Permit { incarnation, beat };
    PermitProbe {
        holder: request.process,
        watcher: request.watcher,
        permits: request.permits.into_iter().map(decode).collect(),
    }
}

/// Returns the fields `watches` and `confirmed`.
pub(super) fn encode_receipt(receipt: Receipt) -> (Option<bool>, Vec<String>) {
    match receipt {
        Receipt::Ignored => (None, Vec::new()),
        Receipt::Confirmed(incarnations) => (Some(true), incarnations),
        Receipt::Resigned => (Some(false), Vec::new()),
    }
}

pub(super) fn decode_receipt(answer: &pb::Membership) -> Receipt {
    match answer.watches {
        None => Receipt::Ignored,
        Some(true) => Receipt::Confirmed(answer.confirmed.clone()),
        Some(false) => Receipt::Resigned,
    }
}
