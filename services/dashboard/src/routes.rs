//! The HTTP routes. docs/reference/dashboard.md lists them.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::rejection::JsonRejection;
use axum::extract::{ConnectInfo, DefaultBodyLimit, Path, Request, State};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Extension, Json, Router};
use dbos_client::Login;
use serde_json::{Value, json};
use tokio::net::TcpListener;

use crate::access::Access;
use crate::actions::{self, Action, Done};
use crate::cluster::Cluster;
use crate::database::Database;
use crate::error::{Error, Result};
use crate::listener::{Peer, Port};
use crate::logins::{Caller, Credentials, Logins};
use crate::{assets, console, download, export, panels};

const REQUEST_BYTES_MAX: usize = 1 << 20;
/// The policy forbids inline scripts and all other origins, as a second defence against markup.
const RESPONSE_HEADERS: [(&str, &str); 5] = [
    (
        "content-security-policy",
        "default-src 'self'; object-src 'none'; base-uri 'none'; form-action 'none'; \
         frame-ancestors 'none'",
    ),
    ("x-content-type-options", "nosniff"),
    ("referrer-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    ("cache-control", "no-store"),
];

struct Server {
    access: Access,
    /// The dashboard's own login, which its token grants.
    own: Arc<Caller>,
    logins: Logins,
    /// The dashboard logs in, so it must not lend its rights to every local user.
    has_credentials: bool,
}

type Shared = State<Arc<Server>>;
type Acting = Extension<Arc<Caller>>;
type Body<T> = Result<Json<T>, JsonRejection>;

/// Serves the dashboard until the future is dropped.
pub async fn serve(
    listener: TcpListener,
    access: Access,
    cluster: Arc<dyn Cluster>,
) -> std::io::Result<()> {
    let database = Database::new(Arc::clone(&cluster), Duration::MAX);
    let port = Port::new(listener, Arc::clone(&cluster));
    let logs_in = |url: &String| Login::parse(url).is_ok_and(|login| login.has_credentials());
    let server = Arc::new(Server {
        has_credentials: cluster.urls().iter().any(logs_in),
        access,
        own: Arc::new(Caller {
            role: None,
            cluster,
            database,
        }),
        logins: Logins::default(),
    });
    let router = Router::new()
        .route("/api/state", get(state))
        .route("/api/panels/{*name}", post(panel))
        .route("/api/examples", get(async || Json(panels::examples())))
        .route("/api/console", post(run_console))
        .route("/api/console.csv", post(download_csv))
        .route("/api/download", post(download_bytes))
        .route("/api/login", get(login_offer).post(log_in))
        .route("/api/logout", post(log_out))
        .route("/api/actions", post(act))
        .fallback(get(assets::serve))
        .layer(DefaultBodyLimit::max(REQUEST_BYTES_MAX))
        .layer(middleware::from_fn_with_state(Arc::clone(&server), guard))
        .with_state(Arc::clone(&server));
    let service = router.into_make_service_with_connect_info::<Peer>();
    tokio::select! {
        served = axum::serve(port, service).into_future() => served,
        () = server.logins.close_idle_connections() => Ok(()),
    }
}

impl Server {
    /// `None` for a route that is open to everyone, and so must not use the database.
    async fn caller(
        &self,
        path: &str,
        headers: &HeaderMap,
        peer: Peer,
    ) -> Result<Option<Arc<Caller>>> {
        // The task may be confined to a branch.
        if peer.address.ip().to_canonical() == socket_owner::SANDBOX_SOURCE {
            return Err(Error::new(
                StatusCode::FORBIDDEN,
                "a sandboxed task may not use the dashboard",
            ));
        }
        if path == "/api/login" || !path.starts_with("/api/") {
            return Ok(None);
        }
        if let Some(caller) = self.logins.find(headers).filter(|_| peer.is_private()) {
            return Ok(Some(caller));
        }
        self.authorize(path, headers, peer).await?;
        Ok(Some(Arc::clone(&self.own)))
    }

    /// A new API route needs the token unless it is listed here.
    async fn authorize(&self, path: &str, headers: &HeaderMap, peer: Peer) -> Result<()> {
        let token = self.access.check_token(headers);
        if token.is_ok() {
            return Ok(());
        }
        let only_reads =
            matches!(path, "/api/state" | "/api/examples") || path.starts_with("/api/panels/");
        if !only_reads || self.has_credentials {
            return token;
        }
        self.access.check_reader(headers)?;
        if self.access.is_own_user(peer.address).await || self.own.cluster.admits_local_users() {
            return Ok(());
        }
        token
    }
}

/// Checks a request before its body is read.
async fn guard(
    State(server): Shared,
    ConnectInfo(peer): ConnectInfo<Peer>,
    mut request: Request,
    next: Next,
) -> Response {
    let is_page = request.uri().path() == "/" && request.method() == Method::GET;
    let allowed = match server.access.check_origin(request.headers(), is_page) {
        Ok(()) => {
            server
                .caller(request.uri().path(), request.headers(), peer)
                .await
        }
        Err(refusal) => Err(refusal),
    };
    let mut response = match allowed {
        Ok(caller) => {
            if let Some(caller) = caller {
                request.extensions_mut().insert(caller);
            }
            next.run(request).await
        }
        Err(error) => error.into_response(),
    };
    for (name, value) in RESPONSE_HEADERS {
        response
            .headers_mut()
            .insert(name, HeaderValue::from_static(value));
    }
    response
}

async fn login_offer(State(server): Shared, ConnectInfo(peer): ConnectInfo<Peer>) -> Json<Value> {
    Json(json!({"has_logins": server.own.cluster.has_logins(), "needs_https": !peer.is_private()}))
}

async fn log_in(
    State(server): Shared,
    ConnectInfo(peer): ConnectInfo<Peer>,
    body: Body<Credentials>,
) -> Result<Json<Value>> {
    let cluster = &server.own.cluster;
    if !cluster.has_logins() {
        return Err(Error::refused("only a local secure cluster has logins"));
    }
    if !peer.is_private() {
        return Err(Error::new(StatusCode::FORBIDDEN, "a login needs HTTPS"));
    }
    let token = server.logins.log_in(cluster, body?.0).await?;
    Ok(Json(json!({"token": token})))
}

async fn log_out(State(server): Shared, headers: HeaderMap) -> Json<Value> {
    server.logins.log_out(&headers);
    Json(json!({}))
}

async fn state(
    State(server): Shared,
    Extension(caller): Acting,
    headers: HeaderMap,
) -> Json<Value> {
    let has_token = caller.role.is_some() || server.access.check_token(&headers).is_ok();
    let mut processes = caller.cluster.processes();
    for process in &mut processes {
        process.log.take_if(|_| !has_token);
    }
    Json(json!({
        "name": caller.cluster.name(),
        "flags": caller.cluster.flags(),
        "processes": processes,
        "role": caller.role,
        "has_token": has_token,
        "now_ms": chrono::Utc::now().timestamp_millis(),
    }))
}

async fn panel(
    Extension(caller): Acting,
    Path(name): Path<String>,
    body: Body<panels::Request>,
) -> Result<Json<panels::Response>> {
    panels::run(&caller.database, &name, body?.0)
        .await
        .map(Json)
}

async fn run_console(
    Extension(caller): Acting,
    body: Body<console::Request>,
) -> Result<Json<console::Response>> {
    console::run(&caller.database, body?.0).await.map(Json)
}

async fn download_bytes(
    Extension(caller): Acting,
    body: Body<download::Request>,
) -> Result<Response> {
    let content = download::run(&caller.database, body?.0).await?;
    Ok(([(header::CONTENT_DISPOSITION, "attachment")], content).into_response())
}

async fn download_csv(Extension(caller): Acting, body: Body<console::Request>) -> Result<Response> {
    let Json(request) = body?;
    if request.write {
        return Err(Error::new(
            StatusCode::BAD_REQUEST,
            "a download cannot write",
        ));
    }
    let table = console::query(&caller.database, request, export::LIMITS).await?;
    let headers = [
        (header::CONTENT_TYPE, "text/csv; charset=utf-8"),
        (
            header::CONTENT_DISPOSITION,
            "attachment; filename=\"result.csv\"",
        ),
    ];
    Ok((headers, export::csv(&table)?).into_response())
}

/// An action has a thread of its own, so it runs to its end even if the browser goes away.
async fn act(Extension(caller): Acting, body: Body<Action>) -> Result<Json<Done>> {
    let (Json(action), runtime) = (body?, tokio::runtime::Handle::current());
    let work = move || runtime.block_on(actions::run(action, &caller.database, &*caller.cluster));
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(Error::refused)?.map(Json)
}
