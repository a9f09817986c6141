//! The problems of nodes: their data, disks, clocks and certificates.

use std::fs;
use std::path::PathBuf;
use std::time::{Duration, UNIX_EPOCH};

use testkit::small_disk::SmallDisk;
use testkit::{tls, wait_until};

use super::Scene;
use crate::clock_jumps::{faked, set_clock};
use crate::site::tree;

const ONE: &str = "dbos cluster up --nodes 1 --partitions 1";
const THREE: &str = "dbos cluster up --partitions 1";

fn data(scene: &Scene, node: u16) -> PathBuf {
    scene.site.path(&format!("dbos/default/node-{node}/data"))
}

pub fn shorten_certificate(scene: &mut Scene) {
    scene.shell("dbos cluster up --secure --nodes 1");
    let (data, authority) = (scene.site.path("dbos/default"), tls::Authority::generate());
    let roots = fs::read_to_string(data.join("tls/ca.crt")).unwrap() + &authority.pem();
    tls::write_private(&data.join("tls/ca.crt"), &roots);
    let end = UNIX_EPOCH.elapsed().unwrap() + Duration::from_hours(5 * 24 + 12);
    tls::install(&data.join("node-1/tls"), &roots, &authority.node_until(end));
}

fn start_with_clock(scene: &mut Scene, offset: &str) {
    let file = scene.site.path("clock");
    set_clock(&file, offset);
    scene.variables = faked(&file).into();
    scene.shell("dbos cluster up --nodes 1 --partitions 2");
    scene.sql("CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1), (2)");
}

pub fn step_the_clock(scene: &mut Scene) {
    start_with_clock(scene, "+0");
    set_clock(&scene.site.path("clock"), "+5h");
}

pub fn boot_with_a_wrong_clock(scene: &mut Scene) {
    start_with_clock(scene, "+8h");
    scene.variables.clear();
    scene.shell("dbos down && rm dbos/default/node-1/data/CLOCK && dbos cluster up");
    assert_eq!(scene.site.value("default", "SELECT count(*) FROM t"), 2);
}

pub fn stall_the_disk(scene: &mut Scene) {
    fs::write(scene.site.path("stall.c"), include_str!("stall.c")).unwrap();
    let compile = "cc -std=gnu23 -shared -fPIC -o stall.so stall.c";
    scene.shell(&format!("{compile} && {THREE}"));
    scene.shell("LD_PRELOAD=$PWD/stall.so STALL=$PWD/stall dbos cluster restart 2 && touch stall");
    scene.shell("until dbos sql -c 'CREATE TABLE IF NOT EXISTS t (k int)'; do sleep 1; done");
}

pub fn repair_the_disk(scene: &mut Scene) {
    fs::remove_file(scene.site.path("stall")).unwrap();
}

pub fn fill_the_disk(scene: &mut Scene) {
    let Some(disk) = SmallDisk::mount(&scene.site.path("disk"), 200 << 20) else {
        scene.is_skipped = true;
        return;
    };
    scene.shell(&format!("{ONE} && dbos down"));
    scene.runner = disk.runner();
    scene.disk = Some(disk);
    let (disk, data) = (scene.site.path("disk"), data(scene, 1));
    let (disk, data) = (disk.display(), data.display());
    scene.shell(&format!(
        "mv {data} {disk} && ln -s {disk}/data {data} && dbos cluster up"
    ));
    let free = format!("$(df -B1 --output=avail {disk} | tail -1)");
    scene.shell(&format!("fallocate -l $(({free} - 4000000)) {disk}/filler"));
}

pub fn free_the_disk(scene: &mut Scene) {
    scene.shell(&format!("rm {}/filler", scene.site.path("disk").display()));
}

pub fn lose_one_node(scene: &mut Scene) {
    scene.shell(THREE);
    scene.shell("dbos cluster kill 3 && rm -r dbos/default/node-3");
}

pub fn lose_the_majority(scene: &mut Scene) {
    lose_one_node(scene);
    scene.shell("dbos cluster kill 2 && rm -r dbos/default/node-2");
}

pub fn recover_one_node(scene: &mut Scene) {
    lose_the_majority(scene);
    scene.shell("dbos down && dbos cluster recover --yes");
}

pub fn outwait_a_node(scene: &mut Scene) {
    scene.shell(&format!("{THREE} && dbos down"));
    for node in 1..=3 {
        scene.site.configure(node, &[("heal_after_s", 2.into())]);
    }
    scene.shell("dbos cluster up && dbos cluster kill 3");
}

/// Leaves a stopped cluster with flushed rows that checks them often, and a backup in `STORE`.
fn stop_with_rows(scene: &Scene, nodes: u16) {
    scene.shell(&format!("dbos cluster up --nodes {nodes} --partitions 1"));
    scene.sql("CREATE TABLE t (k int PRIMARY KEY, v text)");
    scene.sql("INSERT INTO t SELECT k, repeat('x', 100) FROM generate_series(1, 5000) k");
    scene.shell("dbos backup create STORE --pace 100 && dbos down");
    let eager = [
        ("scrub_pause_s", 1.into()),
        ("scrub_bytes_per_s", (64 << 20).into()),
        ("flush_interval_s", 1.into()),
    ];
    (1..=nodes).for_each(|node| scene.site.configure(node, &eager));
    scene.shell("dbos cluster up");
    let last = "SELECT max(last_index) FROM dbos.replicas WHERE partition_id = 0";
    let last = scene.site.value("default", last);
    scene.sql("INSERT INTO t VALUES (0, '')");
    let flushed =
        format!("SELECT min(durable_index) >= {last} FROM dbos.replicas WHERE partition_id = 0");
    wait_until("the flush", || {
        scene.site.value("default", &flushed) == true
    });
    scene.shell("dbos down");
}

pub fn damage_the_only_copy(scene: &mut Scene) {
    stop_with_rows(scene, 1);
    let mut files = tree(&data(scene, 1).join("state/1"));
    files.retain(|path| path.extension().is_some_and(|kind| kind == "sst"));
    let largest = files
        .iter()
        .max_by_key(|path| path.metadata().unwrap().len())
        .unwrap();
    let mut bytes = fs::read(largest).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(largest, bytes).unwrap();
    scene.shell("dbos cluster up");
}

pub fn falsify_two_copies(scene: &mut Scene) {
    stop_with_rows(scene, 3);
    for node in [2, 3] {
        let path = data(scene, node).join("state/1/rocksdb");
        let db = rocksdb::DB::open(&rocksdb::Options::default(), path).unwrap();
        let mut records = db
            .iterator(rocksdb::IteratorMode::Start)
            .map(Result::unwrap);
        let (key, mut row) = records
            .find(|(_, row)| row.ends_with(&[b'x'; 100]))
            .unwrap();
        *row.last_mut().unwrap() = b'0' + node as u8;
        db.put(key, row).unwrap();
        db.flush().unwrap();
    }
    scene.shell("dbos cluster up");
}
