//! Parses and builds the frames exchanged between a member and the switch. Each consists of a
//! `virtio_net_hdr`, an Ethernet header, and an IPv4 packet.

use std::collections::VecDeque;
use std::net::SocketAddrV4;

use etherparse::{
    Ethernet2Header, IpNumber, Ipv4HeaderSlice, PacketBuilder, TcpHeaderSlice, UdpHeaderSlice,
};

/// The Ethernet address that all members share. The switch forwards by IP address, so members do
/// not need ARP. This matters because all namespaces share one small kernel ARP table, which 33
/// connected nodes would fill.
pub(crate) const MAC: [u8; 6] = [0x02, 0, 0, 0, 0, 1];
const VIRTIO_HEADER: usize = 10;
/// The offset of the IP packet within a frame.
pub(crate) const PACKET: usize = VIRTIO_HEADER + Ethernet2Header::LEN;
pub(crate) const LONGEST: usize = PACKET + u16::MAX as usize;

/// What the switch needs to know about a frame. A port is 0 if the frame has none.
#[derive(Clone, Copy, Debug)]
pub struct Headers {
    pub source: SocketAddrV4,
    pub destination: SocketAddrV4,
    pub(crate) tcp: Option<Tcp>,
    /// The IP identification of the datagram, if this frame is a fragment.
    datagram: Option<u16>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Tcp {
    Open,
    Reset,
    /// A segment that neither opens nor resets a connection. Holds the sequence number that the
    /// sender expects next.
    Acknowledge(u32),
}

impl Headers {
    pub fn of(frame: &[u8]) -> Option<Self> {
        let packet = frame.get(PACKET..)?;
        let ip = Ipv4HeaderSlice::from_slice(packet).ok()?;
        let payload = &packet[ip.slice().len()..];
        let (from, to, tcp) = match ip.protocol() {
            _ if ip.fragments_offset().value() != 0 => (0, 0, None),
            IpNumber::UDP => {
                let udp = UdpHeaderSlice::from_slice(payload).ok()?;
                (udp.source_port(), udp.destination_port(), None)
            }
            IpNumber::TCP => {
                let tcp = TcpHeaderSlice::from_slice(payload).ok()?;
                let kind = match (tcp.rst(), tcp.ack()) {
                    (true, _) => Tcp::Reset,
                    (false, true) => Tcp::Acknowledge(tcp.acknowledgment_number()),
                    (false, false) => Tcp::Open,
                };
                (tcp.source_port(), tcp.destination_port(), Some(kind))
            }
            _ => (0, 0, None),
        };
        let datagram = ip.is_fragmenting_payload().then(|| ip.identification());
        let source = SocketAddrV4::new(ip.source_addr(), from);
        Some(Self {
            source,
            destination: SocketAddrV4::new(ip.destination_addr(), to),
            tcp,
            datagram,
        })
    }

    pub(crate) fn ports(&self) -> [u16; 2] {
        [self.source.port(), self.destination.port()]
    }
}

/// The headers of recent first fragments. Only the first fragment of a datagram contains the ports,
/// so later fragments look them up here.
#[derive(Default)]
pub(crate) struct Fragments(VecDeque<Headers>);

impl Fragments {
    const KEPT: usize = 1024;

    pub(crate) fn with_ports(&mut self, headers: Headers) -> Headers {
        let key = |it: &Headers| (it.datagram, *it.source.ip(), *it.destination.ip());
        match (headers.datagram, headers.ports()) {
            (None, _) => headers,
            (Some(_), [0, 0]) => self
                .0
                .iter()
                .copied()
                .find(|first| key(first) == key(&headers))
                .unwrap_or(headers),
            (Some(_), _) => {
                self.0.truncate(Self::KEPT);
                self.0.push_front(headers);
                headers
            }
        }
    }
}

/// The kind of a TCP segment that the switch sends itself, with its sequence number.
#[derive(Clone, Copy)]
pub enum Segment {
    Syn,
    Ack(u32),
    Rst(u32),
}

/// Builds a TCP segment without data.
pub fn segment(from: SocketAddrV4, to: SocketAddrV4, kind: Segment) -> Vec<u8> {
    let ip = PacketBuilder::ethernet2(MAC, MAC).ipv4(from.ip().octets(), to.ip().octets(), 64);
    let tcp = |sequence| ip.tcp(from.port(), to.port(), sequence, 0);
    let mut frame = vec![0; VIRTIO_HEADER];
    let tcp = match kind {
        Segment::Syn => tcp(0).syn(),
        Segment::Ack(sequence) => tcp(sequence).ack(0),
        Segment::Rst(sequence) => tcp(sequence).rst(),
    };
    tcp.write(&mut frame, &[])
        .expect("a vector takes a segment without data");
    frame
}
