//! Starts a step on its nodes, and joins its tasks' streams with those of this process.

use std::collections::HashMap;
use std::convert::Infallible;
use std::fs::File;
use std::io::{self, Error, ErrorKind, Write};
use std::net::{IpAddr, Ipv4Addr};
use std::os::unix::process::ExitStatusExt;
use std::pin::pin;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use futures::StreamExt;
use futures::stream::{self, BoxStream};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::time::{Instant, interval, sleep, timeout_at};

use super::channel::{Channel, Sender};
use super::pmi::Pmi;
use super::pmix::{self, Machines, Pmix};
use super::terminal::{self, RawMode};
use super::wire::{self, Data, Input, Launch, Report, Request, Task};

/// The step server of another member may start later than this client.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
const CONNECT_PAUSE: Duration = Duration::from_millis(10);
const TICK: Duration = Duration::from_millis(100);
/// A longer line is written without waiting for its end.
const LINE_BYTES_MAX: usize = 1 << 20;

/// The tasks of one node.
pub struct Place {
    pub name: String,
    /// Of its step server. None for the client's own node.
    pub address: Option<String>,
    pub tasks: Vec<Task>,
}

#[derive(Default)]
pub struct Step {
    pub launch: Launch,
    pub places: Vec<Place>,
    /// The gang's secret.
    pub key: String,
    /// In place of this process's standard input, output and error.
    pub input: Option<File>,
    pub outputs: [Option<File>; 2],
    /// Each line starts with its task's rank.
    pub labels: bool,
    pub is_unbuffered: bool,
    pub has_pmi: bool,
    /// No task starts unless PMIx can be served.
    pub needs_pmix: bool,
    /// Each node is a sandbox, and shares no memory with another.
    pub is_sandboxed: bool,
    /// A failed task ends the others. That is always so while they use MPI.
    pub ends_at_failure: bool,
    pub time_limit: Option<Duration>,
    /// How long the other tasks may go on after the first has ended.
    pub wait_for_rest: Option<Duration>,
}

/// The connections of a running step.
struct Nodes {
    requests: Vec<Sender>,
    reports: BoxStream<'static, (usize, io::Result<Report>)>,
    /// Where the nodes reach this process.
    own_ip: IpAddr,
}

impl Nodes {
    /// The reports tell of a node that is gone.
    async fn tell(&mut self, request: Request) {
        for node in &mut self.requests {
            let _ = node.send(&request).await;
        }
    }
}

/// Also returns this side's address.
async fn connect(address: &str, key: &str) -> io::Result<(Channel, IpAddr)> {
    let late = Instant::now() + CONNECT_TIMEOUT;
    loop {
        let attempt = async {
            let stream = TcpStream::connect(address).await?;
            let own_ip = stream.local_addr()?.ip();
            let channel = Channel::secure(stream, key, address, false).await?;
            io::Result::Ok((channel, own_ip))
        };
        match timeout_at(late, attempt).await? {
            Ok(connected) => return Ok(connected),
            // A sandbox accepts connections before its step server does, and closes them.
            Err(error) if error.kind() != ErrorKind::Other && Instant::now() + TICK < late => {
                sleep(CONNECT_PAUSE).await;
            }
            Err(error) => return Err(error),
        }
    }
}

fn signals() -> io::Result<BoxStream<'static, i32>> {
    use libc::{SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGWINCH};
    let mut all = Vec::new();
    for number in [SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGWINCH] {
        let mut signal = tokio::signal::unix::signal(number.into())?;
        all.push(stream::poll_fn(move |context| {
            signal.poll_recv(context).map(|own| own.map(|()| number))
        }));
    }
    Ok(stream::select_all(all).boxed())
}

/// Runs the PMIx server once it is wanted, and until this future is dropped.
async fn host_pmix(pmix: &Pmix) -> Infallible {
    let job = pmix.wanted().await;
    let mut command = tokio::process::Command::new(dbos_operation::program::RUNNING);
    command.args(pmix::ARGUMENTS).kill_on_drop(true);
    command.stdin(Stdio::piped()).stdout(Stdio::piped());
    super::sys::detach(&mut command, false);
    let mut server = command.spawn();
    match &mut server {
        Ok(server) => {
            if let Some(mut input) = server.stdin.take() {
                // After an error, the server announces nothing.
                let _ = input.write_all(&job).await;
            }
            if let Some(output) = &mut server.stdout {
                pmix.read_announcement(output).await;
            }
        }
        Err(error) => pmix.fail(&error.to_string()),
    }
    std::future::pending().await
}

impl Step {
    fn machines(&self) -> Machines {
        let ranks = |place: &Place| place.tasks.iter().map(|task| task.rank).collect();
        let places = self.places.iter().map(|place| (&*place.name, ranks(place)));
        Machines::of(places, self.is_sandboxed)
    }

    fn size(&self) -> usize {
        self.places.iter().map(|place| place.tasks.len()).sum()
    }

    /// Returns the highest exit code of the tasks. `failed` gets the node, the rank and the status of
    /// each that has not succeeded.
    pub async fn run(mut self, failed: &dyn Fn(&str, usize, ExitStatus)) -> io::Result<u8> {
        let mut nodes = self.connect().await?;
        let listener = dbos_client::listener::bind((nodes.own_ip, 0)).await?;
        let address = listener.local_addr()?;
        let secret = uuid::Uuid::new_v4().to_string();
        let pmi = Pmi::new(&secret, address, self.machines(), false);
        let mut pmix_server = pin!(host_pmix(&pmi.pmix));
        if self.needs_pmix {
            tokio::select! {
                port = pmi.pmix.port() => port.map_err(Error::other)?,
                never = &mut pmix_server => match never {},
            };
        }
        let signals = signals()?;
        if self.has_pmi {
            self.launch.scratch = pmi.pmix.scratch().map(Into::into);
        }
        for (place, node) in self.places.iter_mut().zip(&mut nodes.requests) {
            for task in place.tasks.iter_mut().filter(|_| self.has_pmi) {
                task.variables
                    .push(("PMI_PORT".into(), address.to_string()));
                task.variables
                    .push(("PMI_ID".into(), pmi.id_of(task.rank).to_string()));
                task.variables.extend(pmi.pmix.variables(task.rank));
            }
            let launch = Box::new(self.launch.clone());
            let start = Request::Start(launch, place.tasks.clone(), terminal::size());
            node.send(&start).await?;
        }
        if !self.launch.owns_job {
            rustix::thread::set_name(crate::runner::STEP_CLIENT)?;
        }
        let mut code = tokio::select! {
            code = self.follow(&mut nodes, signals, &pmi, failed) => code?,
            never = pmi.serve(&listener) => match never {},
            never = pmix_server => match never {},
        };
        let abort = pmi
            .abort()
            .or_else(|| pmi.unfinalized(None).filter(|_| code == 0));
        if let Some(abort) = abort {
            if code == 0 {
                code = abort.code;
            }
            if let Some(reason) = abort.reason {
                dbos_operation::notify(format!("error: {reason}"));
            }
        }
        nodes.tell(Request::Finish(code)).await;
        // A close with unread reports would reset the connection, and could discard the exit code.
        while let Some((_, Ok(_)) | (1.., _)) = nodes.reports.next().await {}
        Ok(code)
    }

    async fn connect(&self) -> io::Result<Nodes> {
        let (mut requests, mut reports, mut own_ip) =
            (Vec::new(), Vec::new(), IpAddr::from(Ipv4Addr::LOCALHOST));
        for (at, place) in self.places.iter().enumerate() {
            let channel = if let Some(address) = &place.address {
                let (channel, ip) = connect(address, &self.key).await.map_err(|error| {
                    Error::other(format!("cannot reach the job at {address}: {error}"))
                })?;
                if !ip.is_loopback() {
                    own_ip = ip;
                }
                channel
            } else {
                let (own, other) = tokio::io::duplex(4 * wire::CHUNK_BYTES);
                tokio::spawn(super::node::host(Channel::plain(other), false));
                Channel::plain(own)
            };
            requests.push(channel.sender);
            reports.push(
                stream::unfold(Some(channel.receiver), move |from| async move {
                    let mut from = from?;
                    let report = from.receive::<Report>().await;
                    let next = report.is_ok().then_some(from);
                    Some(((at, report), next))
                })
                .boxed(),
            );
        }
        Ok(Nodes {
            requests,
            reports: stream::select_all(reports).boxed(),
            own_ip,
        })
    }

    async fn follow(
        &mut self,
        nodes: &mut Nodes,
        mut signals: BoxStream<'_, i32>,
        pmi: &Pmi,
        failed: &dyn Fn(&str, usize, ExitStatus),
    ) -> io::Result<u8> {
        let reads = self
            .places
            .iter()
            .flat_map(|place| &place.tasks)
            .any(|task| task.input == Input::Client);
        let mut raw = self.launch.has_terminal.then(RawMode::enter);
        let (mut input, mut lines) = (terminal::chunks(self.input.take(), reads), HashMap::new());
        let (mut left, mut unconsumed, mut code, mut interrupts) = (self.size(), 0, 0, 0);
        let (began, mut ticks, mut is_killed) = (Instant::now(), interval(TICK), false);
        while left > 0 {
            tokio::select! {
                Some((at, report)) = nodes.reports.next() => match report {
                    Ok(Report::Consumed) => unconsumed -= 1,
                    Ok(Report::Output { rank, stream, data }) => {
                        let line: &mut Vec<u8> = lines.entry((rank, stream)).or_default();
                        line.extend(data.bytes()?);
                        self.write((rank, stream), line, false)?;
                    }
                    Ok(Report::Ended { rank, status }) => {
                        for key in [(rank, 0), (rank, 1)] {
                            self.write(key, &mut lines.remove(&key).unwrap_or_default(), true)?;
                        }
                        raw.take_if(|_| rank == 0);
                        if let Some(wait) = self.wait_for_rest.take() {
                            let limit = began.elapsed() + wait;
                            self.time_limit = Some(self.time_limit.map_or(limit, |given| given.min(limit)));
                        }
                        let status = ExitStatus::from_raw(status);
                        let own = status.code().or(status.signal().map(|signal| 128 + signal)).unwrap_or(1) as u8;
                        if own != 0 {
                            failed(&self.places[at].name, rank, status);
                        }
                        (left, code) = (left - 1, if is_killed && code != 0 { code } else { code.max(own) });
                    }
                    Err(_) => return Err(Error::other(format!("the job has ended on {}", self.places[at].name))),
                },
                Some(chunk) = input.recv(), if unconsumed == 0 => {
                    unconsumed = self.places.len();
                    nodes.tell(Request::Input(Data::of(&chunk?))).await;
                }
                Some(number) = signals.next() => {
                    interrupts += usize::from(number == libc::SIGINT);
                    nodes.tell(match number {
                        libc::SIGWINCH => Request::Resize(terminal::size()),
                        _ if interrupts > 1 => Request::Signal(libc::SIGKILL),
                        _ => Request::Signal(number),
                    }).await;
                }
                aborted = pmi.aborted(), if code == 0 => {
                    code = aborted.code;
                    ticks.reset_immediately();
                }
                _ = ticks.tick(), if !is_killed => {
                    if left < self.size() && code == 0 {
                        pmi.break_barrier();
                    }
                    is_killed = code != 0 && (self.ends_at_failure || pmi.is_used() || pmi.abort().is_some())
                        || self.time_limit.is_some_and(|limit| began.elapsed() > limit);
                    if is_killed {
                        nodes.tell(Request::Signal(libc::SIGKILL)).await;
                    }
                }
            }
        }
        Ok(code)
    }

    /// Writes what is due of a task's output. The lines of several tasks stay whole.
    fn write(
        &self,
        (rank, stream): (usize, usize),
        data: &mut Vec<u8>,
        is_last: bool,
    ) -> io::Result<()> {
        let by_line =
            self.labels || self.size() > 1 && !self.is_unbuffered && !self.launch.has_terminal;
        let length = if by_line && !is_last && data.len() < LINE_BYTES_MAX {
            data.iter()
                .rposition(|byte| *byte == b'\n')
                .map_or(0, |at| at + 1)
        } else {
            data.len()
        };
        let mut text = Vec::from_iter(data.drain(..length));
        if self.labels {
            let label = format!("{rank:0$}: ", (self.size() - 1).to_string().len());
            let labelled = |line: &[u8]| {
                [
                    label.as_bytes(),
                    line.strip_suffix(b"\n").unwrap_or(line),
                    b"\n",
                ]
                .concat()
            };
            text = text
                .split_inclusive(|byte| *byte == b'\n')
                .flat_map(labelled)
                .collect();
        }
        match (self.outputs.get(stream).and_then(Option::as_ref), stream) {
            (Some(mut file), _) => file.write_all(&text),
            (None, 0) => io::stdout()
                .write_all(&text)
                .and_then(|()| io::stdout().flush()),
            (None, _) => io::stderr().write_all(&text),
        }
    }
}
