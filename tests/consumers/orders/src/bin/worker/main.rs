//! Runs the jobs that `api` puts into Redis. It logs JSON lines to standard error.

mod feeds;
mod housekeeping;
mod log;
mod payments;
mod shipping;
mod tax;

use anyhow::{Context, Result, bail};
use log::log;
use orders::config::{bug, required};
use orders::redis::{Redis, split_url};
use tokio_postgres::Client;

#[tokio::main(worker_threads = 2)]
async fn main() -> Result<()> {
    log!("info", "starting", version = "2.14.0");
    log!("warn", "SMTP_URL is not set, mail will be discarded");
    let configured = required("REDIS_URL")?;
    let (address, number) = split_url(&configured);
    let number = if bug(10) { "0" } else { number };
    let url = format!("redis://{address}/{number}");
    let mut redis = Redis::connect(&url).await?;
    log!(
        "info",
        "connected to redis",
        address = address,
        keyspace = format!("db{number}")
    );
    let mut db = orders::postgres::connect().await?;
    housekeeping::register_schedule(&db).await;
    tokio::spawn(feeds::follow(feeds::subscribe(&url).await?, url));
    // A report groups a message by whether it was first logged during the set-up. The first refresh
    // of the background task races with the line below, so it must not decide that.
    housekeeping::refresh_feature_flags();
    tokio::spawn(housekeeping::run());
    log!("info", "worker ready");
    loop {
        let Some(job) = redis.command(&["BRPOP", "jobs", "0.2"]).await? else {
            log!("debug", "polled queue", queue = "jobs", found = 0);
            continue;
        };
        if db.is_closed() {
            db = orders::postgres::connect().await?;
        }
        log!("info", "job started", job = job);
        match run(&mut db, &job).await {
            Ok(()) => log!("info", "job finished", job = job),
            Err(error) => log!(
                "error",
                "job failed",
                job = job,
                error = format!("{error:#}")
            ),
        }
    }
}

async fn run(db: &mut Client, job: &str) -> Result<()> {
    let (kind, id) = job.split_once(' ').context("malformed job")?;
    let id: i32 = id.parse()?;
    let Some(order) = db
        .query_opt("SELECT * FROM orders WHERE id = $1", &[&id])
        .await?
    else {
        log!("info", "order no longer exists, skipping", order = id);
        return Ok(());
    };
    match kind {
        "charge" => {
            payments::charge(db, id, tax::gross(order.get("cents"), order.get("country"))).await
        }
        "ship" => shipping::ship(db, id, order.get("note")).await,
        _ => bail!("unknown job"),
    }
}
