//! A server that prints a line for each request and then replies, and the checks that every way of
//! reading its output agrees with that order.
//!
//! The replies go through a fifo that the test reads itself, so they can overtake the output.

use std::fs::File;
use std::io::{Read, Write};
use std::path::PathBuf;
use std::time::Duration;

use peer::prelude::*;

/// A new process serves this many requests, because each read of the whole output copies it.
const ROUNDS_PER_PROCESS: usize = 25;

/// Each request is the line to print. `$FIFO` is the path for the replies.
const SCRIPT: &str = r#"exec 3>"$FIFO"; while read -r line; do echo "$line"; echo >&3; done"#;

/// Returns the options of a `program` that runs a shell script.
pub fn shell_program(script: &str) -> StartOptions {
    StartOptions::new().program(("sh", ["-c", script]))
}

#[remote]
fn serve(fifo: PathBuf) {
    let mut replies = File::options().write(true).open(fifo).unwrap();
    for line in std::io::stdin().lines() {
        println!("{}", line.unwrap());
        replies.write_all(b"\n").unwrap();
    }
}

#[derive(Clone, Copy, Debug)]
pub enum ServerKind {
    Program,
    /// A program that logs to standard error, which has a pipe of its own.
    ProgramWithStderr,
    Node,
    NodeOverTcp,
}

pub struct LoggingServer {
    pub peer: Peer,
    replies: File,
    request_count: usize,
}

impl LoggingServer {
    /// A `host` must share the files of this machine.
    pub async fn start(kind: ServerKind, host: Option<Host>) -> peer::Result<Self> {
        let fifo = peer::priv_dir()?.join(peer::random_name("fifo"));
        peer::run(StartOptions::new().program("mkfifo").arg(&fifo)).await?;
        // With write access, the open does not wait for the server.
        let replies = File::options().read(true).write(true).open(&fifo)?;

        let mut options = match kind {
            ServerKind::Program => shell_program(SCRIPT).env([("FIFO", &fifo)]),
            ServerKind::ProgramWithStderr => shell_program(&format!("exec >&2; {SCRIPT}"))
                .env([("FIFO", &fifo)])
                .separate_stderr(true),
            ServerKind::Node => StartOptions::new(),
            ServerKind::NodeOverTcp => StartOptions::new().connection(Connection::Tcp(0)),
        };
        if let Some(host) = host {
            options = options.on(host);
        }
        let peer = ct_peer!(options.input(Input::Fed)).await?;
        if matches!(kind, ServerKind::Node | ServerKind::NodeOverTcp) {
            peer.cast(serve, (fifo,));
        }

        Ok(Self {
            peer,
            replies,
            request_count: 0,
        })
    }

    /// Blocks until the server has printed a new line and has replied. Returns that line.
    pub fn request(&mut self) -> String {
        self.request_count += 1;
        let line = format!("handled request {}.", self.request_count);
        self.peer.input(format!("{line}\n")).unwrap();
        self.replies.read_exact(&mut [0]).unwrap();
        line
    }

    /// Tries each way of reading right after a request of its own.
    async fn check_each_read(&mut self) -> peer::Result {
        let peer = self.peer.clone();

        let line = self.request();
        assert_eq!(peer.output().last().map(peer::Line::text), Some(&*line));

        let line = self.request();
        assert_eq!(peer.all_output().last().map(peer::Line::text), Some(&*line));

        let line = self.request();
        peer.wait_for_line(&line).timeout(Duration::ZERO).await?;

        self.request();
        let wait = peer.wait_for_line("handled").from_now();
        let later_line = self.request();
        assert_eq!(wait.await?.text(), later_line);

        self.request();
        let wait = peer.next_line().from_now();
        let later_line = self.request();
        assert_eq!(wait.await?.text(), later_line);

        let line = self.request();
        assert_eq!(peer.next_line().timeout(Duration::ZERO).await?.text(), line);
        Ok(())
    }
}

/// Checks that no read misses a line from before a reply, and that no read "from now" sees it.
/// `READ_ROUNDS` sets the number of rounds.
pub async fn check_reads_after_replies(kind: ServerKind, host: Option<Host>) -> peer::Result {
    let rounds = std::env::var("READ_ROUNDS").map_or(100, |text| text.parse().unwrap());

    for _ in 0..usize::div_ceil(rounds, ROUNDS_PER_PROCESS) {
        let mut server = LoggingServer::start(kind, host.clone()).await?;
        for _ in 0..ROUNDS_PER_PROCESS {
            server.check_each_read().await?;
        }
        server.peer.kill().await?;
    }
    Ok(())
}

/// Checks that the state and the exit status know of an exit that a closed fifo has shown.
pub async fn check_getters_after_exits(host: Option<Host>) -> peer::Result {
    let fifo = peer::priv_dir()?.join(peer::random_name("fifo"));
    peer::run(StartOptions::new().program("mkfifo").arg(&fifo)).await?;
    let mut options = shell_program(r#"exec 3>"$FIFO"; exit 3"#).env([("FIFO", &fifo)]);
    if let Some(host) = host {
        options = options.on(host);
    }
    let wait_for_exit = || std::fs::read(&fifo);

    for _ in 0..10 {
        let program = ct_peer!(options.clone()).await?;
        wait_for_exit()?;
        assert_eq!(program.state(), PeerState::Down(Reason::Exited(3)));

        let program = ct_peer!(options.clone()).await?;
        wait_for_exit()?;
        let status = program.exit_status();
        assert_eq!(status.and_then(|status| status.code()), Some(3));
    }
    Ok(())
}
