//! The directory that `backup create` is given.

use std::os::unix::fs::{PermissionsExt, chown};
use std::process::Command;

use super::Site;

#[test]
fn missing_parents_are_created_and_a_directory_of_another_user_is_refused() {
    let site = Site::new("--nodes 1 --partitions 1");
    site.run("backup create new/a/b");
    site.run("backup verify new/a/b");

    let theirs = site.path("theirs");
    std::fs::create_dir(&theirs).unwrap();
    std::fs::set_permissions(&theirs, PermissionsExt::from_mode(0o777)).unwrap();
    if chown(&theirs, Some(65534), None).is_err() {
        assert!(std::env::var_os("CI").is_none(), "this test needs root");
        return eprintln!("SKIPPED: only root can make a directory of another user");
    }
    // Without this capability, root changes the modes of its own files only.
    let create = |directory: &str| {
        let mut command = Command::new("setpriv");
        command.args(["--bounding-set=-fowner", "--inh-caps=-fowner"]);
        command.args([env!("CARGO_BIN_EXE_dbos"), "backup", "create", directory]);
        command.envs(site.0.environment());
        command.current_dir(site.0.path()).output().unwrap()
    };
    let message = String::from_utf8(create("theirs").stderr).unwrap();
    assert!(message.contains("belongs to another user"), "{message}");
    assert!(message.contains("such as theirs/backup"), "{message}");
    assert!(create("theirs/backup").status.success());
}
