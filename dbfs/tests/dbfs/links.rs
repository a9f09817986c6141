//! Files with many hard links: every name shows the same attributes, and each costs the same.

use std::time::SystemTime;

use dbfs::posix::{Changes, ROOT, Rename, Volume, check};
use testkit::sql::query;
use testkit::{Engine, engines};

use crate::posix::{make, volume};

/// Checks every way to read the root's entries, which are the `count` names of one file. Returns
/// that file's change time.
async fn assert_exact(engine: &Engine, volume: &Volume, count: usize) -> SystemTime {
    let root = volume.root().await.unwrap();
    let listed = volume.list_all(&root).await.unwrap();
    assert_eq!(listed.len(), count);
    let changed = listed[0].changed;
    let mut found = listed.clone();
    for entry in &listed {
        found.push(volume.resolve(&entry.path()).await.unwrap());
        found.extend(volume.read_again(entry).await.unwrap());
        found.extend(volume.cached("/", &entry.name));
    }
    found.extend(volume.inode(listed[0].number).await.unwrap());
    for inode in found {
        assert_eq!((inode.links as usize, inode.changed), (count, changed));
    }
    let view = "SELECT concat_ws(' ', min(links), max(links), \
                bool_and(changed_at = (SELECT max(changed_at) FROM directory))::text) FROM fs.files";
    let sql = engine.connect().await.unwrap();
    assert_eq!(query(&sql, view).await, format!("{count} {count} true"));
    assert_eq!(check(volume.tree().client()).await.unwrap(), []);
    changed
}

#[tokio::test]
async fn every_name_shows_the_count_and_the_last_change_on_both_sides_of_eight_links() {
    for engine in engines() {
        let engine = engine.unwrap();
        let volume = volume(&engine).await;
        let file = make(&volume, ROOT, "1", Some(b"data")).await;
        let mut last = assert_exact(&engine, &volume, 1).await;
        let mut expect = async |count: usize| {
            let changed = assert_exact(&engine, &volume, count).await;
            assert!(changed > last, "with {count} names");
            last = changed;
        };
        for count in 2..=13 {
            let name = count.to_string();
            volume.link(file, ROOT, &name, None).await.unwrap();
            expect(count).await;
        }
        // An alias, and the original.
        for (from, to) in [("5", "five"), ("1", "one")] {
            let renamed = volume.rename((ROOT, from), (ROOT, to), Rename::Refuse);
            renamed.await.unwrap();
            expect(13).await;
        }
        let changes = Changes {
            mode: Some(0o640),
            ..Changes::default()
        };
        volume.set_attributes(file, changes, None).await.unwrap();
        expect(13).await;
        volume.tree().append("/7", b" and more").await.unwrap();
        expect(13).await;

        // The original goes at 13, 11 and 9 names, and an alias otherwise.
        let sql = engine.connect().await.unwrap();
        for count in (2..=13).rev() {
            let is_alias = count % 2 == 0;
            let pick = format!(
                "SELECT max(name) FROM directory WHERE coalesce(is_alias, false) = {is_alias}"
            );
            let name = query(&sql, &pick).await;
            volume.unlink(ROOT, &name, false).await.unwrap();
            expect(count - 1).await;
            assert_eq!(volume.space().await.unwrap().used, 13);
        }
    }
}

#[tokio::test]
async fn removing_an_alias_of_nine_names_makes_all_rows_exact() {
    for engine in engines() {
        let engine = engine.unwrap();
        let volume = volume(&engine).await;
        let file = make(&volume, ROOT, "1", Some(b"")).await;
        for name in 2..=11 {
            let name = name.to_string();
            volume.link(file, ROOT, &name, None).await.unwrap();
        }
        // Earlier releases have stored the exact count in every row.
        let sql = engine.connect().await.unwrap();
        query(&sql, "UPDATE directory SET links = 11").await;
        for (name, count) in [("/2", 10), ("/3", 9), ("/4", 8)] {
            volume.tree().delete(name).await.unwrap();
            assert_exact(&engine, &volume, count).await;
        }
        let exact = "SELECT count(*) FROM directory WHERE links = 8";
        assert_eq!(query(&sql, exact).await, "8");
    }
}

#[tokio::test]
async fn the_check_finds_a_wrong_count_among_many_links() {
    for engine in engines() {
        let engine = engine.unwrap();
        let volume = volume(&engine).await;
        let file = make(&volume, ROOT, "1", Some(b"")).await;
        for name in 2..=12 {
            let name = name.to_string();
            volume.link(file, ROOT, &name, None).await.unwrap();
        }
        let sql = engine.connect().await.unwrap();
        for (damage, expected) in [
            ("links = 13 WHERE name = '1'", "the file has 12 names"),
            (
                "links = 8 WHERE name = '2'",
                "hard links of the file differ",
            ),
        ] {
            query(&sql, &format!("UPDATE directory SET {damage}")).await;
            let problems = format!("{:?}", check(volume.tree().client()).await.unwrap());
            assert!(problems.contains(expected), "{problems}");
        }
    }
}

#[tokio::test]
async fn the_steps_of_a_change_or_a_read_of_one_name_do_not_grow_with_the_links() {
    let engine = Engine::kernel().unwrap();
    let volume = volume(&engine).await;
    let sql = engine.connect().await.unwrap();
    let home = query(&sql, "SELECT home FROM fs_user").await;
    let mut steps = Vec::new();
    for links in [100, 400] {
        // The original has the last name, so a scan of the names would find it last.
        let directory = make(&volume, ROOT, &links.to_string(), None).await;
        let file = make(&volume, directory, "original", Some(b"")).await;
        let tree = format!("{home}, 'u'");
        let link = |name: &str| format!("fs.link({tree}, {file}, NULL, {directory}, {name})");
        let fill = format!(
            "SELECT {} FROM generate_series(2, {links}) n",
            link("n::text")
        );
        query(&sql, &fill).await;
        let mut counts = Vec::new();
        for statement in [
            link("'a'"),
            format!("fs.rename({tree}, {directory}, 'a', {directory}, 'b', 'refuse')"),
            format!(
                "links, changed_at FROM fs.files \
                 WHERE home = {home} AND user_name = 'u' AND parent = '/{links}' AND name = 'b'"
            ),
            format!("fs.unlink({tree}, {directory}, 'b', false)"),
            format!("fs.unlink({tree}, {directory}, 'original', false)"),
        ] {
            let explain = format!("EXPLAIN ANALYZE SELECT {statement}");
            let lines = sql.query(&explain, &[]).await.unwrap();
            let mut lines = lines.iter().map(|line| line.get::<_, &str>(0));
            let count = lines.find_map(|line| line.strip_prefix("Steps: "));
            counts.push(count.unwrap().parse::<u32>().unwrap());
        }
        steps.push(counts);
    }
    println!("{steps:?}");
    assert_eq!(steps[0], steps[1]);
}
