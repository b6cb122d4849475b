//! The main loop of a switch. It reads frames from the members, and answers requests from its
//! origin.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::io::{self, Write};
use std::net::SocketAddrV4;
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;

use crate::forwarder::{Forwarder, PROBES};
use crate::frame;
use crate::os::{self, Fabric};
use crate::protocol::{self, Request, SWITCH, Setup, Traffic};
use crate::rule::{MemberSet, Rule};
use crate::subnet::{NODES, TEST_MEMBER, member_name};

/// How many frames of one member are read before the next member has its turn.
const BATCH: usize = 32;
/// The maximum number of frames that are read to drain a member's queue. It is more than a member's
/// queue can hold.
const BACKLOG: usize = 16_384;
/// The longest single wait for a delayed frame. The kernel may extend a `poll` time-out by 0.1 % of
/// its length, so a longer wait would deliver the frame too late.
const LONGEST_WAIT: Duration = Duration::from_millis(100);

/// Turns this process into a switch if it was started as one. Its standard input is a socket to the
/// origin.
pub fn serve_if_asked(args: &[OsString]) {
    if args.len() == 2 && args[1] == SWITCH {
        if let Err(error) = serve() {
            // Writing fails if the origin has exited.
            let _ = write!(io::stderr(), "{error}");
        }
        peer_base::os::exit_now(1);
    }
}

fn serve() -> io::Result<()> {
    let origin = UnixStream::from(rustix::io::dup(rustix::stdio::stdin())?);
    let switch = Switch::new(protocol::receive(&origin)?);
    let problem = switch.as_ref().err().map(|error| {
        (
            error.kind() == io::ErrorKind::Unsupported,
            error.to_string(),
        )
    });
    protocol::send(&origin, &problem)?;
    let mut switch = switch?;
    loop {
        if switch.forward_until_event(&origin)? {
            switch.answer(protocol::receive(&origin)?, &origin)?;
        }
    }
}

struct Switch {
    setup: Setup,
    fabric: Fabric,
    forwarder: Forwarder,
    with_small_frames: MemberSet,
    /// The members that have sent a batch of UDP datagrams that the switch could not read. Older
    /// kernels cannot pass such a batch to a packet socket.
    with_unreadable_batches: MemberSet,
    /// For each member, the number of frames that were lost before the switch read them.
    unread: BTreeMap<u8, u64>,
    buffer: Vec<u8>,
}

fn transmit(fabric: &Fabric) -> impl FnMut(u8, &[u8]) -> bool {
    |member, frame| rustix::io::write(fabric.cable(member), frame).is_ok()
}

impl Switch {
    fn new(setup: Setup) -> io::Result<Self> {
        let line = |member| format!("{} {}\n", setup.subnet.ip(member), member_name(member));
        let fabric = Fabric::new(
            &NODES.chain([TEST_MEMBER]).map(line).collect::<String>(),
            frame::MAC,
        )?;
        let (forwarder, buffer) = (
            Forwarder::new(setup.subnet, setup.seed),
            vec![0; frame::LONGEST],
        );
        let (with_small_frames, with_unreadable_batches, unread) = Default::default();
        let mut switch = Self {
            setup,
            fabric,
            forwarder,
            with_small_frames,
            with_unreadable_batches,
            unread,
            buffer,
        };
        switch.add_members([TEST_MEMBER]).map(|()| switch)
    }

    fn add_members(&mut self, members: impl IntoIterator<Item = u8>) -> io::Result<()> {
        for member in members {
            if !self.forwarder.members.contains(&member) {
                self.fabric
                    .add(self.setup.subnet.ip(member), &member_name(member))?;
                self.forwarder.members.insert(member);
            }
        }
        self.size_frames()
    }

    /// Waits until a frame arrives, a delayed frame is due, or the origin sends a request, and
    /// forwards the frames. Returns whether the origin has sent a request.
    fn forward_until_event(&mut self, origin: &UnixStream) -> io::Result<bool> {
        let mut polls = [origin.as_fd(), self.fabric.any_cable()]
            .map(|fd| PollFd::from_borrowed_fd(fd, PollFlags::IN));
        let limit = self
            .forwarder
            .next_arrival()
            .map(|at| LONGEST_WAIT.min(at - Instant::now()));
        let limit = limit.and_then(|limit| Timespec::try_from(limit).ok());
        rustix::io::retry_on_intr(|| poll(&mut polls, limit.as_ref()))?;
        let has_request = !polls[0].revents().is_empty();
        self.forwarder
            .release(Instant::now(), &mut transmit(&self.fabric));
        self.fabric
            .senders()?
            .into_iter()
            .for_each(|member| self.read(member, BATCH));
        if !self
            .with_unreadable_batches
            .is_subset(&self.with_small_frames)
        {
            self.size_frames()?;
        }
        Ok(has_request)
    }

    fn read(&mut self, member: u8, most: usize) {
        let (cable, mut transmit) = (self.fabric.cable(member), transmit(&self.fabric));
        for _ in 0..most {
            match rustix::io::read(cable, &mut self.buffer[..]) {
                Ok(length) => self.forwarder.receive(
                    member,
                    &self.buffer[..length],
                    Instant::now(),
                    &mut transmit,
                ),
                Err(Errno::AGAIN) => return,
                Err(errno) => {
                    *self.unread.entry(member).or_default() += 1;
                    self.with_unreadable_batches
                        .extend((errno == Errno::INVAL).then_some(member));
                }
            }
        }
    }

    /// Processes all frames that the members have sent so far. Call this before changing the rules,
    /// so that the change does not affect earlier frames.
    fn catch_up(&mut self) {
        self.forwarder
            .members
            .clone()
            .into_iter()
            .for_each(|member| self.read(member, BACKLOG));
    }

    fn answer(&mut self, request: Request, origin: &UnixStream) -> io::Result<()> {
        if !matches!(request, Request::Namespaces { .. } | Request::Socket { .. }) {
            self.catch_up();
        }
        match request {
            Request::Namespaces { member, highest } => {
                let added = self
                    .add_members(1..=highest)
                    .map_err(|error| error.to_string());
                protocol::send(origin, &added.map(|()| self.fabric.namespaces(member)))
            }
            Request::Socket { member, arguments } => {
                let socket = self.fabric.socket(member, arguments, self.setup.id);
                protocol::send(
                    origin,
                    &socket
                        .as_ref()
                        .map(drop)
                        .map_err(|it| it.raw_os_error().unwrap_or_default()),
                )?;
                socket.map_or(Ok(()), |socket| os::send_socket(origin, &socket))
            }
            Request::Inject(rule) => {
                let number = self.forwarder.inject(rule);
                self.size_frames()?;
                protocol::send(origin, &number)
            }
            Request::Heal(numbers) => {
                let hits =
                    self.forwarder
                        .heal(&numbers, Instant::now(), &mut transmit(&self.fabric));
                self.size_frames()?;
                protocol::send(origin, &hits)
            }
            Request::Reset(rule) => protocol::send(origin, &self.reset(&rule)?),
            Request::Traffic => protocol::send(origin, &self.traffic()),
            Request::HasDelayedFrames => {
                protocol::send(origin, &self.forwarder.next_arrival().is_some())
            }
            Request::Capture => protocol::send(origin, &self.forwarder.capture.file()),
        }
    }

    fn size_frames(&mut self) -> io::Result<()> {
        let needs = |member: &u8| {
            self.forwarder.needs_small_frames(*member)
                || self.with_unreadable_batches.contains(member)
        };
        let needed: MemberSet = self
            .forwarder
            .members
            .iter()
            .copied()
            .filter(needs)
            .collect();
        for member in needed.symmetric_difference(&self.with_small_frames) {
            self.fabric
                .set_small_frames(*member, needed.contains(member))?;
        }
        self.with_small_frames = needed;
        Ok(())
    }

    /// Resets the connections that match the rule, and returns how many there were.
    fn reset(&mut self, rule: &Rule) -> io::Result<usize> {
        let mut connections = BTreeSet::new();
        for member in
            &rule.sides.iter().flatten().copied().collect::<MemberSet>() & &self.forwarder.members
        {
            for (local, remote) in self.fabric.connections(member)? {
                let other = self
                    .setup
                    .subnet
                    .member(*remote.ip())
                    .filter(|other| *other != member);
                if other
                    .is_some_and(|other| rule.meets(member, other, [local.port(), remote.port()]))
                {
                    connections.insert((local.min(remote), local.max(remote)));
                    self.reset_end(member, local, remote);
                }
            }
        }
        self.catch_up();
        Ok(connections.len())
    }

    fn reset_end(&mut self, member: u8, local: SocketAddrV4, remote: SocketAddrV4) {
        for probe in PROBES {
            self.forwarder
                .reset(member, local, remote, probe, &mut transmit(&self.fabric));
            self.read(member, BATCH);
            if self.forwarder.has_sent_reset(local, remote) {
                return;
            }
        }
    }

    fn traffic(&mut self) -> Traffic {
        for member in &self.forwarder.members {
            *self.unread.entry(*member).or_default() += self.fabric.take_overflow(*member);
        }
        self.unread.retain(|_, frames| *frames > 0);
        Traffic {
            unread: self.unread.clone(),
            ..self.forwarder.traffic()
        }
    }
}
