//! Seeded events of a month: jobs that turn files into files, users who read files, transactions
//! on rows, and messages. A few files and rows are far more popular than the rest.

use std::ops::Range;

use anyhow::Result;
use datafusion::arrow::array::RecordBatch;
use fastrand::Rng;

use crate::archive::columns::{DAY, SECOND, format_time, int4s, int8s, schema, texts, times};
use crate::archive::segment::FEED;

const USERS: usize = 500;
const WORKERS: usize = 100;
const PIPELINES: usize = 50;
const QUEUES: usize = 20;
const EVENTS_PER_FILE: usize = 200;
/// In each of the applications' tables.
const EVENTS_PER_ROW: usize = 200;
/// The last four are the applications'.
const TABLES: [&str; 9] = [
    "public.directory",
    "public.localized_file",
    "mq.message",
    "sched.job",
    "sched.attempt",
    "public.account",
    "public.cart",
    "public.profile",
    "public.stock",
];

#[derive(Clone, Copy)]
pub struct Workload {
    pub events: usize,
    pub seed: u64,
    pub ends_at: i64,
}

#[derive(Clone, Copy, Default)]
struct Transaction {
    id: i64,
    at: i64,
    user: usize,
    job: Option<usize>,
}

struct Event {
    transaction: Transaction,
    kind: &'static str,
    table: &'static str,
    key: String,
    images: [Option<String>; 2],
}

struct Generator {
    workload: Workload,
    random: Rng,
    transaction: Transaction,
    events: Vec<Event>,
}

impl Workload {
    /// The events with these numbers, with the columns of the change feed.
    pub fn generate(self, numbers: Range<usize>) -> Result<RecordBatch> {
        let random = Rng::with_seed(self.seed.wrapping_add(numbers.start as u64)).fork();
        let mut all = Generator {
            workload: self,
            random,
            transaction: Transaction::default(),
            events: Vec::new(),
        };
        while all.events.len() < numbers.len() {
            let number = numbers.start + all.events.len();
            let user = all.random.usize(..USERS);
            all.transaction = Transaction {
                at: self.time_of(number),
                user,
                ..Transaction::default()
            };
            match all.random.u8(..100) {
                _ if number < self.files() => all.create_file(number),
                0..15 => all.run_job(number),
                15..30 => all.read_file(),
                30..55 => all.pass_message(number),
                _ => all.change_rows(),
            }
        }
        to_batch(&all.events[..numbers.len()], numbers)
    }

    fn files(self) -> usize {
        self.events / EVENTS_PER_FILE
    }

    /// No event is 20 to 80 minutes old, so that "the last hour" stays the same during a run.
    fn time_of(self, number: usize) -> i64 {
        let age = (self.events - number) as i64 * (30 * DAY / self.events as i64);
        self.ends_at
            - age
            - if age > 1200 * SECOND {
                3600 * SECOND
            } else {
                0
            }
    }
}

/// A JSON object with more fields.
fn with(object: &str, fields: &str) -> Option<String> {
    Some(format!("{}, {fields}}}", object.trim_end_matches('}')))
}

impl Generator {
    fn begin(&mut self) {
        self.transaction.id = self.random.i64(0..);
        self.transaction.at += self.random.i64(1000..100_000);
    }

    fn add(
        &mut self,
        kind: &'static str,
        table: &'static str,
        key: &str,
        images: [Option<String>; 2],
    ) {
        self.events.push(Event {
            transaction: self.transaction,
            kind,
            table,
            key: key.into(),
            images,
        });
    }

    /// A number below `count`. The first hundredth gets a tenth of the choices.
    fn popular(&mut self, count: usize) -> usize {
        (self.random.f64().powi(2) * count as f64) as usize
    }

    fn entry(&mut self, kind: &'static str, file: usize, versions: [Option<usize>; 2]) {
        let key =
            format!(r#"{{"home": 0, "name": "{file}", "parent": "/data", "user_name": "lab"}}"#);
        let row = |version| {
            with(
                &key,
                &format!(r#""kind": 1, "file_id": {file}, "version": {version}"#),
            )
        };
        self.add(
            kind,
            "public.directory",
            &key,
            versions.map(|version| version.and_then(row)),
        );
    }

    fn blocks(&mut self, kind: &'static str, file: usize) {
        self.begin();
        for block in 0..=file % 4 {
            let key = format!(r#"{{"home": 0, "file_id": {file}, "block_no": {block}}}"#);
            let row = (kind != "read").then(|| key.clone());
            self.add(kind, "public.localized_file", &key, [row.clone(), row]);
        }
    }

    fn create_file(&mut self, file: usize) {
        self.begin();
        self.entry("insert", file, [None, Some(0)]);
    }

    fn read_file(&mut self) {
        let file = self.popular(self.workload.files());
        self.blocks("read", file);
    }

    fn run_job(&mut self, job: usize) {
        let (user, pipeline) = (self.transaction.user, self.random.usize(..PIPELINES));
        let key = format!(r#"{{"pool": 0, "job_id": {job}}}"#);
        let names = format!(r#""name": "pipeline-{pipeline}", "user_name": "u{user}""#);
        self.begin();
        self.add("insert", "sched.job", &key, [None, with(&key, &names)]);
        let started = format_time(self.transaction.at);
        self.transaction.job = Some(job);
        self.read_file();
        self.read_file();
        let output = self.random.usize(..self.workload.files());
        self.blocks("update", output);
        self.entry("update", output, [Some(0), Some(job)]);
        self.transaction.job = None;
        self.begin();
        let (worker, finished) = (
            self.random.usize(..WORKERS),
            format_time(self.transaction.at),
        );
        let ended = format!(r#"{names}, "started_at": "{started}", "finished_at": "{finished}""#);
        let attempt = format!(r#"{ended}, "task_index": 0, "attempt": 1, "worker_id": {worker}"#);
        self.add(
            "delete",
            "sched.attempt",
            &key,
            [with(&key, &attempt), None],
        );
        let succeeded = format!(r#"{ended}, "state": "succeeded""#);
        self.add("delete", "sched.job", &key, [with(&key, &succeeded), None]);
    }

    fn row(&mut self, changes: bool) {
        let table = TABLES[self.random.usize(5..TABLES.len())];
        let key = format!(
            r#"{{"id": {}}}"#,
            self.popular(self.workload.events / EVENTS_PER_ROW)
        );
        self.add("read", table, &key, [None, None]);
        if changes {
            let images =
                [(); 2].map(|()| with(&key, &format!(r#""amount": {}"#, self.random.u16(..))));
            self.add("update", table, &key, images);
        }
    }

    fn change_rows(&mut self) {
        self.begin();
        self.row(false);
        self.row(true);
    }

    fn pass_message(&mut self, id: usize) {
        let queue = self.popular(QUEUES);
        let key = format!(r#"{{"id": {id}, "home": "q{queue}", "shard": "q{queue}/0"}}"#);
        let row = |deliveries: u8| with(&key, &format!(r#""deliveries": {deliveries}"#));
        self.begin();
        self.row(false);
        self.add("insert", "mq.message", &key, [None, row(0)]);
        self.transaction.user = (self.transaction.user + 1 + queue) % USERS;
        self.begin();
        self.add("update", "mq.message", &key, [row(0), row(1)]);
        self.begin();
        self.row(true);
        self.add("delete", "mq.message", &key, [row(1), None]);
    }
}

fn to_batch(events: &[Event], numbers: Range<usize>) -> Result<RecordBatch> {
    let transactions = || events.iter().map(|event| event.transaction);
    let nothing = || texts(events.iter().map(|_| None::<&str>));
    let oid = |event: &Event| TABLES.iter().position(|table| *table == event.table);
    let columns = vec![
        int4s(events.iter().map(|_| Some(0))),
        int8s(numbers.map(|number| Some(number as i64 + 1))),
        times(transactions().map(|transaction| Some(transaction.at))),
        int8s(transactions().map(|transaction| Some(transaction.id))),
        texts(events.iter().map(|event| Some(event.kind))),
        texts(events.iter().map(|_| Some("dbos"))),
        texts(events.iter().map(|event| Some(event.table))),
        int8s(events.iter().map(|event| Some(oid(event)? as i64))),
        texts(events.iter().map(|event| Some(&event.key))),
        texts(events.iter().map(|event| event.images[0].as_ref())),
        texts(events.iter().map(|event| event.images[1].as_ref())),
        texts(transactions().map(|transaction| Some(format!("u{}", transaction.user)))),
        nothing(),
        texts(transactions().map(|transaction| Some(format!("0/{}", transaction.job?)))),
        nothing(),
        nothing(),
        int8s(events.iter().map(|_| None)),
    ];
    Ok(RecordBatch::try_new(schema(FEED), columns)?)
}
