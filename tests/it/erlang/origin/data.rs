//! Large, invalid and unusual data between a test and its Erlang node.

use std::collections::BTreeMap;

use peer::erlang::{Atom, Erlang, Pairs, Term};
use peer::prelude::*;
use support::installed::installed;
use support::{DEADLINE, printed, says};

use super::{CONNECTIONS, options};

const FRAME_LIMIT: usize = 1 << 16;

#[peer_test]
async fn data_beyond_the_limit_fails_alone() -> peer::Result {
    for connection in CONNECTIONS {
        let node = peer::start_link(options(connection).frame_limit(FRAME_LIMIT)).await?;

        let large_result = node.apply::<Term, _>("binary", "copy", ("x", 10 * FRAME_LIMIT));
        let error = large_result.timeout(DEADLINE).await.unwrap_err();
        assert!(error.is_too_large(), "{error}");
        assert!(node.output().is_empty());

        let send_and_print = "X = binary:copy(<<0>>, 100000),
            group_leader() ! {message, inbox, X}, io:put_chars(X), size(X)";
        let size: u32 = node.eval(send_and_print).timeout(DEADLINE).await?;
        assert_eq!(size, 100_000);
        printed(&node, "dropped: the message has").await;
        printed(&node, "dropped: the io_request has").await;
    }
    Ok(())
}

#[peer_test]
async fn eval_accepts_comments_and_latin1_is_printed() -> peer::Result {
    let node = peer::start_link(options(Connection::StandardIo)).await?;
    for code in [
        "1 + 1 % two",
        "1 + 1. % two",
        "1 + 1 % two.",
        "1 + 1.\n",
        "48 - $.",
    ] {
        assert_eq!(node.eval::<u8>(code).await?, 2, "{code}");
    }

    let () = node
        .eval(r#"file:write(standard_io, <<"caf", 233, " ", "thé\n"/utf8>>)"#)
        .await?;
    node.wait_for_line("café thé").await?;
    Ok(())
}

#[peer_test]
async fn a_map_with_a_repeated_key_is_refused() -> peer::Result {
    #[derive(serde::Serialize)]
    struct Flattened {
        id: u8,
        #[serde(flatten)]
        more: BTreeMap<&'static str, u8>,
    }

    let node = peer::start_link(options(Connection::StandardIo)).await?;
    let check = |error: peer::Error| {
        assert!(error.is_codec(), "{error}");
        says(error, &["the key id twice"]);
    };

    let pair = (Term::Atom(Atom::new("id")), Term::Integer(1));
    let map = Term::Map(Pairs(vec![pair; 2]));
    let in_a_list = node.apply::<u8, _>("erlang", "length", ([map],));
    check(in_a_list.await.unwrap_err());

    let size_with_key = |key| {
        let more = BTreeMap::from([(key, 2)]);
        node.apply::<u8, _>("maps", "size", (Flattened { id: 1, more },))
    };
    check(size_with_key("id").await.unwrap_err());
    assert_eq!(size_with_key("other").await?, 2);
    Ok(())
}

#[remote(erlang = "Srv.Math")]
fn double(number: u32) -> u32 {
    2 * number
}

#[peer_test]
async fn elixir_has_its_nil_and_its_module_names() -> peer::Result {
    installed("elixir", "elixir");
    let elixir = options(Connection::Distribution)
        .erlang(Erlang::new().elixir().none_as_nil())
        .frame_limit(FRAME_LIMIT);
    let node = peer::start_link(elixir).await?;
    let value = ([Some(1), None], Atom::new("undefined"));

    let inspected: String = node.apply("Kernel", "inspect", (&value,)).await?;
    assert_eq!(inspected, "{[1, nil], :undefined}");

    let _: bool = node
        .eval("Process.register(spawn(fn -> receive do x -> IO.inspect(x) end end), :show)")
        .await?;
    node.send("show", value);
    node.wait_for_line("{[1, nil], :undefined}").await?;

    let call_origin = ":erpc.call(hd(Node.list(:hidden)), Srv.Math, :double, [21])";
    assert_eq!(node.eval::<u32>(call_origin).await?, 42);

    // Only the result must fit the limit, and not the variables of the code.
    let large_variable = "large = :binary.copy(<<0>>, 100_000); byte_size(large)";
    assert_eq!(node.eval::<u32>(large_variable).await?, 100_000);
    Ok(())
}
