//! Keeps the files of journals in object storage.
