//! The keeper's end of the socket to its origin.

use std::collections::VecDeque;
use std::io::{self, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;

use peer_node::protocol::wire::frame::{FrameStream, StreamItem};
use peer_node::protocol::wire::message;
use rustix::event::{PollFd, PollFlags};
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, ReturnFlags, recvmsg, send,
};
use serde::Serialize;

use crate::os;
use crate::wire::{KEEPER_FRAME_LIMIT, SPAWN_DESCRIPTOR_COUNT, ToKeeper};

/// The descriptors that came with a request; `None` if this process had reached its limit of open
/// files.
pub(super) type SpawnDescriptors = Option<[OwnedFd; SPAWN_DESCRIPTOR_COUNT]>;

pub(super) struct OriginRequest {
    pub(super) message: ToKeeper,
    pub(super) descriptors: SpawnDescriptors,
}

pub(super) enum ReceiveOutcome {
    Requests(Vec<OriginRequest>),
    Nothing,
    Closed,
}

pub(super) struct OriginSocket {
    socket: OwnedFd,
    stream: FrameStream,
    /// The received descriptors of requests whose frames have not fully arrived yet.
    descriptors: VecDeque<SpawnDescriptors>,
    /// Outgoing bytes that the socket has not accepted yet. They are buffered because the origin
    /// may be stopped and not reading.
    outgoing: Vec<u8>,
}

impl OriginSocket {
    /// Takes the socket from standard input, and puts `/dev/null` in its place.
    pub(super) fn take_stdin() -> io::Result<Self> {
        let socket =
            rustix::io::fcntl_dupfd_cloexec(rustix::stdio::stdin(), os::FIRST_NON_STDIO_FD)?;
        // Make the socket non-blocking.
        rustix::io::ioctl_fionbio(&socket, true)?;
        // The keeper's standard output is `/dev/null`.
        rustix::stdio::dup2_stdin(rustix::stdio::stdout())?;

        Ok(Self {
            socket,
            stream: FrameStream::frames(KEEPER_FRAME_LIMIT),
            descriptors: VecDeque::new(),
            outgoing: Vec::new(),
        })
    }

    /// Returns what to poll for: new requests and, while messages are queued, room to send them.
    pub(super) fn poll_fd(&self) -> PollFd<'_> {
        let mut events = PollFlags::IN;
        if !self.outgoing.is_empty() {
            events |= PollFlags::OUT;
        }
        PollFd::new(&self.socket, events)
    }

    /// Reads the requests that have arrived, without blocking.
    pub(super) fn receive(&mut self) -> io::Result<ReceiveOutcome> {
        let mut ancillary_space =
            [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(SPAWN_DESCRIPTOR_COUNT))];
        let mut ancillary = RecvAncillaryBuffer::new(&mut ancillary_space);
        let flags = os::RECV_CLOSE_ON_EXEC | RecvFlags::DONTWAIT;
        let received = recvmsg(
            &self.socket,
            &mut [IoSliceMut::new(self.stream.unfilled_mut())],
            &mut ancillary,
            flags,
        );

        let received = match received {
            Ok(received) if received.bytes == 0 => return Ok(ReceiveOutcome::Closed),
            Ok(received) => received,
            Err(rustix::io::Errno::AGAIN | rustix::io::Errno::INTR) => {
                return Ok(ReceiveOutcome::Nothing);
            }
            Err(error) => return Err(error.into()),
        };

        self.store_descriptors(&mut ancillary, received.flags);
        self.stream.mark_filled(received.bytes);
        self.decode_requests().map(ReceiveOutcome::Requests)
    }

    /// Keeps the descriptors that one `recvmsg` has delivered, until their request is complete.
    fn store_descriptors(&mut self, ancillary: &mut RecvAncillaryBuffer<'_>, flags: ReturnFlags) {
        let mut received = Vec::new();
        // `CTRUNC` means that the kernel has dropped some or all of the descriptors.
        let mut were_descriptors_sent = flags.contains(ReturnFlags::CTRUNC);
        for message in ancillary.drain() {
            if let RecvAncillaryMessage::ScmRights(descriptors) = message {
                were_descriptors_sent = true;
                received.extend(descriptors);
            }
        }

        if were_descriptors_sent {
            // Store `None` if some descriptors are missing. The kernel drops them when this process
            // has reached its limit of open files.
            self.descriptors.push_back(received.try_into().ok());
        }
    }

    /// Decodes the frames that have arrived completely, and gives each spawn its descriptors.
    fn decode_requests(&mut self) -> io::Result<Vec<OriginRequest>> {
        let mut requests = Vec::new();
        while let Some(StreamItem::Frame(frame)) = self.stream.next().map_err(io::Error::other)? {
            let (message, _payload) =
                message::decode::<ToKeeper>(frame).map_err(io::Error::other)?;
            let descriptors = match message {
                ToKeeper::Spawn(_) => self.descriptors.pop_front().flatten(),
                _ => None,
            };
            requests.push(OriginRequest {
                message,
                descriptors,
            });
        }
        Ok(requests)
    }

    /// Sends a message, or queues it until the origin reads. Fails if the origin has ended.
    pub(super) fn send<M: Serialize>(&mut self, message: &M) -> io::Result<()> {
        self.queue(message);
        self.flush()
    }

    /// Queues a message, which is sent together with the next one.
    pub(super) fn queue<M: Serialize>(&mut self, message: &M) {
        self.outgoing.extend_from_slice(&message::to_frame(message));
    }

    /// Sends as much of the queue as the socket accepts without blocking.
    pub(super) fn flush(&mut self) -> io::Result<()> {
        let mut sent = 0;
        while sent < self.outgoing.len() {
            match send(&self.socket, &self.outgoing[sent..], os::SEND_NO_SIGPIPE) {
                Ok(written) => sent += written,
                Err(rustix::io::Errno::INTR) => {}
                Err(rustix::io::Errno::AGAIN) => break,
                Err(error) => return Err(error.into()),
            }
        }

        self.outgoing.drain(..sent);
        Ok(())
    }
}
