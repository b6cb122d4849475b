//! A peer that is a node of Erlang. Its control process and its calls are those of every peer. This adds what only such a
//! node needs: its connection, its applications, and the text of its exceptions.

use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use tokio::task::JoinHandle;

use super::connection::{ConnectionContext, FrameReader};
use super::handle::LaunchSpec;
use super::shared::PeerShared;
use crate::error::{Error, ErrorKind};
use crate::io_thread;
use crate::launch;
use crate::link::handshake::Hello;
use crate::link::packets::Packets;
use crate::link::reader::Reader;
use crate::link::tcp::Listener;
use crate::mailbox::Target;
use crate::mutex::Mutex;
use crate::name;
use crate::options::{Connection, Erlang};
use crate::process::SpawnRequest;
use crate::term::{Atom, Term};
use crate::wire::frame::Stream;
use crate::wire::otp::{Decoder, Encoder, Framing, read_to_origin, write_to_peer};

mod calls;
mod distribution;
mod eval;
mod io_server;
mod state;
mod tunnel;

pub(super) use calls::{raised, start_applications};
pub use eval::Eval;
pub(super) use io_server::request as io_request;
pub(super) use state::ErlangNode;
pub(super) use tunnel::attach as attach_tunnel;

/// Finds the cluster of a node, and completes the command line of an Erlang node.
pub(super) async fn prepare(
    launch_spec: &LaunchSpec,
    listener: Option<&Listener>,
    request: &mut SpawnRequest,
) -> Result<ErlangNode, Error> {
    let LaunchSpec { name, options, .. } = launch_spec;
    let is_control = options.connection == Connection::Distribution;
    let cookie = options.erlang.as_ref().and_then(Erlang::given_cookie);
    let member = match options.erlang.as_ref().and_then(Erlang::member) {
        Some(member) => Some(member.clone()),
        None if is_control || cookie.is_some() => Some(distribution::own_node(cookie).await?),
        None => None,
    };
    if member.is_some() && !name.chars().all(|char| char.is_ascii_alphanumeric() || matches!(char, '_' | '-')) {
        let fault = "in a cluster of Erlang, a name has only the characters a-z, A-Z, 0-9, _ and -";
        return Err(Error::option("name", name, fault));
    }
    let control = member.as_ref().filter(|_| is_control).map(|member| (member.clone(), member.process()));
    let Some(erlang) = &options.erlang else {
        return Ok(ErlangNode { control: Mutex::new(control), ..ErlangNode::default() });
    };
    let directory = launch_spec.owner.make_dir(name)?;
    // That of an earlier process stays.
    let dumps = (1..).map(|number| directory.join(format!("erl_crash.{number}.dump")));
    let dump = dumps.into_iter().find(|dump| !dump.exists()).unwrap_or_default();
    launch::erlang::dump_to(request, &dump);
    if let Some(release) = erlang.release_directory() {
        launch::erlang::copy_config(request, release, &directory).map_err(|error| {
            Error::new(
                ErrorKind::Io,
                "starting a peer",
                format!("cannot copy the configuration of its release: {error}"),
            )
        })?;
    }
    if let Some(listener) = listener {
        launch::erlang::dial(request, &listener.addresses);
    }
    if let Some(member) = member {
        write_cookie(&directory, member.cookie()).map_err(|error| {
            Error::new(ErrorKind::Io, "starting a peer", format!("cannot write its cookie: {error}"))
        })?;
        let origin = control.as_ref().map(|(_, process)| distribution::origin(process.pid()));
        launch::erlang::join(request, name, &member, &directory, origin);
    }
    Ok(ErlangNode { dump: Some(dump), control: Mutex::new(control), ..ErlangNode::default() })
}

/// Writes the cookie where only this user can read it.
fn write_cookie(home: &Path, cookie: &str) -> io::Result<()> {
    let path = home.join(".erlang.cookie");
    match std::fs::remove_file(&path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        // It is there after a restart.
        _ => {}
    }
    let mut file = std::fs::OpenOptions::new().write(true).create_new(true).mode(0o400).open(path)?;
    io::Write::write_all(&mut file, cookie.as_bytes())
}

/// The process with this name in the node. Unlike a message to the name alone, one to this pair never fails there.
pub(super) fn process(shared: &PeerShared, name: &str) -> Target {
    let node = shared.erlang.node.get().map_or("nonode@nohost", String::as_str);
    Target::Term(Term::Tuple([name, node].map(|name| Term::Atom(Atom::new(name.to_owned()))).into()))
}

/// Attaches the ends of the node's pipes.
pub(super) fn attach(
    context: ConnectionContext,
    stdin: OwnedFd,
    frames: Option<OwnedFd>,
    console: Option<OwnedFd>,
    listener: Option<Listener>,
    tasks: &mut Vec<JoinHandle<()>>,
) -> io::Result<()> {
    context.relay(console, tasks)?;
    let shared = &context.shared;
    let is_standard_io = shared.options.connection == Connection::StandardIo;
    let framing = if is_standard_io { Framing::Characters } else { Framing::Length };
    shared.outbox.speak_otp(Encoder { framing, translate: write_to_peer });
    // Such a node says no hello.
    shared.greet(Hello { build: 0, os_pid: shared.os_pid(), host: name::short_host(), home: 0 });
    let stream = Stream::otp(Decoder::new(framing, read_to_origin), shared.frame_limit);
    if let Some((member, process)) = shared.erlang.take_control() {
        let (ours, carried) = Packets::pair()?;
        distribution::carry(member, process, carried)?;
        rustix::io::ioctl_fionbio(&ours, true)?;
        shared.outbox.open(ours.try_clone()?)?;
        tasks.push(io_thread::spawn(FrameReader { reader: Reader::new(ours)?, stream, context }.run()));
    } else if let Some(listener) = listener {
        tasks.push(io_thread::spawn(connect(context, listener, stream)));
    } else if let Some(frames) = frames {
        shared.outbox.open(stdin)?;
        tasks.push(io_thread::spawn(FrameReader { reader: Reader::new(frames)?, stream, context }.run()));
    }
    Ok(())
}

async fn connect(context: ConnectionContext, listener: Listener, stream: Stream) {
    let mut ending = context.ending.clone();
    let caller = tokio::select! {
        caller = listener.accept_process(context.shared.os_pid()) => caller,
        () = io_thread::is_set(&mut ending) => return,
    };
    let opened = caller.and_then(|(reader, write)| context.shared.outbox.open(write).map(|()| reader));
    match opened {
        Ok(reader) => FrameReader { reader, stream, context }.run().await,
        Err(error) => context.unreadable(&error),
    }
}
