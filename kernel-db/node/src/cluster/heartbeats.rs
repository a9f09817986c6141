//! Carries a request for a heartbeat to its partition's leader.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::{Cluster, MaintenanceWork};
use crate::protocol::{HeartbeatRequest, maintain};
use kernel_base::error::{Error, Result};
use kernel_base::heartbeats::{Request, Subject};

impl Cluster {
    /// The time of the subject's last heartbeat.
    pub async fn heartbeat(&self, group: u32, request: Request) -> Result<i64> {
        let work = MaintenanceWork {
            txn: Arc::new(request),
            wire: maintain::Work::Heartbeat(HeartbeatRequest {
                table: request.subject.table,
                key: request.subject.key,
                id: request.subject.id,
                is_heartbeat: request.is_heartbeat,
                grown_to: request.grown_to,
            }),
        };
        let deadline = Instant::now() + Duration::from_millis(self.config.leader_wait_ms);
        let reply = self.maintain(group, &work, deadline).await?;
        let time = reply.first_chunk();
        let time = time.ok_or_else(|| Error::internal("a heartbeat's reply has no time"))?;
        Ok(i64::from_le_bytes(*time))
    }
}

pub fn decode_heartbeat(wire: HeartbeatRequest) -> Request {
    Request {
        subject: Subject {
            table: wire.table,
            key: wire.key,
            id: wire.id,
        },
        is_heartbeat: wire.is_heartbeat,
        grown_to: wire.grown_to,
    }
}
