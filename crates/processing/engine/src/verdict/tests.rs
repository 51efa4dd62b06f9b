use std::time::Duration;

use super::*;

fn answer(verb: Verb, code: u16, reason: &str, resource: &str, message: &str) -> Failure {
    Failure {
        verb,
        object: "observation team-a/x".into(),
        cause: Cause::Refused {
            code,
            reason: reason.into(),
            resource: resource.into(),
            message: message.into(),
            retry_after: None,
        },
    }
}

fn broken(cause: Cause) -> Failure {
    Failure {
        verb: Verb::Create,
        object: "observation team-a/x".into(),
        cause,
    }
}

#[test]
fn every_status_has_its_verdict() {
    use HoldReason::*;
    use Verb::{Create, Get, List, Update};
    use Verdict::*;
    // For these, neither the verb nor the answer's texts matter.
    for (code, expected) in [
        (400, AskPlain),
        (413, AskPlain),
        (422, AskPlain),
        (401, HoldIngestor(Unauthenticated)),
        (403, HoldIngestor(Forbidden)),
        (429, HoldIngestor(Throttled)),
        (408, HoldName(TimedOut)),
        (504, HoldName(TimedOut)),
        (500, HoldName(ServerError)),
        (503, HoldName(ServerError)),
        (302, HoldIngestor(Unexpected)),
        (418, HoldIngestor(Unexpected)),
    ] {
        for verb in [Create, Get, Update] {
            let failure = answer(verb, code, "", "observations", "no");
            assert_eq!(verdict(&failure), expected, "{failure}");
        }
    }
    let namespace_gone = || Dead(DeadReason::NamespaceGone);
    for (verb, code, reason, resource, expected) in [
        (Create, 409, "AlreadyExists", "observations", Look),
        (
            Create,
            409,
            "Conflict",
            "resourcequotas",
            HoldName(Conflict),
        ),
        (Create, 409, "", "", HoldName(Conflict)),
        (Update, 409, "Conflict", "observations", ReadAgain),
        (Create, 404, "NotFound", "namespaces", namespace_gone()),
        (Get, 404, "NotFound", "namespaces", namespace_gone()),
        (Get, 404, "NotFound", "observations", BeginAnew),
        (Update, 404, "NotFound", "observations", BeginAnew),
        (Create, 404, "NotFound", "", HoldIngestor(KindMissing)),
        (Get, 404, "", "", HoldIngestor(KindMissing)),
        (List, 400, "BadRequest", "", HoldIngestor(Policy)),
    ] {
        let failure = answer(verb, code, reason, resource, "no");
        assert_eq!(verdict(&failure), expected, "{failure}");
    }
    let quota = "observations.zen.watcher.io \"x\" is forbidden: exceeded quota: q, requested: 1";
    let terminating = "unable to create new content in namespace a because it is being terminated";
    for (message, reason) in [(quota, Quota), (terminating, Forbidden)] {
        let failure = answer(Create, 403, "Forbidden", "observations", message);
        assert_eq!(verdict(&failure), HoldIngestor(reason));
    }
    for (cause, reason) in [
        (Cause::TimedOut(Duration::from_secs(15)), TimedOut),
        (Cause::Unreachable("refused".into()), Unreachable),
        (Cause::Garbled("not JSON".into()), Unexpected),
    ] {
        assert_eq!(verdict(&broken(cause)), HoldName(reason));
    }
}

#[test]
fn dead_letter_needs_a_passing_probe() {
    assert_eq!(
        verdict_after_dry_run(Ok(())),
        Verdict::Dead(DeadReason::Refused)
    );
    for code in [400, 413, 422] {
        let refused = answer(Verb::DryRun, code, "Invalid", "observations", "a policy");
        let held = Verdict::HoldIngestor(HoldReason::Policy);
        assert_eq!(verdict_after_dry_run(Err(&refused)), held);
    }
    let forbidden = answer(Verb::DryRun, 403, "Forbidden", "observations", "no");
    let held = Verdict::HoldIngestor(HoldReason::Forbidden);
    assert_eq!(verdict_after_dry_run(Err(&forbidden)), held);
    let away = broken(Cause::Unreachable("refused".into()));
    let held = Verdict::HoldName(HoldReason::Unreachable);
    assert_eq!(verdict_after_dry_run(Err(&away)), held);
}

proptest::proptest! {
    /// Only a missing namespace turns an event, or a part of it, into a dead letter, whatever a server, a proxy or
    /// an attacker answers. After any other answer, the write is tried again.
    #[test]
    fn nothing_else_is_dead_lettered(
        code in 0_u16..1_000, reason in "[A-Za-z]{0,20}", resource in "[a-z]{0,12}", message: String,
    ) {
        for verb in Verb::ALL {
            let failure = answer(verb, code, &reason, &resource, &message);
            if let Verdict::Dead(why) = verdict(&failure) {
                assert_eq!((code, resource.as_str(), why), (404, "namespaces", DeadReason::NamespaceGone));
            }
        }
    }
}
