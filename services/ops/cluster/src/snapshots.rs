//! Named snapshots of a running cluster, over SQL. All but [`list`] need a superuser.

use std::time::Duration;

use dbos_operation::{Result, cannot};
use serde::Serialize;
use tokio_postgres::Client;

const LIST: &str = "SELECT json_build_object('name', name, 'stamp', stamp, 'taken_at', moment, \
     'expires_at', expires_at, 'is_scheduled', is_scheduled, 'bytes', bytes)::text \
     FROM dbos.snapshots ORDER BY stamp";

#[derive(Clone, Copy, Serialize)]
pub struct Schedule {
    pub every_s: i64,
    pub keep: i64,
    pub disk_percent: i64,
}

pub enum ScheduleChange {
    None,
    Off,
    To(Schedule),
}

/// Returns the snapshot's commit stamp.
pub async fn create(client: &Client, name: &str, lifetime: Option<Duration>) -> Result<u64> {
    let seconds = lifetime.map(|own| own.as_secs().cast_signed());
    let row = (client.query_one("SNAPSHOT CREATE $1, $2", &[&name, &seconds])).await?;
    Ok(row.get::<_, i64>(0).unsigned_abs())
}

/// One JSON object for each snapshot, oldest first.
pub async fn list(client: &Client) -> Result<Vec<serde_json::Value>> {
    let rows = client.query(LIST, &[]).await?;
    let parsed = rows.iter().map(|row| serde_json::from_str(row.get(0)));
    (parsed.collect::<Result<_, _>>()).map_err(cannot("read the list of snapshots"))
}

pub async fn remove(client: &Client, name: &str) -> Result<()> {
    client.execute("SNAPSHOT REMOVE $1", &[&name]).await?;
    Ok(())
}

/// Returns the schedule after the change.
pub async fn schedule(client: &Client, change: ScheduleChange) -> Result<Option<Schedule>> {
    let [every_s, keep, percent] = match change {
        ScheduleChange::None => [None; 3],
        ScheduleChange::Off => [Some(0), None, None],
        ScheduleChange::To(own) => [own.every_s, own.keep, own.disk_percent].map(Some),
    };
    let sql = "SNAPSHOT SCHEDULE $1, $2, $3";
    let row = client.query_one(sql, &[&every_s, &keep, &percent]).await?;
    Ok(row.get::<_, Option<i64>>(0).map(|every_s| Schedule {
        every_s,
        keep: row.get(1),
        disk_percent: row.get(2),
    }))
}
