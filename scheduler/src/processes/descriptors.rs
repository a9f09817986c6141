//! The open files and listening sockets of a process.
//!
//! Only links and `fdinfo` are read. No file is touched, because it may be on a mount that hangs.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use procfs::net::{TcpState, UdpState};
use procfs::process::Process;
use serde::Serialize;

use super::locks::Lock;
use crate::runner::FileMounts;

/// Of one process.
const LISTED_MAX: usize = 256;
/// Of one descriptor.
const LOCKS_MAX: usize = 16;

/// What the mounts of a sandbox show. They have no label.
#[derive(Clone)]
pub struct SandboxFiles {
    pub user: String,
    pub is_in_branch: bool,
}

#[derive(Clone, PartialEq, Serialize)]
#[serde(untagged)]
pub enum Descriptor {
    File(OpenFile),
    Port(Port),
}

#[derive(Clone, PartialEq, Serialize)]
pub struct OpenFile {
    local_path: String,
    mode: &'static str,
    inode: Option<i64>,
    #[serde(flatten)]
    on_mount: Option<OnMount>,
    locks: Option<Vec<Lock>>,
}

#[derive(Clone, PartialEq, Serialize)]
struct OnMount {
    user_name: String,
    /// `None` for a deleted file.
    path: Option<String>,
    in_branch: bool,
}

#[derive(Clone, PartialEq, Serialize)]
pub struct Port {
    protocol: &'static str,
    address: String,
    port: u16,
}

#[derive(Default)]
pub struct Listing {
    pub listed: Vec<(i32, Descriptor)>,
    pub omitted: usize,
}

impl Listing {
    /// True if a file was renamed or deleted, which needs no step of its process.
    pub fn has_moved(&self, pid: i32) -> bool {
        self.listed.iter().any(|(fd, descriptor)| match descriptor {
            Descriptor::File(file) if file.local_path != "/dev/null" => {
                let target = std::fs::read_link(format!("/proc/{pid}/fd/{fd}"));
                target.is_ok_and(|target| dbos_text::escape::path(&target) != file.local_path)
            }
            _ => false,
        })
    }
}

/// The tables that one round reads at most once for each namespace.
pub struct Round<'a> {
    /// The fingerprint of the worker's cluster, and its database.
    cluster: Option<(&'a str, &'a str)>,
    mounts: HashMap<PathBuf, FileMounts>,
    /// By the inode of the socket.
    ports: HashMap<PathBuf, HashMap<u64, Port>>,
    waiting: Option<Vec<Lock>>,
}

impl<'a> Round<'a> {
    pub fn new(cluster: Option<(&'a str, &'a str)>) -> Self {
        Self {
            cluster,
            mounts: HashMap::new(),
            ports: HashMap::new(),
            waiting: None,
        }
    }

    pub(super) fn descriptors(
        &mut self,
        process: &Process,
        sandbox: Option<&SandboxFiles>,
    ) -> Listing {
        let mut listing = Listing::default();
        let entries = std::fs::read_dir(format!("/proc/{}/fd", process.pid));
        let targets = entries.into_iter().flatten().filter_map(|entry| {
            let entry = entry.ok()?;
            let fd: i32 = entry.file_name().to_str()?.parse().ok()?;
            Some((fd, entry.path().read_link().ok()?))
        });
        for (fd, target) in targets {
            let descriptor = if !target.is_absolute() {
                self.port(process, &target).map(Descriptor::Port)
            } else if listing.listed.len() < LISTED_MAX {
                self.file(process.pid, fd, &target, sandbox)
                    .map(Descriptor::File)
            } else {
                listing.omitted += 1;
                None
            };
            listing
                .listed
                .extend(descriptor.map(|descriptor| (fd, descriptor)));
        }
        listing
    }

    fn port(&mut self, process: &Process, target: &Path) -> Option<Port> {
        let inode = target
            .to_str()?
            .strip_prefix("socket:[")?
            .strip_suffix(']')?;
        let ports = self.ports.entry(namespace(process.pid, "net")?);
        let ports = ports.or_insert_with(|| listening(process));
        ports.get(&inode.parse().ok()?).cloned()
    }

    fn file(
        &mut self,
        pid: i32,
        fd: i32,
        target: &Path,
        sandbox: Option<&SandboxFiles>,
    ) -> Option<OpenFile> {
        let info = std::fs::read_to_string(format!("/proc/{pid}/fdinfo/{fd}")).ok()?;
        let field = |name: &str| {
            Some(
                info.lines()
                    .find_map(|line| line.strip_prefix(name))?
                    .trim(),
            )
        };
        let flags = i32::from_str_radix(field("flags:")?, 8).ok()?;
        let inode: Option<u64> = field("ino:").and_then(|inode| inode.parse().ok());
        let held = info
            .lines()
            .filter_map(|line| Lock::parse(line.strip_prefix("lock:")?));
        let waiting = self.waiting.get_or_insert_with(Lock::waiting).iter();
        let waiting =
            waiting.filter(|lock| lock.pid == pid && inode.is_some_and(|inode| lock.is_on(inode)));
        let locks = Vec::from_iter(waiting.cloned().chain(held).take(LOCKS_MAX));
        Some(OpenFile {
            local_path: dbos_text::escape::path(target),
            mode: match flags & libc::O_ACCMODE {
                libc::O_RDONLY => "r",
                libc::O_WRONLY => "w",
                _ => "rw",
            },
            inode: inode.map(u64::cast_signed),
            on_mount: self.on_mount(pid, field("mnt_id:")?.parse().ok()?, target, sandbox),
            locks: Some(locks).filter(|locks| !locks.is_empty()),
        })
    }

    fn on_mount(
        &mut self,
        pid: i32,
        mount: u64,
        target: &Path,
        sandbox: Option<&SandboxFiles>,
    ) -> Option<OnMount> {
        let mounts = self
            .mounts
            .entry(namespace(pid, "mnt")?)
            .or_insert_with(|| {
                FileMounts::parse(
                    &std::fs::read(format!("/proc/{pid}/mountinfo")).unwrap_or_default(),
                )
            });
        let (label, path) = mounts.locate(mount, target)?;
        let (user_name, in_branch) = match label {
            Some(label) if self.cluster == Some((&label.cluster, &label.database)) => {
                (label.user.clone(), !label.branch.is_empty())
            }
            Some(_) => return None,
            None => sandbox.map(|files| (files.user.clone(), files.is_in_branch))?,
        };
        let path = path.as_os_str().as_encoded_bytes();
        Some(OnMount {
            user_name,
            path: (!path.ends_with(b" (deleted)")).then(|| dbfs::posix::name::encode(path)),
            in_branch,
        })
    }
}

fn namespace(pid: i32, kind: &str) -> Option<PathBuf> {
    std::fs::read_link(format!("/proc/{pid}/ns/{kind}")).ok()
}

/// The listening sockets of the process's network namespace.
fn listening(process: &Process) -> HashMap<u64, Port> {
    let port = |protocol, address: SocketAddr| Port {
        protocol,
        address: address.ip().to_string(),
        port: address.port(),
    };
    let tcp = [process.tcp(), process.tcp6()]
        .into_iter()
        .flatten()
        .flatten();
    let tcp = tcp.filter(|socket| socket.state == TcpState::Listen);
    let udp = [process.udp(), process.udp6()]
        .into_iter()
        .flatten()
        .flatten();
    let udp = udp.filter(|socket| socket.state == UdpState::Close);
    let tcp = tcp.map(|socket| (socket.inode, port("tcp", socket.local_address)));
    tcp.chain(udp.map(|socket| (socket.inode, port("udp", socket.local_address))))
        .collect()
}
