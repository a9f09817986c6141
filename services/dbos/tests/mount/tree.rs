//! A sample tree, and a description of a tree that tests compare.

use std::collections::BTreeMap;
use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, CWD, Timespec, Timestamps, utimensat};

use crate::harness::{LARGE, pattern, set_mode};

/// Creates `root` with files, directories and symbolic links of several modes and times.
pub fn create(root: &Path) {
    fs::create_dir_all(root.join("bin/deep")).unwrap();
    fs::create_dir(root.join("empty dir")).unwrap();
    for (name, length, mode) in [
        ("bin/run", 100, 0o755),
        ("bin/deep/large", LARGE, 0o644),
        ("empty", 0, 0o640),
        ("it's \"read-only\" é\\", 70_000, 0o400),
    ] {
        fs::write(root.join(name), pattern(length)).unwrap();
        set_mode(root.join(name), mode);
    }
    symlink("bin/run", root.join("link")).unwrap();
    symlink("bin", root.join("link to dir")).unwrap();
    symlink("../missing", root.join("bin/dangling")).unwrap();
    set_mode(root.join("bin/deep"), 0o750);
    for (days, path) in (0..).zip(describe(root).keys()) {
        set_times(&root.join(path), 1_000_000_000 + days * 86_400, 123_456_789);
    }
}

/// Sets the access and modification times. Does not follow a symbolic link.
pub fn set_times(path: &Path, tv_sec: i64, tv_nsec: i64) {
    let time = Timespec { tv_sec, tv_nsec };
    let times = Timestamps {
        last_access: time,
        last_modification: time,
    };
    utimensat(CWD, path, &times, AtFlags::SYMLINK_NOFOLLOW).unwrap();
}

/// The type, mode, modification time and content of `root` and everything below it, by path.
pub fn describe(root: &Path) -> BTreeMap<PathBuf, String> {
    let mut found = BTreeMap::new();
    let mut pending = vec![root.to_owned()];
    while let Some(path) = pending.pop() {
        let stat = fs::symlink_metadata(&path).unwrap();
        let content = if stat.is_dir() {
            let entries = fs::read_dir(&path).unwrap();
            pending.extend(entries.map(|entry| entry.unwrap().path()));
            "directory".to_owned()
        } else if stat.is_symlink() {
            format!("link to {}", fs::read_link(&path).unwrap().display())
        } else {
            let mut hash = DefaultHasher::new();
            fs::read(&path).unwrap().hash(&mut hash);
            format!("{} bytes with hash {:x}", stat.len(), hash.finish())
        };
        let (mode, seconds, nanos) = (stat.mode(), stat.mtime(), stat.mtime_nsec());
        let line = format!("{mode:o} {seconds}.{nanos:09} {content}");
        found.insert(path.strip_prefix(root).unwrap().to_owned(), line);
    }
    found
}
