//! Real programs on two mounts, and the same while leaders are killed.
//!
//! A script in `programs/` takes two paths of the same empty directory, and a local directory. To
//! try one on a local file system, give it the same path twice.

use std::fs;
use std::panic::{self, AssertUnwindSafe};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::thread;

use serde_json::Value;
use testkit::wait_until;

use crate::harness::{FileSystem, public_dir, report, succeed};

pub const NODES: u16 = 3;

/// Repeats `work` while the nodes are killed and restarted in turn, each while it leads a
/// partition. The kills go on until `work` has run once, and `work` until each node was killed.
pub fn while_leaders_are_killed(system: &FileSystem, work: impl Fn(usize) + Sync) {
    let kills = AtomicU64::new(0);
    let stopped = AtomicBool::new(false);
    thread::scope(|scope| {
        let worker = scope.spawn(|| {
            for round in 0.. {
                work(round);
                if kills.load(Relaxed) >= NODES.into() || stopped.load(Relaxed) {
                    break;
                }
            }
        });
        let killing = panic::catch_unwind(AssertUnwindSafe(|| {
            while !worker.is_finished() {
                kill_and_restart(system, kills.load(Relaxed) % u64::from(NODES) + 1);
                kills.fetch_add(1, Relaxed);
            }
        }));
        stopped.store(true, Relaxed);
        if let Err(panic) = killing {
            panic::resume_unwind(panic);
        }
    });
    report(&format!("{} leaders were killed", kills.load(Relaxed)));
}

fn kill_and_restart(system: &FileSystem, node: u64) {
    let leaders = || {
        let status = system.status()?;
        let partitions = status["dbos.partitions"].as_array()?.iter();
        let leaders = partitions.map(|partition| partition.get("leader").and_then(Value::as_u64));
        leaders.collect::<Option<Vec<u64>>>()
    };
    // A partition returns to its preferred node once that has caught up.
    wait_until("the node leads a partition", || {
        leaders().is_some_and(|leaders| leaders.contains(&node))
    });
    let cluster = |verb| system.cluster.dbos(&["cluster", verb, &node.to_string()]);
    cluster("kill").unwrap();
    wait_until("other nodes lead", || {
        leaders().is_some_and(|leaders| !leaders.is_empty() && !leaders.contains(&node))
    });
    cluster("restart").unwrap();
    wait_until("the node leads again", || {
        leaders().is_some_and(|leaders| leaders.contains(&node))
    });
}

fn run_script(name: &str, roots: &[PathBuf; 2], round: usize) {
    let dirs = roots
        .each_ref()
        .map(|root| root.join(format!("{name}-{round}")));
    fs::create_dir(&dirs[0]).unwrap();
    let local = public_dir();
    let scripts = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/mount/programs");
    let mut bash = Command::new("bash");
    bash.arg(scripts.join(format!("{name}.sh")));
    bash.args(dirs).arg(local.path());
    succeed(bash);
}

fn on_one_node(name: &str) {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    for (round, flags) in [&[][..], &["--write-back"]].into_iter().enumerate() {
        let (a, b) = (system.mount_with(flags), system.mount_with(flags));
        run_script(name, &[a.root(), b.root()], round);
    }
    system.check();
}

fn through_failovers(name: &str) {
    let Some(system) = FileSystem::mountable(NODES) else {
        return;
    };
    let (a, b) = (system.mount(), system.mount_with(&["--write-back"]));
    let roots = [[a.root(), b.root()], [b.root(), a.root()]];
    while_leaders_are_killed(&system, |round| {
        run_script(name, &roots[0], 2 * round);
        run_script(name, &roots[1], 2 * round + 1);
    });
    system.check();
}

#[test]
#[ignore = "long: make test-long"]
fn long_git_clones_commits_and_checks() {
    on_one_node("git");
}

#[test]
#[ignore = "long: make test-long"]
fn long_git_clones_commits_and_checks_through_failovers() {
    through_failovers("git");
}

#[test]
#[ignore = "long: make test-long"]
fn long_sqlite_is_written_from_two_mounts() {
    on_one_node("sqlite");
}

#[test]
#[ignore = "long: make test-long"]
fn long_sqlite_is_written_from_two_mounts_through_failovers() {
    through_failovers("sqlite");
}

#[test]
#[ignore = "long: make test-long"]
fn long_compilers_build_and_rebuild() {
    on_one_node("compile");
}

#[test]
#[ignore = "long: make test-long"]
fn long_compilers_build_and_rebuild_through_failovers() {
    through_failovers("compile");
}

#[test]
#[ignore = "long: make test-long"]
fn long_tar_and_rsync_copy_a_tree() {
    on_one_node("archive");
}

#[test]
#[ignore = "long: make test-long"]
fn long_tar_and_rsync_copy_a_tree_through_failovers() {
    through_failovers("archive");
}
