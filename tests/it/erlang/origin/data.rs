//! Large, invalid and unusual data between a test and its Erlang node.

use peer::erlang::{Atom, Erlang, Pairs, Term};
use peer::prelude::*;
use support::installed::installed;
use support::{DEADLINE, printed, says};

use super::{CONNECTIONS, erlang};

const LIMIT: usize = 1 << 16;

#[peer_test]
async fn data_beyond_the_limit_fails_alone() -> peer::Result {
    for connection in CONNECTIONS {
        let node = peer::start_link(erlang(connection).frame_limit(LIMIT)).await?;
        let error = node
            .apply::<Term, _>("binary", "copy", ("x", 10 * LIMIT))
            .timeout(DEADLINE)
            .await
            .unwrap_err();
        assert!(error.is_too_large(), "{error}");
        assert!(node.output().is_empty());
        let large = "X = binary:copy(<<0>>, 100000), group_leader() ! {message, inbox, X}, \
                     io:put_chars(X), size(X)";
        assert_eq!(node.eval::<u32>(large).timeout(DEADLINE).await?, 100_000);
        printed(&node, "dropped: the message has").await;
        printed(&node, "dropped: the io_request has").await;
    }
    Ok(())
}

#[peer_test]
async fn eval_accepts_comments_and_latin1_is_printed() -> peer::Result {
    let node = peer::start_link(erlang(Connection::StandardIo)).await?;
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
    struct Flat {
        id: u8,
        #[serde(flatten)]
        more: std::collections::BTreeMap<&'static str, u8>,
    }
    let node = peer::start_link(erlang(Connection::StandardIo)).await?;
    let pair = (Term::Atom(Atom::new("id")), Term::Integer(1));
    let nested = node.apply::<u8, _>("erlang", "length", ([Term::Map(Pairs(vec![pair; 2]))],));
    let flat = |key| {
        node.apply::<u8, _>(
            "maps",
            "size",
            (Flat {
                id: 1,
                more: [(key, 2)].into(),
            },),
        )
    };
    for error in [nested.await.unwrap_err(), flat("id").await.unwrap_err()] {
        assert!(error.is_codec());
        says(error, &["the key id twice"]);
    }
    assert_eq!(flat("other").await?, 2);
    Ok(())
}

#[remote(erlang = "Srv.Math")]
fn double(number: u32) -> u32 {
    2 * number
}

#[peer_test]
async fn elixir_has_its_nil_and_its_module_names() -> peer::Result {
    installed("elixir", "elixir");
    let options = erlang(Connection::Distribution)
        .erlang(Erlang::new().elixir().none_as_nil())
        .frame_limit(LIMIT);
    let node = peer::start_link(options).await?;
    let value = ([Some(1), None], Atom::new("undefined"));
    assert_eq!(
        node.apply::<String, _>("Kernel", "inspect", (&value,))
            .await?,
        "{[1, nil], :undefined}"
    );
    let _: bool = node
        .eval("Process.register(spawn(fn -> receive do x -> IO.inspect(x) end end), :show)")
        .await?;
    node.send("show", value);
    node.wait_for_line("{[1, nil], :undefined}").await?;
    assert_eq!(
        node.eval::<u32>(":erpc.call(hd(Node.list(:hidden)), Srv.Math, :double, [21])")
            .await?,
        42
    );
    assert_eq!(
        node.eval::<u32>("large = :binary.copy(<<0>>, 100_000); byte_size(large)")
            .await?,
        100_000
    );
    Ok(())
}
