//! Linux caches names and attributes under the leases of their directories, and never serves a stale one.

use std::fs;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use rustix::io::Errno;
use rustix::process::Signal;
use testkit::wait_until;

use crate::harness::{FileSystem, Mount, Transaction, assert_errno, read, set_mode};

/// Longer than a directory needs to come to rest, and than a lease.
pub const REST: Duration = Duration::from_millis(1300);

/// Each FUSE request is one `read` of the mount's FUSE threads.
pub fn reads(mount: &Mount) -> u64 {
    let threads = fs::read_dir(format!("/proc/{}/task", mount.process.id())).unwrap();
    let is_fuse = |thread: &std::path::PathBuf| {
        fs::read_to_string(thread.join("comm")).is_ok_and(|name| name.starts_with("fuser"))
    };
    let count = |thread: std::path::PathBuf| -> u64 {
        let io = read(thread.join("io"));
        let count = io.lines().find_map(|line| line.strip_prefix("syscr: "));
        count.unwrap().parse().unwrap()
    };
    let threads = threads.flatten().map(|thread| thread.path());
    let counts = threads.filter(is_fuse).map(count);
    counts.reduce(|sum, count| sum + count).unwrap()
}

fn create(mount: &Mount, names: &[&str]) {
    fs::create_dir_all(mount.join("a/b/c")).unwrap();
    for name in names {
        fs::write(mount.join("a/b/c").join(name), name).unwrap();
    }
    sleep(REST);
}

/// Returns when Linux has answered a `stat` by itself.
fn cache(mount: &Mount, path: &Path) {
    wait_until("Linux caches the path", || {
        let (exists, before) = (path.exists(), reads(mount));
        path.exists() == exists && reads(mount) == before
    });
}

#[test]
fn the_cache_saves_requests_and_stays_current() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    a_cached_stat_needs_no_request(&system);
    system.clear();
    the_attributes_of_a_parallel_file_follow_the_changes_of_its_own_mount(&system);
    system.clear();
    a_stopped_mount_serves_no_name_after_its_lease(&system);
    system.clear();
    the_rename_of_a_directory_holds_up_no_other_directory(&system);
}

fn a_cached_stat_needs_no_request(system: &FileSystem) {
    let mount = system.mount();
    create(&mount, &["f"]);
    let (path, before, start) = (mount.join("a/b/c/f"), reads(&mount), Instant::now());
    for _ in 0..20_000 {
        fs::metadata(&path).unwrap();
    }
    // Linux asks for each of the five rows about once a second.
    let allowed = 100 * (start.elapsed().as_secs() + 1);
    assert!(
        reads(&mount) - before <= allowed,
        "{}",
        reads(&mount) - before
    );
}

#[test]
fn every_client_replaces_what_linux_has_cached() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    let (own, other) = (system.mount(), system.mount());
    // A mount pauses after a recall, so each case has a directory of its own.
    let cases = ["m", "w", "r", "u", "y", "l", "n"];
    let groups = ["own", "other"].map(|group| cases.map(|case| format!("{group}-{case}")));
    for case in groups
        .iter()
        .flatten()
        .map(String::as_str)
        .chain(["sql", "tree"])
    {
        fs::create_dir_all(own.join(case).join("a/b")).unwrap();
        for name in ["f", "x"] {
            fs::write(own.join(case).join("a/b").join(name), name).unwrap();
        }
    }
    sleep(REST);
    for (group, writer) in [("own", &own), ("other", &other)] {
        let at = |mount: &Mount, case: &str, name: &str| {
            mount.join(format!("{group}-{case}/a/b/{name}"))
        };
        let stat = |case, name| fs::metadata(at(&own, case, name));
        let cached = |case| {
            cache(&own, &at(&own, case, "f"));
            at(writer, case, "f")
        };
        set_mode(cached("m"), 0o600);
        assert_eq!(stat("m", "f").unwrap().mode(), 0o100_600);
        fs::write(cached("w"), "longer than before").unwrap();
        assert_eq!(stat("w", "f").unwrap().len(), 18);
        fs::rename(cached("r"), at(writer, "r", "moved")).unwrap();
        assert_errno(stat("r", "f"), Errno::NOENT);
        fs::remove_file(at(&other, "r", "moved")).unwrap();
        assert_errno(stat("r", "moved"), Errno::NOENT);
        fs::remove_file(cached("u")).unwrap();
        assert_errno(stat("u", "f"), Errno::NOENT);
        fs::rename(at(writer, "y", "x"), cached("y")).unwrap();
        assert_eq!(read(at(&own, "y", "f")), "x");
        fs::hard_link(cached("l"), at(writer, "l", "link")).unwrap();
        assert_eq!(stat("l", "f").unwrap().nlink(), 2);
        cache(&own, &at(&own, "n", "new"));
        fs::write(at(writer, "n", "new"), "new").unwrap();
        assert_eq!(stat("n", "new").unwrap().len(), 3);
    }
    ["f", "z"]
        .iter()
        .for_each(|name| cache(&own, &own.join("sql/a/b").join(name)));
    system.sql("UPDATE directory SET name = 'z' WHERE parent = '/sql/a/b' AND name = 'f'");
    assert_errno(fs::metadata(own.join("sql/a/b/f")), Errno::NOENT);
    assert_eq!(read(own.join("sql/a/b/z")), "f");
    cache(&own, &own.join("tree/a/b/f"));
    fs::rename(other.join("tree/a"), other.join("a")).unwrap();
    assert_errno(fs::metadata(own.join("tree/a/b/f")), Errno::NOENT);
    // The names in a directory that its own mount moves stay coherent too.
    cache(&own, &own.join("own-m/a/b/f"));
    fs::rename(own.join("own-m/a/b"), own.join("own-m/b")).unwrap();
    fs::remove_file(other.join("own-m/b/f")).unwrap();
    assert_errno(fs::metadata(own.join("own-m/b/f")), Errno::NOENT);
}

fn the_attributes_of_a_parallel_file_follow_the_changes_of_its_own_mount(system: &FileSystem) {
    let (own, other) = (system.mount(), system.mount());
    create(&own, &["f"]);
    let (directory, path) = (own.join("a/b/c"), own.join("a/b/c/f"));
    let file = fs::File::options().write(true).open(&path).unwrap();
    for offset in [5 << 20, 6 << 20] {
        cache(&own, &path);
        file.write_all_at(b"x", offset).unwrap();
        file.sync_all().unwrap();
        assert_eq!(fs::metadata(&path).unwrap().len(), offset + 1);
    }
    cache(&own, &path);
    file.set_len(9).unwrap();
    assert_eq!(fs::metadata(&path).unwrap().len(), 9);
    drop(file);
    cache(&own, &directory);
    fs::remove_file(&path).unwrap();
    assert_errno(fs::metadata(&path), Errno::NOENT);
    let modified = |path: &Path| fs::metadata(path).unwrap().modified().unwrap();
    assert_eq!(modified(&directory), modified(&other.join("a/b/c")));
}

fn a_stopped_mount_serves_no_name_after_its_lease(system: &FileSystem) {
    let mount = system.mount();
    create(&mount, &["f"]);
    let path = mount.join("a/b/c/f");
    cache(&mount, &path);
    mount.signal(Signal::STOP);
    system.run(&["rm", "/a/b/c/f"]);
    let stat = std::thread::spawn(move || fs::metadata(path));
    sleep(Duration::from_millis(200));
    mount.signal(Signal::CONT);
    assert_errno(stat.join().unwrap(), Errno::NOENT);
}

fn the_rename_of_a_directory_holds_up_no_other_directory(system: &FileSystem) {
    let mount = system.mount();
    fs::create_dir_all(mount.join("a/large/deep")).unwrap();
    fs::create_dir(mount.join("b")).unwrap();
    let rename = "SELECT fs.rename(home, user_name, file_id, 'large', file_id, 'moved', 'refuse') \
                  FROM directory WHERE parent = '/' AND name = 'a'";
    let renaming = Transaction::begin(system, rename);
    fs::write(mount.join("b/f"), "meanwhile").unwrap();
    renaming.commit();
    assert!(mount.join("a/moved/deep").is_dir());
    system.check();
}
