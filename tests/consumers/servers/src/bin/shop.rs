//! An HTTP server on axum. It does not know `peer`, and logs its panics with `tracing`.

use std::sync::{Arc, mpsc as std_mpsc};
use std::thread;
use std::time::{Duration, Instant};

use axum::Router;
use axum::extract::{Path, Request, State};
use axum::http::StatusCode;
use axum::middleware::{self, Next};
use axum::response::Response;
use axum::routing::get;
use servers::{arguments, bug, work};
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Barrier, Mutex, Notify, mpsc, oneshot};

struct Shop {
    stock: Mutex<u64>,
    orders: Mutex<u64>,
    /// Makes the race between an order and its audit certain.
    both: Barrier,
    mails: mpsc::Sender<u64>,
    restock: Notify,
    restocked: Notify,
    images: std_mpsc::Sender<oneshot::Sender<u64>>,
}

type Shared = State<Arc<Shop>>;

#[tokio::main(worker_threads = 2)]
async fn main() -> std::io::Result<()> {
    tracing_subscriber::fmt().init();
    servers::fill_heap();
    std::panic::set_hook(Box::new(|panic| tracing::error!("{panic}")));
    let ((mails, outbox), (images, jobs)) = (mpsc::channel(1), std_mpsc::channel());
    let (stock, orders, restock, restocked) = Default::default();
    let shop = Arc::new(Shop {
        stock,
        orders,
        both: Barrier::new(2),
        mails,
        restock,
        restocked,
        images,
    });
    tokio::spawn(send_mails(outbox));
    tokio::spawn(supply(shop.clone()));
    let jobs = Arc::new(std::sync::Mutex::new(jobs));
    for jobs in [jobs.clone(), jobs.clone(), jobs] {
        thread::spawn(move || scale_images(&jobs));
    }
    let routes = Router::new()
        .route("/order", get(order))
        .route("/newsletter", get(newsletter))
        .route("/reserve", get(reserve))
        .route("/slow", get(slow))
        .route("/rate/{port}", get(rate))
        .route("/pages", get(pages))
        .route("/image", get(image))
        .route("/price", get(price))
        .route("/invoice", get(invoice))
        .route("/category", get(async || depth(5).to_string()))
        .route(
            "/basket",
            get(basket).layer(middleware::from_fn(count_visit)),
        )
        .route("/cache", get(cache));
    axum::serve(
        TcpListener::bind(("127.0.0.1", arguments()[0])).await?,
        routes.with_state(shop),
    )
    .await
}

async fn order(State(shop): Shared) {
    let stock = shop.stock.lock().await;
    tokio::spawn(audit(shop.clone()));
    shop.both.wait().await;
    *shop.orders.lock().await += *stock;
}

async fn audit(shop: Arc<Shop>) {
    let orders = bug("lock_order").then_some(shop.orders.lock().await);
    shop.both.wait().await;
    let stock = shop.stock.lock().await; // <- lock_order
    tracing::info!(?orders, ?stock);
}

async fn newsletter(State(shop): Shared) {
    for customer in 0..5 {
        shop.mails.send(customer).await.expect("the mailer runs");
    }
}

async fn send_mails(mut outbox: mpsc::Receiver<u64>) {
    while outbox.recv().await.is_some() {
        work(if bug("full_channel") { 3_600_000 } else { 1 }).await; // <- full_channel
    }
}

async fn reserve(State(shop): Shared) {
    shop.restock.notify_one();
    shop.restocked.notified().await; // <- forgotten_notify
}

async fn supply(shop: Arc<Shop>) {
    loop {
        shop.restock.notified().await;
        *shop.stock.lock().await += 1;
        if !bug("forgotten_notify") {
            shop.restocked.notify_one();
        }
    }
}

async fn slow() -> StatusCode {
    work(4000).await; // <- slow_answer
    StatusCode::SERVICE_UNAVAILABLE
}

async fn rate(Path(port): Path<u16>) {
    let mut bank = TcpStream::connect(("127.0.0.1", port))
        .await
        .expect("the bank listens");
    bank.read_u8().await.expect("the bank answers"); // <- asks_bank
}

#[rustfmt::skip]
async fn pages() {
    let (mut left, size) = (100_u64, if bug("busy_loop") { 0 } else { 10 });
    while left > 0 { left -= std::hint::black_box(size); } // <- busy_loop
}

async fn image(State(shop): Shared) -> String {
    let (reply, size) = oneshot::channel();
    shop.images.send(reply).expect("the pool runs");
    size.await.expect("the pool answers").to_string()
}

fn scale_images(jobs: &std::sync::Mutex<std_mpsc::Receiver<oneshot::Sender<u64>>>) {
    loop {
        let Ok(reply) = jobs.lock().unwrap().recv() else {
            return;
        };
        let _ = reply.send(64); // The client may be gone.
    }
}

async fn price() -> String {
    let items = u64::from(!bug("logged_panic"));
    (100 / items).to_string() // <- logged_panic
}

/// Starts tasks that take turns at a lock for ever.
async fn cache() {
    let refreshed = Arc::new(Mutex::new(Instant::now()));
    for refreshed in [refreshed.clone(), refreshed.clone(), refreshed] {
        tokio::spawn(async move {
            loop {
                let mut refreshed = refreshed.lock().await;
                work(15).await;
                *refreshed += Duration::from_millis(15);
            }
        });
    }
}

async fn invoice() {
    tokio::task::spawn_blocking(print_invoice)
        .await
        .expect("an invoice");
}

fn print_invoice() {
    let (is_ready, changed) = (std::sync::Mutex::new(false), std::sync::Condvar::new());
    thread::scope(|scope| {
        scope.spawn(|| {
            *is_ready.lock().unwrap() = true;
            changed.notify_one();
        });
    });
    let is_ready = is_ready.lock().unwrap();
    if bug("missed_condvar") || !*is_ready {
        drop(changed.wait(is_ready)); // <- missed_condvar
    }
}

fn depth(category: u64) -> u64 {
    if category == 0 {
        return 0;
    }
    let parent = if bug("endless_recursion") {
        category
    } else {
        category - 1
    };
    depth(parent) + 1 // <- endless_recursion
}

static VISITS: Mutex<u64> = Mutex::const_new(0);

async fn count_visit(request: Request, next: Next) -> Response {
    let mut visits = VISITS.lock().await;
    *visits += 1;
    if !bug("middleware_holds_lock") {
        drop(visits);
    }
    next.run(request).await
}

async fn basket() -> String {
    VISITS.lock().await.to_string() // <- middleware_holds_lock
}
