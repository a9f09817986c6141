//! Jobs, services and schedules with real workers and processes.

mod access;
mod atomic;
mod batch;
mod branch_model;
mod branches;
mod controls;
mod faults;
mod idle;
mod liveness;
mod os;
mod output;
mod processes;
mod projects;
mod quotas;
mod resources;
mod sandbox;
mod sandbox_system;
mod scripts;
mod services;
mod slurm;
mod slurm_commands;
mod standby;
mod start_costs;
mod times;
mod transcript;
mod versions;
mod workers;

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use testkit::{Ended, Home, wait_until};

/// A cluster with the scheduler, and a directory that commands run in.
struct Site {
    home: Home,
}

/// Killed when it is dropped.
struct Process(Child);

impl Site {
    /// Starts no cluster.
    fn empty() -> Self {
        let site = Self { home: Home::new() };
        fs::create_dir(site.path("")).unwrap();
        site
    }

    fn new(nodes: u16) -> Self {
        Self::installed(nodes, "task install")
    }

    /// A cluster without workers, in which the command `install` has run.
    fn installed(nodes: u16, install: &str) -> Self {
        let site = Self::empty();
        site.ok(&format!("cluster up --nodes {nodes} --partitions 2"));
        site.ok(install);
        site
    }

    fn path(&self, name: &str) -> PathBuf {
        self.home.path().join("work").join(name)
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap_or_default()
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.path(name), text).unwrap();
    }

    fn write_program(&self, name: &str, text: &str) {
        self.write(name, text);
        fs::set_permissions(self.path(name), fs::Permissions::from_mode(0o755)).unwrap();
    }

    /// `line` is split as a shell would split it.
    fn command(&self, line: &str) -> Command {
        let mut command = self.home.command(&[]);
        command
            .args(shlex::split(line).unwrap())
            .current_dir(self.path(""));
        command.env("SUBMITTER", "submitter's secret");
        command
    }

    fn run(&self, line: &str) -> Ended {
        let output = self.command(line).output().unwrap();
        Ended {
            code: output.status.code(),
            stdout: String::from_utf8_lossy(&output.stdout).into(),
            stderr: String::from_utf8_lossy(&output.stderr).into(),
        }
    }

    /// Runs a script in bash, with `dbos` in PATH, and returns its standard output and error.
    #[track_caller]
    fn sh(&self, script: &str) -> String {
        let binaries = testkit::binary().unwrap().parent().unwrap().to_owned();
        // Debian's /usr/bin/psql is a Perl script, which takes longer to start than psql.
        let path = format!(
            "{}:{}:{}",
            binaries.display(),
            testkit::postgres_programs().display(),
            std::env::var("PATH").unwrap()
        );
        let mut bash = Command::new("bash");
        bash.args(["-ec", &format!("exec 2>&1; {script}")]);
        bash.envs(self.home.environment()).env("PATH", path);
        let output = bash.current_dir(self.path("")).output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        assert!(output.status.success(), "{script}: {text}");
        text
    }

    #[track_caller]
    fn ok(&self, line: &str) -> String {
        let ended = self.run(line);
        assert_eq!(ended.code, Some(0), "{line}: {ended:?}");
        ended.stdout
    }

    #[track_caller]
    fn assert_fails(&self, line: &str, code: i32, message: &str) {
        let ended = self.run(line);
        assert_eq!(ended.code, Some(code), "{line}: {ended:?}");
        assert!(ended.stderr.contains(message), "{line}: {ended:?}");
    }

    #[track_caller]
    fn rows(&self, line: &str) -> Vec<Value> {
        let text = self.ok(&format!("{line} --json"));
        text.lines()
            .map(|row| serde_json::from_str(row).unwrap())
            .collect()
    }

    fn submit(&self, arguments: &str) -> i64 {
        self.ok(&format!("job submit {arguments}"))
            .trim()
            .parse()
            .unwrap()
    }

    fn show(&self, job: i64) -> Value {
        self.rows(&format!("job show {job}")).remove(0)
    }

    /// Starts a worker in another directory and environment, and waits until it has joined.
    fn worker(&self, flags: &str) -> Process {
        let mut command = self.command(&format!("worker {flags}"));
        command
            .current_dir("/")
            .env_remove("SUBMITTER")
            .env("WORKER", "yes");
        let worker = Process(command.stdout(Stdio::null()).spawn().unwrap());
        wait_until("the worker has joined", || {
            self.worker_row(&worker).is_some()
        });
        worker
    }

    fn worker_row(&self, worker: &Process) -> Option<Value> {
        let suffix = format!(":{}", worker.0.id());
        let mut rows = self.rows("job workers").into_iter();
        rows.rfind(|row| row["name"].as_str().unwrap().ends_with(&suffix))
    }

    /// Waits until a file has `count` lines, and returns them.
    fn lines(&self, name: &str, count: usize) -> Vec<String> {
        wait_until(name, || self.read(name).matches('\n').count() >= count);
        self.read(name).lines().map(Into::into).collect()
    }

    /// The live processes whose directory is this site's: all tasks and their descendants.
    fn task_processes(&self) -> usize {
        let own = fs::canonicalize(self.path("")).unwrap();
        let entries = fs::read_dir("/proc").unwrap().flatten();
        let here = entries.filter(|e| fs::read_link(e.path().join("cwd")).is_ok_and(|d| d == own));
        here.filter(|e| fs::read(e.path().join("comm")).is_ok_and(|name| name != b"dbos\n"))
            .count()
    }
}

impl Process {
    fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.0), signal).unwrap();
    }

    fn exit_code(&mut self) -> Option<i32> {
        self.0.wait().unwrap().code()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// As `wait_until`, with fewer checks. It is for a state that takes seconds to come, and then lasts.
#[track_caller]
fn wait_slowly(what: &str, mut condition: impl FnMut() -> bool) {
    wait_until(what, || {
        let holds = condition();
        if !holds {
            std::thread::sleep(Duration::from_millis(400));
        }
        holds
    });
}

fn is_alive(pid: &str) -> bool {
    fs::read_to_string(format!("/proc/{pid}/stat")).is_ok_and(|stat| !stat.contains(") Z "))
}
