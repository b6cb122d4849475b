//! The console of an Erlang node. The node sends requests to its origin to print output and to read
//! input. See "The Erlang I/O Protocol" in the OTP documentation.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use peer_base::util::io_thread;
use peer_base::util::timeouts::{CALL_TIMEOUT, Deadline};
use peer_node::protocol::wire::message::{self, ToPeer};
use peer_node::term::printed::Printed;
use peer_node::term::reader::Reader;
use peer_node::term::{self, Atom, Term};

use super::calls::{call, call_encoded};
use crate::link::pending_calls::CallAnswer;
use crate::options::Input;
use crate::output::journal::OutputSource;
use crate::state::incarnation::Incarnation;

fn atom(name: &'static str) -> Term {
    Term::Atom(Atom::new(name))
}

fn error_term(reason: &'static str) -> Term {
    Term::Tuple(vec![atom("error"), atom(reason)])
}

/// Serves an I/O request. `payload` contains two terms that identify the request, followed by the
/// request itself.
pub(super) fn handle_request(peer: &Arc<Incarnation>, payload: &[u8]) {
    let mut reader = Reader::new(payload);
    let (Ok(from), Ok(reference)) = (reader.skip(), reader.skip()) else {
        return peer
            .console
            .note("dropped an invalid I/O request of the node");
    };
    let id = [from, reference].concat();
    // Fast path: most requests only print text, which does not need a separate task.
    if let Ok(_printing) = peer.erlang.io.print_lock.try_lock()
        && let Some(Printed::Text(chars)) = Printed::of(reader.rest())
        && let Some(text) = term::characters(chars)
    {
        peer.console.print(OutputSource::Console, text.as_bytes());
        return send_reply(peer, id, &atom("ok"));
    }
    let (peer, request) = (Arc::clone(peer), reader.rest().to_vec());
    io_thread::spawn(async move {
        let answer = serve(&peer, &request).await;
        send_reply(&peer, id, &answer);
    });
}

fn send_reply(peer: &Incarnation, mut payload: Vec<u8>, answer: &Term) {
    answer.append(&mut payload);
    let mut frame = Vec::new();
    if message::append(
        &mut frame,
        peer.link.frame_limit,
        &ToPeer::IoReply,
        &payload,
    )
    .is_ok()
    {
        peer.link.outbox.send(&frame);
    }
}

/// Splits a request into its name and its parameters.
fn split_request(request: &Term) -> Option<(&str, &[Term])> {
    match request {
        Term::Atom(name) => Some((name.as_str(), &[])),
        Term::Tuple(items) => match items.split_first()? {
            (Term::Atom(name), parameters) => Some((name.as_str(), parameters)),
            _ => None,
        },
        _ => None,
    }
}

async fn print(peer: &Incarnation, printed: Printed<'_>) -> Term {
    let _printing = peer.erlang.io.print_lock.lock().await;
    let text = match printed {
        Printed::Text(chars) => term::characters(chars),
        Printed::Result {
            module,
            function,
            arguments,
        } => {
            match call_encoded(
                peer,
                &module,
                &function,
                arguments,
                Deadline::after(CALL_TIMEOUT),
            )
            .await
            {
                CallAnswer::Reply(chars) => term::characters(&chars),
                CallAnswer::Raised(_) => None,
                // The node has exited and cannot format the text, so print the function name and
                // its arguments instead.
                _ => Term::decode(arguments)
                    .ok()
                    .map(|arguments| format!("{module}:{function}{arguments}\n")),
            }
        }
    };
    let Some(text) = text else {
        return error_term("badarg");
    };
    peer.console.print(OutputSource::Console, text.as_bytes());
    atom("ok")
}

async fn serve(peer: &Arc<Incarnation>, request: &[u8]) -> Term {
    if let Some(printed) = Printed::of(request) {
        return print(peer, printed).await;
    }
    let Ok(request) = Term::decode(request) else {
        return error_term("request");
    };
    let io = &peer.erlang.io;
    if let Term::Tuple(items) = &request
        && let [Term::Atom(name), Term::List(requests)] = &items[..]
        && name == "requests"
    {
        let mut answer = atom("ok");
        for request in requests {
            let mut encoded = Vec::new();
            request.append(&mut encoded);
            answer = Box::pin(serve(peer, &encoded)).await;
            if matches!(split_request(&answer), Some(("error", _))) {
                break;
            }
        }
        return answer;
    }
    match split_request(&request) {
        Some(("setopts", [Term::List(options)])) => {
            let is_binary = |option: &Term| match option {
                Term::Atom(name) if name == "binary" || name == "list" => Some(name == "binary"),
                Term::Tuple(pair) if pair.first() == Some(&atom("binary")) => {
                    Some(pair.last() == Some(&atom("true")))
                }
                _ => None,
            };
            options
                .iter()
                .filter_map(is_binary)
                .for_each(|binary| io.binary.store(binary, Ordering::Relaxed));
            atom("ok")
        }
        Some(("getopts", _)) => {
            let binary = if io.binary.load(Ordering::Relaxed) {
                "true"
            } else {
                "false"
            };
            let option = |name, value| Term::Tuple(vec![atom(name), atom(value)]);
            Term::List(vec![
                option("binary", binary),
                option("encoding", "unicode"),
                option("echo", "false"),
            ])
        }
        Some(("get_line" | "get_password", parameters)) => {
            read_input(peer, parameters.get(1), take_line).await
        }
        Some(("get_chars", [_, prompt, Term::Integer(count)])) => {
            let count = usize::try_from(*count).unwrap_or_default();
            let take = move |text: &mut VecDeque<char>| {
                (text.len() >= count).then(|| text.drain(..count).collect())
            };
            read_input(peer, Some(prompt), take).await
        }
        Some((
            "get_until",
            [
                _,
                prompt,
                Term::Atom(module),
                Term::Atom(name),
                Term::List(args),
            ],
        )) => {
            print_prompt(peer, Some(prompt));
            get_until(peer, module.as_str(), name.as_str(), args).await
        }
        Some(("get_geometry", _)) => error_term("enotsup"),
        _ => error_term("request"),
    }
}

/// Removes the first complete line from `text` and returns it, including its line break.
fn take_line(text: &mut VecDeque<char>) -> Option<String> {
    let end = text.iter().position(|char| *char == '\n')?;
    Some(text.drain(..=end).collect())
}

/// Prints the prompt of an input request. Returns `false` if the test does not feed input to the
/// node.
fn print_prompt(peer: &Incarnation, prompt: Option<&Term>) -> bool {
    if let Some(prompt) = prompt
        .and_then(Term::characters)
        .filter(|prompt| !prompt.is_empty())
    {
        peer.console.print(OutputSource::Console, prompt.as_bytes());
    }
    peer.identity.options.given.input == Input::Fed
}

async fn read_input(
    peer: &Incarnation,
    prompt: Option<&Term>,
    take: impl FnMut(&mut VecDeque<char>) -> Option<String>,
) -> Term {
    let io = &peer.erlang.io;
    if !print_prompt(peer, prompt) {
        return atom("eof");
    }
    match io.read(take).await {
        Some(text) if io.binary.load(Ordering::Relaxed) => Term::Binary(text.into_bytes()),
        Some(text) => to_charlist(&text),
        None => atom("eof"),
    }
}

fn to_charlist(text: &str) -> Term {
    Term::List(
        text.chars()
            .map(|char| Term::Integer(u32::from(char).into()))
            .collect(),
    )
}

/// Reads input until the function `module:name` in the node reports that it has received enough.
async fn get_until(peer: &Incarnation, module: &str, name: &str, extra: &[Term]) -> Term {
    let io = &peer.erlang.io;
    let mut state = Term::List(Vec::new());
    loop {
        let read = if peer.identity.options.given.input == Input::Fed {
            io.read(take_line).await
        } else {
            None
        };
        let chars = read.as_deref().map_or_else(|| atom("eof"), to_charlist);
        let args = [&[state, chars], extra].concat();
        let Some(Ok(Term::Tuple(mut answer))) =
            call(peer, module, name, &args, Deadline::after(CALL_TIMEOUT)).await
        else {
            return error_term("badarg");
        };
        match (&answer[..], answer.len()) {
            ([Term::Atom(done), _, rest], _) if done == "done" => {
                if let Some(rest) = rest.characters() {
                    let mut input = io.input.lock();
                    rest.chars()
                        .rev()
                        .for_each(|char| input.text.push_front(char));
                }
                return answer.swap_remove(1);
            }
            ([Term::Atom(more), _], _) if more == "more" => state = answer.swap_remove(1),
            _ => return error_term("badarg"),
        }
    }
}
