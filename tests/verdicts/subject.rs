//! A peer of any kind that dies on request, in any way.

use std::net::Ipv4Addr;

use peer::erlang::{Erlang, Term};
use peer::prelude::*;
use support::{DEADLINE, example, scratch, until};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Node,
    Exec,
    Program,
    Remote,
    Erlang,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Death {
    Exit,
    Abort,
    Segfault,
    /// Erlang writes its crash dump instead.
    SlowHandler,
    OutsideKill,
    /// A panic with a slow destructor. It ends only the kinds `Exec` and `Program`, whose main
    /// thread panics.
    Panic,
}

pub(crate) const RUST_KINDS: [Kind; 4] = [Kind::Node, Kind::Exec, Kind::Program, Kind::Remote];
pub(crate) const DEATHS: [Death; 5] = [
    Death::Exit,
    Death::Abort,
    Death::Segfault,
    Death::SlowHandler,
    Death::OutsideKill,
];

impl Death {
    /// What a report says about this death.
    pub(crate) fn reason(self, kind: Kind) -> Reason {
        match self {
            Self::Exit => Reason::Exited(3),
            Self::Abort => Reason::Killed(6),
            Self::SlowHandler if kind == Kind::Erlang => Reason::Exited(1),
            Self::Segfault | Self::SlowHandler => Reason::Killed(11),
            Self::OutsideKill => Reason::Killed(9),
            Self::Panic => Reason::Exited(101),
        }
    }
}

#[remote]
fn arm(port: u16) {
    std::thread::spawn(move || crate::dying::await_death(port));
}

#[remote]
pub(crate) async fn hang() {
    std::future::pending().await
}

const ARM_ERLANG: &str = "spawn(fun() ->
    {ok, Test} = gen_tcp:connect({127, 0, 0, 1}, PORT, [{active, false}]),
    gen_tcp:send(Test, [os:getpid(), $\\n]),
    case gen_tcp:recv(Test, 1) of
        {ok, [$x]} -> erlang:halt(3, [{flush, false}]);
        {ok, [$a]} -> erlang:halt(abort);
        {ok, [$h]} -> erlang:halt(\"no quorum\");
        _ -> ok
    end
end), ok";

pub(crate) struct Subject {
    pub(crate) peer: Peer,
    pub(crate) kind: Kind,
    listener: TcpListener,
}

/// The connection to the current process of a subject.
pub(crate) struct Trigger {
    connection: BufReader<TcpStream>,
    pid: i32,
}

impl Subject {
    pub(crate) async fn start(kind: Kind, has_disk: bool) -> peer::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let port = listener.local_addr()?.port();
        let options = StartOptions::new()
            .input(Input::Fed)
            .ports([("test", port)])
            .wait_boot(WaitBoot::For(DEADLINE));
        let options = if has_disk && kind != Kind::Remote {
            options.disk(true)
        } else {
            options
        };
        let cache = format!("XDG_CACHE_HOME={}", scratch().join("verdicts").display());
        let options = match kind {
            Kind::Node => options,
            Kind::Exec => options.exec(example("victim")).args([port.to_string()]),
            Kind::Program => options
                .program(example("victim"))
                .args([port.to_string()])
                .ready(Ready::Line("ready")),
            Kind::Remote => options.on(Host::command(("env", [cache]))),
            Kind::Erlang => options.erlang(Erlang::new()),
        };
        Ok(Self {
            peer: ct_peer!(options).await?,
            kind,
            listener,
        })
    }

    /// Makes the current process wait for its death.
    pub(crate) async fn arm(&self) -> peer::Result<Trigger> {
        let port = self.peer.port("test");
        match self.kind {
            Kind::Node | Kind::Remote => self.peer.call(arm, (port,)).timeout(DEADLINE).await?,
            Kind::Erlang => {
                self.peer
                    .eval::<Term>(ARM_ERLANG.replace("PORT", &port.to_string()))
                    .timeout(DEADLINE)
                    .await?;
            }
            Kind::Exec | Kind::Program => {}
        }
        let (mut connection, mut pid) = (
            BufReader::new(self.listener.accept().await?.0),
            String::new(),
        );
        connection.read_line(&mut pid).await?;
        Ok(Trigger {
            connection,
            pid: pid.trim().parse()?,
        })
    }

    /// Returns as soon as the death has certainly begun. It does not use the peer.
    pub(crate) async fn begin_to_die(&self, trigger: &mut Trigger, death: Death) -> peer::Result {
        let (is_erlang, pid) = (
            self.kind == Kind::Erlang,
            rustix::process::Pid::from_raw(trigger.pid).ok_or("no pid")?,
        );
        let way = match death {
            Death::OutsideKill => {
                return Ok(rustix::process::kill_process(
                    pid,
                    rustix::process::Signal::KILL,
                )?);
            }
            Death::Segfault if is_erlang => {
                return Ok(rustix::process::kill_process(
                    pid,
                    rustix::process::Signal::SEGV,
                )?);
            }
            Death::Exit => b'x',
            Death::Abort => b'a',
            Death::Segfault => b's',
            Death::SlowHandler => b'h',
            Death::Panic => b'p',
        };
        trigger.connection.write_all(&[way]).await?;
        if is_erlang && death == Death::SlowHandler {
            let directory = self.peer.priv_dir()?;
            let is_dump =
                |entry: std::fs::DirEntry| entry.file_name().to_string_lossy().ends_with(".dump");
            until("a crash dump", async || {
                std::fs::read_dir(&directory)
                    .unwrap()
                    .flatten()
                    .any(is_dump)
            })
            .await;
            return Ok(());
        }
        // The byte of the handler, the end of the connection, or its reset.
        let _ = trigger.connection.read(&mut [0]).await;
        Ok(())
    }

    /// Waits until the peer is down, in a way that is no observation.
    pub(crate) async fn is_down(&self) {
        until("the end of the peer", async || {
            format!("{:?}", self.peer).contains("Down(")
        })
        .await;
    }

    /// Lets it crash, and waits until it is down.
    pub(crate) async fn crash(&self, death: Death) -> peer::Result {
        self.begin_to_die(&mut self.arm().await?, death).await?;
        self.is_down().await;
        Ok(())
    }
}
