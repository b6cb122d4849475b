//! Options that are refused, and names that are in use.

use std::ffi::OsString;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use peer::prelude::*;
use support::{goes_on, refused, says};

fn options() -> StartOptions {
    StartOptions::new()
}

/// Options that are refused, and what each error contains: option, value, and what to do.
fn bad_options() -> Vec<(StartOptions, [&'static str; 3])> {
    let ms = Duration::from_millis;
    vec![
        (options().name(""), ["option `name", "\"\"", "empty"]),
        (
            options().name("a@b"),
            ["option `name", "\"a@b\"", "option `host`"],
        ),
        (
            options().name("a b"),
            ["option `name", "\"a b\"", "white space"],
        ),
        (
            options().name("a\nb"),
            ["option `name", "\"a\\nb\"", "white space"],
        ),
        (
            options().name("a\u{7}b"),
            ["option `name", "\"a\\u{7}b\"", "control character"],
        ),
        (
            options().name("x".repeat(256)),
            ["option `name", "xxx", "longer than 255 bytes"],
        ),
        (
            options().name("ä".repeat(128)),
            ["option `name", "äää", "longer than 255 bytes"],
        ),
        (options().host(""), ["option `host", "\"\"", "empty"]),
        (
            options().host("a b"),
            ["option `host", "\"a b\"", "white space"],
        ),
        (options().host("a@b"), ["option `host", "\"a@b\"", "`@`"]),
        (
            options().host("db1").longnames(true),
            ["option `host", "\"db1\"", "needs a domain"],
        ),
        (
            options().host("db1.test").longnames(false),
            ["option `host", "\"db1.test\"", "no domain"],
        ),
        (options().exec(""), ["option `exec", "\"\"", "empty"]),
        (
            options().exec("a\0b"),
            ["option `exec", "a\\0b", "NUL byte"],
        ),
        (
            options().exec(("sh", ["a\0b"])),
            ["option `exec", "a\\0b", "NUL byte"],
        ),
        (
            options().args(["ok", "a\0b"]),
            ["option `args", "\"a\\0b\"", "NUL byte"],
        ),
        (
            options().env([("", "x")]),
            ["option `env", "\"\"", "must not be empty"],
        ),
        (
            options().env([("A=B", "x")]),
            ["option `env", "\"A=B\"", "contain `=`"],
        ),
        (
            options().env([("A\0B", "x")]),
            ["option `env", "\"A\\0B\"", "NUL byte"],
        ),
        (
            options().env([("A", "x\0y")]),
            ["option `env", "\"A\"", "value contains a NUL byte"],
        ),
        (
            options().shutdown(Shutdown::HaltWithin(ms(999))),
            ["option `shutdown", "HaltWithin(999ms)", "at least 1s"],
        ),
        (
            options().shutdown(Shutdown::Graceful(ms(0))),
            ["option `shutdown", "Graceful(0ns)", "peer::UNLIMITED"],
        ),
        (
            options().detached(false),
            ["option `detached", "false", "Connection::Tcp(0)"],
        ),
        (
            options().frame_limit(0),
            ["option `frame_limit", "0", "4096"],
        ),
        (
            options().frame_limit(4095),
            ["option `frame_limit", "4095", "4096"],
        ),
        (
            options().frame_limit(usize::MAX),
            ["option `frame_limit", "18446744073709551615", "4294967295"],
        ),
    ]
}

#[peer_test(nodes = 1)]
async fn options_out_of_range_are_refused_before_anything_is_spawned(nodes: Nodes) {
    for (options, expected) in bad_options() {
        let text = options.to_string();
        for start in [
            peer::start(options.clone()),
            peer::start_link(options.clone()),
            // This names an unnamed peer, which must not hide the bad option.
            ct_peer!(options),
        ] {
            let error = refused(start).await;
            assert!(error.is_bad_option(), "{text}: {error}");
            assert!(!error.is_boot_failed(), "{text}: {error}");
            assert_eq!(error.node(), None, "{text}: {error}");
            says(&error, &expected);
        }
    }
    goes_on(&nodes[0]).await;
}

#[peer_test]
async fn the_limits_themselves_are_accepted() -> peer::Result {
    let name = format!("{}-{}", peer::random_name("x"), "x".repeat(255));
    let options = options()
        .name(&name[..255])
        .shutdown(Shutdown::HaltWithin(Duration::from_secs(1)))
        .frame_limit(4096)
        .env([("EMPTY", "")])
        .host("db1.test");
    let peer = peer::start_link(options).await?;
    assert_eq!(peer.name().len(), 255);
    assert!(peer.node().ends_with("@db1.test"));
    goes_on(&peer).await;
    peer.stop().await?;
    Ok(())
}

#[peer_test]
async fn an_address_that_is_not_ours_is_refused() {
    // 203.0.113.0/24 is reserved for documentation.
    let connection = Connection::TcpAt(IpAddr::V4(Ipv4Addr::new(203, 0, 113, 1)), 0);
    let error = refused(peer::start(options().connection(connection))).await;
    assert!(error.is_bad_option());
    says(&error, &["option `connection", "203.0.113.1"]);
}

/// Starts a peer of this node. Returns the message of the error if the name is in use.
#[remote]
async fn start_named(name: String) -> Result<(), String> {
    match peer::start(StartOptions::new().name(name)).await {
        Ok(_) => Ok(()),
        Err(error) => {
            assert!(error.is_name_in_use(), "{error}");
            Err(error.to_string())
        }
    }
}

#[peer_test(nodes = 2)]
async fn a_name_in_use_in_another_process_is_refused_too(nodes: Nodes) -> peer::Result {
    let name = ct_peer_name!();
    assert_eq!(nodes[0].call(start_named, (name.clone(),)).await?, Ok(()));

    let error = refused(ct_peer!({ name: name.clone() })).await;
    assert!(error.is_name_in_use(), "{error}");
    let in_other_node = nodes[1].call(start_named, (name.clone(),)).await?;
    says(in_other_node.unwrap_err(), &["option `name", &name]);

    // The name is free when its holder has ended.
    nodes[0].stop().await?;
    assert_eq!(nodes[1].call(start_named, (name,)).await?, Ok(()));
    Ok(())
}

#[peer_test(nodes = 1)]
async fn input_that_was_not_asked_for_is_refused(nodes: Nodes) {
    let input_error = nodes[0].input("x").unwrap_err();
    let end_error = nodes[0].end_input().unwrap_err();
    for error in [input_error, end_error] {
        assert!(error.is_bad_option());
        says(&error, &[&nodes[0].node(), "input", "Input::Fed"]);
    }
    goes_on(&nodes[0]).await;
}

#[peer_test]
async fn post_process_args_must_keep_the_node_argument() {
    // Without that argument the executable would run its tests, which would start it again.
    let error = refused(ct_peer!({ post_process_args: |_| vec!["--list".into()] })).await;
    assert!(error.is_bad_option(), "{error}");
    says(&error, &["`post_process_args` returned", "--peer-node="]);
}

#[peer_test]
async fn errors_caused_by_post_process_args_name_it() {
    let add_nul_byte = |mut args: Vec<OsString>| {
        args.push("a\0b".into());
        args
    };
    let error = refused(ct_peer!({ post_process_args: add_nul_byte })).await;
    assert!(error.is_bad_option(), "{error}");
    says(&error, &["`post_process_args`", "a\\0b", "NUL"]);
}
