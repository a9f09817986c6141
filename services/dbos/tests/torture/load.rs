//! The work that goes on while nodes fail: tasks, messages, registers, through sessions and through plain connections.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use dbos_client::{Client, Options};
use ipc::{Inbox, Messages};
use scheduler::{Policy, Registration, Scheduler};
use tokio::task::JoinHandle;

use super::history::{History, Outcome, outcome_of};
use super::{Order, blocks, cluster, lists, money};

const KEYS: u64 = 16;
/// Mailboxes of plain connections, which nobody empties.
const PLAIN_MAILBOXES: i64 = 1000;
pub const REGISTERS: usize = 8;
const SLOTS: i32 = 1 << 27;
/// Between two reads of one register at one node, sent whether the earlier ones were answered or not.
const READ_EVERY: Duration = Duration::from_millis(100);
/// Reads sent to one node and not answered.
const READS_MAX: usize = 128;

/// What a number's remainder by 6 says. The last two are sent over plain connections, the others in sessions.
fn kind(number: u64) -> Kind {
    match number % 6 {
        0 => Kind::Task,
        1 | 2 => Kind::Message,
        3 => Kind::Transfer,
        4 => Kind::PlainMessage,
        _ => Kind::PlainTransfer,
    }
}

#[derive(PartialEq)]
enum Kind {
    Task,
    Message,
    Transfer,
    PlainMessage,
    PlainTransfer,
}

impl Kind {
    fn is_plain(&self) -> bool {
        matches!(self, Kind::PlainMessage | Kind::PlainTransfer)
    }
}

fn key(number: u64) -> i64 {
    (number / 6 % KEYS) as i64
}

pub fn mailbox(number: u64) -> Option<i64> {
    match kind(number) {
        Kind::Message => Some(key(number)),
        Kind::PlainMessage => Some(PLAIN_MAILBOXES + key(number)),
        Kind::Task | Kind::Transfer | Kind::PlainTransfer => None,
    }
}

pub async fn client(urls: &[String]) -> Client {
    let options = Options {
        deadline: Duration::from_secs(20),
        // Work goes on with the next leader while the last one is paused and may wake up any moment.
        ping_timeout: Duration::from_millis(700),
        ..Options::default()
    };
    Client::connect_with(&urls.join(",").parse().unwrap(), options)
        .await
        .unwrap()
}

/// Tables, procedures, workers and registers.
pub async fn install(client: &Client) {
    scheduler::install(client).await.unwrap();
    ipc::install(client).await.unwrap();
    let transactions = ("transactions.sql", include_str!("transactions.sql"));
    client.install_schema(&[transactions]).await.unwrap();
    money::open(client).await;
    let tables = "CREATE TABLE register (k int4 PRIMARY KEY, v int8 NOT NULL)";
    client.script(tables).await.unwrap();
    client
        .script("CREATE TABLE probe (k int4 PRIMARY KEY, n int8 NOT NULL)")
        .await
        .unwrap();
    for k in 0..cluster::PARTITIONS as i32 {
        client
            .call(k, "INSERT INTO probe VALUES ($1, 0)", &[&k])
            .await
            .unwrap();
    }
    for k in 0..REGISTERS as i32 {
        client
            .call(k, "INSERT INTO register VALUES ($1, 0)", &[&k])
            .await
            .unwrap();
    }
    for key in 0..KEYS as i32 {
        let worker = Registration {
            key,
            worker_id: 1,
            slots: SLOTS,
            shard: 0,
            url: None,
        };
        Scheduler::new(client.clone())
            .register(&worker)
            .await
            .unwrap();
    }
}

/// Everybody at work until `history.stop`. `urls` are those of the nodes from 1 on.
pub async fn start(
    urls: &[String],
    history: &Arc<History>,
    order: &mut Order,
) -> Vec<JoinHandle<()>> {
    let mut tasks = Vec::new();
    for n in 0..6 {
        let (client, transfers) = (client(urls).await, n >= 2);
        tasks.push(tokio::spawn(numbered(client, transfers, history.clone())));
    }
    for register in 0..REGISTERS {
        tasks.push(tokio::spawn(write(
            client(urls).await,
            register,
            history.clone(),
        )));
    }
    tasks.push(tokio::spawn(receive(client(urls).await, history.clone())));
    let receiving = Messages::new(client(urls).await);
    for mailbox in (1..KEYS as i64).step_by(4) {
        let inbox = receiving.inbox(mailbox, 100);
        tasks.push(tokio::spawn(stand(inbox, history.clone())));
    }
    for (node, url) in (1..).zip(urls.to_vec()) {
        tasks.push(tokio::spawn(plain(url.clone(), history.clone())));
        for register in 0..REGISTERS {
            let reading = read(url.clone(), node, register, history.clone());
            tasks.push(tokio::spawn(reading));
        }
        tasks.push(tokio::spawn(sum(url.clone(), node, history.clone())));
        tasks.push(tokio::spawn(money::total(
            url.clone(),
            node,
            history.clone(),
        )));
        let stays = lists::walk(vec![url], history.clone(), order.next());
        tasks.push(tokio::spawn(stays));
    }
    for _ in 0..3 {
        let walks = lists::walk(urls.to_vec(), history.clone(), order.next());
        tasks.push(tokio::spawn(walks));
        let calls = lists::call(client(urls).await, history.clone(), order.next());
        tasks.push(tokio::spawn(calls));
    }
    tasks
}

pub fn stopped(history: &History) -> bool {
    history.stop.load(Ordering::Relaxed)
}

/// The next number of the kinds that `wanted` takes; others are left out, and so never sent.
fn next(history: &History, wanted: impl Fn(&Kind) -> bool) -> u64 {
    loop {
        let number = history.number();
        if wanted(&kind(number)) {
            return number;
        }
    }
}

/// Tasks, messages and, with `transfers`, those, each call numbered in a session. A gateway that is paused in a transaction keeps
/// its accounts locked for 5 s, in which everybody who moves money may come to wait: the others must go on.
async fn numbered(client: Client, transfers: bool, history: Arc<History>) {
    let (scheduler, messages) = (
        Scheduler::new(client.clone()),
        Messages::new(client.clone()),
    );
    while !stopped(&history) {
        let number = next(&history, |kind| match kind {
            Kind::Transfer => transfers,
            _ => !kind.is_plain(),
        });
        let outcome = match mailbox(number) {
            Some(mailbox) => outcome_of(&messages.send(mailbox, 0, &number.to_be_bytes()).await),
            None if kind(number) == Kind::Task => {
                let key = key(number) as i32;
                outcome_of(&scheduler.schedule(Policy::Fifo, key, number as i64).await)
            }
            None => money::call(&client, number).await,
        };
        history.note(number, outcome);
        history.pace.pause().await;
    }
}

/// Messages and transfers over a plain connection to one node, which has no numbers: what is lost on the way is of unknown
/// outcome.
async fn plain(url: String, history: Arc<History>) {
    while !stopped(&history) {
        let Some(connection) = cluster::connect(&url).await else {
            history.pace.pause().await;
            continue;
        };
        while !stopped(&history) && !connection.is_closed() {
            let number = next(&history, Kind::is_plain);
            let outcome = match mailbox(number) {
                Some(mailbox) => send(&connection, mailbox, number).await,
                None => money::block(&connection, number).await,
            };
            history.note(number, outcome);
            history.pace.pause().await;
        }
    }
}

async fn send(connection: &tokio_postgres::Client, mailbox: i64, number: u64) -> Outcome {
    let sql = format!("SELECT msg_send({mailbox}::int8, 0::int8, '\\x{number:016x}'::bytea)");
    match blocks::ask(connection, &sql).await {
        Ok(_) => Outcome::Acknowledged,
        Err(outcome) => outcome,
    }
}

/// Empties every other mailbox of the sessions' messages, again and again.
async fn receive(client: Client, history: Arc<History>) {
    let messages = Messages::new(client);
    while !stopped(&history) {
        for mailbox in (0..KEYS as i64).step_by(2) {
            let result = messages.receive(mailbox, 100, Duration::ZERO).await;
            match &result {
                Ok(received) => received
                    .iter()
                    .for_each(|m| history.received(number_of(&m.data))),
                Err(_) if outcome_of(&result) == Outcome::Unknown => history.leaks(mailbox),
                Err(_) => {}
            }
            history.pace.pause().await;
        }
    }
}

/// Receives through a standing call. No error excuses a lost message here.
async fn stand(mut inbox: Inbox, history: Arc<History>) {
    let note = |received: Vec<ipc::Message>| {
        for message in received {
            history.received(number_of(&message.data));
        }
    };
    while !stopped(&history) {
        match inbox.receive(READ_EVERY).await {
            Ok(received) => note(received),
            Err(_) => history.pace.pause().await,
        }
    }
    note(inbox.finish().await.unwrap());
}

fn number_of(data: &[u8]) -> u64 {
    u64::from_be_bytes(data.try_into().unwrap())
}

/// The one writer of a register.
async fn write(client: Client, register: usize, history: Arc<History>) {
    let key = register as i32;
    for value in 1.. {
        if stopped(&history) {
            return;
        }
        history.write_begins(register, value);
        let sql = "UPDATE register SET v = $2 WHERE k = $1";
        match client.call(key, sql, &[&key, &value]).await {
            Ok(_) => history.write_acknowledged(register, value),
            // It may still be on its way, behind whatever is sent after it: this register is not written again.
            Err(error) if error.is_unknown() => return,
            Err(_) => {}
        }
        history.pace.pause().await;
    }
}

/// Reads a register at one node, whether it answers or not: what it was asked while it was paused or cut off it may only
/// answer rightly. On a connection of its own, so that no read waits for one of another partition.
async fn read(url: String, node: u64, register: usize, history: Arc<History>) {
    let sql = format!("SELECT v FROM register WHERE k = {register}");
    while !stopped(&history) {
        let Some(connection) = cluster::connect(&url).await else {
            history.pace.pause_at_least(READ_EVERY).await;
            continue;
        };
        let connection = Arc::new(connection);
        while !stopped(&history) && !connection.is_closed() {
            if Arc::strong_count(&connection) < READS_MAX {
                let (connection, history, sql) = (connection.clone(), history.clone(), sql.clone());
                tokio::spawn(async move {
                    let began = history.read_begins(register);
                    if let Some(value) = number(&connection, &sql).await {
                        history.read_ends(register, began, value, node);
                    }
                });
            }
            history.pace.pause_at_least(READ_EVERY).await;
        }
    }
}

/// Sums all registers at one node: a read over all partitions.
async fn sum(url: String, node: u64, history: Arc<History>) {
    while !stopped(&history) {
        if let Some(connection) = cluster::connect(&url).await {
            while !stopped(&history) && !connection.is_closed() {
                let began = history.sum_begins();
                let sum = number(&connection, "SELECT sum(v)::int8 FROM register");
                if let Ok(Some(value)) = tokio::time::timeout(Duration::from_secs(8), sum).await {
                    history.sum_ends(began, value, node);
                }
                history.pace.pause_at_least(READ_EVERY).await;
            }
        }
        history.pace.pause().await;
    }
}

/// The first field of the first row.
pub async fn number(connection: &tokio_postgres::Client, sql: &str) -> Option<i64> {
    let messages = connection.simple_query(sql).await.ok()?;
    messages.iter().find_map(|message| match message {
        tokio_postgres::SimpleQueryMessage::Row(row) => row.get(0)?.parse().ok(),
        _ => None,
    })
}

/// What is wrong in the end.
pub async fn check(client: &Client, history: &History) -> Vec<String> {
    let mut rows = Vec::new();
    for row in client
        .read_all("SELECT task_id FROM task", &[])
        .await
        .unwrap()
    {
        rows.push(row.get::<_, i64>(0) as u64);
    }
    for row in client
        .read_all("SELECT data FROM message", &[])
        .await
        .unwrap()
    {
        rows.push(number_of(row.get(0)));
    }
    let (moved, mut wrong) = money::check(client).await;
    rows.extend(moved);
    wrong.extend(history.check(&rows, mailbox));
    wrong.extend(history.lists.check(&lists::all(client).await));
    // A scheduling call that ran twice would have taken two slots for one task.
    let sql =
        "SELECT (SELECT sum(slots - capacity) FROM worker)::int8, (SELECT count(*) FROM task)";
    let row = &client.read_all(sql, &[]).await.unwrap()[0];
    let (slots, tasks): (i64, i64) = (row.get(0), row.get(1));
    if slots != tasks {
        wrong.push(format!("{tasks} tasks took {slots} slots"));
    }
    wrong
}
