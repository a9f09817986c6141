//! Every engine that a service must work on, started for one test.

use std::any::Any;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use dbos_client::launcher::{Launcher, node_url};
use dbos_client::local_postgres::{LocalPostgres, Settings};
use dbos_client::{Client, Error, Options, Result, Target};
use tokio_postgres::NoTls;

/// What happens by itself has happened by then, on a machine that stands still for seconds too.
const PATIENCE: Duration = Duration::from_secs(30);

/// One running engine; dropping it stops and removes it.
#[derive(Debug)]
pub struct Engine {
    pub name: &'static str,
    pub target: Target,
    /// Stopped when it is dropped.
    _server: Box<dyn Any + Send>,
}

impl Engine {
    /// A private PostgreSQL. A missing one is an error, never a skipped test.
    pub fn postgres() -> Result<Self> {
        let server = LocalPostgres::start_from_template(&Settings::test())?;
        Ok(Self {
            name: "PostgreSQL",
            target: Target::parse(&server.url())?,
            _server: Box::new(server),
        })
    }

    /// A kernel-db cluster of one node and four partitions.
    pub fn kernel() -> Result<Self> {
        let cluster = LocalCluster::start(&["--nodes", "1", "--partitions", "4"])?;
        Ok(Self {
            name: "kernel-db",
            target: cluster.target()?,
            _server: Box::new(cluster),
        })
    }

    /// A new client with connections of its own.
    pub async fn client(&self) -> Result<Client> {
        let options = Options {
            connections: 2,
            ..Options::default()
        };
        Client::connect_with(&self.target, options).await
    }

    /// A connection that does nothing by itself.
    pub async fn connect(&self) -> Result<tokio_postgres::Client, tokio_postgres::Error> {
        let url = self.target.to_string();
        let (client, connection) = tokio_postgres::connect(&url, NoTls).await?;
        tokio::spawn(connection);
        Ok(client)
    }
}

/// All engines, one after another.
pub fn engines() -> impl Iterator<Item = Result<Engine>> {
    [Engine::postgres, Engine::kernel]
        .into_iter()
        .map(|start| start())
}

/// Node id of the leader of a partition, as soon as the client knows one.
pub async fn leader(client: &Client, partition: u32) -> Result<i32> {
    let known = async {
        loop {
            if let Some(leader) = client.topology().leader(partition) {
                return leader;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    let known = tokio::time::timeout(PATIENCE, known).await;
    known.map_err(|_| Error::environment(format!("partition {partition} has no leader")))
}

/// A cluster of node processes in a home of its own, started and removed by the `dbos` binary.
#[derive(Debug)]
pub struct LocalCluster {
    launcher: Launcher,
    home: PathBuf,
    port: u16,
    nodes: u16,
}

/// As many as a cluster takes from its `--port` on: for SQL, for nodes and for metrics.
const PORTS: u16 = 160;

impl LocalCluster {
    /// `flags` are those of `dbos cluster up`. The binary is the one built beside the running test.
    pub fn start(flags: &[&str]) -> Result<Self> {
        let nodes = flags.iter().position(|flag| *flag == "--nodes");
        let nodes = nodes
            .and_then(|at| flags.get(at + 1)?.parse().ok())
            .unwrap_or(3);
        // So that tests cover several event loops on any machine.
        let mut flags = flags.to_vec();
        if nodes == 1 && !flags.contains(&"--cores") {
            flags.extend(["--cores", "2"]);
        }
        // Tests run side by side, each in a home and on ports of its own.
        let port = crate::ports::free(PORTS);
        let name = format!("dbos-test-{:032x}", rand::random::<u128>());
        let home = std::env::temp_dir().join(name);
        let mut cluster = Self {
            launcher: launcher(&home, port)?,
            home,
            port,
            nodes,
        };
        // Another process may take a port before the nodes bind it.
        let others = std::iter::repeat_with(|| crate::ports::free(PORTS));
        let ports = std::iter::once(port).chain(others.take(4));
        cluster.port = cluster.launcher.up(&flags, ports)?;
        Ok(cluster)
    }

    /// Runs `dbos` in this cluster's home and returns its standard output; any failure is an error with its message.
    pub fn dbos(&self, args: &[&str]) -> Result<String> {
        self.launcher.run(args)
    }

    /// `dbos` in this cluster's home, to be run.
    pub fn command(&self, args: &[&str]) -> Command {
        self.launcher.command(args)
    }

    /// Where its nodes keep their data: `node-1`, `node-2` and so on.
    pub fn data(&self) -> PathBuf {
        self.home.join("dbos").join("default")
    }

    /// Connection string of node `node`, from 1.
    pub fn url(&self, node: u16) -> String {
        node_url(self.port, node)
    }

    /// A new client that outlives several elections.
    pub async fn client(&self) -> Result<Client> {
        let options = Options {
            deadline: PATIENCE,
            ..Options::default()
        };
        Client::connect_with(&self.target()?, options).await
    }

    pub fn target(&self) -> Result<Target> {
        let urls: Vec<String> = (1..=self.nodes).map(|node| self.url(node)).collect();
        Target::parse(&urls.join(","))
    }
}

impl Drop for LocalCluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            // What a failed test's nodes said is worth more than a clean temporary directory.
            let _ = self.dbos(&["cluster", "down"]);
            eprintln!("data and logs are kept in {}", self.home.display());
            return;
        }
        let _ = self.launcher.destroy_all();
        let _ = std::fs::remove_dir_all(&self.home);
    }
}

/// Runs [`binary`] in `home`. New clusters look for ports from `first_port` on and do not
/// preallocate log files.
pub(crate) fn launcher(home: &Path, first_port: u16) -> Result<Launcher> {
    Ok(Launcher::new(&binary()?, home)
        .env("DBOS_FIRST_PORT", first_port.to_string())
        .env("DBOS_LOG_PREFILL_BYTES", "0"))
}

/// The `dbos` binary of the Cargo profile that the running test was built with.
pub fn binary() -> Result<PathBuf> {
    let test = std::env::current_exe().map_err(|error| Error::environment(error.to_string()))?;
    binary_of(&test)
}

/// Cargo puts a test into `PROFILE/build/PACKAGE/HASH/out` and a binary into `PROFILE`.
fn binary_of(test: &Path) -> Result<PathBuf> {
    let dir = test.ancestors().nth(5).unwrap_or(test);
    let binary = dir.join("dbos");
    if binary.is_file() {
        return Ok(binary);
    }
    let name = dir.file_name().unwrap_or_default().to_string_lossy();
    let profile = if name == "debug" { "dev" } else { &name };
    Err(
        Error::environment(format!("{} is not built", binary.display())).hint(format!(
            "run `cargo build --profile {profile} --bin dbos --bin dbos-server` first"
        )),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_binary_names_the_profile_to_build() {
        for (dir, profile) in [("debug", "dev"), ("quick", "quick"), ("release", "release")] {
            let test = format!("/nonexistent/{dir}/build/dbos/1/out/test-1");
            let error = binary_of(Path::new(&test)).unwrap_err().to_string();
            assert!(
                error.contains(&format!("/nonexistent/{dir}/dbos ")),
                "{error}"
            );
            assert!(error.contains(&format!("--profile {profile} ")), "{error}");
        }
    }
}
