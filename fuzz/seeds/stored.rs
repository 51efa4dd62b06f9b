//! Cuts the journals, histories and buckets of releases into small inputs.

use std::{collections::BTreeMap, fs, path::Path};

use fuzz::{
    framing::{self, File, parts_of},
    input_of, paths_in,
};
use serde_json::{Value, json};
use store::testing::MemoryStore;

use crate::Seeds;

/// A larger entry or object would slow each run down, and has nothing that smaller ones lack.
const MAX_PART_BYTES: usize = 4_000;

#[derive(Default)]
pub struct Stored {
    pub history: Seeds,
    pub segments: Seeds,
    pub store: Seeds,
}

fn files_in(folder: &Path) -> Vec<File> {
    let file = |path: &Path| Some((path.file_name()?.to_str()?.to_owned(), fs::read(path).ok()?));
    paths_in(folder).iter().filter_map(|it| file(it)).collect()
}

fn small_parts(file: &File, salt: u64) -> Vec<Vec<u8>> {
    let mut parts = parts_of(file, salt);
    parts.retain(|part| part.len() <= MAX_PART_BYTES);
    parts
}

impl Stored {
    pub fn read(unpacked: &Path) -> Self {
        let mut stored = Self::default();
        for archive in paths_in(unpacked) {
            stored.add_journal(&files_in(&archive.join("journal")));
            stored.add_history(&files_in(&archive.join("history")));
            if let Ok(keys) = fs::read_to_string(archive.join("keys")) {
                stored.add_bucket(&archive.join("bucket/fleet"), &keys);
            }
        }
        // If a format changes, the targets must not go on with inputs that are all refused.
        let has_events =
            |seeds: &Seeds, count: fn(&[u8]) -> usize| seeds.iter().any(|it| count(it) > 0);
        assert!(has_events(&stored.segments, fuzz::segments::found_events));
        assert!(has_events(&stored.history, fuzz::history::found_events));
        stored
    }

    /// Each seed has the beginning of all files, and a few batches of one.
    fn add_journal(&mut self, files: &[File]) {
        let files: Vec<_> = files.iter().map(|it| small_parts(it, 0)).collect();
        for (chosen, file) in files.iter().enumerate() {
            let batches: Vec<_> = file.chunk_by(|_, next| next[0] != b'B').skip(2).collect();
            for batches in batches.chunks(8) {
                let mut parts = Vec::new();
                for (index, file) in files.iter().enumerate() {
                    parts.extend(file.iter().take(6));
                    let own = batches.iter().filter(|_| index == chosen);
                    parts.extend(own.flat_map(|batch| batch.iter().take(6)));
                }
                self.segments.push(input_of(&parts));
            }
        }
    }

    /// Each seed has the files of one Ingestor, before and after the product has summarized them.
    fn add_history(&mut self, files: &[File]) {
        let salt = files.iter().find_map(|(name, _)| {
            let (_, salt) = name.strip_prefix("format-")?.rsplit_once('-')?;
            u64::from_str_radix(salt, 16).ok()
        });
        let mut by_ingestor = BTreeMap::<_, Vec<_>>::new();
        for file in files {
            if let Some(uid) = file.0.trim_start_matches("lineage-").get(..36) {
                let parts = small_parts(file, salt.unwrap()).into_iter().take(5);
                by_ingestor.entry(uid).or_default().extend(parts);
            }
        }
        for parts in by_ingestor.values() {
            let (disk, mut reader) = fuzz::history::open(&input_of(parts));
            reader.summarize();
            let files = framing::read_all(&disk);
            let summarized = files
                .iter()
                .flat_map(|it| parts_of(it, fuzz::history::SALT));
            self.history.push(input_of(&summarized.collect::<Vec<_>>()));
            self.history.push(input_of(parts));
        }
    }

    fn add_bucket(&mut self, bucket: &Path, keys: &str) {
        let head = fs::read(bucket.join("heads/dev")).unwrap();
        let head: Value = serde_json::from_slice(&head).unwrap();
        let objects = decrypted(bucket, keys);
        let whole = fuzz::store::restored(&store_input(&head, &objects, b'2'));
        // A bucket's journal has what a local one lacks: id files, and compressed bodies.
        for (folder, disk) in whole.expect("the archive can't be restored").disks() {
            if folder.ends_with("/journal") {
                self.add_journal(&framing::read_all(&disk));
            } else {
                self.add_history(&framing::read_all(&disk));
            }
        }
        let kinds: &[u8] = if head["format"] == 1 { b"1" } else { b"2ZT" };
        let (commits, mut others): (Vec<_>, Vec<_>) =
            (objects.into_iter()).partition(|(name, _)| name.contains("/commit-"));
        shorten_blocks(&mut others);
        for (count, kind) in (0..6).zip(kinds.iter().cycle()) {
            let small = commits
                .iter()
                .take(count)
                .filter(|it| it.1.len() <= MAX_PART_BYTES);
            let objects: Vec<_> = others.iter().chain(small).cloned().collect();
            let mut head = head.clone();
            head["commit"] = json!(0);
            self.store.push(store_input(&head, &objects, *kind));
        }
    }
}

fn decrypted(bucket: &Path, keys: &str) -> Vec<File> {
    let store = MemoryStore::default();
    let epochs = paths_in(&bucket.join("data"))
        .into_iter()
        .flat_map(|it| paths_in(&it));
    fuzz::block_on(async {
        for path in epochs.flat_map(|it| paths_in(&it)) {
            let name = path.strip_prefix(bucket).unwrap().to_str().unwrap();
            let object = fs::read(&path).unwrap().into();
            store.insert(name, object).await.unwrap();
        }
        let objects = store.decrypted(keys).await.unwrap().into_iter();
        objects.map(|(name, plain)| (name, plain.into())).collect()
    })
}

/// Cuts each file of one block short, in its object and in the checkpoints.
fn shorten_blocks(objects: &mut [File]) {
    const LENGTH: usize = 64;
    let mut shortened = Vec::new();
    for (_, content) in objects
        .iter_mut()
        .filter(|it| it.0.contains("/checkpoint-"))
    {
        let mut checkpoint: Value = serde_json::from_slice(content).unwrap();
        for file in checkpoint["files"].as_object_mut().unwrap().values_mut() {
            if let [block] = &file["blocks"].as_array().unwrap()[..]
                && file["length"].as_u64() > Some(LENGTH as u64)
            {
                shortened.push(block["id"].as_str().unwrap().to_owned());
                file["length"] = json!(LENGTH);
            }
        }
        *content = checkpoint.to_string().into();
    }
    for (name, content) in objects {
        if shortened.iter().any(|id| name.ends_with(id)) {
            content.truncate(LENGTH);
        }
    }
}

fn store_input(head: &Value, objects: &[File], kind: u8) -> Vec<u8> {
    let mut parts = vec![head.to_string().into_bytes()];
    for (name, plain) in objects {
        let content = match kind {
            b'T' => &fuzz::store::packed(plain, true),
            _ => plain,
        };
        parts.push([&[kind], name.as_bytes(), b"\n", content].concat());
    }
    input_of(&parts)
}
