//! Makes the machine a member of its cluster, and keeps `dbos up --foreground` running.
//!
//! `cluster init` and `cluster join` can be repeated after a crash. Every boot repeats its command
//! until the file [`MEMBER`] records a success. The token stays on the disk until then, because the
//! cluster may need this machine's replicas before it can issue another one.

use std::convert::Infallible;
use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use dbos_cluster::TICK_VARIABLE;
use dbos_cluster::security::write_private;
use dbos_operation::{Failure, INTERRUPTED, Result, cannot};
use dbos_worker::CGROUP_VARIABLE;

use crate::children::Children;
use crate::host::Host;
use crate::say;
use crate::settings::Settings;
use crate::system::{DATA, TASKS_CGROUP};

const MEMBER: &str = "/data/member";
const TOKEN: &str = "/data/join-token";
const DESCRIPTION: &str = "/data/dbos/default/cluster.toml";
/// Only root can read /run, which is in memory.
const UP_OUTPUT: &str = "/run/up.json";
const TOKEN_OUTPUT: &str = "/run/token.json";
const CREDENTIALS: &str = "/run/administrator";
/// Between two attempts of a command.
const RETRY: Duration = Duration::from_secs(3);
const POLL: Duration = Duration::from_millis(500);

struct Machine<'a> {
    settings: &'a Settings,
    children: &'a mut Children,
    host: Host,
}

/// Returns only on a fatal error, or as interrupted when a shutdown is requested.
pub fn serve(settings: &Settings, children: &mut Children) -> Result<Infallible> {
    let mut machine = Machine {
        settings,
        children,
        host: Host::default(),
    };
    if !Path::new(MEMBER).exists() {
        while !machine.enter()? {
            machine.children.pause(RETRY)?;
        }
        rustix::fs::sync();
        write_private(Path::new(MEMBER), "")?;
    }
    let _ = fs::remove_file(TOKEN);
    loop {
        // Without a description, `up` would create a cluster that has no logins.
        if !Path::new(DESCRIPTION).exists() {
            return Err(Failure::new("this machine has left its cluster")
                .hint("boot it with an empty disk to create or join a cluster"));
        }
        machine.run_up()?;
        say("`dbos up` has ended, and starts again");
        machine.children.pause(RETRY)?;
    }
}

impl Machine<'_> {
    /// Creates or joins the cluster. Returns false if the command has failed.
    fn enter(&mut self) -> Result<bool> {
        let own = self.settings.addresses[0].ip.to_string();
        let Some(other) = self.settings.join else {
            say(format!("creating a cluster on {own}"));
            // Nobody reads this token, so it expires at once.
            let mut init = self.dbos(&["cluster", "init", "--listen", &own, "--valid", "1s"]);
            return self.children.run(&mut init);
        };
        let token = self.wait_for_token()?;
        say(format!("joining {other} as {own}"));
        let mut join = self.dbos(&["cluster", "join", &other.to_string(), "--listen", &own]);
        self.children.run(join.stdin(token))
    }

    /// A token from the host replaces the one on the disk, which may have expired.
    fn wait_for_token(&mut self) -> Result<File> {
        if !Path::new(TOKEN).exists() {
            say("waiting for a join token");
        }
        loop {
            if let Some(token) = self.host.receive() {
                write_private(Path::new(TOKEN), &token)?;
            }
            if let Ok(file) = File::open(TOKEN) {
                return Ok(file);
            }
            self.children.pause(POLL)?;
        }
    }

    /// Runs `up --foreground` until it ends, and reports to the host once it is ready.
    fn run_up(&mut self) -> Result<()> {
        say("starting the node and the worker");
        let mut up = self.dbos(&["up", "--foreground", "--no-dashboard", "--json"]);
        let up = self.children.start(up.stdout(File::create(UP_OUTPUT)?))?;
        let mut is_reported = false;
        while self.children.take_outcome(up).is_none() {
            self.children.pause(POLL)?;
            if is_reported || !fs::read(UP_OUTPUT)?.ends_with(b"\n") {
                continue;
            }
            match self.report() {
                Ok(()) => is_reported = true,
                Err(failure) if failure.code == INTERRUPTED => return Err(failure),
                Err(failure) => {
                    failure.report();
                    self.children.pause(RETRY)?;
                }
            }
        }
        Ok(())
    }

    fn report(&mut self) -> Result<()> {
        let mut lines = String::new();
        if self.host.is_present() && self.settings.join.is_none() {
            lines = self.secrets()?;
        }
        say("ready");
        self.host.send(&(lines + "ready\n"), self.children)
    }

    /// The lines with a new join token and a new login of the administrator.
    fn secrets(&mut self) -> Result<String> {
        let mut token = self.dbos(&["cluster", "token", "--json"]);
        token.stdout(File::create(TOKEN_OUTPUT)?);
        let mut issue = self.dbos(&["cluster", "cert", "issue", "dbos", "--out", CREDENTIALS]);
        if !(self.children.run(&mut issue)? && self.children.run(&mut token)?) {
            return Err(Failure::new("cannot issue a login and a join token yet"));
        }
        let printed: serde_json::Value =
            serde_json::from_slice(&take(Path::new(TOKEN_OUTPUT))?).map_err(Failure::new)?;
        let token = printed["token"].as_str();
        let token = token.ok_or_else(|| Failure::new("`cluster token` printed no token"))?;
        let mut lines = format!("token {token}\n");
        for name in ["ca.crt", "dbos.pem"] {
            let content = take(&Path::new(CREDENTIALS).join(name))?;
            lines += &format!("{name} {}\n", STANDARD.encode(content));
        }
        Ok(lines)
    }

    /// A command of this program. Only its errors reach the console: its output may be secret.
    fn dbos(&self, args: &[&str]) -> Command {
        let mut command = Command::new("/bin/dbos");
        command
            .args(args)
            .env_clear()
            .envs([("PATH", "/bin"), ("HOME", "/root"), ("XDG_DATA_HOME", DATA)])
            .env(CGROUP_VARIABLE, TASKS_CGROUP)
            // On a terminal, this hides the spinners.
            .env("TERM", "dumb")
            .stdin(Stdio::null())
            .stdout(Stdio::null());
        if let Some(tick_ms) = self.settings.tick_ms {
            command.env(TICK_VARIABLE, tick_ms.to_string());
        }
        command
    }
}

/// Reads a file and removes it.
fn take(path: &Path) -> Result<Vec<u8>> {
    let content = fs::read(path).and_then(|content| fs::remove_file(path).map(|()| content));
    content.map_err(cannot(format!("read {}", path.display())))
}
