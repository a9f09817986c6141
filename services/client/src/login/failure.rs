//! Sorts the failures of a connection attempt into those that a retry may cure and the others.

use std::error::Error as _;

use rustls::{AlertDescription, CertificateError};

use crate::error::{Error, LOGIN_REFUSED};
use crate::retry::classify;

/// The SQLSTATE for a server with which the client cannot set up TLS as it was told to.
pub const TLS_FAILED: &str = sqlstate::SQLCLIENT_UNABLE_TO_ESTABLISH_SQLCONNECTION;

pub fn refused(message: impl Into<String>) -> Error {
    Error::request(message).sqlstate_is(LOGIN_REFUSED)
}

pub fn of_attempt(error: &tokio_postgres::Error) -> Error {
    if let Some(answer) = error.as_db_error() {
        return Error::from_server(classify(answer.code().code()), answer);
    }
    let io = error
        .source()
        .and_then(|source| source.downcast_ref::<std::io::Error>());
    if let Some(tls) = io.and_then(|io| io.get_ref()?.downcast_ref::<rustls::Error>()) {
        return of_tls(tls);
    }
    let cause = error.source().map(ToString::to_string).unwrap_or_default();
    // tokio-postgres reveals the kind of an error only through its text.
    match error.to_string().as_str() {
        "error performing TLS handshake" if io.is_none() => {
            Error::request(cause).sqlstate_is(TLS_FAILED)
        }
        "invalid configuration" if cause == "password missing" => {
            refused("the server asks for a password, and none was given")
                .hint("set PGPASSWORD, or log in with a certificate (sslcert)")
        }
        "authentication error" => refused(format!("the login failed: {cause}")),
        kind if cause.is_empty() => Error::environment(kind),
        kind => Error::environment(format!("{kind}: {cause}")),
    }
}

fn of_tls(error: &rustls::Error) -> Error {
    use AlertDescription as Alert;
    use CertificateError::{BadSignature, UnknownIssuer};
    let rejected = |cause: &str| refused(format!("the server refused the certificate: {cause}"));
    let message = match error {
        rustls::Error::AlertReceived(Alert::CertificateExpired) => {
            return rejected("it has expired, or is not valid yet");
        }
        rustls::Error::AlertReceived(Alert::UnknownCA | Alert::DecryptError) => {
            return rejected("it is not signed by an authority that the server trusts");
        }
        rustls::Error::AlertReceived(
            alert @ (Alert::BadCertificate
            | Alert::CertificateRequired
            | Alert::CertificateRevoked
            | Alert::CertificateUnknown
            | Alert::UnsupportedCertificate),
        ) => return rejected(&format!("{alert:?}")),
        rustls::Error::InvalidCertificate(UnknownIssuer | BadSignature) => {
            "the server's certificate is not signed by an authority in sslrootcert".to_owned()
        }
        rustls::Error::InvalidCertificate(cause) => {
            format!("the server's certificate is invalid: {cause}")
        }
        other => format!("TLS failed: {other}"),
    };
    Error::request(message).sqlstate_is(TLS_FAILED)
}
