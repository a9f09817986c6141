//! The variables that a service's replicas get.

use std::fs;

use testkit::{Home, wait_until};

use super::{BINARY, command, succeed};

/// Writes a replica's variables to the file of its name, and those of a job that it submits.
const REPLICA: &str = r#"job=$("$0" run -- sh -c 'echo ${DBOS__VMID-unset}')
echo "$DBOS_SYSTEM_DATABASE_URL $DBOS_DATABASE_URL $DBOS__VMID $job" > $DBOS_INSTANCE
exec sleep 600"#;

#[test]
fn a_replica_gets_urls_and_an_executor_id_unless_the_user_sets_them() {
    let home = Home::new();
    succeed(&mut command(&home, &["up", "--nodes", "1"]));
    let create = |flags: &[&str]| {
        let mut create = command(&home, &[&["service", "create"], flags].concat());
        create.args(["--", "sh", "-c", REPLICA, BINARY]);
        create
    };
    succeed(&mut create(&["my-shop", "--replicas", "2"]));
    succeed(&mut create(&["bare", "--no-env"]));
    succeed(create(&["own", "--env", "DBOS__VMID=flag"]).env("DBOS_SYSTEM_DATABASE_URL", "shell"));

    let url = |name| {
        format!(
            "postgresql://dbos@127.0.0.1:{}/{name}_dbos_sys",
            home.port()
        )
    };
    for (instance, expected) in [
        ("my-shop-0", format!("{0} {0} my-shop-0", url("my_shop"))),
        ("my-shop-1", format!("{0} {0} my-shop-1", url("my_shop"))),
        ("bare-0", format!("{0} {0} bare-0", url("bare"))),
        ("own-0", format!("shell {} flag", url("own"))),
    ] {
        let read = || fs::read_to_string(home.path().join(instance)).unwrap_or_default();
        wait_until(instance, || read().ends_with('\n'));
        assert_eq!(read(), format!("{expected} unset\n"));
    }
}
