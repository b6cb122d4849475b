//! The control connection of an Erlang node.

use std::io;
use std::os::fd::OwnedFd;

use peer_base::diag::reason::Reason;
use peer_base::util::{io_thread, name};
use peer_node::protocol::erlang::packets::Packets;
use peer_node::protocol::erlang::wire::{
    Decoder, Encoder, Framing, read_to_origin, too_large, write_to_peer,
};
use peer_node::protocol::link::reader::Reader;
use peer_node::protocol::wire::frame::Stream;
use peer_node::protocol::wire::message::ToOrigin;
use tokio::task::JoinHandle;

use super::{calls, distribution, io_server};
use crate::calls::connection::{self, ConnectionContext, ConnectionEvent, FrameReader};
use crate::link::handshake::Hello;
use crate::link::tcp::Listener;
use crate::options::Connection;

/// Attaches the origin's ends of the node's pipes.
pub(crate) fn attach(
    context: ConnectionContext,
    stdin: OwnedFd,
    frames: Option<OwnedFd>,
    console: Option<OwnedFd>,
    listener: Option<Listener>,
    tasks: &mut Vec<JoinHandle<()>>,
) -> io::Result<()> {
    let context = ConnectionContext {
        intercept: Some(intercept),
        ..context
    };
    context.relay(console, tasks)?;
    let peer = &context.peer;
    let is_standard_io = peer.identity.options.connection == Connection::StandardIo;
    let framing = if is_standard_io {
        Framing::Characters
    } else {
        Framing::Length
    };
    peer.link.outbox.translate(Encoder {
        framing,
        translate: write_to_peer,
    });
    // An Erlang node sends no hello message, so create one on its behalf.
    connection::greet(
        peer,
        Hello {
            build: 0,
            os_pid: peer.identity.os_pid(),
            host: name::short_host(),
            home: 0,
        },
    );
    let stream = Stream::translated(
        Decoder::new(framing, read_to_origin).substituting(too_large),
        peer.link.frame_limit,
    );
    if let Some((member, process)) = peer.erlang.take_control() {
        let (ours, carried) = Packets::pair()?;
        distribution::carry(member, process, carried, context.clone())?;
        rustix::io::ioctl_fionbio(&ours, true)?;
        peer.link.outbox.open(ours.try_clone()?)?;
        tasks.push(io_thread::spawn(
            FrameReader {
                reader: Reader::new(ours)?,
                stream,
                context,
            }
            .run(),
        ));
    } else if let Some(listener) = listener {
        tasks.push(io_thread::spawn(connect(context, listener, stream)));
    } else if let Some(frames) = frames {
        peer.link.outbox.open(stdin)?;
        tasks.push(io_thread::spawn(
            FrameReader {
                reader: Reader::new(frames)?,
                stream,
                context,
            }
            .run(),
        ));
    }
    Ok(())
}

async fn connect(context: ConnectionContext, listener: Listener, stream: Stream) {
    let mut ending = context.ending.clone();
    let caller = tokio::select! {
        caller = listener.accept_process(context.peer.identity.os_pid()) => caller,
        () = io_thread::is_set(&mut ending) => return,
    };
    let opened =
        caller.and_then(|(reader, write)| context.peer.link.outbox.open(write).map(|()| reader));
    match opened {
        Ok(reader) => {
            FrameReader {
                reader,
                stream,
                context,
            }
            .run()
            .await
        }
        Err(error) => context.unreadable(&error),
    }
}

/// Handles the messages that only Erlang nodes send, or that mean something else when an Erlang
/// node sends them. Returns `false` for all other messages.
fn intercept(context: &ConnectionContext, message: &ToOrigin<'_>, payload: &[u8]) -> bool {
    match *message {
        ToOrigin::Started { node } => drop(io_thread::spawn(finish_boot(
            context.clone(),
            node.to_owned(),
        ))),
        ToOrigin::Raised { seq, class } => calls::raised(&context.peer, seq, class, payload),
        ToOrigin::IoRequest => io_server::request(&context.peer, payload),
        _ => return false,
    }
    true
}

async fn finish_boot(context: ConnectionContext, node: String) {
    let has_started = calls::start_applications(&context.peer, node).await;
    let failed = ConnectionEvent::Ended(Some(Reason::ConnectionClosed));
    context.report(if has_started {
        ConnectionEvent::Started
    } else {
        failed
    });
}
