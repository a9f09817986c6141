//! The operations, each with its setup and its check.
//!
//! A row of the table `t` has about 100 bytes. The operations change the rows with positive keys,
//! and the probes use the hundred rows with negative keys.

use super::{Operation, Probe};

const EMPTY: &[&str] = &[
    "DROP MATERIALIZED VIEW IF EXISTS m",
    "DROP TABLE IF EXISTS t",
    "DROP TABLE IF EXISTS p",
    "CREATE TABLE t (id int8 PRIMARY KEY, u int8 NOT NULL, parent int4 NOT NULL, v int4 NOT NULL,
                     pad text NOT NULL)",
    "INSERT INTO t SELECT -g, -g, 0, 0, '' FROM generate_series(1, 100) g",
];
/// The values of `u` are even. A hundred rows share a parent.
const LOAD: &str = "INSERT INTO t SELECT g, 2 * g, (g + 99) / 100, 0, lpad(g::text, 76, '0')
                    FROM generate_series(1, :rows) g";
const FILLED: &[&str] = &[LOAD, "VACUUM ANALYZE t"];
const UNIQUE: &[&str] = &["CREATE UNIQUE INDEX ON t (u)"];
/// The keys follow those of [`LOAD`], and the values of `u` lie between its values.
const FILE: &[&str] = &[
    "\\copy (SELECT :rows + g, 2 * g + 1, 1, 0, lpad(g::text, 76, '0') \
                         FROM generate_series(1, :rows) g) TO 'rows.tsv'",
];
const PARENTS: &[&str] = &[
    "CREATE TABLE p (id int4 PRIMARY KEY)",
    "INSERT INTO p SELECT generate_series(0, :rows / 100)",
    "VACUUM ANALYZE p",
];
const VIEW: &[&str] = &[
    "CREATE MATERIALIZED VIEW m AS SELECT * FROM t",
    "CREATE UNIQUE INDEX ON m (id)",
    "UPDATE t SET v = 1 WHERE id > 0 AND id % 2 = 0",
    "VACUUM ANALYZE t",
];

const ALL_ROWS: &str = "SELECT count(*) = :rows + 100 FROM t";
const ONLY_OTHER_ROWS: &str = "SELECT count(*) = 100 AND max(id) < 0 FROM t";
const INDEXED: &str = "SELECT count(*) = 500 AND to_regclass('by_u') IS NOT NULL FROM t
                       WHERE u BETWEEN 2 * :rows - 999 AND 2 * :rows";

const READ: &str = "SELECT v FROM t WHERE id = $1";
const WRITE: &str = "UPDATE t SET v = v + 1 WHERE id = $1";
const READ_VIEW: &str = "SELECT v FROM m WHERE id = $1";

/// A query that is true if `t` has kept all of so many updates of the probes, or was truncated.
pub fn has_probe_writes(writes: u64) -> String {
    format!("SELECT count(*) = 0 OR sum(v) = {writes} FROM t WHERE id < 0")
}

const fn free(sql: &'static str) -> Option<Probe> {
    Some(Probe {
        sql,
        is_locked_out: false,
    })
}

const fn locked_out(sql: &'static str) -> Option<Probe> {
    Some(Probe {
        sql,
        is_locked_out: true,
    })
}

/// Also the default fields of the others.
const INSERT: Operation = Operation {
    label: "INSERT ... SELECT",
    divisor: 1,
    setup: &[EMPTY],
    dumps: false,
    statement: LOAD,
    check: ALL_ROWS,
    read: free(READ),
    write: free(WRITE),
};

const COPY: Operation = Operation {
    label: "COPY",
    setup: &[EMPTY, FILE],
    statement: "\\copy t FROM 'rows.tsv'",
    ..INSERT
};

pub const COPY_UNIQUE: Operation = Operation {
    label: "COPY between unique values",
    setup: &[EMPTY, FILLED, UNIQUE, FILE],
    check: "SELECT count(*) = 2 * :rows + 100 AND (SELECT id FROM t WHERE u = 3) = :rows + 1 FROM t",
    ..COPY
};

const UPDATE: Operation = Operation {
    label: "UPDATE",
    setup: &[EMPTY, FILLED],
    statement: "UPDATE t SET v = v + 1 WHERE id > 0",
    check: "SELECT count(*) = :rows FROM t WHERE id > 0 AND v = 1",
    ..INSERT
};

pub const UPDATE_UNIQUE: Operation = Operation {
    label: "UPDATE of a unique key",
    divisor: 5,
    setup: &[EMPTY, FILLED, UNIQUE],
    statement: "UPDATE t SET u = u + 1 WHERE id > 0",
    check: "SELECT count(*) = :rows AND (SELECT id FROM t WHERE u = 3) = 1 FROM t
            WHERE u = 2 * id + 1 AND id > 0",
    ..INSERT
};

pub const UPDATE_KEY: Operation = Operation {
    label: "UPDATE of the primary key",
    divisor: 5,
    statement: "UPDATE t SET id = id + :rows WHERE id > 0",
    check: "SELECT count(*) = :rows AND min(id) = :rows + 1 FROM t WHERE id > 0",
    ..UPDATE
};

const DELETE: Operation = Operation {
    label: "DELETE",
    statement: "DELETE FROM t WHERE id > 0",
    check: ONLY_OTHER_ROWS,
    ..UPDATE
};

pub const DELETE_UNIQUE: Operation = Operation {
    label: "DELETE with a unique index",
    divisor: 5,
    setup: &[EMPTY, FILLED, UNIQUE],
    ..DELETE
};

pub const CASCADE: Operation = Operation {
    label: "DELETE with a cascade",
    setup: &[
        EMPTY,
        FILLED,
        PARENTS,
        &[
            "CREATE INDEX ON t (parent)",
            "ALTER TABLE t ADD FOREIGN KEY (parent) REFERENCES p ON DELETE CASCADE",
        ],
    ],
    statement: "DELETE FROM p WHERE id > 0",
    ..DELETE
};

const DELETE_NOTHING: Operation = Operation {
    label: "DELETE that finds nothing",
    statement: "DELETE FROM t WHERE parent = -77",
    check: ALL_ROWS,
    ..UPDATE
};

const INDEX: Operation = Operation {
    label: "CREATE INDEX",
    statement: "CREATE INDEX by_u ON t (u)",
    check: INDEXED,
    ..UPDATE
};

const UNIQUE_INDEX: Operation = Operation {
    label: "CREATE UNIQUE INDEX",
    statement: "CREATE UNIQUE INDEX by_u ON t (u)",
    ..INDEX
};

const FOREIGN_KEY: Operation = Operation {
    label: "ADD FOREIGN KEY",
    setup: &[EMPTY, FILLED, PARENTS],
    statement: "ALTER TABLE t ADD FOREIGN KEY (parent) REFERENCES p",
    check: "SELECT convalidated FROM pg_constraint WHERE conname = 't_parent_fkey'",
    write: locked_out(WRITE),
    ..INSERT
};

const COLUMN_TYPE: Operation = Operation {
    label: "ALTER COLUMN TYPE",
    statement: "ALTER TABLE t ALTER COLUMN parent TYPE int8",
    // An int4 would overflow.
    check: "SELECT count(*) = :rows FROM t WHERE parent + 2147483647 > 2147483647",
    read: locked_out(READ),
    write: locked_out(WRITE),
    ..UPDATE
};

const REFRESH: Operation = Operation {
    label: "REFRESH",
    setup: &[EMPTY, FILLED, VIEW],
    statement: "REFRESH MATERIALIZED VIEW m",
    check: "SELECT count(*) = :rows + 100 AND sum(v) = :rows / 2 FROM m",
    read: locked_out(READ_VIEW),
    write: None,
    ..INSERT
};

pub const REFRESH_CONCURRENTLY: Operation = Operation {
    label: "REFRESH CONCURRENTLY",
    statement: "REFRESH MATERIALIZED VIEW CONCURRENTLY m",
    read: free(READ_VIEW),
    ..REFRESH
};

const TRUNCATE: Operation = Operation {
    label: "TRUNCATE",
    statement: "TRUNCATE t",
    check: "SELECT count(*) = 0 FROM t",
    ..COLUMN_TYPE
};

const RESTORE: Operation = Operation {
    label: "Restore of a pg_dump",
    dumps: true,
    statement: "\\include dump.sql",
    check: ALL_ROWS,
    read: None,
    write: None,
    ..UPDATE
};

/// The operations that a node and PostgreSQL both run.
pub const COMPARED: [Operation; 18] = [
    INSERT,
    COPY,
    COPY_UNIQUE,
    UPDATE,
    UPDATE_UNIQUE,
    UPDATE_KEY,
    DELETE,
    DELETE_UNIQUE,
    CASCADE,
    DELETE_NOTHING,
    INDEX,
    UNIQUE_INDEX,
    FOREIGN_KEY,
    COLUMN_TYPE,
    REFRESH,
    REFRESH_CONCURRENTLY,
    TRUNCATE,
    RESTORE,
];

/// Renames the directory `/a` of the user `mover` to `/b`. It has a subdirectory for each thousand
/// entries. The probes use the files of another user in the same partition.
pub const RENAME: Operation = Operation {
    label: "dbos fs mv",
    setup: &[&[
        "SELECT dbfs_create_user('mover', 1, 65536)",
        "SELECT dbfs_create_user('other', 1025, 65536)",
        "SELECT fs.write_file('other', '/f' || g, 'x') FROM generate_series(-100, -1) g",
        "DELETE FROM directory WHERE home = 1 AND user_name = 'mover'",
        "INSERT INTO directory (home, user_name, parent, name, kind, file_id)
         SELECT 1, 'mover', '/', 'a', 0, :rows + 1
         UNION ALL SELECT 1, 'mover', '/a', 'd' || g % (:rows / 1000), 0, g
                   FROM generate_series(1, :rows / 1000) g
         UNION ALL SELECT 1, 'mover', '/a/d' || g % (:rows / 1000), 'f' || g, 1, g
                   FROM generate_series(:rows / 1000 + 1, :rows) g",
    ]],
    statement: "SELECT dbfs_rename(1, 'mover', '/', 'a', '', '', '/', 'b')",
    check: "SELECT count(*) = :rows + 1 AND count(*) FILTER (WHERE parent LIKE '/b%') = :rows
            FROM directory WHERE home = 1 AND user_name = 'mover'",
    read: free("SELECT fs.read_file('other', '/f' || $1::int8)"),
    write: free("SELECT fs.write_file('other', '/f' || $1::int8, 'y')"),
    ..INSERT
};
