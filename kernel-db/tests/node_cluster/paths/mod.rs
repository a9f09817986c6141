//! The same statements give the same errors, rows and events, whichever path they take.
//!
//! Each path runs one script in a schema of its own. The rules of a table decide which fast paths
//! its plans may take, so the script runs under several sets of rules.

mod script;

use bytes::Bytes;
use futures::SinkExt;
use kernel_db::node::Durability;
use tokio_postgres::{Client, Error};

use crate::cluster::{Cluster, query, stamp};
use crate::pushdown::long_timeout;
use script::{COLUMNS, Rule, Step};

/// Compiled statements and COPY's encoder accept these.
const FAST_RULES: [Rule; 5] = [
    Rule::NotNull,
    Rule::Check,
    Rule::Unique,
    Rule::ForeignKey,
    Rule::Capture,
];
const ROW: &str = "concat_ws(',', g, k, parent, code, n, step, length(body))";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Path {
    /// A statement of one partition runs at its leader, in compiled form if it has one.
    Alone,
    /// A subquery makes the leader use the general executor.
    General,
    /// A lock timeout keeps an implicit transaction at the gateway.
    AtGateway,
    AfterBegin,
    /// An INSERT becomes a COPY.
    Bulk,
    /// Each statement gets a branch, which is then merged.
    Merged,
    /// Each statement is the body of a recorded function.
    Recorded,
}

const OTHER_PATHS: [Path; 6] = [
    Path::General,
    Path::AtGateway,
    Path::AfterBegin,
    Path::Bulk,
    Path::Merged,
    Path::Recorded,
];

struct Lab {
    cluster: Cluster,
    admin: Client,
}

/// The tables of one run.
struct Schema<'a> {
    lab: &'a Lab,
    name: String,
    writer: Client,
}

impl Lab {
    async fn start() -> Self {
        let cluster = Cluster::prepare_steady(2, 3, 1, Durability::Memory);
        let cluster = cluster.configured(long_timeout).started();
        let admin = cluster.connect(1).await;
        cluster.ready(&admin).await;
        query(&admin, "CREATE ROLE writer; CREATE ROLE payer").await;
        query(&admin, "ALTER ROLE payer QUOTA storage '2MB'").await;
        Self { cluster, admin }
    }

    async fn schema(&self, name: &str, rules: &[Rule]) -> Schema<'_> {
        let name = name.to_lowercase();
        let tables = script::tables(rules);
        let create = format!("CREATE SCHEMA {name}; GRANT ALL ON SCHEMA {name} TO writer, payer");
        query(&self.admin, &create).await;
        query(&self.admin, &format!("SET search_path = {name}")).await;
        query(&self.admin, &tables).await;
        let writer = self.connect(&name, None).await;
        Schema {
            lab: self,
            name,
            writer,
        }
    }

    async fn connect(&self, schema: &str, branch: Option<&str>) -> Client {
        let address = self.cluster.address(1);
        let database = branch.map_or("dbos".to_owned(), |branch| format!("dbos@{branch}"));
        let url = format!(
            "host={} port={} user=dbos dbname={database}",
            address.ip(),
            address.port()
        );
        let client = testkit::sql::connect(&url).await;
        query(
            &client,
            &format!("SET search_path = {schema}; SET ROLE writer"),
        )
        .await;
        client
    }
}

impl Schema<'_> {
    /// One line for each step, and one for the events.
    async fn transcript(&self, path: Path, steps: &[Step]) -> Vec<String> {
        let mut lines = Vec::new();
        for (number, step) in steps.iter().enumerate() {
            let outcome = match self.run(path, number, step).await {
                Ok(()) => "done".to_owned(),
                Err(error) => {
                    let error = error
                        .as_db_error()
                        .unwrap_or_else(|| panic!("{path:?}: {error:?}"));
                    format!("{} {}", error.code().code(), error.message())
                }
            };
            let rows = query(&self.writer, &rows_query("", "true")).await;
            lines.push(format!("{:.120}: {outcome}; rows {rows}", step.sql()));
        }
        // The index finds only rows that have their entries.
        let indexed = rows_query("", "g = 0 AND code BETWEEN 0 AND 9999");
        lines.push(format!("indexed {}", query(&self.writer, &indexed).await));
        let events = format!(
            "SELECT count(*) || ' ' || md5(string_agg(line, ';' ORDER BY line))
             FROM (SELECT concat_ws(' ', kind, key, old_row, new_row) AS line
                   FROM dbos.provenance_events WHERE table_name = '{}.item'
                     AND kind IN ('insert', 'update', 'delete', 'truncate', 'read')) AS events",
            self.name
        );
        lines.push(format!("events {}", query(&self.lab.admin, &events).await));
        lines
    }

    async fn run(&self, path: Path, number: usize, step: &Step) -> Result<(), Error> {
        let sql = step.sql();
        let client = &self.writer;
        match (path, step) {
            (Path::Bulk, Step::Insert(rows)) => {
                let copy = format!("COPY item ({COLUMNS}) FROM STDIN (FORMAT csv)");
                let mut sink = std::pin::pin!(client.copy_in(&copy).await?);
                sink.send(Bytes::from(
                    rows.iter().map(script::Row::csv).collect::<String>(),
                ))
                .await?;
                sink.finish().await.map(drop)
            }
            (Path::Alone | Path::Bulk, _) => client.batch_execute(&sql).await,
            (Path::General, _) => {
                let subquery = "SELECT max(n) FROM generate_series(1, 2) n";
                client
                    .batch_execute(&format!("{sql} RETURNING ({subquery})"))
                    .await
            }
            (Path::AtGateway, _) => {
                query(client, "SET lock_timeout = '1min'").await;
                client.batch_execute(&sql).await
            }
            (Path::AfterBegin, _) => {
                query(client, "BEGIN").await;
                let result = client.batch_execute(&sql).await;
                result.and(client.batch_execute("COMMIT").await)
            }
            (Path::Merged, _) => {
                self.run_in_branch(&format!("{}_{number}", self.name), &sql)
                    .await
            }
            (Path::Recorded, _) => {
                let create = format!(
                    "CREATE FUNCTION step_{number}() RETURNS void LANGUAGE plpgsql
                     AS $$ BEGIN {sql}; END $$;
                     ALTER FUNCTION step_{number} SET dbos.record = on"
                );
                query(client, &create).await;
                client
                    .batch_execute(&format!("SELECT step_{number}()"))
                    .await
            }
        }
    }

    async fn run_in_branch(&self, branch: &str, sql: &str) -> Result<(), Error> {
        let admin = &self.lab.admin;
        query(
            admin,
            &format!(r#"SELECT dbos_create_branch('{branch}', '{{"brief": true}}')"#),
        )
        .await;
        let client = self.lab.connect(&self.name, Some(branch)).await;
        let result = client.batch_execute(sql).await;
        let in_branch = query(&client, &rows_query("", "true")).await;
        // The merge of a branch must not fail, because the trunk has not changed.
        query(admin, &format!("SELECT dbos_merge_branch('{branch}')")).await;
        assert_eq!(
            query(&self.writer, &rows_query("", "true")).await,
            in_branch,
            "{sql:.200}"
        );
        result
    }
}

/// The number and the digest of the rows. `time` is empty, or an AS OF SYSTEM TIME.
fn rows_query(time: &str, condition: &str) -> String {
    format!(
        "SELECT count(*) || ' ' || coalesce(md5(string_agg({ROW}, ';' ORDER BY g, k)), '')
         FROM item {time} WHERE {condition}"
    )
}

fn first_difference<'a>(
    left: &'a [String],
    right: &'a [String],
) -> Option<(&'a String, &'a String)> {
    left.iter().zip(right).find(|(left, right)| left != right)
}

/// Returns the transcript of [`Path::Alone`], with which the other paths have agreed. Those that
/// are not among `in_full` leave out the refused loads, which are slow and change nothing.
async fn compare_paths(lab: &Lab, seed: u64, rules: &[Rule], in_full: &[Path]) -> Vec<String> {
    let all_steps = script::steps(seed, rules);
    let reference = lab.schema("alone", rules).await;
    let transcript = reference.transcript(Path::Alone, &all_steps).await;
    for path in OTHER_PATHS {
        let mut steps = script::steps(seed, rules);
        let mut expected = transcript.clone();
        for (number, step) in all_steps.iter().enumerate().rev() {
            if step.is_refused_load() && !in_full.contains(&path) {
                steps.remove(number);
                expected.remove(number);
            }
        }
        let schema = lab.schema(&format!("{path:?}"), rules).await;
        let found = schema.transcript(path, &steps).await;
        assert_eq!(
            first_difference(&expected, &found),
            None,
            "{path:?}, seed {seed}"
        );
    }
    transcript
}

/// Each rule has refused at least the four forms of write that break it on purpose.
fn assert_refusals(transcript: &[String], codes: &[&str]) {
    for code in codes {
        let refusal = format!(": {code} ");
        let refused = transcript.iter().filter(|line| line.contains(&refusal));
        assert!(refused.count() >= 4, "{code}: {transcript:#?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn all_paths_agree_on_a_table_without_rules() {
    let transcript = compare_paths(&Lab::start().await, 1, &[], &OTHER_PATHS).await;
    assert!(transcript.iter().any(|line| line.contains(": 23505 ")));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn all_paths_agree_on_constraints_and_events() {
    compare_constraints(&[Path::Bulk]).await;
}

async fn compare_constraints(in_full: &[Path]) {
    let transcript = compare_paths(&Lab::start().await, 2, &FAST_RULES, in_full).await;
    assert_refusals(&transcript, &["23502", "23514", "23505", "23503"]);
    assert_ne!(transcript.last().unwrap(), "events ");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn all_paths_agree_on_policies() {
    compare_policies(&[Path::Bulk]).await;
}

async fn compare_policies(in_full: &[Path]) {
    let transcript = compare_paths(
        &Lab::start().await,
        3,
        &[Rule::Policy, Rule::Capture],
        in_full,
    )
    .await;
    assert_refusals(&transcript, &["42501"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn all_paths_agree_on_quotas() {
    compare_quotas(&[Path::Bulk]).await;
}

async fn compare_quotas(in_full: &[Path]) {
    let transcript = compare_paths(
        &Lab::start().await,
        4,
        &[Rule::Quota, Rule::Unique],
        in_full,
    )
    .await;
    assert_refusals(&transcript, &["53400"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "long tier"]
async fn long_all_paths_agree_on_refused_loads() {
    compare_constraints(&OTHER_PATHS).await;
    compare_policies(&OTHER_PATHS).await;
    compare_quotas(&OTHER_PATHS).await;
}

/// Each rule leaves its trace in the transcript, so a path that forgot one would differ.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_table_without_one_rule_gives_another_transcript() {
    let lab = Lab::start().await;
    let rules = FAST_RULES.into_iter().chain([Rule::Policy, Rule::Quota]);
    for (rule, path) in rules.zip(OTHER_PATHS.into_iter().cycle()) {
        let steps = &script::steps(5, &[rule])[..5];
        let with_rule = lab.schema(&format!("with_{rule:?}"), &[rule]).await;
        let expected = with_rule.transcript(Path::Alone, steps).await;
        let without = lab.schema(&format!("without_{rule:?}"), &[]).await;
        let found = without.transcript(path, steps).await;
        assert!(
            first_difference(&expected, &found).is_some(),
            "{rule:?} on {path:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn every_snapshot_shows_the_rows_of_its_moment() {
    let lab = Lab::start().await;
    let schema = lab.schema("history", &FAST_RULES).await;
    let client = &schema.writer;
    let reads = |time: &str| {
        let one_row = format!("SELECT {ROW} FROM item {time} WHERE g = 0 AND k = 3");
        [
            one_row,
            rows_query(time, "g = 1"),
            rows_query(time, "code < 9"),
            rows_query(time, "true"),
        ]
    };
    let mut moments = Vec::new();
    for (number, step) in script::steps(6, &[]).iter().enumerate() {
        let _refusal = schema.run(Path::Alone, number, step).await;
        let mut results = Vec::new();
        for read in reads("") {
            results.push(query(client, &read).await);
        }
        moments.push((stamp(&lab.admin).await, results));
    }
    for (stamp, results) in &moments {
        let with_clause = reads(&format!("AS OF SYSTEM TIME {stamp}"));
        for ((plain, timed), expected) in reads("").iter().zip(with_clause).zip(results) {
            for sql in [
                format!("BEGIN READ ONLY; {timed}; COMMIT"),
                timed,
                format!("SET dbos.as_of = {stamp}; {plain}; RESET dbos.as_of"),
                format!("BEGIN; SET LOCAL dbos.as_of = {stamp}; {plain}; COMMIT"),
            ] {
                assert_eq!(&query(client, &sql).await, expected, "{sql}");
            }
        }
    }
}
