//! `dbos provenance events`: the partitions' change feeds, merged by time.
//!
//! A consumer's position moves only after the events before it were written to standard output. A
//! command that is killed therefore repeats events, and skips none.

use std::collections::{BTreeMap, VecDeque};
use std::io::Write;
use std::time::Duration;

use clap::Args;
use cli_console::exit::{tell, written};
use cli_console::output::report;
use dbos_client::{Client, Params, field};
use dbos_operation::{Failure, Result};
use dbos_text::escape;
use provenance::statements;

use super::capture::{self, Table};

const POLL: Duration = Duration::from_millis(200);

#[derive(Args)]
pub struct EventsArgs {
    /// Print only the events of this table
    #[arg(long)]
    table: Option<String>,
    /// Keep printing new events until Ctrl-C
    #[arg(short, long)]
    follow: bool,
    /// Continue where this consumer stopped, and keep events for it; this needs a superuser
    ///
    /// Writers are refused if a consumer falls too far behind. `dbos provenance rm-consumer`
    /// removes one.
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    consumer: Option<String>,
}

struct Event {
    position: i64,
    micros: i64,
    /// `None` if the event is not among those that were asked for.
    text: Option<String>,
}

struct Partition {
    /// Of the last event that has left `page`.
    position: i64,
    acked: Option<i64>,
    /// Where this round of reading ends.
    end: i64,
    page: VecDeque<Event>,
}

impl Partition {
    fn needs_page(&self) -> bool {
        self.page.is_empty() && self.position < self.end
    }
}

struct Feed<'a> {
    client: &'a Client,
    table: Option<String>,
    consumer: Option<String>,
    json: bool,
    partitions: BTreeMap<i32, Partition>,
}

pub async fn run(client: &Client, args: EventsArgs, json: bool) -> Result<()> {
    let table = match &args.table {
        Some(name) => Some(Table::find(client, name).await?),
        None => None,
    };
    if let Some(Table {
        name, level: None, ..
    }) = &table
    {
        tell(format!(
            "dbos: {name} is not captured, so it has no new events"
        ));
    }
    let mut feed = Feed {
        client,
        table: table.map(|table| table.name),
        consumer: args.consumer,
        json,
        partitions: BTreeMap::new(),
    };
    loop {
        feed.find_ends().await?;
        // This registers a new consumer before anything is printed.
        feed.ack().await?;
        while feed
            .partitions
            .values()
            .any(|p| p.position < p.end || !p.page.is_empty())
        {
            feed.fetch().await?;
            written(feed.print())?;
            feed.ack().await?;
        }
        if !args.follow {
            return Ok(());
        }
        tokio::time::sleep(POLL).await;
    }
}

impl Feed<'_> {
    /// Also finds the partitions that were added.
    async fn find_ends(&mut self) -> dbos_client::Result<()> {
        let params: Params = &[&self.consumer];
        for row in self.client.read_all(statements::POSITIONS, params).await? {
            let start = Partition {
                position: field(&row, 1)?,
                acked: None,
                end: 0,
                page: VecDeque::new(),
            };
            self.partitions.entry(field(&row, 0)?).or_insert(start).end = field(&row, 2)?;
        }
        Ok(())
    }

    async fn fetch(&mut self) -> dbos_client::Result<()> {
        for (id, partition) in self.partitions.iter_mut().filter(|(_, p)| p.needs_page()) {
            let params: Params = &[id, &partition.position, &self.table, &self.json];
            for row in self.client.read_all(statements::FEED, params).await? {
                partition.page.push_back(Event {
                    position: field(&row, 0)?,
                    micros: field(&row, 1)?,
                    text: field(&row, 2)?,
                });
            }
            // The caller may see none of the remaining events.
            if partition.page.is_empty() {
                partition.position = partition.end;
            }
        }
        Ok(())
    }

    /// Prints the oldest events, until a partition may have an older one that is not fetched.
    fn print(&mut self) -> std::io::Result<()> {
        let mut out = std::io::BufWriter::new(std::io::stdout().lock());
        while !self.partitions.values().any(Partition::needs_page) {
            let waiting = self.partitions.values_mut().filter(|p| !p.page.is_empty());
            let oldest = waiting.min_by_key(|p| p.page[0].micros);
            let Some((event, partition)) = oldest.and_then(|p| Some((p.page.pop_front()?, p)))
            else {
                break;
            };
            partition.position = event.position;
            match event.text {
                Some(text) if self.json => writeln!(out, "{text}")?,
                Some(text) => writeln!(out, "{}", escape::line(&text))?,
                None => {}
            }
        }
        out.flush()
    }

    async fn ack(&mut self) -> Result<()> {
        let Some(consumer) = &self.consumer else {
            return Ok(());
        };
        for (id, partition) in &mut self.partitions {
            if partition.acked != Some(partition.position) {
                // It may be repeated, as a read may.
                let params: Params = &[consumer, id, &partition.position];
                self.client.read_all(statements::ACK, params).await?;
                partition.acked = Some(partition.position);
            }
        }
        Ok(())
    }
}

pub async fn drop_consumer(client: &Client, name: &str, json: bool) -> Result<()> {
    let consumers = capture::consumers(client).await?;
    if !consumers
        .rows
        .iter()
        .any(|row| row[0].as_deref() == Some(name))
    {
        return Err(Failure::not_found(format!("no such consumer: {name}"))
            .hint("`dbos provenance status` lists the consumers"));
    }
    client.read_all(statements::DROP_CONSUMER, &[&name]).await?;
    let result = serde_json::json!({"consumer": name, "dropped": true});
    report(json, result, format!("dropped the consumer {name}"));
    Ok(())
}
