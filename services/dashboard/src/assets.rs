//! Serves the embedded files of `web/`.

use axum::http::{StatusCode, Uri, header};
use axum::response::IntoResponse;

use crate::error::{Error, Result};

const FILES: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/web.rs"));

pub async fn serve(uri: Uri) -> Result<impl IntoResponse> {
    let wanted = match uri.path().trim_start_matches('/') {
        "" => "index.html",
        path => path,
    };
    let file = FILES.iter().find(|(name, _)| *name == wanted);
    let (name, content) = file.ok_or_else(|| Error::new(StatusCode::NOT_FOUND, "no such page"))?;
    let content_type = match name.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("js") => "text/javascript; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "text/plain; charset=utf-8",
    };
    Ok(([(header::CONTENT_TYPE, content_type)], *content))
}
