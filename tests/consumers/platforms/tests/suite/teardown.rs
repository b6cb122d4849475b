//! Kills a test executable or its runner, and checks that all below it ends. `KILLS=500` repeats
//! that more often.
//!
//! Each process holds a lifeline, a connection to the test. Its end proves the end of the
//! process.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::net::{UnixListener, UnixStream};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::{env, fs};

use peer::prelude::*;

use crate::child;

/// A process that a node starts. One with all three properties can escape the portable back end.
struct Descendant {
    name: &'static str,
    has_own_session: bool,
    has_no_variables: bool,
    is_orphan: bool,
}

const DESCENDANTS: [Descendant; 3] = [
    Descendant {
        name: "child",
        has_own_session: false,
        has_no_variables: false,
        is_orphan: false,
    },
    Descendant {
        name: "daemon",
        has_own_session: true,
        has_no_variables: false,
        is_orphan: true,
    },
    Descendant {
        name: "orphan without variables",
        has_own_session: false,
        has_no_variables: true,
        is_orphan: true,
    },
];
/// The origin, two nodes and a program have lifelines, too.
const LIFELINES: usize = DESCENDANTS.len() + 4;
const PATIENCE: Duration = Duration::from_secs(30);

#[peer_test(timetrap = "10m")]
async fn nothing_survives_sigkill() -> peer::Result {
    let socket = priv_dir()?.join("s");
    let cargo = priv_dir()?.join("cargo");
    let listener = UnixListener::bind(&socket)?;
    // The keeper recognises a runner by its name.
    fs::hard_link(env::current_exe()?, &cargo).or_else(|_| copy_executable(&cargo))?;
    for round in 0..env::var("KILLS").map_or(Ok(2), |kills| kills.parse())? {
        let mut command = child::command("teardown::origin");
        if round % 5 == 1 {
            command = Command::new(&cargo);
            command
                .args(child::command("teardown::runner").get_args())
                .env("ORIGIN", env::current_exe()?);
        }
        let mut victim = command
            .env("SOCKET", &socket)
            .env("XDG_RUNTIME_DIR", priv_dir()?)
            .stdout(Stdio::null())
            .spawn()?;

        // Later rounds kill while processes start. A lifeline that arrives late is checked in the
        // next round.
        let count = if round < 2 {
            LIFELINES
        } else {
            2 + round % (LIFELINES - 1)
        };
        let mut lifelines = listener
            .incoming()
            .take(count)
            .collect::<io::Result<Vec<_>>>()?;

        victim.kill()?;
        victim.wait()?;

        listener.set_nonblocking(true)?;
        while let Some(lifeline) = lifelines.pop().or_else(|| Some(listener.accept().ok()?.0)) {
            await_end(lifeline).map_err(|error| format!("round {round}: {error}"))?;
        }
        listener.set_nonblocking(false)?;
    }
    Ok(())
}

/// A file that this process writes could still be open in the child of another thread, and could
/// not be executed.
fn copy_executable(to: &std::path::Path) -> io::Result<()> {
    Command::new("cp")
        .arg(env::current_exe()?)
        .arg(to)
        .status()
        .map(drop)
}

fn await_end(lifeline: UnixStream) -> peer::Result {
    lifeline.set_nonblocking(false)?;
    // macOS refuses the option if the other end is closed. Then no read waits.
    let _ = lifeline.set_read_timeout(Some(PATIENCE));
    let mut reader = BufReader::new(lifeline);
    let mut name = String::new();
    reader.read_line(&mut name)?;
    reader
        .read_to_end(&mut Vec::new())
        .map_err(|_| format!("the {} has survived", name.trim()))?;
    Ok(())
}

/// Blocks until the test hangs up, so that even a survivor ends with the test.
fn hold(name: String) -> peer::Result {
    let mut lifeline = UnixStream::connect(env::var("SOCKET")?)?;
    writeln!(lifeline, "{name}")?;
    Ok(lifeline.read_to_end(&mut Vec::new()).map(drop)?)
}

#[remote]
fn connect() -> peer::Result {
    let mut lifeline = UnixStream::connect(env::var("SOCKET")?)?;
    writeln!(lifeline, "node or origin")?;
    std::mem::forget(lifeline);
    Ok(())
}

#[remote]
fn start_descendants() -> peer::Result {
    for process in DESCENDANTS {
        let mut command = child::command("teardown::descendant");
        if process.has_no_variables {
            command.env_clear();
        }
        // SAFETY: these calls are async-signal-safe.
        unsafe {
            command.pre_exec(move || {
                if process.has_own_session {
                    libc::setsid();
                } else if process.is_orphan {
                    libc::setpgid(0, 0);
                }
                if process.is_orphan && libc::fork() != 0 {
                    libc::_exit(0);
                }
                Ok(())
            });
        }
        command
            .env("SOCKET", env::var("SOCKET")?)
            .env("NAME", process.name)
            .stdout(Stdio::null())
            .spawn()?;
    }
    Ok(())
}

/// Starts a child like those of PostgreSQL, which has neither the session nor the environment of
/// its parent.
#[remote]
fn start_worker(socket: PathBuf, keeps_stderr: bool) -> peer::Result {
    let mut command = child::command("teardown::descendant");
    command
        .env_clear()
        .env("SOCKET", socket)
        .env("NAME", "worker")
        .stdout(Stdio::null());
    if !keeps_stderr {
        command.stderr(Stdio::null());
    }
    // SAFETY: `setsid` is async-signal-safe.
    unsafe {
        command.pre_exec(|| {
            libc::setsid();
            Ok(())
        });
    }
    command.spawn()?;
    Ok(())
}

#[peer_test(timetrap = "3m")]
async fn a_child_with_its_own_session_ends_with_its_parent() -> peer::Result {
    peer::allow(peer::Warning::Leak);
    let socket = priv_dir()?.join("s");
    let listener = UnixListener::bind(&socket)?;
    for end in ["kill", "signal", "crash"] {
        let node = ct_peer!({ crashes: peer::Crashes::Ignore }).await?;
        node.call(start_worker, (socket.clone(), end == "crash"))
            .await?;
        let (lifeline, _) = listener.accept()?;
        match end {
            "kill" => node.kill().await?,
            "signal" => node.signal(peer::Signal::Term)?,
            // SAFETY: the call takes numbers.
            _ => _ = unsafe { libc::kill(node.os_pid().unwrap().cast_signed(), libc::SIGKILL) },
        }
        node.gone().await;
        await_end(lifeline).map_err(|error| format!("{end}: {error}"))?;
    }
    Ok(())
}

#[peer_test(timetrap = "3m", strict)]
async fn a_kept_child_outlives_its_parent() -> peer::Result {
    let socket = priv_dir()?.join("s");
    let listener = UnixListener::bind(&socket)?;
    for end in ["kill", "signal", "stop"] {
        let node = ct_peer!({ keep_children: true }).await?;
        node.call(start_worker, (socket.clone(), false)).await?;
        let (mut lifeline, _) = listener.accept()?;
        lifeline.read_exact(&mut [0; "worker\n".len()])?;
        match end {
            "kill" => node.kill().await?,
            "signal" => node.signal(peer::Signal::Term)?,
            _ => node.stop().await?,
        }
        node.gone().await;

        lifeline.set_nonblocking(true)?;
        let read = lifeline.read(&mut [0]).map_err(|error| error.kind());
        assert_eq!(read, Err(io::ErrorKind::WouldBlock), "{end}");
    }
    Ok(())
}

#[test]
#[ignore = "killed by another test"]
fn descendant() -> peer::Result {
    hold(env::var("NAME")?)
}

#[test]
#[ignore = "killed by another test"]
fn runner() -> peer::Result {
    Ok(Command::new(env::var("ORIGIN")?)
        .args(child::command("teardown::origin").get_args())
        .status()
        .map(drop)?)
}

#[peer_test(nodes = 2)]
#[ignore = "killed by another test"]
async fn origin(nodes: Nodes) -> peer::Result {
    connect()?;
    for node in &nodes {
        node.call(connect, ()).await?;
    }
    nodes[0].pause().await?;
    let program = child::command("teardown::descendant");
    ct_peer!({
        program: env::current_exe()?,
        args: program.get_args(),
        env: [("NAME", "program")],
    })
    .await?;
    nodes[1].call(start_descendants, ()).await?;
    std::future::pending().await
}
