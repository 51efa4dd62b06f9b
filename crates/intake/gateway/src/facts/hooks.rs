//! Adds the reports on registered hooks to the facts of their Ingestors.

use super::StatusTable;
use base::IngestorUid;
use reports::facts::HookReport;

impl outbound::hooks::Reports for StatusTable {
    fn set_hook_report(&self, ingestor: &IngestorUid, report: Option<HookReport>) {
        let mut data = self.state.write();
        if data.hooks.get(ingestor) == report.as_ref() {
            return;
        }
        match report {
            Some(report) => data.hooks.insert(ingestor.clone(), report),
            None => data.hooks.remove(ingestor),
        };
        data.change_feed.note(ingestor);
        drop(data);
        self.notify_change();
    }
}
