//! Parses and builds the frames exchanged between a member and the switch.
//!
//! ```text
//! | virtio_net_hdr (10 bytes) | Ethernet header (14 bytes) | IPv4 packet (up to 65,535 bytes) |
//! ```

use std::collections::VecDeque;
use std::net::SocketAddrV4;

use etherparse::{
    Ethernet2Header, IpNumber, Ipv4HeaderSlice, PacketBuilder, TcpHeaderSlice, UdpHeaderSlice,
};

/// The Ethernet address that all members share. The switch forwards by IP address, so members do
/// not need ARP. This matters because all namespaces share one small kernel ARP table, which 33
/// connected nodes would fill.
pub(crate) const MAC: [u8; 6] = [0x02, 0, 0, 0, 0, 1];

const VIRTIO_HEADER_BYTES: usize = 10;
/// The offset of the IP packet within a frame.
pub(crate) const PACKET_OFFSET: usize = VIRTIO_HEADER_BYTES + Ethernet2Header::LEN;
pub(crate) const MAX_FRAME_BYTES: usize = PACKET_OFFSET + u16::MAX as usize;

/// The time to live of the packets that the switch sends itself. It is the default of Linux.
const TIME_TO_LIVE: u8 = 64;

/// How many earlier fragmented datagrams [`FirstFragments`] remembers besides the latest one.
const MAX_EARLIER_DATAGRAMS: usize = 1024;

/// How much a member may put into one frame.
#[derive(Clone, Copy)]
pub(crate) enum FrameSize {
    /// One packet of at most 1,500 bytes.
    Small,
    /// A batch of packets of up to 64 KiB.
    Batched,
}

/// A TCP connection as one of its two ends sees it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ConnectionEnd {
    pub(crate) local: SocketAddrV4,
    pub(crate) remote: SocketAddrV4,
}

impl ConnectionEnd {
    pub(crate) fn other_end(self) -> Self {
        Self {
            local: self.remote,
            remote: self.local,
        }
    }
}

/// What the switch needs to know about a frame. A port is 0 if the frame has none.
#[derive(Clone, Copy, Debug)]
pub struct Headers {
    pub source: SocketAddrV4,
    pub destination: SocketAddrV4,
    pub(crate) tcp: Option<TcpKind>,
    /// The IP identification of the datagram, if this frame is a fragment.
    datagram_id: Option<u16>,
}

/// What a TCP segment means for its connection.
#[derive(Clone, Copy, Debug)]
pub(crate) enum TcpKind {
    /// The first segment of a connection, which is the only one that acknowledges nothing.
    Open,
    Reset,
    /// A segment that neither opens nor resets a connection. Holds the sequence number that the
    /// sender expects next.
    Acknowledge(u32),
}

impl TcpKind {
    fn from_header(header: &TcpHeaderSlice<'_>) -> Self {
        if header.rst() {
            Self::Reset
        } else if header.ack() {
            Self::Acknowledge(header.acknowledgment_number())
        } else {
            Self::Open
        }
    }
}

impl Headers {
    /// Parses a frame. Returns `None` if its IPv4, TCP or UDP header is invalid.
    pub fn parse(frame: &[u8]) -> Option<Self> {
        let packet = frame.get(PACKET_OFFSET..)?;
        let ip = Ipv4HeaderSlice::from_slice(packet).ok()?;
        let mut headers = Self {
            source: SocketAddrV4::new(ip.source_addr(), 0),
            destination: SocketAddrV4::new(ip.destination_addr(), 0),
            tcp: None,
            datagram_id: ip.is_fragmenting_payload().then(|| ip.identification()),
        };

        // Only the first fragment of a datagram has the header with the ports.
        if ip.fragments_offset().value() != 0 {
            return Some(headers);
        }

        let payload = &packet[ip.slice().len()..];
        match ip.protocol() {
            IpNumber::UDP => {
                let udp = UdpHeaderSlice::from_slice(payload).ok()?;
                headers.source.set_port(udp.source_port());
                headers.destination.set_port(udp.destination_port());
            }
            IpNumber::TCP => {
                let tcp = TcpHeaderSlice::from_slice(payload).ok()?;
                headers.source.set_port(tcp.source_port());
                headers.destination.set_port(tcp.destination_port());
                headers.tcp = Some(TcpKind::from_header(&tcp));
            }
            _ => {}
        }
        Some(headers)
    }

    pub(crate) fn ports(&self) -> [u16; 2] {
        [self.source.port(), self.destination.port()]
    }

    fn is_same_datagram(&self, other: &Self) -> bool {
        self.datagram_id == other.datagram_id
            && self.source.ip() == other.source.ip()
            && self.destination.ip() == other.destination.ip()
    }
}

/// Returns the IP packet of a frame that [`Headers::parse`] accepts.
pub(crate) fn ip_packet(frame: &[u8]) -> &[u8] {
    &frame[PACKET_OFFSET..]
}

/// The headers of recent first fragments. Only the first fragment of a datagram contains the ports,
/// so later fragments look them up here. A rule for a port then matches all fragments.
#[derive(Default)]
pub(crate) struct FirstFragments {
    newest_first: VecDeque<Headers>,
}

impl FirstFragments {
    /// Returns the headers of a frame, with its ports. A later fragment has no ports, so it gets
    /// the headers of its first fragment, if those are still remembered.
    pub(crate) fn complete_ports(&mut self, headers: Headers) -> Headers {
        let is_fragment = headers.datagram_id.is_some();
        if !is_fragment {
            return headers;
        }

        let is_first_fragment = headers.ports() != [0, 0];
        if is_first_fragment {
            self.newest_first.truncate(MAX_EARLIER_DATAGRAMS);
            self.newest_first.push_front(headers);
            return headers;
        }

        self.newest_first
            .iter()
            .copied()
            .find(|first| first.is_same_datagram(&headers))
            .unwrap_or(headers)
    }
}

/// The kind of a TCP segment that the switch sends itself, with its sequence number.
#[derive(Clone, Copy)]
pub enum Segment {
    Syn,
    Ack(u32),
    Rst(u32),
}

/// Builds the frame of a TCP segment without data.
pub fn build_segment(from: SocketAddrV4, to: SocketAddrV4, kind: Segment) -> Vec<u8> {
    let ethernet = PacketBuilder::ethernet2(MAC, MAC);
    let ip = ethernet.ipv4(from.ip().octets(), to.ip().octets(), TIME_TO_LIVE);

    let window_size = 0;
    let with_sequence = |sequence| ip.tcp(from.port(), to.port(), sequence, window_size);
    let tcp = match kind {
        Segment::Syn => with_sequence(0).syn(),
        Segment::Ack(sequence) => with_sequence(sequence).ack(0),
        Segment::Rst(sequence) => with_sequence(sequence).rst(),
    };

    // A `virtio_net_hdr` of zeroes says that the packet is complete, with its checksums.
    let mut frame = vec![0; VIRTIO_HEADER_BYTES];
    tcp.write(&mut frame, &[])
        .expect("a vector takes a segment without data");
    frame
}
