//! Prints messages without leasing them.

use std::io::Write;

use cli_console::exit::{tell, written};
use dbos_client::{Params, field};
use dbos_operation::{Failure, Result};
use ipc::mq::Queue;
use serde_json::Value;

use super::print;
use super::receive::{Format, POLL};

const PEEK_PAGE: u32 = 16;

/// Prints the oldest messages or dead letters of a queue. Without a limit, it goes on until Ctrl-C.
pub async fn peek(queue: &Queue, dead: bool, limit: Option<u32>, format: Format) -> Result<()> {
    if queue.name().starts_with("sub:") && !dead {
        tell(
            "this shows only what the subscription has fetched; `dbos topic subscribe` reads its topics",
        );
    }
    queue.sweep().await?;
    let sources: &[Source] = if dead {
        &[Source::DeadLetters]
    } else {
        &[Source::Messages, Source::Packed]
    };
    let mut pages = Vec::new();
    for (home, shard) in queue.shards() {
        pages.extend(sources.iter().map(|source| Page::new(home, shard, *source)));
    }
    let mut left = limit.map_or(u64::MAX, u64::from);
    while left > 0 {
        for page in pages
            .iter_mut()
            .filter(|page| page.rows.is_empty() && !page.is_last)
        {
            page.fetch(queue).await?;
        }
        let filled = pages.iter_mut().filter(|page| !page.rows.is_empty());
        let oldest = filled.min_by_key(|page| page.rows.last().map(|(sent_at, ..)| *sent_at));
        let Some((_, fields, payload)) = oldest.and_then(|page| page.rows.pop()) else {
            if limit.is_some() {
                break;
            }
            tokio::time::sleep(POLL).await;
            pages.iter_mut().for_each(|page| page.is_last = false);
            continue;
        };
        let out = &mut std::io::stdout().lock();
        written(match format {
            Format::Json => writeln!(out, "{}", print::with_payload(fields, &payload)),
            Format::Raw => print::raw(out, &payload, limit != Some(1)),
            Format::Line => {
                let state = fields[if dead { "reason" } else { "state" }].as_str();
                let state = dbos_text::escape::line(state.unwrap_or_default());
                writeln!(
                    out,
                    "{}\t{state}\t{}",
                    fields["id"],
                    print::one_line(&payload)
                )
            }
        })?;
        left -= 1;
    }
    Ok(())
}

#[derive(Clone, Copy, PartialEq)]
enum Source {
    Messages,
    Packed,
    DeadLetters,
}

/// The next messages of one shard.
struct Page<'a> {
    source: Source,
    home: &'a str,
    shard: &'a str,
    after: i64,
    is_last: bool,
    /// The oldest is last.
    rows: Vec<(std::time::SystemTime, Value, Vec<u8>)>,
}

impl<'a> Page<'a> {
    fn new(home: &'a str, shard: &'a str, source: Source) -> Self {
        Self {
            source,
            home,
            shard,
            after: 0,
            is_last: false,
            rows: Vec::new(),
        }
    }

    async fn fetch(&mut self, queue: &Queue) -> Result<()> {
        let (own, live) = (
            "WHERE home = $1 AND shard = $2 AND id > $3",
            "'state', state, 'due_at', due_at",
        );
        let (rows, fields) = match self.source {
            Source::Messages => (format!("mq.messages {own}"), live),
            Source::Packed => (format!("mq.packed_after($1, $2, $3, {PEEK_PAGE})"), live),
            Source::DeadLetters => (
                format!("mq.dead_letters {own}"),
                "'dead_at', dead_at, 'reason', reason",
            ),
        };
        let sql = format!(
            "SELECT id, sent_at, payload, headers::text, json_build_object('id', id, 'deliveries', deliveries, \
             'topic', topic, 'key', key, 'sent_at', sent_at, {fields})::text \
             FROM {rows} ORDER BY id LIMIT {PEEK_PAGE}"
        );
        let params: Params<'_> = &[&self.home, &self.shard, &self.after];
        let found = queue
            .broker()
            .client()
            .read(self.home, &sql, params)
            .await?;
        self.is_last = found.len() < PEEK_PAGE as usize;
        for row in found.iter().rev() {
            let (id, sent_at, payload) = (field(row, 0)?, field(row, 1)?, field(row, 2)?);
            let (headers, json): (Option<&str>, &str) = (field(row, 3)?, field(row, 4)?);
            let mut fields: Value = serde_json::from_str(json).map_err(Failure::new)?;
            fields["headers"] = ipc::mq::parse_headers(headers.unwrap_or("{}")).into();
            self.after = self.after.max(id);
            self.rows.push((sent_at, fields, payload));
        }
        Ok(())
    }
}
