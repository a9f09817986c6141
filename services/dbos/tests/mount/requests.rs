//! The FUSE requests and the statements that an operation costs.

use std::fs::{self, File};
use std::io::Write;
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use crate::attributes::entries;
use crate::caching::{REST, reads};
use crate::costs::captured;
use crate::harness::{FileSystem, Mount, succeed};

const FILES: usize = 600;

/// The statements that the node has answered, once its sample of this second is complete.
fn statements(system: &FileSystem) -> f64 {
    sleep(Duration::from_millis(1200));
    let all = "SELECT coalesce(sum(statements), 0) FROM dbos.samples";
    system.sql(all)[0].parse().unwrap()
}

/// The FUSE requests and the statements of one operation.
pub type Cost = [f64; 2];

/// The cost of each of `count` operations. Heartbeats and renewals add a few per second.
pub fn cost(system: &FileSystem, mount: &Mount, count: usize, work: impl FnOnce()) -> Cost {
    let before = (statements(system), reads(mount));
    work();
    let requests = (reads(mount) - before.1) as f64;
    [requests, statements(system) - before.0].map(|all| all / count as f64)
}

/// A busy machine lets promises and leases run out, which only adds to a cost. Each operation must
/// therefore keep its budget in one of a few rounds.
pub fn assert_budgets<const N: usize>(budgets: [(&str, Cost); N], round: impl Fn() -> [Cost; N]) {
    let (mut is_kept, mut rounds) = ([false; N], Vec::new());
    while is_kept.contains(&false) {
        assert!(rounds.len() < 3, "{rounds:?} exceed {budgets:?}");
        let costs = round();
        for ((is_kept, (_, budget)), cost) in is_kept.iter_mut().zip(budgets).zip(costs) {
            *is_kept |= cost[0] < budget[0] && cost[1] < budget[1];
        }
        rounds.push(costs);
    }
}

/// Starts with an empty directory `a/b/c`.
fn empty_directory(mount: &Mount) {
    if mount.join("a").exists() {
        fs::remove_dir_all(mount.join("a")).unwrap();
    }
    fs::create_dir_all(mount.join("a/b/c")).unwrap();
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
    let each = |work: &dyn Fn()| cost(&system, &mount, FILES, work);
    let path = |name: &str, n: usize| mount.join(format!("a/b/c/{name}{n}"));
    let list = || {
        for entry in fs::read_dir(mount.join("a/b/c")).unwrap() {
            assert_eq!(entry.unwrap().metadata().unwrap().len(), 4096);
        }
    };
    let show = || {
        let mut ls = Command::new("ls");
        ls.arg("-l").arg(mount.join("a/b/c"));
        assert_eq!(succeed(ls).lines().count(), FILES + 1);
    };
    let budgets = [
        ("create", [6.5, 2.3]),
        ("stat", [1.2, 0.1]),
        ("list and stat", [0.1, 0.1]),
        // `ls -l` asks for each entry's access control list, which Linux does not take from a listing.
        ("ls -l", [1.3, 0.1]),
        ("rename", [5.5, 1.3]),
        ("remove", [4.5, 1.3]),
    ];
    assert_budgets(budgets, || {
        empty_directory(&mount);
        [
            each(&|| create_files(&mount)),
            each(&|| (0..FILES).for_each(|n| assert!(path("", n).is_file()))),
            each(&list),
            each(&show),
            each(&|| (0..FILES).for_each(|n| fs::rename(path("", n), path("r", n)).unwrap())),
            each(&|| (0..FILES).for_each(|n| fs::remove_file(path("r", n)).unwrap())),
        ]
    });
}

#[test]
fn a_missing_name_is_cached_and_renewals_keep_it_without_a_read() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    let mount = system.mount();
    empty_directory(&mount);
    sleep(REST);
    let look_up = || {
        for n in 0..3000 {
            assert!(!mount.join(format!("a/b/c/{}", n % 20)).exists());
            sleep(Duration::from_millis(1));
        }
    };
    let round = || [cost(&system, &mount, 3000, look_up)];
    assert_budgets([("missing name", [0.2, 0.05])], round);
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
    assert_budgets([("create", [6.5, 0.1])], || {
        empty_directory(&mount);
        let mut took = Duration::ZERO;
        let [requests, statements] = cost(&system, &mount, FILES, || {
            let start = Instant::now();
            create_files(&mount);
            took = start.elapsed();
        });
        // A batch ends after 50 ms, and has a claim, its statement and a release. So a slower
        // machine has more batches, but a file must still cost less than one statement.
        let of_batches = 3.0 * took.as_secs_f64() / 0.05 / FILES as f64;
        [[requests, statements - of_batches.min(0.9)]]
    });
    let stored = "SELECT count(*), sum(size) FROM directory WHERE parent = '/a/b/c'";
    assert_eq!(system.sql(stored), [format!("{FILES},{}", FILES * 4096)]);
    system.check();
}

#[test]
fn write_back_removes_a_tree_with_few_commits() {
    const DIRECTORIES: usize = 60;
    let Some(system) = captured() else {
        return;
    };
    let mount = system.mount_with(&["--write-back"]);
    for n in 0..DIRECTORIES {
        fs::create_dir_all(mount.join(format!("t/{n}"))).unwrap();
        fs::write(mount.join(format!("t/{n}/f")), "text").unwrap();
    }
    let root = File::open(mount.root()).unwrap();
    root.sync_all().unwrap();
    let start = Instant::now();
    let each = entries(&system, DIRECTORIES, || {
        fs::remove_dir_all(mount.join("t")).unwrap();
        root.sync_all().unwrap();
    });
    let of_batches = start.elapsed().as_secs_f64() / 0.05 / DIRECTORIES as f64;
    assert!(each - of_batches.min(0.7) < 0.2, "{each}");
    assert_eq!(system.sql("SELECT count(*) FROM fs.files"), ["0"]);
    system.check();
}

#[test]
fn write_back_renames_and_unlinks_many_stored_files_with_one_statement() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    let mount = system.mount_with(&["--write-back"]);
    let path = |name: &str, n: usize| mount.join(format!("a/b/c/{name}{n}"));
    let each = |change: &dyn Fn(usize)| {
        let mut took = Duration::ZERO;
        let [requests, statements] = cost(&system, &mount, FILES, || {
            let start = Instant::now();
            (0..FILES).for_each(change);
            took = start.elapsed();
        });
        let of_batches = 3.0 * took.as_secs_f64() / 0.05 / FILES as f64;
        [requests, statements - of_batches.min(0.9)]
    };
    assert_budgets([("rename", [5.5, 0.1]), ("remove", [4.5, 0.1])], || {
        empty_directory(&mount);
        create_files(&mount);
        [
            each(&|n| fs::rename(path("", n), path("r", n)).unwrap()),
            each(&|n| fs::remove_file(path("r", n)).unwrap()),
        ]
    });
    let left = "SELECT count(*) FROM directory WHERE parent = '/a/b/c'";
    assert_eq!(system.sql(left), ["0"]);
    system.check();
}
