//! The memory of tasks without a cgroup, and workers that die.

use rustix::process::{Pid, Signal, kill_process};
use testkit::wait_until;

use super::Site;

#[test]
fn memory_means_the_resident_memory_of_all_processes() {
    let site = Site::new(1);
    let _worker = site.worker("");
    let python = |code: &str| {
        format!("run --memory 64M -- python3 -c 'import mmap, os, threading, time; {code}'")
    };
    site.ok(&python("m = mmap.mmap(-1, 1 << 30); [threading.Thread(target=time.sleep, args=[0.5]).start() for _ in range(64)]"));
    // Pages that processes share count once.
    site.ok(&python(
        "b = b\"x\" * (24 << 20); os.fork(); os.fork(); time.sleep(0.5)",
    ));
    for hog in [
        "m = mmap.mmap(-1, 256 << 20); [m.write(bytes(1 << 20)) for _ in range(256)]",
        "os.fork(); os.fork(); b = b\"x\" * (24 << 20)",
    ] {
        site.assert_fails(&python(&format!("{hog}; time.sleep(60)")), 137, "memory");
    }
    assert_eq!(site.ok("run -- cat /proc/self/oom_score_adj"), "1000\n");
}

#[test]
fn a_worker_of_up_starts_again_after_its_death_but_not_after_down() {
    let site = Site::new(1);
    let pid = site.rows("up --no-dashboard")[0]["worker"]["pid"].clone();
    kill_process(
        Pid::from_raw(pid.as_i64().unwrap() as i32).unwrap(),
        Signal::KILL,
    )
    .unwrap();
    wait_until("a second worker has joined", || {
        site.rows("job workers")
            .iter()
            .any(|row| row["worker_id"] == 2)
    });
    let supervisor = site.read("../dbos/default/supervisor.pid");
    assert!(super::is_alive(&supervisor));
    site.ok("down");
    assert!(!super::is_alive(&supervisor));
}
