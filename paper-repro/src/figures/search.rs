//! Selective searches through GIN indexes, beside PostgreSQL.

use std::time::{Duration, Instant};

use anyhow::ensure;
use dbos_client::{Client, Options, first_field};

use super::runs::{self, ONE, POSTGRES};
use super::{FURTHER, Figure, Plan, chart, number};
use crate::action::{Outcome, block_on};
use crate::plan::Point;
use crate::quiet::Quiet;
use crate::scale::Scale;
use crate::systems::{System, Systems};

/// The rows that each search finds.
const MATCHES: i32 = 10;
const ROWS_PER_INSERT: i32 = 2000;
const LOAD_TIMEOUT_MS: u32 = 600_000;
/// As PostgreSQL's `shared_buffers`.
const CACHE_BYTES: u32 = 1 << 30;
const INDEXED: [&str; 4] = [
    "words",
    "title gin_trgm_ops",
    "tags",
    "facts jsonb_path_ops",
];
/// Labels, and conditions for the topic $1. A search's index is its x.
const SEARCHES: [(&str, &str); 5] = [
    (
        "one word",
        "words @@ to_tsquery('english', 'topic' || $1::int4)",
    ),
    (
        "two words",
        "words @@ to_tsquery('english', 'report & topic' || $1::int4)",
    ),
    (
        "substring",
        "title LIKE '%' || substr(md5($1::int4::text), 2, 11) || '%'",
    ),
    ("array", "tags @> ARRAY[-1, $1::int4]"),
    (
        "jsonb",
        "facts @> jsonb_build_object('kind', 'report', 'topic', $1::int4)",
    ),
];

pub const FIGURE: Figure = Figure {
    name: "search",
    title: "Searches through GIN indexes",
    unit: "searches/s",
    plan,
    view: |data| chart::cases(data, &[[ONE, POSTGRES]]),
    ..FURTHER
};

fn topics(scale: Scale) -> i32 {
    scale.one_of(ROWS_PER_INSERT, 1_000_000) / MATCHES
}

/// Returns false if the documents were there already.
async fn load(url: &str, topics: i32) -> anyhow::Result<bool> {
    let deadline = Duration::from_millis(LOAD_TIMEOUT_MS.into());
    let options = Options {
        deadline,
        ..Options::default()
    };
    let client = Client::connect_with(&url.parse()?, options).await?;
    let is_loaded = "SELECT to_regclass('document_facts_idx') IS NOT NULL";
    if first_field(&client.read_all(is_loaded, &[]).await?)? {
        return Ok(false);
    }
    client.script(include_str!("search.sql")).await?;
    for first in (0..topics * MATCHES).step_by(ROWS_PER_INSERT as usize) {
        let last = first + ROWS_PER_INSERT - 1;
        client
            .script(&format!("SELECT add_documents({first}, {last}, {topics})"))
            .await?;
    }
    for key in INDEXED {
        client
            .script(&format!("CREATE INDEX ON document USING gin ({key})"))
            .await?;
    }
    client.script("VACUUM ANALYZE document").await?;
    Ok(true)
}

/// Returns the number of searches, and their rate.
async fn search(url: &str, condition: &str, scale: Scale) -> anyhow::Result<(u64, f64)> {
    let client = Client::connect(&url.parse()?).await?;
    let sql = format!("SELECT sum(id) FROM document WHERE {condition}");
    let (topics, duration) = (topics(scale), runs::duration(scale, 1000));
    let (mut topic, mut result) = (0, (0, 0.0));
    // The first pass is the warm-up.
    for time in [duration, duration] {
        let (start, mut count) = (Instant::now(), 0);
        while start.elapsed() < time {
            topic = (topic + 7919) % topics;
            let sum: i64 = first_field(&client.read_all(&sql, &[&topic]).await?)?;
            let expected: i32 = (0..MATCHES).map(|n| n * topics + topic).sum();
            ensure!(
                sum == i64::from(expected),
                "topic {topic} has other documents"
            );
            count += 1;
        }
        result = (count, count as f64 / start.elapsed().as_secs_f64());
    }
    Ok(result)
}

fn run(systems: &mut Systems, system: &System, x: f64, scale: Scale) -> anyhow::Result<Outcome> {
    if *system != System::Postgres {
        systems.prepared(system, |_, cluster| {
            cluster.set("block_cache_bytes", CACHE_BYTES)?;
            cluster.set("statement_timeout_ms", LOAD_TIMEOUT_MS)
        })?;
    }
    let target = systems.target(system)?;
    let (url, version) = (target.urls.concat(), block_on(target.version())??);
    if block_on(load(&url, topics(scale)))?? {
        Quiet::new().wait();
    }
    let (count, rate) = block_on(search(&url, SEARCHES[x as usize].1, scale))??;
    Ok(runs::outcome(count, [(x, rate)], &version))
}

fn plan(scale: Scale) -> Plan {
    let mut points = Vec::new();
    for (x, (label, _)) in (0..).map(f64::from).zip(SEARCHES) {
        for (series, system) in [
            (ONE, System::own("search", 1)),
            (POSTGRES, System::Postgres),
        ] {
            let action = move |systems: &mut Systems| run(systems, &system, x, scale);
            let point = Point::new(series, x, Box::new(action)).labelled(label);
            points.push(runs::planned(point, runs::duration(scale, 1000), 1000));
        }
    }
    let ours = format!(
        "One client runs prepared searches, of which each finds {MATCHES} of {} rows. The searches \
         for two words, an array and jsonb also name a term that every row has. Both servers have \
         the same four GIN indexes and a cache of 1 GiB. Every result is checked.",
        number((topics(scale) * MATCHES).into())
    );
    Plan::new(ours, points, scale.one_of(10, 100))
}
