//! The views of the schema `os`, and the hooks of services.

use super::Site;
use super::branches::SMALL;
use super::sandbox::{has_fuse, secure};

#[test]
fn processes_and_open_files_agree_with_ps_top_and_lsof() {
    if has_fuse() {
        Site::up(SMALL).play("os_processes");
    }
}

#[test]
fn each_wait_names_its_holder() {
    if has_fuse() {
        Site::up(SMALL).play("os_waits");
    }
}

#[test]
fn a_role_sees_no_command_or_path_of_another() {
    let (site, _) = secure("up --no-dashboard");
    site.ok("sql -c 'CREATE USER bob'");
    site.ok("job sandbox ann --require");
    site.play("os_rights");
}

#[test]
fn a_hook_commits_once_for_each_attempt_and_holds_up_no_job() {
    Site::up(SMALL).play("hooks");
}

#[test]
fn a_users_own_schema_os_stays() {
    let site = Site::empty();
    site.ok("cluster up --nodes 1 --partitions 1");
    site.ok("sql -c 'CREATE SCHEMA os; CREATE VIEW os.jobs AS SELECT 7 AS mine'");
    assert!(site.run("install").stderr.contains("ALTER SCHEMA"));
    assert_eq!(site.ok("sql --csv -c 'TABLE os.jobs'"), "mine\n7\n");
    site.ok("sql -c 'ALTER SCHEMA os RENAME TO mine'");
    site.ok("install");
    let count = site.ok("sql --csv -c 'SELECT count(job_id) FROM os.jobs'");
    assert_eq!(count, "count\n0\n");
}
