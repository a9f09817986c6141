//! Messages: one operation is a whole round: all answers, or all receivers.
//!
//! * `ping-pong`: a message and its answer. `batch`: n messages, then n answers (the papers' ping^n-pong^n).
//! * `fan-out`: a message to each of R receivers, and an answer from each.
//!   In `fan-out-shared` the receivers of a cluster share one connection. Other targets run `fan-out`.
//! * `all-to-all`: each of R participants sends to every other and has all of theirs.
//! * `send-receive`: one message is sent and received by the same client.
//!
//! Receivers of mailboxes (rows, Redis streams, NATS subjects) are on a thread of their own with connections of their own.
//! On a cluster each is a standing call with its own connection, and on PostgreSQL it polls.
//! On gRPC and TCP a message is a request to the receiver.
//!
//! Nobody waits for what he need not wait for: on every system of mailboxes each side asks for the next messages while its own are
//! on their way, not when they have been acknowledged. gRPC and TCP have no such acknowledgement; their requests of one round
//! are all sent before the first answer is awaited.

use std::collections::BTreeMap;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::sync::mpsc;
use std::time::Duration;

use anyhow::{Context, bail};
use dbos_client::{Client, ServerKind, StandOptions};
use futures::future::{Either, select, try_join, try_join_all};
use ipc::{BATCH_MAX, Exchanged, Inbox, Messages};
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Sleep, sleep};

use crate::peers::Background;
use crate::run::{CALLS_IN_FLIGHT_MAX, Operation, Prepared, expect_equal, on_slots, operation};

/// The benchmark's own receivers: other mailboxes of the target are left alone.
const FIRST_RECEIVER: i64 = 1_000_000_000;
/// Mailboxes that are waited at, at the same time: connections of a node, beside some for others.
const MAILBOXES_MAX: i64 = 700;
/// Mailboxes of `send-receive`.
const RECEIVERS: i64 = 256;
/// Messages taken in one call.
const RECEIVE_MAX: i32 = 1000;
/// An inbox waits so long for a message before its caller asks again.
const RECEIVE_WAIT: Duration = Duration::from_secs(5);
/// A round that takes longer has failed: somebody does not answer.
const ROUND_TIMEOUT: Duration = Duration::from_secs(30);
const NO_PAIR: &str = "more rounds in flight than pairs";

/// What one operation is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    PingPong,
    Batch,
    FanOut,
    FanOutShared,
    AllToAll,
    SendReceive,
}

impl Shape {
    pub const ALL: [(&str, Self); 6] = [
        ("ping-pong", Self::PingPong),
        ("batch", Self::Batch),
        ("fan-out", Self::FanOut),
        ("fan-out-shared", Self::FanOutShared),
        ("all-to-all", Self::AllToAll),
        ("send-receive", Self::SendReceive),
    ];
}

/// Rounds of messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Spec {
    pub shape: Shape,
    /// Bytes of a message.
    pub size: usize,
    /// Messages of a `batch` before their answers.
    pub outstanding: u32,
    /// Rounds at the same time, each with mailboxes or connections of its own.
    pub pairs: u32,
    /// Receivers of a `fan-out`, participants of `all-to-all`.
    pub receivers: u32,
    /// A cluster stores no result of a receiver. The other targets store none anyway.
    pub at_most_once: bool,
}

impl Spec {
    pub(crate) fn with_pairs(self, pairs: u32) -> Self {
        Self { pairs, ..self }
    }

    /// Messages that go one way in a round between one sender and one receiver.
    pub(crate) fn per_link(&self) -> u32 {
        match self.shape {
            Shape::Batch => self.outstanding,
            _ => 1,
        }
    }

    /// Mailboxes of a group: the sender's first.
    /// Rounds at the same time for which a node has connections: each of their mailboxes waits on one.
    pub fn rounds_max(&self) -> u32 {
        let rounds = u32::try_from(MAILBOXES_MAX / self.mailboxes());
        rounds.unwrap_or(1).clamp(1, 64)
    }

    fn mailboxes(&self) -> i64 {
        match self.shape {
            Shape::FanOut | Shape::FanOutShared => i64::from(self.receivers) + 1,
            Shape::AllToAll => i64::from(self.receivers),
            _ => 2,
        }
    }

    fn group(&self, group: u32) -> Vec<i64> {
        let first = FIRST_RECEIVER + i64::from(group) * self.mailboxes();
        (first..first + self.mailboxes()).collect()
    }

    /// Connections of a group where a message is a request.
    pub(crate) fn links(&self) -> u32 {
        match self.shape {
            Shape::FanOut | Shape::FanOutShared => self.receivers,
            Shape::AllToAll => self.receivers * (self.receivers - 1),
            _ => 1,
        }
    }
}

/// A system of mailboxes, as one side uses it.
#[async_trait::async_trait(?Send)]
pub(crate) trait Post {
    /// Sends `count` messages in one go.
    async fn send(&self, from: i64, to: i64, count: usize) -> anyhow::Result<()>;
    /// Sends `count` messages to each of `to`.
    async fn send_all(&self, from: i64, to: &[i64], count: usize) -> anyhow::Result<()> {
        try_join_all(to.iter().map(|to| self.send(from, *to, count))).await?;
        Ok(())
    }
    /// Takes what there is; 0 if that is nothing, and the caller asks again.
    async fn receive(&self, mailbox: i64) -> anyhow::Result<usize>;
    /// Sends `count` messages to each of `to`, and meanwhile receives as many in all.
    async fn exchange(&self, own: i64, to: &[i64], count: usize) -> anyhow::Result<()> {
        side_by_side(self, own, to, count).await
    }
}

/// Rows: a batch is one transaction and one call. On a cluster it is packed into one row.
struct SqlPost {
    messages: Messages,
    data: Vec<u8>,
    /// Empty on PostgreSQL, where a waiting receive would sleep between two looks. There a receiver
    /// asks again at once, which is quicker.
    inboxes: BTreeMap<i64, Mutex<Inbox>>,
}

#[async_trait::async_trait(?Send)]
impl Post for SqlPost {
    async fn send(&self, from: i64, to: i64, count: usize) -> anyhow::Result<()> {
        if count == 1 {
            self.messages.send(to, from, &self.data).await?;
            return Ok(());
        }
        let mut left = count;
        while left > 0 {
            let batch = vec![self.data.as_slice(); left.min(BATCH_MAX)];
            self.messages.send_packed(to, from, &batch).await?;
            left -= batch.len();
        }
        Ok(())
    }

    async fn send_all(&self, from: i64, to: &[i64], count: usize) -> anyhow::Result<()> {
        if count == 1 && to.len() > 1 {
            self.messages.multicast(to, from, &self.data).await?;
            return Ok(());
        }
        try_join_all(to.iter().map(|to| self.send(from, *to, count))).await?;
        Ok(())
    }

    async fn receive(&self, mailbox: i64) -> anyhow::Result<usize> {
        Ok(match self.inboxes.get(&mailbox) {
            Some(inbox) => inbox.lock().await.receive(RECEIVE_WAIT).await?.len(),
            None => take(&self.messages, mailbox).await?,
        })
    }

    async fn exchange(&self, own: i64, to: &[i64], count: usize) -> anyhow::Result<()> {
        let (&[to], ..=BATCH_MAX) = (to, count) else {
            return Box::pin(side_by_side(self, own, to, count)).await;
        };
        let one = [self.data.as_slice()];
        let batch = match count {
            1 => &one[..],
            _ => &one.repeat(count),
        };
        let Exchanged { sent, received } = match self.inboxes.get(&own) {
            Some(inbox) => inbox.lock().await.exchange(to, batch, RECEIVE_WAIT).await,
            None => {
                let exchange = self
                    .messages
                    .exchange(to, own, batch, RECEIVE_MAX, Duration::ZERO);
                // In a box: this future is moved for each round.
                Box::pin(exchange).await
            }
        };
        sent?;
        collect(self, own, received?.len(), count).await
    }
}

async fn side_by_side<P>(post: &P, own: i64, to: &[i64], count: usize) -> anyhow::Result<()>
where
    P: Post + ?Sized,
{
    let answers = collect(post, own, 0, to.len() * count);
    try_join(post.send_all(own, to, count), answers).await?;
    Ok(())
}

/// Where mailboxes are; each side connects for itself.
pub(crate) trait Office: Send + 'static {
    /// With `shared`, the mailboxes of a cluster are received over one connection.
    async fn connect(
        &self,
        mailboxes: &[i64],
        size: usize,
        shared: bool,
    ) -> anyhow::Result<Rc<dyn Post>>;
}

struct SqlOffice {
    urls: String,
    connections: usize,
    at_most_once: bool,
}

impl Office for SqlOffice {
    async fn connect(
        &self,
        mailboxes: &[i64],
        size: usize,
        shared: bool,
    ) -> anyhow::Result<Rc<dyn Post>> {
        let options = dbos_client::Options {
            connections: self.connections,
            in_flight: CALLS_IN_FLIGHT_MAX,
            application_name: "dbos-bench".into(),
            ..dbos_client::Options::default()
        };
        let client = Client::connect_with(&self.urls.parse()?, options).await?;
        let stands = client.kind() == ServerKind::KernelDb;
        let messages = Messages::new(client);
        let mut options = StandOptions::default();
        if !shared {
            options = options.alone();
        }
        if self.at_most_once {
            options = options.at_most_once();
        }
        let inbox = |mailbox: &i64| {
            let inbox = messages.inbox_with(*mailbox, RECEIVE_MAX, options);
            (*mailbox, Mutex::new(inbox))
        };
        let inboxes = mailboxes.iter().filter(|_| stands).map(inbox).collect();
        Ok(Rc::new(SqlPost {
            messages,
            data: vec![7; size],
            inboxes,
        }))
    }
}

/// Rounds on a database: empties the mailboxes first, and finds them empty at the end.
pub(crate) async fn prepare(
    client: Client,
    spec: Spec,
    urls: String,
    connections: usize,
) -> anyhow::Result<Prepared> {
    ipc::install(&client).await?;
    let messages = Messages::new(client.clone());
    let last = match spec.shape {
        Shape::SendReceive => FIRST_RECEIVER + RECEIVERS - 1,
        _ => FIRST_RECEIVER + i64::from(spec.pairs) * spec.mailboxes() - 1,
    };
    for mailbox in FIRST_RECEIVER..=last {
        while take(&messages, mailbox).await? > 0 {}
    }
    let check = move |_| async move {
        let sql = "SELECT count(*) FROM message WHERE receiver_id BETWEEN $1 AND $2";
        let rows = client.read_all(sql, &[&FIRST_RECEIVER, &last]).await?;
        expect_equal("messages left", rows[0].get(0), 0)
    };
    if spec.shape == Shape::SendReceive {
        return Ok(Prepared::new(send_receive(messages, spec.size), check));
    }
    let office = SqlOffice {
        urls,
        connections,
        at_most_once: spec.at_most_once,
    };
    let (operation, responders) = rounds(office, spec).await?;
    Ok(Prepared::new(operation, check).keep(responders))
}

/// Rounds on a peer with mailboxes.
pub(crate) async fn prepare_mailboxes(office: impl Office, spec: Spec) -> anyhow::Result<Prepared> {
    refuse_send_receive(spec.shape)?;
    let (operation, responders) = rounds(office, spec).await?;
    Ok(Prepared::new(operation, |_| async { Ok(()) }).keep(responders))
}

fn refuse_send_receive(shape: Shape) -> anyhow::Result<()> {
    if shape == Shape::SendReceive {
        bail!("shape send-receive is for databases: use ping-pong");
    }
    Ok(())
}

/// Takes what there is without waiting; returns how many.
async fn take(messages: &Messages, mailbox: i64) -> dbos_client::Result<usize> {
    let received = messages.receive(mailbox, RECEIVE_MAX, Duration::ZERO);
    Ok(received.await?.len())
}

/// Sender n and receiver n share a mailbox that others use too, so a receive may bring another's message: what counts is
/// that every message is received once.
fn send_receive(messages: Messages, size: usize) -> Operation {
    operation(async move |n| {
        let receiver = FIRST_RECEIVER + (n % RECEIVERS as u64) as i64;
        let data = vec![n as u8; size];
        messages.send(receiver, n as i64, &data).await?;
        take(&messages, receiver).await?;
        Ok(())
    })
}

/// The operation, and the thread that answers.
async fn rounds(
    office: impl Office,
    spec: Spec,
) -> anyhow::Result<(Operation, Option<Background>)> {
    let groups: Vec<Vec<i64>> = (0..spec.pairs).map(|g| spec.group(g)).collect();
    let mine: Vec<i64> = match spec.shape {
        Shape::AllToAll => groups.concat(),
        _ => groups.iter().map(|group| group[0]).collect(),
    };
    let post = office.connect(&mine, spec.size, false).await?;
    let responders = match spec.shape {
        Shape::AllToAll => None,
        _ => Some(start_responders(office, spec, groups.clone())?),
    };
    let slots = groups.into_iter().map(Timed::new).collect();
    let operation = on_slots(slots, NO_PAIR, async move |_, slot: &mut Timed<i64>| {
        in_time(&mut slot.timer, round(&*post, &spec, &slot.group)).await
    });
    Ok((operation, responders))
}

/// The ends of one round at a time, and the timer of that round.
struct Timed<T> {
    group: Vec<T>,
    /// Moving a timer costs the generator less than making one.
    timer: Pin<Box<Sleep>>,
}

impl<T> Timed<T> {
    fn new(group: Vec<T>) -> Self {
        let timer = Box::pin(sleep(ROUND_TIMEOUT));
        Self { group, timer }
    }
}

async fn in_time(
    timer: &mut Pin<Box<Sleep>>,
    round: impl Future<Output = anyhow::Result<()>>,
) -> anyhow::Result<()> {
    timer
        .as_mut()
        .reset(tokio::time::Instant::now() + ROUND_TIMEOUT);
    match select(pin!(round), timer).await {
        Either::Left((result, _)) => result,
        Either::Right(_) => bail!(
            "no answer in {} s; on a database each mailbox that waits holds a connection, and connections_max bounds those",
            ROUND_TIMEOUT.as_secs()
        ),
    }
}

async fn round(post: &dyn Post, spec: &Spec, group: &[i64]) -> anyhow::Result<()> {
    let sender = group[0];
    match spec.shape {
        Shape::AllToAll => {
            let sends = group.iter().map(|from| async move {
                let others: Vec<i64> = group.iter().copied().filter(|to| to != from).collect();
                post.send_all(*from, &others, 1).await
            });
            let collect = group
                .iter()
                .map(|own| collect(post, *own, 0, group.len() - 1));
            try_join(try_join_all(sends), try_join_all(collect)).await?;
            Ok(())
        }
        _ => {
            let count = spec.per_link() as usize;
            post.exchange(sender, &group[1..], count).await
        }
    }
}

/// Receives until `count` messages are there, including `received` that already are.
async fn collect<P>(post: &P, mailbox: i64, mut received: usize, count: usize) -> anyhow::Result<()>
where
    P: Post + ?Sized,
{
    while received < count {
        received += post.receive(mailbox).await?;
        // A receive that finds its answer buffered must not starve the others.
        tokio::task::coop::consume_budget().await;
    }
    if received > count {
        bail!("{received} messages instead of {count}");
    }
    Ok(())
}

/// A thread on which every receiver of every group answers its group's sender.
fn start_responders(
    office: impl Office,
    spec: Spec,
    groups: Vec<Vec<i64>>,
) -> anyhow::Result<Background> {
    let (ready, is_ready) = mpsc::channel();
    let count = spec.per_link() as usize;
    let background = Background::start("responders", move || async move {
        let receivers: Vec<i64> = groups.iter().flat_map(|g| g[1..].to_vec()).collect();
        let shared = spec.shape == Shape::FanOutShared;
        let post = match office.connect(&receivers, spec.size, shared).await {
            Ok(post) => post,
            Err(error) => {
                let _ = ready.send(Err(error));
                return;
            }
        };
        let _ = ready.send(Ok(()));
        let answers = groups.into_iter().flat_map(|group| {
            let sender = group[0];
            let post = post.clone();
            let answer = move |own: i64| {
                let post = post.clone();
                async move {
                    collect(&*post, own, 0, count).await?;
                    loop {
                        post.exchange(own, &[sender], count).await?;
                    }
                }
            };
            group[1..].iter().copied().map(answer).collect::<Vec<_>>()
        });
        // A task each: a joined future would make the runtime poll its sockets once more for each message.
        let mut tasks = JoinSet::<anyhow::Result<()>>::new();
        for answer in answers {
            tasks.spawn_local(answer);
        }
        if let Some(Ok(Err(error))) = tasks.join_next().await {
            // The senders run into their timeout and tell.
            tracing::warn!(%error, "a receiver ended");
        }
    })?;
    is_ready.recv().context("the receivers' thread ended")??;
    Ok(background)
}

/// A connection on which a message is a request to its receiver.
pub(crate) trait Link: 'static {
    /// One round: all messages out, all responses in.
    async fn round(&mut self) -> anyhow::Result<()>;
}

/// Rounds of requests, over connections of their own.
pub(crate) async fn request_rounds<L: Link>(
    spec: Spec,
    connect: impl AsyncFn() -> anyhow::Result<L>,
) -> anyhow::Result<Operation> {
    refuse_send_receive(spec.shape)?;
    let mut groups = Vec::new();
    for _ in 0..spec.pairs {
        let mut group = Vec::new();
        for _ in 0..spec.links() {
            group.push(connect().await?);
        }
        groups.push(Timed::new(group));
    }
    Ok(on_slots(groups, NO_PAIR, async |_, slot: &mut Timed<L>| {
        let all = try_join_all(slot.group.iter_mut().map(L::round));
        in_time(&mut slot.timer, async { all.await.map(drop) }).await
    }))
}
