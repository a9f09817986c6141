//! A server of PMI 1, through which the ranks of an MPICH program exchange their addresses.
//!
//! A rank connects to `PMI_PORT`, and names itself by `PMI_ID`. It then sends lines such as
//! `cmd=put kvsname=dbos key=K value=V`. The ids follow from a secret, so they also keep others out.
//!
//! Open MPI speaks only PMIx, and runs alone if it finds no server. The ranks therefore get this port
//! as their PMIx server too, and a rank that connects in that protocol ends all of them.

use std::collections::{BTreeSet, HashMap};
use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt};
use ring::digest::{SHA256, digest};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Barrier, Mutex, watch};

const LINE_BYTES_MAX: u64 = 2048;
const KEYS_PER_RANK_MAX: usize = 256;
const GREETING_TIMEOUT: Duration = Duration::from_secs(10);
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// A rank that has crashed gets this long to end the others with its own exit code.
const EXIT_WAIT: Duration = Duration::from_secs(2);
/// Each version of PMIx reads the server's address from one of these.
const PMIX_ADDRESSES: [&str; 4] = [
    "PMIX_SERVER_URI21",
    "PMIX_SERVER_URI3",
    "PMIX_SERVER_URI4",
    "PMIX_SERVER_URI41",
];
const NEEDS_PMIX: &str = "the program needs PMIx, as Open MPI does, so each rank would run alone; \
    start it with its mpirun in a job of one node, or build it with MPICH";

/// Why all ranks must end.
#[derive(Clone)]
pub struct Abort {
    pub code: u8,
    /// None for `MPI_Abort`, which prints its own message.
    pub reason: Option<String>,
}

impl Abort {
    fn because(reason: impl Into<String>) -> Self {
        Self {
            code: 1,
            reason: Some(reason.into()),
        }
    }

    fn unfinalized(rank: usize) -> Self {
        Self::because(format!("rank {rank} ended without MPI_Finalize"))
    }
}

pub struct Pmi {
    first_id: usize,
    size: usize,
    values: Mutex<HashMap<String, String>>,
    barrier: Barrier,
    is_used: AtomicBool,
    /// The ranks that wait at the barrier.
    waiting: AtomicUsize,
    /// The ranks that have connected, and have not finalized since.
    active: watch::Sender<BTreeSet<usize>>,
    abort: watch::Sender<Option<Abort>>,
}

fn field<'l>(line: &'l str, name: &str) -> &'l str {
    let mut values = line
        .split_whitespace()
        .filter_map(|word| word.strip_prefix(name)?.strip_prefix('='));
    values.next().unwrap_or_default()
}

async fn read_line(stream: &mut BufReader<TcpStream>) -> io::Result<String> {
    let mut line = String::new();
    stream.take(LINE_BYTES_MAX).read_line(&mut line).await?;
    Ok(line)
}

impl Pmi {
    /// `are_apart`: ranks on one machine cannot share memory. Otherwise MPICH compares host names.
    pub fn new(secret: &str, size: usize, are_apart: bool) -> Self {
        let hash = digest(&SHA256, secret.as_bytes());
        let mapping = are_apart.then(|| {
            (
                "PMI_process_mapping".into(),
                format!("(vector,(0,{size},1))"),
            )
        });
        Self {
            first_id: hash
                .as_ref()
                .first_chunk()
                .map_or(0, |bytes| u32::from_be_bytes(*bytes) as usize >> 2),
            size,
            values: Mutex::new(mapping.into_iter().collect()),
            barrier: Barrier::new(size),
            is_used: AtomicBool::new(false),
            waiting: AtomicUsize::new(0),
            active: watch::Sender::default(),
            abort: watch::Sender::default(),
        }
    }

    pub fn id_of(&self, rank: usize) -> usize {
        self.first_id + rank
    }

    /// True if a rank has connected, and none has finalized since. The others then need all ranks.
    pub fn is_used(&self) -> bool {
        self.is_used.load(Ordering::Relaxed)
    }

    /// What leads a rank that speaks PMIx to `address`. A single rank may run alone.
    pub fn pmix_variables(&self, rank: usize, address: SocketAddr) -> Vec<(String, String)> {
        if self.size == 1 {
            return Vec::new();
        }
        let family = if address.is_ipv4() { 4 } else { 6 };
        let uri = format!("dbos.0;tcp{family}://{address}");
        let mut variables = Vec::from(PMIX_ADDRESSES.map(|name| (name.into(), uri.clone())));
        variables.push(("PMIX_NAMESPACE".into(), self.pmix_namespace()));
        variables.push(("PMIX_RANK".into(), rank.to_string()));
        // MPICH 5 refuses to choose if it finds the variables of both protocols.
        variables.push(("MPIR_CVAR_PMI_VERSION".into(), "1".into()));
        variables
    }

    fn pmix_namespace(&self) -> String {
        format!("dbos-{}", self.first_id)
    }

    /// Returns once the caller must end all ranks.
    pub async fn aborted(&self) -> Abort {
        let mut changes = self.abort.subscribe();
        loop {
            if let Some(abort) = self.abort() {
                return abort;
            }
            let _ = changes.changed().await;
        }
    }

    pub fn abort(&self) -> Option<Abort> {
        self.abort.borrow().clone()
    }

    /// The failure of a rank that has ended without finalizing: of `rank`, or of any.
    pub fn unfinalized(&self, rank: Option<usize>) -> Option<Abort> {
        let active = self.active.borrow();
        let found = active
            .iter()
            .find(|found| rank.is_none_or(|rank| rank == **found));
        found
            .filter(|_| self.size > 1)
            .map(|rank| Abort::unfinalized(*rank))
    }

    /// Returns once no rank needs this server.
    pub async fn all_finalized(&self) {
        let _ = self.active.subscribe().wait_for(BTreeSet::is_empty).await;
    }

    /// Call this after a rank has ended. The others can then never pass a barrier.
    pub fn break_barrier(&self) {
        if self.waiting.load(Ordering::Relaxed) > 0 {
            self.end_all(Abort::because(
                "a rank has ended, and the others wait for it",
            ));
        }
    }

    /// The first reason counts.
    fn end_all(&self, abort: Abort) {
        self.abort
            .send_modify(|first| _ = first.get_or_insert(abort));
    }

    pub async fn serve(&self, listener: &TcpListener) -> Infallible {
        let mut open = FuturesUnordered::new();
        loop {
            tokio::select! {
                Some(_) = open.next() => {}
                accepted = listener.accept(), if open.len() < 2 * self.size + 16 => match accepted {
                    Ok((stream, _)) => open.push(self.converse(BufReader::new(stream))),
                    Err(_) => tokio::time::sleep(ACCEPT_PAUSE).await,
                },
            }
        }
    }

    async fn converse(&self, mut stream: BufReader<TcpStream>) -> io::Result<()> {
        let greeting = tokio::time::timeout(GREETING_TIMEOUT, self.greeting(&mut stream)).await??;
        let Some(greeting) = greeting else {
            self.end_all(Abort::because(NEEDS_PMIX));
            // After a close, the rank would go on alone.
            return std::future::pending().await;
        };
        let rank = field(&greeting, "pmiid")
            .parse()
            .ok()
            .and_then(|id: usize| id.checked_sub(self.first_id));
        let rank = rank
            .filter(|rank| *rank < self.size)
            .ok_or(io::ErrorKind::PermissionDenied)?;
        self.is_used.store(true, Ordering::Relaxed);
        self.active.send_modify(|active| _ = active.insert(rank));
        let mut has_finalized = false;
        let mut response = Some(format!(
            "initack\ncmd=set size={}\ncmd=set rank={rank}\ncmd=set debug=0",
            self.size
        ));
        while let Some(text) = response
            && stream
                .write_all(format!("cmd={text}\n").as_bytes())
                .await
                .is_ok()
            && let Ok(line) = read_line(&mut stream).await
        {
            if field(&line, "cmd") == "finalize" {
                has_finalized = true;
                self.active.send_modify(|active| _ = active.remove(&rank));
            }
            response = self.respond(&line).await;
        }
        drop(stream);
        if !has_finalized && self.size > 1 {
            tokio::time::sleep(EXIT_WAIT).await;
            self.end_all(Abort::unfinalized(rank));
        }
        Ok(())
    }

    /// The first line of PMI 1, or None for a rank that speaks PMIx.
    async fn greeting(&self, stream: &mut BufReader<TcpStream>) -> io::Result<Option<String>> {
        if stream.fill_buf().await?.starts_with(b"c") {
            return read_line(stream).await.map(Some);
        }
        // Its binary handshake has the namespace as a C string.
        let namespace = self.pmix_namespace() + "\0";
        let mut handshake = stream.take(LINE_BYTES_MAX);
        let mut bytes = Vec::new();
        while handshake.read_until(0, &mut bytes).await? > 0 {
            if bytes.ends_with(namespace.as_bytes()) {
                return Ok(None);
            }
        }
        Err(io::ErrorKind::PermissionDenied.into())
    }

    /// None closes the connection: as for spawning and name services.
    async fn respond(&self, line: &str) -> Option<String> {
        Some(match field(line, "cmd") {
            "init" => "response_to_init pmi_version=1 pmi_subversion=1 rc=0".into(),
            "get_maxes" => "maxes kvsname_max=256 keylen_max=64 vallen_max=1024".into(),
            "get_appnum" => "appnum appnum=0".into(),
            "get_universe_size" => format!("universe_size size={}", self.size),
            "get_my_kvsname" => format!("my_kvsname kvsname=dbos_{}", self.first_id % 65_521),
            "put" => {
                let mut values = self.values.lock().await;
                (values.len() < KEYS_PER_RANK_MAX * self.size).then(|| {
                    values.insert(field(line, "key").into(), field(line, "value").into())
                })?;
                "put_result rc=0 msg=success".into()
            }
            "get" => match self.values.lock().await.get(field(line, "key")) {
                Some(value) => format!("get_result rc=0 msg=success value={value}"),
                None => "get_result rc=-1 msg=key_not_found value=unknown".into(),
            },
            "barrier_in" => {
                self.waiting.fetch_add(1, Ordering::Relaxed);
                if self.barrier.wait().await.is_leader() {
                    self.waiting.fetch_sub(self.size, Ordering::Relaxed);
                }
                "barrier_out".into()
            }
            "abort" => {
                // As for `exit`, only the lowest byte counts.
                let code = field(line, "exitcode")
                    .parse()
                    .map_or(1, |code: i64| code as u8);
                self.end_all(Abort {
                    code: code.max(1),
                    reason: None,
                });
                // The rank would go on after a response, and after a close.
                std::future::pending().await
            }
            "finalize" => {
                self.is_used.store(false, Ordering::Relaxed);
                "finalize_ack".into()
            }
            _ => return None,
        })
    }
}
