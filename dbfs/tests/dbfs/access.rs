//! Owners and sharing.

use std::time::SystemTime;

use dbfs::posix::{Inode, NewInode, ROOT, Volume, Write, check, fresh_number};
use dbfs::{FileSystem, Kind, NewUser, Right};
use dbos_client::{Client, Options, Target};
use testkit::permissions::{self, url_as};
use testkit::sql::{connect, query};
use testkit::{Engine, engines};

const EARLIER_USERS: &str = "
    SELECT dbfs_create_user('old', 7, 4), dbfs_create_user('twin1', 8, 4), dbfs_create_user('twin2', 8, 4);
    SELECT fs.write_file('twin1', '/file', 'twin'), dbfs_create(7, 'old', '', '', '/', 'file', 2, 400, 4);
    SELECT dbfs_write_parallel(7, 'old', '/', 'file', 0, 'old')";

#[tokio::test]
async fn each_role_may_do_what_the_permission_table_says() {
    for engine in engines() {
        let engine = engine.unwrap();
        let client = engine.client().await.unwrap();
        dbfs::install(&client).await.unwrap();
        client.script(EARLIER_USERS).await.unwrap();
        assert!(dbfs::ACCESS.migrate(&client).await.unwrap());
        // Loading the service's procedures again changes no rule.
        dbfs::SERVICE.install(&client).await.unwrap();
        permissions::check(&engine, include_str!("permissions.txt")).await;
    }
}

async fn files_of(engine: &Engine, role: &str) -> FileSystem {
    let target = Target::parse(&url_as(&engine.target.to_string(), role)).unwrap();
    let options = Options {
        cache_bytes: 1 << 20,
        ..Options::default()
    };
    FileSystem::new(Client::connect_with(&target, options).await.unwrap())
}

async fn install(engine: &Engine) -> Client {
    let client = engine.client().await.unwrap();
    dbfs::install(&client).await.unwrap();
    dbfs::ACCESS.install(&client).await.unwrap();
    client
        .script("CREATE USER ann; CREATE USER bob")
        .await
        .unwrap();
    client
}

#[tokio::test]
async fn a_cached_reader_sees_a_tree_only_while_it_is_shared() {
    for engine in engines() {
        let engine = engine.unwrap();
        let admin = install(&engine).await;
        let (ann, bob) = (
            files_of(&engine, "ann").await,
            files_of(&engine, "bob").await,
        );
        assert!(ann.create_user(NewUser::named("ann")).await.unwrap());
        let own = Volume::new(ann.tree("ann").await.unwrap());
        let new = NewInode {
            number: fresh_number(),
            mode: Inode::FILE | 0o644,
            data: b"local",
            ..NewInode::default()
        };
        own.create(Some((ROOT, "file")), new).await.unwrap();
        // This write makes the file parallel.
        let (offset, data) = (None, b", then parallel".to_vec());
        let (file, writes) = ((new.number, Kind::Parallel), [Write { offset, data }]);
        own.write(file, &writes, SystemTime::now(), None)
            .await
            .unwrap();

        let other = Volume::new(bob.tree("ann").await.unwrap());
        assert!(other.find("/file").await.unwrap().is_none());
        own.tree().share("bob", Some(Right::Read)).await.unwrap();
        let found = other.resolve("/file").await.unwrap();
        assert_eq!(
            other.read(&found, 0, 99).await.unwrap(),
            b"local, then parallel"
        );
        own.tree().share("bob", None).await.unwrap();
        assert!(other.find("/file").await.unwrap().is_none());
        assert_eq!(other.read(&found, 0, 5).await.unwrap(), [0; 5]);
        assert_eq!(check(&admin).await.unwrap(), []);
    }
}

#[tokio::test]
async fn the_rules_keep_localized_files_in_one_partition() {
    let engine = Engine::kernel().unwrap();
    install(&engine).await;
    let ann = connect(&url_as(&engine.target.to_string(), "ann")).await;
    query(&ann, "SELECT dbfs_create_user('ann', 1, 4)").await;
    for call in [
        "dbfs_create(1, 'ann', '', '', '/', 'f', 1, 5, 4)",
        "dbfs_write(1, 'ann', '/', 'f', 0, 'data')",
        "dbfs_read(1, 'ann', '/', 'f', 0, 4)",
        "fs.create_inode(1, 'ann', -1, 'g', 6, 33188, 0, 0, 0, 4, 'data')",
    ] {
        let plan = ann
            .simple_query(&format!("EXPLAIN SELECT * FROM {call}"))
            .await;
        let plan = format!("{:?}", plan.unwrap());
        assert!(plan.contains("Partitions: one, of key 1"), "{call}: {plan}");
    }
}

#[tokio::test]
async fn a_reader_sees_the_past_only_of_files_that_were_and_are_not_private() {
    let engine = Engine::kernel().unwrap();
    let admin = install(&engine).await;
    let script = "SELECT dbfs_create_user('ann', 1, 4); SELECT fs.share('ann', 'bob', 'read');
        SELECT fs.create_inode(1, 'ann', -1, 'opened', 1, 33152, 0, 0, 0, 4, 'a');
        SELECT fs.create_inode(1, 'ann', -1, 'closed', 2, 33188, 0, 0, 0, 4, 'b');
        SELECT fs.create_inode(1, 'ann', -1, 'moved', 3, 33188, 0, 0, 0, 4, 'c');
        SELECT fs.create_inode(1, 'ann', -1, 'deleted', 4, 33188, 0, 0, 0, 4, 'd');
        SELECT fs.create_inode(1, 'ann', -1, 'private', 5, 16832, 0, 0, 0, 4, NULL)";
    admin.script(script).await.unwrap();
    let bob = connect(&url_as(&engine.target.to_string(), "bob")).await;
    let stamp = query(&bob, "SELECT stamp FROM dbos.clock").await;
    let script = "UPDATE directory SET mode = 33188 + 33152 - mode WHERE file_id < 3;
        SELECT fs.rename(1, 'ann', -1, 'moved', 5, 'moved', 'refuse');
        SELECT dbfs_delete(1, 'ann', '/', 'deleted')";
    admin.script(script).await.unwrap();
    for (column, table, seen) in [
        ("name", "directory", "deleted"),
        ("file_id::text", "localized_file", "4"),
    ] {
        let sql =
            format!("SELECT string_agg({column}, ' ') FROM {table} AS OF SYSTEM TIME {stamp}");
        assert_eq!(query(&bob, &sql).await, seen);
    }
}
