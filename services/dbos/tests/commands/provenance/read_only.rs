//! A read-only transaction refuses the functions whose effects bypass it.

use crate::site::Site;

const CALLS: [&str; 8] = [
    "SELECT dbos_provenance_ack('new', 0, 0)",
    "SELECT dbos_provenance_drop_consumer('old')",
    "SELECT * FROM dbos_erase_events('7', 0, 0, '{}')",
    "SELECT dbos_restart_node(1)",
    "SELECT acknowledge()",
    "DO $$ BEGIN EXECUTE 'SELECT dbos_provenance_ack(''new'', 0, 0)'; END $$",
    "SELECT set_config('default_transaction_read_only', 'off', false), acknowledge()",
    "SELECT nextval('counter')",
];

#[test]
fn functions_that_bypass_the_transaction_respect_its_mode() {
    let site = Site::new("--nodes 1 --partitions 1 --durability memory");
    site.sql(
        "default",
        "CREATE SEQUENCE counter; CREATE FUNCTION acknowledge() RETURNS void LANGUAGE plpgsql
             AS $$ BEGIN PERFORM dbos_provenance_ack('new', 0, 0); END $$",
    );
    let run = |sql: &str| site.0.output(&["sql", "--autocommit", "-c", sql]);
    let refused = |sql: &str| {
        let ended = run(sql);
        assert!(ended.stderr.contains("25006"), "{sql}: {ended:?}");
    };
    let allowed = |sql: &str| {
        let ended = run(sql);
        assert_eq!(ended.code, Some(0), "{sql}: {ended:?}");
    };
    allowed(
        "BEGIN READ ONLY; SHOW transaction_read_only; COMMIT; SELECT dbos_provenance_ack('old', 0, 0)",
    );
    for call in CALLS {
        refused(&format!("BEGIN READ ONLY; {call}"));
        refused(&format!("SET default_transaction_read_only = on; {call}"));
    }
    allowed(
        "SET default_transaction_read_only = on;
         BEGIN READ WRITE; SELECT dbos_provenance_ack('old', 0, 0); COMMIT",
    );
    let consumers = "SELECT string_agg(consumer, ',') FROM dbos.provenance_consumers";
    assert_eq!(site.value("default", consumers), "old");

    let cancel = "pg_cancel_backend(pg_backend_pid() + 1000)";
    allowed(&format!("BEGIN READ ONLY; SELECT {cancel}; COMMIT"));
    for before in ["", "set_config('dbos.side_effects', 'on', false),"] {
        refused(&format!(
            "SET dbos.side_effects = off; SELECT {before} {cancel}"
        ));
    }
}
