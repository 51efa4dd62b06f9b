//! Keeps the cached history of an adopted journal within its limit. The store has what the cache gives up.

use std::sync::Arc;

use base::planted;

use super::{Fault, Node, Volume};
use crate::cache::Area;

impl Volume {
    /// Empties the files that were opened longest ago. Those that are open, are changed or have an end stay, also
    /// beyond the limit.
    pub(crate) fn trim_history_cache(&self) -> Result<(), Fault> {
        if !self.is_adopted {
            return Ok(());
        }
        // No file is opened meanwhile.
        let _directory = self.directory.lock();
        let _entered = self.enter()?;
        for name in self.forget_surplus() {
            let emptied = self.history_cache.open(&name).and_then(|it| it.truncate(0));
            emptied.map_err(|error| self.distrust_cache(error))?;
        }
        Ok(())
    }

    /// Returns the names of the files whose blocks now count as only stored.
    fn forget_surplus(&self) -> Vec<String> {
        let state = self.state.lock();
        let mut bytes = 0;
        let mut unused = Vec::new();
        for (path, node) in &state.files {
            let Some(name) = Area::History.file_at(path) else {
                continue;
            };
            let cached = node.meta.lock().layout.cached_bytes();
            bytes += cached;
            if cached > 0 && is_dispensable(node) {
                unused.push((node.meta.lock().opened_at, name, node));
            }
        }
        unused.sort_unstable_by_key(|(opened_at, name, _)| (*opened_at, *name));
        let mut names = Vec::new();
        for (_, name, node) in unused {
            if bytes <= self.context.sizes.adopted_history_bytes {
                break;
            }
            let layout = &mut node.meta.lock().layout;
            bytes -= layout.cached_bytes();
            layout.forget_cache();
            names.push(name.to_owned());
        }
        names
    }
}

fn is_dispensable(node: &Arc<Node>) -> bool {
    let meta = node.meta.lock();
    let has_end = meta.layout.end_bytes() > 0 && !planted!(CacheGivesUpEnds);
    let is_stored = meta.changed_through.is_none() && !has_end && !meta.may_be_only_copy;
    Arc::strong_count(node) == 1 && is_stored
}
