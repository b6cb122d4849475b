//! Starts the service, and talks to it.

use std::time::Instant;

use orders::http::{self, Reply};
use peer::prelude::*;
use peer::servers::{Database, Postgres};
use serde_json::{Value, json};

pub const PATIENCE: Duration = Duration::from_secs(4);

type Variable = (&'static str, &'static str);

pub fn either(broken: &'static str, fixed: &'static str) -> &'static str {
    if crate::HAS_BUGS { broken } else { fixed }
}

/// Switches on the code behind `orders::config::bug(id)`.
pub fn bug(id: &'static str) -> Variable {
    ("VARIANT", either(id, "0"))
}

pub fn postgres() -> Postgres {
    peer::servers::postgres().migrations("migrations")
}

/// Starts Redis, and returns its URL.
pub async fn redis(settings: &[&str]) -> peer::Result<String> {
    let port = free_port()?.to_string();
    let args = [
        &["--bind", "127.0.0.1", "--port", &port, "--save", ""],
        settings,
    ]
    .concat();
    ct_peer!({
        program: "redis-server",
        args: args,
        own_dir: true,
        ready: Ready::Line("Ready to accept"),
    })
    .await?;
    Ok(format!("redis://127.0.0.1:{port}"))
}

pub struct Shop {
    port: u16,
}

impl Shop {
    /// Starts the service on the shared PostgreSQL and its own Redis.
    pub async fn start(variables: &[Variable]) -> peer::Result<(Self, Database)> {
        let db = postgres().database().await?;
        Ok((Self::on(db.url(), &redis(&[]).await?, variables).await?, db))
    }

    pub async fn on(database: &str, redis: &str, variables: &[Variable]) -> peer::Result<Self> {
        let port = free_port()?;
        let text = port.to_string();
        let env = [
            &[
                ("DATABASE_URL", database),
                ("REDIS_URL", redis),
                ("PORT", &text),
            ],
            variables,
        ]
        .concat();
        ct_peer!({ program: env!("CARGO_BIN_EXE_api"), env: env.clone(), ready: Ready::Tcp(port) })
            .await?;
        ct_peer!({
            program: env!("CARGO_BIN_EXE_worker"),
            env: env,
            ready: Ready::Line("worker ready"),
        })
        .await?;
        Ok(Self { port })
    }

    pub async fn send(&self, request: &str, body: &str) -> std::io::Result<Reply> {
        http::send(self.port, request, body).await
    }

    /// Returns the body of a reply that must be a success.
    pub async fn ok(&self, request: &str, body: &str) -> std::io::Result<String> {
        match self.send(request, body).await? {
            (200..300, body) => Ok(body),
            (status, body) => Err(std::io::Error::other(format!("{request}: {status} {body}"))),
        }
    }

    /// Places an order, and returns its id.
    pub async fn order(&self, order: Value) -> std::io::Result<String> {
        self.ok("POST /orders", &order.to_string()).await
    }

    /// Places an order, and waits for its payment.
    pub async fn buy(&self, customer: &str, items: &str) -> peer::Result<String> {
        let id = self
            .order(json!({ "customer": customer, "items": items }))
            .await?;
        self.expect(&format!("GET /orders/{id}"), "paid").await?;
        Ok(id)
    }

    /// Repeats a request until it returns `expected`, and panics after [`PATIENCE`].
    pub async fn expect(&self, request: &str, expected: &str) -> peer::Result {
        let start = Instant::now();
        loop {
            let (_, body) = self.send(request, "").await?;
            if body == expected {
                return Ok(());
            }
            assert!(
                start.elapsed() < PATIENCE,
                "{request} still returns {body:?}, not {expected:?}"
            );
            tokio::time::sleep(Duration::from_millis(150)).await;
        }
    }
}
