use serde_json::json;

use super::*;
use crate::presence::workloads::Answer;

const PERIOD: Duration = Duration::from_secs(1_200);

const fn at(second: i64) -> Millis {
    Millis(second * 1_000)
}

/// Returns an open finding in the container `app` of the Deployment `web`, with the scope `web`.
fn open() -> StoredOpen<'static> {
    let resource = json!({ "kind": "Deployment", "namespace": "shop", "name": "web" });
    StoredOpen {
        namespace: "shop",
        severity: Severity::High,
        mapping: Mapping::Present,
        scope: Some("web"),
        workload: Workload::of(&serde_json::from_value(resource).unwrap()),
        notes_workload: false,
        container: Some("app"),
        window_end: at(1_200),
    }
}

/// Each letter is a finding. A filter drops the capitals, and `?` is an item that can't be decided.
fn survey(scope: &str, items: &str) -> Survey {
    let names = |is_wanted: fn(&char) -> bool| {
        let letters = items.chars().filter(is_wanted);
        letters.map(|it| it.to_lowercase().to_string())
    };
    let dropped = names(char::is_ascii_uppercase).map(|it| (it, "march".into()));
    Survey {
        kept: names(char::is_ascii_lowercase).collect(),
        dropped: dropped.collect(),
        scope: Some(scope.to_owned()),
        is_complete: !items.contains('?'),
    }
}

fn running(container: &str) -> Answer {
    Answer::Exists([Key::of(container)].into())
}

struct World {
    ledger: Ledger,
    /// The finding `a`, as it is or was last open.
    finding: StoredOpen<'static>,
    /// What a read of the workload gives.
    workload: Answer,
    reads: Vec<i64>,
    unscanned: Option<Unscanned>,
}

impl World {
    /// The report `one` has the finding `a`, and `other` is about something else.
    fn new(view: View, workload: Answer) -> Self {
        let mut world = Self::restarted(view, workload, open());
        world.write("one", "web", "a", 0);
        assert_eq!(world.correct(0), "");
        world
    }

    /// The task has never seen a report with the finding `a`.
    fn restarted(view: View, workload: Answer, finding: StoredOpen<'static>) -> Self {
        let mut ledger = Ledger::new(view, PERIOD);
        ledger.put_finding("a", Stored::Open(finding.clone()), at(0));
        ledger.put_report("other", &survey("db", ""), at(0));
        Self {
            ledger,
            finding,
            workload,
            reads: Vec::new(),
            unscanned: None,
        }
    }

    fn write(&mut self, uid: &str, scope: &str, items: &str, second: i64) {
        let survey = survey(scope, items);
        self.ledger.put_report(uid, &survey, at(second));
    }

    /// Reads what is wanted, makes the corrections, and returns their names, apart from notes.
    fn correct(&mut self, second: i64) -> String {
        let (ledger, now) = (&mut self.ledger, at(second));
        ledger.assess(now);
        while let Some(workload) = ledger.workloads.next_read() {
            self.reads.push(second);
            let answer = self.workload.clone();
            ledger.workloads.answered(&workload, now, answer);
        }
        self.unscanned = ledger.assess(now);
        let mut made = String::new();
        while let Some((name, correction)) = ledger.next_correction(now) {
            let (stored, text) = match &correction {
                Correction::End(state, by) => {
                    let by = by.as_ref().map(|it| format!(" by {it}"));
                    let text = format!("{state:?}{}", by.unwrap_or_default());
                    (Stored::Ended, text)
                }
                Correction::EndUntold => (Stored::Untold(now), "Unreported".to_owned()),
                Correction::Tell => (Stored::Ended, "Tell".to_owned()),
                Correction::NoteWorkload => {
                    assert!(!self.finding.notes_workload);
                    self.finding.notes_workload = true;
                    (Stored::Open(self.finding.clone()), String::new())
                }
                other => {
                    self.finding.window_end = now.plus(PERIOD);
                    (Stored::Open(self.finding.clone()), format!("{other:?}"))
                }
            };
            ledger.put_finding(&name, stored, now);
            made += &text;
        }
        made
    }
}

#[test]
fn the_first_row_that_fits_gives_the_state() {
    use Answer::NotFound;
    let (app, denied) = (running("app"), Answer::Failed("403".into()));
    for (first_read, report, workload, expected, is_unscanned) in [
        (&app, Some("a"), &NotFound, "", false),
        (&app, Some("A"), &NotFound, "Accepted by march", false),
        (&app, Some(""), &NotFound, "Gone", false),
        (&app, None, &NotFound, "Gone", false),
        (&app, None, &running("renamed"), "Gone", false),
        (&app, Some(""), &app, "Fixed", false),
        (&denied, Some(""), &denied, "Fixed", false),
        (&app, None, &app, "", true),
        (&app, Some("?"), &app, "", true),
        (&app, None, &denied, "", true),
        // An Argo Rollout.
        (&NotFound, None, &NotFound, "", false),
        (&NotFound, Some(""), &NotFound, "Fixed", false),
    ] {
        let mut world = World::new(View::Scoped, first_read.clone());
        world.workload = workload.clone();
        world.ledger.delete_report("one", at(100));
        if let Some(items) = report {
            world.write("next", "web", items, 105);
        }
        let case = format!("{first_read:?}, {report:?}, {workload:?}");
        let made = [109, 110].map(|it| world.correct(it));
        assert_eq!(made, ["", expected], "{case}");
        assert_eq!(world.unscanned.is_some(), is_unscanned, "{case}");
        // Only a report changes an ended finding.
        if !expected.is_empty() {
            world.write("next", "web", "A", 200);
            assert_eq!(world.correct(300), "", "{case}");
            world.write("next", "web", "a", 300);
            assert_eq!(world.correct(300), "Reopen", "{case}");
        }
    }
}

#[test]
fn another_mappings_finding_is_replaced_unless_a_report_had_it() {
    use {Mapping::*, View::*};
    for (view, mapping, was_carried, expected) in [
        (Scoped, Other, false, "Replaced"),
        (Scoped, Unknown, false, "Replaced"),
        (Unscoped, Other, false, "Replaced"),
        (Unscoped, Unknown, false, "Unreported"),
        (Scoped, Other, true, ""),
    ] {
        let finding = StoredOpen { mapping, ..open() };
        let mut world = World::restarted(view, running("app"), finding);
        if was_carried {
            world.write("one", "web", "a", 0);
            assert!(world.ledger.lacks_findings(), "a round must renew it");
            world.ledger.delete_report("one", at(0));
        }
        assert_eq!(world.correct(10), expected, "{view:?} {mapping:?}");
    }
}

#[test]
fn with_the_same_scope_another_mappings_finding_waits_for_its_scan() {
    let mapping = Mapping::SameScope;
    let finding = StoredOpen { mapping, ..open() };
    let mut world = World::restarted(View::Scoped, running("app"), finding);
    assert_eq!([10, 400].map(|it| world.correct(it)), ["", "Renew"]);
    assert!(world.unscanned.is_some());
    world.write("one", "web", "b", 500);
    assert_eq!(world.correct(500), "Replaced");
}

#[test]
fn the_next_task_knows_that_a_workload_was_seen() {
    for (first_read, expected) in [(running("app"), "Gone"), (Answer::NotFound, "")] {
        let finding = World::new(View::Scoped, first_read).finding;
        let mut next = World::restarted(View::Scoped, Answer::NotFound, finding);
        assert_eq!(next.correct(10), expected);
    }
}

#[test]
fn one_finding_notes_its_workload_and_a_failed_note_is_repeated() {
    let mut world = World::restarted(View::Scoped, running("app"), open());
    world.write("one", "web", "ab", 0);
    let ledger = &mut world.ledger;
    ledger.put_finding("b", Stored::Open(open()), at(0));
    let workload = ledger.workloads.next_read().unwrap();
    ledger.workloads.answered(&workload, at(0), running("app"));
    let writes = [0, 10, 11].map(|second| {
        ledger.assess(at(second));
        assert!(ledger.has_corrections(at(second)));
        std::iter::from_fn(|| ledger.next_correction(at(second))).count()
    });
    assert_eq!(writes, [1, 0, 1]);
}

#[test]
fn a_mapping_that_fails_on_every_report_replaces_nothing() {
    let mapping = Mapping::Other;
    let mut world = World::restarted(
        View::Scoped,
        running("app"),
        StoredOpen { mapping, ..open() },
    );
    world.write("other", "web", "?", 0);
    assert_eq!(world.correct(10), "");
}

#[test]
fn an_unscanned_finding_is_renewed_while_its_workload_is_read_at_doubling_pauses() {
    let mut world = World::restarted(View::Scoped, running("app"), open());
    let made = (0..=1_000).filter(|second| world.correct(*second) == "Renew");
    assert_eq!(made.collect::<Vec<_>>(), [400, 800]);
    assert_eq!(world.reads, [0, 10, 20, 40, 80, 160, 320, 640]);
    let unscanned = world.unscanned.clone().unwrap();
    assert_eq!(unscanned.workloads, ["Deployment shop/web"]);
    assert_eq!((unscanned.findings, unscanned.unreadable), (1, None));
    world.workload = Answer::Failed("403".into());
    assert_eq!(world.correct(1_280), "");
    assert_eq!(world.unscanned.unwrap().unreadable.as_deref(), Some("403"));
}

#[test]
fn a_finding_without_a_scope_is_neither_fixed_nor_renewed() {
    let scope = None;
    let mut world = World::restarted(View::Scoped, running("app"), StoredOpen { scope, ..open() });
    world.write("one", "web", "", 0);
    assert_eq!((&*world.correct(1_000), world.unscanned), ("", None));
}

#[test]
fn a_first_read_that_has_failed_is_repeated() {
    let mut world = World::new(View::Scoped, Answer::Failed("500".into()));
    world.workload = running("app");
    for second in [1, 2] {
        world.ledger.workloads.retry_first_reads();
        world.correct(second);
    }
    assert_eq!(world.reads, [0, 1]);
}

#[test]
fn only_the_scope_of_the_last_report_fixes_a_shared_finding() {
    let mut world = World::new(View::Scoped, running("app"));
    world.write("two", "api", "a", 0);
    world.write("one", "web", "", 1);
    world.ledger.delete_report("two", at(2));
    assert_eq!(world.correct(100), "");
    world.write("two", "api", "", 100);
    assert_eq!(world.correct(100), "Fixed");
}

#[test]
fn without_a_scope_a_deleted_reports_finding_ends_and_is_told_later() {
    let mut world = World::new(View::Unscoped, running("app"));
    world.ledger.delete_report("one", at(100));
    let made = [109, 110, 409, 410, 999].map(|it| world.correct(it));
    assert_eq!(made, ["", "Unreported", "", "Tell", ""]);
    assert_eq!(world.reads, [0_i64; 0]);
}

#[test]
fn without_a_scope_an_unreadable_report_or_the_loss_of_all_ends_nothing() {
    let mut world = World::new(View::Unscoped, running("app"));
    world.write("one", "web", "?", 1);
    assert_eq!(world.correct(100), "");
    world.ledger.begin_list_of_reports();
    world.ledger.end_list_of_reports(at(100));
    assert_eq!(world.correct(1_000), "");
    world.write("other", "db", "", 1_000);
    assert_eq!(world.correct(1_000), "Unreported");
}

#[test]
fn what_a_list_lacks_is_forgotten() {
    let mut world = World::new(View::Scoped, running("app"));
    world.write("two", "api", "aBCD", 0);
    let ledger = &mut world.ledger;
    assert_eq!(ledger.open().0["shop"][&Severity::High], 1);
    ledger.begin_list_of_findings();
    ledger.end_list_of_findings(at(1));
    assert!(ledger.lacks_findings());
    ledger.begin_list_of_reports();
    ledger.end_list_of_reports(at(1));
    assert!(!ledger.lacks_findings() && ledger.open().0.is_empty());
    assert_eq!(ledger.hashes(), 0);
}

#[test]
fn a_failed_write_is_repeated_unless_the_evidence_has_changed() {
    let mut world = World::new(View::Unscoped, running("app"));
    world.write("one", "web", "", 0);
    world.ledger.assess(at(10));
    assert!(world.ledger.next_correction(at(10)).is_some());
    assert_eq!(world.correct(19), "");
    world.ledger.assess(at(20));
    assert!(world.ledger.has_corrections(at(20)));
    world.write("one", "web", "a", 20);
    assert_eq!(world.ledger.next_correction(at(20)), None);
}

#[test]
fn a_webhooks_findings_are_left_alone() {
    let mut world = World::restarted(View::Webhook, running("app"), open());
    world.ledger.put_finding("b", Stored::Ended, at(0));
    assert_eq!(world.correct(9_999), "");
}

#[test]
fn an_entry_is_small() {
    assert!(size_of::<(Key, Finding)>() <= 88);
    assert!(size_of::<(Key, Doubt)>() <= 40);
}
