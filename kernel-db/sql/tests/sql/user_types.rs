//! The formats and the limits of composite types and domains.

use bytes::{Bytes, BytesMut};
use kernel_sql::codec::{self, key, row};
use kernel_sql::{DataType, Value, binary, text};
use kernel_sql_types::cast::{CastContext, Session, cast_in};
use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed, TestRunner};

use crate::database::Database;

fn state(db: &mut Database, sql: &str) -> String {
    let prepared = kernel_sql::prepare::prepare(&db.catalog, sql, &[]);
    prepared
        .and_then(|own| db.run_prepared(own.into(), &[]))
        .map_or_else(|error| error.sqlstate().into(), |_| "done".into())
}

#[test]
fn composite_formats_read_back_and_survive_damage() {
    let db = Database::with(
        "CREATE TYPE leaf AS (t text, n int); CREATE TYPE tree AS (l leaf, t varchar)",
    );
    let of = db
        .catalog
        .user_type(None, "tree")
        .unwrap()
        .data_type()
        .unwrap();
    let session = Session {
        catalog: &*db.catalog,
        now: None,
    };
    let read = |value: Value| cast_in(&value, of, CastContext::Explicit, Some(session));
    let word = || prop::option::of(r#"[a(),"\\ é]{0,4}"#);
    let cases = (
        word(),
        any::<Option<i32>>(),
        word(),
        any::<prop::sample::Index>(),
        any::<u8>(),
    );
    let mut runner = TestRunner::new(Config {
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..Config::default()
    });
    let check = |(a, n, b, place, byte): (
        Option<String>,
        Option<i32>,
        Option<String>,
        prop::sample::Index,
        u8,
    )| {
        let leaf = Value::Record(vec![a.into(), n.into()].into());
        let one = [read(Value::Record(vec![leaf, b.into()].into())).unwrap()];
        let mut sent = BytesMut::new();
        binary::to_binary(&one[0], &mut sent);
        let formats = [
            text::to_text(&one[0]).unwrap().into_bytes(),
            sent.to_vec(),
            row::encode(&one).unwrap(),
        ];
        for (format, mut bytes) in formats.into_iter().enumerate() {
            let decode = |bytes: &[u8]| match format {
                0 => read(Value::text(String::from_utf8_lossy(bytes))),
                1 => binary::from_binary(bytes, of).and_then(read),
                _ => {
                    row::decode(&Bytes::copy_from_slice(bytes), &[of]).map(|mut own| own.remove(0))
                }
            };
            prop_assert_eq!(&decode(&bytes).unwrap(), &one[0]);
            let place = place.index(bytes.len());
            prop_assert!(place == 0 || decode(&bytes[..place]).is_err());
            bytes[place] = byte;
            prop_assert!(decode(&bytes).iter().all(|own| own.is_of(DataType::Record)));
        }
        prop_assert_eq!(
            codec::slot_of_key(&key::encode(&one, &[]), of).unwrap(),
            codec::slot(&one[0])
        );
        Ok(())
    };
    runner.run(&cases, check).unwrap();
}

#[test]
fn types_have_a_bounded_depth_and_width() {
    let mut db =
        Database::with("CREATE DOMAIN d1 int CHECK (VALUE > 0); CREATE TYPE w1 AS (a int, b int)");
    let mut first_refused =
        |sql: fn(u32, u32) -> String| (2..40).find(|n| state(&mut db, &sql(*n, n - 1)) == "54000");
    assert_eq!(
        first_refused(|new, old| format!("CREATE DOMAIN d{new} d{old}")),
        Some(17)
    );
    assert_eq!(
        first_refused(|new, old| format!("CREATE TYPE w{new} AS (a w{old}, b w{old})")),
        Some(13)
    );
    assert_eq!(state(&mut db, "ALTER TYPE w1 ADD ATTRIBUTE c int"), "54000");
    assert_eq!(
        state(&mut db, "ALTER DOMAIN d1 ADD CHECK (VALUE::d1 > 0)"),
        "54001"
    );
    assert_eq!(state(&mut db, "SELECT 0::d16"), "23514");
}

#[test]
fn a_change_that_would_break_a_view_or_an_erasure_is_refused() {
    let mut db = Database::with(
        "CREATE TYPE pair AS (a int, b int); CREATE DOMAIN mail text;
         CREATE TABLE t (id int, p pair, m mail) WITH (dbos.subject = 'id', dbos.personal = 'm');
         CREATE VIEW v AS SELECT (p).a FROM t",
    );
    assert_eq!(
        state(&mut db, "ALTER TYPE pair RENAME ATTRIBUTE a TO c"),
        "0A000"
    );
    assert_eq!(state(&mut db, "ALTER TYPE pair DROP ATTRIBUTE b"), "done");
    assert_eq!(state(&mut db, "ALTER DOMAIN mail SET NOT NULL"), "42P16");
}

#[test]
fn a_change_that_would_break_a_default_a_policy_or_a_trigger_is_refused() {
    for user in [
        "ALTER TABLE t ALTER p SET DEFAULT '(1,2)'",
        "CREATE POLICY own ON t USING ((p).a = 1)",
        "CREATE TRIGGER own AFTER INSERT ON t FOR EACH ROW WHEN ((new.p).a = 1) EXECUTE FUNCTION f()",
    ] {
        let mut db = Database::with(
            "CREATE TYPE pair AS (a int, b int); CREATE TABLE t (id int, p pair);
             CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'",
        );
        assert_eq!(state(&mut db, user), "done");
        let change = "ALTER TYPE pair DROP ATTRIBUTE a, ADD ATTRIBUTE c int";
        assert_eq!(state(&mut db, change), "0A000", "{user}");
    }
}
