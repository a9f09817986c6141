//! The memory and the processors of tasks without a cgroup, and workers that die.

use rustix::process::{Pid, Signal, kill_process};
use testkit::wait_until;

use super::Site;

#[test]
fn memory_means_the_resident_memory_of_all_processes() {
    let site = Site::new(1);
    let _worker = site.worker("");
    let python = |code: &str| {
        format!(
            "run --memory 64M -- /usr/bin/python3 -c 'import mmap, os, threading, time; {code}'"
        )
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
fn a_worker_confines_only_the_tasks_that_name_their_processors() {
    let site = Site::new(1);
    let _confining = site.worker("--cpus 4096 --label confining --confine-cpus");
    let _plain = site.worker("--label plain");
    let all = site.sh("env -i nproc");
    let nproc = |options: &str| site.ok(&format!("run {options} -- env -i nproc"));
    assert_eq!(nproc("--constraint confining --cpus 1"), "1\n");
    assert_eq!(nproc("--constraint confining"), all);
    assert_eq!(nproc("--constraint confining --cpus 4096"), all);
    assert_eq!(nproc("--constraint confining --cpus 1 --sandbox"), "1\n");
    assert_eq!(nproc("--constraint plain --cpus 1"), all);

    let list = "grep Cpus_allowed_list /proc/self/status >> lists; sleep 600";
    site.submit(&format!(
        "--constraint confining --cpus 1 --array 1-2 -- sh -c '{list}'"
    ));
    let lists = site.lines("lists", 2);
    assert_eq!(lists[0] == lists[1], all == "1\n", "{lists:?}");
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
