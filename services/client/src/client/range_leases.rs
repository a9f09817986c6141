//! Renewable leases on ranges of rows, for a caller that keeps a cache of its own.
//!
//! The caller renews its leases before they end, and hears of recalls through the hook of
//! [`Client::before_giving_back`]. A recall may overtake the response that grants its lease.

use std::collections::HashSet;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use tokio_postgres::Row;

use super::{Client, of_keys};
use crate::cache::{Cache, Grantor, Lease, LeaseId, Question};
use crate::cluster::Place;
use crate::connection::lock;
use crate::key::{OwnedKey, PartitionKey};
use crate::lane::Lane;
use crate::retry::Repeatable;
use crate::rows::{field, first_field, first_row};
use crate::{Params, Result, recalls};

/// As `CLAIM_US` in the kernel.
const CLAIM: Duration = Duration::from_secs(1);

type LaneTo = (Grantor, Arc<Lane>);

/// Takes leases in the partition of one key. Clones share a connection.
#[derive(Clone)]
pub struct RangeLeases {
    client: Client,
    cache: Arc<Cache>,
    slot: u16,
    anchor: Question,
    /// On a shared connection, a renewal would queue behind a read that waits.
    lane: Arc<Mutex<Option<LaneTo>>>,
}

impl Client {
    /// `anchor` is a cheap read outside the ranges, which leads a statement to their partition. Its first
    /// parameter is the partition key. `None` if the client has no cache.
    pub fn range_leases(&self, anchor: &str, params: &[PartitionKey<'_>]) -> Option<RangeLeases> {
        Some(RangeLeases {
            client: self.clone(),
            cache: self.inner.cache.clone()?,
            slot: params.first()?.slot(),
            anchor: Question {
                sql: anchor.into(),
                params: params.iter().map(|param| OwnedKey::from(*param)).collect(),
            },
            lane: Arc::default(),
        })
    }
}

impl RangeLeases {
    /// Runs a read, and leases its keys and the whole ranges of its scans. The read passes the claims among
    /// `kept`. Each row has one more column. A read without rows returns one row of NULLs.
    pub async fn read(
        &self,
        sql: &str,
        params: Params<'_>,
        kept: &[LeaseId],
    ) -> Result<(Vec<Row>, Option<Lease>)> {
        let [holder, numbers, ms] = [1, 2, 3].map(|n| params.len() + n);
        let sql = format!(
            "SELECT q.*, lease_ranges(${holder}, ${ms}) \
             FROM lease_keep(${holder}, ${numbers}) k LEFT JOIN ({sql}) q ON true"
        );
        let (grantor, (holder, numbers)) = (self.grantor(), self.named(kept));
        let (ms, sent) = (self.milliseconds(), Instant::now());
        let all = [params, &[&holder, &numbers, &ms]].concat();
        let key = self.anchor.params[0].borrowed();
        let rows = self.client.read(key, &sql, &all).await?;
        let first = first_row(&rows)?;
        let number: Option<i64> = field(first, first.len() - 1)?;
        let lease = number.map(|number| self.granted(grantor, number, sent + self.cache.lease));
        Ok((rows, lease))
    }

    /// Returns the leases that were extended. The others are wanted back, or have ended.
    pub async fn renew(&self, leases: &[LeaseId]) -> Result<Vec<Lease>> {
        let (grantor, (holder, numbers)) = (self.grantor(), self.named(leases));
        let until = Instant::now() + self.cache.lease;
        let args: Params<'_> = &[&holder, &numbers, &self.milliseconds()];
        let renewed: Vec<i64> = first_field(&self.call("lease_renew", args, "").await?)?;
        let renewed: HashSet<LeaseId> = renewed.into_iter().map(|n| LeaseId(grantor, n)).collect();
        let lease = |id: &LeaseId| self.granted(id.0, id.1, until);
        Ok(leases
            .iter()
            .filter(|id| renewed.contains(id))
            .map(lease)
            .collect())
    }

    /// Ends leases and claims. After an error they are recalled, or expire. Returns those
    /// that have certainly lasted until now.
    pub async fn give_back(&self, leases: &[LeaseId]) -> Vec<LeaseId> {
        let (holder, numbers) = self.named(leases);
        if numbers.is_empty() {
            return Vec::new();
        }
        let rows = self
            .call("lease_renew", &[&holder, &numbers, &0_i32], "")
            .await;
        let ended = rows.and_then(|rows| first_field::<Vec<i64>>(&rows));
        let grantor = self.grantor();
        let ended = ended.unwrap_or_default().into_iter();
        ended.map(|number| LeaseId(grantor, number)).collect()
    }

    /// Keeps readers out of the ranges that a lease has in `table`, until the claim is given back. With
    /// `is_local`, a claim in a branch delays only the readers in that branch.
    pub async fn claim(
        &self,
        lease: LeaseId,
        table: &str,
        is_local: bool,
    ) -> Result<Option<Lease>> {
        let (holder, until) = (
            self.cache.holder(lease.0.partitions),
            Instant::now() + CLAIM,
        );
        let ending = if is_local {
            "::text::regclass, true"
        } else {
            "::text::regclass"
        };
        let rows = self
            .call("lease_claim", &[&holder, &lease.1, &table], ending)
            .await?;
        let number: Option<i64> = first_field(&rows)?;
        Ok(number.map(|number| self.granted(lease.0, number, until)))
    }

    /// The arguments of `lease_keep` for a statement that passes these leases.
    pub fn named(&self, leases: &[LeaseId]) -> (i64, Vec<i64>) {
        let grantor = self.grantor();
        let own = leases.iter().filter(|lease| lease.0 == grantor);
        let holder = self.cache.holder(grantor.partitions);
        (holder, own.map(|lease| lease.1).collect())
    }

    fn granted(&self, grantor: Grantor, number: i64, until: Instant) -> Lease {
        if self.cache.listen_with(grantor, &self.anchor, until) {
            recalls::listen(&self.client.inner.shared, &self.cache, grantor);
        }
        let id = LeaseId(grantor, number);
        Lease { id, until }
    }

    fn grantor(&self) -> Grantor {
        let topology = self.client.topology();
        Grantor {
            partition: topology.partition_of(self.slot),
            partitions: topology.partitions(),
        }
    }

    fn milliseconds(&self) -> i32 {
        i32::try_from(self.cache.lease.as_millis()).unwrap_or(i32::MAX)
    }

    /// Calls a function in the partition. The text `ending` follows its three parameters.
    async fn call(&self, function: &str, args: Params<'_>, ending: &str) -> Result<Vec<Row>> {
        let [a, b, c] = [1, 2, 3].map(|n| self.anchor.params.len() + n);
        let sql = format!(
            "SELECT {function}(${a}, ${b}, ${c}{ending}) FROM (SELECT count(*) FROM ({}) q) c",
            self.anchor.sql
        );
        let keys: Vec<_> = self.anchor.params.iter().map(OwnedKey::borrowed).collect();
        let all = [&of_keys(&keys), args].concat();
        self.lane().query(&sql, &all, Repeatable::Yes).await
    }

    fn lane(&self) -> Arc<Lane> {
        let (grantor, mut known) = (self.grantor(), lock(&self.lane));
        known.take_if(|(own, _)| *own != grantor);
        let open = || {
            let (shared, place) = (
                self.client.inner.shared.clone(),
                Place::Partition(grantor.partition),
            );
            (
                grantor,
                Arc::new(Lane::without_session(shared, place, Repeatable::Yes)),
            )
        };
        known.get_or_insert_with(open).1.clone()
    }
}
