//! PMIx, through which the ranks of an Open MPI program find each other.
//!
//! The protocol is private to its library, so the server is the system's `libpmix`. A step or a gang
//! has one server for all its ranks, beside its server of [PMI 1](super::pmi). A fence therefore needs
//! no exchange between servers, and ranks of one machine share memory even under different workers.
//!
//! 1. Each rank gets the port of PMI 1 as the address of its PMIx server.
//! 2. When the first rank connects in that protocol, the port's owner starts the `server` process,
//!    which loads the `library`. Other programs never need either.
//! 3. The owner relays each rank's connection to that process (`relay`).
//! 4. The process reports a rank's finalize or abort in PMI 1, so both protocols end ranks alike.
//!
//! The ranks' files are in a `scratch` directory, which ends with them.
//!
//! A rank that finds no server goes on as rank 0 of 1. So a connection that cannot be served stays
//! open until all ranks have been ended.
//!
//! Left out: spawning, connecting to other jobs, and the name service.

mod library;
mod relay;
mod scratch;
mod server;

use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, BufReader};
use tokio::sync::watch;

pub use relay::Handshake;
pub use scratch::{Scratch, sweep};
pub use server::serve;

/// The arguments with which `dbos` calls [`serve`].
pub const ARGUMENTS: [&str; 2] = ["slurm", "pmix"];
/// The user and the group of all ranks, as the library sees them. Their real ones differ between
/// machines and sandboxes, and the secret namespace admits a rank instead.
const RANK_USER: u32 = 65_534;
const ANNOUNCEMENT_BYTES_MAX: u64 = 4096;
/// Each version of PMIx reads the server's address from one of these.
const ADDRESS_NAMES: [&str; 4] = [
    "PMIX_SERVER_URI21",
    "PMIX_SERVER_URI3",
    "PMIX_SERVER_URI4",
    "PMIX_SERVER_URI41",
];
/// After this time, a rank would give up on its server.
const HANDSHAKE_WAIT_S: &str = "86400";
const SETTINGS: [(&str, &str); 5] = [
    // The other stores are files on the server's machine.
    ("PMIX_GDS_MODULE", "hash"),
    ("PMIX_SECURITY_MODE", "native"),
    ("PMIX_MCA_ptl_base_handshake_wait_time", HANDSHAKE_WAIT_S),
    // These components make Open MPI 4 run alone, unless they recognise its launcher.
    ("OMPI_MCA_schizo", "^orte,slurm"),
    // MPICH 5 refuses to choose if it finds the variables of both protocols.
    ("MPIR_CVAR_PMI_VERSION", "1"),
];

/// Keeps the ranks of `mpirun` from shared memory. It names their files by the host, so those of two
/// nodes on one machine would collide. The last three are off in distributions' settings, which this
/// one replaces. The ranks of a step do not need it.
pub const WITHOUT_SHARED_MEMORY: (&str, &str) = ("OMPI_MCA_btl", "^sm,smcuda,vader,ofi,openib,uct");

/// True for a variable that describes a task's own rank. Its steps and jobs must not inherit it.
pub fn is_rank_variable(name: &[u8], value: &[u8]) -> bool {
    name.starts_with(b"PMI_")
        || name.starts_with(b"PMIX_")
        || name == b"OMPI_MCA_schizo"
        || name == WITHOUT_SHARED_MEMORY.0.as_bytes() && value == WITHOUT_SHARED_MEMORY.1.as_bytes()
        || name.starts_with(b"OMPI_MCA_") && scratch::is_path(value)
}

/// The groups of ranks that can share memory, which PMIx calls nodes.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Machines(Vec<Vec<usize>>);

impl Machines {
    /// `places` has the host and the ranks of each member of a job. Members with one host are on
    /// one machine, unless they `are_apart` in sandboxes.
    pub fn of<'a>(places: impl Iterator<Item = (&'a str, Vec<usize>)>, are_apart: bool) -> Self {
        let mut machines: Vec<(&str, Vec<usize>)> = Vec::new();
        for (host, ranks) in places {
            let is_loopback = host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
            let host = if is_loopback { "localhost" } else { host };
            match machines.iter_mut().find(|known| known.0 == host) {
                Some((_, known)) if !are_apart => {
                    known.extend(ranks);
                    known.sort_unstable();
                }
                _ => machines.push((host, ranks)),
            }
        }
        Self(machines.into_iter().map(|(_, ranks)| ranks).collect())
    }

    pub fn size(&self) -> usize {
        self.0.iter().map(Vec::len).sum()
    }

    /// True if two ranks are on one machine.
    pub fn are_shared(&self) -> bool {
        self.0.len() < self.size()
    }

    fn name(number: usize) -> String {
        format!("node{number}")
    }
}

/// The standard input of the server process, as JSON.
#[derive(Deserialize, Serialize)]
struct Job {
    namespace: String,
    machines: Machines,
    pmi_address: SocketAddr,
    /// The `PMI_ID` of rank 0.
    first_id: usize,
    scratch: Option<PathBuf>,
}

/// The server's port on the loopback interface, or why there is none. This is the first line of its
/// standard output, as JSON.
type Announcement = Result<u16, String>;

/// The server of one step or gang, as the owner of the ranks' port sees it.
pub struct Pmix {
    job: Job,
    machine_of_rank: Vec<usize>,
    is_wanted: watch::Sender<bool>,
    announcement: watch::Sender<Option<Announcement>>,
}

impl Pmix {
    pub(super) fn new(
        namespace: String,
        machines: Machines,
        pmi_address: SocketAddr,
        first_id: usize,
        has_scratch: bool,
    ) -> Self {
        let mut machine_of_rank = vec![0; machines.size()];
        for (number, ranks) in machines.0.iter().enumerate() {
            for rank in ranks {
                machine_of_rank[*rank] = number;
            }
        }
        Self {
            job: Job {
                scratch: has_scratch.then(|| scratch::path_of(&namespace)),
                namespace,
                machines,
                pmi_address,
                first_id,
            },
            machine_of_rank,
            is_wanted: watch::Sender::default(),
            announcement: watch::Sender::default(),
        }
    }

    pub fn namespace(&self) -> &str {
        &self.job.namespace
    }

    /// The path of the ranks' [`Scratch`] on each machine. The members of a sandboxed gang need
    /// none, because their files end with their sandboxes.
    pub fn scratch(&self) -> Option<&Path> {
        self.job.scratch.as_deref()
    }

    /// What leads a rank to its server.
    pub fn variables(&self, rank: usize) -> Vec<(String, String)> {
        let address = self.job.pmi_address;
        let family = if address.is_ipv4() { 4 } else { 6 };
        let uri = format!("dbos.0;tcp{family}://{address}");
        let mut variables = Vec::from(ADDRESS_NAMES.map(|name| (name.into(), uri.clone())));
        variables.extend(SETTINGS.map(|(name, value)| (name.into(), value.into())));
        let machine = Machines::name(self.machine_of_rank[rank]);
        variables.extend([
            ("PMIX_NAMESPACE".into(), self.job.namespace.clone()),
            ("PMIX_RANK".into(), rank.to_string()),
            ("PMIX_HOSTNAME".into(), machine),
        ]);
        variables
    }

    /// Returns the standard input of the server process, once that must start.
    pub async fn wanted(&self) -> Vec<u8> {
        let _ = self.is_wanted.subscribe().wait_for(|wanted| *wanted).await;
        serde_json::to_vec(&self.job).unwrap_or_default()
    }

    /// Reads the announcement from the standard output of the server process.
    pub async fn read_announcement(&self, output: impl AsyncRead + Unpin) {
        let mut line = Vec::new();
        let mut output = BufReader::new(output.take(ANNOUNCEMENT_BYTES_MAX));
        let _ = output.read_until(b'\n', &mut line).await;
        match serde_json::from_slice(&line) {
            Ok(announcement) => self.announce(announcement),
            Err(_) => self.fail("it has printed no port"),
        }
    }

    /// Call this if the server process has ended, or could not start.
    pub fn fail(&self, cause: &str) {
        self.announce(Err(format!("the PMIx server has failed: {cause}")));
    }

    /// The first announcement counts.
    fn announce(&self, announcement: Announcement) {
        self.announcement
            .send_modify(|first| _ = first.get_or_insert(announcement));
    }

    /// Asks for the server, and waits until it has started.
    pub async fn port(&self) -> Announcement {
        self.is_wanted.send_replace(true);
        let mut changes = self.announcement.subscribe();
        loop {
            if let Some(announcement) = self.announcement.borrow().clone() {
                return announcement;
            }
            let _ = changes.changed().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_of_one_host_are_one_machine_unless_sandboxed() {
        let places = [
            ("127.0.0.1", vec![0, 4]),
            ("a", vec![1]),
            ("127.0.0.2", vec![2]),
            ("b", vec![3]),
        ];
        let machines = |are_apart| Machines::of(places.iter().cloned(), are_apart).0;
        assert_eq!(machines(false), [vec![0, 2, 4], vec![1], vec![3]]);
        assert_eq!(machines(true), [vec![0, 4], vec![1], vec![2], vec![3]]);
    }
}
