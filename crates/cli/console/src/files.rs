//! Serves the page's HTML, scripts and styles, which contain no data.

use axum::{
    Router,
    extract::Path,
    http::{StatusCode, header},
    response::{IntoResponse as _, Response},
    routing::get,
};

/// The path below `web/`, the content type and the text of each file.
const FILES: &[(&str, &str, &str)] = include!(concat!(env!("OUT_DIR"), "/files.rs"));

/// The addresses of views. `/fleet` itself is a core's route, on the same port in `dev`.
const VIEWS: [&str; 3] = ["/", "/fleet/status", "/n/{*view}"];

pub(crate) fn routes() -> Router {
    let by_name = async |Path(name): Path<String>| file(&name);
    let mut router = Router::new().route("/web/{*name}", get(by_name));
    for view in VIEWS {
        router = router.route(view, get(async || file("page.html")));
    }
    router
}

fn file(name: &str) -> Response {
    match FILES.iter().find(|(path, ..)| *path == name) {
        Some(&(_, content_type, text)) => {
            ([(header::CONTENT_TYPE, content_type)], text).into_response()
        }
        None => StatusCode::NOT_FOUND.into_response(),
    }
}
