//! Keys and indexes serve subqueries, joins, `min` and `max`; and what they cannot serve is hashed.
//! Each statement runs within a budget of steps that a scan, or a quadratic plan, would exceed.

use bytes::Bytes;
use kernel_base::Result;
use kernel_base::transaction::{Property, Purpose, Scan, Slot, SlotKey, Store};

use crate::database::{Database, Memory};

const ROWS: u64 = 2_000;

fn database() -> Database {
    Database::with(&format!(
        "CREATE TABLE job (id int PRIMARY KEY, queue int, rank int, owner int);
         CREATE INDEX by_queue ON job (queue, rank);
         CREATE TABLE output (job int PRIMARY KEY, size int);
         CREATE TABLE step (job int, n int, size int, PRIMARY KEY (job, n));
         INSERT INTO job SELECT n, n % 4, nullif(n / 4 * (n % 3), 0), n FROM generate_series(1, {ROWS}) n;
         INSERT INTO output SELECT n, n FROM generate_series(1, {ROWS}) n;
         INSERT INTO step SELECT n / 2, n % 2, n FROM generate_series(2, {ROWS}) n"
    ))
}

/// Checks for each statement a line of its plan, and its rows within `steps`.
fn check(steps: u64, cases: &[(&str, &str, &str)]) {
    let mut db = database();
    db.steps_max = steps;
    for (sql, line, rows) in cases {
        let plan = db.explain(sql);
        assert!(plan.contains(line), "{sql}:\n{plan}");
        assert_eq!(db.show(sql).join(" "), *rows, "{sql}");
    }
}

#[test]
fn a_filtered_table_is_read_before_a_view_that_expands() {
    let mut db = Database::with(
        "CREATE TABLE job (pool int, id int, name text, PRIMARY KEY (pool, id));
         CREATE TABLE span (pool int, job int, first int, last int, PRIMARY KEY (pool, job, first));
         CREATE TABLE loose (n int PRIMARY KEY, job int, last int);
         INSERT INTO job VALUES (0, 1, 'large'), (0, 2, 'small'), (0, 3, 'small'), (1, 2, 'far');
         INSERT INTO span VALUES (0, 1, 1, 1000000), (0, 2, 1, 2), (0, 2, 8, 8), (1, 2, 5, 5);
         INSERT INTO loose VALUES (1, 1, 1000000), (2, 2, 2);
         CREATE VIEW task AS SELECT pool, job AS id, i FROM span, generate_series(first, last) i;
         CREATE VIEW unindexed AS SELECT job AS id, i FROM loose, generate_series(1, last) i",
    );
    db.steps_max = 200;
    for (from, rows) in [
        (
            "task JOIN job USING (pool, id) WHERE pool = 0 AND name = 'small'",
            "1 2 8",
        ),
        (
            "job JOIN task USING (pool, id) WHERE name <> 'large' AND i > 1",
            "2 5 8",
        ),
        (
            "task t, job j WHERE (t.pool, t.id) = (j.pool, j.id) AND name = 'far'",
            "5",
        ),
        (
            "task JOIN job USING (pool, id) JOIN loose ON n = id WHERE name = 'small'",
            "1 2 8",
        ),
        (
            "unindexed JOIN job USING (id) WHERE pool = 0 AND name = 'small'",
            "1 2",
        ),
        (
            "job LEFT JOIN task USING (pool, id) WHERE name = 'small'",
            "0 1 2 8",
        ),
    ] {
        let sql = format!("SELECT coalesce(i, 0) FROM {from} ORDER BY 1");
        assert_eq!(db.show(&sql).join(" "), rows, "{sql}");
    }
}

#[test]
fn a_subquery_gives_the_keys() {
    let keys = "Index Cond: id IN (subquery)";
    let two = "SELECT size FROM step WHERE job = 3";
    check(
        60,
        &[
            (
                &format!("SELECT id FROM job WHERE id IN ({two})"),
                keys,
                "6 7",
            ),
            (
                &format!("SELECT id FROM job WHERE id = ANY ({two})"),
                keys,
                "6 7",
            ),
            (
                &format!("SELECT id FROM job WHERE id = ANY (ARRAY({two}))"),
                "id = ANY ((subquery))",
                "6 7",
            ),
            (
                "SELECT id FROM job WHERE id = (SELECT max(job) FROM step)",
                "id = (subquery)",
                "1000",
            ),
            (
                "SELECT id FROM job WHERE EXISTS (SELECT FROM step WHERE size = job.id AND step.job = 3)",
                keys,
                "6 7",
            ),
            (
                "SELECT size FROM step WHERE (n, job) IN (VALUES (1, 4), (0, 5))",
                "job IN (subquery) AND n IN (subquery)",
                "10 9",
            ),
            (
                &format!("SELECT id FROM job WHERE queue = 3 AND rank IN ({two})"),
                "using by_queue",
                "31",
            ),
            (
                &format!(
                    "SELECT id FROM output LEFT JOIN job ON id IN ({two}) WHERE output.job = 1"
                ),
                keys,
                "6 7",
            ),
            (
                &format!(
                    "UPDATE job SET owner = 0 WHERE id IN ({two} FOR UPDATE SKIP LOCKED) RETURNING id"
                ),
                keys,
                "6 7",
            ),
            (
                &format!("UPDATE job SET owner = 0 WHERE id IN ({two} AND n > 1) RETURNING id"),
                keys,
                "",
            ),
            (
                &format!("DELETE FROM job WHERE id IN ({two}) RETURNING id"),
                keys,
                "6 7",
            ),
        ],
    );
}

#[test]
fn a_join_starts_from_the_side_with_few_rows() {
    let keys = "Index Cond: id IN (joined rows)";
    check(
        60,
        &[
            (
                "SELECT id FROM job JOIN step ON step.size = id WHERE step.job = 3",
                keys,
                "6 7",
            ),
            (
                "SELECT id FROM job JOIN step ON step.size = id WHERE step.job = 3 LIMIT 1",
                keys,
                "6",
            ),
            (
                "UPDATE job SET owner = v.b FROM (VALUES (1, 5), (2, 6)) v (a, b) WHERE id = v.a RETURNING owner",
                keys,
                "5 6",
            ),
            (
                "WITH d AS (DELETE FROM step WHERE job = 3 RETURNING size) DELETE FROM job USING d WHERE id = d.size RETURNING id",
                keys,
                "6 7",
            ),
        ],
    );
}

#[test]
fn a_first_table_with_a_key_of_its_own_stays_first() {
    let sql = "SELECT id FROM job JOIN output ON output.job = id WHERE queue = 1 AND rank = 2 AND size > 0";
    check(60, &[(sql, "Nested Loop: Point Get on output", "5")]);
}

#[test]
fn outer_joins_behind_a_list_of_keys_look_their_rows_up() {
    let from = "SELECT o.size + s.size FROM job j LEFT JOIN output o ON o.job = j.id \
                LEFT JOIN step s ON s.job = j.id AND s.n = 0 WHERE j.id";
    check(
        60,
        &[
            (&format!("{from} IN (5)"), "Partitions: one, of key 5", "15"),
            (
                &format!("{from} IN (5, 6)"),
                "Nested Loop Left Join: Point Get on step s",
                "15 18",
            ),
            (
                &format!("{from} IN (SELECT 5 UNION SELECT 6)"),
                "Nested Loop Left Join: Point Get on output o",
                "15 18",
            ),
        ],
    );
}

#[test]
fn min_and_max_read_one_row() {
    let first = "Aggregate of First Rows";
    check(
        20,
        &[
            ("SELECT min(id), max(id) FROM job", first, "1|2000"),
            // A third of the ranks are NULL.
            (
                "SELECT min(rank), max(rank) FROM job WHERE queue = 1",
                first,
                "2|998",
            ),
            ("SELECT max(rank) FROM job WHERE queue = 9", first, "NULL"),
            (
                "SELECT (SELECT max(n) FROM step WHERE job = id) FROM job WHERE id = 7",
                first,
                "1",
            ),
        ],
    );
}

#[test]
fn equalities_without_an_index_are_not_quadratic() {
    let hashed = "Hashed when that is cheaper";
    check(
        10 * ROWS,
        &[
            (
                "SELECT count(*) FROM job WHERE EXISTS (SELECT FROM output WHERE size = owner + 1)",
                hashed,
                "1999",
            ),
            (
                "SELECT sum((SELECT count(*) FROM step WHERE size / 2 = id)) FROM job",
                hashed,
                "1999",
            ),
            (
                "SELECT count(*) FROM job WHERE id IN (SELECT job FROM output WHERE size = owner)",
                hashed,
                "2000",
            ),
            (
                "SELECT count(*) FROM job JOIN output ON size - 1 = owner + 1",
                "Hash Join",
                "1998",
            ),
            (
                "SELECT count(*) FROM job WHERE (id, owner) NOT IN (SELECT size, size FROM step)",
                "SubPlan",
                "1",
            ),
            (
                "SELECT count(*) FROM job, output, step WHERE step.size = owner AND output.size = step.size",
                "Hash Join: Full Scan on output",
                "1999",
            ),
            (
                "WITH RECURSIVE r (n) AS (SELECT 1 UNION ALL SELECT id + 1 FROM r JOIN job ON owner = n) SELECT max(n) FROM r",
                "Hash Join",
                "2001",
            ),
        ],
    );
}

#[test]
fn catalogue_relations_are_read_once_per_statement() {
    let mut db = Database::new();
    for n in 0..100 {
        db.run(&format!(
            "CREATE TABLE t{n} (a int PRIMARY KEY, b int, c int)"
        ))
        .unwrap();
    }
    db.steps_max = 50_000;
    let sql = "SELECT sum((SELECT count(*) FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0)) \
               FROM pg_class c WHERE relname ~ '^t[0-9]+$'";
    assert_eq!(db.show(sql), ["300"]);
}

/// Counts the point reads that no prefetch has announced.
struct Remote<'a> {
    rows: &'a mut Memory,
    announced: Vec<Bytes>,
    requests: usize,
}

impl Store for Remote<'_> {
    fn get(&mut self, key: &[u8], slot: Option<Slot>) -> Result<Option<Bytes>> {
        self.requests += usize::from(!self.announced.iter().any(|known| known == key));
        self.rows.get(key, slot)
    }

    fn scan(&mut self, scan: Scan<'_>, out: &mut Vec<(Bytes, Bytes)>) -> Result<()> {
        self.requests += usize::from(!self.announced.iter().any(|known| known == scan.from));
        self.rows.scan(scan, out)
    }

    fn has(&self, property: Property<'_>) -> bool {
        matches!(property, Property::Prefetches) || property.default_for(self.kind())
    }

    fn announce(&mut self, _: Purpose, keys: &[SlotKey], ranges: &[Scan<'_>]) -> Result<()> {
        self.requests += 1;
        let ranges = ranges.iter().map(|scan| Bytes::copy_from_slice(scan.from));
        self.announced = keys
            .iter()
            .map(|(key, _)| key.clone())
            .chain(ranges)
            .collect();
        Ok(())
    }
}

/// The round trips of a statement whose rows are all on other nodes.
pub fn requests(db: &mut Database, sql: &str) -> usize {
    let (prepared, mut env) = (db.prepare(sql).unwrap(), db.env());
    let mut store = Remote {
        rows: &mut db.rows,
        announced: Vec::new(),
        requests: 0,
    };
    prepared.execute(&mut store, &mut env, &[]).unwrap();
    store.requests
}

#[test]
fn lookups_in_other_partitions_are_batched() {
    let mut db = database();
    for (sql, requests_max) in [
        (
            "SELECT count(*) FROM job WHERE id IN (SELECT generate_series(1, 1000))",
            4,
        ),
        (
            "SELECT count(*) FROM step WHERE job IN (SELECT generate_series(1, 1000))",
            4,
        ),
        ("SELECT sum(owner) FROM job WHERE queue = 1", 8),
        // The join changes from lookups to a scan.
        (
            "SELECT count(*) FROM job JOIN output ON output.job = owner",
            60,
        ),
        (
            "SELECT count(*) FROM job a JOIN job b ON b.id = a.owner",
            45,
        ),
        // A join from known partitions never scans.
        (
            "SELECT sum(size) FROM generate_series(1, 1000) n LEFT JOIN output ON job = n",
            20,
        ),
        (
            "SELECT sum(size) FROM generate_series(1, 1000) g LEFT JOIN step ON job = g",
            20,
        ),
    ] {
        let requests = requests(&mut db, sql);
        assert!(requests <= requests_max, "{sql}: {requests}");
    }
}

#[test]
fn a_join_of_a_table_with_itself_reads_it_twice() {
    let mut db = database();
    db.rows.scanned = 0;
    let sql = "SELECT count(*) FROM job a JOIN job b ON b.id = a.owner";
    assert_eq!(db.show(sql), [ROWS.to_string()]);
    assert_eq!(db.rows.scanned as u64, 2 * ROWS);
}

#[test]
fn a_plan_for_one_value_is_not_used_for_an_equal_one() {
    let mut db = Database::with(
        "CREATE TABLE n (id int PRIMARY KEY, x numeric, v int);
         CREATE INDEX ON n (v) WHERE x = 1;
         INSERT INTO n VALUES (1, 1, 1)",
    );
    let sql = "SELECT $1::numeric::text FROM n WHERE x = $1";
    let prepared = std::sync::Arc::new(db.prepare(sql).unwrap());
    for text in ["1", "1.00"] {
        let number = kernel_sql::text::from_text(text, kernel_sql::DataType::Numeric).unwrap();
        let found = db.run_prepared(prepared.clone(), &[number]).unwrap();
        assert_eq!(found.rows, [[kernel_sql::Value::text(text)]]);
    }
}

#[test]
fn the_value_of_a_parameter_selects_a_partial_index() {
    use kernel_sql::Value;
    let mut db = Database::with(&format!(
        "CREATE TABLE task (id int PRIMARY KEY, state text, rank int);
         CREATE INDEX ON task (state, rank) WHERE state IN ('new', 'running');
         INSERT INTO task SELECT n, CASE n % 500 WHEN 7 THEN 'new' WHEN 8 THEN 'running' ELSE 'done' END, -n
         FROM generate_series(1, {ROWS}) n"
    ));
    let sql = "SELECT id FROM task WHERE state = $1::varchar ORDER BY rank LIMIT 1";
    let prepared = std::sync::Arc::new(db.prepare(sql).unwrap());
    for (state, steps, id) in [
        ("new", 30, 1507),
        ("done", 100_000, 2000),
        ("running", 30, 1508),
        ("new", 30, 1507),
    ] {
        db.steps_max = steps;
        let found = db.run_prepared(prepared.clone(), &[Value::text(state)]);
        assert_eq!(found.unwrap().rows, [[Value::Int4(id)]], "{state}");
    }
}

#[test]
fn a_ctid_is_a_key_lookup() {
    let mut db = database();
    db.show("CREATE TABLE heap AS SELECT * FROM output");
    db.steps_max = 200;
    for table in ["job", "step", "heap"] {
        let first = format!("SELECT ctid FROM {table} LIMIT 1");
        for search in [
            "WHERE ctid = 'TID'",
            "WHERE ctid IN ('TID', '(0,1)')",
            "WHERE ctid = ANY ('{\"TID\"}')",
            "WHERE ctid = (FIRST)",
            "WHERE ctid IN (FIRST FOR UPDATE SKIP LOCKED)",
            "WHERE ctid = ANY (ARRAY(FIRST))",
            "USING (FIRST) batch WHERE t.ctid = batch.ctid",
        ] {
            let tid = db.show(&first).concat();
            let search = search.replace("TID", &tid).replace("FIRST", &first);
            let sql = format!("DELETE FROM {table} t {search} RETURNING t.ctid");
            assert_eq!(db.show(&sql), [tid], "{sql}");
        }
    }
}

#[test]
fn transaction_ids_of_rows_are_refused_unless_a_column_has_their_name() {
    let mut db = database();
    for sql in [
        "SELECT xmin FROM job",
        "SELECT c.xmin FROM pg_class c",
        "UPDATE job SET rank = 0 RETURNING xmax = 0",
        "INSERT INTO job VALUES (0) RETURNING xmax",
        "INSERT INTO job VALUES (0) RETURNING xmax = 1",
        "INSERT INTO job VALUES (0) RETURNING (SELECT xmax = 0 FROM step)",
    ] {
        assert_eq!(db.fails(sql), "0A000", "{sql}");
    }
    db.show("CREATE TABLE shape (xmax int, ctid int)");
    assert_eq!(
        db.show("INSERT INTO shape VALUES (3, 4) RETURNING xmax + ctid"),
        ["7"]
    );
}
