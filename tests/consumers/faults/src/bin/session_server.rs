//! An axum server that knows nothing of `peer`. Its only session lasts an hour.

use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

use axum::http::StatusCode;
use axum::routing::get;
use tokio::time::Instant;

static IS_LOGGED_IN: AtomicBool = AtomicBool::new(false);

async fn login() {
    IS_LOGGED_IN.store(true, SeqCst);
    tokio::spawn(async {
        tokio::time::sleep_until(Instant::now() + Duration::from_secs(3600)).await;
        IS_LOGGED_IN.store(false, SeqCst);
    });
}

async fn account() -> StatusCode {
    if IS_LOGGED_IN.load(SeqCst) {
        StatusCode::OK
    } else {
        StatusCode::UNAUTHORIZED
    }
}

#[tokio::main]
async fn main() -> std::io::Result<()> {
    let port = std::env::args().nth(1).expect("the argument is a port");
    let listener = tokio::net::TcpListener::bind(format!("127.0.0.1:{port}")).await?;
    axum::serve(
        listener,
        axum::Router::new()
            .route("/login", get(login))
            .route("/account", get(account)),
    )
    .await
}
