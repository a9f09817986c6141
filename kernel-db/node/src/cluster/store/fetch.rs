//! The event loop's task that fetches pages from other nodes for reads on blocking threads.

use std::rc::Rc;
use std::sync::atomic::Ordering;

use tokio::sync::mpsc::UnboundedReceiver;

use super::{CANCEL_INTERVAL, Fetch};
use crate::cluster::Cluster;
use crate::protocol::answer;
use kernel_base::error::Error;
use kernel_host::peers::OnLoss;
use kernel_host::tasks::spawn_local;
use kernel_replication::txn_manager::gone;

impl Cluster {
    /// Fetches pages for blocking threads, which wait for them.
    pub(in crate::cluster) async fn serve_fetches(
        self: Rc<Self>,
        mut jobs: UnboundedReceiver<Fetch>,
    ) {
        while let Some(Fetch {
            node,
            body,
            cancel,
            reply,
        }) = jobs.recv().await
        {
            let (call, mut answer) = self.peers.call_leader(None, node, body, OnLoss::Retry);
            let cluster = Rc::clone(&self);
            spawn_local(async move {
                let abandoned = async {
                    let Some(cancel) = cancel else {
                        return std::future::pending().await;
                    };
                    while !cancel.load(Ordering::Relaxed) && !reply.is_closed() {
                        tokio::time::sleep(CANCEL_INTERVAL).await;
                    }
                };
                let answer = tokio::select! {
                    answer = &mut answer => answer,
                    () = abandoned => {
                        cluster.peers.cancel(node, call);
                        answer.await
                    }
                };
                let page = match answer.unwrap_or_else(|_| Err(gone())) {
                    Ok(answer::Body::Page(page)) => {
                        let heard = &cluster.version_heard;
                        heard.set(heard.get().max(page.schema_version));
                        Ok(page)
                    }
                    Ok(_) => Err(Error::internal(format!(
                        "node {node} sent an unexpected response"
                    ))),
                    Err(error) => Err(error),
                };
                // The reader may have been given up.
                let _ = reply.send(page);
            });
        }
    }
}
