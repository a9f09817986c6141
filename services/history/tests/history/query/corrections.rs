//! Where DataFusion differs, an expression gives the kernel's result or fails.

use super::{assert_contains, csv, with_tables};
use crate::fixture::Fixture;

#[test]
fn numbers_and_times_agree_with_the_kernel_or_fail() {
    let fixture = Fixture::start();
    fixture.kernel(
        "CREATE TABLE t (id int PRIMARY KEY, d numeric(6, 2), f float8, at timestamptz, p text);
         INSERT INTO t VALUES (1, 10.5, 10.5, '2026-02-03 14:05:06.789+00', 'yyyy/mm'),
             (2, -2.5, 11.5, '2027-01-15 00:00+00', 'Dy, DD Mon YY'), (2147483647, NULL, -0.6, NULL, NULL);
         CREATE TABLE big (id int PRIMARY KEY, n int8, d numeric, span interval, third numeric);
         INSERT INTO big VALUES (1, 9223372036854775807, 9e27, '1 day', 1 / 3.0),
             (2, 9223372036854775807, 9e27, '25 hours', 0), (3, 3, 0.5, '24 hours', 0), (4, 0, 0, '1 mon -29 days -1 hour', 0)",
    );
    for sql in [
        "SELECT CAST(10.60 AS int) AS a, 10.5::int AS b, (-10.5)::bigint AS c, 2.5::float8::int AS d",
        "SELECT d::int AS d, f::smallint AS f FROM t ORDER BY id",
        r#"SELECT to_char(at, 'YYYY-MM-DD"T"HH24:MI:SS.MS') AS a, to_char(at, p) AS b FROM t ORDER BY id"#,
        "SELECT id + 1 AS n, sum(id * 2 - 1) AS s FROM t WHERE id - 1 < 2 GROUP BY id + 1 ORDER BY id + 1",
        "SELECT id, (SELECT max(u.id) FROM t u WHERE u.id = t.id - 1) AS previous FROM t ORDER BY id",
        "WITH RECURSIVE r AS (SELECT 1 AS n UNION ALL SELECT n + 1 FROM r WHERE n < 3) SELECT n FROM r",
        "SELECT extract(hour FROM at AT TIME ZONE 'America/Vancouver') AS h FROM t WHERE id = 1",
        "SELECT sum(n) AS a, sum(DISTINCT n) AS b, sum(id * 2 - 1) / 3 AS c, sum(d)::numeric(40, 1) AS d FROM big",
        "SELECT id % 2 AS k, sum(n) + 1 AS s FROM big GROUP BY 1 HAVING sum(n) > 0 ORDER BY sum(n)",
        "SELECT sum(n) OVER (ORDER BY id) AS s FROM big ORDER BY id",
        "SELECT (SELECT sum(n) FROM big) AS s UNION ALL SELECT 1 ORDER BY 1",
        "SELECT round(sum(d) / 3, 15) AS a, round(avg(d / 7), 12) AS b, 0.1 + 0.2 AS c, 99999999999999.99 AS e FROM t",
        "SELECT id, span FROM big ORDER BY span DESC, id",
        "SELECT id FROM big WHERE span > interval '1 day' OR span BETWEEN '22 hours' AND '23 hours' ORDER BY id",
        "SELECT a.id FROM big a JOIN big b ON a.span = b.span AND a.id < b.id",
        "SELECT id FROM t WHERE at - '2026-02-01 00:00+00'::timestamptz > interval '3 days'",
        "SELECT round(f) AS a, at::date + interval '3 hours' AS b, extract(second FROM at)::float8 AS c FROM t ORDER BY id",
        "SELECT length(string_agg(p, ',')) AS a FROM t HAVING string_agg(p, ',' ORDER BY id) > 'a'",
        "SELECT round(avg(n), 0) AS a FROM big",
        "SELECT at::text AS a, 'at ' || at AS b, concat(id > 1, f * 2) AS c, (f * 2)::text AS d FROM t ORDER BY id",
        "SELECT span::text AS a FROM big ORDER BY id",
        "SELECT sum(y) AS s FROM (SELECT 1 AS y UNION ALL SELECT f FROM t WHERE id = 1) u",
    ] {
        let expected = fixture.home.dbos(&["sql", "--csv", "--exact", "-c", sql]);
        assert_eq!(csv(&fixture, sql), expected, "{sql}");
    }
    let strftime = "SELECT to_char(at, '%Y/%m') AS a FROM t WHERE id = 1";
    assert_eq!(csv(&fixture, strftime), "a\n2026/02\n");
    for (sql, cause) in [
        ("SELECT 2147483647::int + 1::int", "22003"),
        (
            "SELECT '2027-01-15 12:00'::timestamp AT TIME ZONE 'America/Vancouver'",
            "outdated",
        ),
        ("SELECT p::varchar(3) FROM t", "0A000"),
        ("SELECT at AT TIME ZONE '+02' FROM t", "0A000"),
        ("SELECT extract(hour FROM at - at) FROM t", "0A000"),
        ("SELECT regexp_replace(p, '(y)', '$1') FROM t", "0A000"),
        (r"SELECT '\x41'::bytea", "0A000"),
        ("SELECT f / 0 FROM t", "22012"),
        ("SELECT id * id FROM t", "22003"),
        ("SELECT third FROM big", "more than 10 decimal places"),
        ("SELECT '0.12345678901'::numeric", "22003"),
        ("SELECT max(span) FROM big", "0A000"),
        ("SELECT DISTINCT span FROM big", "0A000"),
        ("SELECT count(*) FROM big GROUP BY span", "0A000"),
        ("SELECT rank() OVER (ORDER BY span) FROM big", "0A000"),
        ("SELECT -9223372036854775807 - 2", "22003"),
        ("SELECT to_char(at, 'Month') FROM t", "0A000"),
        (
            "SELECT at AT TIME ZONE 'America/Vancouver' FROM t",
            "outdated",
        ),
    ] {
        assert_contains(&fixture.refused(&["sql", "-c", sql]), cause);
    }
}

const FUNCTIONS: [&str; 12] = [
    "upper(s) AS a, lower(s) AS b, initcap(s) AS c, s ILIKE 'Ä%' AS d, s NOT ILIKE '%bC%' AS e",
    r"s ~ '^\w' AS a, s ~* 'bC' AS b, chr(10) ~ '.' AS c, regexp_replace(s, '(B)[\w]', '\1-', 'g') AS d",
    "ln(r) AS a, exp(r) AS b, sqrt(r) AS c, log(1000::float8) AS d, round(i) / 2 AS e",
    "i << 33 AS a, 1 << 33 AS b, i::int8 << 33 AS c, i >> 1 AS d",
    "to_hex(i) AS a, to_hex(-1) AS b, to_hex(i::int8) AS c, length(s::bytea) AS d",
    "r = 0.1 AS a, r * 2 AS b, r BETWEEN 0 AND 0.1 AS c, rank() OVER (ORDER BY i) / 2 AS d",
    "'1e15'::float8 AS a, '-1.5e-5'::float8 AS b, 1234567::float4 AS c, 0.0001::float8 AS d",
    "extract(epoch FROM v)::float8 AS a, (extract(year FROM at) / 100)::float8 AS b",
    "at - '2026-01-01'::timestamptz AS a, interval '-1 day 2 hours' AS b",
    "date_trunc('month', at::date) AS a, '2026-01-01 23:00-05'::date AS b, '2026-01-01 10:00+02'::timestamp AS c",
    "lower(s) AS a, count(*) AS n FROM t GROUP BY ROLLUP (lower(s)) ORDER BY 1",
    "extract(year FROM at) AS a, count(*) AS n FROM t GROUP BY 1 ORDER BY 1",
];

#[test]
fn functions_agree_with_the_kernel_in_both_locales_or_fail() {
    let fixture = Fixture::start();
    fixture.kernel("CREATE DATABASE narrow TEMPLATE template0 LOCALE 'C'");
    let table = "CREATE TABLE t (i int PRIMARY KEY, r float4, s text, at timestamptz, v interval);
        INSERT INTO t VALUES (-7, 0.1, 'äBc dÉß', '2026-02-01 14:05:06.789+00', '1 year 5 mons 27:04:05.5')";
    let queries = FUNCTIONS.map(|list| match list.contains("FROM t") {
        true => format!("SELECT {list}"),
        false => format!("SELECT {list} FROM t"),
    });
    let script = queries.join(";");
    for database in ["dbos", "narrow"] {
        let url = format!(
            "postgres://dbos@127.0.0.1:{}/{database}",
            fixture.home.port()
        );
        fixture.home.dbos(&["sql", "--target", &url, "-c", table]);
        let args = ["sql", "--csv", "--exact", "--target", &url, "-c", &script];
        assert_eq!(fixture.history(&args), fixture.home.dbos(&args));
    }
    for (expr, cause) in [
        ("ln(i + 7)", "22003"),
        ("exp(1000)", "22003"),
        ("chr(i + 7)", "0A000"),
        ("array_agg(s)", "0A000"),
        ("(i, NULL) = (i, NULL)", "0A000"),
        (r"s ~ '\bc'", "0A000"),
        ("regexp_replace(s, 'B|Bc', '')", "0A000"),
        ("regexp_replace(s, '(B)', s || '$1')", "0A000"),
        (r"(s || '\101')::bytea", "0A000"),
    ] {
        let sql = format!("SELECT {expr} FROM t");
        assert_contains(&fixture.refused(&["sql", "-c", &sql]), cause);
    }
}

#[test]
fn types_that_are_held_as_text_agree_with_the_kernel_or_fail() {
    let fixture = with_tables();
    fixture
        .kernel("ALTER TABLE sample ADD code char(4) DEFAULT 'ab', ADD bits bit(3) DEFAULT B'101'");
    let script = [
        "SELECT id FROM sample WHERE mood IN ('sad', 'happy') AND mood <> 'happy'",
        "SELECT mood, count(*) AS n FROM sample GROUP BY mood ORDER BY mood::text",
        "SELECT count(DISTINCT mood) AS a, count(doc) AS b, max(mood::text) AS c FROM sample",
        "SELECT a.id FROM sample a JOIN sample b USING (mood) ORDER BY 1",
        "SELECT id, coalesce(mood, 'sad') AS m, CASE mood WHEN 'sad' THEN 1 END AS c FROM sample ORDER BY id",
        "SELECT m FROM (SELECT mood::text AS m FROM sample GROUP BY 1) s WHERE m < 'x' ORDER BY m",
        "SELECT count(*) AS n FROM (SELECT mood FROM sample UNION SELECT mood FROM sample) s",
        "SELECT id FROM sample WHERE tag = 'A0EEBC999C0B4EF8BB6D6BB9BD380A11' OR id < 0",
        "SELECT tag FROM sample GROUP BY tag ORDER BY tag",
        "SELECT count(*) AS n FROM sample WHERE code = 'ab '",
        "SELECT doc->'a' AS a, doc->'a'->'b'->>'0' AS b, (doc->'a'->'b'->0)::int AS c FROM sample WHERE id = 1",
    ]
    .join(";");
    assert_eq!(csv(&fixture, &script), fixture.kernel(&script));
    for (sql, cause) in [
        ("SELECT id FROM sample ORDER BY mood", "0A000"),
        ("SELECT id FROM sample WHERE mood < 'happy'", "0A000"),
        ("SELECT max(mood) FROM sample", "0A000"),
        ("SELECT rank() OVER (ORDER BY list) FROM sample", "0A000"),
        (
            "SELECT * FROM (SELECT coalesce(mood, 'sad') AS m FROM sample) s ORDER BY m",
            "0A000",
        ),
        (
            "SELECT 'sad' UNION ALL SELECT mood FROM sample ORDER BY 1",
            "0A000",
        ),
        ("SELECT id FROM sample WHERE list = '{1, 2}'", "0A000"),
        ("SELECT doc || doc FROM sample", "0A000"),
        ("SELECT id FROM sample WHERE doc->'a' > '9'", "0A000"),
        ("SELECT bits::int FROM sample", "0A000"),
        ("SELECT id FROM sample WHERE mood = 'sda'", "22P02"),
    ] {
        assert_contains(&fixture.refused(&["sql", "-c", sql]), cause);
    }
}
