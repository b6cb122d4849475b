//! Tests for the errors and the memory use of streams. The tests in `fuzz` check that streams
//! decode correctly, and that no input causes a panic.

use super::DEFAULT_FRAME_LIMIT;
use super::frame::{self, FrameStream, StreamItem};

fn fill(stream: &mut FrameStream, mut bytes: &[u8]) {
    while !bytes.is_empty() {
        let unfilled = stream.unfilled_mut();
        let length = unfilled.len().min(bytes.len());
        unfilled[..length].copy_from_slice(&bytes[..length]);
        stream.mark_filled(length);
        bytes = &bytes[length..];
    }
}

#[test]
fn a_frame_beyond_the_limit_is_refused_before_it_is_read() {
    let mut stream = FrameStream::frames(1000);
    fill(&mut stream, b"Segmentation fault");
    let error = stream.next().expect_err("too long").to_string();
    assert!(
        error.contains("1399154541") && error.contains("1000") && error.contains("Segm"),
        "{error}"
    );
}

#[test]
fn a_large_frame_arrives_whole_and_its_room_is_given_back() {
    let mut bytes = Vec::new();
    frame::append(&mut bytes, DEFAULT_FRAME_LIMIT, |out| {
        out.extend(vec![7; 9 << 20])
    })
    .expect("shorter than the limit");

    let mut stream = FrameStream::frames(DEFAULT_FRAME_LIMIT);
    fill(&mut stream, &bytes);
    assert_eq!(stream.next(), Ok(Some(StreamItem::Frame(&bytes[4..]))));
    assert!(stream.unfilled_mut().len() <= 64 << 10);
    assert_eq!(
        frame::append(&mut bytes, 10, |out| out.resize(out.len() + 11, 0)),
        Err(11)
    );
    assert_eq!(
        bytes.len(),
        4 + (9 << 20),
        "a frame that does not fit leaves nothing"
    );
}
