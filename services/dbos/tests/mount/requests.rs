//! The FUSE requests and the statements that an operation costs.

use std::fs::{self, File};
use std::io::Write;
use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

use crate::caching::{REST, reads};
use crate::harness::{FileSystem, Mount, succeed};

const FILES: usize = 600;

/// The statements that the node has answered, once its sample of this second is complete.
fn statements(system: &FileSystem) -> f64 {
    sleep(Duration::from_millis(1200));
    let all = "SELECT coalesce(sum(statements), 0) FROM dbos.samples";
    system.sql(all)[0].parse().unwrap()
}

/// The FUSE requests and the statements for each of `count` operations. Heartbeats and renewals add a
/// few per second.
fn cost(system: &FileSystem, mount: &Mount, count: usize, work: impl FnOnce()) -> (f64, f64) {
    let before = (statements(system), reads(mount));
    work();
    let requests = (reads(mount) - before.1) as f64;
    let statements = statements(system) - before.0;
    (requests / count as f64, statements / count as f64)
}

fn create_files(mount: &Mount) {
    for n in 0..FILES {
        let mut file = File::create_new(mount.join(format!("a/b/c/{n}"))).unwrap();
        file.write_all(&[7; 4096]).unwrap();
    }
}

#[test]
fn small_files_cost_a_few_requests_each() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    let mount = system.mount();
    fs::create_dir_all(mount.join("a/b/c")).unwrap();
    let each = |work: &dyn Fn()| cost(&system, &mount, FILES, work);
    let path = |name: &str, n: usize| mount.join(format!("a/b/c/{name}{n}"));

    let created = each(&|| create_files(&mount));
    assert!(created.0 < 6.5 && created.1 < 2.3, "{created:?}");
    let stated = each(&|| (0..FILES).for_each(|n| assert!(path("", n).is_file())));
    assert!(stated.0 < 1.2 && stated.1 < 0.1, "{stated:?}");
    let listed = each(&|| {
        for entry in fs::read_dir(mount.join("a/b/c")).unwrap() {
            assert_eq!(entry.unwrap().metadata().unwrap().len(), 4096);
        }
    });
    assert!(listed.0 < 0.1 && listed.1 < 0.1, "{listed:?}");
    // `ls -l` asks for each entry's access control list, which Linux does not take from a listing.
    let shown = each(&|| {
        let mut ls = Command::new("ls");
        ls.arg("-l").arg(mount.join("a/b/c"));
        assert_eq!(succeed(ls).lines().count(), FILES + 1);
    });
    assert!(shown.0 < 1.3 && shown.1 < 0.1, "{shown:?}");
    let renamed = each(&|| (0..FILES).for_each(|n| fs::rename(path("", n), path("r", n)).unwrap()));
    assert!(renamed.0 < 5.5 && renamed.1 < 1.3, "{renamed:?}");
    let removed = each(&|| (0..FILES).for_each(|n| fs::remove_file(path("r", n)).unwrap()));
    assert!(removed.0 < 4.5 && removed.1 < 1.3, "{removed:?}");
}

#[test]
fn a_missing_name_is_cached_and_renewals_keep_it_without_a_read() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    let mount = system.mount();
    fs::create_dir_all(mount.join("a/b/c")).unwrap();
    sleep(REST);
    let missing = cost(&system, &mount, 3000, || {
        for n in 0..3000 {
            assert!(!mount.join(format!("a/b/c/{}", n % 20)).exists());
            sleep(Duration::from_millis(1));
        }
    });
    assert!(missing.0 < 0.2 && missing.1 < 0.05, "{missing:?}");
}

#[test]
fn the_entries_of_a_new_directory_are_cached_at_once() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    let mount = system.mount();
    fs::create_dir(mount.join("new")).unwrap();
    let directory = File::open(mount.join("new")).unwrap();
    fs::write(mount.join("new/f"), "x").unwrap();
    let before = reads(&mount);
    for _ in 0..2000 {
        rustix::fs::statat(&directory, "f", rustix::fs::AtFlags::empty()).unwrap();
    }
    assert!(reads(&mount) - before < 200, "{}", reads(&mount) - before);
}

#[test]
fn write_back_stores_many_files_with_one_statement() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    let mount = system.mount_with(&["--write-back"]);
    fs::create_dir_all(mount.join("a/b/c")).unwrap();
    let created = cost(&system, &mount, FILES, || create_files(&mount));
    assert!(created.0 < 6.5 && created.1 < 0.3, "{created:?}");
    let stored = "SELECT count(*), sum(size) FROM directory WHERE parent = '/a/b/c'";
    assert_eq!(system.sql(stored), [format!("{FILES},{}", FILES * 4096)]);
    system.check();
}
