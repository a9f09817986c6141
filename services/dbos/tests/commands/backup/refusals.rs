//! Damaged backups, unsuitable clusters and directories, and missing privileges.

use std::fs;
use std::path::{Path, PathBuf};

use kernel_db::api::records::Step;
use testkit::sql::connect;

use super::{DIGEST, Site, fill};

/// The file that the last line of this kind in the first manifest names.
fn chunk(site: &Site, kind: &str) -> PathBuf {
    let manifest = fs::read_to_string(site.path("b/000001.manifest")).unwrap();
    let line = manifest.lines().rfind(|l| l.starts_with(kind)).unwrap();
    let checksum = line.split(' ').nth(1).unwrap();
    site.path(&format!("b/chunks/{}/{checksum}", &checksum[..2]))
}

/// Both commands refuse the backup while `file` holds `content`, or is missing.
#[track_caller]
fn assert_refused(site: &Site, file: &Path, content: Option<&[u8]>, cause: &str) {
    let original = fs::read(file).unwrap();
    match content {
        Some(content) => fs::write(file, content).unwrap(),
        None => fs::remove_file(file).unwrap(),
    }
    site.refused("backup verify b", 1, cause);
    site.refused("backup restore b --name copy", 1, cause);
    fs::write(file, original).unwrap();
}

#[test]
fn a_damaged_backup_is_refused_before_anything_is_written() {
    let site = Site::new("--nodes 1 --partitions 2");
    fill(&site, 2000);
    site.run("backup create b --pace 100");
    site.run("cluster up --name copy --nodes 1 --partitions 1");
    for file in [chunk(&site, "catalogue"), chunk(&site, "records")] {
        let mut bytes = fs::read(&file).unwrap();
        assert_refused(&site, &file, None, "is missing");
        assert_refused(&site, &file, Some(&bytes[1..]), "checksum");
        assert_refused(&site, &file, Some(&bytes.repeat(100)), "wrong size");
        // A zstd frame has bits that do not affect its content.
        bytes[20..60].reverse();
        assert_refused(&site, &file, Some(&bytes), "checksum");
    }
    let file = site.path("b/000001.manifest");
    let text = fs::read_to_string(&file).unwrap();
    let first_records = text.split_inclusive('\n').nth(3).unwrap();
    for (content, cause) in [
        (String::new(), "is truncated"),
        (text[..text.rfind("end").unwrap()].into(), "is truncated"),
        (text.replace(first_records, ""), "checksum"),
        (text.replace("\"stamp\":", "\"stamp\":1"), "checksum"),
        (format!("{text}more"), "checksum"),
        (text.replace("records ", "records ../"), "malformed"),
        ("x".repeat(10_000), "malformed"),
        (text.replace("dbos backup 2", "tar"), "not a manifest"),
        (text.replace("backup 2", "backup 3"), "backup format 3"),
        (text.replace("format\":", "format\":9"), "store format 9"),
    ] {
        assert_refused(&site, &file, Some(content.as_bytes()), cause);
    }
    assert_refused(&site, &file, None, "no complete backup");
    site.refused("backup verify b --number 2", 4, "no backup 2");
    site.refused("backup verify nowhere", 4, "nowhere");
    let untouched = site.0.output(&["sql", "--name", "copy", "-c", "SELECT 1"]);
    assert_eq!(untouched.stderr, "");

    // The next backup writes a damaged chunk again instead of relying on it.
    fs::write(chunk(&site, "catalogue"), "damaged").unwrap();
    site.run("backup create b --incremental --pace 100");
    site.run("backup restore b --name copy");
    assert_eq!(site.sql("copy", DIGEST), site.sql("default", DIGEST));
}

#[test]
fn unsuitable_users_clusters_and_directories_are_refused() {
    let site = Site::new("--nodes 1 --partitions 1");
    site.sql("default", "CREATE USER ann IN ROLE pg_read_all_data");
    site.run("backup create b");
    let ann = site.url("default", 1, "ann", "dbos");
    site.refused(&format!("backup create c --target {ann}"), 1, "superuser");
    site.refused(&format!("backup restore b --target {ann}"), 1, "superuser");
    site.refused("backup restore b", 1, "it has the role \"ann\"");
    site.refused("backup create dbos", 1, "not a backup directory");
    site.refused("backup create c --pace 0", 2, "--pace");
    let lock = fs::File::open(site.path("b/lock")).unwrap();
    lock.lock().unwrap();
    site.refused("backup create b --incremental", 6, "another backup");
}

#[tokio::test]
async fn an_unfinished_restore_is_marked_until_the_same_backup_finishes_it() {
    let site = Site::new("--nodes 1 --partitions 2");
    fill(&site, 100);
    let backup = site.json("backup create b");
    site.run("backup create other");
    site.run("cluster up --name copy --nodes 1 --partitions 1");
    let catalogue = fs::read(chunk(&site, "catalogue")).unwrap();
    let catalogue = zstd::decode_all(&catalogue[..]).unwrap();
    let catalogue: serde_json::Value = serde_json::from_slice(&catalogue).unwrap();
    let (id, next_id) = (backup["id"].as_str(), catalogue["next_id"].as_i64());
    let client = connect(&site.url("copy", 1, "dbos", "dbos")).await;
    let run = async |step: Step, params: &[&(dyn tokio_postgres::types::ToSql + Sync)]| {
        let result = client.query_one(step.text(), params).await;
        result.err().map(|e| e.code().unwrap().code().to_string())
    };
    assert_eq!(run(Step::BeginRestore, &[&id, &next_id]).await, None);
    let kernel_key = b"\0\0\0\0\0\x04\0\0\0\0\0\0\0\0".to_vec();
    for records in [kernel_key, vec![1, 2, 3]] {
        let refused = run(Step::RestoreRows, &[&id, &records]).await;
        assert_eq!(refused.unwrap(), "22P03");
    }

    let connected = site.0.output(&["sql", "--name", "copy", "-c", "SELECT 1"]);
    assert!(connected.stderr.contains("is unfinished"), "{connected:?}");
    site.sql_fails("copy", "TABLE big", "42P01");
    site.sql_fails("copy", "CREATE TABLE t (k int)", "55000");
    site.refused("up --name copy --no-dashboard", 1, "is unfinished");
    site.refused("backup create c --name copy", 1, "55000");
    site.refused("backup restore other --name copy", 1, "55000");

    let restore = "backup restore b --name copy";
    assert_eq!(site.json(restore)["already_restored"], false);
    assert_eq!(site.sql("copy", DIGEST), site.sql("default", DIGEST));
    site.sql("copy", "DELETE FROM big");
    assert_eq!(site.json(restore)["already_restored"], true);
    assert_eq!(site.value("copy", "SELECT count(*) FROM big"), 0);
    let late = run(Step::RestoreRows, &[&id, &Vec::<u8>::new()]).await;
    assert_eq!(late.unwrap(), "55000");
    site.refused("backup restore other --name copy", 1, "not empty");
}

#[test]
fn a_purge_from_before_a_restore_spares_the_restored_rows() {
    use kernel_db::api::records::Record;
    use kernel_db::partition::Transaction;
    use kernel_db::sql::backup::Load;
    use kernel_db::sql::schema::{Garbage, SchemaWork};

    let mut db = kernel_db::sql::testing::Database::default();
    let (key, mut records) = ([0, 0, 0, 100, 0, 0, 1], Vec::new());
    let (slot, value) = (0, &[7][..]);
    Record {
        slot,
        key: &key,
        value,
    }
    .append_to(&mut records);
    let (_, load) = Load::split(&records, 1, 101, 1..=1, |_| 1)
        .unwrap()
        .remove(0);
    let mut env = kernel_db::partition::TxnEnv {
        wall_us: 0,
        random: 0.into(),
        partition: 0,
        partitions: 1,
        budget: kernel_db::partition::Budget::new(1000),
        wait: None,
        lease: None,
        clock: Default::default(),
        context: None,
    };
    load.run(&mut db.rows, &mut env).unwrap();
    let purge = SchemaWork::Purge(vec![Garbage {
        due_us: 0,
        table: 100,
        index: None,
    }]);
    let late = SchemaWork::UnlessRestored(Box::new(purge.clone()));
    assert_eq!(
        late.run(&mut db.rows, &mut env).unwrap_err().sqlstate(),
        "55000"
    );
    assert!(db.rows.rows.contains_key(&key[..]));
    purge.run(&mut db.rows, &mut env).unwrap();
    assert!(!db.rows.rows.contains_key(&key[..]));
}
