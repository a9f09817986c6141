//! The loads, with their statements and checks.

use super::{Growth, Load, Tables, Work};

pub const INSERT: &str = "INSERT INTO event (kind, payload) VALUES (1, 'the page was opened');";
/// The query of [`ATTRIBUTES`], for the table with the number `:n`.
pub const ATTRIBUTES_QUERY: &str = "SELECT attname, atttypid, attnotnull FROM pg_attribute \
    WHERE attrelid = 'item_:n'::regclass AND attnum > 0 AND NOT attisdropped ORDER BY attnum;";

pub const INSERT_SERIAL: Load = Load {
    label: "INSERT, serial key",
    transactions: 500,
    tables: Tables::Application,
    work: Work::Script(&[INSERT]),
    growth: Some(Growth::one("SELECT count(*) FROM event")),
    check: None,
};

pub const INSERT_UNIQUE: Load = Load {
    label: "INSERT, unique column",
    transactions: 300,
    work: Work::Script(&[
        r"\set n random(1, 1000000000000000000)",
        "INSERT INTO member (email, name) VALUES (':n@example.com', 'a new member');",
    ]),
    growth: Some(Growth::one("SELECT count(*) FROM member")),
    ..INSERT_SERIAL
};

pub const INSERT_FOREIGN: Load = Load {
    label: "INSERT, foreign key",
    transactions: 300,
    work: Work::Script(&[
        r"\set n random(1, 1000)",
        "INSERT INTO reply (account_id, body) VALUES (:n, 'a short reply');",
    ]),
    growth: Some(Growth::one("SELECT count(*) FROM reply")),
    ..INSERT_SERIAL
};

pub const PGBENCH_1: Load = Load {
    label: "pgbench, 1 client",
    transactions: 250,
    tables: Tables::Pgbench,
    work: Work::BuiltIn { clients: 1 },
    growth: Some(Growth::one("SELECT count(*) FROM pgbench_history")),
    check: Some(
        "SELECT (SELECT sum(bbalance) FROM pgbench_branches) = sum(delta) FROM pgbench_history",
    ),
};

pub const PGBENCH_8: Load = Load {
    label: "pgbench, 8 clients",
    transactions: 80,
    work: Work::BuiltIn { clients: 8 },
    ..PGBENCH_1
};

pub const JOIN: Load = Load {
    label: "newest 20 rows, joined",
    transactions: 1200,
    tables: Tables::Application,
    work: Work::Script(&[
        "SELECT * FROM post p JOIN account a ON a.id = p.account_id ORDER BY p.at DESC LIMIT 20;",
    ]),
    growth: None,
    check: Some(
        "SELECT count(*) = 20 AND min(id) = 9981 \
         AND bool_and(name = 'account ' || (id * 7 % 1000 + 1)) \
         FROM (SELECT p.id, a.name FROM post p JOIN account a ON a.id = p.account_id \
         ORDER BY p.at DESC LIMIT 20) newest",
    ),
};

pub const ATTRIBUTES: Load = Load {
    label: "pg_attribute, one table",
    transactions: 3000,
    tables: Tables::Items,
    work: Work::Script(&[r"\set n random(1, :items)", ATTRIBUTES_QUERY]),
    growth: None,
    check: Some(
        "SELECT count(*) = 5 FROM pg_attribute WHERE attrelid = 'item_1'::regclass AND attnum > 0",
    ),
};

pub const TEMPORARY_TABLE: Load = Load {
    label: "temporary table",
    transactions: 120,
    tables: Tables::Application,
    work: Work::Script(&[
        "CREATE TEMPORARY TABLE scratch (id int PRIMARY KEY, note text);",
        "DROP TABLE scratch;",
    ]),
    growth: None,
    check: Some("SELECT count(*) = 0 FROM pg_class WHERE relname = 'scratch'"),
};

pub const MIGRATIONS_BEGIN: Load = Load {
    label: "migration, with BEGIN",
    transactions: 0,
    tables: Tables::None,
    work: Work::Migrations { begin: true },
    // A table, its sequence and two indexes.
    growth: Some(Growth {
        count: "SELECT count(*) FROM pg_class WHERE relname LIKE 'model%'",
        per_operation: 4,
    }),
    check: None,
};

pub const MIGRATIONS: Load = Load {
    label: "migration, without BEGIN",
    work: Work::Migrations { begin: false },
    ..MIGRATIONS_BEGIN
};

pub const INITIALISE: Load = Load {
    label: "pgbench -i",
    transactions: 0,
    tables: Tables::None,
    work: Work::Initialise,
    growth: None,
    check: Some(
        "SELECT count(*) = 100000 * (SELECT count(*) FROM pgbench_branches) AND count(*) > 0 \
         FROM pgbench_accounts",
    ),
};

pub const ALL: [Load; 11] = [
    INSERT_SERIAL,
    INSERT_UNIQUE,
    INSERT_FOREIGN,
    PGBENCH_1,
    PGBENCH_8,
    JOIN,
    ATTRIBUTES,
    TEMPORARY_TABLE,
    MIGRATIONS_BEGIN,
    MIGRATIONS,
    INITIALISE,
];
