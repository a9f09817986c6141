//! The procedures by inode, on the kernel and on PostgreSQL, and their agreement with those by path.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use dbfs::posix::{
    Changes, Inode, Lock, NewInode, ROOT, Rename, Session, Volume, Write, check, fresh_number,
};
use dbfs::{FileSystem, Kind, NewUser};
use testkit::sql::{query, state};
use testkit::{Engine, engines};

pub async fn volume(engine: &Engine) -> Volume {
    let client = engine.client().await.unwrap();
    dbfs::install(&client).await.unwrap();
    let files = FileSystem::new(client);
    files.create_user(NewUser::named("u")).await.unwrap();
    Volume::new(files.tree("u").await.unwrap())
}

pub async fn make(volume: &Volume, directory: i64, name: &str, data: Option<&[u8]>) -> i64 {
    let new = NewInode {
        number: fresh_number(),
        mode: data.map_or(Inode::DIRECTORY, |_| Inode::FILE) | 0o750,
        block_size: Some(16),
        data: data.unwrap_or_default(),
        ..NewInode::default()
    };
    volume.create(Some((directory, name)), new).await.unwrap();
    new.number
}

async fn write(
    volume: &Volume,
    file: (i64, Kind),
    offset: Option<i64>,
    data: &[u8],
) -> dbos_client::Result<Kind> {
    let writes = [Write {
        offset,
        data: data.to_vec(),
    }];
    volume.write(file, &writes, SystemTime::now(), None).await
}

async fn content(volume: &Volume, number: i64) -> Vec<u8> {
    let file = volume.inode(number).await.unwrap().unwrap();
    volume.read(&file, 0, 1 << 20).await.unwrap()
}

fn code<T: std::fmt::Debug>(result: dbos_client::Result<T>) -> String {
    result.unwrap_err().sqlstate().unwrap().to_owned()
}

async fn assert_sound(volume: &Volume) {
    assert_eq!(check(volume.tree().client()).await.unwrap(), []);
}

#[tokio::test]
async fn only_procedures_that_reach_other_keys_leave_the_fast_path() {
    let engine = Engine::kernel().unwrap();
    volume(&engine).await;
    let slow = "SELECT string_agg(function_name, ' ' ORDER BY function_name) FROM dbos.functions \
                WHERE arguments LIKE 'in_home%' AND partition_parameter IS NULL";
    // note_lock uses no table, so it has no partition and keeps no caller from the fast path.
    assert_eq!(
        query(&engine.connect().await.unwrap(), slow).await,
        "claim_blocks dbfs_delete_parallel dbfs_give dbfs_read_parallel dbfs_set_block_size \
         dbfs_truncate_parallel dbfs_write_parallel dbfs_written erase_blocks note_lock punch shrink \
         write_buffered_parallel write_parallel"
    );
}

#[tokio::test]
async fn writes_holes_and_truncations_agree_with_a_vector() {
    for engine in engines() {
        let engine = engine.unwrap();
        let volume = volume(&engine).await;
        for kind in [Kind::Localized, Kind::Parallel] {
            // The first parallel write converts a file that has content.
            let file = make(&volume, ROOT, &kind.to_string(), Some(&[1; 40])).await;
            let mut model = vec![1; 40];
            for step in 0..90_usize {
                let (start, length) = (step * 37 % 200, 1 + step * 11 % 50);
                let (at, stop) = (start as i64, (start + length) as i64);
                match step % 5 {
                    0 | 1 => {
                        let data = vec![step as u8 + 2; length];
                        let start = if step % 10 == 0 { model.len() } else { start };
                        let offset = (step % 10 != 0).then_some(at);
                        assert_eq!(
                            write(&volume, (file, kind), offset, &data).await.unwrap(),
                            kind
                        );
                        model.resize(model.len().max(start + length), 0);
                        model[start..start + length].copy_from_slice(&data);
                    }
                    2 | 3 => {
                        volume.punch(file, at, stop, None).await.unwrap();
                        model
                            .iter_mut()
                            .skip(start)
                            .take(length)
                            .for_each(|byte| *byte = 0);
                    }
                    _ => {
                        let changes = Changes {
                            size: Some(stop),
                            ..Changes::default()
                        };
                        volume.set_attributes(file, changes, None).await.unwrap();
                        model.resize(start + length, 0);
                    }
                }
                assert_eq!(content(&volume, file).await, model, "{kind}, step {step}");
            }
            assert_eq!(
                volume.tree().read_all(&format!("/{kind}")).await.unwrap(),
                model
            );
            assert_sound(&volume).await;
            write(&volume, (file, kind), Some(1 << 40), b"far")
                .await
                .unwrap();
            assert!(volume.inode(file).await.unwrap().unwrap().stored_bytes < 1000);
            volume.unlink(ROOT, &kind.to_string(), false).await.unwrap();
            volume.collect().await.unwrap();
            assert_eq!(volume.inode(file).await.unwrap(), None);
            assert_sound(&volume).await;
        }
    }
}

#[tokio::test]
async fn hard_links_stay_one_file_under_the_procedures_by_path() {
    for engine in engines() {
        let engine = engine.unwrap();
        let volume = volume(&engine).await;
        let tree = volume.tree();
        volume.set_quota(Some(1 << 20)).await.unwrap();
        let file = make(&volume, ROOT, "a", Some(b"one")).await;
        volume
            .set_xattr(file, b"user.x", Some(b"1"), None)
            .await
            .unwrap();
        for name in ["b", "c"] {
            volume.link(file, ROOT, name, None).await.unwrap();
        }
        tree.append("/b", b" two").await.unwrap();
        tree.write_many(&[("/c", 0, b"ONE")]).await.unwrap();
        tree.set_block_size("/c", 5).await.unwrap();
        assert_eq!(tree.read_all("/a").await.unwrap(), &b"ONE two"[..]);
        tree.truncate("/a", 100_000).await.unwrap();
        assert_eq!(volume.space().await.unwrap().used, 100_000);
        // This is large enough to get a new inode number.
        tree.truncate("/b", 0).await.unwrap();
        tree.append("/c", b"new").await.unwrap();
        assert_sound(&volume).await;
        tree.delete("/a").await.unwrap();
        tree.rename("/b", "/d").await.unwrap();
        tree.delete("/c").await.unwrap();
        let left = volume.resolve("/d").await.unwrap();
        assert_eq!(
            (left.links, content(&volume, left.number).await),
            (1, b"new".to_vec())
        );
        assert_eq!(volume.xattrs(left.number).await.unwrap().len(), 1);
        assert_eq!(
            volume.usage(&volume.root().await.unwrap()).await.unwrap(),
            (1, 3)
        );
        tree.delete("/d").await.unwrap();
        volume.collect().await.unwrap();
        assert_eq!(volume.space().await.unwrap().used, 0);
        assert_sound(&volume).await;
    }
}

#[tokio::test]
async fn renames_move_whole_trees_and_refuse_as_posix_says() {
    for engine in engines() {
        let engine = engine.unwrap();
        let volume = volume(&engine).await;
        let a = make(&volume, ROOT, "a", None).await;
        let inner = make(&volume, a, "inner", None).await;
        make(&volume, inner, "f", Some(b"f")).await;
        // This name sorts between "/a" and "/a/".
        let near = make(&volume, ROOT, "a.b", None).await;
        make(&volume, near, "g", Some(b"g")).await;
        let rename = |from, to, how| volume.rename(from, to, how);
        for (from, to, how, refusal) in [
            ((ROOT, "a"), (inner, "x"), Rename::Replace, "22023"),
            ((ROOT, "a"), (ROOT, "a.b"), Rename::Replace, "55000"),
            ((ROOT, "a"), (ROOT, "a.b"), Rename::Refuse, "58P02"),
            ((a, "inner"), (near, "g"), Rename::Replace, "FS020"),
            ((near, "g"), (a, "inner"), Rename::Replace, "FS021"),
            ((near, "g"), (a, "none"), Rename::Exchange, "58P01"),
            ((inner, "f"), (ROOT, "a"), Rename::Exchange, "22023"),
        ] {
            assert_eq!(
                code(rename(from, to, how).await),
                refusal,
                "{from:?} to {to:?}"
            );
        }
        rename((a, "inner"), (near, "g"), Rename::Exchange)
            .await
            .unwrap();
        rename((ROOT, "a"), (inner, "z"), Rename::Refuse)
            .await
            .unwrap();
        volume.tree().mkdir("/a.b/by-path").await.unwrap();
        let paths = "SELECT string_agg(path, ' ' ORDER BY path COLLATE \"C\") FROM fs.files WHERE type = 'file'";
        assert_eq!(
            query(&engine.connect().await.unwrap(), paths).await,
            "/a.b/g/f /a.b/g/z/inner"
        );
        assert_eq!(volume.resolve("/a.b").await.unwrap().links, 4);
        assert_sound(&volume).await;
    }
}

#[tokio::test]
async fn a_held_file_survives_its_deletion_until_it_is_released() {
    for engine in engines() {
        let engine = engine.unwrap();
        let (volume, sql) = (volume(&engine).await, engine.connect().await.unwrap());
        let session = Session::join(volume.clone(), "test".into()).await.unwrap();
        let (held, other) = (
            make(&volume, ROOT, "held", Some(b"kept")).await,
            make(&volume, ROOT, "other", Some(b"x")).await,
        );
        let handle = session.hold(held);
        for path in ["/held", "/other"] {
            volume.tree().delete(path).await.unwrap();
        }
        let gone = async |number| {
            for _ in 0..1200 {
                if volume.inode(number).await.unwrap().is_none() {
                    return;
                }
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
            panic!("inode {number} is never deleted");
        };
        gone(other).await;
        assert_eq!(content(&volume, held).await, b"kept");
        assert_eq!(query(&sql, "SELECT count(*) FROM fs.files").await, "0");
        drop(handle);
        gone(held).await;
        session.leave().await.unwrap();
        assert_sound(&volume).await;
    }
}

#[tokio::test]
async fn locks_split_conflict_and_fence_an_expired_mount() {
    for engine in engines() {
        let engine = engine.unwrap();
        let volume = volume(&engine).await;
        let file = make(&volume, ROOT, "f", Some(b"")).await;
        let first = Session::join(volume.clone(), "first".into()).await.unwrap();
        let second = Session::join(volume.clone(), "second".into())
            .await
            .unwrap();
        let range = |session: &Session, first, last, exclusive| Lock {
            inode: file,
            is_flock: false,
            mount: session.mount(),
            owner: 1,
            first,
            last,
            exclusive,
            pid: 7,
        };
        let set = async |lock| volume.set_lock(&lock, Duration::ZERO).await.unwrap();
        assert_eq!(
            set(range(&first, 0, i64::MAX, Some(true))).await,
            Some(true)
        );
        assert_eq!(set(range(&first, 10, 19, Some(false))).await, Some(true));
        assert_eq!(set(range(&second, 10, 19, Some(false))).await, Some(true));
        assert_eq!(set(range(&second, 10, 20, Some(false))).await, None);
        let wanted = range(&second, 25, 25, Some(true));
        let other = volume.lock_conflict(&wanted).await.unwrap().unwrap();
        assert_eq!(
            (other.first, other.last, other.exclusive),
            (20, i64::MAX, true)
        );
        let (granted, ()) =
            tokio::join!(volume.set_lock(&wanted, Duration::from_secs(20)), async {
                first.leave().await.unwrap();
            });
        assert_eq!(granted.unwrap(), Some(true));
        let late = volume.write(
            (file, Kind::Localized),
            &[],
            SystemTime::now(),
            Some(first.mount()),
        );
        assert_eq!(code(late.await), "FS005");
        assert_eq!(set(range(&second, 0, i64::MAX, None)).await, Some(false));
    }
}

#[tokio::test]
async fn a_quota_refuses_growth_by_every_route() {
    for engine in engines() {
        let engine = engine.unwrap();
        let (volume, sql) = (volume(&engine).await, engine.connect().await.unwrap());
        let file = make(&volume, ROOT, "f", Some(&[1; 64])).await;
        volume.set_quota(Some(100)).await.unwrap();
        for kind in [Kind::Localized, Kind::Parallel] {
            assert_eq!(
                code(write(&volume, (file, kind), None, &[2; 37]).await),
                "FS122"
            );
        }
        assert_eq!(code(volume.tree().append("/f", &[2; 37]).await), "FS122");
        let whole = "SELECT fs.write_file('u', '/g', convert_to(repeat('x', 37), 'UTF8'))";
        assert_eq!(state(&sql, whole).await, "FS122");
        assert_eq!(content(&volume, file).await, [1; 64]);
        // A user who is over the quota can still overwrite, rename and delete.
        volume.set_quota(Some(10)).await.unwrap();
        write(&volume, (file, Kind::Localized), Some(0), b"x")
            .await
            .unwrap();
        volume.link(file, ROOT, "g", None).await.unwrap();
        volume
            .rename((ROOT, "f"), (ROOT, "h"), Rename::Replace)
            .await
            .unwrap();
        volume.unlink(ROOT, "h", false).await.unwrap();
        assert_sound(&volume).await;
        volume.unlink(ROOT, "g", false).await.unwrap();
        assert_eq!(volume.space().await.unwrap().used, 0);
    }
}

#[tokio::test]
async fn files_change_with_a_users_table_and_check_finds_damage() {
    for engine in engines() {
        let engine = engine.unwrap();
        let (volume, sql) = (volume(&engine).await, engine.connect().await.unwrap());
        volume.tree().mkdir("/d").await.unwrap();
        let both = "SELECT fs.write_file('u', '/d/a', 'first'), fs.write_file('u', '/b', '')";
        let read = "SELECT encode(fs.read_file('u', '/d/a'), 'escape')";
        sql.batch_execute(&format!("BEGIN; CREATE TABLE t (k int4); {both}; ROLLBACK"))
            .await
            .unwrap();
        assert_eq!(state(&sql, read).await, "58P01");
        sql.batch_execute(&format!(
            "BEGIN; {both}; SELECT fs.write_file('u', '/d/a', 'x'); COMMIT"
        ))
        .await
        .unwrap();
        volume.tree().write("/d/a", 3, b"y").await.unwrap();
        volume.tree().truncate("/d/a", 5).await.unwrap();
        assert_eq!(query(&sql, read).await, r"x\000\000y\000");
        assert_eq!(
            state(&sql, "SELECT fs.write_file('u', '/none/a', 'x')").await,
            "58P01"
        );
        assert_sound(&volume).await;
        query(&sql, "DELETE FROM directory WHERE name = 'd'").await;
        query(
            &sql,
            "UPDATE directory SET file_id = 5, links = 2 WHERE name = 'a'",
        )
        .await;
        let problems = check(volume.tree().client()).await.unwrap();
        let found: Vec<_> = problems.iter().map(|problem| &problem.text).collect();
        let expected = [
            "blocks belong to no file",
            "the directory has entries, but does not exist",
            "the link count is 2, but the file has 1 names",
        ];
        assert_eq!(found, expected);
    }
}

#[tokio::test]
async fn a_restore_replaces_a_file_a_tree_or_the_root() {
    let engine = Engine::kernel().unwrap();
    let (volume, sql) = (volume(&engine).await, engine.connect().await.unwrap());
    volume.set_quota(Some(1 << 40)).await.unwrap();
    let directory = make(&volume, ROOT, "d", None).await;
    let file = make(&volume, directory, "f", Some(b"old")).await;
    volume.link(file, directory, "g", None).await.unwrap();
    write(&volume, (file, Kind::Localized), Some(1 << 36), b"far")
        .await
        .unwrap();
    let modified = Some(UNIX_EPOCH - Duration::new(5, 123));
    volume
        .set_attributes(
            file,
            Changes {
                modified,
                ..Changes::default()
            },
            None,
        )
        .await
        .unwrap();
    let listing = "SELECT string_agg(concat_ws(' ', path, size, mode, links, modified_at), ', ' ORDER BY path) FROM fs.files";
    let before = query(&sql, listing).await;
    let past = volume
        .as_of(&query(&sql, "SELECT stamp FROM dbos.clock").await)
        .await
        .unwrap();
    for path in ["/d/f", "/d", "/"] {
        volume.tree().write("/d/f", 0, b"new").await.unwrap();
        volume
            .tree()
            .mkdir(&format!("/d/added{}", path.len()))
            .await
            .unwrap();
        volume.restore(&past, path, &|_| {}).await.unwrap();
        let restored = volume.resolve("/d/f").await.unwrap();
        assert_eq!(
            volume.read(&restored, 0, 3).await.unwrap(),
            b"old",
            "{path}"
        );
        assert_eq!(volume.read(&restored, 1 << 36, 9).await.unwrap(), b"far");
        assert_eq!(Some(restored.modified), modified);
        assert_eq!(
            query(&sql, listing).await == before,
            path != "/d/f",
            "{path}"
        );
        assert_sound(&volume).await;
    }
    assert_eq!(query(&sql, "SELECT count(*) FROM directory").await, "3");
    // A session keeps the replaced tree from being deleted at once.
    let _session = Session::join(volume.clone(), "mount".into()).await.unwrap();
    let replaced = volume.resolve("/d").await.unwrap().number;
    volume.restore(&past, "/d", &|_| {}).await.unwrap();
    assert_eq!(code(volume.unlink(replaced, "f", false).await), "58P01");
    let late = NewInode {
        number: fresh_number(),
        mode: Inode::FILE,
        ..NewInode::default()
    };
    assert_eq!(
        code(volume.create(Some((replaced, "late")), late).await),
        "58P01"
    );
    assert_eq!(code(past.unlink(ROOT, "d", true).await), "FS030");
    assert_eq!(code(volume.as_of("2999-01-01").await), "22023");
}

#[tokio::test]
async fn a_staged_file_needs_a_live_holder_and_may_replace_what_fills_the_quota() {
    for engine in engines() {
        let engine = engine.unwrap();
        let volume = volume(&engine).await;
        make(&volume, ROOT, "f", Some(&[1; 80])).await;
        volume.set_quota(Some(100)).await.unwrap();
        let expired = Session::join(volume.clone(), "expired".into())
            .await
            .unwrap();
        expired.leave().await.unwrap();
        let live = Session::join(volume.clone(), "live".into()).await.unwrap();
        let new = NewInode {
            number: fresh_number(),
            mode: Inode::FILE,
            data: &[2; 90],
            ..NewInode::default()
        };
        let _handle = live.hold(new.number);
        volume.create(None, new).await.unwrap();
        let link = |holder: &Session| volume.link(new.number, ROOT, "g", Some(holder.mount()));
        let graft = |holder: &Session| volume.graft(new.number, ROOT, Some("f"), holder.mount());
        assert_eq!(code(link(&expired).await), "FS005");
        assert_eq!(code(graft(&expired).await), "FS005");
        assert_eq!(code(link(&live).await), "FS122");
        graft(&live).await.unwrap();
        assert_eq!(volume.tree().read_all("/f").await.unwrap(), &[2; 90][..]);
        assert_sound(&volume).await;
    }
}

#[tokio::test]
async fn the_procedures_by_path_respect_links_holes_and_odd_numbers() {
    for engine in engines() {
        let engine = engine.unwrap();
        let (volume, sql) = (volume(&engine).await, engine.connect().await.unwrap());
        let link = NewInode {
            number: fresh_number(),
            mode: Inode::SYMLINK,
            data: b"to",
            ..NewInode::default()
        };
        volume.create(Some((ROOT, "link")), link).await.unwrap();
        assert_eq!(code(volume.tree().append("/link", b"x").await), "42809");
        assert_eq!(
            state(&sql, "SELECT fs.write_file('u', '/link', 'x')").await,
            "42809"
        );
        volume.set_quota(Some(1000)).await.unwrap();
        let sparse = make(&volume, ROOT, "sparse", Some(b"a")).await;
        write(&volume, (sparse, Kind::Localized), Some(1 << 40), b"z")
            .await
            .unwrap();
        volume.punch(sparse, 0, 1 << 40, None).await.unwrap();
        assert_eq!(
            volume.inode(sparse).await.unwrap().unwrap().stored_bytes,
            16
        );
        volume.tree().delete("/sparse").await.unwrap();
        for (name, kind, id) in [("one", 1, 1), ("a", 0, 0), ("b", 0, 0), ("c", 0, -1)] {
            let create = format!(
                "SELECT dbfs_create(home, 'u', '', '', '/', '{name}', {kind}, {id}, 16) FROM fs_user"
            );
            query(&sql, &create).await;
        }
        assert_eq!(volume.inode(1).await.unwrap().unwrap().name, "one");
        assert_sound(&volume).await;
        query(&sql, "UPDATE directory SET file_id = 1 WHERE kind = 0").await;
        query(&sql, "DELETE FROM service_migration WHERE version >= 3").await;
        dbfs::install(volume.tree().client()).await.unwrap();
        assert_sound(&volume).await;
    }
}
