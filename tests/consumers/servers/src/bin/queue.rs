//! A gRPC server on tonic. It is a node, and replaces the panic hook by one that prints no
//! location.

use std::sync::Arc;
use std::time::{Duration, Instant};

use servers::queue_server::{Queue, QueueServer};
use servers::{arguments, bug, work};
use tokio::sync::{Mutex, RwLock, Semaphore, mpsc, oneshot, watch};
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;
use tonic::{Request, Response, Status};

struct Jobs {
    settings: RwLock<u64>,
    connections: Semaphore,
    scheduler: mpsc::Sender<oneshot::Sender<()>>,
    workers: mpsc::Sender<oneshot::Sender<()>>,
}

#[tokio::main(worker_threads = 2)]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let node = peer_node::enter_booting();
    servers::fill_heap();
    std::panic::set_hook(Box::new(|_| eprintln!("internal error")));
    let ((scheduler, requests), (workers, jobs)) = (mpsc::channel(8), mpsc::channel(8));
    tokio::spawn(schedule(requests, scheduler.clone()));
    let jobs = Arc::new(Mutex::new(jobs));
    for _ in 0..4 {
        tokio::spawn(run_jobs(jobs.clone()));
    }
    let jobs = Jobs {
        settings: RwLock::new(1),
        connections: Semaphore::new(2),
        scheduler,
        workers,
    };
    let incoming = TcpIncoming::bind(([127, 0, 0, 1], arguments()[0]).into())?;
    node.started();
    Ok(Server::builder()
        .serve_with_incoming(QueueServer::new(jobs), incoming)
        .await?)
}

#[tonic::async_trait]
impl Queue for Jobs {
    async fn run(&self, request: Request<String>) -> Result<Response<String>, Status> {
        match request.get_ref().as_str() {
            "reload" => self.reload().await,
            "query" => self.query().await,
            "schedule" => ask(&self.scheduler).await,
            "submit" => ask(&self.workers).await,
            "lease" => drop(lease()),
            "export" => export(),
            "checksum" => checksum().await,
            "load" => load(),
            "batch" => batch().await,
            "fan_out" => fan_out().await,
            "count" => count().await,
            "feed" => feed(),
            other => return Err(Status::unimplemented(other)),
        }
        Ok(Response::new("ok".to_owned()))
    }
}

impl Jobs {
    async fn reload(&self) {
        let old = bug("read_then_write").then_some(self.settings.read().await);
        let mut new = self.settings.write().await; // <- read_then_write
        *new += old.map_or(1, |old| *old);
    }

    async fn query(&self) {
        for _ in 0..3 {
            let permit = self.connections.acquire().await.expect("the pool is open"); // <- leaked_permit
            if bug("leaked_permit") {
                permit.forget();
            }
        }
    }
}

async fn ask(actor: &mpsc::Sender<oneshot::Sender<()>>) {
    let (reply, answer) = oneshot::channel();
    actor.send(reply).await.expect("the actor runs");
    answer.await.expect("the actor answers");
}

async fn schedule(
    mut requests: mpsc::Receiver<oneshot::Sender<()>>,
    own: mpsc::Sender<oneshot::Sender<()>>,
) {
    while let Some(reply) = requests.recv().await {
        if bug("actor_asks_itself") {
            ask(&own).await; // <- actor_asks_itself
        }
        let _ = reply.send(()); // The client may be gone.
    }
}

async fn run_jobs(jobs: Arc<Mutex<mpsc::Receiver<oneshot::Sender<()>>>>) {
    loop {
        let Some(reply) = jobs.lock().await.recv().await else {
            return;
        };
        let _ = reply.send(()); // The client may be gone.
    }
}

fn lease() -> String {
    let seconds = if bug("panic_in_std") { u64::MAX } else { 60 };
    format!("{:?}", Instant::now() + Duration::from_secs(seconds)) // <- panic_in_std
}

fn export() {
    let (done, wait) = std::sync::mpsc::channel();
    tokio::spawn(async move { (work(3_600_000).await, done.send(())) });
    if bug("blocking_call") {
        wait.recv().expect("the export ends"); // <- blocking_call
    }
}

async fn checksum() {
    // The metrics are optional, and nothing misses them.
    let _ = tokio::spawn(async { assert!(!bug("abort_after_panic"), "no metrics") }).await;
    if bug("abort_after_panic") {
        std::thread::spawn(|| verify(3))
            .join()
            .expect("the check ends");
    }
}

fn verify(depth: u32) {
    if depth == 1 {
        std::process::abort(); // <- abort_after_panic
    }
    if depth > 0 {
        verify(depth - 1);
    }
}

/// Starts a producer that is faster than its consumer.
fn feed() {
    let (jobs, mut queued) = mpsc::channel(2);
    tokio::spawn(async move { while jobs.send(10).await.is_ok() {} });
    tokio::spawn(async move {
        while let Some(job) = queued.recv().await {
            work(job).await;
        }
    });
}

/// Starts 10,000 idle sessions, which have 1 GiB between them.
fn load() {
    for _ in 0..10_000 {
        let (buffer, mut channel) = (vec![1_u8; (1 << 30) / 10_000], mpsc::channel::<u64>(1));
        tokio::spawn(async move { (channel.1.recv().await, channel, buffer) });
    }
}

async fn batch() {
    let room = if bug("channel_cycle") { 1 } else { 16 };
    let ((jobs, mut queued), (results, mut finished)) = (mpsc::channel(room), mpsc::channel(room));
    tokio::spawn(async move {
        while let Some(job) = queued.recv().await {
            let _ = results.send(job * 2).await; // The client may be gone.
        }
    });
    for job in 0..10_u64 {
        jobs.send(job).await.expect("the worker runs"); // <- channel_cycle
    }
    drop(jobs);
    while finished.recv().await.is_some() {}
}

async fn fan_out() {
    let (epoch, mut shards) = (watch::Sender::new(0), tokio::task::JoinSet::new());
    for shard in 0..3 {
        let (mut epoch, wanted) = (
            epoch.subscribe(),
            if bug("stuck_child") && shard == 2 {
                2
            } else {
                1
            },
        );
        shards.spawn(async move { epoch.wait_for(|now| *now == wanted).await.is_ok() }); // <- stuck_child
    }
    epoch.send_replace(1);
    while shards.join_next().await.is_some() {}
}

async fn count() {
    static COUNTS: std::sync::Mutex<[u64; 2]> = std::sync::Mutex::new([0; 2]);
    let slot = if bug("poisoned_lock") { 2 } else { 1 };
    let _ = std::thread::spawn(move || COUNTS.lock().unwrap()[slot] += 1).join(); // <- poisoned_lock
    work(200).await;
    COUNTS.lock().unwrap()[0] += 1;
}
