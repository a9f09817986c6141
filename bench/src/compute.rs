//! A compute-heavy procedure: one operation is one call, which runs a loop of arithmetic and updates
//! one row. The calls are spread evenly over the partitions, so throughput should grow with cores.

use dbos_client::Client;

use crate::run::{Prepared, expect_equal, operation};

const FILES: [(&str, &str); 1] = [("bench/sql/compute.sql", include_str!("../sql/compute.sql"))];
/// Partition keys.
const SHARDS: i32 = 64;
/// The generator of `bench_compute`.
const MULTIPLIER: i64 = 48_271;
const MODULUS: i64 = 2_147_483_647;

pub(crate) async fn prepare(client: Client, steps: u32) -> anyhow::Result<Prepared> {
    let steps = i32::try_from(steps)?;
    client.install_schema(&FILES).await?;
    for shard in 0..SHARDS {
        (client.call(shard, "SELECT bench_compute_reset($1)", &[&shard])).await?;
    }
    // The client checks each result with one multiplication, and leaves the cores to the server.
    let factor = (0..steps).fold(1, |x, _| x * MULTIPLIER % MODULUS);
    let calls = client.clone();
    let operation = operation(async move |n| {
        let (shard, seed) = ((n % SHARDS as u64) as i32, (n % MODULUS as u64) as i64);
        let sql = "SELECT bench_compute($1, $2, $3)";
        let rows = calls.call(shard, sql, &[&shard, &seed, &steps]).await?;
        let expected = seed * factor % MODULUS;
        match rows.first().map(|row| row.try_get::<_, i64>(0)) {
            Some(Ok(result)) if result == expected => Ok(()),
            found => anyhow::bail!("seed {seed} gave {found:?}, not {expected}"),
        }
    });
    Ok(Prepared::new(operation, |acknowledged| async move {
        let sql = "SELECT sum(calls)::bigint FROM bench_compute_total";
        let rows = client.read_all(sql, &[]).await?;
        let found = rows.first().map_or(Ok(0), |row| row.try_get(0))?;
        expect_equal("calls", found, acknowledged)
    }))
}
