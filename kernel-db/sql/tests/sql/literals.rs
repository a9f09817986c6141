//! Which literals become the parameters of a shared plan.

use std::num::NonZeroUsize;
use std::sync::Arc;

use kernel_sql::Value;
use kernel_sql::literals::Templates;
use kernel_sql::prepare::{Prepared, Route};

use crate::database::Database;

struct Plan {
    text: String,
    prepared: Prepared,
}

impl AsRef<Prepared> for Plan {
    fn as_ref(&self) -> &Prepared {
        &self.prepared
    }
}

struct Cache {
    db: Database,
    templates: Templates<Plan>,
    /// The templates that were made.
    made: usize,
}

impl Cache {
    fn new() -> Self {
        let db = Database::with(
            "CREATE TYPE mood AS ENUM ('sad', 'glad');
             CREATE TABLE t (k int PRIMARY KEY, n int, s int2, v varchar(3), m mood, at timestamptz);
             CREATE FUNCTION f(key int, what text) RETURNS int8 LANGUAGE sql AS $$
                 SELECT count(*) FROM t WHERE k = key AND v = what $$",
        );
        let templates = Templates::new(NonZeroUsize::new(100).unwrap());
        Self {
            db,
            templates,
            made: 0,
        }
    }

    fn once(&mut self, sql: &str) -> Option<(Arc<Plan>, Vec<Value>)> {
        let catalog = &self.db.catalog;
        self.templates
            .get((catalog, catalog.scope()), sql, |text, _, prepared| {
                self.made += 1;
                Plan {
                    text: text.into(),
                    prepared,
                }
            })
    }

    fn template(&mut self, sql: &str) -> Option<String> {
        let found = self.once(sql).or_else(|| self.once(sql));
        found.map(|(plan, _)| plan.text.clone())
    }
}

#[test]
fn only_literals_that_cannot_shape_the_plan_are_lifted() {
    let mut cache = Cache::new();
    // Each `<...>` is lifted.
    for marked in [
        "UPDATE t SET n = n + <-5>, v = <'a''b'> WHERE k = <7>",
        "INSERT INTO t (k, n, at) VALUES (<1>, <2.5>, <'2020-01-01 00:00+00'>::timestamptz), (<2>, 1 + 1, now())",
        "INSERT INTO t (k, m, at) VALUES (<1>, 'sad', 'now') ON CONFLICT (k) DO UPDATE SET n = <3>",
        "SELECT 1, n + 2 FROM t WHERE k IN (<1>, <3000000000>) GROUP BY n + 2 ORDER BY 2 LIMIT 5",
        "SELECT v::varchar(2) FROM t WHERE v LIKE 'a%' AND n + 1 BETWEEN <2> AND <3> AND 1 = 1",
        "DELETE FROM t WHERE k = <1> AND n = 1e3 AND v = E'x' AND s -1 = <0> /* 5 */ AND n = -2::int",
        "SELECT f(<1>, <'x'>)",
        "SELECT * FROM f(<1>, <'x'>), generate_series(1, 3)",
    ] {
        let (mut text, mut expected) = (String::new(), String::new());
        for (index, part) in marked.split(['<', '>']).enumerate() {
            text += part;
            expected += &if index % 2 == 0 {
                part.into()
            } else {
                format!("${}", index.div_ceil(2))
            };
        }
        assert_eq!(cache.template(&text), Some(expected));
    }
    for sql in [
        "SELECT 1",
        "SELECT k FROM t WHERE k = $1 AND n = 2",
        "SELECT k INTO other FROM t WHERE k = 1",
        "EXPLAIN SELECT k FROM t WHERE k = 1",
        "SELECT k FROM t WHERE v = 'open",
    ] {
        assert_eq!(cache.template(sql), None, "{sql}");
    }
}

#[test]
fn one_plan_serves_all_values_and_is_routed_by_them() {
    let mut cache = Cache::new();
    let sql = |k: u16| format!("UPDATE t SET n = n + {} WHERE k = {k}", i32::from(k) - 50);
    assert!(cache.once(&sql(0)).is_none());
    for k in 1..100 {
        let (plan, params) = cache.once(&sql(k)).unwrap();
        assert_eq!(plan.prepared.route(&params), Ok(Route::Slot(k)));
        cache.db.run(&format!("CREATE TABLE other{k} ()")).unwrap();
    }
    assert_eq!(cache.made, 1);
}

#[test]
fn a_value_that_the_binder_would_refuse_or_evaluate_later_gets_no_template() {
    let mut cache = Cache::new();
    let sql = "UPDATE t SET s = 1, v = 'abc', at = '2020-01-01 00:00+00' WHERE n = '2'";
    assert!(cache.template(sql).is_some());
    for (from, to) in [
        ("= 1", "= 99999"),
        ("abc", "abcd"),
        ("+00", ""),
        ("'2'", "'x'"),
    ] {
        assert_eq!(cache.template(&sql.replace(from, to)), None, "{to}");
    }
    assert_eq!(cache.made, 1);
}

#[test]
fn a_new_partial_index_takes_its_literals_back() {
    let mut cache = Cache::new();
    let sql = "SELECT k FROM t WHERE s = 1 AND n > 5";
    assert_eq!(
        cache.template(sql).unwrap(),
        "SELECT k FROM t WHERE s = $1 AND n > $2"
    );
    cache.db.run("CREATE INDEX ON t (s) WHERE n > 0").unwrap();
    assert_eq!(
        cache.template(sql).unwrap(),
        "SELECT k FROM t WHERE s = $1 AND n > 5"
    );
}
