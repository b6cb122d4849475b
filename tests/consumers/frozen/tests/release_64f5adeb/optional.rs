//! The items of the feature `erlang`. Those that need Erlang only have to compile.

use peer::erlang::*;
use peer::{Error, UNLIMITED};

async fn _servers(node: &Node, process: &mut Process, alias: &Reference) -> Result<Erlang, Error> {
    let (caller, request): (Caller, u8) = process.receive_call::<u8>(UNLIMITED).await?;
    let _: &Pid = caller.pid();
    let () = process.reply(&caller, &request).await?;
    let () = process.reply(&caller, "unsized").await?;
    let () = node.send_to_alias(alias, "unsized").await?;
    Ok(Erlang::new().distributed().none_as_nil())
}

#[peer::peer_test]
async fn terms() -> peer::Result {
    let nil = Term::new(&NoneAsNil(None::<u8>))?;
    assert_eq!(nil, Term::Atom(Atom::new("nil")));
    let bytes: Vec<u8> = nil.to_binary();
    let NoneAsNil(value): NoneAsNil<Option<u8>> = Term::from_binary(&bytes)?.get()?;
    assert_eq!(value, None);
    Ok(())
}

#[peer::peer_test(nodes = 1, connection = "distribution")]
#[ignore = "it only has to compile"]
async fn distribution(_nodes: peer::Nodes) {}

fn _record(name: Atom) -> Term {
    Term::Record {
        name: Box::new((name.clone(), name.clone())),
        is_exported: true,
        fields: vec![(name, Term::Float(1.0))],
    }
}
