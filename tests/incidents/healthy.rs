//! Healthy servers cause no warning: these tests are strict.

use peer::prelude::*;
use support::installed::installed;
use support::{DEADLINE, Folder};

use crate::servers;

/// The end of the test stops the last process.
async fn lives(options: StartOptions) -> peer::Result {
    cycled(options).await.map(drop)
}

async fn cycled(options: StartOptions) -> peer::Result<Peer> {
    let server = ct_peer!(options.wait_boot(WaitBoot::For(DEADLINE))).await?;
    server.pause().await?;
    server.resume().await?;
    server.restart().await?;
    server.pause().await?;
    server.stop().await?;
    server.restart().await?;
    server.kill().await?;
    server.restart().await?;
    Ok(server)
}

/// A server that gets its port in its last argument.
fn listening(program: impl Into<peer::Exec>, arguments: &[&str]) -> peer::Result<StartOptions> {
    let port = free_port()?;
    let arguments = arguments
        .iter()
        .map(ToString::to_string)
        .chain([port.to_string()]);
    Ok(StartOptions::new()
        .program(program)
        .args(arguments)
        .own_dir(true)
        .ready(Ready::Tcp(port)))
}

#[peer_test(strict, timetrap = "2m")]
async fn redis() -> peer::Result {
    lives(listening(
        installed("redis-server", "redis-server"),
        &["--bind", "127.0.0.1", "--port"],
    )?)
    .await
}

#[peer_test(strict, timetrap = "2m")]
async fn postgresql() -> peer::Result {
    let folder = Folder::new();
    // Stop the server before its folder is removed.
    Ok(cycled(servers::postgres(&folder)).await?.stop().await?)
}

#[peer_test(strict, timetrap = "2m")]
async fn etcd() -> peer::Result {
    let [client, member] =
        [free_port()?, free_port()?].map(|port| format!("http://127.0.0.1:{port}"));
    let arguments = [
        "--listen-client-urls",
        &client,
        "--advertise-client-urls",
        &client,
        "--listen-peer-urls",
        &member,
    ];
    let options = StartOptions::new()
        .program(installed("etcd", "etcd-server"))
        .args(arguments)
        .own_dir(true);
    lives(options.ready(Ready::Http(format!("{client}/health")))).await
}

#[peer_test(strict, timetrap = "2m")]
async fn nats() -> peer::Result {
    let program = installed("nats-server", "nats-server");
    lives(
        listening(program, &["-js", "-sd", ".", "-a", "127.0.0.1", "-p"])?
            .ready(Ready::Line("Server is ready")),
    )
    .await
}

#[peer_test(strict, timetrap = "2m")]
async fn java() -> peer::Result {
    let test = std::net::TcpListener::bind("127.0.0.1:0")?;
    let port = test.local_addr()?.port().to_string();
    std::mem::forget(test);
    let java = servers::java();
    lives(
        StartOptions::new()
            .program((&java[0], &java[1..]))
            .args([port])
            .ready(Ready::Line("ready")),
    )
    .await
}

#[peer_test(strict, timetrap = "5m")]
async fn go() -> peer::Result {
    lives(listening(servers::go(), &[])?).await
}

#[peer_test(strict, timetrap = "2m")]
async fn node_js() -> peer::Result {
    let script = "require('http').createServer((_, reply) => reply.end()).listen(process.argv[1], \
                  '127.0.0.1')";
    lives(listening(installed("node", "nodejs"), &["-e", script])?).await
}

/// The pool's resource tracker begins to exit only when the server has exited.
#[peer_test(strict, timetrap = "2m")]
async fn python_with_a_pool() -> peer::Result {
    let script = "import multiprocessing, signal
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
pool = multiprocessing.get_context('spawn').Pool(1)
print('ready', pool.apply(abs, [1]), flush=True)
signal.sigwait([signal.SIGUSR1])
pool.close()
pool.join()";
    let options = StartOptions::new().program((installed("python3", "python3"), ["-c", script]));
    let options = options
        .ready(Ready::Line("ready"))
        .shutdown(Shutdown::Signal(Signal::Usr1, DEADLINE));
    ct_peer!(options.wait_boot(WaitBoot::For(DEADLINE))).await?;
    Ok(())
}

#[peer_test(strict)]
async fn nodes_with_each_kind_of_stop() -> peer::Result {
    let graceful = Shutdown::Graceful(DEADLINE);
    for shutdown in [
        Shutdown::Halt,
        Shutdown::Close,
        graceful,
        Shutdown::Signal(Signal::Int, DEADLINE),
    ] {
        for connection in support::CONNECTIONS {
            lives(
                StartOptions::new()
                    .shutdown(shutdown)
                    .connection(connection),
            )
            .await?;
        }
    }
    Ok(())
}
