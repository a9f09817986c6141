//! Calls that may wait in the server. Each has a connection to itself, because replies come in
//! order. The connections are retained for further waits.

use std::sync::Mutex;
use std::time::Duration;

use futures::future::join;
use tokio_postgres::Row;

use super::{Client, lane_of_calls, of_read};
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

    /// As [`Client::call_waiting`], of a statement that does not write. The server stores no result
    /// for a retry, so the result may be large.
    pub async fn read_waiting<'a>(
        &self,
        key: impl Into<PartitionKey<'a>>,
        sql: &str,
        params: Params<'_>,
        wait: Duration,
    ) -> Result<Vec<Row>> {
        let key = key.into();
        if wait.is_zero() {
            return self.read(key, sql, params).await;
        }
        let partition = self.partition(key);
        let _permit = self.permit().await?;
        let shared = &self.inner.shared;
        let lane = take_idle(&self.inner.waiting_reads, partition).unwrap_or_else(|| {
            let lane = Lane::without_session(shared.clone(), place_of(partition), Repeatable::Yes);
            if !shared.cluster.is_routed() {
                lane.take_over(self.inner.reads.of_slot(0));
            }
            lane
        });
        let mut unfinished = HangUp(Some(&lane));
        let result = lane.query_waiting(sql, params, Repeatable::Yes, wait).await;
        unfinished.0 = None;
        drop(unfinished);
        lock(&self.inner.waiting_reads).push((partition, lane));
        result.map_err(of_read)
    }

    /// Runs `waiting`, which may wait up to `wait` in the server, and then `next`. Neither may write,
    /// and their results must be small. A brief client needs one round trip for both.
    pub async fn wait_and_read(
        &self,
        waiting: Call<'_>,
        next: Call<'_>,
        wait: Duration,
    ) -> Result<[Vec<Row>; 2]> {
        if !self.inner.shared.is_brief {
            let first = self.read_waiting(waiting.key, waiting.sql, waiting.params, wait);
            let first = first.await?;
            let second = self.read(next.key, next.sql, next.params).await?;
            return Ok([first, second]);
        }
        let partition = self.partition(waiting.key);
        let _permit = self.permit().await?;
        let lane = self.waiting_lane(partition);
        let mut unfinished = HangUp(Some(&lane));
        let results = lane.read_in_order(&[waiting, next], wait).await;
        unfinished.0 = None;
        drop(unfinished);
        lock(&self.inner.waiting).push((partition, lane));
        let mut results = results.map_err(of_read)?.into_iter();
        Ok([(); 2].map(|()| results.next().unwrap_or_default()))
    }

    /// Takes an idle lane to the partition, or makes one.
    fn waiting_lane(&self, partition: usize) -> Lane {
        take_idle(&self.inner.waiting, partition).unwrap_or_else(|| {
            let lane = lane_of_calls(&self.inner.shared, place_of(partition));
            if !self.inner.shared.cluster.is_routed() {
                lane.take_over(self.inner.calls.of_slot(0));
            }
            lane
        })
    }
}

fn take_idle(lanes: &Mutex<Vec<(usize, Lane)>>, partition: usize) -> Option<Lane> {
    let mut lanes = lock(lanes);
    let at = lanes.iter().position(|(of, _)| *of == partition)?;
    Some(lanes.swap_remove(at).1)
}

fn place_of(partition: usize) -> Place {
    Place::Partition(u32::try_from(partition).unwrap_or(0))
}
