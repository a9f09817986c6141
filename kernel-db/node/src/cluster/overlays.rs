//! Takes the rounds of a short read to the event loops of their leaders, on this node or another.

use std::rc::Rc;

use futures::FutureExt;
use prost::Message as _;

use super::{Cluster, Leader};
use crate::protocol::{Transact, call};
use kernel_base::error::{Error, Result};
use kernel_host::peers::OnLoss;
use kernel_replication::txn::messages::{OverlayRequest, OverlayResponse};
use kernel_replication::txn_manager::{Host, Task, TxnManager, gone};

impl Cluster {
    /// Another node is taken to have as many event loops as this one. If it has not, it may refuse
    /// the request.
    pub(super) fn host_of(&self, group: u32) -> Option<Host> {
        let loops = self.event_loop.loops();
        let node = match self.leader_of(group) {
            Leader::Here => self.config.node_id,
            Leader::Node(node) => node,
            Leader::Unknown => return None,
        };
        Some(Host {
            node,
            event_loop: loops.owner(group),
        })
    }

    pub(super) fn read_overlays(
        &self,
        host: Host,
        request: OverlayRequest,
    ) -> Task<Result<OverlayResponse>> {
        if host.node == self.config.node_id {
            return self.serve_overlays(host.event_loop, request);
        }
        // The call fails when this group gets another leader, so a silent node ends it too.
        let group = request.reads.first().map_or(0, |read| read.group);
        let work = request.encode_to_vec().into();
        let body = call::Body::ReadOverlays(Transact { group, work });
        let reply = self.remote(group, host.node, body, OnLoss::Retry);
        let malformed = |error| Error::internal(format!("malformed rows of a short read: {error}"));
        async move { OverlayResponse::decode(reply.await?).map_err(malformed) }.boxed_local()
    }

    /// Serves the request on the event loop with this index.
    pub fn serve_overlays(
        &self,
        index: usize,
        request: OverlayRequest,
    ) -> Task<Result<OverlayResponse>> {
        let serve = |txns: Rc<TxnManager>| async move { txns.serve_overlays(request).await };
        if index == self.event_loop.index()
            && let Some(txns) = self.event_loop.part()
        {
            return serve(txns).map(Ok).boxed_local();
        }
        let response = self.event_loop.loops().ask(index, serve);
        async move { response.await.map_err(|_| gone()) }.boxed_local()
    }
}
