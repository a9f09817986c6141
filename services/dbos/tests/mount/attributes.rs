//! Changes of attributes that join a file's buffered writes, and what `tar` pays for a file.

use std::fs::{self, File, FileTimes, Permissions};
use std::io::Write;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use rustix::io::Errno;
use rustix::process::Signal;

use crate::costs::{captured, log_cost};
use crate::harness::{
    FileSystem, LARGE, Mount, pattern, public_dir, python, set_mode, succeed, text,
};

/// Heartbeats and collections add so many log entries a second.
pub const IDLE_ENTRIES_PER_S: f64 = 8.0;

/// The log entries for each of `count` operations.
pub fn entries(system: &FileSystem, count: usize, work: impl FnOnce()) -> f64 {
    let start = Instant::now();
    let [_, entries, _] = log_cost(system, count, work);
    entries - IDLE_ENTRIES_PER_S * start.elapsed().as_secs_f64() / count as f64
}

fn written(path: &Path, mode: u32, content: &[u8]) -> File {
    let mut options = File::options();
    options.write(true).create_new(true).mode(mode);
    let mut file = options.open(path).unwrap();
    file.write_all(content).unwrap();
    file
}

fn chmod(file: &File, mode: u32) {
    file.set_permissions(Permissions::from_mode(mode)).unwrap();
}

/// What `stat` shows that a change of attributes can affect.
fn look(path: &Path) -> (u32, u64, SystemTime, SystemTime, (i64, i64)) {
    let stat = fs::metadata(path).unwrap();
    let changed = (stat.ctime(), stat.ctime_nsec());
    let accessed = stat.accessed().unwrap();
    (
        stat.mode(),
        stat.len(),
        accessed,
        stat.modified().unwrap(),
        changed,
    )
}

#[test]
fn attributes_are_stored_with_the_writes_as_the_writer_has_seen_them() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    let time = SystemTime::UNIX_EPOCH + Duration::new(1_000_000_000, 123_456_789);
    let other = system.mount();
    for (round, flags) in [&[][..], &["--write-back"]].into_iter().enumerate() {
        let mount = system.mount_with(flags);
        for length in [10, 200_000, LARGE] {
            let name = format!("{round}-{length}");
            let file = written(&mount.join(&name), 0o600, &pattern(length));
            let times = FileTimes::new().set_accessed(time).set_modified(time);
            file.set_times(times).unwrap();
            chmod(&file, 0o755);
            let seen = look(&mount.join(&name));
            assert_eq!(
                (seen.0, seen.1, seen.2, seen.3),
                (0o100_755, length as u64, time, time)
            );
            drop(file);
            assert_eq!(look(&other.join(&name)), seen);
            assert_eq!(look(&mount.join(&name)), seen);
        }
        let name = format!("{round}-again");
        let mut file = written(&mount.join(&name), 0o600, b"a");
        file.set_modified(time).unwrap();
        chmod(&file, 0o640);
        file.write_all(b"b").unwrap();
        drop(file);
        let (mode, length, _, modified, _) = look(&other.join(&name));
        assert_eq!((mode, length), (0o100_640, 2));
        assert!(modified > time, "a later write sets the time");
    }
    system.check();
}

fn stored_mode(system: &FileSystem, name: &str) -> u32 {
    let sql = format!("SELECT mode FROM fs.files WHERE name = '{name}'");
    system.sql(&sql)[0].parse().unwrap()
}

fn killed_after(system: &FileSystem, change: impl FnOnce(&Mount) -> File) {
    let mut mount = system.mount();
    let _open = change(&mount);
    mount.signal(Signal::KILL);
    mount.ended();
}

#[test]
fn a_removed_permission_and_the_change_of_another_process_are_stored_at_once() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    killed_after(&system, |mount| {
        let file = written(&mount.join("closed"), 0o644, b"secret");
        chmod(&file, 0o600);
        file
    });
    assert_eq!(stored_mode(&system, "closed"), 0o600);
    // The second change removes only what the first has added.
    killed_after(&system, |mount| {
        let file = written(&mount.join("twice"), 0o600, b"secret");
        chmod(&file, 0o644);
        chmod(&file, 0o640);
        file
    });
    assert_eq!(stored_mode(&system, "twice"), 0o640);

    // The child changes the mode, and kills the mount before anything closes the file.
    const SCRIPT: &str = "
import os, signal, sys
ready, go = os.pipe()
if os.fork() == 0:
    os.read(ready, 1)
    os.chmod(sys.argv[1], 0o644)
    os.kill(int(sys.argv[2]), signal.SIGKILL)
    os._exit(0)
os.write(os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT, 0o600), b'text')
os.write(go, b'.')
os.wait()";
    let mount = system.mount();
    python(
        SCRIPT,
        &[mount.join("other"), mount.process.id().to_string().into()],
    );
    assert_eq!(stored_mode(&system, "other"), 0o644);
}

#[test]
fn a_buffered_mode_replaces_no_later_one_and_its_failure_fails_the_close() {
    let Some(system) = FileSystem::mountable(1) else {
        return;
    };
    let mount = system.mount();
    drop(written(&mount.join("f"), 0o640, b""));
    // Another client has closed the file since the writer saw the mode 640.
    set_mode(mount.join("f"), 0o600);
    system.sql(
        "SELECT fs.set_buffered_attributes(home, user_name, file_id, 33184, 420, uid, NULL, gid, NULL, \
         NULL, NULL, NULL, NULL, now()) FROM directory WHERE name = 'f'",
    );
    assert_eq!(stored_mode(&system, "f"), 0o600);

    system.sql(
        "ALTER TABLE directory ADD CONSTRAINT not_executable CHECK (kind = 0 OR mode & 64 = 0)",
    );
    const SCRIPT: &str = "
import os, sys
file = os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT, 0o600)
os.write(file, b'text')
try:
    os.fchmod(file, 0o700)
    os.close(file)
except OSError as error:
    print(error.errno)";
    let reported = python(SCRIPT, &[mount.join("g")]);
    assert_eq!(reported.trim(), Errno::IO.raw_os_error().to_string());
    assert_eq!(stored_mode(&system, "g"), 0o600);
}

const FILES: usize = 200;

fn run(program: &str, args: &[&str]) {
    let mut command = Command::new(program);
    command.args(args);
    succeed(command);
}

#[test]
fn tar_and_cp_store_a_file_with_two_commits_and_programs_share_commits() {
    let Some(system) = captured() else {
        return;
    };
    let local = public_dir();
    let source = local.path().join("source");
    fs::create_dir(&source).unwrap();
    for n in 0..FILES {
        fs::write(source.join(n.to_string()), pattern(100 + 10 * n)).unwrap();
        set_mode(source.join(n.to_string()), 0o644 | (n as u32 % 2 * 0o111));
    }
    let archive = local.path().join("source.tar");
    run(
        "tar",
        &[
            "-C",
            text(local.path()),
            "-cf",
            text(&archive),
            "--owner=7",
            "--group=8",
            "source",
        ],
    );
    let mount = system.mount();
    let extract = |name: &str| {
        fs::create_dir(mount.join(name)).unwrap();
        run(
            "tar",
            &["-C", text(&mount.join(name)), "-xpf", text(&archive)],
        );
    };
    let of_tar = entries(&system, FILES, || extract("alone"));
    let of_cp = entries(&system, FILES, || {
        run("cp", &["-rp", text(&source), text(&mount.join("copy"))]);
    });
    assert!(of_tar < 2.1 && of_cp < 2.1, "{of_tar}, {of_cp}");
    let other = system.mount();
    for copy in ["alone/source", "copy"] {
        let modified = |path: &Path| (fs::metadata(path).unwrap().mtime(), look(path).0);
        for name in ["0", "1"] {
            let found = modified(&other.join(copy).join(name));
            assert_eq!(found, modified(&source.join(name)));
        }
    }
    drop(other);

    const PROGRAMS: usize = 8;
    let shared = entries(&system, PROGRAMS * FILES, || {
        thread::scope(|scope| {
            for n in 0..PROGRAMS {
                scope.spawn(move || extract(&n.to_string()));
            }
        });
    });
    assert!(shared < 1.9, "{shared}");
    system.check();
}
