//! Three machines on a bridge. Each has its own network namespace, host name and home directory.
//!
//! The test and its clients stay outside the machines, and have the bridge's address.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use serde_json::Value;
use testkit::wait_until;

use super::sandbox::Sandbox;

pub const MACHINES: [u64; 3] = [1, 2, 3];
/// The number of the host on which the test runs.
pub const CLIENT: u64 = 9;

#[derive(Clone, Copy)]
pub enum Family {
    V4,
    V6,
}

pub struct Network {
    family: Family,
    directory: PathBuf,
    /// One process for each machine, which keeps its namespaces alive.
    holders: Vec<Child>,
}

/// The standard output of a command that must succeed.
#[track_caller]
fn output(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// In its user namespace, a machine's commands run as an ordinary user.
fn start_holder() -> Child {
    let mut holder = Command::new("unshare");
    holder.args(["--map-user=1000", "--map-group=1000", "--net", "cat"]);
    let holder = holder.stdin(Stdio::piped()).spawn().unwrap();
    let name = format!("/proc/{}/comm", holder.id());
    wait_until("the machine has its namespaces", || {
        std::fs::read_to_string(&name).unwrap() == "cat\n"
    });
    holder
}

impl Network {
    pub fn new(sandbox: &Sandbox, family: Family) -> Self {
        let network = Self {
            family,
            directory: sandbox.directory.clone(),
            holders: MACHINES.map(|_| start_holder()).into(),
        };
        network.ip(CLIENT, "link add switch type bridge");
        network.configure(CLIENT, "switch");
        let mut hosts = "127.0.0.1 localhost\n".to_owned();
        for machine in MACHINES {
            let holder = network.holder(machine);
            let cable = format!("link add cable{machine} type veth peer name eth0 netns {holder}");
            network.ip(CLIENT, &cable);
            network.ip(CLIENT, &format!("link set cable{machine} master switch up"));
            network.configure(machine, "eth0");
            hosts += &format!("{} db{machine}\n", network.address(machine));
        }
        let file = network.path("hosts");
        std::fs::write(&file, hosts).unwrap();
        // Only the sandbox's mount namespace sees this.
        output(
            Command::new("mount")
                .arg("--bind")
                .arg(file)
                .arg("/etc/hosts"),
        );
        network
    }

    fn configure(&self, host: u64, device: &str) {
        let address = self.address(host);
        let address = match self.family {
            Family::V4 => format!("{address}/24"),
            Family::V6 => format!("{address}/64 nodad"),
        };
        self.ip(host, &format!("address add {address} dev {device}"));
        self.ip(host, &format!("link set {device} up"));
        self.ip(host, "link set lo up");
    }

    /// From the ranges that are reserved for documentation.
    pub fn address(&self, host: u64) -> String {
        match self.family {
            Family::V4 => format!("192.0.2.{host}"),
            Family::V6 => format!("2001:db8::{host}"),
        }
    }

    pub fn path(&self, name: impl AsRef<Path>) -> PathBuf {
        self.directory.join(name)
    }

    /// A file of the cluster `default` on a machine.
    pub fn file(&self, machine: u64, name: &str) -> PathBuf {
        self.path(format!("host-{machine}/dbos/default/{name}"))
    }

    fn holder(&self, machine: u64) -> u32 {
        self.holders[machine as usize - 1].id()
    }

    /// As `readlink /proc/self/ns/net` prints it on that machine.
    pub fn namespace(&self, machine: u64) -> String {
        let link = std::fs::read_link(format!("/proc/{}/ns/net", self.holder(machine)));
        link.unwrap().display().to_string()
    }

    fn enter(&self, host: u64, flags: &[&str], program: &str) -> Command {
        if host == CLIENT {
            return Command::new(program);
        }
        let mut command = Command::new("nsenter");
        command.arg(format!("--target={}", self.holder(host)));
        command.arg("--net").args(flags).arg(program);
        command
    }

    fn ip(&self, host: u64, line: &str) {
        output(self.enter(host, &[], "ip").args(line.split(' ')));
    }

    /// Unplugs a machine, or plugs it in again.
    pub fn set_cable(&self, machine: u64, is_plugged: bool) {
        let state = if is_plugged { "up" } else { "down" };
        self.ip(CLIENT, &format!("link set cable{machine} {state}"));
    }

    /// Cuts or mends the links between a machine and the other machines. Clients still reach it.
    pub fn set_links(&self, machine: u64, are_whole: bool) {
        for other in MACHINES.into_iter().filter(|other| *other != machine) {
            self.set_link(machine, other, are_whole);
        }
    }

    /// Cuts or mends the link between two machines.
    pub fn set_link(&self, one: u64, other: u64, is_whole: bool) {
        let verb = if is_whole { "delete" } else { "add" };
        for (from, to) in [(one, other), (other, one)] {
            let to = self.address(to);
            self.ip(from, &format!("route {verb} blackhole {to}"));
        }
    }

    /// `dbos` on a host. The arguments in `line` contain no spaces.
    pub fn command(&self, host: u64, line: &str) -> Command {
        let flags = ["--user", "--preserve-credentials"];
        let mut command = self.enter(host, &flags, env!("CARGO_BIN_EXE_dbos"));
        command.args(line.split(' ')).current_dir(&self.directory);
        command.env("XDG_DATA_HOME", self.path(format!("host-{host}")));
        command.env("DBOS_LOG_PREFILL_BYTES", "0");
        command.env_remove("DBOS_FIRST_PORT");
        command
    }

    #[track_caller]
    pub fn run(&self, host: u64, line: &str) -> String {
        let now = humantime::format_rfc3339_millis(std::time::SystemTime::now());
        println!("{now} host {host}: dbos {line}");
        output(&mut self.command(host, line))
    }

    #[track_caller]
    pub fn json(&self, host: u64, line: &str) -> Value {
        self.run(host, &format!("{line} --json")).parse().unwrap()
    }

    /// Runs `cluster join ARGUMENTS` with the token that `invitation` holds, and returns its JSON.
    pub fn join(&self, machine: u64, arguments: &str, invitation: &Value) -> Value {
        let mut join = self.command(machine, &format!("cluster join {arguments} --json"));
        let join = join.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut join = join.spawn().unwrap();
        let token = invitation["token"].as_str().unwrap();
        writeln!(join.stdin.take().unwrap(), "{token}").unwrap();
        let joined = join.wait_with_output().unwrap();
        assert!(joined.status.success(), "join {arguments}: {joined:?}");
        serde_json::from_slice(&joined.stdout).unwrap()
    }

    /// The last line of a statement's result as CSV, or the error.
    pub fn try_sql(&self, host: u64, statement: &str) -> Result<String, String> {
        let mut sql = self.command(host, "sql --csv -c");
        let ended = sql.arg(statement).output().unwrap();
        let rows = String::from_utf8_lossy(&ended.stdout);
        match ended.status.success() {
            true => Ok(rows.lines().last().unwrap_or_default().to_owned()),
            false => Err(String::from_utf8_lossy(&ended.stderr).into_owned()),
        }
    }
}
