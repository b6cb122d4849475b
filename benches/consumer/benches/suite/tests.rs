//! 200 short tests. Each starts a `Redis` of the suite that includes this file, and sends one
//! command.

use std::io::{Read, Write};
use std::net::TcpStream;

fn ping() {
    let redis = crate::Redis::start();
    let mut connection = TcpStream::connect(("127.0.0.1", redis.port)).unwrap();
    connection.write_all(b"PING\r\n").unwrap();
    let mut reply = [0; 5];
    connection.read_exact(&mut reply).unwrap();
    assert_eq!(&reply, b"+PONG");
}

macro_rules! modules {
    ($($module:ident)*) => { $(mod $module { tests!(a b c d e f g h i j); })* };
}

macro_rules! tests {
    ($($test:ident)*) => { $(#[test] fn $test() { super::ping() })* };
}

modules!(a b c d e f g h i j k l m n o p q r s t);
