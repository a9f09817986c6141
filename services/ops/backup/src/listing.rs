//! The rows of `dbos_backup.backups`, from which a view derives the covered periods and the gaps.
//!
//! The rows follow the store, so that they say what can be restored, and not what was written.

use std::sync::atomic::AtomicBool;

use dbos_operation::{Result, notify};
use tokio_postgres::Client;

use crate::chain::{self, Damage};
use crate::manifest::{Reader, Summary};
use crate::store::{Store, is_damage};
use crate::timeline;

const NEWEST: &str = include_str!("../sql/listing/newest.sql");
const KEEP: &str = include_str!("../sql/listing/keep.sql");
const PUT: &str = include_str!("../sql/listing/put.sql");
const EXTEND: &str = include_str!("../sql/listing/extend.sql");
const DAMAGE: &str = include_str!("../sql/listing/damage.sql");

/// The rows of one store.
#[derive(Clone, Copy)]
pub struct Listing<'a> {
    pub client: &'a Client,
    pub name: &'a str,
}

impl Listing<'_> {
    /// Makes the rows of a watched store match it. Call it before a backup too, which would hide the
    /// loss of the earlier ones.
    pub async fn refresh(self, store: &Store) -> Result<()> {
        let Some(row) = self.client.query_opt(NEWEST, &[&self.name]).await? else {
            return Ok(());
        };
        let listed = row.get::<_, Option<i64>>(0).unwrap_or(0) as u32;
        let numbers = store.numbers()?;
        // Retention never removes the newest.
        if numbers.last().copied().unwrap_or(0) < listed {
            let message = format!("backup {listed} has disappeared from {}", store.canonical);
            notify(format!("warning: {message}"));
            let lost = Damage {
                number: listed,
                reached: None,
                message,
            };
            self.record(&lost).await?;
        }
        let kept = Vec::from_iter(numbers.iter().copied().map(i64::from));
        self.client.execute(KEEP, &[&self.name, &kept]).await?;
        // The newest that stays from before may now have a successor, or a later end.
        let first = numbers.partition_point(|number| *number <= listed);
        let mut backups = Vec::new();
        for &number in &numbers[first.saturating_sub(1)..] {
            match Reader::open(store, number) {
                Err(failure) if is_damage(&failure) => {
                    self.put(number, None, None).await?;
                    self.record_chain(store, number).await?;
                }
                manifest => backups.push(manifest?.summary),
            }
        }
        for (index, backup) in backups.iter().enumerate() {
            let end = match end(store, backup, backups.get(index + 1)) {
                Err(failure) if is_damage(&failure) => None,
                end => Some(end?),
            };
            self.put(backup.number, Some(backup), end).await?;
            if end.is_none() {
                self.record_chain(store, backup.number).await?;
            }
        }
        Ok(())
    }

    async fn put(self, number: u32, backup: Option<&Summary>, end: Option<i64>) -> Result<()> {
        let stamp = backup.map(|backup| backup.stamp);
        let continued = backup.and_then(|backup| backup.continued);
        let from = continued.map(|period| period.from).or(stamp);
        let number = i64::from(number);
        let is_continuous = continued.is_some();
        self.client
            .execute(
                PUT,
                &[&self.name, &number, &stamp, &is_continuous, &from, &end],
            )
            .await?;
        Ok(())
    }

    /// For a backup with damage somewhere.
    async fn record_chain(self, store: &Store, number: u32) -> Result<()> {
        match chain::check(store, number, i64::MAX, &AtomicBool::new(false))? {
            Some(damage) => self.record(&damage).await,
            None => Ok(()),
        }
    }

    pub async fn record(self, damage: &Damage) -> Result<()> {
        let number = i64::from(damage.number);
        self.client
            .execute(
                DAMAGE,
                &[&self.name, &number, &damage.reached, &damage.message],
            )
            .await?;
        Ok(())
    }

    /// Records that a continuous backup now covers `stamp`. False if it has no intact row.
    pub async fn extend(self, number: u32, stamp: i64) -> Result<bool> {
        let number = i64::from(number);
        let rows = self
            .client
            .execute(EXTEND, &[&self.name, &number, &stamp])
            .await?;
        Ok(rows > 0)
    }
}

/// The last stamp for which a restore uses this backup.
fn end(store: &Store, backup: &Summary, next: Option<&Summary>) -> Result<i64> {
    match (backup.continued, next.and_then(|next| next.continued)) {
        (None, _) => Ok(backup.stamp),
        (Some(period), Some(next)) if period.first.stream == next.first.stream => Ok(next.from),
        (Some(period), _) => timeline::end(store, period),
    }
}
