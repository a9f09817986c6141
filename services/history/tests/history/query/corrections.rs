//! Where DataFusion differs, an expression gives the kernel's result or fails.

use super::{assert_contains, csv};
use crate::fixture::Fixture;

#[test]
fn numbers_and_times_agree_with_the_kernel_or_fail() {
    let fixture = Fixture::start();
    fixture.kernel(
        "CREATE TABLE t (id int PRIMARY KEY, d numeric(6, 2), f float8, at timestamptz, p text);
         INSERT INTO t VALUES (1, 10.5, 10.5, '2026-02-03 14:05:06.789+00', 'yyyy/mm'),
             (2, -2.5, 11.5, '2027-01-15 00:00+00', 'Dy, DD Mon YY'), (2147483647, NULL, -0.6, NULL, NULL)",
    );
    for sql in [
        "SELECT CAST(10.60 AS int) AS a, 10.5::int AS b, (-10.5)::bigint AS c, 2.5::float8::int AS d",
        "SELECT d::int AS d, f::smallint AS f FROM t ORDER BY id",
        r#"SELECT to_char(at, 'YYYY-MM-DD"T"HH24:MI:SS.MS') AS a, to_char(at, p) AS b FROM t ORDER BY id"#,
        "SELECT id + 1 AS n, sum(id * 2 - 1) AS s FROM t WHERE id - 1 < 2 GROUP BY id + 1 ORDER BY id + 1",
        "SELECT id, (SELECT max(u.id) FROM t u WHERE u.id = t.id - 1) AS previous FROM t ORDER BY id",
        "WITH RECURSIVE r AS (SELECT 1 AS n UNION ALL SELECT n + 1 FROM r WHERE n < 3) SELECT n FROM r",
        "SELECT extract(hour FROM at AT TIME ZONE 'America/Vancouver') AS h FROM t WHERE id = 1",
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
        ("SELECT id * id FROM t", "22003"),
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
