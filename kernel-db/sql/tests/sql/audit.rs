//! The statements that the nodes run on the audit table.

use std::sync::Arc;

use kernel_sql::audit::{self, AuditEvent, AuditRecord};
use kernel_sql::catalog::auditor;
use kernel_sql::prepare::prepare;

use crate::database::Database;

fn run_as_auditor(db: &mut Database, sql: &str) {
    let prepared = prepare(&db.catalog.acting_as(auditor()), sql, &[]).unwrap();
    db.run_prepared(Arc::new(prepared), &[]).unwrap();
}

fn refusal(at_us: i64, user: &str) -> String {
    let record = AuditRecord {
        at_us,
        id: -1,
        event: AuditEvent::LoginRefused,
        user,
        role: "",
        database: "",
        pid: 0,
        client: "",
        detail: "",
    };
    record.row()
}

#[test]
fn a_clients_text_stays_text_and_a_repeated_batch_adds_nothing() {
    let mut db = Database::new();
    let hostile = "x'); DROP TABLE t; --\\";
    let insert = audit::insert(&[refusal(1, hostile), refusal(2, &"é".repeat(500))]);
    run_as_auditor(&mut db, &insert);
    run_as_auditor(&mut db, &insert);
    let names = db.show("SELECT user_name FROM dbos_audit ORDER BY at");
    assert_eq!(names, [hostile.to_string(), "é".repeat(128)]);
}

#[test]
fn expiry_removes_the_oldest_records_in_bounded_steps() {
    let mut db = Database::new();
    let rows: Vec<String> = (1..=5).map(|at| refusal(at, &at.to_string())).collect();
    run_as_auditor(&mut db, &audit::insert(&rows));
    for left in [&["3", "4", "5"][..], &["4", "5"], &["4", "5"]] {
        run_as_auditor(&mut db, &audit::expire(4, 2));
        assert_eq!(
            db.show("SELECT user_name FROM dbos_audit ORDER BY at"),
            left
        );
    }
}

#[test]
fn passwords_are_cut_from_statements() {
    for (sql, shown) in [
        (
            "create user a password 'x' login",
            "create user a password <redacted>",
        ),
        (
            "DO $$ BEGIN ALTER ROLE a PASSWORD$p$x$p$; END $$",
            "DO $$ BEGIN ALTER ROLE a PASSWORD <redacted>",
        ),
        (
            "SELECT password FROM account",
            "SELECT password FROM account",
        ),
        (
            "ALTER ROLE a SET password_encryption = md5",
            "ALTER ROLE a SET password_encryption = md5",
        ),
    ] {
        assert_eq!(audit::without_password(sql), shown);
    }
}
