//! Keeps the names of earlier releases, so that programs which use them still compile. New code uses none of them.

use bytes::Bytes;

use crate::{
    kind::Kind,
    refusal::Refusal,
    store::{ListOptions, RequestContext, Store, Watch},
};

pub(crate) mod faults {
    pub use crate::faults::RequestMatcher as On;
}

pub(crate) mod store {
    pub use crate::store::ObjectChange as Change;
    pub use crate::store::{
        DeleteOptions as Delete, FieldValidation as Fields, ListOptions as List,
        RequestContext as At, WriteOptions as Write,
    };
    pub use crate::store::{EventType as What, Subresource as Part, WatchEvent as Seen};
}

#[doc(hidden)]
impl Kind {
    pub fn qualified(&self) -> String {
        self.qualified_resource()
    }
}

#[doc(hidden)]
impl Refusal {
    #[must_use]
    pub fn continue_expired() -> Self {
        let message = "The provided continue parameter is too old to display a consistent list \
                       result. You can start a new list without the continue parameter.";
        Self::plain(410, "Expired", message)
    }

    pub fn no_page() -> Self {
        Self::unknown_path()
    }

    pub fn no_part(kind: &Kind, name: &str) -> Self {
        Self::no_subresource(kind, name)
    }

    pub fn page(&self) -> Option<String> {
        self.plain_text_body()
    }

    pub fn too_large(asked: u64, current: u64) -> Self {
        Self::version_too_large(asked, current)
    }
}

#[doc(hidden)]
impl Store {
    pub fn prepare(&mut self, context: &RequestContext) {
        self.create_default_namespaces(context);
    }
}

#[doc(hidden)]
impl Store {
    pub fn opened(&mut self, context: &RequestContext, revision: u64) {
        self.finish_restore(context, revision);
    }
}

#[doc(hidden)]
impl Store {
    pub fn present(
        &self,
        watch: &Watch,
        options: &ListOptions,
    ) -> Result<(Vec<Bytes>, u64), Refusal> {
        self.initial_objects(watch, options)
    }
}
