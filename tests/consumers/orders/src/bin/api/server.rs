//! The routes and the access log.

use std::sync::Arc;
use std::time::Instant;

use orders::http::{self, Reply};
use tokio::net::TcpStream;
use tracing::{debug, error, info, warn};

use crate::app::App;
use crate::{accounts, checkout, lifecycle, products};

pub async fn serve(app: Arc<App>, mut stream: TcpStream) {
    let Ok((first, body)) = http::read(&mut stream).await else {
        warn!("client closed the connection without a request");
        return;
    };
    let mut words = first.split(' ');
    let (method, path) = (
        words.next().unwrap_or_default(),
        words.next().unwrap_or_default(),
    );
    let start = Instant::now();
    debug!(%method, %path, "started processing request");
    let (status, body) = route(&app, method, path, &body)
        .await
        .unwrap_or_else(|error| {
            error!("handler failed: {error}");
            (500, "internal server error".into())
        });
    info!(%method, %path, status, latency = ?start.elapsed(), "finished processing request");
    if let Err(error) = http::write(&mut stream, &format!("HTTP/1.0 {status} "), &body).await {
        warn!(%error, "could not send the response");
    }
}

async fn route(app: &App, method: &str, path: &str, body: &str) -> anyhow::Result<Reply> {
    let segments: Vec<_> = path.split('/').skip(1).collect();
    match (method, segments.as_slice()) {
        ("GET", ["products"]) => app.listing.read().await,
        ("POST", ["products"]) => products::publish(app, body).await,
        ("GET", ["products", sku]) => products::price(app, sku).await,
        ("PUT", ["products", sku]) => products::set_price(app, sku, body.parse()?).await,
        ("POST", ["orders"]) => checkout::place(app, &serde_json::from_str(body)?).await,
        ("GET", ["orders", id]) => lifecycle::status(app, id.parse()?).await,
        ("POST", ["orders", id, "cancel"]) => lifecycle::cancel(app, id.parse()?).await,
        ("POST", ["orders", id, "refund"]) => lifecycle::refund(app, id.parse()?).await,
        ("POST", ["orders", id, "ship"]) => lifecycle::ship(app, id.parse()?).await,
        ("GET", ["customers", name, "total"]) => accounts::total(app, name).await,
        ("POST", ["customers", name, "history"]) => accounts::import(app, name, body).await,
        _ => Ok((404, "not found".into())),
    }
}
