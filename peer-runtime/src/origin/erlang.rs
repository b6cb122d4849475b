//! A peer that is a node of Erlang. Its control process and its calls are those of every peer. This adds what only such a
//! node needs: its connection, its applications, and the text of its exceptions.

use std::io;
use std::os::fd::OwnedFd;

use serde::Serialize;
use tokio::task::JoinHandle;

use super::connection::{ConnectionContext, FrameReader};
use super::handle::LaunchSpec;
use super::shared::PeerShared;
use crate::api::codec::Encoding;
use crate::api::mailbox::{Message, Target};
use crate::api::options::Connection;
use crate::diag::error::Error;
use crate::process::client::SpawnRequest;
use crate::process::launch;
use crate::protocol::erlang::packets::Packets;
use crate::protocol::erlang::wire::{Decoder, Encoder, Framing, read_to_origin, too_large, write_to_peer};
use crate::protocol::link::handshake::Hello;
use crate::protocol::link::reader::Reader;
use crate::protocol::link::tcp::Listener;
use crate::protocol::wire::frame::Stream;
use crate::term::{self, Atom, NoneAsNil, Term};
use crate::util::io_thread;
use crate::util::mutex::Mutex;
use crate::util::name;

mod calls;
mod distribution;
mod eval;
mod io_server;
mod setup;
mod stacks;
mod state;
mod tools;
mod tunnel;

pub(super) use calls::{raised, start_applications};
pub use eval::Eval;
pub(super) use io_server::request as io_request;
pub(super) use stacks::places;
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
    let erlang = options.erlang.as_ref();
    let is_here = launch::erlang::launcher(options).is_none();
    let cookie = erlang.and_then(|erlang| erlang.cookie.as_deref());
    let is_distributed = is_control || cookie.is_some() || erlang.is_some_and(|erlang| erlang.is_distributed);
    let is_long = erlang.is_some() && setup::has_long_name(options) == Some(true);
    let member = match erlang.and_then(|erlang| erlang.cluster.clone()) {
        None if is_distributed && is_here => Some(distribution::own_node(cookie, is_long).await?),
        member => member,
    };
    if (is_distributed || member.is_some())
        && !name.chars().all(|char| char.is_ascii_alphanumeric() || matches!(char, '_' | '-'))
    {
        let problem = "in a cluster of Erlang, a name has only the characters a-z, A-Z, 0-9, _ and -";
        return Err(Error::option("name", name, problem));
    }
    let control = member.as_ref().filter(|_| is_control).map(|member| (member.clone(), member.process()));
    let Some(erlang) = erlang else {
        return Ok(ErlangNode { control: Mutex::new(control), ..ErlangNode::default() });
    };
    if !is_here {
        if is_distributed {
            setup::name_elsewhere(request, name, options);
        }
        return Ok(ErlangNode::default());
    }
    let directory = launch_spec.owner.make_dir(name)?;
    // That of an earlier process stays.
    let dumps = (1..).map(|number| directory.join(format!("erl_crash.{number}.dump")));
    let dump = dumps.into_iter().find(|dump| !dump.exists()).unwrap_or_default();
    launch::erlang::dump_to(request, &dump);
    if let Some(listener) = listener {
        launch::erlang::dial(request, &listener.addresses);
    }
    if let Some((_, process)) = &control {
        launch::erlang::add_flags(request, ["-origin", &distribution::origin(process.pid())]);
    }
    let invalid = |problem| Error::option("erlang", erlang, problem);
    let mut setup = setup::Setup { name, options, directory: &directory, request };
    let booted = setup.add_code(erlang).await.map_err(invalid)?;
    if let Some(member) = member {
        setup.join(&member).await.map_err(invalid)?;
    }
    Ok(ErlangNode { dump: Some(dump), booted, control: Mutex::new(control), ..ErlangNode::default() })
}

fn is_none_nil(shared: &PeerShared) -> bool {
    shared.options.erlang.as_ref().is_some_and(|erlang| erlang.is_none_nil)
}

pub(super) fn append_arguments(shared: &PeerShared, args: &impl Serialize, out: &mut Vec<u8>) -> Result<(), String> {
    if is_none_nil(shared) { term::append_arguments(&NoneAsNil(args), out) } else { term::append_arguments(args, out) }
}

/// Encodes a message for a peer, which may be an Erlang node.
pub(super) fn message(
    shared: &PeerShared,
    to: Target,
    encoding: Encoding,
    content: &impl Serialize,
) -> Result<Message, String> {
    let to = match to {
        Target::Name(name) if encoding == Encoding::Term => process(shared, &name),
        to => to,
    };
    if is_none_nil(shared) {
        Message::new(to, encoding, &NoneAsNil(content))
    } else {
        Message::new(to, encoding, content)
    }
}

/// The process with this name in the node. Unlike a message to the name alone, one to this pair never fails there.
fn process(shared: &PeerShared, name: &str) -> Target {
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
    let stream = Stream::otp(Decoder::new(framing, read_to_origin).substituting(too_large), shared.frame_limit);
    if let Some((member, process)) = shared.erlang.take_control() {
        let (ours, carried) = Packets::pair()?;
        distribution::carry(member, process, carried, context.clone())?;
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
