//! Fuzzes the parsers of `peer::servers`: URLs, the replies of Redis, and migrations.
#![no_main]
#![allow(
    dead_code,
    reason = "only the parsers of the included files are called"
)]

// Stands for `peer::Error`.
use std::io::Error;

// Stands for `peer::secrets`.
use peer_base::text::secrets;

#[path = "../../src/servers/error.rs"]
mod error;
#[path = "../../src/servers/redis/reply.rs"]
mod reply;
#[path = "../../src/servers/postgres/script.rs"]
mod script;
#[path = "../../src/servers/url.rs"]
mod url;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    let text = String::from_utf8_lossy(input);
    if let Ok(url) = url::Url::parse(&text, &["postgres", "redis"], 1) {
        drop(url.for_libpq().complete());
    }
    drop(reply::read_reply(&mut &input[..]));
    assert!(script::up_section(input).len() <= input.len());
    assert!(script::check(&text, false).is_ok() || script::check(&text, true).is_err());
});
