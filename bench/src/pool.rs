//! A pool that belongs to one run of a benchmark, so that users' jobs and workers stay apart from it.

use dbos_client::Client;
use scheduler::jobs::Jobs;

const PROCEDURES: &str = include_str!("../sql/pool.sql");
/// A benchmark takes a random pool from here on.
const FIRST_POOL: i32 = 1_000_000_000;

pub struct Pool {
    pub(crate) jobs: Jobs,
}

impl Pool {
    /// Installs the scheduler if it is missing, and the procedures that create and remove a pool.
    pub async fn install(client: &Client) -> anyhow::Result<()> {
        scheduler::install_missing(client).await?;
        Ok(client.script(PROCEDURES).await?)
    }

    /// The caller must [`Pool::remove`] it, also after an error or an interrupt.
    pub async fn create(client: &Client) -> anyhow::Result<Self> {
        loop {
            let pool = FIRST_POOL + rand::random_range(0..FIRST_POOL);
            let jobs = Jobs::new(client.clone(), pool);
            if jobs.call("SELECT sched.bench_create_pool($1)", &[]).await? {
                return Ok(Self { jobs });
            }
        }
    }

    /// Removes the pool with its jobs. A worker that still ran would create it again.
    pub async fn remove(self) -> anyhow::Result<()> {
        let sql = "SELECT sched.bench_remove_pool($1)";
        while self.jobs.call::<bool>(sql, &[]).await? {}
        Ok(())
    }
}
