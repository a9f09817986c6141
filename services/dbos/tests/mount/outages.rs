//! Mounts whose cluster is stopped or upgraded, and mounts that a job has started.

use std::fs;
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use testkit::{Home, wait_until};

use crate::harness::{FileSystem, MountPoint, can_mount, text};

fn wait_until_blocked(child: &Child) {
    let channel = format!("/proc/{}/wchan", child.id());
    wait_until("the program waits for the mount", || {
        fs::read_to_string(&channel).unwrap().contains("request")
    });
}

#[test]
fn without_a_cluster_programs_can_be_killed_and_mounts_removed() {
    const HANDLER: &str = "
import ctypes, signal, sys
signal.signal(signal.SIGUSR1, lambda *_: None)
sys.exit(ctypes.CDLL(None).access(sys.argv[1].encode(), 0))";
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    system.put("/f", b"content");
    system.put("/g", b"content");
    let used = system.mount();
    let mut idle = system.mount();
    let down = system.cluster.command(&["down"]).output().unwrap();
    let warnings = String::from_utf8_lossy(&down.stderr);
    assert!(down.status.success(), "{warnings}");
    for mount in [&used, &idle] {
        assert!(warnings.contains(text(&mount.root())), "{warnings}");
    }

    let mut python = Command::new("python3");
    python.args(["-c", HANDLER]).arg(used.join("g"));
    let mut survivor = python.spawn().unwrap();
    wait_until_blocked(&survivor);
    kill_process(Pid::from_child(&survivor), Signal::USR1).unwrap();
    for (program, path, signal) in [
        ("ls", used.root(), Signal::KILL),
        ("cat", used.join("f"), Signal::TERM),
        ("df", used.root(), Signal::KILL),
    ] {
        let mut command = Command::new(program);
        let mut child = command.arg(path).stdout(Stdio::null()).spawn().unwrap();
        wait_until_blocked(&child);
        kill_process(Pid::from_child(&child), signal).unwrap();
        wait_until(program, || child.try_wait().unwrap().is_some());
        assert_eq!(child.wait().unwrap().signal(), Some(signal.as_raw()));
    }
    let refusal = system.refuse(&["unmount", text(&used.root())]);
    assert!(refusal.contains("busy"), "{refusal}");
    system.run(&["unmount", text(&idle.root())]);
    assert!(!idle.point.is_mounted());
    assert_eq!(idle.ended(), Some(1));

    // A signal that the program handles does not fail its call.
    system.cluster.dbos(&["cluster", "up"]).unwrap();
    assert!(survivor.wait().unwrap().success());
}

#[test]
fn a_branch_from_before_an_upgrade_is_mounted_after_its_rebase() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    system.sql("DROP FUNCTION fs.set_buffered_attributes");
    system.cluster.dbos(&["branch", "create", "old"]).unwrap();
    system.run(&["mkdir", "--branch=old", "/kept"]);
    let point = MountPoint::new();
    let refusal = system.refuse(&["mount", "--branch=old", text(&point.path())]);
    assert!(refusal.contains("`dbos branch rebase old`"), "{refusal}");
    system.run(&["install"]);
    system.cluster.dbos(&["branch", "rebase", "old"]).unwrap();
    assert!(system.mount_with(&["--branch=old"]).join("kept").is_dir());
}

#[test]
fn a_mount_that_a_task_has_started_ends_with_the_task() {
    const SCRIPT: &str = r#""$0" fs mount --background "$1" && echo stored > "$1/f""#;
    if !can_mount() {
        return;
    }
    let (home, point) = (Home::new(), MountPoint::new());
    home.dbos(&["up", "--nodes", "1"]);
    let (program, path) = (testkit::binary().unwrap(), point.path());
    home.dbos(&["run", "--", "sh", "-c", SCRIPT, text(&program), text(&path)]);
    assert!(!point.is_mounted());
    assert_eq!(home.dbos(&["fs", "cat", "/f"]), "stored\n");
}
