//! The boot image in three QEMU guests: `scripts/boot/image.sh` and `scripts/boot/boot.sh`.

mod systemd;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use testkit::Home;

/// Emulated guests on a busy machine are slow.
const PATIENCE: Duration = Duration::from_secs(900);
/// An interrupted join uses up a node id, so the addresses identify the guests.
const NODES: &str = "SELECT sql_address, alive FROM dbos.nodes ORDER BY sql_address";

fn script(name: &str) -> Command {
    let scripts = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../scripts/boot");
    Command::new(scripts.join(name))
}

#[track_caller]
fn succeed(command: &mut Command) -> Output {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
    output
}

#[track_caller]
fn wait_until(what: &str, mut condition: impl FnMut() -> bool) {
    eprintln!("waiting for {what}");
    let deadline = Instant::now() + PATIENCE;
    while !condition() {
        assert!(Instant::now() < deadline, "timed out waiting for {what}");
        std::thread::sleep(Duration::from_millis(500));
    }
}

/// Builds the image from `DBOS_IMAGE_BINARY`, or from the binary under test.
fn build_image(folder: &str) -> PathBuf {
    let image = Path::new(env!("CARGO_TARGET_TMPDIR")).join(folder);
    let binary = std::env::var_os("DBOS_IMAGE_BINARY");
    let binary = binary.unwrap_or(env!("CARGO_BIN_EXE_dbos-server").into());
    succeed(script("image.sh").arg(binary).arg(&image));
    image
}

/// Dropping it cuts the guests' power.
struct Guests {
    home: Home,
    image: PathBuf,
    folder: PathBuf,
}

impl Guests {
    fn new() -> Self {
        let image = build_image("image");
        let home = Home::new();
        let folder = home.path().join("three guests");
        Self {
            home,
            image,
            folder,
        }
    }

    fn command(&self, verb: &str) -> Command {
        let mut command = script("boot.sh");
        command.arg(verb).arg(&self.folder);
        if verb == "up" {
            command.arg(&self.image).arg(self.home.port().to_string());
        }
        command
    }

    fn read(&self, file: &str) -> String {
        let bytes = fs::read(self.folder.join(file)).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    }

    fn console(&self, guest: u8) -> String {
        self.read(&format!("{guest}/console.log"))
    }

    /// Boots, and cuts all power shortly after `guest` has printed `line`.
    fn crash_after(&self, guest: u8, line: &str) {
        let mut up = self.command("up").stderr(Stdio::null()).spawn().unwrap();
        wait_until(line, || {
            self.console(guest).contains(line) || up.try_wait().unwrap().is_some()
        });
        let delay = Duration::from_millis(u64::from(uuid::Uuid::new_v4().as_bytes()[0]) * 20);
        eprintln!("cutting the power after {delay:?}");
        std::thread::sleep(delay);
        succeed(&mut self.command("kill"));
        up.wait().unwrap();
        assert!(self.console(guest).contains(line));
    }

    /// Runs `dbos COMMAND --target URL ARGS` on the host.
    fn dbos(&self, command: &[&str], args: &[&str]) -> testkit::Ended {
        let url = self.read("url");
        let args = [command, &["--target", url.trim()], args].concat();
        self.home.output(&args)
    }

    /// Repeats a statement that is safe to repeat until it prints `expected`.
    #[track_caller]
    fn wait_for_sql(&self, sql: &str, expected: &str) {
        wait_until(sql, || {
            let ended = self.dbos(&["sql"], &["--csv", "-c", sql]);
            ended.code == Some(0) && ended.stdout.contains(expected)
        });
    }

    fn run(&self, options: &[&str], script: &str) -> testkit::Ended {
        let command = ["--no-env", "--cwd", "/tmp", "--", "sh", "-c", script];
        self.dbos(&["run"], &[options, &command].concat())
    }

    /// The output of a job with one task on each guest. A guest has one processor.
    #[track_caller]
    fn run_everywhere(&self, script: &str) -> String {
        let ended = self.run(&["--gang", "3"], script);
        assert_eq!(ended.code, Some(0), "{ended:#?}");
        ended.stdout
    }

    #[track_caller]
    fn wait_for_nodes(&self, alive: [bool; 3]) {
        let row = |n: usize| format!("10.0.1.{n}:5440,{}\n", ["f", "t"][alive[n - 1] as usize]);
        self.wait_for_sql(NODES, &(1..=3).map(row).collect::<String>());
    }

    /// After a boot, leaders move and nodes compile procedures. Emulated guests can then take longer
    /// than the client's deadline for a submission.
    fn wait_for_workers(&self) {
        let has_run = || self.run(&["--gang", "3"], "true").code == Some(0);
        wait_until("a job on all guests", has_run);
    }
}

impl Drop for Guests {
    fn drop(&mut self) {
        let _ = self.command("kill").output();
        for guest in (1..=3).filter(|_| std::thread::panicking()) {
            eprintln!("--- console of guest {guest}\n{}", self.console(guest));
        }
    }
}

fn dbos_is_process_one_and_reaps_orphans(guests: &Guests) {
    let script = "sleep 3; echo $(hostname) $(readlink /proc/1/exe) \
                  zombies $(cat /proc/[0-9]*/stat 2>/dev/null | grep -c ') Z 1 ')";
    let output = guests.run_everywhere(script);
    for guest in 1..=3 {
        let line = format!("dbos-{guest} /bin/dbos zombies 0");
        assert!(output.contains(&line), "{output}");
    }
}

fn a_cgroup_limits_memory(guests: &Guests) {
    let script = "cat /sys/fs/cgroup$(cut -d: -f3 /proc/self/cgroup)/memory.max; \
                  dd if=/dev/zero of=/dev/null bs=64M count=1";
    let fits = guests.run(&["--memory", "128M"], script);
    assert_eq!((fits.code, &*fits.stdout), (Some(0), "134217728\n"));
    let killed = guests.run(&["--memory", "32M"], script);
    assert_eq!(killed.code, Some(128 + 9), "{killed:#?}");
    let newest = ["--csv", "-c", "SELECT max(job_id) FROM sched.job"];
    let newest = guests.dbos(&["sql"], &newest).stdout;
    let job_id = newest.lines().next_back().unwrap();
    let shown = guests.dbos(&["job", "show"], &[job_id, "--json"]).stdout;
    assert!(shown.contains(r#""out_of_memory""#), "{shown}");
    assert!(shown.contains(r#""cgroup""#), "{shown}");
}

fn a_guest_rejoins_with_its_disk(guests: &Guests) {
    let insert = |n: u32| {
        let sql = format!("INSERT INTO t VALUES ({n}) ON CONFLICT DO NOTHING");
        guests.wait_for_sql(&sql, "");
    };
    guests.wait_for_sql("CREATE TABLE IF NOT EXISTS t (n int PRIMARY KEY)", "");
    insert(1);
    guests.run_everywhere("hostname > /data/note && sync");
    let joins = guests.console(3).matches("joining").count();
    succeed(guests.command("kill").arg("3"));
    guests.wait_for_nodes([true, true, false]);
    insert(20);
    succeed(&mut guests.command("up"));
    guests.wait_for_nodes([true; 3]);
    guests.wait_for_workers();
    assert_eq!(guests.console(3).matches("joining").count(), joins);
    assert!(guests.run_everywhere("cat /data/note").contains("dbos-3"));

    // Without guest 1, every commit needs the replicas of guest 3.
    succeed(guests.command("down").arg("1"));
    insert(300);
    guests.wait_for_sql("SELECT sum(n) FROM t", "321");
}

fn secrets_stay_private(guests: &Guests) {
    assert!(guests.read("1/host.out").contains("token dbos-join-1."));
    for guest in 1..=3 {
        let pid = guests.read(&format!("{guest}/pid"));
        let arguments = fs::read_to_string(format!("/proc/{}/cmdline", pid.trim())).unwrap();
        assert!(arguments.contains("dbos.address"), "{arguments}");
        let visible = arguments + &guests.console(guest);
        assert!(!visible.contains("dbos-join-") && !visible.contains("PRIVATE KEY"));
    }
    let url = format!("postgres://dbos@127.0.0.1:{}/dbos", guests.home.port());
    let stranger = ["sql", "--target", &url, "-c", "SELECT 1"];
    assert_eq!(guests.home.output(&stranger).code, Some(1));
}

#[test]
#[ignore = "boots three guests several times"]
fn long_three_guests_form_a_cluster_and_survive_power_failures() {
    let guests = Guests::new();
    guests.crash_after(1, "creating a cluster");
    guests.crash_after(3, "joining");
    let printed = succeed(&mut guests.command("up")).stdout;
    assert!(String::from_utf8_lossy(&printed).contains("psql"));
    guests.wait_for_nodes([true; 3]);
    guests.wait_for_workers();
    dbos_is_process_one_and_reaps_orphans(&guests);
    a_cgroup_limits_memory(&guests);
    secrets_stay_private(&guests);
    a_guest_rejoins_with_its_disk(&guests);
    succeed(&mut guests.command("down"));
    for guest in 1..=3 {
        assert!(guests.console(guest).contains("the disk is unmounted"));
    }
}

#[test]
fn the_launcher_refuses_bad_arguments_before_it_creates_anything() {
    let dir = tempfile::tempdir().unwrap();
    for (args, cause) in [
        (&["up", "guests", "image"][..], "holds no image"),
        (&["up", "guests", "image", "80"], "the port must be"),
        (&["down", "guests"], "holds no guests"),
        (&["kill", "guests", "4"], "the guests are 1, 2 and 3"),
        (&["start", "guests"], "usage:"),
    ] {
        let output = script("boot.sh").args(args).current_dir(&dir).output();
        let output = output.unwrap();
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success(), "{args:?}");
        assert!(stderr.contains(cause), "{args:?}: {stderr}");
    }
    assert_eq!(fs::read_dir(&dir).unwrap().count(), 0);
}
