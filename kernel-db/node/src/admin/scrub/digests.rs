//! Requests and serves the digests of key ranges.

use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use tokio::time::{sleep, timeout};

use super::{no_replica, read};
use crate::cluster::{CATCH_UP, Cluster};
use crate::protocol::{RangeDigest, Scrub, answer, call};
use kernel_base::error::{Error, Result};
use kernel_host::peers::OnLoss;
use kernel_storage::StateStore;

const CALL_TIMEOUT: Duration = Duration::from_secs(10);
const CATCH_UP_STEP: Duration = Duration::from_millis(20);

/// None if the node is down, lags, or runs no such replica.
pub async fn ask(cluster: &Cluster, node: u64, request: Scrub) -> Option<RangeDigest> {
    if node == cluster.config.node_id {
        return serve(cluster, request).await.ok();
    }
    let response = cluster
        .peers
        .call(node, call::Body::Scrub(request), OnLoss::Retry);
    match timeout(CALL_TIMEOUT, response).await {
        Ok(Ok(Ok(answer::Body::Reply(bytes)))) => RangeDigest::decode(bytes).ok(),
        _ => None,
    }
}

pub async fn serve(cluster: &Cluster, request: Scrub) -> Result<RangeDigest> {
    let (group, applied) = (request.group, request.applied);
    let lags = || {
        cluster
            .event_loop
            .store(group)
            .is_some_and(|store| store.meta().applied_index < applied)
    };
    let caught_up = async {
        while lags() {
            sleep(CATCH_UP_STEP).await;
        }
    };
    timeout(CATCH_UP, caught_up)
        .await
        .map_err(|_| Error::retry(sqlstate::SERIALIZATION_FAILURE, "the replica lags"))?;
    read(cluster, group, move |store| {
        let digest = store.digest(
            (&request.from, &request.to),
            request.ts,
            request.bytes_max as usize,
        )?;
        if store.is_doomed() {
            return Err(no_replica());
        } else if request.is_outvoted {
            store.note_damage(Error::new(
                sqlstate::DATA_CORRUPTED,
                "its rows differ from those of the majority",
            ));
        }
        Ok(RangeDigest {
            sum: digest.sum,
            applied: digest.applied,
            bytes: digest.step.bytes as u64,
            resume: digest.step.resume.map(Bytes::from).unwrap_or_default(),
            is_damaged: store.damage().is_some(),
        })
    })
    .await
}
