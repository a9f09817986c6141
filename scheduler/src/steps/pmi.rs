//! A server of PMI 1, through which the ranks of an MPICH program exchange their addresses.
//!
//! A rank connects to `PMI_PORT`, and names itself by `PMI_ID`. It then sends lines such as
//! `cmd=put kvsname=dbos key=K value=V`. The ids follow from a secret, so they also keep others out.

use std::collections::HashMap;
use std::convert::Infallible;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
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

pub struct Pmi {
    first_id: usize,
    size: usize,
    values: Mutex<HashMap<String, String>>,
    barrier: Barrier,
    is_used: AtomicBool,
    abort: watch::Sender<Option<u8>>,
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

    /// Returns the exit code once a rank calls `MPI_Abort`. The caller must then end all ranks.
    pub async fn aborted(&self) -> u8 {
        let mut abort = self.abort.subscribe();
        let code = abort
            .wait_for(Option::is_some)
            .await
            .ok()
            .and_then(|code| *code);
        code.unwrap_or(1).max(1)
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
        let greeting = tokio::time::timeout(GREETING_TIMEOUT, read_line(&mut stream)).await??;
        let rank = field(&greeting, "pmiid")
            .parse()
            .ok()
            .and_then(|id: usize| id.checked_sub(self.first_id));
        let (rank, size) = (
            rank.filter(|rank| *rank < self.size)
                .ok_or(io::ErrorKind::PermissionDenied)?,
            self.size,
        );
        self.is_used.store(true, Ordering::Relaxed);
        let mut response = Some(format!(
            "initack\ncmd=set size={size}\ncmd=set rank={rank}\ncmd=set debug=0"
        ));
        while let Some(text) = response {
            stream.write_all(format!("cmd={text}\n").as_bytes()).await?;
            response = self.respond(&read_line(&mut stream).await?).await;
        }
        Ok(())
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
                self.barrier.wait().await;
                "barrier_out".into()
            }
            "abort" => {
                self.abort
                    .send_replace(Some(field(line, "exitcode").parse().unwrap_or(1)));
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
