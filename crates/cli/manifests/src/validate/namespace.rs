//! Finds annotations of a Namespace that can't work.

use std::collections::BTreeMap;

use serde_json::Value;

use super::{Complaint, error};
use api::{
    annotations::{DELIVER_TO, REPLY_FROM},
    tenant,
};

pub(super) fn faults(namespace: &Value) -> Vec<Complaint> {
    let annotations = namespace.pointer("/metadata/annotations").cloned();
    let annotations = annotations.and_then(|value| serde_json::from_value(value).ok());
    let annotations: BTreeMap<String, String> = annotations.unwrap_or_default();
    let limits = tenant::invalid_annotations(&annotations).into_iter();
    let mut faults: Vec<_> = limits
        .map(|why| error("metadata.annotations", why))
        .collect();
    for name in [DELIVER_TO, REPLY_FROM] {
        let entries = annotations
            .get(name)
            .into_iter()
            .flat_map(|list| list.split(','));
        for entry in entries
            .map(str::trim)
            .filter(|it| !it.is_empty() && !is_host_and_port(it))
        {
            let why = format!(
                "{name}: {entry:?} matches no receiver: list each host with its port, without wildcards and with commas between them, such as billing.shop.svc:8080"
            );
            faults.push(error("metadata.annotations", why));
        }
    }
    faults
}

fn is_host_and_port(entry: &str) -> bool {
    let Some((host, port)) = entry.rsplit_once(':') else {
        return false;
    };
    let is_name = !host.is_empty()
        && host
            .bytes()
            .all(|it| it.is_ascii_alphanumeric() || b"-._".contains(&it));
    let ipv6 = host.strip_prefix('[').and_then(|it| it.strip_suffix(']'));
    let is_ipv6 = ipv6.is_some_and(|it| it.parse::<std::net::Ipv6Addr>().is_ok());
    (is_name || is_ipv6) && port.parse::<u16>().is_ok()
}
