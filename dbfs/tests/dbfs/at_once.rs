//! Two clients at the same names, on PostgreSQL: there a transaction meets what others did while it waited for them.

use std::time::{Duration, Instant};

use dbfs::{FileSystem, Kind, NewUser, Tree};
use testkit::Engine;
use tokio_postgres::Client;

async fn tree(engine: &Engine) -> Tree {
    let client = engine.client().await.unwrap();
    dbfs::install(&client).await.unwrap();
    let files = FileSystem::new(client);
    files.create_user(NewUser::named("ann")).await.unwrap();
    files.tree("ann").await.unwrap()
}

async fn run(client: &Client, sql: &str) {
    client.batch_execute(sql).await.unwrap();
}

/// Until somebody waits for the transaction of `client`.
async fn until_waited_for(client: &Client) {
    let waiting = "SELECT pid FROM pg_locks \
                   WHERE NOT granted AND pg_backend_pid() = ANY (pg_blocking_pids(pid))";
    let begun = Instant::now();
    while client.query(waiting, &[]).await.unwrap().is_empty() {
        assert!(begun.elapsed() < Duration::from_secs(60), "nobody waits");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

#[tokio::test]
async fn a_renamed_directory_takes_along_what_is_made_in_it_meanwhile() {
    let engine = Engine::postgres().unwrap();
    let tree = tree(&engine).await;
    tree.mkdir("/a").await.unwrap();
    tree.mkdir("/a/x").await.unwrap();
    let home = tree.home();
    let create = |of: &str, kind: i32| {
        format!("SELECT dbfs_create({home}, 'ann', {of}, {kind}, {kind}, 16)")
    };
    let first = engine.connect().await.unwrap();
    let second = engine.connect().await.unwrap();
    let file = create("'/a', 'x', '/a/x', 'e'", 1);
    run(&first, &format!("BEGIN; {file}")).await;
    let others = async {
        until_waited_for(&first).await;
        run(&second, &create("'/a', 'x', '/a/x', 'y'", 0)).await;
        let file = create("'/a/x', 'y', '/a/x/y', 'f'", 1);
        run(&second, &format!("BEGIN; {file}")).await;
        run(&first, "COMMIT").await;
        until_waited_for(&second).await;
        run(&second, "COMMIT").await;
    };
    let (renamed, ()) = tokio::join!(tree.rename("/a", "/b"), others);
    renamed.unwrap();
    for path in ["/b/x/e", "/b/x/y/f"] {
        tree.stat(path).await.unwrap();
    }
}

#[tokio::test]
async fn a_file_that_gets_the_name_meanwhile_is_replaced_too() {
    let engine = Engine::postgres().unwrap();
    let tree = tree(&engine).await;
    let other = engine.connect().await.unwrap();
    let home = tree.home();
    // At first the name is free.
    for _ in 0..2 {
        for path in ["/first", "/second"] {
            tree.create(path, Kind::Localized, None).await.unwrap();
            tree.append(path, path.as_bytes()).await.unwrap();
        }
        let replace =
            format!("SELECT dbfs_replace({home}, 'ann', '/', 'first', '', '', '/', 'f', 'old')");
        run(&other, &format!("BEGIN; {replace}")).await;
        let commit = async {
            until_waited_for(&other).await;
            run(&other, "COMMIT").await;
        };
        let (replaced, ()) = tokio::join!(tree.replace("/second", "/f"), commit);
        replaced.unwrap();
        assert_eq!(tree.read_all("/f").await.unwrap(), b"/second"[..]);
    }
    let names = tree.list("/").await.unwrap().into_iter().map(|e| e.name);
    assert_eq!(names.collect::<Vec<_>>(), ["f", "old"]);
}
