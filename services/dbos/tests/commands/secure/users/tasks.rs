//! As whom a task runs, and how it logs in.

use std::fs;
use std::path::PathBuf;

use testkit::{Home, wait_until};

use super::{User, file, is_root, ok, run};

/// Prints the Unix user, the role and the password.
const TASK: &str = r#"id -un
PGPASSWORD=$DBOS_TASK_PASSWORD psql -XAtc 'SELECT current_user' "$DBOS_TASK_URL"
echo "$DBOS_TASK_PASSWORD $DBOS_TASK_URL""#;

const VISIT: &str = r#"export PGPASSWORD=$DBOS_TASK_PASSWORD
psql -Xc 'INSERT INTO visit VALUES (current_user)' "$DBOS_TASK_URL""#;

/// Prints the role of each of a replica's URLs.
const REPLICA: &str = r#"for url in "$DBOS_DATABASE_URL" "$DBOS_SYSTEM_DATABASE_URL"; do
    psql -XAtc 'SELECT current_user' "$url"
done
echo done; exec sleep 600"#;

/// Returns the passwords that the tasks were given, and their file of trusted authorities.
pub fn check(ann: &User<'_>, bob: &User<'_>) -> (Vec<String>, PathBuf) {
    let home = ann.home;
    let (mut passwords, mut roots) = (Vec::new(), PathBuf::new());
    for user in [ann, bob] {
        let output = user.shell(TASK);
        let words: Vec<&str> = output.split_whitespace().collect();
        assert_eq!(words[..2], [&user.unix_user, user.name], "{output}");
        assert!(words[3].contains("sslmode=verify-full"), "{output}");
        passwords.push(words[2].to_owned());
        let (_, rest) = words[3].split_once("sslrootcert=").unwrap();
        roots = rest.split('&').next().unwrap().into();
    }
    let original = fs::read_to_string(file(home, "tls/ca.crt")).unwrap();
    assert_eq!(fs::read_to_string(&roots).unwrap(), original);
    assert_ne!(passwords[0], passwords[1]);
    if is_root() {
        let key = file(home, "tls/worker.pem");
        let script = format!("test -r {} || echo closed", key.display());
        assert_eq!(ann.shell(&script), "closed\n");
    }

    undo_finds_the_tasks_of_one_user(ann, bob);

    ok(ann.command("sql -c").arg("CREATE DATABASE shop_dbos_sys"));
    ok(ann.command("service create shop -- sh -c").arg(REPLICA));
    assert_eq!(replica_output(home, "shop"), "ann ann done");
    assert!(!bob.run("service list").contains("psql"));
    // A library creates its database through this one.
    home.dbos(&[
        "sql",
        "-d",
        "postgres",
        "-c",
        "CREATE DATABASE own_dbos_sys",
    ]);
    home.dbos(&["service", "create", "own", "--", "sh", "-c", REPLICA]);
    assert_eq!(replica_output(home, "own"), "dbos dbos done");
    (passwords, roots)
}

fn undo_finds_the_tasks_of_one_user(ann: &User<'_>, bob: &User<'_>) {
    let sql = |sql| ann.home.dbos(&["sql", "--csv", "-c", sql]);
    sql("CREATE TABLE visit (name text PRIMARY KEY) WITH (dbos.provenance = write_data)");
    sql("GRANT INSERT ON visit TO PUBLIC");
    ann.shell(VISIT);
    bob.shell(VISIT);
    run(
        ann.home,
        "provenance undo --user ann --since 1h --table visit --yes",
    );
    assert_eq!(sql("SELECT name FROM visit"), "name\nbob\n");
    sql("DROP TABLE visit");
}

fn replica_output(home: &Home, service: &str) -> String {
    let logs = || run(home, &format!("service logs {service}"));
    wait_until("the replica has logged in", || logs().contains("done"));
    let logs = logs();
    let values = logs.lines().filter_map(|line| line.rsplit(' ').next());
    values.collect::<Vec<_>>().join(" ")
}
