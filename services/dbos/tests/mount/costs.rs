//! The bytes that a node reads and writes for a file, by its metrics and the counters of its process.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::FileExt;
use std::time::Instant;

use testkit::wait_until;

use crate::harness::{FileSystem, assert_same, can_mount, pattern, read};

const SIZE: usize = 64 << 20;
/// From the SQL port of a local cluster's node.
const METRICS_PORT_OFFSET: u16 = 150;

fn durable() -> Option<FileSystem> {
    can_mount().then(|| FileSystem::with_flags(&["--nodes", "1", "--durability", "fsync"]))
}

/// The bytes that the node reads and writes during `work`, divided by `count`.
fn cost(system: &FileSystem, count: usize, work: impl FnOnce()) -> (f64, f64) {
    let pid = &system.status().unwrap()["nodes"][0]["pid"];
    let counter = |name: &str| -> f64 {
        let io = read(format!("/proc/{pid}/io"));
        let value = io.lines().find_map(|line| line.strip_prefix(name));
        value.unwrap().parse().unwrap()
    };
    let both = || ["rchar: ", "wchar: "].map(counter);
    let before = both();
    work();
    let [read, written] = [0, 1].map(|n| (both()[n] - before[n]) / count as f64);
    (read, written)
}

/// With the capture of `dbos up`.
pub fn captured() -> Option<FileSystem> {
    let system = durable()?;
    for (table, options) in [
        ("directory", "'write_data'"),
        ("localized_file", "'reads', dbos.provenance_omit = 'data'"),
        ("parallel_file", "'reads', dbos.provenance_omit = 'data'"),
    ] {
        system.sql(&format!(
            "ALTER TABLE {table} SET (dbos.provenance = {options})"
        ));
    }
    Some(system)
}

/// The bytes, the entries and the syncs of the node's log during `work`, divided by `count`.
pub fn log_cost(system: &FileSystem, count: usize, work: impl FnOnce()) -> [f64; 3] {
    let names = [
        "dbos_log_written_bytes_total",
        "dbos_group_commit_index",
        "raft_engine_sync_log_duration_seconds_count",
    ];
    growth(system, names, count, work)
}

/// The growth of these metrics during `work`, divided by `count`.
fn growth<const N: usize>(
    system: &FileSystem,
    names: [&str; N],
    count: usize,
    work: impl FnOnce(),
) -> [f64; N] {
    let url = system.cluster.url(1);
    let port = url.rsplit(':').next().unwrap().split('/').next().unwrap();
    let port = port.parse::<u16>().unwrap() + METRICS_PORT_OFFSET;
    let counters = || {
        let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
        let request = b"GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
        stream.write_all(request).unwrap();
        let mut text = String::new();
        stream.read_to_string(&mut text).unwrap();
        names.map(|name| {
            let lines = text.lines().filter(|line| line.starts_with(name));
            let values = lines.map(|line| line.rsplit(' ').next().unwrap().parse::<f64>().unwrap());
            values.reduce(|sum, value| sum + value).unwrap()
        })
    };
    let before = counters();
    work();
    let after = counters();
    std::array::from_fn(|n| (after[n] - before[n]) / count as f64)
}

#[test]
fn small_synced_writes_log_little_more_than_their_size() {
    let Some(system) = captured() else {
        return;
    };
    let mount = system.mount();
    let mut log = File::create(mount.join("log")).unwrap();
    let [bytes, _, syncs] = log_cost(&system, 600, || {
        for line in pattern(60_000).chunks(100) {
            log.write_all(line).unwrap();
            log.sync_all().unwrap();
        }
    });
    assert!(
        bytes <= 1_000.0 && syncs < 1.2,
        "{bytes} bytes, {syncs} syncs"
    );

    let mut content = pattern(16 << 20);
    fs::write(mount.join("f"), &content).unwrap();
    let file = File::options().write(true).open(mount.join("f")).unwrap();
    let [bytes, entries, syncs] = log_cost(&system, 200, || {
        for offset in (0..200).map(|n| n * 19 * 4096) {
            content[offset..offset + 4096].fill(255);
            file.write_all_at(&[255; 4096], offset as u64).unwrap();
            file.sync_all().unwrap();
        }
    });
    // A write across two partitions logs a prepare, a decision, a resolution and the decision's
    // removal. How many of them share a sync depends on the timing, but none has two.
    assert!(
        bytes <= 6_000.0 && entries <= 4.0 && syncs <= entries,
        "{bytes} bytes, {entries} entries, {syncs} syncs"
    );
    drop(file);
    assert_same(&fs::read(mount.join("f")).unwrap(), &content);
    system.check();
}

#[test]
fn deleting_a_large_file_does_not_read_it() {
    let Some(system) = captured() else {
        return;
    };
    system.put("/f", &pattern(SIZE));
    fs::write(system.mount().join("g"), pattern(SIZE)).unwrap();
    // The restart leaves no block in memory.
    system.cluster.dbos(&["cluster", "down"]).unwrap();
    system.cluster.dbos(&["cluster", "up"]).unwrap();
    let mount = system.mount();
    let (read, _) = cost(&system, 2 * SIZE, || {
        fs::remove_file(mount.join("f")).unwrap();
        fs::remove_file(mount.join("g")).unwrap();
        let rows = "SELECT count(*) FROM directory";
        wait_until("the files are collected", || system.sql(rows) == ["0"]);
    });
    assert!(read < 0.01, "{read}");
}

#[test]
fn a_large_file_is_written_once_and_restored_in_one_pass() {
    let Some(system) = durable() else {
        return;
    };
    let (mount, content) = (system.mount(), pattern(SIZE));
    let (_, written) = cost(&system, SIZE, || {
        fs::write(mount.join("f"), &content).unwrap()
    });
    assert!((1.0..1.15).contains(&written), "{written}");
    system.cluster.dbos(&["snapshot", "create", "s"]).unwrap();

    let file = File::options().write(true).open(mount.join("f")).unwrap();
    let (_, written) = cost(&system, 200, || {
        for n in 0..200 {
            file.write_all_at(&[255; 4096], n * 77 * 4096).unwrap();
            file.sync_all().unwrap();
        }
    });
    assert!(written < 16_000.0, "{written}");
    drop(file);

    let (_, written) = cost(&system, SIZE, || {
        fs::remove_file(mount.join("f")).unwrap();
        let rows = "SELECT count(*) FROM directory";
        wait_until("the file is collected", || system.sql(rows) == ["0"]);
    });
    assert!(written < 0.05, "{written}");
    let (read, _) = cost(&system, SIZE, || {
        drop(system.run(&["restore", "/f", "--to", "s"]))
    });
    assert!(read < 2.0, "{read}");
    assert_same(&fs::read(mount.join("f")).unwrap(), &content);
}

#[test]
fn a_large_file_is_written_once_under_memory_durability_and_without_restarts() {
    if !can_mount() {
        return;
    }
    let system = FileSystem::with_flags(&["--nodes", "1", "--durability", "memory"]);
    let mount = system.mount();
    let content = pattern(SIZE);
    let mut file = File::create(mount.join("f")).unwrap();
    // The first transactions make the file parallel.
    file.write_all(&content[..8 << 20]).unwrap();
    file.sync_all().unwrap();
    let mut counts = [0.0; 5];
    let (_, written) = cost(&system, SIZE, || {
        let names = [
            "dbos_statement_runs_total",
            "dbos_group_commit_index{group=\"1\"",
            "dbos_group_commit_index{group=\"2\"",
            "dbos_group_commit_index{group=\"3\"",
            "dbos_group_commit_index{group=\"4\"",
        ];
        counts = growth(&system, names, SIZE >> 22, || {
            file.write_all(&content).unwrap();
            file.sync_all().unwrap();
        });
    });
    assert!((1.0..1.1).contains(&written), "{written}");
    // For 4 MiB, the gateway runs only the claim, and the record that completes a block. Each
    // partition logs its blocks once, and its share of the claims; a two-phase commit would log two
    // entries. The file's home also logs the records, whose number depends on the timing.
    let [runs, mut entries @ ..] = counts;
    entries.sort_by(f64::total_cmp);
    assert!(
        runs < 2.0 && entries[2] < 2.0,
        "{runs} runs, {entries:?} entries"
    );
    drop(file);
    assert_same(&fs::read(mount.join("f")).unwrap()[8 << 20..], &content);
}

/// The bytes that the node writes for the merge of a new file, and the growth of its peak memory.
fn merge_cost(size: usize) -> Option<(f64, usize)> {
    let system = durable()?;
    let dbos = |arguments: &[&str]| system.cluster.dbos(arguments).unwrap();
    let mount = system.mount();
    let source = tempfile::NamedTempFile::new().unwrap();
    let content = pattern(size);
    fs::write(&source, &content).unwrap();
    dbos(&["branch", "create", "x"]);
    dbos(&[
        "fs",
        "put",
        "--branch=x",
        source.path().to_str().unwrap(),
        "/f",
    ]);
    let pid = &system.status().unwrap()["nodes"][0]["pid"];
    let peak_bytes = || {
        let status = read(format!("/proc/{pid}/status"));
        let kib = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
        kib.unwrap()
            .trim_end_matches("kB")
            .trim()
            .parse::<usize>()
            .unwrap()
            << 10
    };
    // This sets the peak to the present size.
    fs::write(format!("/proc/{pid}/clear_refs"), "5").unwrap();
    let before = peak_bytes();
    let (_, written) = cost(&system, size, || drop(dbos(&["branch", "merge", "x"])));
    let added = peak_bytes() - before;
    assert_same(&fs::read(mount.join("f")).unwrap(), &content);
    Some((written, added))
}

#[test]
fn a_merge_does_not_write_a_large_file_again() {
    if let Some((written, _)) = merge_cost(SIZE) {
        assert!(written < 0.05, "{written}");
    }
}

#[test]
#[ignore = "make test-long"]
fn long_a_merge_does_not_hold_a_large_file_in_memory() {
    if let Some((written, added)) = merge_cost(1 << 30) {
        assert!(
            written < 0.05 && added < 100 << 20,
            "{written}, {added} bytes"
        );
    }
}

#[test]
fn a_synced_append_does_not_write_its_block_again() {
    let Some(system) = durable() else {
        return;
    };
    let mount = system.mount();
    let mut file = File::create(mount.join("log")).unwrap();
    let (_, written) = cost(&system, 600, || {
        for line in pattern(60_000).chunks(100) {
            file.write_all(line).unwrap();
            file.sync_all().unwrap();
        }
    });
    assert!(written < 4_000.0, "{written}");
    assert_same(&fs::read(mount.join("log")).unwrap(), &pattern(60_000));
}

#[test]
fn a_rename_or_an_unlink_wakes_the_mounts_runtime_only_for_its_response() {
    const FILES: usize = 300;
    /// Timers and the renewal of leases wake the runtime too.
    const IDLE_WAKE_UPS_PER_S: f64 = 100.0;
    let Some(system) = durable() else {
        return;
    };
    let mount = system.mount();
    let path = |name: &str, n: usize| mount.join(format!("{name}{n}"));
    let wake_ups = || -> f64 {
        let status = read(format!("/proc/{}/status", mount.process.id()));
        let mut lines = status.lines();
        let count = lines.find_map(|line| line.strip_prefix("voluntary_ctxt_switches:"));
        count.unwrap().trim().parse().unwrap()
    };
    (0..FILES).for_each(|n| fs::write(path("f", n), "").unwrap());
    let before = wake_ups();
    let start = Instant::now();
    for n in 0..FILES {
        fs::rename(path("f", n), path("r", n)).unwrap();
        fs::remove_file(path("r", n)).unwrap();
    }
    let idle = IDLE_WAKE_UPS_PER_S * start.elapsed().as_secs_f64();
    let each = (wake_ups() - before - idle) / (2 * FILES) as f64;
    assert!(each < 1.2, "{each}");
}

#[test]
fn overwriting_a_small_file_takes_two_commits() {
    let Some(system) = captured() else {
        return;
    };
    let mount = system.mount();
    fs::write(mount.join("f"), pattern(200_000)).unwrap();
    let [_, entries, _] = log_cost(&system, 50, || {
        (0..50).for_each(|n| fs::write(mount.join("f"), n.to_string()).unwrap());
    });
    // Heartbeats add a few.
    assert!(entries < 3.0, "{entries} entries");
    assert_eq!(read(mount.join("f")), "49");
    assert_eq!(system.sql("SELECT count(*) FROM localized_file"), ["1"]);
    system.check();
}
