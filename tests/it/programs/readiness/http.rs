//! `Ready::Http`: the status of a URL says when a program is ready.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};

use super::ready::{becomes_ready, text, times_out};
use super::*;

/// Prints each request, and answers it with the content of a file.
#[test]
#[ignore = "run by the tests of this file"]
fn driven_server() {
    for stream in TcpListener::bind(variable("PEER_TEST_ADDRESS"))
        .unwrap()
        .incoming()
    {
        let mut stream = stream.unwrap();
        let lines = BufReader::new(&stream)
            .lines()
            .map_while(Result::ok)
            .take_while(|line| !line.is_empty());
        println!("{}", lines.collect::<Vec<_>>().join("|"));
        // Fails if the client only connected.
        let _ = stream.write_all(&std::fs::read(variable("PEER_TEST_RESPONSE")).unwrap());
    }
}

/// The options of a server at `address`, whose response is the file `response` in `folder`.
fn server(folder: &Folder, address: &str, response: &str) -> StartOptions {
    std::fs::write(folder.path("response"), response).unwrap();
    let script = r#"exec "$1" --ignored --exact program::http::driven_server --nocapture"#;
    shell(script, [text(&std::env::current_exe().unwrap())]).env([
        ("PEER_TEST_ADDRESS", address),
        ("PEER_TEST_RESPONSE", text(&folder.path("response"))),
    ])
}

const LOADING: &str = "HTTP/1.1 503 Loading\r\nContent-Length: 0\r\n\r\n";

#[peer_test]
async fn a_server_is_ready_when_its_status_says_so() -> peer::Result {
    let (folder, port) = (Folder::new(), peer::free_port()?);
    let options = server(&folder, &format!("127.0.0.1:{port}"), LOADING);
    let options = options.ready(Ready::Http(format!(
        "me:secret@localhost:{port}/health?full"
    )));
    let respond = || {
        std::fs::write(
            folder.path("response"),
            "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.0 204\r\n",
        )
        .unwrap()
    };
    let peer = becomes_ready(options, respond).await?;
    printed(
        &peer,
        &format!("GET /health?full HTTP/1.1|Host: localhost:{port}|"),
    )
    .await;
    peer.wait_for_line("|Authorization: Basic bWU6c2VjcmV0|")
        .await?;
    printed(&peer, "|Authorization: Basic ***|").await;
    assert!(!format!("{:?}", peer.options()).contains("secret"));
    Ok(())
}

#[peer_test]
async fn another_status_can_mean_ready() -> peer::Result {
    let (folder, address) = (Folder::new(), format!("127.0.0.1:{}", peer::free_port()?));
    let options = server(&folder, &address, "HTTP/1.1 401 Unauthorized\r\n\r\n");
    let peer = peer::start_link(patient(options.ready(Ready::HttpStatus(&address, 401)))).await?;
    Ok(peer.restart().await?)
}

/// Only these words tell a closed connection from the other reasons for a time-out.
const NO_STATUS: &str = "closed the connection without a status";

#[peer_test]
async fn a_time_out_reports_the_last_response() -> peer::Result {
    let (folder, address) = (Folder::new(), format!("127.0.0.1:{}", peer::free_port()?));
    let cases: [(Ready, &str, &[&str]); 5] = [
        (
            Ready::Http(&address),
            LOADING,
            &[
                "a status from 200 to 299 of",
                "the last status: 503 Loading",
            ],
        ),
        (
            Ready::Http(&address),
            "HTTP/1.1 302 Found\r\n\r\n",
            &["302 Found", "`Ready::HttpStatus(url, 302)`"],
        ),
        (
            Ready::HttpStatus(&address, 204),
            "HTTP/1.1 200 OK\r\n\r\n",
            &["the status 204 of", "200 OK"],
        ),
        (
            Ready::Http(&address),
            "-ERR unknown command\r\n",
            &["not HTTP/1: \"-ERR unknown command"],
        ),
        (Ready::Http(&address), "", &[NO_STATUS]),
    ];
    for (ready, response, said) in cases {
        times_out(server(&folder, &address, response).ready(ready), said).await;
    }
    Ok(())
}

/// A server that behaves as `PEER_TEST_MANNER` says.
#[test]
#[ignore = "run by the tests of this file"]
fn driven_odd_server() {
    const SETTINGS: &[u8] = b"\0\0\0\x04\0\0\0\0\0";
    const REFUSAL: &[u8] = b"HTTP/1.0 400 Bad Request\r\n\r\n";
    let (manner, mut held) = (variable("PEER_TEST_MANNER"), Vec::<TcpStream>::new());
    for (number, stream) in TcpListener::bind(variable("PEER_TEST_ADDRESS"))
        .unwrap()
        .incoming()
        .enumerate()
    {
        let (mut stream, mut request) = (stream.unwrap(), [0; 1024]);
        // The client may have given up, here and at the reply.
        let _ = stream.read(&mut request);
        let reply: &[u8] = match (&*manner, request[0]) {
            ("hangs", _) if number == 0 => LOADING.as_bytes(),
            ("slow", _) if number == 1 => {
                held[0].write_all(b"HTTP/1.1 200 OK\r\n\r\n").unwrap();
                b""
            }
            ("forgets", _) if number > 0 => b"HTTP/1.1 200 OK\r\n\r\n",
            ("hangs" | "slow" | "forgets", _) => {
                held.push(stream);
                continue;
            }
            ("chokes", 0x16) => panic!("choked"),
            ("tls alert", _) => b"\x15\x03\x03\0\x02\x02\x32",
            ("tls closes" | "tls 400", 0x16) => b"\x16\x03\x03",
            ("tls 400" | "plain 400", _) | ("both close", 0x16) => REFUSAL,
            ("h2 first", _) | ("h2 closes" | "both close", b'P') => SETTINGS,
            _ => b"",
        };
        let _ = stream.write_all(reply);
    }
}

/// The options of `driven_odd_server`, and its port.
fn odd_server(manner: &str) -> peer::Result<(StartOptions, u16)> {
    let port = peer::free_port()?;
    let address = format!("127.0.0.1:{port}");
    let script = r#"exec "$1" --ignored --exact program::http::driven_odd_server --nocapture"#;
    let options = shell(script, [text(&std::env::current_exe()?)]).ready(Ready::Http(&address));
    Ok((
        options.env([
            ("PEER_TEST_ADDRESS", &*address),
            ("PEER_TEST_MANNER", manner),
        ]),
        port,
    ))
}

#[peer_test]
async fn a_request_that_is_open_at_the_kill_had_no_answer() -> peer::Result {
    let said = [
        "a request had no answer after",
        "before that, ",
        "503 Loading",
        "why the server does not",
    ];
    let error = times_out(odd_server("hangs")?.0, &said).await;
    assert!(!error.to_string().contains("closed"), "{error}");
    Ok(())
}

#[peer_test]
async fn both_a_slow_request_and_the_one_after_a_lost_request_count() -> peer::Result {
    let start = |(options, _): (StartOptions, u16)| {
        peer::start_link(options.wait_boot(WaitBoot::For(DEADLINE)))
    };
    tokio::try_join!(start(odd_server("slow")?), start(odd_server("forgets")?))?;
    Ok(())
}

#[peer_test]
async fn a_time_out_names_tls_and_http2() -> peer::Result {
    for manner in [
        "tls alert",
        "tls closes",
        "tls 400",
        "h2 first",
        "h2 closes",
    ] {
        let (options, port) = odd_server(manner)?;
        let protocol = if manner.starts_with("tls") {
            "expects TLS"
        } else {
            "only HTTP/2"
        };
        let error = times_out(options, &[protocol, &format!("use `Ready::Tcp({port})`")]).await;
        assert!(!error.to_string().contains("wait_boot"), "{error}");
    }
    for (manner, said) in [
        ("plain 400", "`Ready::HttpStatus(url, 400)`"),
        ("both close", NO_STATUS),
    ] {
        let error = times_out(odd_server(manner)?.0, &[said]).await.to_string();
        assert!(
            !error.contains("TLS") && !error.contains("HTTP/2"),
            "{error}"
        );
    }
    Ok(())
}

#[peer_test]
async fn the_effect_of_a_greeting_is_not_part_of_the_error() -> peer::Result {
    let error = times_out(odd_server("chokes")?.0, &[NO_STATUS])
        .await
        .to_string();
    assert!(!error.contains("choked"), "{error}");
    Ok(())
}

#[peer_test]
async fn an_earlier_server_is_refused_whatever_it_answers() -> peer::Result {
    let port = peer::free_port()?;
    let _earlier = TcpListener::bind(("127.0.0.1", port))?;
    for host in ["127.0.0.1", "localhost", "0.0.0.0"] {
        let options =
            shell("exec sleep 1000", []).ready(Ready::Http(format!("http://{host}:{port}/")));
        let error = refused(peer::start_link(options)).await;
        assert!(error.is_bad_option(), "{error}");
        says(
            &error,
            &[&format!("{} 127.0.0.1:{port}", wording::ALREADY_LISTENS)],
        );
    }
    Ok(())
}

#[peer_test]
async fn what_cannot_work_is_refused_by_name() {
    let elsewhere = |ready| {
        shell("", [])
            .on(peer::Host::ssh("never-contacted.invalid"))
            .ready(ready)
    };
    for (options, said) in [
        (
            shell("", []).ready(Ready::Http("https://localhost:1/")),
            "does not speak TLS; use `Ready::Tcp`",
        ),
        (
            shell("", []).ready(Ready::Http("/health")),
            "write a URL such as",
        ),
        (
            shell("", []).ready(Ready::HttpStatus("localhost:1", 2000)),
            "between 200 and 599",
        ),
        (shell("", []).ready(Ready::Unix("")), "the path is empty"),
        (shell("", []).ready(Ready::Unix("a\0b")), "NUL byte"),
        (elsewhere(Ready::Http("[::1]:1")), "it checks this machine"),
        (elsewhere(Ready::Unix("socket")), "it checks this machine"),
    ] {
        let error = refused(peer::start_link(options)).await;
        assert!(error.is_bad_option(), "{error}");
        says(&error, &["`ready: ", said]);
    }
}
