//! A program that extends a large file: its blocks go straight to their partitions.

use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::FileExt;
use std::thread;

use rustix::process::Signal;
use testkit::wait_until;

use crate::harness::{FileSystem, MIB, Mount, Transaction, assert_same, pattern, succeed};

const CLAIMS: &str = "SELECT count(*) FROM fs.block_claim";
const UNRECORDED: &str = "SELECT count(*) FROM parallel_file p, directory d \
                          WHERE p.file_id = d.file_id AND p.block_no * d.block_size >= d.size";

#[test]
fn writes_of_any_alignment_give_the_file_and_leave_no_claim() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    let mount = system.mount();
    let content = pattern(29 * MIB + 5);
    for (appends, length) in [(false, MIB), (true, 700_001), (false, 9_999)] {
        let path = mount.join(length.to_string());
        let mut options = File::options();
        let mut file = options
            .create(true)
            .write(true)
            .append(appends)
            .open(&path)
            .unwrap();
        for (number, piece) in content.chunks(length).enumerate() {
            file.write_all(piece).unwrap();
            if number % 7 == 0 {
                let size = (number * length + piece.len()) as u64;
                assert_eq!(file.metadata().unwrap().len(), size);
            }
        }
        drop(file);
        assert_eq!(system.sql(CLAIMS), ["0"]);
        assert_same(&fs::read(&path).unwrap(), &content);
    }
    system.check();
}

#[test]
fn two_mounts_that_append_large_records_lose_and_tear_none() {
    const RECORDS: u8 = 24;
    const LENGTH: usize = 500_000;
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    let mounts = [system.mount(), system.mount()];
    fs::write(mounts[0].join("log"), vec![0; 10 * LENGTH]).unwrap();
    thread::scope(|scope| {
        for (first, mount) in [1, 101].into_iter().zip(&mounts) {
            let mut log = File::options()
                .append(true)
                .open(mount.join("log"))
                .unwrap();
            scope.spawn(move || {
                for byte in first..first + RECORDS {
                    log.write_all(&vec![byte; LENGTH]).unwrap();
                }
                log.sync_all().unwrap();
            });
        }
    });
    let content = fs::read(mounts[0].join("log")).unwrap();
    let mut records = Vec::new();
    for record in content.chunks(LENGTH).skip(10) {
        assert!(record == vec![record[0]; LENGTH]);
        records.push(record[0]);
    }
    // A stable sort keeps each writer's own order.
    records.sort_by_key(|byte| *byte > 100);
    assert_eq!(
        records,
        Vec::from_iter((1..=RECORDS).chain(101..=100 + RECORDS))
    );
    system.check();
}

/// Returns the file `f` of 12 MiB with 4 MiB of unrecorded blocks, and the transaction that delays
/// their record.
fn stalled_writer(system: &FileSystem, mount: &Mount) -> (File, Transaction) {
    // No process starts while the claim is needed: it would close the descriptor, which ends that.
    let holder = Transaction::begin(system, "SELECT 1");
    // The mount ends a claim that is idle, which a slow machine can bring about.
    for _ in 0..5 {
        let mut file = File::create(mount.join("f")).unwrap();
        for piece in pattern(12 * MIB).chunks(3 * MIB) {
            file.write_all(piece).unwrap();
            file.sync_all().unwrap();
        }
        if holder.query("SELECT 1 FROM fs.block_claim FOR SHARE") == "1" {
            file.write_all(&vec![255; 4 * MIB]).unwrap();
            wait_until("the blocks are stored", || holder.query(UNRECORDED) == "64");
            return (file, holder);
        }
    }
    panic!("the mount takes no claim");
}

#[test]
fn a_killed_writer_leaves_no_data_and_a_branch_shows_none() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    let dbos = |args: &[&str]| succeed(system.cluster.command(args));
    dbos(&["up", "--no-dashboard"]);
    let mount = system.mount();
    let (_file, holder) = stalled_writer(&system, &mount);
    mount.signal(Signal::KILL);
    dbos(&["branch", "create", "b"]);
    holder.commit();

    // The record may have been on its way when the mount died.
    let other = system.mount();
    let size = fs::metadata(other.join("f")).unwrap().len() as usize;
    let recorded = [pattern(12 * MIB), vec![255; size - 12 * MIB]].concat();
    assert!(size == 12 * MIB || size == 16 * MIB, "{size}");
    system.check();
    system.sql("SELECT fs.end_idle_claim('0 seconds')");
    assert_eq!(system.sql(UNRECORDED), ["0"]);
    assert_same(&fs::read(other.join("f")).unwrap(), &recorded);

    let branch = system.mount_with(&["--branch", "b"]);
    let file = File::options().write(true).open(branch.join("f")).unwrap();
    file.write_all_at(b"x", 20 * MIB as u64).unwrap();
    drop(file);
    let expected = [pattern(12 * MIB), vec![0; 8 * MIB], b"x".into()].concat();
    assert_same(&fs::read(branch.join("f")).unwrap(), &expected);
    system.check();
}

/// Takes a claim on the parallel file `/f` with the one permit 0.
const CLAIM: &str = "SELECT c.* FROM directory d, \
                     fs.claim_blocks(d.home, d.user_name, d.file_id, 7, 1, true, NULL) c WHERE d.name = 'f'";
const PUT: &str = "SELECT fs.put_blocks(0, 7, file_id, ARRAY[dbfs_block_key(file_id, 1)], '{1}', '{late}') \
                   FROM directory WHERE name = 'f'";
const END: &str = "SELECT fs.end_idle_claim('0 seconds')";

fn with_claimed_file() -> FileSystem {
    let system = FileSystem::start(1);
    succeed(system.cluster.command(&["up", "--no-dashboard"]));
    system.sql("SELECT dbfs_create(home, user_name, '', '', '/', 'f', 2, 77, 4) FROM fs_user");
    system.sql("SELECT dbfs_write_parallel(home, user_name, '/', 'f', 0, 'data') FROM fs_user");
    assert_eq!(system.sql(CLAIM), ["4,4"]);
    system
}

#[test]
fn a_branch_conflicts_with_a_claim_only_if_its_writer_goes_on() {
    let system = with_claimed_file();
    let dbos = |args: &[&str]| system.cluster.dbos(args);
    for branch in ["early", "late"] {
        dbos(&["branch", "create", branch]).unwrap();
        let longer = "SELECT dbfs_truncate_parallel(home, user_name, '/', 'f', 8) FROM fs_user";
        dbos(&["sql", "--branch", branch, "-c", longer]).unwrap();
    }
    assert_eq!(system.sql(PUT), ["t"]);
    dbos(&["branch", "merge", "early"]).unwrap_err();
    system.sql(END);
    dbos(&["branch", "merge", "late"]).unwrap();
    assert_eq!(system.run(&["cat", "/f"]), "data\0\0\0\0");
    system.check();
}

#[test]
fn a_rollback_of_the_blocks_brings_their_claim_along() {
    let system = with_claimed_file();
    assert_eq!(system.sql(PUT), ["t"]);
    let stamp = system.sql("SELECT stamp FROM dbos.clock").remove(0);
    system.sql(END);
    let mut rollback = system
        .cluster
        .command(&["cluster", "rollback", "--yes", "--to", &stamp]);
    rollback.args(["--table", "directory", "--table", "parallel_file"]);
    succeed(rollback);
    system.run(&["truncate", "/f", "8"]);
    assert_eq!(system.run(&["cat", "/f"]), "data\0\0\0\0");
    system.check();
}
