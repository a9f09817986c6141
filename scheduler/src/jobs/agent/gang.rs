//! Lets the members of a gang find each other: PyTorch's variables, and PMI for MPICH.
//!
//! The worker of rank 0 runs the PMI server, and stores its port. MPICH tries to connect only once, and
//! a member may start before that server. So each other worker has a proxy that waits for the port.

use std::convert::Infallible;
use std::io;
use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt};
use tokio::net::{TcpListener, TcpStream};

use super::allocation::variable;
use super::attempt::{Context, Event};
use super::order::{AttemptId, Order};
use crate::jobs::variables::PARALLEL_NAMES;
use crate::runner::Start;
use crate::steps::pmi::Pmi;

const POLL: Duration = Duration::from_millis(20);
const CONNECTIONS_MAX: usize = 16;
const PORT: &str = "SELECT pmi_port FROM sched.running \
    WHERE pool = $1 AND job_id = $2 AND task_index = 0 AND attempt = $3";

pub struct Member {
    id: AttemptId,
    first_host: String,
    listener: TcpListener,
    pub pmi: Pmi,
}

impl Member {
    /// Adds the member's variables. The user's own values win.
    pub async fn join(
        context: &Context,
        order: &Order,
        key: String,
        is_sandboxed: bool,
        start: &mut Start,
    ) -> io::Result<Self> {
        let (id, peers) = (
            order.id,
            Vec::from_iter(order.peers.iter().flat_map(|all| all.split(','))),
        );
        let (host, port) = peers
            .first()
            .and_then(|peer| peer.rsplit_once(':'))
            .unwrap_or_default();
        let mut listener = TcpListener::bind((
            if id.task_index == 0 {
                host
            } else {
                "127.0.0.1"
            },
            0,
        ))
        .await;
        if listener.is_err() {
            // The address is not this machine's own, as behind NAT. A gang without MPI runs all the same.
            listener = TcpListener::bind(("127.0.0.1", 0)).await;
        }
        let listener = listener?;
        let address = listener.local_addr()?;
        if id.task_index == 0 {
            let _ = context.events.send(Event {
                id,
                ended: None,
                healthy: None,
                pmi_port: Some(address.port()),
            });
        }
        let pmi = Pmi::new(&key, peers.len(), is_sandboxed);
        start
            .variables
            .extend(pmi.pmix_variables(id.task_index as usize, address));
        let (rank, size) = (&*id.task_index.to_string(), &*peers.len().to_string());
        let (address, pmi_id) = (
            &*address.to_string(),
            &*pmi.id_of(id.task_index as usize).to_string(),
        );
        // A member sees only its own GPUs, so it counts as a node of its own.
        let values = [
            rank, rank, rank, size, size, "0", "1", host, host, port, port, address, pmi_id,
        ];
        for (name, value) in PARALLEL_NAMES.into_iter().zip(values) {
            if name.starts_with("PMI_") || variable(start, name)?.is_none() {
                start.variables.insert(name.into(), value.into());
            }
        }
        Ok(Self {
            id,
            first_host: host.into(),
            listener,
            pmi,
        })
    }

    pub async fn serve(&self, context: &Context) -> Infallible {
        if self.id.task_index == 0 {
            return self.pmi.serve(&self.listener).await;
        }
        let mut open = FuturesUnordered::new();
        loop {
            tokio::select! {
                Some(_) = open.next() => {}
                accepted = self.listener.accept(), if open.len() < CONNECTIONS_MAX => match accepted {
                    Ok((task, _)) => open.push(self.forward(context, task)),
                    Err(_) => tokio::time::sleep(POLL).await,
                },
            }
        }
    }

    async fn forward(&self, context: &Context, mut task: TcpStream) -> io::Result<()> {
        let params: dbos_client::Params<'_> = &[&self.id.job_id, &self.id.attempt];
        let port = loop {
            let rows = context
                .while_leased(|| context.jobs.query(PORT, params))
                .await;
            let row = rows
                .map_err(io::Error::other)?
                .pop()
                .ok_or(io::ErrorKind::NotFound)?;
            match row["pmi_port"].as_u64() {
                Some(port) => break port as u16,
                None => tokio::time::sleep(POLL).await,
            }
        };
        let mut server = TcpStream::connect((&*self.first_host, port)).await?;
        tokio::io::copy_bidirectional(&mut task, &mut server)
            .await
            .map(drop)
    }
}
