//! Lists the wrong logic that tests can switch on in this crate, at the places that `planted!` marks.

base::declare_mistakes! {
    JustSilencedJournalIsIgnored,
    NamedJournalIsIgnored,
    ReplacedVolumeIsAwaited,
    SilentJournalIsForgotten,
}
