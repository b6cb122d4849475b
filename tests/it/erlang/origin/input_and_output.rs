//! What an Erlang node prints and reads.

use peer::erlang::{Atom, Term};
use peer::prelude::*;

use super::{CONNECTIONS, options, start_nodes};
use crate::erlang::output_lines;

#[peer_test(weight = 3)]
async fn what_a_node_prints_is_its_output() -> peer::Result {
    for node in start_nodes().await? {
        for code in [
            r#"io:format("~p and ~ts~n", [{a, 1}, "é"]), io:put_chars(user, <<"raw\n">>)"#,
            r#"io:format(standard_error, "an error~n", [])"#,
            // These characters are nested deeper than any other term may be.
            r#"io:format("~s~n", [lists:foldl(fun(_, All) -> [All, $x] end, [], lists:seq(1, 600))])"#,
        ] {
            let () = node.eval(code).await?;
        }

        node.wait_for_line(&*"x".repeat(600)).await?;
        node.wait_for_line("an error").await?;
        let output = output_lines(&node);
        for expected in ["{a,1} and é", "raw"] {
            assert!(output.iter().any(|line| line == expected), "{output:?}");
        }
    }
    Ok(())
}

/// An Erlang expression that writes directly to the standard output of its node. `format` is for
/// `printf`, within an Erlang string.
fn print_raw(format: &str) -> String {
    format!(r#"os:cmd("printf '{format}' >/proc/" ++ os:getpid() ++ "/fd/1")"#)
}

#[peer_test(weight = 3)]
async fn any_bytes_may_be_printed_between_messages() -> peer::Result {
    let node = peer::start_link(options(Connection::StandardIo)).await?;

    // The first character begins with a byte that messages use, too.
    let print = print_raw(r"\\303\\251\\337\\n");
    let in_background = format!("spawn(fun() -> [{print} || _ <- lists:seq(1, 50)] end)");
    let _: Term = node.eval(in_background).await?;

    // These bytes look like the length of a long message.
    let print = print_raw(r"\\303\\303\\303\\307\\303\\303\\303\\303 text\\n");
    let _: Term = node.eval(print).await?;

    for n in 0..300_u32 {
        assert_eq!(node.apply::<u32, _>("erlang", "abs", (n,)).await?, n);
    }
    Ok(())
}

#[peer_test(weight = 3)]
async fn a_node_reads_what_the_test_feeds() -> peer::Result {
    const GET_LINE: &str = r#"io:get_line("")"#;

    for connection in CONNECTIONS {
        let node = peer::start_link(options(connection).input(Input::Fed)).await?;

        node.input("first\n{foo,1}.\n")?;
        let line: String = node.eval(r#"io:get_line("> ")"#).await?;
        assert_eq!(line, "first\n");
        let (_ok, term): (Atom, (Atom, u8)) = node.eval(r#"io:read("")"#).await?;
        assert_eq!(term, (Atom::new("foo"), 1));

        node.input("second\n")?;
        let as_list = r#"io:setopts([binary]), io:setopts([list]), io:get_line(user, "")"#;
        let line: Term = node.eval(as_list).await?;
        assert_eq!(line.to_string(), r#""second\n""#);

        node.end_input()?;
        assert_eq!(node.eval::<Atom>(GET_LINE).await?, "eof");
    }

    let unfed = peer::start_link(options(Connection::StandardIo)).await?;
    assert_eq!(unfed.eval::<Atom>(GET_LINE).await?, "eof");
    Ok(())
}

#[peer_test(weight = 3)]
async fn a_line_beyond_the_frame_limit_is_an_error() -> peer::Result {
    const GET_LINE: &str = r#"io:get_line("")"#;
    const LIMIT: usize = 8192;

    for connection in CONNECTIONS {
        let fed = options(connection).input(Input::Fed).frame_limit(LIMIT);
        let node = peer::start_link(fed).await?;
        node.input(format!("{}\nshort\n", "x".repeat(LIMIT)))?;

        let line: Result<String, Atom> = node.eval(GET_LINE).await?;
        assert_eq!(line, Err(Atom::new("emsgsize")));
        assert_eq!(node.eval::<String>(GET_LINE).await?, "short\n");
    }
    Ok(())
}
