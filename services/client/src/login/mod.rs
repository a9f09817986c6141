//! Opens a connection as libpq does: with TLS, and with a password or a certificate.
//!
//! Left out: `~/.pgpass`, the default files in `~/.postgresql`, revocation lists, encrypted keys
//! and `sslrootcert=system`.

mod demands;
mod failure;
mod text;
mod tls;

use std::path::{Path, PathBuf};

use tokio_postgres::config::{Host, SslMode};
use tokio_postgres::tls::MakeTlsConnect;
use tokio_postgres::{CancelToken, Client, Config, Connection, Socket};
use tokio_postgres_rustls::MakeRustlsConnect;

use crate::attribution;
use crate::error::{Error, LOGIN_REFUSED, Result};
use crate::stagger::first_success;
pub use demands::without_inherited_demands;
pub(crate) use failure::of_attempt;
use failure::{TLS_FAILED, refused};
pub(crate) use text::take_parameters;
pub use text::{url_encode, without_password};
use tls::{Mode, Tls};

/// The environment variables from which a [`Login`] takes credentials.
pub const CREDENTIAL_VARIABLES: [&str; 3] = ["PGPASSWORD", "PGSSLCERT", "PGSSLKEY"];

const TLS_PARAMETERS: [&str; 4] = ["sslmode", "sslrootcert", "sslcert", "sslkey"];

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
    /// The startup options that name a job, a workflow or a mount. Each connection gets them.
    attribution: String,
}

impl Login {
    /// Parses a URL or a list of `key=value` pairs. `PGPASSWORD`, `PGSSLMODE`, `PGSSLROOTCERT`,
    /// `PGSSLCERT` and `PGSSLKEY` supply the parameters that it lacks. So do libpq's other
    /// variables that demand security, and a demand that cannot be met is an error. Of `PGOPTIONS`
    /// it takes only the [`attribution`]. An error never quotes the text.
    pub fn parse(text: &str) -> Result<Self> {
        Self::parse_with(text, |name| std::env::var(name).ok())
    }

    /// As [`Login::parse`], with `variable` in place of the environment.
    pub fn parse_with(text: &str, variable: impl Fn(&str) -> Option<String>) -> Result<Self> {
        let keys = [
            &TLS_PARAMETERS[..],
            &demands::PARAMETERS.map(|(key, _)| key),
        ]
        .concat();
        let (rest, given) = text::take_parameters(text, &keys);
        let mut config: Config = rest.parse().map_err(|error| of_attempt(&error))?;
        let has_sign = |host: &Host| matches!(host, Host::Tcp(name) if name.contains('@'));
        if config.get_hosts().iter().any(has_sign) {
            return Err(Error::environment("write an @ in a password as %40"));
        }
        let value = |key: &str| {
            let in_text = given.iter().rev().find(|(name, _)| name == key);
            let found = in_text.map(|(_, value)| value.clone());
            let found = found.or_else(|| variable(&format!("PG{}", key.to_uppercase())));
            found.filter(|value| !value.is_empty())
        };
        let password = task_password(&config, &variable).or_else(|| value("password"));
        if let Some(password) = password.filter(|_| config.get_password().is_none()) {
            config.password(password);
        }
        let [roots, certificate, key] =
            ["sslrootcert", "sslcert", "sslkey"].map(|key| value(key).map(PathBuf::from));
        let mode = match value("sslmode") {
            Some(mode) => Mode::parse(&mode).map_err(Error::environment)?,
            None if variable("PGREQUIRESSL").is_some_and(|on| on.starts_with('1')) => Mode::Require,
            None if roots.is_some() || certificate.is_some() => Mode::Prefer,
            None if config.get_password().is_some() => Mode::Prefer,
            // This spares the clients of a cluster without logins a round trip.
            None => Mode::Allow,
        };
        if mode >= Mode::VerifyCa && roots.is_none() {
            return Err(Error::environment(
                "sslmode verify-ca and verify-full need sslrootcert, a file of trusted authorities",
            ));
        }
        let tls = Tls {
            mode,
            roots,
            certificate,
            key,
        };
        demands::apply(&mut config, &tls, &given, &variable)?;
        let inherited = variable(attribution::VARIABLE).unwrap_or_default();
        let given = [&inherited, config.get_options().unwrap_or_default()];
        let attribution = given.map(attribution::of).join(" ").trim_start().to_owned();
        Ok(Self {
            config,
            tls,
            attribution,
        })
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
        let (old, mut config) = (&self.config, Config::new());
        config.host(host).port(port);
        config.channel_binding(old.get_channel_binding());
        if let Some(user) = old.get_user() {
            config.user(user);
        }
        if let Some(database) = old.get_dbname() {
            config.dbname(database);
        }
        if let Some(password) = old.get_password() {
            config.password(password);
        }
        if let Some(name) = old.get_application_name() {
            config.application_name(name);
        }
        if let Some(timeout) = old.get_connect_timeout() {
            config.connect_timeout(*timeout);
        }
        let (tls, attribution) = (self.tls.clone(), self.attribution.clone());
        Self {
            config,
            tls,
            attribution,
        }
    }

    pub(crate) fn act_for_job(&mut self, (pool, id): crate::attribution::Job) {
        self.attribution = crate::attribution::with_job(&self.attribution, pool, id);
    }

    pub(crate) fn act_for_mount(&mut self, mount: i64) {
        self.attribution += &format!(" -c dbos.mount={mount}");
    }

    /// The parameters with the attribution among their options.
    pub(crate) fn attributed(&self) -> Config {
        let mut config = self.config.clone();
        if !self.attribution.is_empty() {
            let own = self.config.get_options().unwrap_or_default();
            config.options(format!("{} {own}", self.attribution));
        }
        config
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
        Box::pin(self.connect_attributed())
    }

    pub(crate) async fn connect_attributed<D: Dial>(&self) -> Result<D> {
        let config = &self.attributed();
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
        let error = match Box::pin(self.attempt(config, first)).await {
            Ok(connected) => return Ok(connected),
            Err(error) => error,
        };
        let Some(second) = second.filter(|_| self.may_change_encryption(&error)) else {
            return Err(error);
        };
        match Box::pin(self.attempt(config, second)).await {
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

    async fn attempt<D: Dial>(&self, config: &Config, mode: SslMode) -> Result<D> {
        let connector = match mode {
            SslMode::Disable => Tls::default().connector(),
            _ => self.tls.connector(),
        };
        let mut config = config.clone();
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
fn task_password(config: &Config, variable: impl Fn(&str) -> Option<String>) -> Option<String> {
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
    fn every_node_gets_the_attribution_and_no_other_inherited_option() {
        let options = "-c search_path=x -c dbos.job=0/7";
        let variable = |name: &str| (name == "PGOPTIONS").then(|| options.to_owned());
        let login = Login::parse_with("host=h options=--dbos.workflow=w", variable).unwrap();
        let config = login.at("i", 1).attributed();
        let expected = "-c dbos.job=0/7 --dbos.workflow=w ";
        assert_eq!(config.get_options(), Some(expected));
    }

    #[test]
    fn a_mistake_is_named_without_the_password() {
        for (text, cause) in [
            ("postgres://a:s3cret@h?sslmode=strict", "verify-full"),
            ("postgres://a:s3cret@h?sslmode=verify-ca", "sslrootcert"),
            ("postgres://a:s3cret@h?sslcrl=x", "sslcrl"),
            ("postgres://a:x@s3cret@h", "%40"),
        ] {
            let error = Login::parse_with(text, |_| None).unwrap_err().to_string();
            assert!(
                error.contains(cause) && !error.contains("s3cret"),
                "{error}"
            );
        }
    }
}
