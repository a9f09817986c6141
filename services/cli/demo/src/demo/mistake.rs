//! Deletes all sales by mistake: in a branch, which is dropped, and on the trunk, which is rolled back.

use dbos_cluster::ClusterSpec;
use dbos_operation::{Failure, Result, program};
use tokio_postgres::Client;

use super::questions::show;

pub async fn make_in_branch(spec: &ClusterSpec, sql: &Client) -> Result<()> {
    let state = async || -> Result<_> {
        let files = "SELECT count(*) FROM fs.files WHERE parent = '/orders'";
        Ok((
            checksum(sql).await?,
            sql.query_one(files, &[]).await?.get::<_, i64>(0),
        ))
    };
    let before = state().await?;
    println!("A careless script deletes files and rows. It runs in a branch of the whole system.");
    for line in include_str!("scripts/careless.sh").lines() {
        println!("    {line}");
        let mut shell = tokio::process::Command::new("sh");
        shell
            .arg("-c")
            .arg(include_str!("scripts/prelude.sh").to_owned() + line);
        let ended = shell
            .env("BINARY", program::path()?)
            .env("CLUSTER", &spec.name)
            .output()
            .await?;
        if !ended.status.success() {
            return Err(Failure::new(String::from_utf8_lossy(&ended.stderr)).in_lines());
        }
        print!("{}", String::from_utf8_lossy(&ended.stdout));
    }
    if state().await? != before {
        return Err(Failure::with_code(
            super::CHECK_FAILED,
            "the branch has changed the trunk",
        ));
    }
    println!(
        "the trunk still has its {} sales and {} files of orders\n",
        before.0.0, before.1
    );
    Ok(())
}

/// Returns the number of restored rows, or none if they differ from those that were deleted.
pub async fn make_and_undo(spec: &ClusterSpec, sql: &Client) -> Result<Option<i64>> {
    let before = checksum(sql).await?;
    let clock = sql.query_one("SELECT stamp FROM dbos.clock", &[]).await?;
    let stamp: i64 = clock.get(0);
    println!("Someone forgets a WHERE clause. The old rows stay readable for five minutes.");
    show(sql, "DELETE FROM shop.sale;").await?;
    show(sql, "SELECT count(*) AS sales_now FROM shop.sale;").await?;
    let past = format!("SELECT count(*) AS sales_before FROM shop.sale AS OF SYSTEM TIME {stamp};");
    show(sql, &past).await?;
    let (deleted, _) = checksum(sql).await?;

    let flag = spec.name_flag();
    println!("\nOne command restores every table to that moment.");
    println!("    dbos cluster rollback{flag} --yes --to {stamp}");
    cli_cluster::roll_back(spec, &stamp.to_string()).await?;
    let after = checksum(sql).await?;
    let is_restored = deleted == 0 && after == before;
    match is_restored {
        true => println!("all {} sales are back, with the same checksum", after.0),
        false => println!("the sales differ: {before:?} before, {after:?} after"),
    }
    Ok(is_restored.then_some(after.0))
}

/// The number of sales, and a hash of all their columns.
async fn checksum(sql: &Client) -> Result<(i64, String)> {
    let row = sql.query_one(include_str!("sql/checksum.sql"), &[]).await?;
    Ok((row.get(0), row.get(1)))
}
