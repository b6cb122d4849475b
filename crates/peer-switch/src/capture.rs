//! Keeps the most recent packets of a network, and exports them as a pcapng file.
//!
//! A pcapng file is a sequence of blocks. Each block consists of 32-bit words: its type, its length
//! in bytes, its body, and its length again.
//!
//! ```text
//! section header     the byte order and the version of the format
//! interface          says that the packets are raw IP packets
//! packet             the time, the length, the first bytes, and a comment such as "dropped: cut"
//! packet             ...
//! ```

use std::collections::VecDeque;
use std::time::{Duration, SystemTime};

/// How many packets are kept.
const MAX_PACKETS: usize = 10_000;
/// How many bytes of each packet are kept.
const MAX_BYTES_PER_PACKET: usize = 256;

// The constants of the pcapng format.
const SECTION_BLOCK: u32 = 0x0a0d_0d0a;
const INTERFACE_BLOCK: u32 = 1;
const PACKET_BLOCK: u32 = 6;
const BYTE_ORDER_MAGIC: u32 = 0x1a2b_3c4d;
/// The major version 1 is in the lower half, and the minor version 0 in the upper half.
const VERSION_1_0: u32 = 1;
const LINKTYPE_RAW: u32 = 101;
const COMMENT_OPTION: u32 = 1;
const END_OF_OPTIONS: u32 = 0;

const WORD_BYTES: usize = size_of::<u32>();

#[derive(Default)]
pub(crate) struct Capture {
    packets: VecDeque<CapturedPacket>,
}

struct CapturedPacket {
    /// The capture time, as a duration since the Unix epoch.
    time: Duration,
    original_length: usize,
    first_bytes: Vec<u8>,
    comment: Option<&'static str>,
}

impl Capture {
    pub(crate) fn add(&mut self, packet: &[u8], comment: Option<&'static str>) {
        if self.packets.len() == MAX_PACKETS {
            self.packets.pop_front();
        }

        let kept_length = packet.len().min(MAX_BYTES_PER_PACKET);
        self.packets.push_back(CapturedPacket {
            time: SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default(),
            original_length: packet.len(),
            first_bytes: packet[..kept_length].to_vec(),
            comment,
        });
    }

    pub(crate) fn to_pcapng(&self) -> Vec<u8> {
        let mut file = Vec::new();

        // The last two words are the length of the section. A length of -1 means "unknown".
        let section = encode_words(&[BYTE_ORDER_MAGIC, VERSION_1_0, u32::MAX, u32::MAX]);
        push_block(&mut file, SECTION_BLOCK, &section);

        let interface = encode_words(&[LINKTYPE_RAW, MAX_BYTES_PER_PACKET as u32]);
        push_block(&mut file, INTERFACE_BLOCK, &interface);

        for packet in &self.packets {
            push_block(&mut file, PACKET_BLOCK, &packet.block_body());
        }
        file
    }
}

impl CapturedPacket {
    fn block_body(&self) -> Vec<u8> {
        let interface_id = 0;
        let micros = self.time.as_micros();
        let mut body = encode_words(&[
            interface_id,
            (micros >> 32) as u32,
            micros as u32,
            self.first_bytes.len() as u32,
            self.original_length as u32,
        ]);
        push_padded(&mut body, &self.first_bytes);

        if let Some(comment) = self.comment {
            // An option begins with its code and its length, which have 16 bits each.
            let option_header = COMMENT_OPTION | ((comment.len() as u32) << 16);
            body.extend(option_header.to_le_bytes());
            push_padded(&mut body, comment.as_bytes());
            body.extend(END_OF_OPTIONS.to_le_bytes());
        }
        body
    }
}

fn encode_words(words: &[u32]) -> Vec<u8> {
    words.iter().flat_map(|word| word.to_le_bytes()).collect()
}

/// Appends `bytes`, and pads the buffer to a whole number of words.
fn push_padded(buffer: &mut Vec<u8>, bytes: &[u8]) {
    buffer.extend_from_slice(bytes);
    buffer.resize(buffer.len().next_multiple_of(WORD_BYTES), 0);
}

fn push_block(file: &mut Vec<u8>, block_type: u32, body: &[u8]) {
    // The length includes the three words around the body.
    let length = (body.len() + 3 * WORD_BYTES) as u32;
    file.extend(block_type.to_le_bytes());
    file.extend(length.to_le_bytes());
    file.extend_from_slice(body);
    file.extend(length.to_le_bytes());
}
