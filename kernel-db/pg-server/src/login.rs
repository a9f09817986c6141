//! Logins on a secure node: TLS, then a client certificate or SCRAM-SHA-256.
//!
//! All of it runs on the accepting loop, inside the bounds of a [`Lobby`]. It proves only the
//! user's name. [`Backend::admit`] then decides whether that role may connect.

use std::io::ErrorKind;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use pg_wire::Socket;
use pg_wire::login::scram::{self, Exchange, Verifier};
use pg_wire::login::{Lobby, Throttle};
use pg_wire::startup::Encryption;
use pg_wire::tls::{Acceptor, Identity};
use pgwire::messages::startup::Authentication;
use tokio::time::{Instant, sleep, sleep_until};

use super::backend::{Backend, Login, Method};
use super::errors::from_wire;
use super::reply;
use super::startup::{self, Hello, Opened};
use kernel_base::error::{Error, Result};

/// How long a password waits for its check behind wrong ones.
const TURN_WAIT_MAX: Duration = Duration::from_secs(4);

/// What a secure node needs for logins.
pub struct Security {
    /// Returns the node's current certificate and authorities.
    pub acceptor: Box<dyn Fn() -> Arc<Acceptor> + Send + Sync>,
    /// Determines the salts that unknown roles show. All nodes must have the same one.
    pub secret: u128,
}

/// The state that the logins of one node share.
pub(crate) struct Gate {
    pub lobby: Arc<Lobby>,
    security: Security,
    throttle: Throttle,
    backend: Rc<dyn Backend>,
}

/// Why a login has ended without success.
enum Failure {
    /// The client has closed the connection. psql does so before it prompts for a password.
    Gone,
    Refused(Error),
    /// With the true cause, which only the audit table gets, and the delay of the refusal.
    WrongPassword(&'static str, Duration),
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::Refused(error)
    }
}

impl From<pg_wire::Error> for Failure {
    fn from(error: pg_wire::Error) -> Self {
        Self::Refused(from_wire(error))
    }
}

impl Gate {
    pub fn new(security: Security, backend: Rc<dyn Backend>) -> Self {
        Self {
            lobby: Lobby::new(),
            security,
            throttle: Throttle::default(),
            backend,
        }
    }

    /// As [`startup::open`], but an [`Opened::Hello`] has proved its user's name. `None` if the
    /// handshake has failed.
    pub async fn open(
        &self,
        mut socket: Socket,
        input: &mut BytesMut,
        client: &str,
    ) -> Option<(Socket, Result<Opened>)> {
        let tcp = match (
            startup::open(&mut socket, input, Encryption::Offered).await,
            socket,
        ) {
            (Ok(Opened::Tls), Socket::Tcp(tcp)) => tcp,
            (Ok(Opened::Hello(hello)), socket) => {
                let error = Error::new(
                    sqlstate::INVALID_AUTHORIZATION_SPECIFICATION,
                    "this server requires TLS",
                )
                .hint("connect with sslmode=verify-full, and the cluster's ca.crt as sslrootcert");
                let login = hello.login(client);
                self.backend.login_refused(&login, error.message());
                return Some((socket, Err(error)));
            }
            (other, socket) => return Some((socket, other)),
        };
        let acceptor = (self.security.acceptor)();
        let accepted = acceptor.accept(tcp).await.inspect_err(|error| {
            if error.kind() == ErrorKind::InvalidData {
                let cause = format!("the TLS handshake failed: {error}");
                self.backend
                    .login_refused(&Hello::default().login(client), &cause);
            }
        });
        let (stream, identity) = accepted.ok()?;
        let mut socket = Socket::Tls(stream);
        let mut hello = match startup::open(&mut socket, input, Encryption::Established).await {
            Ok(Opened::Hello(hello)) => hello,
            other => return Some((socket, other)),
        };
        let proved = if identity == Identity::Anonymous {
            hello.method = Some(Method::Scram);
            let mut channel = Channel {
                socket: &mut socket,
                input,
                end_point: acceptor.end_point(),
            };
            self.check_password(&mut channel, &mut hello, client).await
        } else {
            hello.method = Some(Method::Certificate);
            check_certificate(identity, &hello.user).map_err(Failure::Refused)
        };
        let opened = match proved {
            Ok(()) => Ok(Opened::Hello(hello)),
            Err(failure) => self.refuse(&hello.login(client), failure).await,
        };
        Some((socket, opened))
    }

    async fn refuse(&self, login: &Login, failure: Failure) -> Result<Opened> {
        match failure {
            Failure::Gone => Ok(Opened::Gone),
            Failure::Refused(error) => {
                self.backend.login_refused(login, error.message());
                Err(error)
            }
            Failure::WrongPassword(cause, delay) => {
                self.backend.login_refused(login, cause);
                sleep(delay).await;
                let message = format!("password authentication failed for user \"{}\"", login.user);
                Err(Error::new(sqlstate::INVALID_PASSWORD, message))
            }
        }
    }

    /// A role without a usable password goes through the same exchange with a decoy.
    async fn check_password(
        &self,
        channel: &mut Channel<'_>,
        hello: &mut Hello,
        client: &str,
    ) -> Result<(), Failure> {
        let mut out = BytesMut::new();
        if let Some(negotiate) = hello.negotiate.take() {
            reply::put(&mut out, &negotiate)?;
        }
        let offer = scram::mechanisms(channel.end_point.is_some());
        channel.send(out, Authentication::SASL(offer)).await?;
        let initial = channel.receive().await?;
        let stored = self.backend.password(&hello.user).await?;
        let decoy = Verifier::decoy(self.security.secret, &hello.user);
        let (verifier, cause) = match stored.map(|text| Verifier::parse(&text)) {
            Ok(Some(verifier)) => (verifier, "wrong password"),
            Ok(None) => (decoy, "the stored verifier is malformed"),
            Err(cause) => (decoy, cause),
        };
        let exchange = Exchange::start(verifier, channel.end_point, &initial, &scram::nonce())?;
        let challenge = Authentication::SASLContinue(exchange.challenge.clone().into());
        channel.send(BytesMut::new(), challenge).await?;
        let proof = channel.receive().await?;
        let key = self.throttle.key(client, &hello.user);
        self.wait_for_turn(key).await?;
        // No await may come between the turn and the record of a failure.
        let Some(signature) = exchange.finish(&proof)? else {
            let delay = self.throttle.fail(key, Instant::now());
            return Err(Failure::WrongPassword(cause, delay));
        };
        let last = Authentication::SASLFinal(signature.into());
        channel.send(BytesMut::new(), last).await
    }

    async fn wait_for_turn(&self, key: u64) -> Result<()> {
        let deadline = Instant::now() + TURN_WAIT_MAX;
        while let Some(until) = self.throttle.blocked_until(key, Instant::now()) {
            if until > deadline {
                let message = "too many failed logins of this user from this address";
                return Err(Error::retry(sqlstate::TOO_MANY_CONNECTIONS, message)
                    .hint("try again in a few seconds"));
            }
            sleep_until(until).await;
        }
        Ok(())
    }
}

fn check_certificate(identity: Identity, user: &str) -> Result<()> {
    let cause = match identity {
        Identity::User(name) if name == user => return Ok(()),
        Identity::User(name) => format!("is for user \"{name}\", not \"{user}\""),
        Identity::Node => "belongs to a node".to_owned(),
        Identity::Anonymous => "is missing".to_owned(),
        Identity::Invalid(cause) => cause,
    };
    Err(Error::new(
        sqlstate::INVALID_AUTHORIZATION_SPECIFICATION,
        format!("the client certificate {cause}"),
    )
    .hint("use this user's own certificate, or a password without a certificate"))
}

/// A TLS connection during the SASL exchange.
struct Channel<'a> {
    socket: &'a mut Socket,
    input: &'a mut BytesMut,
    end_point: Option<&'a [u8]>,
}

impl Channel<'_> {
    /// Sends `out`, followed by `message`.
    async fn send(&mut self, mut out: BytesMut, message: Authentication) -> Result<(), Failure> {
        reply::put(&mut out, &message)?;
        self.socket.send(&out).await.map_err(|_| Failure::Gone)
    }

    async fn receive(&mut self) -> Result<BytesMut, Failure> {
        let body = scram::receive(self.socket, self.input).await?;
        body.ok_or(Failure::Gone)
    }
}
