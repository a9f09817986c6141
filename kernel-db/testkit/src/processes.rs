//! Nodes as child processes of the test.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Instant;

use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};
use tokio_postgres::Client;

use crate::wait::POLL;
use crate::{Configs, PATIENCE, binary, sql};

/// Tells a child of [`Program::Test`] where its configuration is.
const CONFIG_VARIABLE: &str = "KERNEL_DB_NODE_CONFIG";

/// What a node process runs.
#[derive(Clone, Copy, Debug)]
pub enum Program {
    /// `dbos node`.
    Dbos,
    /// The ignored test of this full name in the running test binary. That test runs the node of
    /// [`child_config`], so it can put a faulty disk under the node.
    Test(&'static str),
}

/// In a child of [`Program::Test`], the configuration file of its node. `None` anywhere else.
pub fn child_config() -> Option<PathBuf> {
    std::env::var_os(CONFIG_VARIABLE).map(PathBuf::from)
}

/// The node processes of one cluster. They are killed on drop.
pub struct NodeProcesses {
    configs: Configs,
    program: Program,
    wrapper: Vec<String>,
    children: BTreeMap<u64, Child>,
}

impl NodeProcesses {
    /// Starts nothing yet.
    pub fn new(configs: Configs, program: Program) -> Self {
        Self {
            configs,
            program,
            wrapper: Vec::new(),
            children: BTreeMap::new(),
        }
    }

    pub fn configs(&self) -> &Configs {
        &self.configs
    }

    /// Puts `words` before the command of each node that starts from now on. The wrapper must
    /// `exec` the node, so that signals reach it.
    pub fn run_by(&mut self, words: Vec<String>) {
        self.wrapper = words;
    }

    pub fn spawn_all(&mut self) {
        self.configs.ids().for_each(|id| self.spawn(id));
    }

    /// Starts a node and returns without waiting for it.
    pub fn spawn(&mut self, id: u64) {
        assert!(!self.children.contains_key(&id), "node {id} is running");
        let config = self.configs.path(id);
        let mut words: Vec<OsString> = self.wrapper.iter().map(OsString::from).collect();
        match self.program {
            Program::Dbos => {
                words.push(binary().unwrap_or_else(|error| panic!("{error}")).into());
                words.extend(["node".into(), "--config".into(), config.clone().into()]);
            }
            Program::Test(name) => {
                words.push(std::env::current_exe().expect("the test binary").into());
                words.extend([name, "--exact", "--ignored", "--nocapture"].map(OsString::from));
            }
        }
        let stderr = File::create(self.stderr_path(id)).expect("a file for standard error");
        let child = Command::new(&words[0])
            .args(&words[1..])
            .env(CONFIG_VARIABLE, config)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(stderr)
            .spawn()
            .unwrap_or_else(|error| panic!("{words:?}: {error}"));
        self.children.insert(id, child);
    }

    fn stderr_path(&self, id: u64) -> PathBuf {
        self.configs.dir().join(format!("{id}.stderr"))
    }

    /// Takes a node's process out of the cluster. The caller must wait for it.
    fn take(&mut self, id: u64) -> Child {
        let child = self.children.remove(&id);
        child.unwrap_or_else(|| panic!("node {id} is not running"))
    }

    /// Sends SIGKILL and waits for the process to end.
    pub fn kill(&mut self, id: u64) {
        self.signal(id, Signal::KILL);
        self.take(id).wait().expect("the node's exit status");
    }

    /// Sends SIGTERM and blocks until the process has ended. Returns its exit code.
    pub fn stop(&mut self, id: u64) -> Option<i32> {
        self.signal(id, Signal::TERM);
        self.take(id).wait().expect("the node's exit status").code()
    }

    /// After `STOP` it waits, because the node's threads go on until one of them takes the signal.
    pub fn signal(&self, id: u64, signal: Signal) {
        let child = self.children.get(&id);
        let child = child.unwrap_or_else(|| panic!("node {id} is not running"));
        let pid = Pid::from_child(child);
        kill_process(pid, signal).expect("a signal to a child");
        if signal == Signal::STOP {
            let options = WaitIdOptions::STOPPED | WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
            waitid(WaitId::Pid(pid), options).expect("the node's state");
        }
    }

    /// Waits for a node that is about to end. Returns its exit code.
    pub async fn ended(&mut self, id: u64) -> Option<i32> {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let child = self.children.get_mut(&id);
            let child = child.unwrap_or_else(|| panic!("node {id} is not running"));
            if let Some(status) = child.try_wait().expect("the node's exit status") {
                self.children.remove(&id);
                return status.code();
            }
            if Instant::now() > deadline {
                self.fail(&format!("node {id} did not end"));
            }
            tokio::time::sleep(POLL).await;
        }
    }

    /// Connects to a node as soon as it accepts clients.
    pub async fn connect(&self, id: u64) -> Client {
        let connected = sql::connect_when_up(&self.configs.url(id)).await;
        connected.unwrap_or_else(|error| self.fail(&format!("node {id}: {error}")))
    }

    /// Waits until the node of `client` knows a leader of every partition. If all nodes were
    /// spawned, it also waits for the newest protocol version.
    pub async fn ready(&self, client: &Client) {
        let all_started = self.configs.ids().all(|id| self.children.contains_key(&id));
        if let Err(last) = sql::leaders_elected(client, all_started).await {
            self.fail(&last);
        }
    }

    /// Panics with `why`, the nodes' traces and their standard error.
    fn fail(&self, why: &str) -> ! {
        let stderr = |id| fs::read_to_string(self.stderr_path(id)).unwrap_or_default();
        let stderr: String = self.configs.ids().map(stderr).collect();
        panic!("{why}\n{}\n{stderr}", self.configs.logs())
    }
}

impl Drop for NodeProcesses {
    fn drop(&mut self) {
        for child in self.children.values_mut() {
            let _ = child.kill();
        }
        for child in self.children.values_mut() {
            let _ = child.wait();
        }
    }
}
