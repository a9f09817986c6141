//! The compiled form against the general executor: the same outcomes, errors and stored rows.

use proptest::prelude::*;

use kernel_sql::Value;
use kernel_sql::testing::Database;

const SCHEMA: &str = "
    CREATE TABLE parent (id int PRIMARY KEY);
    INSERT INTO parent VALUES (0), (1), (2);
    CREATE TABLE plain (k int, j int8, a int2 CHECK (a < 5), b int NOT NULL, t text,
        PRIMARY KEY (k, j));
    CREATE TABLE indexed (LIKE plain INCLUDING ALL,
        twice int GENERATED ALWAYS AS (b * 2) STORED);
    CREATE INDEX ON indexed (k, a DESC);
    CREATE UNIQUE INDEX ON indexed (k, t) WHERE b > 0;
    CREATE INDEX ON indexed (k, (twice + a));
    CREATE TABLE child (LIKE plain INCLUDING ALL, FOREIGN KEY (b) REFERENCES parent);
    CREATE TABLE altered (k int, gone text, j int8, PRIMARY KEY (k, j));
    INSERT INTO altered VALUES (1, 'x', 1), (1, 'y', 2);
    ALTER TABLE altered DROP gone, ADD a int2 CHECK (a < 5), ADD b int NOT NULL DEFAULT 1, ADD t text;
    CREATE TABLE short (k int, j int8, b int NOT NULL, PRIMARY KEY (k, j));
    INSERT INTO short VALUES (1, 1, 1), (1, 2, 2);
    ALTER TABLE short ADD a int2 CHECK (a < 5), ADD t text;
    CREATE TABLE unchecked (LIKE plain INCLUDING ALL);
    INSERT INTO unchecked VALUES (1, 1, 4, 1), (1, 2, 1, 2), (1, 3, 4, 3);
    ALTER TABLE unchecked ADD CHECK (a < 3::int2) NOT VALID;
    CREATE FUNCTION taken(low int, high int, other int) RETURNS TABLE (j int8, t text) LANGUAGE sql AS $$
        DELETE FROM plain p WHERE p.k = 1 AND p.j BETWEEN low AND high AND 6 / other > 1 RETURNING p.j, p.t
    $$;
    CREATE FUNCTION mixed(low int, high int) RETURNS TABLE (a int, b text) LANGUAGE plpgsql AS $$ BEGIN
        RETURN NEXT;
        RETURN QUERY SELECT n, 'n' || n FROM generate_series(low, high) n;
        a := high;
        RETURN NEXT;
    END $$";
const TABLES: [&str; 6] = ["plain", "indexed", "child", "altered", "short", "unchecked"];
const NEW_ROW: &str =
    "INSERT INTO @ AS x (k, j, a, b, t) VALUES (1, $1::int, $2::int, $3::int, 'v' || $2)";

/// `@` is a table. Each statement takes three integers.
const STATEMENTS: [&str; 40] = [
    "{new}",
    "{new} RETURNING *",
    "{new} ON CONFLICT DO NOTHING RETURNING j",
    "{new} ON CONFLICT (k, j) DO UPDATE SET b = x.b + excluded.b WHERE x.a IS NULL OR x.a < 3 RETURNING t, b",
    "UPDATE @ SET b = b + $2::int, a = $3::int WHERE k = 1 AND j = $1::int RETURNING a, t",
    "UPDATE @ SET t = repeat('t', $1::int * 100), b = a + $3::int WHERE k = 1 AND a >= $2::int",
    "UPDATE @ SET a = b, b = coalesce(a, $1::int) WHERE k = 1 AND j IN (j + $2::int, $3::int) RETURNING *",
    "DELETE FROM @ WHERE k = 1 AND j = $1::int AND b <> $2::int + $3::int RETURNING t",
    "DELETE FROM @ WHERE k = 1 AND a > $1::int AND NOT b BETWEEN $2::int AND $3::int",
    "DELETE FROM @ WHERE k = 1 AND j IN (SELECT j FROM @ WHERE k = 1 AND j > $1::int AND b <> $2::int ORDER BY j LIMIT $3::int) RETURNING j",
    "DELETE FROM @ WHERE k = 1 AND b <> $1::int AND j IN (SELECT j FROM @ WHERE k = 1 AND j <> $2::int ORDER BY j LIMIT $3::int) RETURNING j",
    "DELETE FROM @ WHERE k = 1 AND j = (SELECT j FROM @ WHERE k = 1 AND j >= $1::int + $2::int AND b <> $3::int ORDER BY j LIMIT 1) RETURNING *",
    "DELETE FROM @ WHERE k = 1 AND b <> $1::int + $2::int AND j < (SELECT j FROM @ WHERE k = 1 ORDER BY j LIMIT 1) + $3::int RETURNING j",
    "DELETE FROM @ WHERE k = 1 AND j < (SELECT j FROM @ WHERE k = 1 ORDER BY j LIMIT 1) + ($1::int + $2::int * $3::int) RETURNING j, t",
    "UPDATE @ SET b = $1::int WHERE k = 1 AND j IN (SELECT j FROM @ WHERE k = 1 AND b <> $2::int ORDER BY j LIMIT $3::int FOR UPDATE) RETURNING *",
    "SELECT * FROM @ WHERE k = 1 AND j > $1::int AND j <= $2::int ORDER BY j DESC LIMIT $3::int",
    "SELECT t FROM @ WHERE k = 1 AND a < $1::int AND a >= $2::int - $3::int FOR UPDATE",
    "SELECT j, a * 16000::int2, b / $1::int, j % $2::int, (j * $3::int * 9999)::int2 FROM @ WHERE k = 1",
    "SELECT CASE WHEN a > $1::int THEN t WHEN b = $2::int THEN 'b' END, a & $3::int FROM @ WHERE k = 1",
    "SELECT (SELECT j FROM @ WHERE k = 1 AND b = $1::int), EXISTS (SELECT FROM @ WHERE k = $2::int AND a = $3::int)",
    "SELECT FROM @ WHERE k = 1 AND j = ANY (ARRAY[$1::int, $2::int, $3::int])",
    "SELECT n * 2147483647 FROM generate_series($1::int, $2::int) n LIMIT $3::int",
    "INSERT INTO @ (k, j, a, b) VALUES (1, $1::int, $2::int, 1), (1, $3::int, 0, 2) RETURNING j",
    "INSERT INTO @ (k, j, a, b) SELECT 1, n, n - $3::int, 1 FROM generate_series($1::int, $2::int) n",
    "INSERT INTO @ (k, j, b, t) SELECT 1, $1::int + n, 0, t FROM unnest(ARRAY[$2::int, $3::int]) WITH ORDINALITY u (t, n) ON CONFLICT DO NOTHING RETURNING *",
    "INSERT INTO @ (k, j, b) SELECT k, j + $1::int, $2::int FROM @ WHERE k = 1 ORDER BY a DESC LIMIT $3::int",
    "INSERT INTO @ (k, j, b) SELECT 1, max(j) + $1::int, $2::int FROM @ WHERE k = 1 AND b <> $3::int",
    "SELECT j FROM @ WHERE k = 1 AND b >= $1::int ORDER BY b % $2::int DESC, a NULLS FIRST LIMIT $3::int",
    "SELECT n % 3, n FROM generate_series($1::int, 200) n ORDER BY 1, n * $2::int % 7 LIMIT $3::int * 40",
    "SELECT (SELECT j FROM @ WHERE k = 1 AND b <> $1::int ORDER BY a + $2::int LIMIT $3::int)",
    "UPDATE @ SET b = $2::int WHERE k = 1 AND j = $1::int AND (b < $3::int) IS NOT FALSE RETURNING b",
    "DELETE FROM @ WHERE k = 1 AND j BETWEEN $1::int AND $2::int + $3::int RETURNING j, b, t",
    "DELETE FROM @ WHERE k = 1 AND j BETWEEN $1::int AND $2::int + $3::int RETURNING t, j, j",
    "SELECT coalesce($1::int, 7) * coalesce($2::int + $3::int, 1)",
    "SELECT * FROM taken($1, $2, $3)",
    "SELECT * FROM taken($2, $1, $3)",
    "SELECT * FROM mixed($1::int, $2::int + $3::int)",
    "SELECT b, a FROM mixed($1::int, $2::int) WHERE a > $3::int",
    "SELECT * FROM mixed($1::int, $2::int) LIMIT $3::int",
    "SELECT * FROM unnest((ARRAY[1, 2, 3, 4])[$1::int:$2::int], ARRAY[$3::int])",
];

fn text(statement: usize, table: usize) -> String {
    let text = STATEMENTS[statement].replace("{new}", NEW_ROW);
    text.replace('@', TABLES[table])
}

#[test]
fn the_compared_statements_have_a_compiled_form() {
    let database = Database::with(SCHEMA);
    for statement in 0..STATEMENTS.len() {
        for table in 0..TABLES.len() {
            let text = text(statement, table);
            let prepared = database.prepare(&text).expect(&text);
            assert!(prepared.has_compiled_form(), "{text}");
        }
    }
}

fn argument() -> impl Strategy<Value = Value> {
    prop_oneof![9 => (-1..6).prop_map(Value::Int4), 1 => Just(Value::Null)]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(40))]

    #[test]
    fn both_executors_agree(
        table in 0..TABLES.len(),
        calls in prop::collection::vec((0..STATEMENTS.len(), [argument(), argument(), argument()]), 60),
    ) {
        let (mut compiled, mut general) = (Database::with(SCHEMA), Database::with(SCHEMA));
        general.rows.interprets = true;
        let all = format!("SELECT * FROM {}", TABLES[table]);
        for (statement, params) in calls {
            let text = text(statement, table);
            let outcome = compiled.run_one(&text, &params);
            prop_assert_eq!(outcome, general.run_one(&text, &params), "{} {:?}", text, params);
            prop_assert_eq!(compiled.show(&all), general.show(&all));
            // The keys include those of the index entries.
            prop_assert!(compiled.rows.rows.keys().eq(general.rows.rows.keys()));
        }
    }
}
