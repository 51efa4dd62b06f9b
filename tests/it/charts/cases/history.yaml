# The history takes its room from the journal.
gateway: { historyBytes: 2Gi }
