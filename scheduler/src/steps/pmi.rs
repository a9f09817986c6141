//! A server of PMI 1, through which the ranks of an MPICH program exchange their addresses.
//!
//! A rank connects to `PMI_PORT`, and names itself by `PMI_ID`. It then sends lines such as
//! `cmd=put kvsname=dbos key=K value=V`. The ids follow from a secret, so they also keep others out.
//!
//! Open MPI speaks only [PMIx](super::pmix). Its ranks connect to the same port, and end by the same
//! rules.

use std::collections::{BTreeSet, HashMap};
use std::convert::Infallible;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt};
use ring::digest::{SHA256, digest};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Barrier, Mutex, watch};

use super::pmix::{Handshake, Machines, Pmix};

const LINE_BYTES_MAX: u64 = 2048;
const KEYS_PER_RANK_MAX: usize = 256;
pub const GREETING_TIMEOUT: Duration = Duration::from_secs(10);
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// A rank that has crashed gets this long to end the others with its own exit code.
pub const EXIT_WAIT: Duration = Duration::from_secs(2);

/// Why all ranks must end.
#[derive(Clone)]
pub struct Abort {
    pub code: u8,
    /// None for `MPI_Abort`, which prints its own message.
    pub reason: Option<String>,
}

impl Abort {
    pub fn because(reason: impl Into<String>) -> Self {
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
    pub pmix: Pmix,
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
    /// `address` is where the ranks connect. `are_apart`: no two ranks can share memory. Otherwise
    /// MPICH compares host names.
    pub fn new(secret: &str, address: SocketAddr, machines: Machines, are_apart: bool) -> Self {
        let size = machines.size();
        let hash = digest(&SHA256, secret.as_bytes());
        let first_bytes = hash.as_ref().first_chunk();
        let first_id = first_bytes.map_or(0, |bytes| u32::from_be_bytes(*bytes) as usize >> 2);
        let last_bytes = hash.as_ref().last_chunk();
        let token = last_bytes.map_or(0, |bytes| u128::from_be_bytes(*bytes));
        let mapping = are_apart.then(|| {
            (
                "PMI_process_mapping".into(),
                format!("(vector,(0,{size},1))"),
            )
        });
        Self {
            pmix: Pmix::new(
                format!("dbos-{token:x}"),
                machines,
                address,
                first_id,
                !are_apart,
            ),
            first_id,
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

    /// Returns once a rank needs this server.
    pub async fn first_rank_entered(&self) {
        let mut changes = self.active.subscribe();
        let _ = changes.wait_for(|active| !active.is_empty()).await;
    }

    /// Returns once no rank needs this server.
    pub async fn all_finalized(&self) {
        let _ = self.active.subscribe().wait_for(BTreeSet::is_empty).await;
    }

    /// True if a rank waits for the others.
    pub fn is_waiting(&self) -> bool {
        self.waiting.load(Ordering::Relaxed) > 0 && !self.active.borrow().is_empty()
    }

    /// Call this after a rank has ended. The others can then never pass a barrier.
    pub fn break_barrier(&self) {
        if self.is_waiting() {
            self.end_all(Abort::because(
                "a rank has ended, and the others wait for it",
            ));
        }
    }

    /// The first reason counts.
    pub fn end_all(&self, abort: Abort) {
        self.abort
            .send_modify(|first| _ = first.get_or_insert(abort));
    }

    pub async fn serve(&self, listener: &TcpListener) -> Infallible {
        let mut open = FuturesUnordered::new();
        loop {
            tokio::select! {
                Some(_) = open.next() => {}
                accepted = listener.accept(), if open.len() < 3 * self.size + 16 => match accepted {
                    Ok((stream, _)) => open.push(self.converse(BufReader::new(stream))),
                    Err(_) => tokio::time::sleep(ACCEPT_PAUSE).await,
                },
            }
        }
    }

    async fn converse(&self, mut stream: BufReader<TcpStream>) -> io::Result<()> {
        let handshake = Handshake::read(&mut stream, self.pmix.namespace());
        if let Some(handshake) = tokio::time::timeout(GREETING_TIMEOUT, handshake).await?? {
            if handshake.rank >= self.size {
                return Err(io::ErrorKind::PermissionDenied.into());
            }
            self.enter(handshake.rank);
            // Its first fence will need all ranks. As a barrier, that wait can be broken.
            tokio::join!(self.pass_barrier(), self.relay(stream, &handshake));
            return Ok(());
        }
        let greeting = tokio::time::timeout(GREETING_TIMEOUT, read_line(&mut stream)).await??;
        let rank = field(&greeting, "pmiid")
            .parse()
            .ok()
            .and_then(|id: usize| id.checked_sub(self.first_id));
        let rank = rank
            .filter(|rank| *rank < self.size)
            .ok_or(io::ErrorKind::PermissionDenied)?;
        self.enter(rank);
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
        if !has_finalized {
            self.miss_finalize(rank).await;
        }
        Ok(())
    }

    fn enter(&self, rank: usize) {
        self.is_used.store(true, Ordering::Relaxed);
        self.active.send_modify(|active| _ = active.insert(rank));
    }

    async fn miss_finalize(&self, rank: usize) {
        if self.size > 1 {
            tokio::time::sleep(EXIT_WAIT).await;
            self.end_all(Abort::unfinalized(rank));
        }
    }

    async fn pass_barrier(&self) {
        self.waiting.fetch_add(1, Ordering::Relaxed);
        if self.barrier.wait().await.is_leader() {
            self.waiting.fetch_sub(self.size, Ordering::Relaxed);
        }
    }

    /// Serves a rank that speaks PMIx.
    async fn relay(&self, mut stream: BufReader<TcpStream>, handshake: &Handshake) {
        let rank = handshake.rank;
        let relayed = async {
            let port = self.pmix.port().await?;
            let refused = |error| format!("the PMIx server has not accepted rank {rank}: {error}");
            let server = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await;
            let relayed = handshake.relay(&mut stream, server.map_err(refused)?);
            relayed.await.map_err(refused)
        };
        // After a close, a rank goes on alone. That is right only for a single one.
        if let Err(reason) = relayed.await
            && self.size > 1
        {
            self.end_all(Abort::because(reason));
            return std::future::pending().await;
        }
        drop(stream);
        if self.active.borrow().contains(&rank) {
            self.miss_finalize(rank).await;
        }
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
                self.pass_barrier().await;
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
