//! The HTTP routes. docs/reference/dashboard.md lists them.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::extract::rejection::JsonRejection;
use axum::extract::{ConnectInfo, DefaultBodyLimit, Path, Request, State};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use dbos_client::Login;
use serde_json::{Value, json};
use tokio::net::TcpListener;

use crate::access::Access;
use crate::actions::{self, Action, Done};
use crate::cluster::Cluster;
use crate::database::Database;
use crate::error::{Error, Result};
use crate::table::Table;
use crate::{assets, console, export, panels};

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
    cluster: Arc<dyn Cluster>,
    database: Database,
    /// The dashboard logs in, so it must not lend its rights to every local user.
    has_credentials: bool,
}

type Shared = State<Arc<Server>>;
type Body<T> = Result<Json<T>, JsonRejection>;

/// Serves the dashboard until the future is dropped.
pub async fn serve(
    listener: TcpListener,
    access: Access,
    cluster: Arc<dyn Cluster>,
) -> std::io::Result<()> {
    let database = Database::new(Arc::clone(&cluster));
    let logs_in = |url: &String| Login::parse(url).is_ok_and(|login| login.has_credentials());
    let server = Arc::new(Server {
        has_credentials: cluster.urls().iter().any(logs_in),
        access,
        cluster,
        database,
    });
    let router = Router::new()
        .route("/api/state", get(state))
        .route("/api/panels/{*name}", post(panel))
        .route("/api/examples", get(async || Json(panels::examples())))
        .route("/api/console", post(run_console))
        .route("/api/console.csv", post(download))
        .route("/api/actions", post(act))
        .fallback(get(assets::serve))
        .layer(DefaultBodyLimit::max(REQUEST_BYTES_MAX))
        .layer(middleware::from_fn_with_state(Arc::clone(&server), guard))
        .with_state(server);
    axum::serve(
        listener,
        router.into_make_service_with_connect_info::<SocketAddr>(),
    )
    .await
}

impl Server {
    /// A new API route needs the token unless it is listed here.
    async fn authorize(&self, path: &str, headers: &HeaderMap, peer: SocketAddr) -> Result<()> {
        let token = self.access.check_token(headers);
        if token.is_ok() || !path.starts_with("/api/") {
            return Ok(());
        }
        let only_reads =
            matches!(path, "/api/state" | "/api/examples") || path.starts_with("/api/panels/");
        if !only_reads || self.has_credentials {
            return token;
        }
        self.access.check_reader(headers)?;
        if self.access.is_own_user(peer).await || self.cluster.admits_local_users() {
            return Ok(());
        }
        token
    }
}

/// Checks a request before its body is read.
async fn guard(
    State(server): Shared,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    request: Request,
    next: Next,
) -> Response {
    let is_page = request.uri().path() == "/" && request.method() == Method::GET;
    let allowed = match server.access.check_origin(request.headers(), is_page) {
        Ok(()) => {
            server
                .authorize(request.uri().path(), request.headers(), peer)
                .await
        }
        refused => refused,
    };
    let mut response = match allowed {
        Ok(()) => next.run(request).await,
        Err(error) => error.into_response(),
    };
    for (name, value) in RESPONSE_HEADERS {
        response
            .headers_mut()
            .insert(name, HeaderValue::from_static(value));
    }
    response
}

async fn state(State(server): Shared, headers: HeaderMap) -> Json<Value> {
    Json(json!({
        "name": server.cluster.name(),
        "flags": server.cluster.flags(),
        "processes": server.cluster.processes(),
        "has_token": server.access.check_token(&headers).is_ok(),
        "now_ms": chrono::Utc::now().timestamp_millis(),
    }))
}

async fn panel(
    State(server): Shared,
    Path(name): Path<String>,
    body: Body<panels::Request>,
) -> Result<Json<panels::Response>> {
    panels::run(&server.database, &name, body?.0)
        .await
        .map(Json)
}

async fn run_console(State(server): Shared, body: Body<console::Request>) -> Result<Json<Table>> {
    console::run(&server.database, body?.0, console::PAGE)
        .await
        .map(Json)
}

async fn download(State(server): Shared, body: Body<console::Request>) -> Result<Response> {
    let Json(request) = body?;
    if request.write {
        return Err(Error::new(
            StatusCode::BAD_REQUEST,
            "a download cannot write",
        ));
    }
    let table = console::run(&server.database, request, export::LIMITS).await?;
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
async fn act(State(server): Shared, body: Body<Action>) -> Result<Json<Done>> {
    let (Json(action), runtime) = (body?, tokio::runtime::Handle::current());
    let work = move || runtime.block_on(actions::run(action, &server.database, &*server.cluster));
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(Error::refused)?.map(Json)
}
