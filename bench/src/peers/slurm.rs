//! Slurm: one operation submits one job with `sbatch`.
//!
//! A private controller and a private munge run as the current user, with their state in a temporary
//! folder. No node runs the jobs, because the other targets of the benchmark start no process either.

use std::fmt::Write as _;
use std::net::{IpAddr, Ipv4Addr, ToSocketAddrs};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, bail};

use super::{Server, command, free_addresses, libraries, missing, program, server_folder};
use crate::run::{Prepared, operation};

const START_TIMEOUT: Duration = Duration::from_secs(20);
const KEY_BYTES: usize = 1024;

/// Stops in the order of the fields.
#[derive(Debug)]
pub(crate) struct Slurm {
    _controller: Server,
    _munge: Server,
    sbatch: PathBuf,
    config: PathBuf,
    pub version: String,
    _folder: tempfile::TempDir,
}

impl Slurm {
    pub fn start() -> anyhow::Result<Self> {
        // Debian's names end in -wlm behind its alternatives.
        let slurmctld = program("slurmctld").or_else(|_| program("slurmctld-wlm"))?;
        let (munged, sbatch) = (program("munged")?, program("sbatch")?);
        let folder = server_folder("slurm")?;
        let socket = folder.path().join("munge.socket");
        let munge = start_munge(&munged, folder.path(), &socket)?;
        let config = folder.path().join("slurm.conf");
        let (mut start, host) = on_loopback(&slurmctld)?;
        let text = configuration(folder.path(), &socket, &slurmctld, host)?;
        std::fs::write(&config, text)?;
        start.args(["-D", "-c", "-f"]).arg(&config);
        let controller = Server::start("slurmctld", start, server_folder("slurmctld")?)?;
        let slurm = Self {
            version: version(&sbatch, &config),
            _controller: controller,
            _munge: munge,
            sbatch,
            config,
            _folder: folder,
        };
        slurm.wait()?;
        Ok(slurm)
    }

    /// Until the controller takes a job.
    fn wait(&self) -> anyhow::Result<()> {
        let start = Instant::now();
        loop {
            let mut job = submit(&self.sbatch, &self.config);
            let output = job.stdout(Stdio::null()).output()?;
            if output.status.success() {
                return Ok(());
            }
            if start.elapsed() > START_TIMEOUT {
                let said = String::from_utf8_lossy(&output.stderr).trim().to_string();
                let log = std::fs::read_to_string(self._controller.folder().join("server.log"));
                let log = log.unwrap_or_default();
                let last = log.lines().last().unwrap_or_default().to_string();
                return Err(missing(format!("slurm does not run here: {said}; {last}")));
            }
            std::thread::sleep(Duration::from_millis(200));
        }
    }
}

/// Returns the command that starts the controller, and the value of `SlurmctldHost`.
///
/// The controller can listen on all addresses, or on the address of the host name. If that is not a
/// loopback address, the controller gets a UTS namespace in which the host name is `localhost`.
fn on_loopback(slurmctld: &Path) -> anyhow::Result<(Command, String)> {
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname")?;
    let host = host.trim();
    let addresses = (host, 0).to_socket_addrs().into_iter().flatten();
    let address = addresses.map(|address| address.ip()).find(IpAddr::is_ipv4);
    if let Some(address) = address.filter(IpAddr::is_loopback) {
        return Ok((command(slurmctld), format!("{host}({address})")));
    }
    let mut start = command(&program("unshare")?);
    start.envs(libraries(slurmctld).map(|paths| ("LD_LIBRARY_PATH", paths)));
    if !rustix::process::geteuid().is_root() {
        start.args(["--map-current-user", "--keep-caps"]);
    }
    start.args(["--uts", "sh", "-c"]);
    start.args([r#"hostname localhost && exec "$@""#, "sh"]);
    start.arg(slurmctld);
    Ok((start, format!("localhost({})", Ipv4Addr::LOCALHOST)))
}

/// The program does not say it without a configuration.
fn version(sbatch: &Path, config: &Path) -> String {
    let output = command(sbatch)
        .arg("--version")
        .env("SLURM_CONF", config)
        .output();
    let text = output.map(|o| String::from_utf8_lossy(&o.stdout).trim().to_string());
    text.unwrap_or_default()
}

fn start_munge(munged: &Path, folder: &Path, socket: &Path) -> anyhow::Result<Server> {
    let private = folder.join("munge");
    std::fs::DirBuilder::new().mode(0o700).create(&private)?;
    let key = private.join("key");
    let mut options = std::fs::OpenOptions::new();
    let mut file = options
        .write(true)
        .create_new(true)
        .mode(0o400)
        .open(&key)?;
    let bytes: Vec<u8> = (0..KEY_BYTES).map(|_| rand::random()).collect();
    std::io::Write::write_all(&mut file, &bytes)?;
    let mut start = command(munged);
    start.args(["--foreground", "--force"]);
    for (flag, path) in [
        ("--key-file", &key),
        ("--socket", &socket.to_path_buf()),
        ("--pid-file", &private.join("pid")),
        ("--log-file", &private.join("log")),
        ("--seed-file", &private.join("seed")),
    ] {
        start.arg(flag).arg(path);
    }
    let server = Server::start("munged", start, server_folder("munged")?)?;
    let begin = Instant::now();
    while !socket.exists() {
        if begin.elapsed() > START_TIMEOUT {
            bail!("munged does not start");
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    Ok(server)
}

/// One node with as many slots as a benchmark may fill; accounting and limits off.
fn configuration(
    folder: &Path,
    socket: &Path,
    controller: &Path,
    host: String,
) -> anyhow::Result<String> {
    let user = std::env::var("USER").unwrap_or_else(|_| "root".into());
    let addresses = free_addresses(2);
    let folder = folder.display();
    let mut text = String::new();
    let settings = [
        ("ClusterName", "bench".to_string()),
        ("SlurmctldHost", host),
        // Under the name slurmctld-wlm, the controller reads the second option.
        (
            "CommunicationParameters",
            "NoCtldInAddrAny,NoInAddrAny".into(),
        ),
        ("SlurmUser", user.clone()),
        ("SlurmdUser", user),
        ("AuthType", "auth/munge".into()),
        ("AuthInfo", format!("socket={}", socket.display())),
        ("CredType", "cred/munge".into()),
        ("SlurmctldPort", addresses[0].port().to_string()),
        ("SlurmdPort", addresses[1].port().to_string()),
        ("StateSaveLocation", format!("{folder}/state")),
        ("SlurmctldPidFile", format!("{folder}/slurmctld.pid")),
        ("ProctrackType", "proctrack/linuxproc".into()),
        ("TaskPlugin", "task/none".into()),
        ("SwitchType", "switch/none".into()),
        ("MpiDefault", "none".into()),
        ("SelectType", "select/cons_tres".into()),
        ("ReturnToService", "2".into()),
        ("MaxJobCount", "1000000".into()),
        ("SchedulerParameters", "defer,sched_interval=1".into()),
    ];
    for (name, value) in settings {
        writeln!(text, "{name}={value}")?;
    }
    // Packages unpacked elsewhere have their plugins beside their programs.
    let plugins = controller
        .parent()
        .and_then(Path::parent)
        .map(|usr| {
            usr.join(format!(
                "lib/{}-linux-gnu/slurm-wlm",
                std::env::consts::ARCH
            ))
        })
        .context("a program has a folder")?;
    if plugins.is_dir() {
        writeln!(text, "PluginDir={}", plugins.display())?;
    }
    writeln!(text, "NodeName=localhost NodeAddr=127.0.0.1 CPUs=2")?;
    writeln!(
        text,
        "PartitionName=bench Nodes=localhost Default=YES State=UP OverSubscribe=FORCE:64"
    )?;
    std::fs::create_dir(Path::new(&format!("{folder}/state")))?;
    Ok(text)
}

pub(crate) fn prepare(slurm: &Slurm) -> Prepared {
    let (sbatch, config) = (slurm.sbatch.clone(), slurm.config.clone());
    let operation = operation(async move |_| {
        let mut job = tokio::process::Command::from(submit(&sbatch, &config));
        let output = job.output().await?;
        let said = String::from_utf8_lossy(&output.stderr);
        anyhow::ensure!(output.status.success(), "{}", said.trim());
        Ok(())
    });
    Prepared::new(operation, |_| async { Ok(()) })
}

/// The command that submits a job that does nothing.
fn submit(sbatch: &Path, config: &Path) -> Command {
    let mut submit = command(sbatch);
    submit.env("SLURM_CONF", config);
    submit.args(["--quiet", "--output=/dev/null", "--wrap", "true"]);
    submit
}
