//! `dbos_restart_node` and `dbos_check_restart`.
//!
//! The node that is to restart decides. It first shows itself as restarting, and then requires all
//! other nodes to be healthy. Of two nodes that are asked at once, at least one therefore refuses.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::Membership;
use crate::protocol::{Admin, admin, answer, call};
use kernel_base::error::{Error, Result};
use kernel_host::peers::OnLoss;
use kernel_host::tasks::{spawn_blocking, spawn_local};
use kernel_replication::txn_manager::gone;

/// For the other node's checks, which start a program.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);
/// The node stops after this time even if it still leads a group.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(5);
const HAND_OVER_POLL: Duration = Duration::from_millis(50);

impl Membership {
    /// Returns when any node has accepted the request. With `only_check`, the node keeps running.
    pub async fn restart_node(self: &Rc<Self>, node: i32, only_check: bool) -> Result<()> {
        let mut nodes = self
            .cluster
            .placement
            .nodes()
            .into_iter()
            .map(|known| known.id);
        let Some(node) = nodes.find(|id| u64::try_from(node) == Ok(*id)) else {
            return Err(Error::new(
                sqlstate::UNDEFINED_OBJECT,
                format!("there is no node {node}"),
            )
            .hint("`SELECT * FROM dbos.nodes` shows the nodes"));
        };
        if node == self.cluster.config.node_id {
            return self.restart_here(only_check).await;
        }
        let unreachable = || {
            Error::new(
                sqlstate::CONNECTION_FAILURE,
                format!("node {node} does not respond"),
            )
            .hint(super::absence_fix(node))
        };
        if !self.cluster.peers.connected(node) {
            return Err(unreachable());
        }
        let work = Some(match only_check {
            true => admin::Work::CheckRestart(true),
            false => admin::Work::Restart(true),
        });
        let response =
            self.cluster
                .peers
                .call(node, call::Body::Admin(Admin { work }), OnLoss::Unknown);
        match tokio::time::timeout(RESPONSE_TIMEOUT, response).await {
            Ok(Ok(Ok(answer::Body::Reply(_)))) => Ok(()),
            Ok(Ok(Err(error))) if error.sqlstate() != sqlstate::TRANSACTION_RESOLUTION_UNKNOWN => {
                Err(error)
            }
            _ if only_check => Err(unreachable()),
            _ => Err(Error::unknown(format!(
                "node {node} has not responded, and may be restarting"
            ))
            .hint("dbos.node_health shows when it started")),
        }
    }

    pub async fn restart_here(self: &Rc<Self>, only_check: bool) -> Result<()> {
        let decided = match only_check {
            true => self.preflight().await,
            false => self.begin_restart().await,
        };
        decided.map_err(|error| {
            let (node, cause) = (self.cluster.config.node_id, error.message());
            let message = format!("node {node} cannot restart: {cause}");
            let refusal = Error::new(error.sqlstate(), message);
            match error.get_hint() {
                Some(hint) => refusal.hint(hint),
                None => refusal,
            }
        })
    }

    async fn preflight(&self) -> Result<()> {
        let Some(preflight) = self
            .cluster
            .event_loop
            .loops()
            .node
            .restart
            .preflight
            .get()
            .map(Arc::clone)
        else {
            let message = "it runs inside another program, and not as `dbos node`";
            return Err(
                Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message).hint("restart that program")
            );
        };
        let checked = spawn_blocking(move || preflight()).await;
        checked.unwrap_or_else(|_| Err(gone()))
    }

    async fn begin_restart(self: &Rc<Self>) -> Result<()> {
        let Some(claim) = self.cluster.event_loop.loops().node.restart.claim()? else {
            return Ok(());
        };
        self.preflight().await?;
        let mut others = self.status.health().await;
        others.retain(|health| health.node != self.cluster.config.node_id);
        let problem = others
            .iter()
            .find_map(|h| Some((h.node, h.problem.as_ref()?)));
        if let Some((other, problem)) = problem {
            return Err(Error::new(
                sqlstate::LOCK_NOT_AVAILABLE,
                format!("node {other} {problem}"),
            )
            .hint("try again when dbos.node_health shows no problem on the other nodes"));
        }
        claim.accept();
        tracing::info!("restarting at a superuser's request");
        spawn_local(Rc::clone(self).hand_over_and_stop());
        Ok(())
    }

    async fn hand_over_and_stop(self: Rc<Self>) {
        let deadline = Instant::now() + HAND_OVER_TIMEOUT;
        loop {
            let still_led = self.hand_over().await;
            // The pause also lets the response to the request leave.
            tokio::time::sleep(HAND_OVER_POLL).await;
            if still_led == 0 || Instant::now() > deadline {
                return self.cluster.event_loop.loops().node.restart.due.cancel();
            }
        }
    }
}
