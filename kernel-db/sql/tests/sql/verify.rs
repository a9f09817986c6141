//! The check of stored rows finds each kind of damage, whatever the size of its steps.

use bytes::Bytes;
use kernel_sql::verify;
use kernel_sql_types::admin::ProblemKind;

use crate::database::Database;

const SCHEMA: &str = "
    CREATE TABLE p (a int4 PRIMARY KEY, b int4, u text, UNIQUE (a, b));
    CREATE UNIQUE INDEX by_u ON p (u);
    CREATE TABLE c (k int4 PRIMARY KEY, a int4, b int4,
                    CONSTRAINT to_p FOREIGN KEY (a, b) REFERENCES p (a, b) MATCH FULL);
    INSERT INTO p SELECT g, g, 'u' || g FROM generate_series(1, 30) g;
    INSERT INTO p VALUES (31, NULL, NULL), (32, NULL, NULL);
    INSERT INTO c VALUES (1, 1, 1), (2, 1, 1), (3, NULL, NULL)";

/// Kind, constraint, and the row's first value.
type Found = (ProblemKind, String, Option<String>);

fn check_in_steps(db: &mut Database, ends_early: bool) -> Vec<Found> {
    let mut found = Vec::new();
    for table in verify::tables(&db.catalog) {
        let mut next = Some(Bytes::new());
        while let Some(cursor) = next {
            let (mut env, at) = (db.env(), (table.id, &cursor[..]));
            let done = verify::step(&db.catalog, at, &mut db.rows, &mut env, &|| ends_early);
            let (report, resume) = done.unwrap();
            assert!(!report.restarted);
            for problem in report.problems {
                let first = problem.row.and_then(|row| row[0].1.clone());
                found.push((problem.kind, problem.constraint, first));
            }
            next = resume;
        }
    }
    found
}

#[track_caller]
pub fn assert_finds(db: &mut Database, expected: &[(ProblemKind, &str, Option<&str>)]) {
    for ends_early in [false, true] {
        let found = check_in_steps(db, ends_early);
        let found: Vec<_> = found
            .iter()
            .map(|(kind, name, row)| (*kind, name.as_str(), row.as_deref()))
            .collect();
        assert_eq!(found, expected);
    }
}

/// The keys and values that `sql` adds to a database of `schema`.
fn added_by(schema: &str, sql: &str) -> Vec<(Bytes, Bytes)> {
    let mut db = Database::with(schema);
    let before = db.rows.rows.clone();
    db.run(sql).unwrap();
    let is_new = |(key, _): &(Bytes, Bytes)| !before.contains_key(key);
    db.rows.rows.into_iter().filter(is_new).collect()
}

#[test]
fn orphans_and_mixed_nulls_are_found() {
    let mut db = Database::with(SCHEMA);
    assert_finds(&mut db, &[]);
    let lax = SCHEMA.replace("MATCH FULL", "") + "; INSERT INTO p VALUES (99, 99, 'gone')";
    let insert = "INSERT INTO c VALUES (7, 99, 99), (8, 99, 99), (9, 1, NULL)";
    db.rows.rows.extend(added_by(&lax, insert));
    let orphan = |k| (ProblemKind::ForeignKey, "to_p", Some(k));
    assert_finds(&mut db, &[orphan("7"), orphan("8"), orphan("9")]);

    // A key that is NOT VALID makes no promise about older rows.
    db.run("ALTER TABLE c DROP CONSTRAINT to_p").unwrap();
    db.run("ALTER TABLE c ADD FOREIGN KEY (a) REFERENCES p NOT VALID")
        .unwrap();
    assert_finds(&mut db, &[]);
}

#[test]
fn duplicates_and_wrong_entries_are_found() {
    use ProblemKind::{DamagedRow, DuplicateKey, MissingEntry, StrayEntry};
    let lax = SCHEMA.to_owned() + "; DELETE FROM p WHERE a = 5";
    let added = added_by(&lax, "INSERT INTO p VALUES (50, 50, 'u5')");
    let [row, by_key, by_u] = &added[..] else {
        panic!("{added:?}");
    };
    let with = |added: &[&(Bytes, Bytes)]| {
        let mut db = Database::with(SCHEMA);
        db.rows.rows.extend(added.iter().copied().cloned());
        db
    };
    let duplicate = |a| (DuplicateKey, "by_u", Some(a));
    assert_finds(
        &mut with(&[row, by_key, by_u]),
        &[duplicate("5"), duplicate("50")],
    );
    let missing = (MissingEntry, "by_u", Some("50"));
    assert_finds(&mut with(&[row, by_key]), &[missing, duplicate("50")]);
    // An entry without a row makes no other row a duplicate.
    assert_finds(&mut with(&[by_u]), &[(StrayEntry, "by_u", None)]);

    let other = added_by(SCHEMA, "INSERT INTO p VALUES (60, 60, 'u60')");
    let misplaced = (row.0.clone(), other[0].1.clone());
    assert_finds(
        &mut with(&[&misplaced]),
        &[(DamagedRow, "p_pkey", Some("60"))],
    );
    let garbled = (row.0.clone(), Bytes::from_static(&[0xee]));
    assert_finds(
        &mut with(&[&garbled, by_key]),
        &[(DamagedRow, "p_pkey", None)],
    );
}

#[test]
fn a_step_starts_over_after_its_table_was_rewritten() {
    let mut db = Database::with(SCHEMA);
    let table = verify::tables(&db.catalog)[1].id;
    let step = |db: &mut Database, cursor: &[u8], ends_early: bool| {
        let (mut env, at) = (db.env(), (table, cursor));
        verify::step(&db.catalog, at, &mut db.rows, &mut env, &|| ends_early).unwrap()
    };
    let cursor = step(&mut db, &[], true).1.unwrap();
    db.run("ALTER TABLE p ALTER u TYPE bytea USING convert_to(u, 'UTF8')")
        .unwrap();
    let (report, next) = step(&mut db, &cursor, false);
    assert_eq!((report.restarted, report.rows, next), (true, 32, None));
    assert!(report.problems.is_empty());
}
