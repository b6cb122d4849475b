//! A store whose nodes call each other over HTTP, gRPC and a line protocol, with tasks and with
//! threads. All nodes run the same code. A request names an operation, and a route such as `10`:
//! the nodes that a transfer visits next.

use std::io::{BufRead, Write};
use std::sync::{Arc, LazyLock, RwLock, mpsc as std_mpsc};
use std::task::{Context, Waker};
use std::thread;

use axum::extract::Path;
use servers::queue_client::QueueClient;
use servers::queue_server::{Queue, QueueServer};
use servers::{DEPOT_PORTS, arguments, bug, work};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex, MutexGuard, Semaphore, mpsc, oneshot, watch};
use tonic::transport::server::TcpIncoming;
use tonic::{Request, Response, Status};

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

#[derive(Clone, Copy)]
enum Protocol {
    Http,
    Grpc,
    Lines,
    Threads,
}

static LEDGER: Mutex<u64> = Mutex::const_new(0);
static BOOKS: std::sync::Mutex<u64> = std::sync::Mutex::new(0);
static INDEX: RwLock<u64> = RwLock::new(0);
static RENEWAL: Mutex<Option<tokio::task::JoinHandle<()>>> = Mutex::const_new(None);
static POOL: Semaphore = Semaphore::const_new(2);
static KEYS: LazyLock<watch::Sender<String>> =
    LazyLock::new(|| watch::Sender::new("colour".to_owned()));

/// The arguments are the number of this node, and the ports of all nodes.
fn address(node: usize, protocol: Protocol) -> std::net::SocketAddr {
    (
        [127, 0, 0, 1],
        arguments()[1 + node * DEPOT_PORTS + protocol as usize],
    )
        .into()
}

#[tokio::main(worker_threads = 2)]
async fn main() -> Result {
    let own = |protocol| address(arguments()[0].into(), protocol);
    let (jobs, queued) = mpsc::channel(1);
    tokio::spawn(async move { while jobs.send(()).await.is_ok() {} }); // <- producer
    tokio::spawn(compact(queued));
    *RENEWAL.lock().await = Some(tokio::spawn(renew_leases(KEYS.subscribe())));
    let listener = std::net::TcpListener::bind(own(Protocol::Threads))?;
    thread::spawn(move || {
        listener
            .incoming()
            .flatten()
            .for_each(|client| _ = thread::spawn(|| talk_blocking(client)))
    });
    tokio::spawn(accept(TcpListener::bind(own(Protocol::Lines)).await?));
    let incoming = TcpIncoming::bind(own(Protocol::Grpc))?;
    tokio::spawn(
        tonic::transport::Server::builder().serve_with_incoming(QueueServer::new(Grpc), incoming),
    );
    let handle = async |Path(request): Path<String>| {
        run(&request, Protocol::Http)
            .await
            .map_err(|it| it.to_string())
    };
    let routes = axum::Router::new().route("/{request}", axum::routing::get(handle));
    Ok(axum::serve(TcpListener::bind(own(Protocol::Http)).await?, routes).await?)
}

/// Slow background work, whose producer waits for room all the time.
async fn compact(mut queued: mpsc::Receiver<()>) {
    while queued.recv().await.is_some() {
        work(60_000).await;
    }
}

async fn renew_leases(mut keys: watch::Receiver<String>) {
    // With the bug, the task ends and says nothing.
    while keys.changed().await.is_ok() && !bug("vanished_task") {}
}

async fn run(request: &str, protocol: Protocol) -> Result {
    match request.split_once('-').unwrap_or((request, "")) {
        ("transfer", route) => transfer(route, protocol).await?,
        ("forward", route) => ask(route, "watch", protocol).await?,
        ("watch", _) => drop(KEYS.subscribe().wait_for(|key| key == "color").await), // <- long_poll
        ("put", _) => put().await?,
        ("report", _) => report().await?,
        ("reserve", route) => reserve(route.to_owned()).await?,
        ("index", _) => index(mpsc::channel(2)).await?,
        ("audit", _) => audit().await,
        ("catch_up", _) => start_catching_up(),
        ("checksum", _) => drop(thread::spawn(checksum)),
        _ => return Err("no such operation".into()),
    }
    Ok(())
}

async fn transfer(route: &str, protocol: Protocol) -> Result {
    let ledger = LEDGER.lock().await; // <- takes_ledger
    let _ledger = bug("holds_ledger").then_some(ledger);
    ask(route, "transfer", protocol).await // <- asks_next
}

/// Sends an operation to the first node of a route.
async fn ask(route: &str, operation: &str, protocol: Protocol) -> Result {
    let Some((next, rest)) = route.split_at_checked(1) else {
        return Ok(());
    };
    let (address, request) = (
        address(next.parse()?, protocol),
        format!("{operation}-{rest}"),
    );
    match protocol {
        Protocol::Http => drop(
            reqwest::Client::builder()
                .no_proxy()
                .build()?
                .get(format!("http://{address}/{request}"))
                .send()
                .await?,
        ),
        Protocol::Grpc => drop(
            QueueClient::connect(format!("http://{address}"))
                .await?
                .run(request)
                .await?,
        ),
        Protocol::Lines | Protocol::Threads => {
            let mut next = BufReader::new(TcpStream::connect(address).await?);
            next.write_all(format!("{request}\n").as_bytes()).await?;
            next.read_line(&mut String::new()).await?;
        }
    }
    Ok(())
}

/// With the bug, it answers only when the renewal has ended.
async fn put() -> Result {
    KEYS.send_modify(|_| {});
    if let Some(renewal) = RENEWAL.lock().await.take_if(|_| bug("vanished_task")) {
        renewal.await?;
    }
    Ok(())
}

async fn report() -> Result {
    let _rows = POOL.acquire().await?;
    work(1000).await;
    let _totals = POOL.acquire().await?; // <- second_permit
    Ok(())
}

/// Asks the clerk, an actor that starts with the first request.
async fn reserve(route: String) -> Result {
    static CLERK: LazyLock<mpsc::Sender<Order>> = LazyLock::new(|| {
        let (clerk, orders) = mpsc::channel(8);
        tokio::spawn(take_orders(orders));
        clerk
    });
    let (done, reply) = oneshot::channel();
    // Earlier orders have used up the first block of the channel.
    for _ in 0..40 * usize::from(!route.is_empty()) {
        CLERK.send(Order::Count).await?;
    }
    CLERK.send(Order::Reserve { route, done }).await?;
    Ok(reply.await?) // <- asks_clerk
}

enum Order {
    Count,
    Reserve {
        route: String,
        done: oneshot::Sender<()>,
    },
}

async fn take_orders(mut orders: mpsc::Receiver<Order>) -> Result {
    while let Some(order) = orders.recv().await {
        if let Order::Reserve { route, done } = order {
            ask(&route, "reserve", Protocol::Lines).await?; // <- clerk_asks_next
            done.send(()).map_err(|()| "the client is gone")?;
        }
    }
    Ok(())
}

/// Starts a slow worker of a pool that shares its receiver, and waits for the second job.
async fn index(queue: (mpsc::Sender<Order>, mpsc::Receiver<Order>)) -> Result {
    let (pool, orders) = queue;
    let (orders, (done, reply)) = (Arc::new(Mutex::new(orders)), oneshot::channel());
    tokio::spawn(async move {
        while orders.lock().await.recv().await.is_some() {
            work(60_000).await;
        }
    });
    pool.send(Order::Count).await?;
    pool.send(Order::Reserve {
        route: String::new(),
        done,
    })
    .await?;
    Ok(reply.await?) // <- asks_pool
}

/// Reads the ledger twice. In between, a client takes a lease on it, whose guard lies in a list.
async fn audit() {
    static LEASES: std::sync::Mutex<Vec<MutexGuard<'static, u64>>> =
        std::sync::Mutex::new(Vec::new());
    let ledger = LEDGER.lock().await;
    let before = *ledger;
    drop(ledger);
    LEASES.lock().unwrap().extend(LEDGER.try_lock());
    assert_eq!(*LEDGER.lock().await, before); // <- audits_again
}

/// Spawns a task that is in its loop already, so that no sample finds it before that.
fn start_catching_up() {
    let mut task = Box::pin(catch_up());
    if task
        .as_mut()
        .poll(&mut Context::from_waker(Waker::noop()))
        .is_pending()
    {
        tokio::spawn(task);
    }
}

#[rustfmt::skip]
async fn catch_up() {
    while bug("follower_spins") { tokio::task::yield_now().await; } // <- follower_spins
}

/// Keeps a processor busy for a while.
fn checksum() {
    let began = std::time::Instant::now();
    while began.elapsed().as_millis() < 1500 {}
}

struct Grpc;

#[tonic::async_trait]
impl Queue for Grpc {
    async fn run(&self, request: Request<String>) -> std::result::Result<Response<String>, Status> {
        run(request.get_ref(), Protocol::Grpc)
            .await
            .map_err(Status::from_error)?;
        Ok(Response::new("ok".to_owned()))
    }
}

async fn accept(listener: TcpListener) -> Result {
    loop {
        tokio::spawn(talk(listener.accept().await?.0));
    }
}

async fn talk(client: TcpStream) -> Result {
    let (reader, mut writer) = client.into_split();
    let mut lines = BufReader::new(reader).lines();
    while let Some(line) = lines.next_line().await? {
        run(&line, Protocol::Lines).await?;
        writer.write_all(b"ok\n").await?;
    }
    Ok(())
}

fn talk_blocking(mut client: std::net::TcpStream) -> Result {
    for line in std::io::BufReader::new(client.try_clone()?).lines() {
        match line?.split_once('-').ok_or("no route")? {
            ("transfer", route) => transfer_blocking(route)?,
            ("lookup", _) => look_up(),
            ("flush", _) => flush(),
            _ => return Err("no such operation".into()),
        }
        client.write_all(b"ok\n")?;
    }
    Ok(())
}

fn transfer_blocking(route: &str) -> Result {
    let books = BOOKS.lock().unwrap(); // <- takes_books
    let _books = bug("holds_ledger").then_some(books);
    let Some((next, rest)) = route.split_at_checked(1) else {
        return Ok(());
    };
    let mut next = std::net::TcpStream::connect(address(next.parse()?, Protocol::Threads))?;
    next.write_all(format!("transfer-{rest}\n").as_bytes())?;
    std::io::BufReader::new(next).read_line(&mut String::new())?; // <- asks_next_blocking
    Ok(())
}

/// Reads the index twice. A writer queues in between, and a later reader behind that.
fn look_up() {
    let first = INDEX.read().unwrap();
    thread::spawn(|| *INDEX.write().unwrap() += 1); // <- queued_writer
    while INDEX.try_read().is_ok() {
        thread::yield_now();
    }
    thread::spawn(|| println!("entries: {}", INDEX.read().unwrap())); // <- metrics
    println!("{}", *first + *INDEX.read().unwrap()); // <- second_read
}

/// Waits for a flusher that waits to hand over its results.
fn flush() {
    let (results, flushed) = std_mpsc::sync_channel(1);
    let flusher = thread::spawn(move || (0..3).try_for_each(|page| results.send(page))); // <- hands_over
    drop(flusher.join()); // <- joins_flusher
    flushed.iter().for_each(drop::<u64>);
}
