//! Heartbeats, reads and the check, while other transactions change the tree.

use std::time::{Duration, SystemTime};

use dbfs::Kind;
use dbfs::posix::{Changes, Lock, ROOT, Session, Write, check};
use testkit::engines;
use testkit::sql::{eventually, query};

use crate::posix::{make, volume};

#[tokio::test]
async fn heartbeats_locks_and_expiry_do_not_wait_for_a_transaction() {
    for engine in engines() {
        let engine = engine.unwrap();
        let (volume, sql) = (volume(&engine).await, engine.connect().await.unwrap());
        let (home, file) = (
            volume.tree().home(),
            make(&volume, ROOT, "f", Some(b"")).await,
        );
        let live = Session::join(volume.clone(), "live".into()).await.unwrap();
        let silent = format!(
            "SELECT fs.join_mount({home}, 'u', 1, 'idle'), fs.join_mount({home}, 'u', 2, 'working'), \
             fs.fence_mount({home}, 'u', 1), fs.fence_mount({home}, 'u', 2)"
        );
        query(&sql, &silent).await;
        let unfenced = format!("SELECT fs.join_mount({home}, 'u', 3, 'released')");
        query(&sql, &unfenced).await;
        let open = engine.connect().await.unwrap();
        let work = format!(
            "BEGIN ISOLATION LEVEL READ COMMITTED; SELECT fs.lock_tree({home}, 'u'), \
             fs.check_mount({home}, 'u', 2), fs.check_mount({home}, 'u', {})",
            live.mount()
        );
        open.batch_execute(&work).await.unwrap();
        let age = "UPDATE fs.mount SET last_seen = last_seen - interval '1 minute' WHERE mount_id IN (1, 2)";
        query(&sql, age).await;
        let mounts = "SELECT string_agg(description, ' ' ORDER BY description) FROM fs.mount WHERE mount_id <> 3";
        eventually(&sql, mounts, |found| found == "live working").await;
        let excused =
            "SELECT count(*) FROM fs.mount WHERE mount_id = 3 AND last_seen > steady_since";
        eventually(&sql, excused, |count| count == "1").await;
        let lock = Lock {
            inode: file,
            is_flock: true,
            mount: live.mount(),
            owner: 1,
            first: 0,
            last: i64::MAX,
            exclusive: Some(true),
            pid: 7,
        };
        let granted = volume.set_lock(&lock, Duration::from_secs(1)).await;
        assert_eq!(granted.unwrap(), Some(true));
        open.batch_execute("COMMIT").await.unwrap();
        eventually(&sql, mounts, |found| found == "live").await;
    }
}

#[tokio::test]
async fn the_rename_of_a_directory_locks_no_sibling_whose_name_begins_alike() {
    for engine in engines() {
        let engine = engine.unwrap();
        let (volume, sql) = (volume(&engine).await, engine.connect().await.unwrap());
        let home = volume.tree().home();
        let mut inner = Vec::new();
        for name in ["a", "a.old"] {
            let top = make(&volume, ROOT, name, None).await;
            let directory = make(&volume, top, "d", None).await;
            make(&volume, directory, "f", Some(b"")).await;
            inner.push(directory);
        }
        let open = engine.connect().await.unwrap();
        let rename = format!(
            "BEGIN ISOLATION LEVEL READ COMMITTED; \
             SELECT fs.rename({home}, 'u', {ROOT}, 'a', {ROOT}, 'b', 'refuse')"
        );
        open.batch_execute(&rename).await.unwrap();
        let change = format!(
            "SET lock_timeout = '1s'; SELECT fs.rename({home}, 'u', {0}, 'f', {0}, 'g', 'refuse')",
            inner[1]
        );
        sql.batch_execute(&change).await.unwrap();
        open.batch_execute("COMMIT").await.unwrap();
        let files = "SELECT string_agg(parent || '/' || name, ' ' ORDER BY name) \
                     FROM directory WHERE kind <> 0";
        assert_eq!(query(&sql, files).await, "/b/d/f /a.old/d/g");
    }
}

#[tokio::test]
async fn a_checked_read_of_a_changed_file_returns_its_new_content() {
    for engine in engines() {
        let engine = engine.unwrap();
        let volume = volume(&engine).await;
        for kind in [Kind::Localized, Kind::Parallel] {
            let name = kind.to_string();
            let number = make(&volume, ROOT, &name, Some(b"")).await;
            let (offset, data) = (None, vec![1; 100]);
            let writes = [Write { offset, data }];
            let written = volume.write((number, kind), &writes, SystemTime::now(), None);
            written.await.unwrap();
            let before = volume.inode(number).await.unwrap().unwrap();
            let changes = Changes {
                size: Some(40),
                ..Changes::default()
            };
            volume.set_attributes(number, changes, None).await.unwrap();
            let path = format!("/{name}");
            volume.tree().set_block_size(&path, 7).await.unwrap();
            let content = volume.read_checked(&before, 10, 80).await.unwrap();
            assert_eq!((content.data, content.is_unchanged), (vec![1; 30], false));
        }
    }
}

#[tokio::test]
async fn the_check_finds_damage_in_any_of_its_steps() {
    for engine in engines() {
        let engine = engine.unwrap();
        let (volume, sql) = (volume(&engine).await, engine.connect().await.unwrap());
        let client = volume.tree().client();
        for (name, kind) in [("a", Kind::Localized), ("b", Kind::Parallel)] {
            let number = make(&volume, ROOT, name, Some(b"")).await;
            let (offset, data) = (None, vec![1; 16 * 700]);
            let writes = [Write { offset, data }];
            let written = volume.write((number, kind), &writes, SystemTime::now(), None);
            written.await.unwrap();
        }
        let many = "INSERT INTO directory (home, user_name, parent, name, kind, file_id) \
                    SELECT home, 'u', '/', 'f' || n, 1, n FROM fs_user, generate_series(1, 1100) n";
        query(&sql, many).await;
        volume.set_quota(Some(1 << 20)).await.unwrap();
        assert_eq!(check(client).await.unwrap(), []);

        let damage = "DELETE FROM localized_file WHERE block_no = 600; \
                      UPDATE parallel_file SET block_no = 700 WHERE block_no = 699; \
                      INSERT INTO parallel_file VALUES (5, 5, 0, 'x'); \
                      UPDATE directory SET links = 2 WHERE file_id IN (1001, 1002); \
                      UPDATE fs.quota SET used_bytes = 1";
        sql.batch_execute(damage).await.unwrap();
        let problems = check(client).await.unwrap().into_iter();
        let found: Vec<_> = problems
            .map(|p| format!("{}: {}", p.path, p.text))
            .collect();
        let expected = [
            "inode 5: blocks belong to no file",
            "/: the quota counts 1 bytes, but 22400 are in use",
            "/a: 700 blocks are counted, but 699 are stored",
            "/b: a block lies beyond the end of the file",
            "/f1001: the link count is 2, but the file has 1 names",
            "/f1002: the link count is 2, but the file has 1 names",
        ];
        assert_eq!(found, expected);
    }
}
