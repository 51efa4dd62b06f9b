//! Adds the right command to the error about one that users know from other tools.

use std::{ffi::OsString, path::Path};

use clap::{
    Error,
    error::{ContextKind, ContextValue},
};

use command::{dev_cluster::DEV_KUBECONFIG, output::shell_word};

/// Commands that no typo may lead to: one declares events lost, and the other is internal.
const NEVER_SUGGESTED: [&str; 2] = ["abandon", "relay"];

/// The resources that kubectl shows, each with the other words for it, in the singular.
const RESOURCES: [(&str, &[&str]); 6] = [
    ("ingestors", &["igr"]),
    ("destinations", &["dest"]),
    ("observations", &["obs", "finding"]),
    ("zenagentremediations", &["zarem", "remediation"]),
    ("remediationrules", &["rrule", "rule"]),
    ("shardmaps", &["smap"]),
];

const SEND_KEPT_EVENTS: &str = "to send past events to a URL, run: zen-fabric get events --payloads --since TIME -n NAMESPACE | zen-fabric send --data - --url URL";

/// Returns clap's error about the command line `args` with better tips than its guesses by spelling.
pub(super) fn improve(mut error: Error, args: &[OsString]) -> Error {
    let words: Vec<_> = args.iter().skip(1).map(|it| it.to_string_lossy()).collect();
    let words: Vec<&str> = words.iter().map(AsRef::as_ref).collect();
    let tips = match (
        error.get(ContextKind::InvalidSubcommand),
        error.get(ContextKind::InvalidArg),
    ) {
        (Some(ContextValue::String(unknown)), _) => for_command(&words, unknown),
        (_, Some(ContextValue::String(unknown))) => for_argument(&words, unknown),
        _ => Vec::new(),
    };
    let similar = error.remove(ContextKind::SuggestedSubcommand);
    if !tips.is_empty() {
        error.remove(ContextKind::SuggestedArg);
        let tips = tips.into_iter().map(Into::into).collect();
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(tips));
    } else if let Some(ContextValue::Strings(mut names)) = similar {
        names.retain(|name| !NEVER_SUGGESTED.contains(&name.as_str()));
        if !names.is_empty() {
            error.insert(
                ContextKind::SuggestedSubcommand,
                ContextValue::Strings(names),
            );
        }
    }
    error
}

fn for_command(words: &[&str], unknown: &str) -> Vec<String> {
    let mut rest = words.to_vec();
    if let Some(at) = rest.iter().position(|word| *word == unknown) {
        rest.remove(at);
    }
    let tip = |purpose: &str, start: &str, own: &[&str], placeholders: &str| {
        format!(
            "to {purpose}, run: {}",
            with_arguments(start, own, placeholders)
        )
    };
    let (remediation, event) = ("NAMESPACE/NAME", "ID -n NAMESPACE");
    match (words.first().copied(), unknown, rest.as_slice()) {
        (Some("undo" | "rollback"), _, own) => vec![tip(
            "undo a remediation",
            "approve --undo",
            own,
            remediation,
        )],
        (Some("deny" | "reject"), _, own) => vec![tip(
            "deny a remediation",
            "approve --deny",
            own,
            remediation,
        )],
        (Some("replay" | "redeliver"), _, own) => vec![
            tip("send a delivered event again", "resend", own, event),
            tip("deliver a waiting or failed one", "retry", own, event),
        ],
        (Some("pause"), _, own) => vec![tip(
            "pause deliveries",
            "suspend",
            own,
            "DESTINATION -n NAMESPACE",
        )],
        (_, "skip", ["events", own @ ..]) => {
            vec![tip("give up a waiting event", "cancel", own, event)]
        }
        (_, "resend", ["events", own @ ..]) => {
            vec![tip("send dead letters again", "events replay", own, "ID")]
        }
        (_, "replay", ["history", own @ ..]) => {
            let placeholders = "--ingestor NAMESPACE/NAME --to NAME --since TIME";
            vec![tip(
                "send kept events again",
                "history resend",
                own,
                placeholders,
            )]
        }
        (_, _, [verb @ ("get" | "describe"), own @ ..]) => {
            Vec::from_iter(for_kubectl(verb, unknown, own))
        }
        _ => Vec::new(),
    }
}

fn for_argument(words: &[&str], unknown: &str) -> Vec<String> {
    match (words.first().copied(), unknown) {
        (Some("check"), "-A" | "--all-namespaces") => {
            vec!["to check all namespaces, run: zen-fabric check".to_owned()]
        }
        (Some("listen"), "--forward-to") => vec!["to name the service, use --to".to_owned()],
        (Some("listen"), "--since") => vec![SEND_KEPT_EVENTS.to_owned()],
        (Some("send"), "-n" | "--namespace") => for_send("NAME", "URL"),
        (Some("send"), word) if words.get(1) == Some(&word) && !word.starts_with('-') => {
            if word.contains("://") {
                for_send("NAME", &shell_word(word))
            } else if word.contains('/') {
                // That is an Ingestor, whose name needn't be its sender's.
                for_send("NAME", "URL")
            } else {
                for_send(&shell_word(word), "URL")
            }
        }
        _ => Vec::new(),
    }
}

fn for_send(sender: &str, url: &str) -> Vec<String> {
    vec![
        format!(
            "to send a sender's sample event, run: zen-fabric send --sender {sender} --secret SECRET --url {url}"
        ),
        "to see the Ingestors' URLs, run: kubectl get ingestors -A".to_owned(),
    ]
}

/// Returns the command `start` with the user's `own` arguments if it takes them, and otherwise with `placeholders`.
fn with_arguments(start: &str, own: &[&str], placeholders: &str) -> String {
    let start = format!("zen-fabric {start}");
    let line = start.split(' ').chain(own.iter().copied());
    if own.is_empty() || super::command().try_get_matches_from(line.clone()).is_err() {
        return format!("{start} {placeholders}");
    }
    line.map(shell_word).collect::<Vec<_>>().join(" ")
}

/// `object` is a kind as kubectl takes it, such as `igr` or `ingestor.zen.watcher.io/stripe`. `None`: it is none of ours.
fn for_kubectl(verb: &str, object: &str, own: &[&str]) -> Option<String> {
    let (kind, name) = object.split_once('/').unwrap_or((object, ""));
    let kind = kind.split('.').next()?.to_ascii_lowercase();
    let is_meant = |word: &str| word == kind || kind.strip_suffix('s') == Some(word);
    let (resource, _) = RESOURCES.into_iter().find(|(resource, others)| {
        resource.strip_suffix('s').is_some_and(is_meant) || others.iter().any(|it| is_meant(it))
    })?;
    let mut line = vec!["kubectl".to_owned(), verb.to_owned(), resource.to_owned()];
    line.extend((!name.is_empty()).then(|| shell_word(name)));
    let mut own = own.iter().copied();
    while let Some(word) = own.next() {
        let (flag, value) = word
            .split_once('=')
            .map_or((word, None), |(flag, value)| (flag, Some(value)));
        if !matches!(flag, "--data-dir" | "--fleet-namespace") {
            line.push(shell_word(word));
        } else if let Some(folder) = value.or_else(|| own.next())
            && flag == "--data-dir"
        {
            // Without it, kubectl would ask another cluster than that of `dev`.
            let kubeconfig = Path::new(folder).join(DEV_KUBECONFIG);
            line.extend([
                "--kubeconfig".to_owned(),
                shell_word(&kubeconfig.to_string_lossy()),
            ]);
        }
    }
    let line = line.join(" ");
    Some(format!("these are Kubernetes objects, so run: {line}"))
}
