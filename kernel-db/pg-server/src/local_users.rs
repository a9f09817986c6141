//! Refuses other Unix users on a node without logins.

use std::net::SocketAddr;

use pg_wire::Socket;
use socket_owner::Owner;

use kernel_base::error::{Error, Result};

const HINT: &str = "connect as the Unix user that runs the cluster. That user can run `dbos down`, \
    and then `dbos up --secure` for logins or `dbos up --allow-local-users` to admit everyone";

/// Succeeds if the other end of `socket` belongs to this process's user or to root. With the SQL
/// address of the node in `tasks_of`, it also succeeds for the tasks of the cluster's workers.
pub async fn check_local_user(socket: &Socket, tasks_of: Option<SocketAddr>) -> Result<()> {
    let owner = match socket {
        Socket::Tcp(stream) => Owner::of_tcp_stream(stream).await,
        other => other
            .with_descriptor(Owner::of_unix)
            .and_then(|owner| owner),
    };
    let owner = owner.map_err(|error| {
        let message = format!("cannot determine the Unix user of this connection: {error}");
        Error::new(sqlstate::INVALID_AUTHORIZATION_SPECIFICATION, message).hint(HINT)
    })?;
    if owner.is_own_or_root() {
        return Ok(());
    }
    if let Some(address) = tasks_of
        && owner.is_task_of(address).await
    {
        return Ok(());
    }
    let message = format!(
        "Unix user {} may not connect: this cluster has no logins, and admits only its own Unix \
         user ({}), root and its tasks",
        owner.uid,
        socket_owner::own_uid()
    );
    Err(Error::new(sqlstate::INVALID_AUTHORIZATION_SPECIFICATION, message).hint(HINT))
}
