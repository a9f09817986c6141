//! GIN indexes change no result, and a search costs about as much as its rarest term.

use std::sync::Arc;

use kernel_sql::catalog::Catalog;
use kernel_sql_types::Value;

use crate::database::Database;
use crate::verify::assert_finds;

const COLUMNS: &str =
    "(k int, n int, rank int, body text, tags text[], doc jsonb, PRIMARY KEY (k, n))";
const INDEXES: &str = "
    CREATE INDEX by_rank ON t (rank);
    CREATE INDEX by_words ON t USING gin (to_tsvector('simple', body));
    CREATE INDEX by_text ON t USING gin (body gin_trgm_ops, tags);
    CREATE INDEX by_path ON t USING gin (doc jsonb_path_ops) WHERE rank > 2;
    CREATE INDEX by_doc ON t USING gin (doc)";
const WORDS: [&str; 12] = [
    "a",
    "cat",
    "Catalog",
    "catalogue",
    "log",
    "dog42",
    "Müller",
    "MÜLLER",
    "straße",
    "ошибка",
    "concatenation",
    "x",
];

struct Random(u64);

impl Random {
    fn below(&mut self, end: usize) -> usize {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        (self.0 >> 33) as usize % end
    }

    /// Early choices are more frequent.
    fn pick(&mut self, choices: &[&str]) -> String {
        let end = 1 + self.below(choices.len());
        choices[self.below(end)].to_string()
    }

    fn list(&mut self, most: usize, separator: &str, item: impl Fn(&mut Self) -> String) -> String {
        Vec::from_iter((0..self.below(most + 1)).map(|_| item(self))).join(separator)
    }

    fn text(&mut self) -> String {
        self.list(4, "", |own| {
            own.pick(&WORDS) + &own.pick(&[" ", " ", "", "-", "—"])
        })
    }

    fn piece(&mut self) -> String {
        let (start, length) = (self.below(4), 2 + self.below(12));
        self.text().chars().skip(start).take(length).collect()
    }

    fn tags(&mut self) -> String {
        format!(
            "'{{{}}}'",
            self.list(3, ",", |own| own.pick(&["a", "cat", "log", "NULL", "x"]))
        )
    }

    fn json(&mut self, depth: usize) -> String {
        match self.below(1 + 2 * depth) {
            0 => self.pick(&["1", "\"a\"", "1.0", "10", "null", "true", "\"1\""]),
            1 => format!("[{}]", self.list(2, ",", |own| own.json(depth - 1))),
            _ => {
                let member = |own: &mut Self| {
                    format!("\"{}\": {}", own.pick(&WORDS[..3]), own.json(depth - 1))
                };
                format!("{{{}}}", self.list(2, ",", member))
            }
        }
    }

    fn query(&mut self, depth: usize) -> String {
        if self.below(depth + 1) == 0 {
            return self.pick(&["", "", "!"]) + &self.pick(&WORDS) + &self.pick(&["", ":*"]);
        }
        let operator = self.pick(&["&", "|", "<->"]);
        format!(
            "({} {operator} {})",
            self.query(depth - 1),
            self.query(depth - 1)
        )
    }

    fn condition(&mut self) -> String {
        let (a, b) = (self.piece(), self.piece());
        match self.below(11) {
            0 | 1 => format!(
                "to_tsvector('simple', body) @@ to_tsquery('simple', '{}')",
                self.query(2)
            ),
            2 => format!("body LIKE '%{a}%'"),
            3 => format!("body ILIKE '{a}{}{b}'", self.pick(&["%", "_%"])),
            4 => format!(
                "body ~* '{a}{}{b}'",
                self.pick(&[".*", "|^", "g?", "(cat|log)", "[a-t]+", "$|", "(dog){0,1}"])
            ),
            5 => format!("body % '{a}'"),
            6 => format!("tags {} {}", self.pick(&["@>", "&&", "<@"]), self.tags()),
            7 => format!("doc @> '{}'", self.json(2)),
            8 => format!("doc {} {}", self.pick(&["?|", "?&"]), self.tags()),
            _ => format!(
                "({} {} {})",
                self.condition(),
                self.pick(&["AND", "OR"]),
                self.condition()
            ),
        }
    }

    fn values(&mut self) -> String {
        if self.below(20) == 0 {
            return "NULL, NULL, NULL, NULL".into();
        }
        format!(
            "{}, '{}', {}, '{}'",
            self.below(5),
            self.text(),
            self.tags(),
            self.json(2)
        )
    }

    fn statement(&mut self) -> String {
        let (condition, n) = (self.condition(), self.below(30));
        match self.below(12) {
            0 => format!(
                "UPDATE t SET (rank, body, tags, doc) = ({}) WHERE n % 30 = {n} AND {condition}",
                self.values()
            ),
            1 => format!("UPDATE t SET k = (k + 1) % 3 WHERE n % 30 = {n} AND {condition}"),
            2 => format!("DELETE FROM t WHERE n % 90 = {n} AND {condition}"),
            _ => format!(
                "SELECT k, n FROM t WHERE {condition} {} ORDER BY {} {}",
                self.pick(&[
                    "",
                    "AND rank = 3",
                    "AND k = 1 AND n > 50",
                    "AND k IN (0, 2)",
                    "AND k < 2"
                ]),
                self.pick(&[
                    "k, n",
                    "k DESC, n DESC",
                    "rank, k, n",
                    "rank DESC, k DESC, n DESC"
                ]),
                self.pick(&["", "LIMIT 20"]),
            ),
        }
    }
}

fn database() -> Database {
    Database::with(&format!(
        "CREATE EXTENSION pg_trgm; CREATE TABLE t {COLUMNS}"
    ))
}

#[test]
fn random_statements_give_the_same_rows_with_and_without_indexes() {
    for seed in 0..2 {
        let (mut random, mut plain, mut indexed) = (Random(seed), database(), database());
        indexed.rows.interprets = seed == 1;
        for n in 0..500 {
            let insert = format!("INSERT INTO t VALUES ({n} % 3, {n}, {})", random.values());
            assert_eq!(indexed.show(&insert), plain.show(&insert));
            if n == 250 {
                indexed.run(INDEXES).unwrap();
            }
        }
        let mut fruitful_searches = 0;
        for _ in 0..500 {
            let sql = random.statement();
            let rows = plain.show(&sql);
            assert_eq!(indexed.show(&sql), rows, "seed {seed}: {sql}");
            fruitful_searches +=
                usize::from(!rows.is_empty() && indexed.explain(&sql).contains("Index Search"));
        }
        assert!(fruitful_searches > 100, "{fruitful_searches}");
        assert_finds(&mut indexed, &[]);
    }
}

#[test]
fn a_search_costs_as_much_as_its_rarest_term() {
    let mut db = database();
    db.run(INDEXES).unwrap();
    db.run(
        "INSERT INTO t SELECT g, 0, 1, 'everywhere w' || g,
        ARRAY['everywhere', 't' || g, (g <= 2500)::text, 'from' || (g >= 2500)],
        jsonb_build_object('all', 1, 'id', g, 'k' || g, 0) FROM generate_series(1, 5000) g",
    )
    .unwrap();
    db.steps_max = 400;
    for rest in [
        "WHERE to_tsvector('simple', body) @@ 'everywhere & w2500'",
        "WHERE to_tsvector('simple', body) @@ 'every:* <-> (w2500:* | absent)'",
        ", to_tsquery('simple', 'w2500') q WHERE q @@ to_tsvector('simple', body)",
        "WHERE body ILIKE '%WHERE w2500%'",
        "WHERE body ~ 'every.* w(2500|absent)$'",
        "WHERE tags @> '{everywhere,t2500}' ORDER BY k DESC LIMIT 5",
        "WHERE tags @> '{true,fromtrue}'",
        "WHERE tags && '{t2500,absent}' AND rank = 1",
        "WHERE tags @> '{everywhere}' AND k >= 2500 ORDER BY k LIMIT 1",
        "WHERE doc @> '{\"all\": 1, \"id\": 2500}' ORDER BY rank LIMIT 5",
        "WHERE doc ?& '{all,k2500}' OR tags <@ '{absent}'",
    ] {
        assert_eq!(
            db.show(&format!("SELECT k FROM t {rest}")),
            ["2500"],
            "{rest}"
        );
    }
    db.run_one("DELETE FROM t WHERE doc ? $1", &[Value::from("k2500")])
        .unwrap();
    assert!(db.show("SELECT k FROM t WHERE k = 2500").is_empty());
    let sql = "SELECT k FROM t WHERE tags @> '{everywhere,t77}' AND doc ?| '{k77,k78}'";
    assert_eq!(crate::lookups::requests(&mut db, sql), 2);
}

/// Makes the GIN indexes of empty tables into those of protocol 13, which have no entries.
fn store_as_released(db: &mut Database) {
    let stored = String::from_utf8(db.catalog.to_bytes().unwrap()).unwrap();
    let released = stored.replace(r#""has_terms":true"#, r#""has_terms":false"#);
    assert_ne!(released, stored);
    db.catalog = Arc::new(Catalog::from_bytes(released.as_bytes()).unwrap());
}

#[test]
fn an_index_from_before_protocol_14_is_not_read_until_reindex() {
    let (mut db, sql) = (database(), "SELECT k FROM t WHERE tags @> '{a}'");
    db.run("CREATE INDEX old ON t USING gin (tags)").unwrap();
    store_as_released(&mut db);
    db.run("INSERT INTO t (k, n, tags) VALUES (1, 0, '{a}')")
        .unwrap();
    db.run("INSERT INTO t (k, n, tags) VALUES (2, 0, '{a}')")
        .unwrap();
    for (plan, state) in [("Full Scan", "needs REINDEX"), ("Index Search", "ready")] {
        assert!(db.explain(sql).contains(plan));
        assert_eq!(db.show(sql), ["1", "2"]);
        assert_eq!(db.show("SELECT state FROM dbos.indexes"), [state]);
        assert_finds(&mut db, &[]);
        db.run("REINDEX TABLE t").unwrap();
    }
}

#[test]
fn the_check_finds_a_missing_and_a_stray_term() {
    use kernel_sql_types::admin::ProblemKind::{MissingEntry, StrayEntry};
    let mut db = database();
    db.run("CREATE INDEX i ON t USING gin (tags); INSERT INTO t (k, n, tags) VALUES (1, 0, '{a,lost}')").unwrap();
    let is_lost = |key: &&bytes::Bytes| key.windows(4).any(|part| part == b"lost");
    let key = db.rows.rows.keys().find(is_lost).unwrap().clone();
    let value = db.rows.rows.remove(&key).unwrap();
    assert_finds(&mut db, &[(MissingEntry, "i", Some("1"))]);
    db.run("UPDATE t SET tags = '{a}'").unwrap();
    db.rows.rows.insert(key, value);
    assert_finds(&mut db, &[(StrayEntry, "i", Some("1"))]);
}

#[test]
fn a_foreign_key_does_not_trust_an_index_without_entries() {
    let mut db = Database::with("CREATE TABLE p (a jsonb PRIMARY KEY)");
    db.run("CREATE TABLE c (k int PRIMARY KEY, a jsonb)")
        .unwrap();
    db.run("CREATE INDEX ON c USING gin (a)").unwrap();
    store_as_released(&mut db);
    db.run("ALTER TABLE c ADD FOREIGN KEY (a) REFERENCES p")
        .unwrap();
    db.run("INSERT INTO p VALUES ('1'); INSERT INTO c VALUES (1, '1')")
        .unwrap();
    assert!(db.fails("DELETE FROM p").starts_with("55000"));
    db.run("CREATE INDEX ON c (a)").unwrap();
    assert!(db.fails("DELETE FROM p").starts_with("23503"));
}
