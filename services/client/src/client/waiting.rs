//! Calls that may wait in the server. Each has a connection to itself, because replies come in
//! order. The connections are retained for further waits.

use std::time::Duration;

use futures::future::join;
use tokio_postgres::Row;

use super::{Client, lane_of_calls};
use crate::cluster::{Place, ServerKind};
use crate::connection::{Params, lock};
use crate::error::Result;
use crate::key::PartitionKey;
use crate::lane::Lane;
use crate::retry::Repeatable;

/// A statement with its parameters and the key of its partition.
#[derive(Clone, Copy)]
pub struct Call<'a> {
    pub key: PartitionKey<'a>,
    pub sql: &'a str,
    pub params: Params<'a>,
}

/// Ends the wait of a call whose future is dropped, so that it takes nothing for a caller that is gone.
struct HangUp<'a>(Option<&'a Lane>);

impl Drop for HangUp<'_> {
    fn drop(&mut self) {
        if let Some(lane) = self.0 {
            lane.hang_up();
        }
    }
}

impl Client {
    /// As [`Client::call`], of a statement that may wait up to `wait` in the server
    /// (`wait_for_change`). It has a connection to itself. The deadline begins after `wait`.
    ///
    /// Dropping the future gives the call up: whether it took effect is not known then.
    pub async fn call_waiting<'a>(
        &self,
        key: impl Into<PartitionKey<'a>>,
        sql: &str,
        params: Params<'_>,
        wait: Duration,
    ) -> Result<Vec<Row>> {
        let key = key.into();
        if wait.is_zero() {
            return self.call(key, sql, params).await;
        }
        let partition = self.partition(key);
        let _permit = self.permit().await?;
        let lane = self.waiting_lane(partition);
        let mut unfinished = HangUp(Some(&lane));
        let result = lane.query_waiting(sql, params, Repeatable::No, wait).await;
        unfinished.0 = None;
        drop(unfinished);
        lock(&self.inner.waiting).push((partition, lane));
        result
    }

    /// Runs [`Client::call`] of `call` and [`Client::call_waiting`] of `waiting` side by side, and
    /// returns both results when both have ended. They are two transactions: the first commits
    /// while the second waits, and either may fail alone.
    ///
    /// If one node leads both partitions, this takes one write and one read on one connection.
    pub async fn call_and_wait(
        &self,
        call: Call<'_>,
        waiting: Call<'_>,
        wait: Duration,
    ) -> [Result<Vec<Row>>; 2] {
        let partition = self.partition(waiting.key);
        let is_one_node = {
            let leaders = &self.topology().leaders;
            leaders.get(partition) == leaders.get(self.partition(call.key))
        };
        let is_paired = is_one_node && !wait.is_zero() && self.kind() == ServerKind::KernelDb;
        let permit = is_paired.then(|| self.inner.in_flight.try_acquire().ok());
        let Some(_permit) = permit.flatten() else {
            let first = self.call(call.key, call.sql, call.params);
            let second = self.call_waiting(waiting.key, waiting.sql, waiting.params, wait);
            // In a box: futures of calls stay small.
            return Box::pin(join(first, second)).await.into();
        };
        let lane = self.waiting_lane(partition);
        let mut unfinished = HangUp(Some(&lane));
        let calls = [call, waiting].map(|call| (call.sql, call.params));
        let results = lane.query_pair(calls, wait).await;
        unfinished.0 = None;
        drop(unfinished);
        lock(&self.inner.waiting).push((partition, lane));
        results
    }

    /// Takes an idle lane to the partition, or makes one.
    fn waiting_lane(&self, partition: usize) -> Lane {
        let mut waiting = lock(&self.inner.waiting);
        match waiting.iter().position(|(of, _)| *of == partition) {
            Some(at) => waiting.swap_remove(at).1,
            None => {
                let place = Place::Partition(u32::try_from(partition).unwrap_or(0));
                lane_of_calls(&self.inner.shared, place)
            }
        }
    }
}
