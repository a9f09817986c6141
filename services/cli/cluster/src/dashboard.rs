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

/// Of a stopped node's log.
const LOG_LINES: usize = 40;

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
    /// A PEM file with a certificate and its key, for HTTPS [default: a secure cluster's own]
    #[arg(long, value_name = "FILE")]
    certificate: Option<PathBuf>,
    /// Print the address as one line of JSON: url, https_url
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
    let certificate = args.certificate.clone();
    if let Some(path) = &certificate {
        dashboard::check_certificate(path)
            .map_err(|error| Failure::new(format!("--certificate {}: {error}", path.display())))?;
    }
    let has_tls = certificate.is_some() || spec.as_ref().is_some_and(|spec| spec.secure);
    let (listener, access) = match (&spec, &args.background) {
        (Some(spec), Some(_)) => dbos_cluster::dashboard::listen(spec).await?,
        _ => listen(&args, has_tls).await?,
    };
    let cluster: Arc<dyn Cluster> = match spec {
        Some(spec) => Arc::new(Local {
            spec,
            program: std::env::current_exe()?,
            certificate,
        }),
        None => Arc::new(Remote { urls, certificate }),
    };
    tokio::select! {
        served = dashboard::serve(listener, access, cluster) => Ok(served?),
        () = interrupts.recv() => Ok(()),
    }
}

async fn listen(args: &DashboardArgs, has_tls: bool) -> Result<(TcpListener, Access)> {
    let address = SocketAddr::new(args.listen, args.port.unwrap_or(0));
    let listener = dbos_client::listener::bind(address)
        .await
        .map_err(|error| {
            Failure::new(format!("cannot listen on {address}: {error}"))
                .hint("omit --port to use any free port; --listen takes an address of this machine")
        })?;
    let access = Access {
        address: listener.local_addr()?,
        hosts: args.allow_host.clone(),
        token: dashboard::new_token(),
    };
    if !args.listen.is_loopback() && !has_tls {
        tell("warning: the token and all data cross the network unencrypted");
    }
    let https_url = has_tls.then(|| access.https_url());
    if args.json {
        println!("{}", json!({"url": access.url(), "https_url": https_url}));
    } else {
        let encrypted =
            https_url.filter(|_| args.certificate.is_some() || !args.listen.is_loopback());
        let url = encrypted.map_or(access.url(), |url| format!("{url}?token={}", access.token));
        println!("dashboard: {url}\nCtrl-C stops it");
    }
    Ok((listener, access))
}

/// A cluster of this machine.
struct Local {
    spec: ClusterSpec,
    /// Looked up once, because Linux reports another path after an upgrade has replaced the file.
    program: PathBuf,
    certificate: Option<PathBuf>,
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

    fn has_logins(&self) -> bool {
        self.current().secure
    }

    fn urls_with_password(&self, role: &str, password: &str) -> Vec<String> {
        dbos_cluster::dashboard::urls_with_password(&self.current(), role, password)
    }

    fn certificate(&self) -> Option<PathBuf> {
        let given = self.certificate.clone();
        given.or_else(|| dbos_cluster::dashboard::certificate(&self.current()))
    }

    fn admits_local_users(&self) -> bool {
        self.current().admits_local_users()
    }

    fn processes(&self) -> Vec<Process> {
        let spec = self.current();
        let process = |node: u16| {
            let pid = process::running(&spec, node);
            let state = match pid {
                Some(_) if process::paused(&spec, node) => ProcessState::Paused,
                Some(_) => ProcessState::Running,
                None => ProcessState::Stopped,
            };
            let is_stopped = matches!(state, ProcessState::Stopped);
            let log = is_stopped.then(|| process::daemon(&spec, node).log_tail(LOG_LINES));
            Process {
                node,
                state,
                pid,
                log,
            }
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
    certificate: Option<PathBuf>,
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

    fn certificate(&self) -> Option<PathBuf> {
        self.certificate.clone()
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
