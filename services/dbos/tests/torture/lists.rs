//! Transactions that read and grow lists in several partitions. Their history is judged by `isolation`, as the simulator's.
//!
//! Clients over plain connections walk from node to node and hand over what they have seen (`dbos.seen`), so all they do has
//! an order; or they stay at one node. Clients that number their requests have none over several partitions.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Instant;

use isolation::{Outcome, Step, Transaction};
use tokio_postgres::Client;
use tokio_postgres::types::ToSql;

use super::history::{History, outcome_of};
use super::load::stopped;
use super::{Order, blocks, cluster};

/// Lists in use at a time: one of each form in each partition.
const LISTS: u64 = 8;
/// Elements after which the next lists are used, so that reads stay short.
const ELEMENTS: u64 = 320;

/// What the clients were told.
pub struct Journal {
    start: Instant,
    elements: AtomicU64,
    clients: AtomicU64,
    transactions: Mutex<Vec<Transaction>>,
}

impl Default for Journal {
    fn default() -> Self {
        Self {
            start: Instant::now(),
            elements: AtomicU64::default(),
            clients: AtomicU64::default(),
            transactions: Mutex::default(),
        }
    }
}

impl Journal {
    pub fn now_us(&self) -> u64 {
        self.start.elapsed().as_micros() as u64
    }

    /// Somebody whose transactions have an order.
    fn client(&self) -> u64 {
        self.clients.fetch_add(1, Ordering::Relaxed)
    }

    fn list(&self, random: u64) -> u64 {
        self.elements.load(Ordering::Relaxed) / ELEMENTS * LISTS + random % LISTS
    }

    fn read(&self, random: u64) -> Step {
        Step::Read {
            list: self.list(random),
            found: Vec::new(),
        }
    }

    fn append(&self, random: u64) -> Step {
        Step::Append {
            list: self.list(random),
            element: self.elements.fetch_add(1, Ordering::Relaxed),
        }
    }

    /// Two to five steps.
    fn steps(&self, order: &mut Order) -> Vec<Step> {
        let only_reads = order.next().is_multiple_of(4);
        let steps = (0..2 + order.next() % 4).map(|_| match order.next() % 2 {
            0 if !only_reads => self.append(order.next()),
            _ => self.read(order.next()),
        });
        steps.collect()
    }

    fn note(&self, client: Option<u64>, begun_us: u64, outcome: Outcome, steps: Vec<Step>) {
        let mut transactions = self.transactions.lock().unwrap();
        let transaction = Transaction {
            id: transactions.len() as u64,
            client,
            begun_us,
            ended_us: self.now_us(),
            outcome,
            steps,
        };
        transactions.push(transaction);
    }

    /// Records a backup as one transaction that has read every list.
    pub fn note_backup(&self, during_us: Range<u64>, mut lists: isolation::Lists) {
        let read = |list| Step::Read {
            list,
            found: lists.remove(&list).unwrap_or_default(),
        };
        let steps = (0..=self.list(LISTS - 1)).map(read).collect();
        let mut transactions = self.transactions.lock().unwrap();
        let id = transactions.len() as u64;
        transactions.push(Transaction {
            id,
            client: None,
            begun_us: during_us.start,
            ended_us: during_us.end,
            outcome: Outcome::Acknowledged,
            steps,
        });
    }

    /// What is wrong, if anything is.
    pub fn check(&self, lists: &isolation::Lists) -> Vec<String> {
        let transactions = self.transactions.lock().unwrap();
        let checks = [
            isolation::complete(&transactions, lists),
            isolation::fresh(&transactions, lists),
            isolation::serializable(&transactions, lists),
        ];
        checks.into_iter().filter_map(Result::err).collect()
    }

    /// Transactions that were acknowledged, refused, and of unknown outcome.
    pub fn counts(&self) -> [usize; 3] {
        let transactions = self.transactions.lock().unwrap();
        let count = |outcome| transactions.iter().filter(|t| t.outcome == outcome).count();
        [Outcome::Acknowledged, Outcome::Refused, Outcome::Unknown].map(count)
    }
}

fn sql_of(step: &Step) -> String {
    match step {
        Step::Append { list, element } => format!("SELECT list_append({list}, {element})"),
        Step::Read { list, .. } => format!("SELECT list_read({list})"),
    }
}

fn elements(text: &str) -> Vec<u64> {
    text.split_whitespace()
        .map(|e| e.parse().unwrap())
        .collect()
}

/// The steps with what they found; without reads that nobody was told of.
fn told_steps(steps: Vec<Step>, told: &[String]) -> Vec<Step> {
    let told = steps
        .into_iter()
        .enumerate()
        .filter_map(|(at, step)| match step {
            Step::Append { .. } => Some(step),
            Step::Read { list, .. } => told.get(at).map(|text| Step::Read {
                list,
                found: elements(text),
            }),
        });
    told.collect()
}

/// Blocks, and implicit transactions of several statements, at one node after the other.
pub async fn walk(urls: Vec<String>, history: Arc<History>, seed: u64) {
    let (journal, mut order) = (&history.lists, Order(seed));
    let mut connections: BTreeMap<usize, Client> = BTreeMap::new();
    // Who it is, and what it has seen.
    let mut place: Option<(u64, String)> = None;
    while !stopped(&history) {
        history.pace.pause().await;
        let at = order.next() as usize % urls.len();
        if connections.get(&at).is_none_or(Client::is_closed) {
            connections.remove(&at);
            match cluster::connect(&urls[at]).await {
                Some(new) => drop(connections.insert(at, new)),
                None => continue,
            }
        }
        let connection = &connections[&at];
        let client = match &place {
            None => journal.client(),
            Some((client, seen)) => {
                let hand_over = format!("SET dbos.seen TO {seen}");
                if blocks::ask(connection, &hand_over).await.is_err() {
                    continue;
                }
                *client
            }
        };
        let (steps, begun_us) = (journal.steps(&mut order), journal.now_us());
        let statements: Vec<String> = steps.iter().map(sql_of).collect();
        let mut told = Vec::new();
        let outcome = match order.next() % 3 {
            0 => match blocks::ask(connection, &statements.join(";")).await {
                Ok(answers) => {
                    told = answers;
                    Outcome::Acknowledged
                }
                Err(outcome) => outcome,
            },
            _ => blocks::block(connection, "BEGIN", &statements, &mut told).await,
        };
        journal.note(Some(client), begun_us, outcome, told_steps(steps, &told));
        let shown = blocks::ask(connection, "SHOW dbos.seen").await;
        let seen = shown.ok().and_then(|shown| shown.into_iter().next());
        place = seen.map(|seen| (client, seen));
    }
}

/// Procedures over several partitions, each call numbered in a session.
pub async fn call(client: dbos_client::Client, history: Arc<History>, seed: u64) {
    let (journal, mut order) = (&history.lists, Order(seed));
    while !stopped(&history) {
        let steps = [
            journal.read(order.next()),
            journal.append(order.next()),
            journal.append(order.next()),
            journal.read(order.next()),
        ];
        let mut numbers = Vec::new();
        for step in &steps {
            match step {
                Step::Read { list, .. } => numbers.push(*list as i64),
                Step::Append { list, element } => numbers.extend([*list as i64, *element as i64]),
            }
        }
        let params: Vec<&(dyn ToSql + Sync)> = numbers.iter().map(|n| n as _).collect();
        let begun_us = journal.now_us();
        let sql = "SELECT list_work($1, $2, $3, $4, $5, $6)";
        let result = client.call(numbers[0], sql, &params).await;
        let told = match &result {
            Ok(rows) => rows[0].get::<_, String>(0),
            Err(_) => String::new(),
        };
        // Both reads, with nothing for the appends between them.
        let told: Vec<String> = match told.split_once(';') {
            Some((first, last)) => [first, "", "", last].map(str::to_owned).into(),
            None => Vec::new(),
        };
        let steps = told_steps(steps.into(), &told);
        journal.note(None, begun_us, outcome_of(&result), steps);
        history.pace.pause().await;
    }
}

/// What all lists hold, at one moment: a transaction of unknown outcome may still be under way.
pub async fn all(client: &dbos_client::Client) -> isolation::Lists {
    let sql = "SELECT list, 0::int8 AS place, elements FROM list_text
        UNION ALL SELECT list, place, element::text FROM list_row ORDER BY list, place";
    let mut lists = isolation::Lists::new();
    for row in client.read_all(sql, &[]).await.unwrap() {
        let list = lists.entry(row.get::<_, i64>(0) as u64).or_default();
        list.extend(elements(row.get(2)));
    }
    lists
}
