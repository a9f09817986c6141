//! Money that moves between accounts in different partitions: half a transfer is seen by nobody, at no time.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use dbos_client::Client;

use super::history::{History, Outcome, outcome_of};
use super::load::stopped;
use super::{blocks, cluster};

const ACCOUNTS: u64 = 8;
const OPENING: i64 = 1000;
const TOTAL: i64 = ACCOUNTS as i64 * OPENING;
const LEVELS: [&str; 3] = ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"];

/// What a number says: from, to, amount.
fn transfer(number: u64) -> (i32, i32, i64) {
    let random = number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
    let from = random % ACCOUNTS;
    let to = (from + 1 + random / ACCOUNTS % (ACCOUNTS - 1)) % ACCOUNTS;
    (from as i32, to as i32, 1 + (random / 64 % 9) as i64)
}

pub async fn open(client: &Client) {
    for k in 0..ACCOUNTS as i32 {
        let sql = "INSERT INTO account VALUES ($1, $2)";
        client.call(k, sql, &[&k, &OPENING]).await.unwrap();
    }
    // What is read as of a second ago is to have them all.
    tokio::time::sleep(Duration::from_secs(1)).await;
}

/// As a procedure, numbered in a session.
pub async fn call(client: &Client, number: u64) -> Outcome {
    let (from, to, amount) = transfer(number);
    let sql = "SELECT move_money($1, $2, $3, $4)";
    let params: dbos_client::Params<'_> = &[&from, &to, &amount, &(number as i64)];
    outcome_of(&client.call(from, sql, params).await)
}

/// As a block, at each level in turn.
pub async fn block(connection: &tokio_postgres::Client, number: u64) -> Outcome {
    let (from, to, amount) = transfer(number);
    let level = LEVELS[(number / 6) as usize % LEVELS.len()];
    let statements = [
        format!("UPDATE account SET balance = balance - {amount} WHERE k = {from}"),
        format!("UPDATE account SET balance = balance + {amount} WHERE k = {to}"),
        format!("INSERT INTO moved VALUES ({number}, {from}, {to}, {amount})"),
    ];
    let begin = format!("BEGIN ISOLATION LEVEL {level}");
    blocks::block(connection, &begin, &statements, &mut Vec::new()).await
}

/// Sums all accounts at one node, again and again: in one statement, one by one in a block, and as of a second ago.
pub async fn total(url: String, node: u64, history: Arc<History>) {
    let one_by_one = (0..ACCOUNTS).map(|k| format!("SELECT balance FROM account WHERE k = {k}"));
    let one_by_one: Vec<String> = one_by_one.collect();
    let sum = "SELECT sum(balance) FROM account";
    let past = format!("{sum} AS OF SYSTEM TIME '-1s'");
    while !stopped(&history) {
        history.pace.pause().await;
        let Some(connection) = cluster::connect(&url).await else {
            continue;
        };
        for turn in 0.. {
            if stopped(&history) || connection.is_closed() {
                break;
            }
            let mut told = Vec::new();
            let answered = match turn % 3 {
                0 => {
                    let begin = "BEGIN READ ONLY";
                    let outcome = blocks::block(&connection, begin, &one_by_one, &mut told).await;
                    outcome == Outcome::Acknowledged
                }
                at => {
                    let sql = if at == 1 { sum } else { &past };
                    let answer = blocks::ask(&connection, sql).await;
                    answer.map(|answer| told = answer).is_ok()
                }
            };
            if answered {
                let total: i64 = told.iter().map(|text| text.parse::<i64>().unwrap()).sum();
                if total != TOTAL {
                    history.violation(format!(
                        "node {node} found {told:?} in the accounts, not {TOTAL}"
                    ));
                }
                history.totals.fetch_add(1, Ordering::Relaxed);
            }
            history.pace.pause().await;
        }
    }
}

/// The numbers of the transfers that happened, and accounts that hold something else than these left there.
pub async fn check(client: &Client) -> (Vec<u64>, Vec<String>) {
    // At one moment: a transfer of unknown outcome may still be under way.
    let sql = "SELECT number, sender, receiver, amount FROM moved
        UNION ALL SELECT (-1)::int8, k, k, balance FROM account ORDER BY 1, 2";
    let mut held = Vec::new();
    let mut right = [OPENING; ACCOUNTS as usize];
    let mut moved = Vec::new();
    for row in client.read_all(sql, &[]).await.unwrap() {
        let (from, to, amount): (i32, i32, i64) = (row.get(1), row.get(2), row.get(3));
        match u64::try_from(row.get::<_, i64>(0)) {
            Ok(number) => {
                right[from as usize] -= amount;
                right[to as usize] += amount;
                moved.push(number);
            }
            Err(_) => held.push(amount),
        }
    }
    let mut wrong = Vec::new();
    if held != right {
        wrong.push(format!("the accounts hold {held:?}, not {right:?}"));
    }
    (moved, wrong)
}
