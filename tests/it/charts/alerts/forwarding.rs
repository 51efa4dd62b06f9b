//! Plays incidents of forwarding minute by minute. Each one lists all alerts that fire and when, so a second alert for
//! the same cause fails the test, as a late one does.

use serde_json::Value;

use super::{evaluate, query, rules, text, title};

struct Incident {
    name: &'static str,
    /// The last minute.
    end: usize,
    /// Prometheus metrics as in [`super::HEALTHY`], with the abbreviations of [`expand`].
    series: &'static [&'static str],
    /// Each alert without its prefix, whom it names, and the first and last minute in which it fires.
    alerts: &'static [&'static str],
}

const INCIDENTS: &[Incident] = &[
    Incident {
        name: "a service is down from minute 5 to 19, and then catches up",
        end: 40,
        series: &[
            "~backlog{BILLING} 0x4 100+100x14 1425-75x19 0",
            r#"~blocked{BILLING,reason="Unreachable"} _x5 1x14 stale"#,
            "~lag_seconds{BILLING} 0x4 30+60x14 830-40x19 0",
            "~oldest_seconds{BILLING} 0x4 30+60x14 830-40x19 0",
            r#"~attempts_total{BILLING,result="failed"} 0x4 12+12x14 180x20"#,
        ],
        alerts: &["ForwardingBlocked shop/billing 8-21"],
    },
    Incident {
        name: "a service stays down, for reasons that change and differ between gateways",
        end: 45,
        series: &[
            "~backlog{BILLING} 0x4 1+1x40",
            r#"~blocked{BILLING,reason="Unreachable"} _x5 1 stale 1 stale"#,
            r#"~blocked{BILLING,reason="ReceiverFails"} _x6 1 stale 1x37"#,
            r#"~backlog{SHOP,destination="billing",pod="gateway-1"} 0x4 1+1x40"#,
            r#"~blocked{SHOP,destination="billing",pod="gateway-1",reason="Unreachable"} _x5 1x40"#,
            r#"destination_behind_since_timestamp_seconds{SHOP,destination="billing"} _x5 290x40"#,
        ],
        alerts: &["ForwardingBlocked shop/billing 8-45"],
    },
    Incident {
        name: "the only gateway is replaced while a service is down",
        end: 30,
        series: &[
            "~backlog{BILLING} 0x4 9x9 stale",
            r#"~blocked{BILLING,reason="Unreachable"} _x5 1x9 stale"#,
            r#"~backlog{BILLING,instance="b"} _x16 9x14"#,
            r#"~blocked{BILLING,instance="b",reason="Unreachable"} _x17 1x13"#,
        ],
        alerts: &["ForwardingBlocked shop/billing 8-30"],
    },
    Incident {
        name: "a service is down for two minutes",
        end: 15,
        series: &[
            "~backlog{BILLING} 0x4 9 19 0x8",
            r#"~blocked{BILLING,reason="Unreachable"} _x5 1 1 stale"#,
            "~lag_seconds{BILLING} 0x4 59 119 0x8",
        ],
        alerts: &[],
    },
    Incident {
        name: "Destinations don't work, and nothing waits for them",
        end: 15,
        series: &[
            "~backlog{BILLING} 0x15",
            r#"~blocked{BILLING,reason="SecretMissing"} 1x15"#,
            "~backlog{ARCHIVE} 0x15",
            r#"~blocked{ARCHIVE,reason="DestinationMissing"} 1x15"#,
        ],
        alerts: &[],
    },
    Incident {
        name: "a Destination is deleted while events wait",
        end: 20,
        series: &[
            "~backlog{BILLING} 0x4 50x15",
            r#"~blocked{BILLING,reason="DestinationMissing"} _x5 1x15"#,
            "~lag_seconds{BILLING} 0x4 30+60x15",
        ],
        alerts: &["DestinationMissing shop/billing 8-20"],
    },
    Incident {
        name: "a service takes half of the events that come, beside one that is paused",
        end: 20,
        series: &[
            "~backlog{BILLING} 0x4 100+100x15",
            "~lag_seconds{BILLING} 0x4 30+30x15",
            "~backlog{ARCHIVE} 9x20",
            r#"~blocked{ARCHIVE,reason="Disabled"} 1x20"#,
        ],
        alerts: &["ForwardingSlow shop/billing 11-20"],
    },
    Incident {
        name: "a saturated service refuses some requests, and doesn't keep up",
        end: 20,
        series: &[
            "~backlog{BILLING} 0x4 100+100x15",
            "~lag_seconds{BILLING} 0x4 30+30x15",
            "~oldest_seconds{BILLING} 0x4 35+30x15",
            r#"~attempts_total{BILLING,result="failed"} 0x4 50+50x15"#,
            r#"~paced{BILLING,reason="Paced"} _x5 1x15"#,
        ],
        alerts: &["ForwardingSlow shop/billing 11-20"],
    },
    Incident {
        name: "an event breaks connections, is held ever longer, and is cancelled in minute 40",
        end: 45,
        series: &[
            "~backlog{BILLING} 0x4 1x34 0x5",
            "~lag_seconds{BILLING} 0x45",
            "~oldest_seconds{BILLING} 0x4 30+60x34 0x5",
            r#"~attempts_total{BILLING,result="failed"} 0x4 3 3 4x7 5x14 6x15"#,
        ],
        alerts: &["EventsFailing shop/billing 11-39"],
    },
    Incident {
        name: "a subscriber falls behind in minute 5, and catches up in minute 15",
        end: 20,
        series: &[r#"subscriber_behind_seconds{BILLING,subscriber="hr/hook"} _x5 30+60x9 stale"#],
        alerts: &["SubscriberBehind shop/billing 8-14"],
    },
    Incident {
        name: "a slow service is blocked now and then",
        end: 20,
        series: &[
            "~backlog{BILLING} 0x4 100+100x15",
            "~lag_seconds{BILLING} 0x4 30+30x15",
            r#"~blocked{BILLING,reason="ReceiverFails"} _x5 1 stale _ 1 stale _ 1 stale _ 1 stale _ 1 stale"#,
        ],
        alerts: &["ForwardingSlow shop/billing 11-20"],
    },
    Incident {
        name: "a service comes back in minute 15, and is too slow to catch up",
        end: 30,
        series: &[
            "~backlog{BILLING} 0x4 100+100x25",
            r#"~blocked{BILLING,reason="Unreachable"} _x5 1x9 stale"#,
            "~lag_seconds{BILLING} 0x4 30+60x9 580+10x15",
        ],
        alerts: &[
            "ForwardingBlocked shop/billing 8-16",
            "ForwardingSlow shop/billing 21-30",
        ],
    },
    Incident {
        name: "a burst takes four minutes to send",
        end: 15,
        series: &[
            "~backlog{BILLING} 0x4 4000-1000x4 0x5",
            "~lag_seconds{BILLING} 0x4 59+60x3 0x6",
            "journal_share_used_ratio{STRIPE} _x5 0.16-0.04x3 stale",
        ],
        alerts: &[],
    },
    Incident {
        name: "one event fails for an hour among others, and is given up",
        end: 130,
        series: &[
            "~backlog{BILLING} 0x4 1x59 0x65",
            "~oldest_seconds{BILLING} 0x4 30+60x59 0x65",
            r#"~attempts_total{BILLING,result="failed"} 0x4 5+1x59 64x65"#,
            "~lag_seconds{BILLING} 0x130",
            "~dead_letters_total{BILLING} 0x64 1x65",
            "~dead_letters{BILLING} 0x64 1x65",
            r#"forward_dead_letters_total{pod="gateway-0"} 0x64 1x65"#,
        ],
        alerts: &[
            "DestinationDeadLetters shop/billing 65-123",
            "EventsFailing shop/billing 11-64",
        ],
    },
    Incident {
        name: "a Destination is paused from minute 5 to 44, its gateway is replaced, and the late events are sent",
        end: 60,
        series: &[
            "~backlog{BILLING} 0x4 100+100x14 stale",
            r#"~blocked{BILLING,reason="Disabled"} _x5 1x14 stale"#,
            "~lag_seconds{BILLING} 0x4 30+60x14 stale",
            r#"~backlog{BILLING,instance="b"} _x21 1700+100x23 3600-400x9 0x5"#,
            r#"~blocked{BILLING,instance="b",reason="Disabled"} _x22 1x22 stale"#,
            r#"~lag_seconds{BILLING,instance="b"} _x21 990+60x23 2160-240x9 0x5"#,
            r#"~delivery_seconds_bucket{BILLING,instance="b",le="10"} _x21 0x33 100+100x5"#,
            r#"~delivery_seconds_bucket{BILLING,instance="b",le="+Inf"} _x21 0x23 500+500x9 5100+100x5"#,
            r#"destination_behind_since_timestamp_seconds{SHOP,destination="billing"} _x5 290x39 stale"#,
        ],
        alerts: &[],
    },
    Incident {
        name: "a paused Destination slowly fills the share",
        end: 40,
        series: &[
            "~backlog{BILLING} 100+100x40",
            r#"~blocked{BILLING,reason="Disabled"} 1x40"#,
            "~lag_seconds{BILLING} 30+60x40",
            "journal_share_used_ratio{STRIPE} 0.205+0.01x40",
        ],
        alerts: &["ShareFilling shop/stripe 31-40"],
    },
    Incident {
        name: "a dead service fills the share in 8 minutes, so that senders get 429 in minute 12",
        end: 15,
        series: &[
            "~backlog{BILLING} 0x4 60000+60000x7 480000x2",
            r#"~blocked{BILLING,reason="Unreachable"} _x5 1x10"#,
            "~lag_seconds{BILLING} 0x4 60+60x10",
            "journal_share_used_ratio{STRIPE} _x5 0.125+0.125x7 1x2",
        ],
        alerts: &[
            "ForwardingBlocked shop/billing 8-15",
            "ShareFilling shop/stripe 7-15",
        ],
    },
    Incident {
        name: "a slow service does the same to a share that was in use",
        end: 15,
        series: &[
            "~backlog{BILLING} 0x4 60000+60000x7 480000x2",
            "~lag_seconds{BILLING} 0x4 54+54x10",
            "journal_share_used_ratio{STRIPE} 0.04x4 0.16+0.12x7 1x2",
        ],
        alerts: &[
            "ForwardingSlow shop/billing 10-15",
            "ShareFilling shop/stripe 7-15",
        ],
    },
    Incident {
        name: "a gateway with old dead letters and a used share is replaced, and catches up",
        end: 150,
        series: &[
            "~backlog{BILLING} 0x129 stale",
            "~dead_letters_total{BILLING} 0 3x128 stale",
            "~dead_letters{BILLING} 0 3x128 stale",
            "journal_share_used_ratio{STRIPE} 0.4x129 stale",
            r#"~backlog{BILLING,instance="b"} _x140 900-90x10"#,
            r#"~lag_seconds{BILLING,instance="b"} _x140 600-60x10"#,
            r#"~dead_letters_total{BILLING,instance="b"} _x140 0x10"#,
            r#"~dead_letters{BILLING,instance="b"} _x140 3x10"#,
            r#"journal_share_used_ratio{STRIPE,instance="b"} _x140 0.4x10"#,
        ],
        alerts: &["DestinationDeadLetters shop/billing 1-59"],
    },
    Incident {
        name: "dead letters outlast a restart in minute 70, and are cancelled in minute 100",
        end: 120,
        series: &[
            "~dead_letters_total{BILLING} 0x4 2x64 _x2 0x48",
            "~dead_letters{BILLING} 0x4 2x64 _x2 2x48",
            "~unhandled_dead_letters{BILLING} 0x4 2x64 _x2 2x27 0x20",
            "~cancelled_dead_letters{BILLING} 0x69 _x2 0x27 2x20",
        ],
        alerts: &["DestinationDeadLetters shop/billing 5-103"],
    },
    Incident {
        name: "dead letters are cancelled in minute 15",
        end: 25,
        series: &[
            "~dead_letters_total{BILLING} 0x4 2x20",
            "~dead_letters{BILLING} 0x4 2x20",
            "~unhandled_dead_letters{BILLING} 0x4 2x9 0x10",
            "~cancelled_dead_letters{BILLING} 0x14 2x10",
        ],
        alerts: &["DestinationDeadLetters shop/billing 5-18"],
    },
    Incident {
        name: "events are given up before the first scrape, and replayed in minute 15",
        end: 25,
        series: &[
            "~dead_letters_total{BILLING} _x5 2x20",
            "~dead_letters{BILLING} _x5 2x9 0x10",
            r#"forward_dead_letters_total{pod="gateway-0"} 0x4 2x20"#,
        ],
        alerts: &["DestinationDeadLetters shop/billing 5-18"],
    },
    Incident {
        name: "a Destination drops events from minute 15 to 19, and another one before the first scrape",
        end: 40,
        series: &[
            "forward_dropped_total{BILLING} 0x14 100+100x4 500x20",
            "forward_dropped_total{ARCHIVE} _x5 7x35",
        ],
        alerts: &[
            "EventsDropped shop/archive 5-14",
            "EventsDropped shop/billing 15-27",
        ],
    },
    Incident {
        name: "gateways hide names, so the alerts without them fire",
        end: 40,
        series: &[
            r#"forward_dead_letters_total{pod="gateway-0"} 0x4 2x35"#,
            r#"destination_behind_since_timestamp_seconds{SHOP,destination="billing"} _x5 290x35"#,
        ],
        alerts: &[
            "DeadLetters gateway-0 5-40",
            "DestinationBehind shop/billing 35-40",
        ],
    },
    Incident {
        name: "a burst evicts ids in minute 5",
        end: 30,
        series: &[r#"journal_keys_evicted{pod="gateway-0"} 0x4 900x25"#],
        alerts: &["IdsForgotten gateway-0 5-30"],
    },
    Incident {
        name: "dead letters are evicted, and the gateway restarts",
        end: 70,
        series: &["journal_dead_letter_evicted_timestamp_seconds{STRIPE} _x5 290x9 stale"],
        alerts: &["DeadLettersEvicted shop/stripe 5-64"],
    },
    Incident {
        name: "from minute 11 to 20 all events of a small team are late, beside a large team, in Prometheus 3",
        end: 30,
        series: &[
            r#"~delivery_seconds_bucket{BILLING,le="10.0"} 0+10x10 100x9 110+10x9"#,
            r#"~delivery_seconds_bucket{BILLING,le="+Inf"} 0+10x30"#,
            r#"~delivery_seconds_bucket{exported_namespace="bank",destination="a",le="10.0"} 0+9000x30"#,
            r#"~delivery_seconds_bucket{exported_namespace="bank",destination="a",le="+Inf"} 0+9000x30"#,
        ],
        alerts: &[
            "DeliveryBudgetBurn 1h shop 12-23",
            "DeliveryBudgetBurn 3d shop 11-30",
        ],
    },
    Incident {
        name: "two events in a hundred are late, beside a paused Destination, in Prometheus 2",
        end: 20,
        series: &[
            r#"~delivery_seconds_bucket{BILLING,le="10"} 0+98x20"#,
            r#"~delivery_seconds_bucket{BILLING,le="+Inf"} 0+100x20"#,
            r#"~blocked{ARCHIVE,reason="Disabled"} 1x20"#,
        ],
        alerts: &["DeliveryBudgetBurn 3d shop 3-20"],
    },
    Incident {
        name: "one event in two hundred is late, and so are all four of a quiet team",
        end: 20,
        series: &[
            r#"~delivery_seconds_bucket{BILLING,le="10"} 0+199x20"#,
            r#"~delivery_seconds_bucket{BILLING,le="+Inf"} 0+200x20"#,
            r#"~delivery_seconds_bucket{exported_namespace="bank",destination="a",le="10"} 0x20"#,
            r#"~delivery_seconds_bucket{exported_namespace="bank",destination="a",le="+Inf"} 0x9 4x10"#,
        ],
        alerts: &[],
    },
];

/// Returns the alerts that fire in any incident, named as by [`title`].
pub(super) fn tried() -> impl Iterator<Item = String> {
    let expected = INCIDENTS.iter().flat_map(|incident| incident.alerts);
    expected.map(|line| format!("ZenFabric{}", line.rsplitn(3, ' ').last().unwrap()))
}

/// Writes out the abbreviations in a series of an incident.
fn expand(series: &str) -> String {
    series
        .replace('~', "forward_destination_")
        .replace("BILLING", r#"SHOP,destination="billing",pod="gateway-0""#)
        .replace("ARCHIVE", r#"SHOP,destination="archive",pod="gateway-0""#)
        .replace("STRIPE", r#"SHOP,ingestor="stripe",pod="gateway-0""#)
        .replace("SHOP", r#"exported_namespace="shop""#)
}

/// Returns the values of an alert's labels that say whom it is about, such as `shop/billing`.
fn subject(labels: &Value) -> String {
    let names = ["exported_namespace", "destination", "ingestor", "pod"];
    Vec::from_iter(names.iter().filter_map(|name| labels[name].as_str())).join("/")
}

/// Returns when an alert fires, in the form of [`Incident::alerts`]. `found` is what its expression gives in each minute.
fn firings(alert: &Value, found: &[Vec<Value>]) -> Vec<String> {
    let wait = alert["for"].as_str().unwrap_or("0m");
    let wait: usize = wait.strip_suffix('m').unwrap().parse().unwrap();
    let name = title(alert).replace("ZenFabric", "");
    let mut firings = Vec::new();
    for (minute, all) in found.iter().enumerate() {
        let is_new = |labels: &&Value| minute == 0 || !found[minute - 1].contains(labels);
        for labels in all.iter().filter(is_new) {
            let later = found[minute..].iter();
            let minutes = later.take_while(|all| all.contains(labels)).count();
            if minutes > wait {
                let (first, last) = (minute + wait, minute + minutes - 1);
                firings.push(format!("{name} {} {first}-{last}", subject(labels)));
            }
        }
    }
    firings
}

/// Returns all firings of the alerts that read a metric of the incident.
fn play(incident: &Incident, alerts: &[Value]) -> Vec<String> {
    let series = Vec::from_iter(incident.series.iter().map(|line| expand(line)));
    // Queries are evaluated at the last value of any series, and look back from there.
    let now = incident.end + 1;
    let clock = format!(r#"clock{{pod="none"}} 0x{now}"#);
    let series = Vec::from_iter(series.iter().chain([&clock]).map(String::as_str));
    let mut all = Vec::new();
    for alert in alerts {
        let expression = text(&alert["expr"]);
        let is_read = |line: &&str| expression.contains(line.split_inclusive('{').next().unwrap());
        if !series.iter().any(is_read) {
            continue;
        }
        let queries = (0..now).map(|minute| {
            let then = format!("({expression})[30s:1m] offset {}m", now - minute);
            query(&format!("last_over_time({then})"), &series)
        });
        let found = evaluate("groups: []", &Vec::from_iter(queries));
        all.extend(firings(alert, &found));
    }
    all.sort();
    all
}

#[test]
#[ignore = "needs helm and promql: make test-ignored"]
fn incidents_fire_their_alerts_and_no_others() {
    let rules = rules();
    let alerts = rules["groups"][0]["rules"].as_array().unwrap();
    for incident in INCIDENTS {
        assert_eq!(play(incident, alerts), incident.alerts, "{}", incident.name);
    }
    // The team's namespace is in `exported_namespace`. This one is the installation's, as in all alerts.
    for name in tried() {
        let alert = alerts.iter().find(|alert| title(alert) == name).unwrap();
        assert_eq!(alert["labels"]["namespace"], "zen-system", "{name}");
    }
}
