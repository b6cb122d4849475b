//! Keeps the most recent packets of a network, and exports them as a pcapng file.

use std::collections::VecDeque;
use std::time::{Duration, SystemTime};

/// How many packets are kept.
const PACKETS: usize = 10_000;
/// How many bytes of each packet are kept.
const BYTES: usize = 256;

const SECTION_BLOCK: u32 = 0x0a0d_0d0a;
const INTERFACE_BLOCK: u32 = 1;
const PACKET_BLOCK: u32 = 6;
const BYTE_ORDER_MAGIC: u32 = 0x1a2b_3c4d;
const LINKTYPE_RAW: u32 = 101;
const COMMENT_OPTION: u32 = 1;

#[derive(Default)]
pub(crate) struct Capture(VecDeque<Record>);

struct Record {
    /// The capture time, as a duration since the Unix epoch.
    at: Duration,
    length: usize,
    start: Vec<u8>,
    comment: Option<&'static str>,
}

impl Capture {
    pub(crate) fn add(&mut self, packet: &[u8], comment: Option<&'static str>) {
        if self.0.len() == PACKETS {
            self.0.pop_front();
        }
        let (at, length) = (
            SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default(),
            packet.len(),
        );
        self.0.push_back(Record {
            at,
            length,
            start: packet[..length.min(BYTES)].to_vec(),
            comment,
        });
    }

    pub(crate) fn file(&self) -> Vec<u8> {
        // The section header declares format version 1.0 and an unknown section length.
        let mut file = block(
            SECTION_BLOCK,
            &words(&[BYTE_ORDER_MAGIC, 1, u32::MAX, u32::MAX], &[]),
        );
        file.extend(block(
            INTERFACE_BLOCK,
            &words(&[LINKTYPE_RAW, BYTES as u32], &[]),
        ));
        for Record {
            at,
            length,
            start,
            comment,
        } in &self.0
        {
            let micros = at.as_micros();
            let mut body = words(
                &[
                    0,
                    (micros >> 32) as u32,
                    micros as u32,
                    start.len() as u32,
                    *length as u32,
                ],
                start,
            );
            if let Some(comment) = comment {
                body.extend(words(
                    &[COMMENT_OPTION | (comment.len() as u32) << 16],
                    comment.as_bytes(),
                ));
                body.extend([0; 4]); // The end of the options.
            }
            file.extend(block(PACKET_BLOCK, &body));
        }
        file
    }
}

/// Encodes `numbers` as little-endian words, appends `bytes`, and pads the result to a multiple of
/// 32 bits.
fn words(numbers: &[u32], bytes: &[u8]) -> Vec<u8> {
    let mut all: Vec<u8> = numbers
        .iter()
        .flat_map(|number| number.to_le_bytes())
        .collect();
    all.extend_from_slice(bytes);
    all.resize(all.len().next_multiple_of(4), 0);
    all
}

fn block(kind: u32, body: &[u8]) -> Vec<u8> {
    let length = (body.len() as u32 + 12).to_le_bytes();
    [&kind.to_le_bytes(), &length, body, &length].concat()
}
