//! Chooses a connection's settings as libpq does, and logs in with them.
//!
//! Left out: `~/.pgpass`, service files, the default files in `~/.postgresql`, revocation lists,
//! encrypted keys and `sslrootcert=system`.

mod config;
mod demands;
mod failure;
mod keywords;
pub(crate) mod options;
mod parameters;
mod reserved;
mod tls;

use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio_postgres::config::{Host, SslMode};
use tokio_postgres::tls::MakeTlsConnect;
use tokio_postgres::{CancelToken, Client, Config, Connection, Socket};
use tokio_postgres_rustls::MakeRustlsConnect;

use crate::attribution;
use crate::error::{Error, LOGIN_REFUSED, Result};
use crate::stagger::first_success;
pub(crate) use failure::of_attempt;
use failure::{TLS_FAILED, refused};
pub use keywords::{remove_connection_variables, without_inherited_demands};
pub(crate) use parameters::scheme_of;
pub use parameters::{
    Parameters, url_encode, whole_urls, with_parameters, with_setting, without_password,
};
pub use reserved::reserve_ports;
use tls::{Mode, Tls};

/// The environment variables from which a [`Login`] takes credentials.
pub const CREDENTIAL_VARIABLES: [&str; 3] = ["PGPASSWORD", "PGSSLCERT", "PGSSLKEY"];

/// For the whole login, unless `connect_timeout` is longer. A paused server accepts connections
/// and never responds.
const TIME_LIMIT: Duration = Duration::from_secs(3);

/// The half of a connection that must be polled while its client is in use.
pub type Driver = Connection<Socket, <MakeRustlsConnect as MakeTlsConnect<Socket>>::Stream>;

/// A connection that one attempt to log in can give.
pub trait Dial: Sized + Send {
    fn dial(config: Config, tls: MakeRustlsConnect) -> impl Future<Output = Result<Self>> + Send;
}

impl Dial for (Client, Driver) {
    async fn dial(config: Config, tls: MakeRustlsConnect) -> Result<Self> {
        config
            .connect(tls)
            .await
            .map_err(|error| of_attempt(&error))
    }
}

/// A server's address, and how to log in there. `Debug` leaves out the password.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Login {
    /// All parameters but those of TLS.
    pub config: Config,
    tls: Tls,
}

impl Login {
    /// Parses a URL or a list of `key=value` pairs. libpq's variables supply the parameters that
    /// it lacks. A parameter that this client cannot honour is an error. An error never quotes
    /// the text.
    pub fn parse(text: &str) -> Result<Self> {
        Self::parse_with(text, |name| std::env::var(name).ok())
    }

    /// As [`Login::parse`], with `variable` in place of the environment.
    pub fn parse_with(text: &str, variable: impl Fn(&str) -> Option<String>) -> Result<Self> {
        Self::of(&Parameters::parse(text)?, &variable)
    }

    pub(crate) fn of(
        given: &Parameters,
        variable: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Self> {
        let mut all = given.clone();
        all.add_defaults(variable)?;
        let mut config = config::of(&all)?;
        if let Some(password) = task_password(&config, variable)
            && given.get("password").is_none()
        {
            config.password(password);
        } else if let Some(password) = all.filled("password") {
            config.password(password.as_encoded_bytes());
        }
        let mode = if variable(keywords::REQUIRE_SSL).is_some_and(|on| on.starts_with('1')) {
            Mode::Require
        } else if config.get_password().is_some() {
            Mode::Prefer
        } else {
            // This spares the clients of a cluster without logins a round trip.
            Mode::Allow
        };
        let tls = Tls::of(&all, mode)?;
        demands::check(&all, given, &tls)?;
        config::add_addresses(&mut config, &all, tls.mode >= Mode::Require)?;
        let mut login = Self { config, tls };
        if given.get("options").is_some() {
            let inherited = variable(attribution::VARIABLE).unwrap_or_default();
            login.add_options(&attribution::of(&inherited));
        }
        login.add_options(all.text("options")?.unwrap_or_default());
        for (setting, name) in keywords::SETTINGS {
            let value = variable(name).filter(|value| !value.eq_ignore_ascii_case("default"));
            if let Some(value) = value.filter(|value| !value.is_empty()) {
                login.add_options(&options::argument(setting, &value));
            }
        }
        Ok(login)
    }

    /// Appends arguments such as `-c name=value`, which override the earlier ones.
    pub fn add_options(&mut self, arguments: &str) {
        let arguments = options::select(arguments, |_| true);
        if !arguments.is_empty() {
            let all = format!("{} {arguments}", self.options());
            self.config.options(all.trim_start());
        }
    }

    /// For a command that runs its own statements on tables that the user names. It leaves out the
    /// settings that change how values are written or what a statement does, such as `DateStyle`.
    #[must_use]
    pub fn for_command(self) -> Self {
        self.without_settings(&options::DIALECT)
    }

    /// For the procedures of a service. As [`Login::for_command`], and also leaves out
    /// `search_path` and the timeouts. Settings such as `role` or `dbos.purpose` stay.
    #[must_use]
    pub fn for_service(self) -> Self {
        self.for_command()
            .without_settings(&options::NOT_FOR_SERVICES)
    }

    fn without_settings(mut self, names: &[&str]) -> Self {
        if let Some(all) = self.config.get_options() {
            let others = options::select(all, |name| !names.contains(&name));
            self.config.options(others);
        }
        self
    }

    fn options(&self) -> &str {
        self.config.get_options().unwrap_or_default()
    }

    /// How long to wait for the whole login.
    pub fn time_limit(&self) -> Duration {
        let given = self.config.get_connect_timeout().copied();
        given.unwrap_or_default().max(TIME_LIMIT)
    }

    /// True if it has a password or a certificate.
    pub fn has_credentials(&self) -> bool {
        self.config.get_password().is_some() || self.tls.certificate.is_some()
    }

    /// The value of `sslmode`, if it rules out a connection without TLS.
    pub fn required_ssl_mode(&self) -> Option<&'static str> {
        match self.tls.mode {
            Mode::Disable | Mode::Allow | Mode::Prefer => None,
            Mode::Require => Some("require"),
            Mode::VerifyCa => Some("verify-ca"),
            Mode::VerifyFull => Some("verify-full"),
        }
    }

    /// The value of `sslrootcert`, unless TLS is disabled.
    pub fn roots(&self) -> Option<&Path> {
        let roots = self.tls.roots.as_deref();
        roots.filter(|_| self.tls.mode != Mode::Disable)
    }

    /// A TLS configuration that checks the server as this login does, and presents no certificate.
    /// It serves a proxy that connects for other users.
    pub fn anonymous_tls(&self) -> Result<rustls::ClientConfig> {
        let tls = Tls {
            mode: self.tls.mode,
            roots: self.roots().map(Path::to_owned),
            hides_host: self.tls.hides_host,
            ..Tls::default()
        };
        tls.config().map_err(refused)
    }

    /// As [`Login::anonymous_tls`], with this login's certificate.
    pub fn own_tls(&self) -> Result<rustls::ClientConfig> {
        self.tls.config().map_err(refused)
    }

    /// The files of its certificate and its key.
    pub fn credential_files(&self) -> impl Iterator<Item = &PathBuf> {
        self.tls.certificate.iter().chain(&self.tls.key)
    }

    pub(crate) fn requires_tls(&self) -> bool {
        self.tls.mode >= Mode::Require
    }

    /// The same login at another node of a cluster.
    pub fn at(&self, host: &str, port: u16) -> Self {
        let mut config = config::without_addresses(&self.config);
        config.host(host).port(port);
        let tls = self.tls.clone();
        Self { config, tls }
    }

    pub(crate) fn act_for_job(&mut self, (pool, id): attribution::Job) {
        let options = attribution::with_job(self.options(), pool, id);
        self.config.options(options);
    }

    /// Connects and logs in.
    ///
    /// # Errors
    /// The class is `Request` if another attempt would fail too: the login was refused (28000 or
    /// 28P01), or TLS could not be set up as demanded (08001).
    pub async fn connect(&self) -> Result<(Client, Driver)> {
        self.connect_boxed().await
    }

    /// The future is large. Behind `dyn`, its code is compiled here and not in each caller.
    fn connect_boxed(&self) -> futures::future::BoxFuture<'_, Result<(Client, Driver)>> {
        Box::pin(self.dial())
    }

    pub(crate) async fn dial<D: Dial>(&self) -> Result<D> {
        let hosts = self.config.get_hosts();
        let is_unix = !hosts.is_empty() && hosts.iter().all(|host| matches!(host, Host::Unix(_)));
        let (first, second) = match self.tls.mode {
            _ if is_unix => (SslMode::Disable, None),
            Mode::Disable => (SslMode::Disable, None),
            Mode::Allow => (SslMode::Disable, Some(SslMode::Require)),
            Mode::Prefer => (SslMode::Prefer, Some(SslMode::Disable)),
            _ => (SslMode::Require, None),
        };
        // In boxes, because the state of a handshake would make every caller's future large.
        let error = match Box::pin(self.attempt(first)).await {
            Ok(connected) => return Ok(connected),
            Err(error) => error,
        };
        let Some(second) = second.filter(|_| self.may_change_encryption(&error)) else {
            return Err(error);
        };
        match Box::pin(self.attempt(second)).await {
            // The first error is the informative one if the server rejects the second choice.
            Err(later) if later.sqlstate().is_none_or(|code| code == TLS_FAILED) => Err(error),
            Err(later) if second == SslMode::Disable && later.sqlstate() == Some(LOGIN_REFUSED) => {
                Err(error)
            }
            result => result,
        }
    }

    /// True if `error` may be due only to the choice for or against TLS.
    fn may_change_encryption(&self, error: &Error) -> bool {
        match (self.tls.mode, error.sqlstate()) {
            (Mode::Allow, Some(LOGIN_REFUSED)) => true,
            (_, Some(LOGIN_REFUSED)) => error.message().contains("pg_hba.conf"),
            // A server that fails the check of its certificate gets no password in plain text.
            (_, Some(TLS_FAILED)) => self.tls.roots.is_none(),
            _ => false,
        }
    }

    async fn attempt<D: Dial>(&self, mode: SslMode) -> Result<D> {
        let connector = match mode {
            SslMode::Disable => Tls::default().connector(),
            _ => self.tls.connector(),
        };
        reserved::check_listener(&self.config).await?;
        let mut config = self.config.clone();
        config.ssl_mode(mode);
        D::dial(config, connector.map_err(refused)?).await
    }
}

/// Asks the server to cancel a connection's statement, over TLS if the connection uses it. The
/// request carries no credentials, and the server's certificate is not checked.
pub async fn cancel(token: &CancelToken) -> Result<()> {
    let connector = Tls::default().connector().map_err(Error::environment)?;
    let sent = token.cancel_query(connector).await;
    sent.map_err(|error| of_attempt(&error))
}

/// The password of a task's login, if `config` names that login. It outranks `PGPASSWORD`, which a
/// task inherits from its submitter.
fn task_password(config: &Config, variable: &dyn Fn(&str) -> Option<String>) -> Option<String> {
    let user = variable("DBOS_TASK_USER")?;
    let password = variable("DBOS_TASK_PASSWORD")?;
    (config.get_user() == Some(&user) && !password.is_empty()).then_some(password)
}

/// As [`first_success`], but a refused login ends the search: the other nodes would refuse it too.
pub async fn first_login<T, F>(attempts: Vec<F>) -> Result<T>
where
    F: Future<Output = Result<T>>,
{
    async fn decisive<T>(attempt: impl Future<Output = Result<T>>) -> Result<Result<T>> {
        match attempt.await {
            Err(error) if !error.is_refused_login() => Err(error),
            result => Ok(result),
        }
    }
    let attempts: Vec<_> = attempts.into_iter().map(decisive).collect();
    let found = first_success(attempts).await;
    found.map_err(|last| last.unwrap_or_else(|| Error::environment("no server to connect to")))?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_comes_before_the_environment() {
        let variable = |name: &str| match name {
            "PGSSLMODE" => Some("require".to_owned()),
            "PGPASSWORD" | "PGSSLROOTCERT" | "PGSSLCERT" => Some(name.to_owned()),
            _ => None,
        };
        for text in [
            "postgres://a:own@h/d?sslmode=verify-full&sslcert=%2Fa%20b&application_name=x",
            "host=h password=own sslmode = verify-full sslcert='/a b' application_name=x",
        ] {
            let Login { config, tls, .. } = Login::parse_with(text, variable).unwrap();
            assert_eq!(config.get_password(), Some(&b"own"[..]));
            assert_eq!(config.get_application_name(), Some("x"));
            assert_eq!(tls.mode, Mode::VerifyFull);
            assert_eq!(tls.certificate, Some("/a b".into()));
            assert_eq!(tls.roots, Some("PGSSLROOTCERT".into()));
        }
        let login = Login::parse_with("postgres://h", variable).unwrap();
        assert_eq!(login.config.get_password(), Some(&b"PGPASSWORD"[..]));
        assert!(login.at("i", 1).requires_tls());
    }

    #[test]
    fn own_options_replace_the_variable_but_for_the_attribution() {
        let options = "-c search_path=x -c dbos.job=0/7";
        let variable = |name: &str| (name == "PGOPTIONS").then(|| options.to_owned());
        let of = |text| Login::parse_with(text, variable).unwrap();
        assert_eq!(of("host=h").options(), options);
        let own = of("host=h options=--dbos.workflow=w");
        assert_eq!(own.options(), "-c dbos.job=0/7 --dbos.workflow=w");
    }

    #[test]
    fn another_node_gets_every_parameter() {
        let others = "user=u password=p dbname=d options=-crole=r application_name=a \
            connect_timeout=9 tcp_user_timeout=1500 keepalives=0 keepalives_idle=4 \
            keepalives_interval=5 keepalives_count=6 target_session_attrs=primary \
            channel_binding=require sslnegotiation=direct load_balance_hosts=random \
            sslmode=require sslsni=0 sslcompression=0 client_encoding=utf-8";
        let of = |address| Login::parse_with(&format!("{address} {others}"), |_| None).unwrap();
        let first = of("host=h hostaddr=127.0.0.1 port=1");
        assert_eq!(first.at("i", 2), of("host=i port=2"));
        let timeout = first.config.get_tcp_user_timeout();
        assert_eq!(timeout, Some(&Duration::from_millis(1500)));
    }

    #[test]
    fn a_service_keeps_the_identity_and_leaves_out_the_dialect() {
        let text = "host=h options='--Search-Path=x -c role=r -cDateStyle=DMY -c app.tenant=7'";
        let variable = |name: &str| (name == "PGTZ").then(|| "Asia/Tokyo".to_owned());
        let login = Login::parse_with(text, variable).unwrap().for_command();
        assert_eq!(login.options(), "--Search-Path=x -c role=r -c app.tenant=7");
        assert_eq!(login.for_service().options(), "-c role=r -c app.tenant=7");
    }

    #[test]
    fn a_mistake_is_named_without_the_password() {
        for (text, cause) in [
            ("postgres://a:s3cret@h?sslmode=strict", "verify-full"),
            ("postgres://a:s3cret@h?sslmode=verify-ca", "sslrootcert"),
            ("postgres://a:s3cret@h?sslcrl=x", "sslcrl"),
            ("postgres://a:x@s3cret@h", "%40"),
            ("postgres://a:s3cret/x@h", "%2F"),
            ("postgres://a:s3cret%@h", "%25"),
            ("postgres://h:1?password=s3cret&user=a@b", "%40"),
            ("postgres://a:s3cret@h?service=x", "service"),
            ("postgres://a:s3cret@h?client_encoding=LATIN1", "LATIN1"),
            ("user=a password=s3cret", "no host"),
        ] {
            let error = Login::parse_with(text, |_| None).unwrap_err().to_string();
            assert!(
                error.contains(cause) && !error.contains("s3cret"),
                "{error}"
            );
        }
    }
}
