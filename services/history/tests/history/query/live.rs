//! Scans of live tables. The kernel is the oracle.

use super::{assert_contains, csv, with_tables};

const PUSHED: [&str; 9] = [
    "id = 1",
    "id NOT IN (1, 2, 7, 8, 9)",
    "NOT flag OR small < 0",
    "price IS NULL",
    r#"note = 'it''s \ "ä"'"#,
    "note < 'a'",
    "born >= '2026-01-31'",
    "at = '2026-01-31 11:00:00+00'",
    "tag = 'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11'",
];
const NOT_PUSHED: [&str; 4] = [
    "ratio > 0",
    "mood = 'sad'",
    "id % 2 = 0",
    "doc->'a'->'b'->>(-1) = 'x'",
];

#[test]
fn live_tables_give_the_results_of_the_kernel() {
    let fixture = with_tables();
    let filtered = |filter: &str| format!("SELECT id FROM sample WHERE {filter} ORDER BY id");
    let mut queries: Vec<_> = PUSHED.into_iter().chain(NOT_PUSHED).map(filtered).collect();
    queries.extend(
        [
            "SELECT * FROM sample ORDER BY id",
            "SELECT * FROM grid ORDER BY n",
            "SELECT n FROM grid WHERE a > 0 AND c < 40 ORDER BY n",
            "SELECT count(*) AS n FROM heap",
            "SELECT count(*) AS n FROM (SELECT * FROM grid LIMIT 77 OFFSET 5) g",
            "SELECT sum(g.n) AS n FROM grid g, grid_view v, heap h WHERE g.n = v.n AND v.n = h.n",
            "SELECT count(*) AS n FROM dbos.nodes",
        ]
        .map(String::from),
    );
    let script = queries.join(";");
    assert_eq!(csv(&fixture, &script), fixture.kernel(&script));

    for filter in PUSHED.into_iter().chain(NOT_PUSHED) {
        let plan = csv(&fixture, &format!("EXPLAIN {}", filtered(filter)));
        assert_eq!(
            plan.contains("full_filters"),
            PUSHED.contains(&filter),
            "{plan}"
        );
    }
    assert_contains(&csv(&fixture, "DESCRIBE sample"), "Decimal128(12, 2)");
    let tables = csv(&fixture, "SHOW TABLES");
    assert_contains(&tables, "public,grid_view,live");
    assert_contains(&tables, "history,events,archive");

    let ends = "SELECT born, wall FROM sample WHERE id = 1";
    fixture.kernel("UPDATE sample SET born = '9999-12-31', wall = '9999-12-31 23:59:59.5'");
    assert_contains(&csv(&fixture, ends), "9999-12-31,9999-12-31 23:59:59.5");
    fixture.kernel("UPDATE sample SET born = '0001-12-31 BC'");
    assert_contains(&fixture.refused(&["sql", "-c", ends]), "column \"born\"");

    fixture.kernel("UPDATE sample SET price = 'NaN', at = '-infinity'");
    assert_contains(
        &fixture.refused(&["sql", "-c", "SELECT at FROM sample"]),
        "infinite",
    );
    assert_contains(
        &fixture.refused(&["sql", "-c", "SELECT price FROM sample"]),
        "column \"price\"",
    );
}
