//! Makes a server misbehave, and then makes a request. The variables `SERVER`, `WAY` and `REQUEST`
//! say how.
//!
//! The test executable and the example `own_main` share this file.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener};

use peer::prelude::*;
use peer::{Start, block_on};
use support::{DEADLINE, variable};

/// Plays the scenario with a peer that `start` starts from the options `server`.
pub(crate) fn play(server: StartOptions, start: fn(StartOptions) -> Start) -> Peer {
    // The connections stay open, so that the server sees nothing of the end of the test.
    let listener = Box::leak(Box::new(
        TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap(),
    ));
    let port = listener.local_addr().unwrap().port();
    let options = server
        .args([port.to_string()])
        .ready(Ready::Line("ready"))
        .wait_boot(WaitBoot::For(DEADLINE));
    let peer = block_on(start(options)).unwrap();
    let connection = Box::leak(Box::new(listener.accept().unwrap().0));
    let way = variable("WAY");
    let (way, announcement) = way.split_once(' ').unwrap_or((&way, ""));
    connection.write_all(way.as_bytes()).unwrap();
    if announcement.is_empty() {
        // The acknowledgement, the end of the connection, or its reset.
        let _ = connection.read(&mut [0]);
    } else {
        block_on(peer.wait_for_line(announcement).timeout(DEADLINE)).unwrap();
    }
    if way == "0" {
        block_on(eventually(DEADLINE, async || {
            format!("{peer:?}").contains("Down(")
        }))
        .unwrap();
    }
    request(&peer);
    peer
}

/// The program that the variable `SERVER` names, with one argument in each further line.
pub(crate) fn server() -> StartOptions {
    let words = variable("SERVER");
    let (program, arguments) = words.split_once('\n').unwrap_or((&words, ""));
    StartOptions::new().program((program, arguments.lines()))
}

pub(crate) fn request(peer: &Peer) {
    let _ = match &*variable("REQUEST") {
        "kill" => block_on(peer.kill()),
        "stop" => block_on(peer.stop()),
        "restart" => block_on(peer.restart()),
        _ => Ok(()),
    };
}
