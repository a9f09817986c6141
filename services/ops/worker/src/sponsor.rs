//! Lets a worker's tasks connect to nodes that refuse other Unix users.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::time::Duration;

use dbos_client::Client;
use socket_owner::Sponsor;

const POLL: Duration = Duration::from_secs(1);

/// Declares this process's descendants to the cluster's nodes on loopback, as these come and go.
/// Only a worker that is root needs to, because no other starts tasks as another user.
pub async fn sponsor_tasks(client: &Client) -> Infallible {
    if !rustix::process::geteuid().is_root() {
        match std::future::pending::<Infallible>().await {}
    }
    let (mut sponsor, mut has_failed) = (Sponsor::default(), false);
    loop {
        let addresses: Vec<SocketAddr> = client
            .topology()
            .nodes
            .iter()
            .filter_map(|node| node.address.parse::<SocketAddr>().ok())
            .filter(|address| address.ip().is_loopback())
            .collect();
        let updated = sponsor.update(&addresses);
        if let Err(error) = &updated
            && !has_failed
        {
            tracing::warn!(%error, "the nodes may refuse tasks that run as other Unix users");
        }
        has_failed = updated.is_err();
        dbos_client::periods::next(POLL).await;
    }
}
