//! Tests the chart's alerts and dashboard with Prometheus' own engine. Each alert fires when it should, and none
//! when all is well. Each has an entry in docs/runbooks.md.

mod forwarding;

use std::{collections::BTreeSet, process::Command};

use base::testing::provided;
use serde_json::{Value, json};

use super::{objects::objects, render, run_with_input};
use crate::repository::{files, read};

/// Prometheus metrics of healthy gateways and cores, minute by minute. No alert may fire for them. After half an
/// hour a gateway is replaced, and its counters go on under another address, which must not look like new failures.
const HEALTHY: &[&str] = &[
    r#"fleet_leader{pod="core-0"} 1x90"#,
    r#"fleet_leader{pod="core-1"} 0x90"#,
    r#"fleet_buckets{pod="core-0"} 512x90"#,
    r#"fleet_buckets{pod="core-1"} 512x90"#,
    r#"fleet_gate_open{pod="core-0"} 1x90"#,
    r#"engine_due_seconds{pod="core-0"} 2x90"#,
    r#"engine_observations{pod="core-0"} 400+1x90"#,
    r#"engine_observations_limit{pod="core-0"} 2000x90"#,
    r#"journal_live_bytes{pod="gateway-0"} 10x90"#,
    r#"journal_limit_bytes{pod="gateway-0"} 100x90"#,
    r#"journal_available{pod="gateway-0"} 1x90"#,
    r#"events_ended{pod="gateway-0",instance="a",end="damaged"} 2x30 stale"#,
    r#"events_ended{pod="gateway-0",instance="b",end="damaged"} _x32 2x57"#,
    r#"events_ended{pod="gateway-0",instance="a",end="dead_lettered"} 7x30 stale"#,
    r#"events_ended{pod="gateway-0",instance="b",end="dead_lettered"} _x32 7x57"#,
    // Its stored journal moves on to a gateway that has served none with dead letters or damage.
    r#"events_ended{pod="gateway-0",journal="gateway-0",end="damaged"} 4x50 stale"#,
    r#"events_ended{pod="gateway-1",journal="gateway-0",end="damaged"} _x52 4x37"#,
    r#"events_ended{pod="gateway-1",end="damaged"} 0x90"#,
    r#"events_ended{pod="gateway-0",journal="gateway-0",end="dead_lettered"} 9x80 stale"#,
    r#"events_ended{pod="gateway-1",journal="gateway-0",end="dead_lettered"} _x82 9x7"#,
    r#"events_ended{pod="gateway-1",end="dead_lettered"} 0x90"#,
    r#"forward_damaged{pod="gateway-1",journal="gateway-0"} _x52 1x37"#,
    r#"forward_damaged{pod="gateway-1"} 0x90"#,
    r#"journal_live_bytes{pod="gateway-0",journal="gateway-2"} 55x90"#,
    r#"journal_limit_bytes{pod="gateway-0",journal="gateway-2"} 100x90"#,
    r#"store_available{pod="gateway-0"} 1x90"#,
    r#"store_journals{pod="gateway-0",state="Adopted"} 1x90"#,
    r#"store_journals{pod="gateway-0",state="Unserved"} 0x87 1 1 0"#,
    r#"store_commit_seconds_bucket{pod="gateway-0",le="0.25"} 0+60x90"#,
    r#"store_commit_seconds_bucket{pod="gateway-0",le="1"} 0+100x90"#,
    r#"store_commit_seconds_bucket{pod="gateway-0",le="+Inf"} 0+100x90"#,
    r#"peer_certificate_expires_timestamp_seconds{pod="core-0"} 600000x90"#,
    r#"peer_certificate_renewal_due_timestamp_seconds{pod="core-0"} 0x90"#,
    r#"peer_certificate_renewal_due_timestamp_seconds{pod="gateway-0"} 200000x90"#,
    r#"gateway_certificate_expires_timestamp_seconds{pod="gateway-0"} 0x90"#,
    r#"peer_tls_reloads_total{pod="core-0",outcome="refused"} 1x90"#,
    r#"gateway_tls_reloads_total{pod="gateway-0",outcome="refused"} 0x90"#,
    r#"clock_offset_seconds{pod="core-0"} -1x90"#,
    r#"gateway_single_copies_total{pod="gateway-0"} 7x90"#,
    r#"source_behind_seconds{pod="core-0",exported_namespace="shop",ingestor="a"} 0x90"#,
    r#"source_missed_timestamp_seconds{pod="core-0",ingestor="a",missed="lines"} 1200x90"#,
    r#"source_missed_timestamp_seconds{pod="core-0",ingestor="a",missed="replaced"} 5000x90"#,
    r#"ready{pod="gateway-0",gate="gateway"} 1x90"#,
    r#"ready{pod="gateway-0",gate="journal"} 1x90"#,
    r#"ready{pod="gateway-1",gate="gateway"} 0x90"#,
    // The autoscaler has removed the third gateway.
    r#"ready{pod="zen-fabric-gateway-0",gate="gateway"} 1x90"#,
    r#"ready{pod="zen-fabric-gateway-1",gate="gateway"} 1x90"#,
    r#"ready{pod="zen-fabric-gateway-2",gate="gateway"} 1x30 stale"#,
    // A rule gave up an Observation over an hour ago, single events fail, and its Jobs wait at their limit.
    r#"rule_missed_timestamp_seconds{pod="core-0",rule="a"} 1200x90"#,
    r#"rule_observations_total{pod="core-0",rule="a",outcome="failed"} 0+1x90"#,
    r#"rule_wait_seconds{pod="core-0",rule="a"} 0+60x90"#,
    r#"rule_blocked_seconds{pod="core-0",rule="a"} 0x90"#,
    // Strangers send more requests than the sender, as many as it, or to an endpoint that has never accepted any.
    r#"gateway_endpoint_rejected_total{pod="gateway-0",exported_namespace="shop",ingestor="a"} 0+9x90"#,
    r#"gateway_endpoint_accepted_total{pod="gateway-0",exported_namespace="shop",ingestor="a"} 5+9x90"#,
    r#"gateway_endpoint_rejected_total{pod="gateway-0",exported_namespace="shop",ingestor="b"} 0+9x90"#,
    r#"gateway_endpoint_accepted_total{pod="gateway-0",exported_namespace="shop",ingestor="b"} 0x90"#,
    // Of a sender that seldom comes, two requests were refused.
    r#"gateway_endpoint_rejected_total{pod="gateway-0",exported_namespace="shop",ingestor="c"} 0x50 1x20 2x20"#,
    r#"gateway_endpoint_accepted_total{pod="gateway-0",exported_namespace="shop",ingestor="c"} 3x90"#,
    r#"region_up{pod="gateway-0",region="us"} 0x90"#,
    r#"region_up{pod="gateway-1",region="us"} 1x90"#,
    // Every second request is for an endpoint without a Secret, and four came while a gateway had too much to do.
    r#"gateway_requests_total{pod="gateway-0",outcome="accepted"} 0+9x90"#,
    r#"gateway_rejected_total{pod="gateway-0",reason="closed"} 0+9x90"#,
    r#"gateway_rejected_total{pod="gateway-0",reason="overloaded"} 0x60 4x30"#,
    r#"engine_end_to_end_seconds_bucket{pod="core-0",le="0.25"} 0+96x90"#,
    r#"engine_end_to_end_seconds_bucket{pod="core-0",le="+Inf"} 0+100x90"#,
    // Drills have delayed their events, and left objects behind.
    r#"engine_closed_endpoint{ingestor="zen-fabric-drill"} 1x90"#,
    r#"engine_closed_endpoint{ingestor="zen-fabric-drill-sink"} 1x90"#,
    r#"region_drift{ingestor="zen-fabric-drill"} 1x90"#,
    r#"forward_destination_delivery_seconds_bucket{destination="zen-fabric-drill",le="10"} 0x87 300x2"#,
    r#"forward_destination_delivery_seconds_bucket{destination="zen-fabric-drill",le="+Inf"} 0x87 800x2"#,
    r#"forward_destination_backlog{destination="zen-fabric-drill"} 200x90"#,
    r#"forward_destination_blocked{destination="zen-fabric-drill",reason="DestinationMissing"} 1x90"#,
    r#"forward_destination_lag_seconds{destination="zen-fabric-drill"} 90x90"#,
];

/// Cases in which an alert must fire: the alert's name, the metrics, and a label with its value that the alert must
/// have. Names of service-level alerts include their time window.
const FIRING: &[(&str, &[&str], (&str, &str))] = &[
    // No core tells anything.
    ("ZenFabricNoLeader", &[], ("", "")),
    ("ZenFabricNoGateway", &[], ("", "")),
    // A core is no gateway, and one with a full journal takes no events.
    (
        "ZenFabricNoGateway",
        &[
            r#"ready{pod="core-0",gate="fleet"} 1x5"#,
            r#"ready{pod="gateway-0",gate="gateway"} 1x5"#,
            r#"ready{pod="gateway-0",gate="journal"} 0x5"#,
        ],
        ("", ""),
    ),
    (
        "ZenFabricGatewayNotReady",
        &[r#"ready{pod="zen-fabric-gateway-0",gate="gateway"} 1x90"#],
        ("pod", "zen-fabric-gateway-1"),
    ),
    // Beyond the autoscaler's minimum, a gateway is unready, or has no node.
    (
        "ZenFabricGatewayNotReady",
        &[
            r#"ready{pod="zen-fabric-gateway-0",gate="gateway"} 1x90"#,
            r#"ready{pod="zen-fabric-gateway-1",gate="gateway"} 1x90"#,
            r#"ready{pod="zen-fabric-gateway-2",gate="gateway"} 0x90"#,
            r#"up{pod="zen-fabric-gateway-2"} 1x90"#,
        ],
        ("pod", "zen-fabric-gateway-2"),
    ),
    (
        "ZenFabricGatewayNotReady",
        &[
            r#"ready{pod="zen-fabric-gateway-0",gate="gateway"} 1x90"#,
            r#"ready{pod="zen-fabric-gateway-1",gate="gateway"} 1x90"#,
            r#"kube_pod_info{pod="zen-fabric-gateway-2"} 1x90"#,
        ],
        ("pod", "zen-fabric-gateway-2"),
    ),
    (
        "ZenFabricEndpointClosed",
        &[
            r#"engine_closed_endpoint{pod="core-0",exported_namespace="shop",ingestor="a",reason="SecretForbidden"} 1x5"#,
            r#"engine_closed_endpoint{pod="core-1",exported_namespace="shop",ingestor="a",reason="SecretForbidden"} 1x5"#,
        ],
        ("reason", "SecretForbidden"),
    ),
    (
        "ZenFabricEndpointRefuses",
        &[
            r#"gateway_endpoint_rejected_total{pod="gateway-0",exported_namespace="shop",ingestor="a"} 0x5 3+3x5"#,
            r#"gateway_endpoint_accepted_total{pod="gateway-0",exported_namespace="shop",ingestor="a"} 1+1x5 6x5"#,
        ],
        ("ingestor", "a"),
    ),
    // Within five minutes nothing, within an hour four requests of a sender that seldom comes.
    (
        "ZenFabricEndpointRefuses",
        &[
            r#"gateway_endpoint_rejected_total{pod="gateway-0",exported_namespace="shop",ingestor="a"} _x10 1x14 2x14 3x14 4x10"#,
            r#"gateway_endpoint_accepted_total{pod="gateway-0",exported_namespace="shop",ingestor="a"} _x10 7x55"#,
        ],
        ("ingestor", "a"),
    ),
    (
        "ZenFabricBucketsWithoutOwner",
        &[r#"fleet_buckets{pod="core-0"} 1023x5"#],
        ("", ""),
    ),
    (
        "ZenFabricRuleBlocked",
        &[
            r#"rule_blocked_seconds{pod="core-0",rule="a"} 0+60x6"#,
            r#"rule_missed_timestamp_seconds{pod="core-0",rule="b"} 0x6"#,
        ],
        ("rule", "a"),
    ),
    (
        "ZenFabricRuleBlocked",
        &[r#"rule_missed_timestamp_seconds{pod="core-0",rule="a"} _x3 170x2"#],
        ("rule", "a"),
    ),
    (
        "ZenFabricGateShut",
        &[r#"fleet_gate_open{pod="core-0"} 0x5"#],
        ("pod", "core-0"),
    ),
    (
        "ZenFabricEventsLate",
        &[r#"engine_due_seconds{pod="core-0"} 301x5"#],
        ("pod", "core-0"),
    ),
    (
        "ZenFabricGatewayGone",
        &[
            r#"engine_missing_events{pod="core-0",gateway="gateway-1"} 5x5"#,
            r#"engine_missing_events{pod="core-1",gateway="gateway-1"} 5x5"#,
        ],
        ("gateway", "gateway-1"),
    ),
    // An expired one has just made room.
    (
        "ZenFabricObservationsAtLimit",
        &[
            r#"engine_observations{pod="core-0"} 2000x5 1999"#,
            r#"engine_observations_limit{pod="core-0"} 2000x6"#,
        ],
        ("", ""),
    ),
    (
        "ZenFabricFindingsSkipped",
        &[r#"findings_skipped{pod="core-0",exported_namespace="security",ingestor="trivy"} 1x5 0"#],
        ("ingestor", "trivy"),
    ),
    (
        "ZenFabricObservationsNearLimit",
        &[
            r#"engine_observations{pod="core-0"} 500+1x60"#,
            r#"engine_observations_limit{pod="core-0"} 1900x60"#,
        ],
        ("", ""),
    ),
    (
        "ZenFabricJournalFilling",
        &[
            r#"journal_live_bytes{pod="gateway-0"} 71x5"#,
            r#"journal_limit_bytes{pod="gateway-0"} 100x5"#,
        ],
        ("pod", "gateway-0"),
    ),
    (
        "ZenFabricJournalUnavailable",
        &[r#"journal_available{pod="gateway-0"} 0x5"#],
        ("pod", "gateway-0"),
    ),
    // Neither journal is that full alone.
    (
        "ZenFabricJournalFilling",
        &[
            r#"journal_live_bytes{pod="gateway-0",journal="gateway-0"} 31x5"#,
            r#"journal_limit_bytes{pod="gateway-0",journal="gateway-0"} 100x5"#,
            r#"journal_live_bytes{pod="gateway-0",journal="gateway-1"} 40x5"#,
            r#"journal_limit_bytes{pod="gateway-0",journal="gateway-1"} 100x5"#,
        ],
        ("pod", "gateway-0"),
    ),
    // One volume, one alert.
    (
        "ZenFabricJournalUnavailable",
        &[
            r#"journal_available{pod="gateway-0"} 1x5"#,
            r#"journal_available{pod="gateway-0",journal="gateway-0"} 0x5"#,
            r#"journal_available{pod="gateway-0",journal="gateway-1"} 0x5"#,
        ],
        ("pod", "gateway-0"),
    ),
    (
        "ZenFabricStoreUnavailable",
        &[
            r#"store_available{pod="gateway-0"} 0x5"#,
            r#"store_available{pod="gateway-1"} 1x5"#,
        ],
        ("pod", "gateway-0"),
    ),
    (
        "ZenFabricStoreLeft",
        &[
            r#"store_left{pod="gateway-0",url="s3://acme/eu"} 1x5"#,
            r#"store_left{pod="gateway-1",url="s3://acme/eu"} 1x5"#,
        ],
        ("url", "s3://acme/eu"),
    ),
    // Both gateways see it, except while one of them tries to restore it.
    (
        "ZenFabricJournalUnserved",
        &[
            r#"store_available{pod="gateway-0"} 1x9"#,
            r#"store_available{pod="gateway-1"} 1x9"#,
            r#"store_journals{pod="gateway-0",state="Unserved"} 0x4 1 1 0 1 1"#,
            r#"store_journals{pod="gateway-1",state="Unserved"} 0x4 1 1 0 1 1"#,
        ],
        ("", ""),
    ),
    (
        "ZenFabricPurgeOverdue",
        &[
            r#"journal_oldest_segment_seconds{pod="gateway-0"} 0x4 601x6"#,
            r#"journal_purge_within_seconds{pod="gateway-0"} 600x11"#,
            r#"journal_oldest_segment_seconds{pod="gateway-1"} 599x11"#,
            r#"journal_purge_within_seconds{pod="gateway-1"} 600x11"#,
        ],
        ("pod", "gateway-0"),
    ),
    (
        "ZenFabricCacheSetAside",
        &[
            r#"store_caches_set_aside{pod="gateway-0"} 0x4 1"#,
            r#"store_caches_set_aside{pod="gateway-1"} 0x5"#,
        ],
        ("pod", "gateway-0"),
    ),
    // The events of gateway-1 can't move yet.
    (
        "ZenFabricLocalEventsAtRisk",
        &[
            r#"store_local_waiting{pod="gateway-0"} 3x9"#,
            r#"store_available{pod="gateway-0"} 1x9"#,
            r#"store_local_waiting{pod="gateway-1"} 3x9"#,
            r#"store_available{pod="gateway-1"} 0x9"#,
        ],
        ("pod", "gateway-0"),
    ),
    (
        "ZenFabricExternalStoreStopped",
        &[
            r#"external_store{pod="gateway-0",name="eu",state="Stopped"} 1x9"#,
            r#"external_store{pod="gateway-1",name="eu",state="Stopped"} 1x9"#,
            r#"external_store{pod="gateway-0",name="ap",state="Stopped"} 0x9"#,
            r#"external_store{pod="gateway-0",name="ap",state="Live"} 1x9"#,
        ],
        ("name", "eu"),
    ),
    (
        "ZenFabricExternalStoreUnusable",
        &[
            r#"external_store{pod="gateway-0",name="eu",state="Unusable"} 1x20"#,
            r#"external_store{pod="gateway-1",name="eu",state="Unusable"} 0x20"#,
        ],
        ("name", "eu"),
    ),
    (
        "ZenFabricStoreProblem",
        &[
            r#"store_problems{pod="gateway-0"} 1x20"#,
            r#"store_available{pod="gateway-0"} 1x20"#,
            r#"store_problems{pod="gateway-1"} 1x20"#,
            r#"store_available{pod="gateway-1"} 0x20"#,
        ],
        ("pod", "gateway-0"),
    ),
    (
        "ZenFabricStoreProblem",
        &[r#"store_objects_uploaded_again_total{pod="gateway-0"} 0x5 2x20"#],
        ("pod", "gateway-0"),
    ),
    (
        "ZenFabricStoreSlow",
        &[
            r#"store_commit_seconds_bucket{pod="gateway-0",le="0.25"} 0+40x9"#,
            r#"store_commit_seconds_bucket{pod="gateway-0",le="1"} 0+100x9"#,
            r#"store_commit_seconds_bucket{pod="gateway-0",le="+Inf"} 0+100x9"#,
        ],
        ("pod", "gateway-0"),
    ),
    // Found by the gateway that adopted the journal.
    (
        "ZenFabricEventsDamaged",
        &[
            r#"forward_damaged{pod="gateway-0",journal="gateway-0"} 0x30 stale"#,
            r#"forward_damaged{pod="gateway-1",journal="gateway-0"} _x32 3x20"#,
        ],
        ("journal", "gateway-0"),
    ),
    // In an adopted journal, for longer than any timer.
    (
        "ZenFabricDeadLetters",
        &[
            r#"journal_unhandled_dead_letters{pod="gateway-0",journal="gateway-1",output="observations"} 1x200"#,
        ],
        ("journal", "gateway-1"),
    ),
    // Found when the Pod was replaced.
    (
        "ZenFabricEventsDamaged",
        &[
            r#"events_ended{pod="gateway-0",instance="a",end="damaged"} 0x30 stale"#,
            r#"events_ended{pod="gateway-0",instance="b",end="damaged"} _x32 3x20"#,
        ],
        ("pod", "gateway-0"),
    ),
    (
        "ZenFabricDeadLetters",
        &[r#"journal_unhandled_dead_letters{pod="gateway-0",output="observations"} 0x30 1x20"#],
        ("pod", "gateway-0"),
    ),
    (
        "ZenFabricCertificateExpires",
        &[r#"peer_certificate_expires_timestamp_seconds{pod="core-0"} 172800x5"#],
        ("pod", "core-0"),
    ),
    (
        "ZenFabricCertificateExpires",
        &[
            r#"peer_certificate_expires_timestamp_seconds{pod="gateway-0"} 900000x5"#,
            r#"gateway_certificate_expires_timestamp_seconds{pod="gateway-0"} 604800x5"#,
        ],
        ("pod", "gateway-0"),
    ),
    (
        "ZenFabricCertificateNotRenewed",
        &[r#"peer_certificate_renewal_due_timestamp_seconds{pod="gateway-0"} 60x5"#],
        ("pod", "gateway-0"),
    ),
    (
        "ZenFabricCertificateNotLoaded",
        &[r#"peer_tls_reloads_total{pod="core-0",outcome="refused"} 0x5 1x5"#],
        ("pod", "core-0"),
    ),
    (
        "ZenFabricClockWrong",
        &[r#"clock_offset_seconds{pod="core-0"} -6x5"#],
        ("pod", "core-0"),
    ),
    (
        "ZenFabricSourcesBehind",
        &[
            r#"source_behind_seconds{pod="core-0",exported_namespace="shop",ingestor="a"} 0x5"#,
            r#"source_behind_seconds{pod="core-1",exported_namespace="shop",ingestor="b"} 60x5"#,
        ],
        ("ingestor", "b"),
    ),
    (
        "ZenFabricDestinationBehind",
        &[
            r#"destination_behind_since_timestamp_seconds{pod="core-0",exported_namespace="shop",destination="a"} 60x90"#,
            r#"destination_behind_since_timestamp_seconds{pod="core-1",exported_namespace="shop",destination="b"} 5000x90"#,
        ],
        ("destination", "a"),
    ),
    (
        "ZenFabricChangesMissed",
        &[
            r#"source_missed_timestamp_seconds{pod="core-0",exported_namespace="shop",ingestor="a",missed="lines"} 60x5"#,
        ],
        ("exported_namespace", "shop"),
    ),
    (
        "ZenFabricRegionAway",
        &[r#"region_up{pod="gateway-0",region="us"} 0x5"#],
        ("region", "us"),
    ),
    (
        "ZenFabricRingSplit",
        &[
            r#"ready{pod="gateway-0",gate="gateway"} 1x15"#,
            r#"gateway_ring_members{pod="gateway-0"} 3x15"#,
            r#"ready{pod="gateway-1",gate="gateway"} 1x15"#,
            r#"gateway_ring_members{pod="gateway-1"} 2x15"#,
            r#"ready{pod="gateway-2",gate="gateway"} 1x15"#,
            r#"gateway_ring_members{pod="gateway-2"} 3x15"#,
        ],
        ("", ""),
    ),
    (
        "ZenFabricRingSplit",
        &[
            r#"ready{pod="gateway-0",gate="gateway"} 1x15"#,
            r#"gateway_ring_members{pod="gateway-0"} 1x15"#,
            r#"ready{pod="gateway-1",gate="gateway"} 1x15"#,
            r#"gateway_ring_members{pod="gateway-1"} 1x15"#,
            r#"ready{pod="gateway-2",gate="gateway"} 1x15"#,
            r#"gateway_ring_members{pod="gateway-2"} 0x15"#,
        ],
        ("", ""),
    ),
    // A gateway that is yet to be rolled out has no ring.
    (
        "ZenFabricRingSplit",
        &[
            r#"ready{pod="gateway-0",gate="gateway"} 1x15"#,
            r#"ready{pod="gateway-1",gate="gateway"} 1x15"#,
            r#"gateway_ring_members{pod="gateway-1"} 1x15"#,
        ],
        ("", ""),
    ),
    // The gateway that noticed it first was replaced.
    (
        "ZenFabricRegionsDiffer",
        &[
            r#"region_drift{pod="gateway-0",exported_namespace="shop",ingestor="a"} 1x8 stale"#,
            r#"region_drift{pod="gateway-1",exported_namespace="shop",ingestor="a"} _x5 1x11"#,
        ],
        ("exported_namespace", "shop"),
    ),
    (
        "ZenFabricRegionsDiffer",
        &[r#"region_drifted_events_total{pod="gateway-0"} 0x30 1"#],
        ("", ""),
    ),
    (
        "ZenFabricRegionsDiffer",
        &[r#"region_drifted_events_total{pod="gateway-0"} _x30 2"#],
        ("", ""),
    ),
    (
        "ZenFabricSingleCopies",
        &[r#"gateway_single_copies_total{pod="gateway-0"} 0x5 1+1x5"#],
        ("", ""),
    ),
    (
        "ZenFabricAnswersBudgetBurn 1h",
        &[
            r#"gateway_requests_total{pod="gateway-0",outcome="accepted"} 0+95x60"#,
            r#"gateway_rejected_total{pod="gateway-0",reason="overloaded"} 0+5x60"#,
        ],
        ("", ""),
    ),
    ("ZenFabricAnswersBudgetBurn 3d", SLOW_BURN, ("", "")),
    (
        "ZenFabricLatencyBudgetBurn 1h",
        &[
            r#"engine_end_to_end_seconds_bucket{pod="core-0",le="0.25"} 0+2x60"#,
            r#"engine_end_to_end_seconds_bucket{pod="core-0",le="+Inf"} 0+10x60"#,
        ],
        ("", ""),
    ),
    (
        "ZenFabricLatencyBudgetBurn 3d",
        &[
            r#"engine_end_to_end_seconds_bucket{pod="core-0",le="0.25"} 0+9x400"#,
            r#"engine_end_to_end_seconds_bucket{pod="core-0",le="+Inf"} 0+10x400"#,
        ],
        ("", ""),
    ),
    (
        "ZenFabricBacklogBudgetBurn 1h",
        &[r#"engine_due_seconds{pod="core-0"} 0x50 90x10"#],
        ("", ""),
    ),
    // Events wait on the volume of a gateway that is gone.
    (
        "ZenFabricBacklogBudgetBurn 3d",
        &[
            r#"engine_due_seconds{pod="core-0"} 0x400"#,
            r#"engine_missing_events{pod="core-0",gateway="gateway-1"} _x390 5x10"#,
        ],
        ("", ""),
    ),
];

/// Prometheus metrics of a gateway that refuses one request in a hundred.
const SLOW_BURN: &[&str] = &[
    r#"gateway_requests_total{pod="gateway-0",outcome="accepted"} 0+99x400"#,
    r#"gateway_rejected_total{pod="gateway-0",reason="draining"} 0+1x400"#,
];

/// Alerts with metrics for which they must not fire.
const SILENT: &[(&str, &[&str])] = &[
    (
        "ZenFabricRingSplit",
        &[
            r#"ready{pod="gateway-0",gate="gateway"} 1x15"#,
            r#"gateway_ring_members{pod="gateway-0"} 2x15"#,
            r#"ready{pod="gateway-1",gate="gateway"} 1x15"#,
            r#"gateway_ring_members{pod="gateway-1"} 2x15"#,
        ],
    ),
    // The store is down or in the mode `drain`: for one gateway, and for all.
    (
        "ZenFabricRingSplit",
        &[
            r#"ready{pod="gateway-0",gate="gateway"} 1x15"#,
            r#"gateway_ring_members{pod="gateway-0"} 2x15"#,
            r#"ready{pod="gateway-1",gate="gateway"} 1x15"#,
            r#"gateway_ring_members{pod="gateway-1"} 2x15"#,
            r#"ready{pod="gateway-2",gate="gateway"} 1x15"#,
            r#"gateway_ring_members{pod="gateway-2"} 0x15"#,
        ],
    ),
    (
        "ZenFabricRingSplit",
        &[
            r#"ready{pod="gateway-0",gate="gateway"} 1x15"#,
            r#"gateway_ring_members{pod="gateway-0"} 0x15"#,
            r#"ready{pod="gateway-1",gate="gateway"} 1x15"#,
            r#"gateway_ring_members{pod="gateway-1"} 0x15"#,
        ],
    ),
    // A rollout that has taken ten minutes so far, and one that is over.
    (
        "ZenFabricRegionsDiffer",
        &[
            r#"region_drift{pod="gateway-0",exported_namespace="shop",ingestor="a"} _x20 1x10"#,
            r#"region_drifted_events_total{pod="gateway-0"} 0x30"#,
        ],
    ),
    (
        "ZenFabricRegionsDiffer",
        &[
            r#"region_drift{pod="gateway-0",exported_namespace="shop",ingestor="a"} 1x27 stale"#,
            r#"region_drifted_events_total{pod="gateway-0"} 0x5 4x24"#,
        ],
    ),
    // Only the gateway that has lost the store takes the journal for unserved.
    (
        "ZenFabricJournalUnserved",
        &[
            r#"store_available{pod="gateway-0"} 0x9"#,
            r#"store_available{pod="gateway-1"} 1x9"#,
            r#"store_journals{pod="gateway-0",state="Unserved"} 1x9"#,
            r#"store_journals{pod="gateway-1",state="Unserved"} 0x9"#,
        ],
    ),
    ("ZenFabricAnswersBudgetBurn 1h", SLOW_BURN),
    // An outage that is over.
    (
        "ZenFabricAnswersBudgetBurn 1h",
        &[
            r#"gateway_requests_total{pod="gateway-0",outcome="accepted"} 0+9x60"#,
            r#"gateway_rejected_total{pod="gateway-0",reason="overloaded"} 0x30 0+50x10 500x20"#,
        ],
    ),
    // All events were late, but there were few.
    (
        "ZenFabricLatencyBudgetBurn 3d",
        &[
            r#"engine_end_to_end_seconds_bucket{pod="core-0",le="0.25"} 0x400"#,
            r#"engine_end_to_end_seconds_bucket{pod="core-0",le="+Inf"} 0x397 1+1x3"#,
        ],
    ),
];

/// Evaluates queries with `tools/pins/promql`, which must all be valid, and returns the labels of the series that each finds.
/// It also checks the alert rules `rules`.
fn evaluate(rules: &str, queries: &[Value]) -> Vec<Vec<Value>> {
    let mut promql = Command::new(provided::find("promql").unwrap());
    let questions = json!({ "rules": rules, "queries": queries });
    let output = run_with_input(&mut promql, &questions.to_string());
    assert!(output.status.success(), "{output:?}");
    let answer: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(answer["problems"], json!([]));
    let results = answer["results"].as_array().unwrap().iter();
    let labels = |(result, query): (&Value, &Value)| {
        assert_eq!(*result, json!({ "found": result["found"] }), "{query}");
        result["found"].as_array().unwrap().clone()
    };
    results.zip(queries).map(labels).collect()
}

fn query(expression: &str, series: &[&str]) -> Value {
    let series = series.iter().map(|line| {
        let line = line.replacen('{', r#"{namespace="zen-system","#, 1);
        let is_foreign = line.starts_with("up{") || line.starts_with("kube_");
        let prefix = if is_foreign { "" } else { "zen_fabric_" };
        format!("{prefix}{line}")
    });
    json!({ "expression": expression, "series": series.collect::<Vec<_>>() })
}

/// Returns the Prometheus rule groups of the chart.
fn rules() -> Value {
    let mut all = objects(&render(&[
        "--set=monitoring.rules.enabled=true",
        super::store::STORE,
        super::store::AUTOSCALING,
        "--set=gateway.autoscaling.minReplicas=2",
    ]));
    all.retain(|object| object["kind"] == "PrometheusRule");
    all[0]["spec"].take()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

/// Returns the name of an alert, followed by its time window if it has one, such as `1h`.
fn title(alert: &Value) -> String {
    let window = alert["labels"]["window"].as_str();
    let window = window.map_or(String::new(), |window| format!(" {window}"));
    format!("{}{window}", text(&alert["alert"]))
}

#[test]
#[ignore = "needs helm and promql: make test-ignored"]
fn alerts_fire_only_when_due() {
    let rules = rules();
    let alerts = rules["groups"][0]["rules"].as_array().unwrap();
    let find = |name: &str| alerts.iter().find(|alert| title(alert) == name).unwrap();
    let query_of = |name: &str, series| query(text(&find(name)["expr"]), series);

    let queries = FIRING
        .iter()
        .map(|(name, series, _)| query_of(name, series));
    let results = evaluate(&rules.to_string(), &Vec::from_iter(queries));
    for ((name, _, (label, value)), result) in FIRING.iter().zip(results) {
        let [labels] = &result[..] else {
            panic!("{name}: {result:?}")
        };
        assert_eq!(labels[label].as_str().unwrap_or(""), *value, "{name}");
        // By it Alertmanager finds the team.
        let of_rule = &find(name)["labels"]["namespace"];
        let namespace = labels.get("namespace").unwrap_or(of_rule);
        assert_eq!(namespace, "zen-system", "{name}");
    }
    let titles: BTreeSet<String> = alerts.iter().map(title).collect();
    let tried = FIRING.iter().map(|(name, ..)| name.to_string());
    assert_eq!(titles, tried.chain(forwarding::tried()).collect());

    let healthy = titles.iter().map(|name| query_of(name, HEALTHY));
    let silent = SILENT.iter().map(|(name, series)| query_of(name, series));
    assert_nothing_found(&Vec::from_iter(healthy.chain(silent)));
}

fn assert_nothing_found(queries: &[Value]) {
    for (query, result) in queries.iter().zip(evaluate("groups: []", queries)) {
        assert!(result.is_empty(), "{}: {result:?}", query["expression"]);
    }
}

/// Prometheus metrics during an upgrade of a region, each with the expected result of the query in `worse.promql`.
/// An empty result lets the upgrade continue in further regions, and any other stops it.
const WORSE: &[(&[&str], &str)] = &[
    (HEALTHY, ""),
    // A service that has failed all along, and a drill.
    (
        &[
            r#"forward_destination_attempts_total{destination="a",result="sent"} 0+10x90"#,
            r#"forward_destination_attempts_total{destination="a",result="failed"} 0+10x90"#,
            r#"forward_destination_attempts_total{destination="zen-fabric-drill",result="failed"} 0x80 500x9"#,
            r#"forward_dead_letters_total{pod="gateway-0"} 0+1x90"#,
            r#"forward_backlog{pod="gateway-0"} 0+10x90"#,
        ],
        "",
    ),
    // What a failed drill has left.
    (
        &[
            r#"forward_dead_letters_total{pod="gateway-0"} 0x80 3x9"#,
            r#"forward_destination_dead_letters_total{destination="zen-fabric-drill"} 0x80 3x9"#,
            r#"forward_backlog{pod="gateway-0"} 0x80 50x9"#,
            r#"forward_destination_backlog{destination="zen-fabric-drill"} _x81 50x9"#,
        ],
        "",
    ),
    // The share of events that take over 100 ms goes from 4 % to 7 %.
    (
        &[
            r#"forward_destination_delivery_seconds_bucket{le="0.1"} 0+96x75 7293+93x14"#,
            r#"forward_destination_delivery_seconds_bucket{le="0.5"} 0+100x90"#,
            r#"forward_destination_delivery_seconds_bucket{le="+Inf"} 0+100x90"#,
        ],
        "",
    ),
    // A few failures, and a short burst.
    (
        &[
            r#"forward_destination_attempts_total{destination="a",result="failed"} 0x80 3x9"#,
            r#"forward_backlog{pod="gateway-0"} 0x88 900 400"#,
        ],
        "",
    ),
    (
        &[r#"forward_dead_letters_total{pod="gateway-0"} 0x80 3x9"#],
        "forwarded events become dead letters",
    ),
    (
        &[
            r#"forward_destination_attempts_total{destination="a",result="sent"} 0+10x90"#,
            r#"forward_destination_attempts_total{destination="a",result="failed"} 0x80 2+2x9"#,
        ],
        "failed attempts",
    ),
    (
        &[r#"forward_destination_attempts_total{destination="a",result="failed"} 0x80 2+2x9"#],
        "failed attempts",
    ),
    (
        &[
            r#"forward_destination_delivery_seconds_bucket{le="0.1"} 0+10x75 750x14"#,
            r#"forward_destination_delivery_seconds_bucket{le="2.5"} 0+10x90"#,
            r#"forward_destination_delivery_seconds_bucket{le="+Inf"} 0+10x90"#,
        ],
        "to arrive",
    ),
    (
        &[r#"forward_backlog{pod="gateway-0"} 1x80 5+5x9"#],
        "wait to be forwarded",
    ),
    (
        &[r#"events_ended{pod="gateway-0",end="dead_lettered"} 0x80 1x10"#],
        "dead letters",
    ),
    (
        &[
            r#"events_ended{pod="gateway-0",instance="a",end="damaged"} 0x80 stale"#,
            r#"events_ended{pod="gateway-0",instance="b",end="damaged"} _x82 3x8"#,
        ],
        "damaged",
    ),
    (
        &[r#"engine_fenced_total{pod="core-0"} 0x80 4x10"#],
        "refused",
    ),
    (
        &[
            r#"engine_end_to_end_seconds_bucket{le="0.1"} 0+10x75 750x15"#,
            r#"engine_end_to_end_seconds_bucket{le="0.5"} 0+10x90"#,
            r#"engine_end_to_end_seconds_bucket{le="+Inf"} 0+10x90"#,
        ],
        "p95",
    ),
];

#[test]
#[ignore = "needs promql: make test-ignored"]
fn worse_region_is_found() {
    let expression = read("deploy/regions/worse.promql");
    let queries = WORSE.iter().map(|(series, _)| query(&expression, series));
    let results = evaluate("groups: []", &Vec::from_iter(queries));
    for ((_, expected), result) in WORSE.iter().zip(results) {
        assert_eq!(
            result.len(),
            usize::from(!expected.is_empty()),
            "{result:?}"
        );
        let why = result.first().map_or("", |labels| text(&labels["why"]));
        assert!(why.contains(expected), "{expected}: {result:?}");
    }
}

#[test]
#[ignore = "needs promql: make test-ignored"]
fn dashboard_and_documents_have_valid_promql() {
    let dashboard =
        read("charts/zen-fabric/files/dashboard.json").replace("$__rate_interval", "5m");
    let dashboard: Value = serde_json::from_str(&dashboard).unwrap();
    let panels = dashboard["panels"].as_array().unwrap().iter();
    let targets = panels.flat_map(|panel| panel["targets"].as_array().unwrap());
    let mut queries = Vec::from_iter(targets.map(|target| query(text(&target["expr"]), &[])));
    assert!(queries.len() > 10);
    for page in files("docs", "md").iter().map(read) {
        let blocks = page.split("```promql\n").skip(1);
        queries.extend(blocks.map(|block| query(block.split("```").next().unwrap(), &[])));
    }
    assert_nothing_found(&queries);
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn delivery_objective_changes_the_rules() {
    let rules = "--set=monitoring.rules.enabled=true";
    let objective = "--set=monitoring.rules.objectives.delivery=95";
    assert_ne!(render(&[rules, objective]), render(&[rules]));
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn each_alert_has_a_runbook() {
    let rules = rules();
    let mut names = BTreeSet::new();
    for alert in rules["groups"][0]["rules"].as_array().unwrap() {
        let name = text(&alert["alert"]);
        let url = format!("docs/runbooks.md#{}", name.to_lowercase());
        assert_eq!(alert["annotations"]["runbook_url"], url);
        names.insert(name);
    }
    let runbooks = read("docs/runbooks.md");
    let entries = runbooks.lines().filter_map(|line| line.strip_prefix("## "));
    assert_eq!(entries.collect::<BTreeSet<_>>(), names);
}
