//! Readers, writers and truncations race on two mounts, and every byte read must have been written.
//!
//! Each byte names its own offset, and none is zero. No operation makes a hole: the writers of a file
//! take turns, and write only up to its end. A zero or a misplaced byte is therefore a wrong result.
//! A seed determines each thread's operations, but not their interleaving. `RACE_SEED` selects it.

use std::fs::{self, File, OpenOptions};
use std::io::{Read, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use crate::harness::{
    FileSystem, LARGE, MIB, Mount, assert_same, cycle, open_existing, python, skip,
};

/// The longest content of each file: within a page, several blocks, and a parallel file.
const LENGTHS: [usize; 3] = [100, 300_000, LARGE];

/// A mount bypasses the page cache only from Linux 6.6 on.
pub fn with_direct_io() -> Option<FileSystem> {
    let release = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap();
    let numbers = release.split(|c: char| !c.is_ascii_digit()).take(2);
    if numbers
        .map(|number| number.parse::<u32>().unwrap())
        .lt([6, 6])
    {
        skip("Linux is older than 6.6");
        return None;
    }
    FileSystem::mountable(1)
}

/// SplitMix64.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ (mixed >> 31)) % bound as u64) as usize
    }
}

/// A file under test, with the two versions of each byte that writers may give it.
struct Subject {
    paths: [PathBuf; 2],
    versions: [Vec<u8>; 2],
    /// The content after the last change. A writer holds the lock until its change is stored.
    model: Mutex<Vec<u8>>,
}

impl Subject {
    fn create(mounts: [&Mount; 2], length: usize) -> Self {
        let versions = [cycle(1..=127, length), cycle(128..=254, length)];
        let paths = mounts.map(|mount| mount.join(length.to_string()));
        fs::write(&paths[0], &versions[0]).unwrap();
        let model = Mutex::new(versions[0].clone());
        Self {
            paths,
            versions,
            model,
        }
    }

    fn change(&self, path: &Path, random: &mut Random) {
        let mut model = self.model.lock().unwrap();
        let bytes = &self.versions[random.below(2)];
        let start = random.below(model.len() + 1);
        match random.below(5) {
            0 | 1 => {
                fs::write(path, bytes).unwrap();
                model.clone_from(bytes);
            }
            2 => {
                open_existing(path).unwrap().set_len(start as u64).unwrap();
                model.truncate(start);
            }
            3 => {
                let stop = start + random.below(bytes.len() - start + 1);
                let file = open_existing(path).unwrap();
                file.write_all_at(&bytes[start..stop], start as u64)
                    .unwrap();
                file.sync_all().unwrap();
                let length = stop.max(model.len());
                model.resize(length, 0);
                model[start..stop].copy_from_slice(&bytes[start..stop]);
            }
            _ => {
                let end = model.len();
                let added = &bytes[end..end + random.below(bytes.len() - end + 1)];
                let mut file = OpenOptions::new().append(true).open(path).unwrap();
                file.write_all(added).unwrap();
                model.extend(added);
            }
        }
    }

    /// Reads a range through `open`, or the whole file through a new descriptor.
    fn read(&self, path: &Path, open: &File, random: &mut Random) -> usize {
        let (mut start, mut found) = (0, Vec::new());
        if random.below(3) == 0 {
            File::open(path).unwrap().read_to_end(&mut found).unwrap();
        } else {
            let length = self.versions[0].len();
            start = random.below(length);
            found.resize(1 + random.below(length.min(2 * MIB)), 0);
            let count = open.read_at(&mut found, start as u64).unwrap();
            found.truncate(count);
        }
        assert_written(&found, start, &self.versions);
        found.len()
    }
}

#[track_caller]
fn assert_written(found: &[u8], start: usize, versions: &[Vec<u8>]) {
    for (at, piece) in (start..).step_by(4096).zip(found.chunks(4096)) {
        if versions.iter().any(|all| all[at..].starts_with(piece)) {
            continue;
        }
        for (at, byte) in (at..).zip(piece) {
            let is_written = versions.iter().any(|all| all.get(at) == Some(byte));
            assert!(is_written, "nobody wrote the byte {byte} at offset {at}");
        }
    }
}

/// Two readers on each mount. `writers` has the number of each writer's mount.
fn race(subject: &Subject, seed: u64, changes: usize, writers: [u64; 2]) {
    let is_over = &AtomicBool::new(false);
    thread::scope(|scope| {
        let path = |number: u64| &subject.paths[number as usize % 2];
        let random = move |number: u64| Random(seed.wrapping_mul(8).wrapping_add(number));
        let readers = [0, 1, 2, 3].map(|number| {
            let (path, mut random) = (path(number), random(number));
            // If the file is at rest, this descriptor uses the page cache.
            let open = File::open(path).unwrap();
            scope.spawn(move || {
                let mut bytes = 0;
                while !is_over.load(Ordering::Relaxed) {
                    bytes += subject.read(path, &open, &mut random);
                }
                bytes
            })
        });
        let writers = [4, 5].map(|number| {
            let (path, mut random) = (path(writers[number as usize - 4]), random(number));
            scope.spawn(move || (0..changes).for_each(|_| subject.change(path, &mut random)))
        });
        let written = writers.map(|writer| writer.join().is_ok());
        is_over.store(true, Ordering::Relaxed);
        let bytes: usize = readers.map(|reader| reader.join().unwrap()).iter().sum();
        assert!(written == [true; 2] && bytes > 0);
    });
    for path in &subject.paths {
        assert_same(&fs::read(path).unwrap(), &subject.model.lock().unwrap());
    }
}

/// `changes` is the number of changes by each writer, for each of [`LENGTHS`].
fn run(seeds: u64, changes: [usize; 3], is_at_rest: bool) {
    let Some(system) = with_direct_io() else {
        return;
    };
    let (a, b) = (system.mount(), system.mount());
    let first: u64 = std::env::var("RACE_SEED").map_or(0, |seed| seed.parse().unwrap());
    for seed in first..first + seeds {
        for (length, changes) in LENGTHS.into_iter().zip(changes) {
            println!("seed {seed}, length {length}");
            let subject = Subject::create([&a, &b], length);
            if is_at_rest {
                system.put_to_rest();
            }
            // In every other round, the readers of the second mount meet only changes from afar.
            race(&subject, seed, changes, [0, (seed + 1) % 2]);
        }
    }
    system.check();
}

#[test]
fn every_byte_read_was_written() {
    run(1, [40, 15, 5], false);
}

#[test]
fn every_byte_read_from_the_page_cache_was_written() {
    run(2, [30, 15, 3], true);
}

#[test]
#[ignore = "takes minutes"]
fn long_every_byte_read_from_the_page_cache_was_written() {
    run(6, [200, 100, 10], true);
}

#[test]
#[ignore = "takes minutes"]
fn long_every_byte_read_was_written() {
    run(10, [500, 150, 15], false);
}

#[test]
fn appends_on_readable_descriptors_stay_whole() {
    const SCRIPT: &str = "
import os, sys, threading
def append(path, letter):
    file = os.open(path, os.O_RDWR | os.O_APPEND | os.O_CREAT)
    for number in range(150):
        os.write(file, letter * 2999 + b'\\n')
        os.pread(file, 1, 0)
    os.close(file)
threads = [threading.Thread(target=append, args=pair) for pair in zip(sys.argv[1:], [b'a', b'b'])]
[thread.start() for thread in threads]
[thread.join() for thread in threads]";
    let Some(system) = with_direct_io() else {
        return;
    };
    let (a, b) = (system.mount(), system.mount());
    python(SCRIPT, &[a.join("log"), b.join("log")]);
    let log = fs::read_to_string(a.join("log")).unwrap();
    for letter in ["a", "b"] {
        let whole = letter.repeat(2999);
        assert_eq!(log.lines().filter(|line| *line == whole).count(), 150);
    }
    assert_eq!(log.len(), 300 * 3000);
}
