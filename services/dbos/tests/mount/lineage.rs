//! Jobs that share a mount, and the accesses that provenance records for them.

use std::fs;

use testkit::wait_until;

use crate::harness::{FileSystem, MIB, pattern, read, succeed, text};

const MAPPED_WRITE: &str = "python3 -c 'import mmap, os; \
    m = mmap.mmap(os.open(\"mapped\", os.O_RDWR), 0); m[:1] = b\"y\"; m.flush()'";

/// Each job's script, and its accesses.
const JOBS: [(&str, &str); 12] = [
    ("cat secret", "read /secret"),
    ("echo constant > plain", "write /plain"),
    // The mount has this content cached by now.
    (
        "env -i setsid -w /bin/cp secret copy",
        "read /secret; write /copy",
    ),
    ("cat copy >> plain", "read /copy; write /plain"),
    ("rm old", "delete /old"),
    ("ls -l; stat secret", ""),
    (MAPPED_WRITE, "read /mapped; write /mapped"),
    // The second reader finds all of it in Linux's page cache.
    ("sleep 5; cksum large", "read /large"),
    ("cksum large", "read /large"),
    ("dd if=/dev/zero of=direct bs=1M count=20", "write /direct"),
    // A job's second small file brings no neighbours with it.
    ("cat old-a old-b", "read /old-a; read /old-b"),
    ("cat old-a", "read /old-a"),
];

fn check(flags: &[&str]) {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    let dbos = |args: &[&str]| succeed(system.cluster.command(args));
    dbos(&["up", "--no-dashboard"]);
    system.put("/large", &pattern(17 * MIB));
    for path in ["/secret", "/old", "/mapped", "/old-a", "/old-b", "/old-c"] {
        system.put(path, b"x\n");
    }
    let mount = system.mount_with(flags);
    for (script, _) in JOBS {
        let mut run = system.cluster.command(&["run"]);
        run.args(["--cwd", text(&mount.root()), "--", "sh", "-c", script]);
        succeed(run);
    }
    assert_eq!(read(mount.join("plain")), "constant\nx\n");
    // Jobs have left this file in Linux's page cache.
    assert_eq!(fs::read(mount.join("large")).unwrap().len(), 17 * MIB);
    fs::write(mount.join("own"), "text").unwrap();

    let accesses = |actor: &str| {
        let sql = format!(
            "SELECT DISTINCT action || ' ' || replace(object, 'file:dbos:', '') \
             FROM provenance.accesses WHERE actor LIKE '{actor}' ORDER BY 1"
        );
        system.sql(&sql).join("; ")
    };
    // Read events arrive a moment later.
    wait_until("the last accesses are recorded", || {
        let own = accesses("mount:%");
        own.contains("/own")
            && own.contains("/plain")
            && own.contains("/large")
            && !accesses("job:0/12").is_empty()
    });
    for (id, (script, expected)) in (1..).zip(JOBS) {
        assert_eq!(accesses(&format!("job:0/{id}")), expected, "{script}");
    }
    assert_eq!(accesses("mount:%"), "read /large; read /plain; write /own");
    let path = |to: &str| {
        system.sql(&format!("SELECT target FROM provenance.leak('file:dbos:/secret', 'file:dbos:{to}') ORDER BY depth"))
    };
    assert_eq!(
        path("/plain"),
        ["job:0/3", "file:dbos:/copy", "job:0/4", "file:dbos:/plain"]
    );
    assert!(path("/mapped").is_empty());
}

#[test]
fn each_job_has_its_own_reads_and_writes() {
    check(&[]);
}

#[test]
fn a_batch_of_write_back_belongs_to_one_job() {
    check(&["--write-back"]);
}

#[test]
fn concurrent_jobs_lose_no_append_and_no_file() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    system.sql("ALTER TABLE directory SET (dbos.provenance = 'write_data')");
    let mount = system.mount_with(&["--write-back"]);
    // Each subshell stands for a runner. There are more of them than keep their connections.
    let script = "for j in $(seq 40); do (printf j:0/$j > /proc/self/comm; exec 3>> log; \
        for i in 1 2 3 4 5; do echo $j > $j.$i; cat $j.$i >&3; done) & done; wait; sync .";
    let mut shell = std::process::Command::new("sh");
    shell.args(["-c", script]).current_dir(mount.root());
    succeed(shell);
    assert_eq!(read(mount.join("log")).lines().count(), 200);
    let files = "SELECT count(DISTINCT key), bool_and(coalesce(job, '') = '0/' || split_part(key->>'name', '.', 1)) \
        FROM dbos.provenance_events WHERE key->>'name' <> 'log'";
    assert_eq!(system.sql(files), ["200,t"]);
    system.check();
}
