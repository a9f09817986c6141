//! Keeps connections to a cluster without logins from reaching another Unix user.
//!
//! Any user can take the port of a stopped node. A worker that reconnected there would run that
//! user's commands, and a mount would send its files.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::ops::Range;
use std::sync::Mutex;

use tokio_postgres::Config;
use tokio_postgres::config::Host;

use crate::connection::lock;
use crate::error::{Error, Result};

/// The Unix user who may listen on each port.
static RESERVED: Mutex<BTreeMap<u16, u32>> = Mutex::new(BTreeMap::new());

/// From now on, this process connects to these ports of 127.0.0.1 only while `uid`, its own user or
/// root listens there.
pub fn reserve_ports(ports: Range<u16>, uid: u32) {
    lock(&RESERVED).extend(ports.map(|port| (port, uid)));
}

/// The address that `config` leads to and its user, if the port is reserved.
fn reservation(config: &Config) -> Option<(SocketAddr, u32)> {
    let ([Host::Tcp(host)], &[port]) = (config.get_hosts(), config.get_ports()) else {
        return None;
    };
    let uid = *lock(&RESERVED).get(&port)?;
    let is_local = host.parse::<Ipv4Addr>() == Ok(Ipv4Addr::LOCALHOST);
    is_local.then_some(((Ipv4Addr::LOCALHOST, port).into(), uid))
}

/// Fails unless the port is not reserved, or its user listens there.
pub(super) async fn check_listener(config: &Config) -> Result<()> {
    let Some((address, expected)) = reservation(config) else {
        return Ok(());
    };
    let cause = match socket_owner::listener_uid(address).await {
        Ok(Some(uid)) if [expected, socket_owner::own_uid(), 0].contains(&uid) => return Ok(()),
        Ok(Some(uid)) => format!("Unix user {uid} listens on {address}; stop that program"),
        // Another user could begin to listen before the connection is made.
        Ok(None) => io::Error::from(rustix::io::Errno::CONNREFUSED).to_string(),
        Err(error) => format!("cannot determine who listens on {address}: {error}"),
    };
    Err(Error::environment(format!(
        "error connecting to server: {cause}"
    )))
}
