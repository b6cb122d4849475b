//! A member of the raft example, with a line protocol for clients. It does not know `peer`.

use std::sync::{Arc, Barrier, Mutex};
use std::{io, thread};

use raft_example::Member;
use servers::{arguments, bug, work};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, BufStream};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::task::{LocalSet, spawn_blocking, spawn_local};

static SESSIONS: Mutex<u64> = Mutex::new(0);
static SHUTDOWN: Notify = Notify::const_new();

#[tokio::main(worker_threads = 2)]
async fn main() -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let [port, id, ref members @ ..] = arguments()[..] else {
        return Err("usage: store PORT ID PORT..".into());
    };
    let members: Vec<_> = members
        .iter()
        .map(|port| ([127, 0, 0, 1], *port).into())
        .collect();
    let member = Member::start(id.into(), &members).await?;
    let listener = TcpListener::bind(("127.0.0.1", port)).await?;
    let serve = async {
        loop {
            spawn_local(talk(listener.accept().await?.0, member.clone()));
        }
    };
    LocalSet::new().run_until(serve).await
}

async fn talk(client: TcpStream, member: Member) -> io::Result<()> {
    let (reader, mut writer) = client.into_split();
    let mut lines = BufReader::new(reader).lines();
    while let Some(line) = lines.next_line().await? {
        match line.as_str() {
            "form" => member.initialize(3).await.map_err(io::Error::other)?,
            "write" => member
                .write("colour", "blue")
                .await
                .map_err(io::Error::other)?,
            "session" => session(&member).await,
            "compact" => spawn_blocking(compact).await?,
            "sync" => sync(&member).await,
            "drain" => drain().await,
            "backup" => back_up(&member).await,
            "forward" => forward(writer.local_addr()?).await?,
            "confirm" => confirm(&member).await,
            _ => return Err(io::ErrorKind::InvalidInput.into()),
        }
        writer.write_all(b"ok\n").await?;
    }
    Ok(())
}

async fn session(member: &Member) {
    let sessions = bug("std_mutex_across_await").then(|| SESSIONS.lock().unwrap());
    spawn_local(async { *SESSIONS.lock().unwrap() += 1 });
    // Always yields: on a busy machine, the answer to a request can be there at once.
    tokio::task::yield_now().await; // <- std_mutex_across_await
    member.back_up(0).await.expect("a copy");
    drop(sessions);
}

fn compact() {
    let (log, index, both) = (
        parking_lot::Mutex::new(0),
        parking_lot::Mutex::new(0),
        Barrier::new(2),
    );
    let (log, index, both) = &*Arc::new((log, index, both));
    thread::scope(|scope| {
        scope.spawn(|| {
            let _index = bug("thread_deadlock").then(|| index.lock());
            both.wait();
            *log.lock() += 1; // <- thread_deadlock
        });
        let _log = log.lock();
        both.wait();
        *index.lock() += 1;
    });
}

#[rustfmt::skip]
async fn sync(member: &Member) {
    let (applied, wait) = oneshot::channel();
    let mut waiting = vec![applied];
    if !bug("lost_reply") {
        let _ = waiting.remove(0).send(member.read("colour").await); // The receiver is below.
    }
    tokio::select! { // <- lost_reply
        _ = wait => {}
        () = SHUTDOWN.notified() => {}
    }
}

async fn drain() {
    let (_, mut entries) = mpsc::channel::<u64>(1);
    let ignores_end = bug("closed_channel_spin");
    let apply = async move { while entries.recv().await.is_some() || ignores_end {} }; // <- closed_channel_spin
    tokio::spawn(apply).await.expect("the entries are applied");
}

async fn back_up(member: &Member) {
    let key = if bug("panic_in_connection") {
        "color"
    } else {
        "colour"
    };
    work(1).await;
    member.read(key).await.expect("the key is stored"); // <- panic_in_connection
}

async fn forward(to: std::net::SocketAddr) -> io::Result<()> {
    let mut upstream = BufStream::new(TcpStream::connect(to).await?);
    upstream.write_all(b"sync\n").await?;
    if !bug("missing_flush") {
        upstream.flush().await?;
    }
    upstream.read_line(&mut String::new()).await.map(drop) // <- missing_flush
}

async fn confirm(member: &Member) {
    let wanted = if bug("endless_retry") {
        "green"
    } else {
        "blue"
    };
    while member.read("colour").await.as_deref() != Some(wanted) {
        work(50).await; // <- endless_retry
    }
}
