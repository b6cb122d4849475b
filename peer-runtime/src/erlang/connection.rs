//! The control connection of an Erlang node.

use std::io;
use std::os::fd::OwnedFd;

use peer_base::diag::reason::Reason;
use peer_base::util::{io_thread, name};
use peer_node::protocol::erlang::term_socket::TermSocket;
use peer_node::protocol::erlang::wire::{
    OtpDecoder, OtpEncoder, OtpFraming, read_to_origin, substitute_oversized, write_to_peer,
};
use peer_node::protocol::link::reader::AsyncFdReader;
use peer_node::protocol::wire::frame::FrameStream;
use peer_node::protocol::wire::message::ToOrigin;
use tokio::task::JoinHandle;

use super::{calls, distribution, io_server};
use crate::calls::connection::{self, ConnectionContext, ConnectionEvent, FrameReader};
use crate::link::handshake::NodeHello;
use crate::link::tcp::ControlListener;
use crate::options::Connection;

/// Attaches the origin's ends of the node's pipes.
pub(crate) fn attach(
    context: ConnectionContext,
    stdin: OwnedFd,
    frames: Option<OwnedFd>,
    console: Option<OwnedFd>,
    listener: Option<ControlListener>,
    tasks: &mut Vec<JoinHandle<()>>,
) -> io::Result<()> {
    let context = ConnectionContext {
        intercept: Some(intercept),
        ..context
    };
    context.spawn_console_reader(console, tasks)?;
    let peer = &context.peer;
    let is_standard_io = peer.identity.options.connection == Connection::StandardIo;
    let framing = if is_standard_io {
        OtpFraming::Characters
    } else {
        OtpFraming::LengthPrefixed
    };
    peer.link.outbox.set_encoder(OtpEncoder {
        framing,
        translate: write_to_peer,
    });
    // An Erlang node sends no hello message, so create one on its behalf.
    connection::record_hello(
        peer,
        NodeHello {
            build: 0,
            os_pid: peer.identity.os_pid(),
            host: name::short_host_name(),
            home: 0,
        },
    );
    let stream = FrameStream::translated(
        OtpDecoder::new(framing, read_to_origin).with_substitute(substitute_oversized),
        peer.link.frame_limit,
    );
    if let Some((member, process)) = peer.erlang.take_control() {
        let (ours, carried) = TermSocket::pair()?;
        distribution::spawn_bridge(member, process, carried, context.clone())?;
        rustix::io::ioctl_fionbio(&ours, true)?;
        peer.link.outbox.open(ours.try_clone()?)?;
        tasks.push(io_thread::spawn(
            FrameReader {
                reader: AsyncFdReader::new(ours)?,
                stream,
                context,
            }
            .run(),
        ));
    } else if let Some(listener) = listener {
        tasks.push(io_thread::spawn(accept_and_read(context, listener, stream)));
    } else if let Some(frames) = frames {
        peer.link.outbox.open(stdin)?;
        tasks.push(io_thread::spawn(
            FrameReader {
                reader: AsyncFdReader::new(frames)?,
                stream,
                context,
            }
            .run(),
        ));
    }
    Ok(())
}

async fn accept_and_read(
    context: ConnectionContext,
    listener: ControlListener,
    stream: FrameStream,
) {
    let mut ending = context.process_exited.clone();
    let caller = tokio::select! {
        caller = listener.accept_process(context.peer.identity.os_pid()) => caller,
        () = io_thread::wait_until_set(&mut ending) => return,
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
        Err(error) => context.report_read_error(&error),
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
        ToOrigin::Raised { seq, class } => {
            calls::complete_with_exception(&context.peer, seq, class, payload)
        }
        ToOrigin::IoRequest => io_server::handle_request(&context.peer, payload),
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
