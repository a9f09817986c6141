//! Connects sandboxed tasks to the database.
//!
//! A task connects to a Unix socket without a password. The relay reads its startup message, logs
//! in as the task's owner, and then copies bytes in both directions. It adds `dbos.login_job` and
//! `dbos.branch`, which the task cannot change. So provenance has the true job, and the task stays in
//! its branch. For a task with `--only`, it admits only the named databases, and adds `dbos.confined`.
//!
//! The sandbox forwards the cluster's TCP addresses to the same socket, and the granted hosts too
//! (`proxy`). Such a connection begins with its route.

mod proxy;
mod tls;
mod upstream;

use std::collections::HashMap;
use std::io::{self, Error};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::{BufMut, BytesMut};
use dbos_client::{Client, Login};
use dbos_cluster::security::{ADMINISTRATOR, ROOTS};
use dbos_cluster::{ClusterSpec, Target};
use dbos_operation::{Result, Servers, program};
use futures::future::BoxFuture;
use pg_wire::startup::{self, Encryption, Hello, Opened};
use scheduler::jobs::agent::TaskLogin;
use scheduler::runner::{Grants, Host, Route, TASK_USER, Terms};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::timeout;

use proxy::Proxy;
use upstream::{Credentials, Stream, Upstream};

/// Of one attempt. A further connection waits until another has closed.
const CONNECTIONS_MAX: usize = 128;
const BRANCH: &str = "dbos.branch";
const ROUTE_BYTES_MAX: usize = 512;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The worker's side of its sandboxes.
#[derive(Clone)]
pub struct SandboxHost(Arc<Shared>);

struct Shared {
    client: Client,
    /// The worker's own logins. There is at least one.
    logins: Vec<Login>,
    /// The login of `dbos`, if the worker belongs to a local cluster.
    administrator: Option<Login>,
    secrets: Vec<PathBuf>,
    local: Option<ClusterSpec>,
}

impl SandboxHost {
    /// `urls` are those with which the worker logs in to `target`.
    pub fn new(client: &Client, urls: &[String], target: &Target) -> Result<Self> {
        let logins = urls.iter().map(|url| Login::parse(url));
        let logins = logins.collect::<Result<Vec<_>, _>>()?;
        let local = target.cluster()?;
        let administrator = target.urls()?.pop().filter(|_| local.is_some());
        let mut secrets = Vec::from_iter(
            logins
                .iter()
                .take(1)
                .flat_map(Login::credential_files)
                .cloned(),
        );
        secrets.extend(
            dbos_cluster::home()
                .ok()
                .into_iter()
                .chain(local.as_ref().map(|spec| spec.data.clone())),
        );
        Ok(Self(Arc::new(Shared {
            client: client.clone(),
            administrator: administrator.as_deref().map(Login::parse).transpose()?,
            logins,
            secrets,
            local,
        })))
    }
}

impl Host for SandboxHost {
    fn relay(
        &self,
        listener: UnixListener,
        terms: Terms,
        is_used: Arc<AtomicBool>,
    ) -> BoxFuture<'static, ()> {
        let attempt = Arc::new(Attempt {
            host: self.clone(),
            login: terms.login,
            options: terms.options,
            proxy: Proxy::new(self.clone(), terms.grants.clone()),
            grants: terms.grants,
            servers: Mutex::default(),
        });
        Box::pin(async move {
            let mut connections = JoinSet::new();
            loop {
                tokio::select! {
                    Some(_) = connections.join_next() => {}
                    accepted = listener.accept(), if connections.len() < CONNECTIONS_MAX => match accepted {
                        Ok((task, _)) => {
                            is_used.store(true, Ordering::SeqCst);
                            connections.spawn(attempt.clone().serve(task));
                        }
                        Err(_) => tokio::time::sleep(ACCEPT_PAUSE).await,
                    },
                }
            }
        })
    }

    fn database(&self) -> &str {
        let config = &self.0.logins[0].config;
        config.get_dbname().or(config.get_user()).unwrap_or("dbos")
    }

    fn user(&self) -> &str {
        self.0.logins[0].config.get_user().unwrap_or(ADMINISTRATOR)
    }

    fn fingerprint(&self) -> Option<&str> {
        self.0.client.fingerprint()
    }

    fn addresses(&self) -> Vec<(String, u16)> {
        let topology = self.0.client.topology();
        let of_nodes = topology.nodes.iter().map(|node| node.address.clone());
        let named = self
            .0
            .local
            .iter()
            .map(|spec| spec.host_and_port(spec.first_node()));
        let mut addresses = Vec::from_iter(of_nodes.chain(named).filter_map(|address| {
            let (host, port) = address.rsplit_once(':')?;
            Some((host.trim_matches(['[', ']']).to_owned(), port.parse().ok()?))
        }));
        for login in &self.0.logins {
            if let [tokio_postgres::config::Host::Tcp(host)] = login.config.get_hosts() {
                let port = login.config.get_ports().first().copied();
                addresses.push((host.clone(), port.unwrap_or(5432)));
            }
        }
        addresses.sort();
        addresses.dedup();
        addresses
    }

    fn authorities(&self) -> Option<(PathBuf, String)> {
        let spec = self.0.local.as_ref().filter(|spec| spec.secure)?;
        let path = spec.tls_dir().join(ROOTS);
        let text = std::fs::read_to_string(&path).ok()?;
        Some((path, text))
    }

    fn secrets(&self) -> Vec<PathBuf> {
        self.0.secrets.clone()
    }

    fn program(&self) -> Option<&Path> {
        program::path().ok()
    }
}

struct Attempt {
    host: SandboxHost,
    login: Option<TaskLogin>,
    /// A node takes the first value of each of these.
    options: String,
    grants: Grants,
    /// The server of each open connection, by its pid.
    servers: Mutex<HashMap<i32, Login>>,
    proxy: Proxy,
}

impl Attempt {
    fn servers(&self) -> MutexGuard<'_, HashMap<i32, Login>> {
        self.servers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn serve(self: Arc<Self>, mut task: UnixStream) -> io::Result<()> {
        let mut input = BytesMut::new();
        match read_route(&mut task, &mut input).await? {
            Route::Proxy => self.proxy.serve_http(task).await,
            Route::Host { host } => self.proxy.serve_host(task, &host).await,
            route => {
                self.serve_sql(Box::new(task), input, route == Route::Node)
                    .await
            }
        }
    }

    /// With `is_node`, the client expects a node: its user counts, and so may TLS.
    async fn serve_sql(
        self: Arc<Self>,
        mut task: Box<dyn Stream>,
        mut input: BytesMut,
        is_node: bool,
    ) -> io::Result<()> {
        let secure = self
            .host
            .0
            .local
            .as_ref()
            .filter(|spec| is_node && spec.secure);
        let encryption = secure.map_or(Encryption::Unavailable, |_| Encryption::Offered);
        let mut opened = startup::open(&mut task, &mut input, encryption).await;
        if let (Ok(Opened::Tls), Some(spec)) = (&opened, secure) {
            let hosts = self.host.addresses().into_iter().map(|(host, _)| host);
            task = Box::new(tls::acceptor(spec, hosts.collect())?.accept(task).await?);
            opened = startup::open(&mut task, &mut input, Encryption::Established).await;
        }
        let hello = match opened {
            Ok(Opened::Hello(hello)) => hello,
            Ok(Opened::Cancel { pid, secret }) => {
                let server = self
                    .servers()
                    .get(&pid)
                    .cloned()
                    .ok_or(io::ErrorKind::NotFound)?;
                return Upstream::connect(&server, &self.credentials()?)
                    .await?
                    .cancel(pid, &secret)
                    .await;
            }
            Ok(Opened::Tls | Opened::Gone) => return Ok(()),
            Err(_) => {
                return refuse(
                    task,
                    sqlstate::PROTOCOL_VIOLATION,
                    "invalid startup message",
                )
                .await;
            }
        };
        if let Some(reason) = self.beyond_limits(&hello) {
            return refuse(task, sqlstate::INSUFFICIENT_PRIVILEGE, &reason).await;
        }
        let role = Some(&*hello.user).filter(|user| is_node && *user != TASK_USER);
        let (server, mut upstream) = match self.log_in(&hello, role).await {
            Ok(connected) => connected,
            Err(error) => {
                let is_final = error.kind() == io::ErrorKind::PermissionDenied;
                let code = if is_final {
                    sqlstate::INVALID_AUTHORIZATION_SPECIFICATION
                } else {
                    sqlstate::CANNOT_CONNECT_NOW
                };
                let message = format!("the worker cannot log in for the task: {error}");
                return refuse(task, code, &message).await;
            }
        };
        task.write_all(&upstream.greeting).await?;
        task.flush().await?;
        upstream.stream.write_all(&input).await?;
        self.servers().insert(upstream.pid, server.clone());
        // The end of the attempt drops this future, and with it the receiver.
        let (mut done, finished) = oneshot::channel();
        tokio::spawn(async move {
            let is_closed = tokio::select! {
                copied = tokio::io::copy_bidirectional(&mut task, &mut upstream.stream) => copied.is_ok(),
                () = done.closed() => false,
            };
            self.servers().remove(&upstream.pid);
            drop((task, done.send(())));
            if !is_closed {
                let _ = timeout(CONNECT_TIMEOUT, upstream.close(server, &self)).await;
            }
        });
        finished.await.map_err(Error::other)
    }

    fn credentials(&self) -> io::Result<Credentials> {
        let (own, administrator) = (&self.host.0.logins[0], &self.host.0.administrator);
        match (&self.login, administrator) {
            (None, _) => Credentials::of(own),
            (Some(login), _) if login.password.is_some() || !own.has_credentials() => {
                Credentials::of_task(login, own)
            }
            (Some(login), Some(administrator)) if login.user == ADMINISTRATOR => {
                Credentials::of(administrator)
            }
            (Some(login), _) => {
                let message = format!(
                    "the role {} is an administrator, and its tasks get no login",
                    login.user
                );
                Err(Error::new(io::ErrorKind::PermissionDenied, message))
            }
        }
    }

    /// Why a task with `--only` may not have this connection.
    fn beyond_limits(&self, hello: &Hello) -> Option<String> {
        let database = hello.database.as_deref().unwrap_or(self.host.database());
        let mut settings = hello.options.iter().chain(&hello.parameters);
        if !self.grants.is_limited() {
            None
        } else if !self.grants.databases().any(|name| name == database) {
            Some(format!(
                "the job's --only does not name the database \"{database}\""
            ))
        } else {
            // The node refuses a second branch.
            let chooses_branch = settings.any(|(name, _)| name.eq_ignore_ascii_case(BRANCH))
                && !self.options.contains(BRANCH);
            chooses_branch.then(|| "a job with --only cannot choose a branch".into())
        }
    }

    async fn is_role(&self, name: &str) -> io::Result<bool> {
        if name == ADMINISTRATOR {
            return Ok(true);
        }
        let sql = "SELECT 1 FROM pg_roles WHERE rolname::text = $1";
        let found = self.host.0.client.read_all(sql, &[&name]).await;
        Ok(!found.map_err(Error::other)?.is_empty())
    }

    /// Tries the worker's own servers, and then the other nodes. The server refuses a `role` that the
    /// task may not assume.
    async fn log_in(&self, hello: &Hello, mut role: Option<&str>) -> io::Result<(Login, Upstream)> {
        let shared = &self.host.0;
        let mut credentials = self.credentials()?;
        // A cluster without logins also admits users that are no role.
        if credentials.user == ADMINISTRATOR
            && !shared.logins[0].has_credentials()
            && let Some(user) = role
            && !self.is_role(user).await?
        {
            (credentials.user, role) = (user.into(), None);
        }
        let role = if self.grants.is_limited() {
            Some(("dbos.confined", role.unwrap_or_default()))
        } else {
            role.map(|role| ("role", role))
        };
        let topology = shared.client.topology();
        let nodes = topology
            .nodes
            .iter()
            .filter(|node| node.alive)
            .filter_map(|node| {
                let (host, port) = node.address.rsplit_once(':')?;
                Some(shared.logins[0].at(host.trim_matches(['[', ']']), port.parse().ok()?))
            });
        let servers = Vec::from_iter(shared.logins.iter().cloned().chain(nodes));
        let database = hello.database.as_deref().unwrap_or(self.host.database());
        let (options, mut last) = (
            options(hello, &self.options, role),
            Error::other("it knows no server"),
        );
        for server in servers {
            let open = async {
                let mut upstream =
                    timeout(CONNECT_TIMEOUT, Upstream::connect(&server, &credentials)).await??;
                upstream
                    .log_in(&credentials, database, &options)
                    .await
                    .map(|()| upstream)
            };
            match open.await {
                Ok(upstream) => return Ok((server, upstream)),
                Err(error) => last = error,
            }
        }
        Err(last)
    }
}

/// A startup message has no route. Its first byte is then left in `input`.
async fn read_route(task: &mut UnixStream, input: &mut BytesMut) -> io::Result<Route> {
    input.put_u8(task.read_u8().await?);
    if input[0] != b'{' {
        return Ok(Route::Task);
    }
    while !input.ends_with(b"\n") && input.len() < ROUTE_BYTES_MAX {
        input.put_u8(task.read_u8().await?);
    }
    Ok(serde_json::from_slice(&input.split())?)
}

/// The relay's `own`, the setting that names the role, and then all settings of the client, as the startup
/// parameter `options`.
fn options(hello: &Hello, own: &str, role: Option<(&str, &str)>) -> String {
    let mut options = own.to_owned();
    let role = role.map(|(name, role)| (name.to_owned(), role.to_owned()));
    for (name, value) in role.iter().chain(&hello.options).chain(&hello.parameters) {
        options += " -c ";
        for letter in format!("{name}={value}").chars() {
            options.extend((letter == '\\' || letter.is_whitespace()).then_some('\\'));
            options.push(letter);
        }
    }
    options
}

/// Sends a fatal ErrorResponse.
async fn refuse(mut task: Box<dyn Stream>, sqlstate: &str, message: &str) -> io::Result<()> {
    let body = format!("SFATAL\0VFATAL\0C{sqlstate}\0M{message}\0\0");
    let mut out = vec![b'E'];
    out.put_u32(body.len() as u32 + 4);
    out.put_slice(body.as_bytes());
    task.write_all(&out).await?;
    task.shutdown().await
}
