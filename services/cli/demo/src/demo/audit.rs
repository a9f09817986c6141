//! Compares what was acknowledged with the tables and the files, after the pipeline has ended.

use dbos_operation::Result;
use serde_json::{Value, json};

use super::ledger::{Counts, Ledger};
use super::pipeline::{Pipeline, SHOPS, order_line, orders_of};
use super::web_shop;

/// One file for each shop, and the report.
const FILES: usize = SHOPS.len() + 1;
/// More than any of these files has.
const FILE_BYTES_MAX: i64 = 1 << 20;

pub struct Audit {
    pub orders: Counts,
    pub tasks: i64,
    /// Tasks with exactly one successful attempt.
    pub tasks_once: i64,
    /// Files with the expected content.
    pub files_intact: usize,
}

impl Audit {
    /// `ledger` has the web shop's orders. All `tasks` have succeeded, so the queue has also
    /// acknowledged every order of the other shops.
    pub async fn take(pipeline: &Pipeline, mut ledger: Ledger, tasks: i64) -> Result<Self> {
        let mut files_intact = 0;
        for (index, shop) in SHOPS.into_iter().enumerate() {
            orders_of(index).for_each(|order| ledger.acknowledged(order));
            let lines = orders_of(index).map(|order| order_line(order, shop) + "\n");
            let content = read(pipeline, &format!("/orders/{shop}.csv")).await?;
            files_intact += usize::from(content == lines.collect::<String>().as_bytes());
        }
        let sql = "SELECT order_no, shop, cents FROM shop.sale";
        let sales = pipeline.client.read_all(sql, &[]).await?;
        let mut total_cents = 0;
        for sale in &sales {
            let (order, shop, cents): (i64, &str, i64) = (sale.get(0), sale.get(1), sale.get(2));
            let order = order.unsigned_abs();
            // An order that was booked with other values counts as lost.
            if format!("{order},{shop},{cents}") == order_line(order, shop_of(order)) {
                ledger.found(order);
            }
            total_cents += cents;
        }
        let report = read(pipeline, "/reports/total.json").await?;
        let report: Value = serde_json::from_slice(&report).unwrap_or_default();
        files_intact += usize::from(report == json!({"orders": sales.len(), "cents": total_cents}));
        let successes = pipeline.one_row(include_str!("sql/successes.sql")).await?;
        Ok(Self {
            orders: ledger.counts(),
            tasks,
            tasks_once: successes.get(0),
            files_intact,
        })
    }

    pub fn is_clean(&self) -> bool {
        let Counts {
            lost,
            doubled,
            foreign,
            ..
        } = self.orders;
        [lost, doubled, foreign] == [0; 3]
            && self.tasks_once == self.tasks
            && self.files_intact == FILES
    }

    pub fn print(&self) {
        println!("orders: {}", self.orders);
        println!(
            "tasks:  {} of {} succeeded exactly once",
            self.tasks_once, self.tasks
        );
        println!(
            "files:  {} of {FILES} have the expected content",
            self.files_intact
        );
    }
}

fn shop_of(order: u64) -> &'static str {
    let index = (0..SHOPS.len()).find(|index| orders_of(*index).contains(&order));
    index.map_or(web_shop::NAME, |index| SHOPS[index])
}

async fn read(pipeline: &Pipeline, path: &str) -> Result<Vec<u8>> {
    Ok(pipeline.files.read(path, 0, FILE_BYTES_MAX).await?.into())
}
