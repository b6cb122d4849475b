//! The examples of the book and the API documentation that need Erlang. The doctests only compile
//! them, so that they pass without it.

use peer::erlang::{self, Atom, Caller, Class, Erlang};
use peer::prelude::*;
use support::installed::installed;

/// The code without its layout, and without the lines in which a copy may differ from the book.
fn essential_code(text: &str) -> String {
    text.lines()
        .map(str::trim)
        .filter(|line| !line.starts_with("use ") && !line.starts_with("installed("))
        .collect()
}

#[peer_test]
fn the_examples_are_those_of_the_book() {
    /// This example needs a project of the reader.
    const NOT_RUN: &str = "orders_are_accepted";

    let copies = essential_code(include_str!("book.rs"));
    let blocks: Vec<_> = include_str!("../../../docs/src/erlang.md")
        .split("```")
        .filter(|block| block.starts_with("rust") && !block.contains(NOT_RUN))
        .collect();
    assert!(!blocks.is_empty());

    for block in blocks {
        let (attributes, example) = block.split_once('\n').unwrap();
        assert!(
            attributes.contains("no_run"),
            "add `no_run` to this example:\n{example}"
        );
        assert!(
            copies.contains(&essential_code(example)),
            "copy this example into {}:\n{example}",
            file!()
        );
    }
}

#[peer_test]
async fn a_list_has_a_sum() -> peer::Result {
    installed("erl", "erlang-base");
    let node = ct_peer!({ erlang: Erlang::new() }).await?;
    let sum: u64 = node.apply("lists", "sum", ([1, 2, 3],)).await?;
    assert_eq!(sum, 6);
    assert_eq!(node.eval::<u64>("X = 20, X + 22").await?, 42);
    Ok(())
}

#[peer_test]
async fn an_exception_has_a_reason() -> peer::Result {
    installed("erl", "erlang-base");
    let node = ct_peer!({ erlang: Erlang::new() }).await?;
    let error = node
        .apply::<(), _>("erlang", "throw", (Atom::new("sold_out"),))
        .await
        .unwrap_err();
    let exception = error.exception().expect("the function throws");
    assert_eq!(exception.class(), Class::Throw);
    assert_eq!(exception.reason::<Atom>()?, "sold_out");
    Ok(())
}

#[peer_test]
async fn a_restarted_node_answers() -> peer::Result {
    installed("erl", "erlang-base");
    let node = ct_peer!({ erlang: Erlang::new() }).await?;
    let () = node.eval(r#"io:format("ready~n")"#).await?;
    node.wait_for_line("ready").await?;
    node.kill().await?;
    node.restart().await?; // same name, same options
    assert_eq!(node.apply::<u64, _>("erlang", "abs", (-5,)).await?, 5);
    Ok(())
}

#[peer_test]
async fn erlang_sends_a_message() -> peer::Result {
    installed("erl", "erlang-base");
    let node = erlang::node().start().await?;
    let mut inbox = node.process();
    inbox.register("inbox")?;
    let beam = ct_peer!({ erlang: Erlang::new().cluster(&node) }).await?;
    let _: Atom = beam
        .eval(format!("{{inbox, {}}} ! hello", node.name()))
        .await?;
    assert_eq!(
        inbox.receive::<Atom>(Duration::from_secs(5)).await?,
        "hello"
    );
    Ok(())
}

#[peer_test]
async fn rust_answers_a_genserver_call() -> peer::Result {
    installed("elixir", "elixir");
    let node = erlang::node().start().await?;
    let mut stock = node.process();
    stock.register("stock")?;
    let server = tokio::spawn(async move {
        let (caller, item): (Caller, String) = stock.receive_call(Duration::from_secs(30)).await?;
        stock.reply(&caller, &item.len()).await
    });
    let shop = ct_peer!({ erlang: Erlang::new().elixir().cluster(&node) }).await?;
    let call = format!(
        r#"GenServer.call({{:stock, :"{}"}}, "tea")"#,
        node.name().as_str()
    );
    assert_eq!(shop.eval::<u32>(call).await?, 3);
    Ok(server.await??)
}

#[remote(erlang = "ledger")]
fn balance() -> u32 {
    42
}

#[peer_test]
async fn erlang_calls_a_rust_node() -> peer::Result {
    installed("erl", "erlang-base");
    let ledger = ct_peer!({ connection: Connection::Distribution }).await?;
    let shop = ct_peer!({ erlang: Erlang::new(), connection: Connection::Distribution }).await?;
    let balance: u32 = shop
        .eval(format!(
            "erpc:call('{}', ledger, balance, [])",
            ledger.node()
        ))
        .await?;
    assert_eq!(balance, 42);
    Ok(())
}
