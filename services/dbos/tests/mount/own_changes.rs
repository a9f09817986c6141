//! After random changes, what a mount has cached of them equals what the database has.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::{Path, PathBuf};
use std::thread::sleep;

use crate::caching::REST;
use crate::harness::{FileSystem, public_dir};

/// A linear congruential generator.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        (self.0 >> 33) % bound
    }

    /// Few paths exist, so that changes meet each other.
    fn path(&mut self) -> PathBuf {
        let depth = 1 + self.below(3);
        (0..depth)
            .map(|_| ["a", "b", "c"][self.below(3) as usize])
            .collect()
    }
}

fn change(root: &Path, kind: u64, from: &Path, to: &Path) -> io::Result<()> {
    let (from, to) = (root.join(from), root.join(to));
    match kind {
        0..3 => fs::create_dir(from),
        3..6 => fs::write(from, "x".repeat(kind as usize)),
        6 => File::options().append(true).open(from)?.write_all(b"more"),
        7 => File::options().write(true).open(from)?.set_len(2),
        8..11 => fs::rename(from, to),
        11 => fs::hard_link(from, to),
        12 => symlink("/proc/missing/target", from),
        13..15 => fs::remove_file(from),
        15 => fs::remove_dir(from),
        _ => fs::set_permissions(from, std::os::unix::fs::PermissionsExt::from_mode(0o711)),
    }
}

/// Each path with what any file system would show, and with its times.
fn describe(root: &Path) -> (BTreeMap<PathBuf, String>, BTreeMap<PathBuf, String>) {
    let (mut all, mut times, mut left) = (BTreeMap::new(), BTreeMap::new(), vec![root.to_owned()]);
    while let Some(path) = left.pop() {
        let stat = fs::symlink_metadata(&path).unwrap();
        if stat.is_dir() {
            left.extend(
                fs::read_dir(&path)
                    .unwrap()
                    .map(|entry| entry.unwrap().path()),
            );
        }
        let content = stat
            .is_file()
            .then(|| (stat.len(), stat.nlink(), fs::read(&path).unwrap()));
        let name = path.strip_prefix(root).unwrap().to_owned();
        all.insert(name.clone(), format!("{:o} {content:?}", stat.mode()));
        let changed = (
            stat.ctime(),
            stat.ctime_nsec(),
            stat.ino(),
            stat.nlink(),
            stat.blocks(),
        );
        times.insert(name, format!("{:?} {changed:?}", stat.modified().unwrap()));
    }
    (all, times)
}

fn compare(flags: &[&str], rounds: u32) {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    let (mount, local, mut random) = (system.mount_with(flags), public_dir(), Random(55));
    for round in 0..rounds {
        let roots =
            [mount.root(), local.path().to_owned()].map(|root| root.join(round.to_string()));
        roots.iter().for_each(|root| fs::create_dir(root).unwrap());
        for step in 0..400 {
            let (kind, from, to) = (random.below(17), random.path(), random.path());
            let [found, expected] = roots
                .each_ref()
                .map(|root| change(root, kind, &from, &to).map_err(|error| error.raw_os_error()));
            assert_eq!(
                found, expected,
                "step {step}: {kind} on {from:?} and {to:?}"
            );
            // Linux then caches the names too.
            if step == 300 {
                sleep(REST);
            }
            if step % 50 == 0 {
                assert_eq!(describe(&roots[0]).0, describe(&roots[1]).0, "step {step}");
            }
        }
        let cached = describe(&roots[0]);
        assert_eq!(cached.0, describe(&roots[1]).0);
        // With write-back, other mounts see a directory's own times only once its batch is stored.
        File::open(&roots[0]).unwrap().sync_all().unwrap();
        // A mount of its own, whose leases hinder no later round.
        let fresh = system.mount_with(&["--subdirectory", &format!("/{round}")]);
        let mut stored = describe(&fresh.root());
        // The top of a mount has the number 1.
        stored
            .1
            .insert(PathBuf::new(), cached.1[Path::new("")].clone());
        assert_eq!(cached, stored);
        fresh.signal(rustix::process::Signal::TERM);
    }
    system.check();
}

#[test]
fn a_mount_knows_what_its_changes_have_stored() {
    compare(&[], 2);
}

#[test]
fn a_mount_with_write_back_knows_what_its_changes_will_store() {
    compare(&["--write-back"], 2);
}

#[test]
#[ignore = "long: make test-long"]
fn long_a_mount_knows_its_changes_in_many_rounds() {
    compare(&[], 12);
    compare(&["--write-back"], 12);
}
