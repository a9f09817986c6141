//! `dbos dashboard`: serves the web dashboard for a local cluster or any other server.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;

use clap::Args;
use cli_console::TargetArgs;
use cli_console::exit::tell;
use dashboard::{Access, Cluster, NodeAction, Process, ProcessState};
use dbos_cluster::{ClusterSpec, process};
use dbos_operation::{Failure, Interrupts, Result, Servers};
use serde_json::json;
use tokio::net::TcpListener;

#[derive(Args)]
pub struct DashboardArgs {
    /// The port to listen on [default: any free port]
    #[arg(long)]
    port: Option<u16>,
    /// The IP address to listen on; on any but loopback, reading needs the token too
    #[arg(long, value_name = "ADDRESS", default_value_t = Ipv4Addr::LOCALHOST.into())]
    listen: IpAddr,
    /// A host name by which browsers reach the dashboard, for example through a proxy
    #[arg(long, value_name = "NAME", value_parser = host_name)]
    allow_host: Vec<String>,
    /// Print the address as one line of JSON: url
    #[arg(long)]
    json: bool,
    /// Run as the background dashboard of the cluster whose data is in this directory
    #[arg(long, hide = true, requires = "name")]
    background: Option<PathBuf>,
    #[command(flatten)]
    target: TargetArgs,
}

fn host_name(text: &str) -> Result<String, &'static str> {
    let is_valid = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
    match !text.is_empty() && text.chars().all(is_valid) {
        true => Ok(text.to_owned()),
        false => Err("expected a host name without a scheme or port, such as dbos.example.org"),
    }
}

pub async fn run(args: DashboardArgs) -> Result<()> {
    let mut interrupts = Interrupts::listen()?;
    let urls = args.target.urls()?;
    let spec = args.target.cluster()?;
    let (listener, access) = match (&spec, &args.background) {
        (Some(spec), Some(_)) => dbos_cluster::dashboard::listen(spec).await?,
        _ => listen(&args).await?,
    };
    let cluster: Arc<dyn Cluster> = match spec {
        Some(spec) => Arc::new(Local {
            spec,
            program: std::env::current_exe()?,
        }),
        None => Arc::new(Remote { urls }),
    };
    tokio::select! {
        served = dashboard::serve(listener, access, cluster) => Ok(served?),
        () = interrupts.recv() => Ok(()),
    }
}

async fn listen(args: &DashboardArgs) -> Result<(TcpListener, Access)> {
    let address = SocketAddr::new(args.listen, args.port.unwrap_or(0));
    let listener = TcpListener::bind(address).await.map_err(|error| {
        Failure::new(format!("cannot listen on {address}: {error}"))
            .hint("omit --port to use any free port; --listen takes an address of this machine")
    })?;
    let access = Access {
        address: listener.local_addr()?,
        hosts: args.allow_host.clone(),
        token: dashboard::new_token(),
    };
    if !args.listen.is_loopback() {
        tell("warning: the token and all data cross the network unencrypted");
    }
    match args.json {
        true => println!("{}", json!({"url": access.url()})),
        false => println!("dashboard: {}\nCtrl-C stops it", access.url()),
    }
    Ok((listener, access))
}

/// A cluster of this machine.
struct Local {
    spec: ClusterSpec,
    /// Looked up once, because Linux reports another path after an upgrade has replaced the file.
    program: PathBuf,
}

impl Local {
    /// Nodes may have been added, removed or moved since the dashboard started.
    fn current(&self) -> ClusterSpec {
        ClusterSpec::existing(&self.spec.name).unwrap_or_else(|_| self.spec.clone())
    }
}

impl Cluster for Local {
    fn name(&self) -> String {
        self.spec.name.clone()
    }

    fn flags(&self) -> String {
        self.spec.name_flag()
    }

    fn urls(&self) -> Vec<String> {
        self.current().urls()
    }

    fn urls_as(&self, role: &str) -> Result<Vec<String>, String> {
        let urls = self.current().urls_as(role);
        urls.map_err(|failure| failure.message)
    }

    fn admits_local_users(&self) -> bool {
        self.current().admits_local_users()
    }

    fn processes(&self) -> Vec<Process> {
        let spec = self.current();
        let process = |node: u16| {
            let state = match process::running(&spec, node) {
                Some(_) if process::paused(&spec, node) => ProcessState::Paused,
                Some(_) => ProcessState::Running,
                None => ProcessState::Stopped,
            };
            Process { node, state }
        };
        spec.ids().into_iter().map(process).collect()
    }

    fn node_command(&self, action: NodeAction, node: u16) -> Option<Command> {
        let verb = match action {
            NodeAction::Kill => "kill",
            NodeAction::Pause => "pause",
            NodeAction::Resume => "resume",
            NodeAction::Restart => "restart",
        };
        let mut command = Command::new(&self.program);
        command.args([
            "cluster",
            verb,
            &node.to_string(),
            &format!("--name={}", self.spec.name),
        ]);
        Some(command)
    }
}

/// A server given by `--target`. Its URL may hold a password, so the pages never show it.
struct Remote {
    urls: Vec<String>,
}

impl Cluster for Remote {
    fn name(&self) -> String {
        "remote".into()
    }

    fn flags(&self) -> String {
        " --target URL".into()
    }

    fn urls(&self) -> Vec<String> {
        self.urls.clone()
    }

    fn urls_as(&self, role: &str) -> Result<Vec<String>, String> {
        Err(format!(
            "these tables belong to the role {role}: start a dashboard that logs in as {role}"
        ))
    }

    fn processes(&self) -> Vec<Process> {
        Vec::new()
    }

    fn node_command(&self, _: NodeAction, _: u16) -> Option<Command> {
        None
    }
}
