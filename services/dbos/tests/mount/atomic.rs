//! The mount of an atomic attempt writes back, and the attempt's SQL still sees every closed file.

use std::process::Command;

use crate::attributes::entries;
use crate::costs::captured;
use crate::harness::{FileSystem, succeed};

fn with_worker() -> Option<FileSystem> {
    let system = captured()?;
    succeed(system.cluster.command(&["up", "--no-dashboard"]));
    Some(system)
}

fn atomic(system: &FileSystem, script: &str) -> Command {
    let script = format!("set -e; cd $DBOS_FILES; {script}");
    let mut command = system
        .cluster
        .command(&["run", "--atomic", "--", "sh", "-c"]);
    command.arg(script).current_dir("/");
    command
}

#[test]
fn an_attempt_stores_many_files_with_one_commit_and_its_sql_sees_them() {
    const FILES: usize = 1000;
    let Some(system) = with_worker() else {
        return;
    };
    let script = format!("mkdir many; for n in $(seq {FILES}); do echo $n > many/$n; done");
    let each = entries(&system, FILES, || drop(succeed(atomic(&system, &script))));
    assert!(each < 0.5, "{each}");
    let count = "SELECT count(*) FROM fs.files WHERE parent = '/many' AND size > 0";
    assert_eq!(system.sql(count), [FILES.to_string()]);

    // A reader of all partitions, and each kind of transaction. psql is connected beforehand, so
    // that its query follows the close at once.
    let script = r#"
        count="SELECT count(*) FROM fs.files WHERE parent = '/d' AND size = 5"
        mkdir d
        for query in "$count" "BEGIN; $count" "BEGIN ISOLATION LEVEL SERIALIZABLE; $count" \
                     "WITH t AS (INSERT INTO seen $count RETURNING n) TABLE t"; do
            n=$((n + 1))
            psql -XqAt -c "\! echo text > d/$n" -c "$query"
        done
        echo last > d/last; dbos fs cat /d/last"#;
    system.sql("CREATE TABLE seen (n int8)");
    assert_eq!(succeed(atomic(&system, script)), "1\n2\n3\n4\nlast\n");
    system.check();
}

#[test]
fn an_attempt_whose_sql_may_have_missed_a_file_runs_again() {
    let Some(system) = with_worker() else {
        return;
    };
    // The first attempt keeps its own batch waiting until the claim has run out, and then takes the name.
    let script = r#"
        mkdir d; sync d
        if [ "$DBOS_ATTEMPT" = 1 ]; then
            dbos sql -c "BEGIN; SELECT 1 FROM directory WHERE name = 'd' FOR SHARE; SELECT pg_sleep(4);
                         INSERT INTO directory (home, user_name, parent, name, kind, file_id)
                             SELECT home, user_name, '/d', 'f', 1, 77 FROM fs_user; COMMIT" > /dev/null &
            sleep 1
        fi
        echo "attempt $DBOS_ATTEMPT" > d/f; wait"#;
    let output = atomic(&system, script).output().unwrap();
    let log = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.success() && log.contains("may have missed"),
        "{log}"
    );
    assert_eq!(
        system.sql("SELECT path FROM fs.files ORDER BY 1"),
        ["/d", "/d/f"]
    );
    assert_eq!(system.run(&["cat", "/d/f"]), "attempt 2\n");
    system.check();
}
