//! Reads the kernel's statistics of a TCP socket.

use std::io;
use std::os::fd::{AsRawFd, BorrowedFd};

/// The beginning of `struct tcp_info` in `linux/tcp.h`, with the kernel's names. Old releases of
/// `libc` lack the later fields. A field that the running kernel lacks is 0.
#[derive(Debug, Default)]
#[repr(C)]
pub struct TcpInfo {
    /// The state of the connection, such as [`Self::ESTABLISHED`].
    pub state: u8,
    _options: [u8; 7],
    _timeouts_and_sizes: [u32; 4],
    /// The number of segments that were sent, but not acknowledged yet.
    pub unacked: u32,
    _losses: [u32; 4],
    /// The milliseconds since data was last sent. All times are multiples of the kernel's tick.
    pub last_data_sent: u32,
    _last_ack_sent: u32,
    /// The milliseconds since data last arrived.
    pub last_data_recv: u32,
    /// The milliseconds since an acknowledgement last arrived, with or without data.
    pub last_ack_recv: u32,
    _path_metrics: [u32; 10],
    /// The number of segments that were sent again.
    pub total_retrans: u32,
    _pacing_rates: [u64; 2],
    _bytes_acked: u64,
    /// The bytes that have arrived.
    pub bytes_received: u64,
    _segments: [u32; 2],
    /// The bytes that the program has written, but that the kernel still holds back.
    pub notsent_bytes: u32,
    _min_rtt: u32,
    /// The number of segments with data that have arrived.
    pub data_segs_in: u32,
    /// The number of segments with data that were sent, including retransmissions.
    pub data_segs_out: u32,
    _delivery_rate_and_times: [u64; 4],
    _delivered: [u32; 2],
    bytes_sent: u64,
    bytes_retrans: u64,
}

impl TcpInfo {
    /// Both ends can send.
    pub const ESTABLISHED: u8 = 1;
    /// This end is connecting.
    pub const SYN_SENT: u8 = 2;
    /// This end has stopped sending, and the other end has not acknowledged that yet.
    pub const FIN_WAIT1: u8 = 4;
    /// This end has stopped sending, and the other end can still send.
    pub const FIN_WAIT2: u8 = 5;

    /// Reads the statistics of `socket`. Fails if it is not a TCP socket.
    pub fn read(socket: BorrowedFd<'_>) -> io::Result<Self> {
        let mut info = Self::default();
        let mut size = size_of::<Self>() as libc::socklen_t;
        // SAFETY: the kernel writes at most `size` bytes, and `TcpInfo` consists of integers.
        let status = unsafe {
            libc::getsockopt(
                socket.as_raw_fd(),
                libc::IPPROTO_TCP,
                libc::TCP_INFO,
                (&raw mut info).cast(),
                &raw mut size,
            )
        };
        if status != 0 {
            return Err(io::Error::last_os_error());
        }
        Ok(info)
    }

    /// Returns the bytes that were sent, not counting retransmissions.
    pub fn bytes_sent_once(&self) -> u64 {
        self.bytes_sent.saturating_sub(self.bytes_retrans)
    }
}
