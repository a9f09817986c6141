//! Compression, encryption, erasures, retention and watched stores, in directories.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use serde_json::json;
use testkit::wait_until;

use super::{DIGEST, Site, fill, tree};

pub const MAIL: &str = "SELECT string_agg(mail, ',' ORDER BY id) FROM person";
pub const PROBLEMS: &str = "SELECT coalesce(string_agg(kind, ',' ORDER BY kind), '') FROM dbos.problems WHERE kind LIKE 'backup%'";

pub fn site_with_people() -> Site {
    let site = Site::new("--nodes 1 --partitions 1");
    site.sql(
        "default",
        "CREATE TABLE person (id int PRIMARY KEY, mail text)",
    );
    site.sql(
        "default",
        "INSERT INTO person VALUES (7, 'a'), (8, 'b'), (9, 'c')",
    );
    site.run("governance mark person --subject id --personal mail");
    site.run("backup key key");
    site
}

pub fn files(site: &Site, folder: &str) -> Vec<PathBuf> {
    let mut files = tree(&site.path(folder));
    files.retain(|path| path.is_file());
    files.sort();
    files
}

#[test]
fn an_encrypted_store_reveals_nothing_and_refuses_other_keys_and_changes() {
    let site = Site::new("--nodes 1 --partitions 2");
    fill(&site, 2000);
    site.run("backup key key");
    site.run("backup key other");
    site.refused("backup key key", 1, "exists");
    site.run("backup create plain --pace 100");
    let created = site.json("backup create b --pace 100 --key-file key");
    let size = |field: &str| created[field].as_u64().unwrap();
    assert!(size("compressed_bytes") * 3 < size("written_bytes"));
    let (plain, before) = (files(&site, "plain/chunks"), files(&site, "b"));
    for file in &before {
        assert!(plain.iter().all(|own| own.file_name() != file.file_name()));
        let bytes = fs::read(file).unwrap();
        assert!(!bytes.starts_with(b"dbos") && !bytes.starts_with(b"\x28\xb5\x2f\xfd"));
    }

    site.run("cluster up --name copy --nodes 1 --partitions 1");
    for command in [
        "verify b",
        "restore b --name copy",
        "create b --incremental",
        "prune b --keep 1",
    ] {
        site.refused(&format!("backup {command}"), 1, "is encrypted");
        site.refused(
            &format!("backup {command} --key-file other"),
            1,
            "wrong key",
        );
    }
    assert_eq!(files(&site, "b"), before);
    site.refused(
        "backup create plain --incremental --key-file key",
        1,
        "not encrypted",
    );
    site.refused(
        "backup create c --key-file b/encrypted",
        2,
        "not a key file",
    );
    assert!(!site.path("c").exists());

    let restore = "backup restore b --name copy --key-file key";
    for file in [
        &site.path("b/000001.manifest"),
        &files(&site, "b/chunks")[0],
    ] {
        let original = fs::read(file).unwrap();
        fs::write(file, [&[!original[0]], &original[1..]].concat()).unwrap();
        site.refused(restore, 1, "fails authentication");
        fs::write(file, original).unwrap();
    }
    fs::copy(
        site.path("b/000001.manifest"),
        site.path("b/000002.manifest"),
    )
    .unwrap();
    site.refused(restore, 1, "fails authentication");
    let key = fs::read_to_string(site.path("key")).unwrap();
    fs::write(site.path("key"), format!("\u{feff}{}\r\n", key.trim())).unwrap();
    site.run(&format!("{restore} --number 1"));
    assert_eq!(site.sql("copy", DIGEST), site.sql("default", DIGEST));
}

#[test]
fn the_next_backup_adds_an_erasure_that_lacked_the_key() {
    let site = site_with_people();
    site.run("backup key other");
    for store in ["a --key-file other", "b --key-file key", "c"] {
        site.run(&format!("backup create {store} --pace 100"));
    }
    site.refused("forget 7 --yes --key-file other", 1, "lacks the erasure");
    site.refused(
        "forget 7 --yes --key-file other --skip-unreached-backups",
        0,
        "wrong key",
    );
    let has_erasures = ["a", "b", "c"].map(|store| site.path(store).join("forgotten").exists());
    assert_eq!(has_erasures, [true, false, true]);
    site.sql("default", "CREATE DATABASE elsewhere");
    let elsewhere = site.url("default", 1, "dbos", "elsewhere");
    site.run(&format!(
        "backup create b --incremental --pace 100 --key-file key --target {elsewhere}"
    ));

    site.run("cluster up --name copy --nodes 1 --partitions 1");
    let restore = "backup restore b --number 1 --name copy --key-file key";
    fs::remove_dir_all(site.path("b/forgotten")).unwrap();
    site.refused(restore, 1, "is missing");
    site.run("governance update-backup b --key-file key");
    assert_eq!(site.json(restore)["repeated_erasures"], 1);
    assert_eq!(site.value("copy", MAIL), "b,c");
}

#[test]
fn a_released_store_takes_increments_and_retention_removes_only_what_is_unused() {
    let site = Site::new("--nodes 1 --partitions 1");
    let archive = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/upgrade/ee1f47e2.tar.gz");
    let mut tar = Command::new("tar");
    tar.args(["xzf", archive, "backup"])
        .current_dir(site.0.path());
    assert!(tar.status().unwrap().success());
    site.run("backup restore backup");
    let create = "backup create backup --incremental --pace 100";
    site.refused(create, 1, "another cluster");
    site.run("backup take-over backup");
    site.run(create);
    assert_eq!(site.run("backup verify backup").lines().count(), 2);
    let older = files(&site, "backup/chunks");
    fill(&site, 2000);
    site.run(create);
    let removed =
        |rule: &str| site.json(&format!("backup prune backup {rule}"))["removed_backups"].clone();
    assert_eq!(removed("--keep 1 --keep-for 36500d"), json!([]));
    site.refused("backup prune backup", 2, "--keep");

    let lock = fs::File::open(site.path("backup/lock")).unwrap();
    lock.lock().unwrap();
    site.refused("backup prune backup --keep 1", 6, "another backup");
    lock.unlock().unwrap();
    let needed = files(&site, "backup/chunks")
        .into_iter()
        .find(|file| !older.contains(file))
        .unwrap();
    fs::rename(&needed, site.path("aside")).unwrap();
    site.refused("backup prune backup --keep 1", 1, "nothing was removed");
    fs::rename(site.path("aside"), &needed).unwrap();
    assert_eq!(removed("--keep 2 --keep-for 1s"), json!([1]));
    assert_eq!(site.run("backup verify backup").lines().count(), 2);

    // What a kill leaves: chunks without their manifest, and a partial file.
    fs::remove_file(site.path("backup/000002.manifest")).unwrap();
    fs::write(site.path("backup/chunk.partial"), "half").unwrap();
    let last = site.json(&format!("{create} --keep 1"));
    assert_eq!(last["removed_backups"], json!([3]));
    assert_eq!(last["chunks"], files(&site, "backup/chunks").len());
    site.run("backup verify backup");
}

#[test]
fn failed_and_old_backups_are_problems_until_a_scheduled_one_succeeds() {
    let site = Site::new("--nodes 1 --partitions 1");
    site.run("up --no-dashboard");
    let expect = |kinds: &str| wait_until(kinds, || site.value("default", PROBLEMS) == kinds);
    fs::write(site.path("disk"), "").unwrap();
    site.refused("backup create disk/b --max-age 1s", 1, "disk/b");
    expect("backup_failed,backup_old");
    site.run("backup unwatch disk/b");
    expect("");
    site.refused("backup unwatch disk/b", 4, "not watched");
    site.refused("backup create disk/b --max-age 1h", 1, "disk/b");
    expect("backup_failed");

    fs::remove_file(site.path("disk")).unwrap();
    let url = site.url("default", 1, "dbos", "dbos");
    let mut cron = site.command("cron add --no-env --overlap skip backup");
    cron.args(["*/2 * * * * *", "--", env!("CARGO_BIN_EXE_dbos")]);
    cron.args([
        "backup",
        "create",
        "disk/b",
        "--incremental",
        "--pace=100",
        "--target",
        &url,
    ]);
    assert!(cron.output().unwrap().status.success());
    expect("");
    site.run("backup verify disk/b");
}

#[test]
fn a_backup_ignores_the_erasures_of_an_ordinary_role() {
    let site = Site::new("--nodes 1 --partitions 1");
    site.sql("default", "CREATE USER ann");
    site.sql("default", "CREATE DATABASE anns OWNER ann");
    let own = "CREATE SCHEMA governance; CREATE TABLE governance.forgotten (x int)";
    site.0.dbos(&[
        "sql",
        "--target",
        &site.url("default", 1, "ann", "anns"),
        "-c",
        own,
    ]);
    site.refused(
        "backup create b --pace 100",
        0,
        "ignoring governance.forgotten",
    );
}
