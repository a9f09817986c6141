//! Recognises the processes that a root process has started for a server under other Unix users.
//!
//! The root process listens on an abstract Unix socket whose name holds its pid and the server's
//! address. The server walks up from its client, and looks for such a socket at each ancestor. Any
//! user can bind any name, so the server also checks who listens. The socket ends with its process.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::UnixListener;

use tokio::sync::Semaphore;

use crate::{Holder, Owner};

/// Refused clients must not occupy more than one thread.
static SEARCHES: Semaphore = Semaphore::const_new(1);

/// Declares that the descendants of this process may connect to some servers. It has an effect only
/// in a process of root.
#[derive(Default)]
pub struct Sponsor(BTreeMap<SocketAddr, UnixListener>);

impl Sponsor {
    /// Replaces the list of servers. Call it regularly, because it also empties the sockets' queues.
    pub fn update(&mut self, servers: &[SocketAddr]) -> io::Result<()> {
        self.0.retain(|address, _| servers.contains(address));
        for listener in self.0.values() {
            while listener.accept().is_ok() {}
        }
        for address in servers {
            if let Entry::Vacant(entry) = self.0.entry(*address) {
                entry.insert(listen(*address)?);
            }
        }
        Ok(())
    }
}

fn listen(address: SocketAddr) -> io::Result<UnixListener> {
    let name = name(address, std::process::id() as i32);
    let listener =
        UnixListener::bind_addr(&std::os::unix::net::SocketAddr::from_abstract_name(name)?)?;
    listener.set_nonblocking(true)?;
    Ok(listener)
}

fn name(address: SocketAddr, pid: i32) -> String {
    format!("dbos-tasks/{address}/{pid}")
}

pub async fn is_sponsored(owner: Owner, address: SocketAddr) -> bool {
    let Ok(permit) = SEARCHES.acquire().await else {
        return false;
    };
    let search = tokio::task::spawn_blocking(move || {
        let _permit = permit;
        ancestors(holders(owner))
    });
    for pid in search.await.unwrap_or_default() {
        let connected = tokio::net::UnixStream::connect(format!("\0{}", name(address, pid))).await;
        let listener = connected.and_then(|stream| stream.peer_cred());
        if listener.is_ok_and(|listener| listener.uid() == 0 && listener.pid() == Some(pid)) {
            return true;
        }
    }
    false
}

/// The processes that may hold the owner's socket.
fn holders(owner: Owner) -> Vec<i32> {
    let link = match owner.holder {
        Holder::Process(pid) => return pid.into_iter().collect(),
        Holder::Socket(inode) => format!("socket:[{inode}]"),
    };
    let may_hold = |pid: &i32| {
        let is_socket = |file: fs::DirEntry| match fs::read_link(file.path()) {
            Ok(target) => target.as_os_str() == link.as_str(),
            Err(error) => error.kind() == ErrorKind::PermissionDenied,
        };
        match fs::read_dir(format!("/proc/{pid}/fd")) {
            Ok(files) => files.flatten().any(is_socket),
            Err(error) => error.kind() == ErrorKind::PermissionDenied,
        }
    };
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries
        .filter(|entry| entry.metadata().is_ok_and(|file| file.uid() == owner.uid))
        .filter_map(|entry| entry.file_name().to_str()?.parse().ok())
        .filter(may_hold)
        .collect()
}

fn ancestors(processes: Vec<i32>) -> BTreeSet<i32> {
    let mut found = BTreeSet::new();
    for mut pid in processes {
        while let Some(parent) = parent(pid).filter(|parent| found.insert(*parent)) {
            pid = parent;
        }
    }
    found
}

fn parent(pid: i32) -> Option<i32> {
    let stat = fs::read(format!("/proc/{pid}/stat")).ok()?;
    // The program's name comes first, in parentheses, and may contain any byte.
    let fields = stat.rsplit(|byte| *byte == b')').next()?;
    let parent = std::str::from_utf8(fields)
        .ok()?
        .split_whitespace()
        .nth(1)?;
    parent.parse().ok().filter(|parent| *parent > 0)
}
