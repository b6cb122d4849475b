//! Tests that fail, and leave files, core files and difficult text for their bundles.

use std::fs;
use std::io::Write;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Barrier, Mutex};

use peer::prelude::*;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

#[remote]
fn write_files(outside: PathBuf) {
    fs::create_dir("db:7000").unwrap();
    fs::write("db:7000/.rows #1?", "at the failure").unwrap();
    fs::write(std::ffi::OsStr::from_bytes(b"\xff\n*"), "").unwrap();
    fs::write("server.log", "a line\n".repeat(3 << 20) + "the last line\n").unwrap();
    fs::File::create("table").unwrap().set_len(1 << 30).unwrap();
    std::os::unix::fs::symlink(&outside, "link").unwrap();
    std::os::unix::net::UnixListener::bind("admin.sock").unwrap();
    fs::write(outside.join("named.log"), "named").unwrap();
    fs::create_dir(outside.join("data")).unwrap();
    fs::write(".env", "TOKEN=1").unwrap();
    fs::write("tls.pem", "-----BEGIN PRIVATE KEY-----").unwrap();
    let mut open = fs::File::create(outside.join("open.log")).unwrap();
    open.write_all(b"deleted").unwrap();
    fs::remove_file(outside.join("open.log")).unwrap();
    std::mem::forget((open, fs::File::open(outside.join("input"))));
    peer::node::on_stop(|| fs::write("db:7000/.rows #1?", "at the shutdown").unwrap());
}

#[peer_test]
async fn leaves_files() -> peer::Result {
    let outside = PathBuf::from(std::env::var("OUTSIDE")?);
    fs::write(outside.join("input"), "only read")?;
    let args = ["--log=@/named.log", "@/input", "--dir=@/data"]
        .map(|arg| arg.replace('@', &outside.to_string_lossy()));
    let shutdown = Shutdown::Graceful(std::time::Duration::from_secs(30));
    let node = ct_peer!({ own_dir: true, shutdown: shutdown, args: args }).await?;
    node.call(write_files, (outside,)).await?;
    panic!("no quorum");
}

#[peer_test]
async fn leaves_too_many_files() -> peer::Result {
    let directory = peer::priv_dir()?;
    (0..1100).try_for_each(|number| fs::write(directory.join(format!("{number:06}.log")), ""))?;
    fs::write(directory.join("server.log"), "the largest file")?;
    panic!("no quorum");
}

#[remote]
fn abort(with_core: bool) {
    let maximum = getrlimit(Resource::Core).maximum;
    setrlimit(
        Resource::Core,
        Rlimit {
            current: if with_core { maximum } else { Some(0) },
            maximum,
        },
    )
    .unwrap();
    std::process::abort(); // the bug
}

#[peer_test(nodes = 1, own_dirs)]
async fn dumps_core(nodes: Nodes) -> peer::Result {
    Ok(nodes[0]
        .call(abort, (true,))
        .timeout(peer::UNLIMITED)
        .await?)
}

#[peer_test(nodes = 1, retries = 1)]
async fn is_flaky(nodes: Nodes) -> peer::Result {
    static ATTEMPTS: AtomicU32 = AtomicU32::new(0);
    if ATTEMPTS.fetch_add(1, Ordering::Relaxed) == 0 {
        nodes[0]
            .call(abort, (false,))
            .timeout(peer::UNLIMITED)
            .await?;
    }
    Ok(())
}

#[peer_test]
async fn needs_a_retry_of_nextest() {
    assert_eq!(std::env::var("NEXTEST_ATTEMPT").unwrap(), "2");
}

const MARKUP: &str =
    "\u{1b}[31m</script><!--<img id=injected> `Vec<u8>` *a* ##[error]b\n::error::c";

#[remote]
fn halt() {
    peer::node::halt(3);
}

#[remote]
#[expect(clippy::print_stdout, reason = "the output is the subject")]
fn print_markup() {
    println!("{MARKUP}");
}

#[peer_test(nodes = 3)]
async fn asserts_after_a_crash(nodes: Nodes) -> peer::Result {
    fs::write(peer::priv_dir()?.join("db:1 #a.log"), "")?;
    peer::comment(MARKUP);
    nodes[0].call(print_markup, ()).await?;
    nodes[0].pause().await?;
    nodes[0].resume().await?;
    nodes[2].kill().await?;
    nodes[2].restart().await?;
    nodes[2].cast(halt, ());
    nodes[2].gone().await;
    nodes[2].restart().await?;
    let process = PathBuf::from(format!("/proc/{}", nodes[1].os_pid().unwrap()));
    nodes[1].cast(abort, (false,));
    // Asking the peer would count as noticing the crash.
    while process.exists() {
        std::thread::yield_now();
    }
    panic!("{MARKUP}");
}

#[remote]
fn lock_both(first: usize) {
    static LOCKS: [Mutex<()>; 2] = [Mutex::new(()), Mutex::new(())];
    static BOTH: Barrier = Barrier::new(2);
    let _first = LOCKS[first].lock().unwrap();
    BOTH.wait();
    crate::hanging::begun("deadlocks");
    let _second = LOCKS[1 - first].lock().unwrap();
}

#[peer_test(nodes = 1, timetrap = "off")]
async fn deadlocks(nodes: Nodes) -> peer::Result {
    let [one, other] =
        [0, 1].map(|first| nodes[0].call(lock_both, (first,)).timeout(peer::UNLIMITED));
    tokio::try_join!(one, other)?;
    Ok(())
}

#[peer_test]
async fn handles_sigterm_itself() -> peer::Result {
    let mut signals = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate())?;
    rustix::process::kill_process(rustix::process::getpid(), rustix::process::Signal::TERM)?;
    signals.recv().await;
    ct_peer!().await?;
    Ok(())
}

#[peer_test]
async fn crashes_erlang() -> peer::Result {
    let node =
        ct_peer!({ erlang: peer::erlang::Erlang::new(), connection: Connection::Distribution })
            .await?;
    Ok(node
        .apply::<(), _>(
            "erlang",
            "halt",
            ("no disk".chars().map(u32::from).collect::<Vec<_>>(),),
        )
        .await?)
}

#[peer_test]
async fn sees_the_panic_of_an_installed_program() -> peer::Result {
    let script = "echo \"thread 'main' panicked at src/lib.rs:1:1:\"; echo no disk; exit 101";
    ct_peer!({ program: ("sh", ["-c", script]), peer_down: PeerDown::Crash }).await?;
    std::future::pending().await
}
