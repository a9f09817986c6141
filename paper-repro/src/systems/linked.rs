//! Servers on hosts in network namespaces, each behind a link of the paper's bandwidth per core.
//!
//! `bench/mount/testbed.py` makes the hosts and starts the servers. It removes them when its
//! standard input closes, which also happens if this process is killed. The load generator joins
//! the namespace of the hosts' bridge for the length of a run.

use std::fs::File;
use std::os::fd::AsFd;
use std::path::PathBuf;

use anyhow::Context;
use bench::Target;
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use serde::Deserialize;

use super::driver::Session;
use super::{Durability, System, Systems, Up};

/// The paper's hosts have 25 Gbit/s and 40 cores.
pub const BITS_PER_S_AND_CORE: u64 = 25_000_000_000 / 40;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Server {
    /// With this many partitions.
    Dbos(u32),
    MooseFs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Linked {
    pub server: Server,
    pub hosts: u32,
    /// The machine's cores, and with them its bandwidth, are divided among this many hosts.
    pub hosts_max: u32,
}

/// The rate of one host's link, in each direction.
pub fn link_bits_per_s(cores: usize, hosts_max: u32) -> u64 {
    BITS_PER_S_AND_CORE * cores as u64 / u64::from(hosts_max)
}

/// The testbed's first line.
#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Ready {
    Url(String),
    Root(String),
}

pub(super) struct Testbed {
    session: Session,
    bits_per_s: u64,
}

impl Testbed {
    fn start(systems: &Systems, linked: Linked) -> anyhow::Result<Self> {
        let cores = std::thread::available_parallelism()?.get();
        let mut command = systems.driver("testbed.py");
        command.arg(format!("--hosts={}", linked.hosts));
        match linked.server {
            Server::Dbos(partitions) => command
                .arg(format!("--partitions={partitions}"))
                .arg("dbos"),
            Server::MooseFs => command.arg("moosefs"),
        };
        if linked.hosts_max > 1 {
            let own = (cores / linked.hosts_max as usize).max(1);
            command.arg(format!("--cores={own}"));
        }
        Ok(Self {
            session: Session::start(&mut command)?,
            bits_per_s: link_bits_per_s(cores, linked.hosts_max),
        })
    }

    /// A path below the testbed's folder in /proc.
    fn path(&self, path: &str) -> PathBuf {
        format!("/proc/{}/{path}", self.session.pid()).into()
    }
}

/// Returns the calling thread to its own network namespace on drop.
pub struct Joined(File);

impl Drop for Joined {
    fn drop(&mut self) {
        if let Err(error) = join(&self.0) {
            eprintln!("cannot leave the testbed's network: {error}");
        }
    }
}

fn join(namespace: &File) -> rustix::io::Result<()> {
    move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network))
}

impl Systems {
    pub(super) fn start_linked(&self, linked: Linked) -> anyhow::Result<Up> {
        let mut testbed = Testbed::start(self, linked)?;
        let mut target = match serde_json::from_str(&testbed.session.line()?)? {
            Ready::Url(url) => {
                let mut target = Target::url(&url);
                target.durability = Some(Durability::Memory.name().into());
                target
            }
            Ready::Root(root) => {
                let root = testbed.path(&format!("root{root}"));
                let target = Target::peer(&format!("ext4:{}", root.display()))?;
                target.context("there is no peer ext4")?
            }
        };
        // Nothing syncs, so the disk is not probed.
        target.folder = None;
        target.processes = Some(testbed.path("root/proc"));
        Ok(Up {
            testbed: Some(testbed),
            ..Up::new(target, None)
        })
    }

    /// Limits the system's links, if it has any. Until then, loading data is not slowed by them.
    pub fn shape_links(&mut self, system: &System) -> anyhow::Result<()> {
        let Some(testbed) = &mut self.ensure(system)?.testbed else {
            return Ok(());
        };
        let rate = testbed.bits_per_s.to_string();
        testbed.session.request(&rate).map(drop)
    }

    /// Moves this thread, and the threads that it starts, to the system's network, if it has one.
    pub fn join_network(&mut self, system: &System) -> anyhow::Result<Option<Joined>> {
        let Some(testbed) = &self.ensure(system)?.testbed else {
            return Ok(None);
        };
        let own = File::open("/proc/thread-self/ns/net")?;
        let theirs = File::open(testbed.path("ns/net")).context("the testbed has ended")?;
        join(&theirs).context("cannot join the testbed's network")?;
        Ok(Some(Joined(own)))
    }
}
