//! Writes the first inputs of each target, from the tree's tests and from the archives of releases.
//!
//! `seeds UNPACKED OUT`: `UNPACKED` has a folder for each archive, and `OUT` gets one for each target.

mod stored;
mod texts;

use std::{env, fs, path::PathBuf};

// It has the functions that the counters in our crates call.
use libfuzzer_sys as _;

type Seeds = Vec<Vec<u8>>;

fn main() {
    let [_, unpacked, out] = &env::args().map(PathBuf::from).collect::<Vec<_>>()[..] else {
        panic!("usage: seeds UNPACKED OUT");
    };
    let stored = stored::Stored::read(unpacked);
    for (target, seeds) in [
        ("cel", texts::expressions()),
        ("forms", texts::forms()),
        ("history", stored.history),
        ("json", texts::documents()),
        ("segments", stored.segments),
        ("signatures", texts::requests()),
        ("store", stored.store),
    ] {
        assert!(!seeds.is_empty(), "the target {target} has no seeds");
        println!("{target}: {} seeds", seeds.len());
        fs::create_dir_all(out.join(target)).unwrap();
        for (number, seed) in seeds.iter().enumerate() {
            fs::write(out.join(target).join(number.to_string()), seed).unwrap();
        }
    }
}
