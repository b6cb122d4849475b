//! The console of an Erlang node. The node sends requests to its origin to print output and to read
//! input. See "The Erlang I/O Protocol" in the OTP documentation.
//!
//! An [`Incarnation`] is one run of a peer. [`PrintRequest`] is a request for output: either the
//! text, or a function that makes it.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use peer_base::util::io_thread;
use peer_base::util::timeouts::{CALL_TIMEOUT, Deadline};
use peer_node::distribution::encoded;
use peer_node::protocol::wire::message::{self, ToPeer};
use peer_node::term::printed::PrintRequest;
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
    let Some(id) = read_request_id(&mut reader) else {
        peer.console
            .note("dropped an invalid I/O request of the node");
        return;
    };

    // Fast path: most requests only print text, which does not need a separate task. If an earlier
    // request still holds the lock, this request takes the slow path and waits for its turn.
    if let Ok(_printing) = peer.erlang.io.print_lock.try_lock()
        && let Some(PrintRequest::Text(chars)) = PrintRequest::parse(reader.rest())
        && let Some(text) = term::characters(chars)
    {
        peer.console.print(OutputSource::Console, text.as_bytes());
        send_reply(peer, &id, &atom("ok"));
        return;
    }

    let peer = Arc::clone(peer);
    let request = reader.rest().to_vec();
    io_thread::spawn(async move {
        let answer = serve(&peer, &request).await;
        send_reply(&peer, &id, &answer);
    });
}

/// Reads the sender and the reference of a request, which the reply must repeat.
fn read_request_id(reader: &mut Reader<'_>) -> Option<Vec<u8>> {
    let from = reader.skip().ok()?;
    let reference = reader.skip().ok()?;
    Some([from, reference].concat())
}

/// Sends the reply to a request. If it exceeds the frame limit, sends `{error, emsgsize}` instead,
/// because the requesting process would otherwise wait forever.
fn send_reply(peer: &Incarnation, request_id: &[u8], answer: &Term) {
    let limit = peer.link.frame_limit;
    let frame = reply_frame(request_id, answer, limit).or_else(|| {
        peer.console.note(&format!(
            "dropped input that the node has read at once, because it exceeds the `frame_limit` \
             of {limit} bytes"
        ));
        reply_frame(request_id, &error_term("emsgsize"), limit)
    });

    if let Some(frame) = frame {
        peer.link.outbox.send(&frame);
    }
}

/// Returns `None` if the frame would exceed `limit`.
fn reply_frame(request_id: &[u8], answer: &Term, limit: usize) -> Option<Vec<u8>> {
    let mut payload = request_id.to_vec();
    answer.append(&mut payload);

    let mut frame = Vec::new();
    message::append(&mut frame, limit, &ToPeer::IoReply, &payload).ok()?;
    Some(frame)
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

/// Serves an output request, and returns the reply.
async fn print(peer: &Incarnation, request: PrintRequest<'_>) -> Term {
    // Hold the lock while the node formats the text, so that later output stays behind it.
    let _printing = peer.erlang.io.print_lock.lock().await;
    let text = match request {
        PrintRequest::Text(chars) => term::characters(chars),
        PrintRequest::Result {
            module,
            function,
            arguments,
        } => format_in_node(peer, &module, &function, arguments).await,
    };
    let Some(text) = text else {
        return error_term("badarg");
    };

    peer.console.print(OutputSource::Console, text.as_bytes());
    atom("ok")
}

/// Calls the function that makes the text of an output request, such as `io_lib:format`. Returns
/// `None` if it raises an exception or returns no text.
async fn format_in_node(
    peer: &Incarnation,
    module: &str,
    function: &str,
    arguments: &[u8],
) -> Option<String> {
    let deadline = Deadline::after(CALL_TIMEOUT);
    match call_encoded(peer, module, function, arguments, deadline).await {
        CallAnswer::Reply(chars) => term::characters(&chars),
        CallAnswer::Raised(_) => None,
        // The node has not formatted the text, usually because it has exited. Print the function
        // name and its arguments instead.
        CallAnswer::Down(_)
        | CallAnswer::TimedOut
        | CallAnswer::Refused(..)
        | CallAnswer::Panic(_) => {
            let arguments = Term::decode(arguments).ok()?;
            Some(format!("{module}:{function}{arguments}\n"))
        }
    }
}

/// Serves an encoded request, and returns the reply. The protocol answers an unknown request with
/// `{error, request}`.
async fn serve(peer: &Arc<Incarnation>, request: &[u8]) -> Term {
    if let Some(print_request) = PrintRequest::parse(request) {
        return print(peer, print_request).await;
    }
    let Ok(request) = Term::decode(request) else {
        return error_term("request");
    };
    let Some((name, parameters)) = split_request(&request) else {
        return error_term("request");
    };

    // The first parameter of an input request is its encoding, which is ignored.
    match (name, parameters) {
        ("requests", [Term::List(requests)]) => serve_batch(peer, requests).await,
        ("setopts", [Term::List(options)]) => set_options(peer, options),
        ("getopts", _) => get_options(peer),
        ("get_line" | "get_password", _) => {
            let prompt = parameters.get(1);
            read_input(peer, prompt, take_line).await
        }
        ("get_chars", [_, prompt, Term::Integer(count)]) => {
            let count = usize::try_from(*count).unwrap_or_default();
            read_input(peer, Some(prompt), move |text| take_chars(text, count)).await
        }
        ("get_until", [_, prompt, callback @ ..]) => {
            let [Term::Atom(module), Term::Atom(function), Term::List(args)] = callback else {
                return error_term("request");
            };
            print_prompt(peer, prompt);
            get_until(peer, module.as_str(), function.as_str(), args).await
        }
        ("get_geometry", _) => error_term("enotsup"),
        _ => error_term("request"),
    }
}

/// Serves requests up to the first error, and returns the last reply.
async fn serve_batch(peer: &Arc<Incarnation>, requests: &[Term]) -> Term {
    let mut reply = atom("ok");
    for request in requests {
        let request = encoded::term(request);
        reply = Box::pin(serve(peer, &request)).await;
        if matches!(split_request(&reply), Some(("error", _))) {
            break;
        }
    }
    reply
}

/// Applies the options that choose between binaries and lists for input, and ignores all others.
fn set_options(peer: &Incarnation, options: &[Term]) -> Term {
    for option in options {
        let is_binary = match option {
            Term::Atom(name) if name == "binary" => true,
            Term::Atom(name) if name == "list" => false,
            Term::Tuple(pair) if pair.first() == Some(&atom("binary")) => {
                pair.last() == Some(&atom("true"))
            }
            _ => continue,
        };
        peer.erlang.io.binary.store(is_binary, Ordering::Relaxed);
    }
    atom("ok")
}

fn get_options(peer: &Incarnation) -> Term {
    let is_binary = peer.erlang.io.binary.load(Ordering::Relaxed);
    let option = |name, value| Term::Tuple(vec![atom(name), atom(value)]);
    Term::List(vec![
        option("binary", if is_binary { "true" } else { "false" }),
        option("encoding", "unicode"),
        option("echo", "false"),
    ])
}

/// Removes the first `count` characters from `text` and returns them, if there are that many.
fn take_chars(text: &mut VecDeque<char>, count: usize) -> Option<String> {
    if text.len() < count {
        return None;
    }
    Some(text.drain(..count).collect())
}

/// Removes the first complete line from `text` and returns it, including its line break.
fn take_line(text: &mut VecDeque<char>) -> Option<String> {
    let end = text.iter().position(|char| *char == '\n')?;
    Some(text.drain(..=end).collect())
}

/// Prints the prompt of an input request, if the prompt is text.
fn print_prompt(peer: &Incarnation, prompt: &Term) {
    if let Some(text) = prompt.characters()
        && !text.is_empty()
    {
        peer.console.print(OutputSource::Console, text.as_bytes());
    }
}

/// Waits until `take` can remove what it needs from the node's input. Returns `None` at the end of
/// the input, and if the test does not feed input to the node.
async fn take_input(
    peer: &Incarnation,
    take: impl FnMut(&mut VecDeque<char>) -> Option<String>,
) -> Option<String> {
    if peer.identity.options.given.input != Input::Fed {
        return None;
    }
    peer.erlang.io.read(take).await
}

/// Serves an input request, and returns the reply. `take` is as for [`take_input`].
async fn read_input(
    peer: &Incarnation,
    prompt: Option<&Term>,
    take: impl FnMut(&mut VecDeque<char>) -> Option<String>,
) -> Term {
    if let Some(prompt) = prompt {
        print_prompt(peer, prompt);
    }
    let Some(text) = take_input(peer, take).await else {
        return atom("eof");
    };

    if peer.erlang.io.binary.load(Ordering::Relaxed) {
        Term::Binary(text.into_bytes())
    } else {
        to_charlist(&text)
    }
}

fn to_charlist(text: &str) -> Term {
    Term::List(
        text.chars()
            .map(|char| Term::Integer(u32::from(char).into()))
            .collect(),
    )
}

/// Reads input until a function in the node reports that it has received enough.
///
/// The function is called for each line, with its earlier state, the line and `extra_args`. It
/// returns `{more, State}` or `{done, Result, UnusedChars}`.
async fn get_until(peer: &Incarnation, module: &str, function: &str, extra_args: &[Term]) -> Term {
    let mut state = Term::List(Vec::new());
    loop {
        let chars = match take_input(peer, take_line).await {
            Some(line) => to_charlist(&line),
            None => atom("eof"),
        };

        let args = [&[state, chars], extra_args].concat();
        let answer = call(peer, module, function, &args, Deadline::after(CALL_TIMEOUT)).await;
        let Some(Ok(Term::Tuple(mut answer))) = answer else {
            return error_term("badarg");
        };

        match &answer[..] {
            [Term::Atom(tag), _state] if tag == "more" => state = answer.swap_remove(1),
            [Term::Atom(tag), _result, unused] if tag == "done" => {
                if let Some(unused) = unused.characters() {
                    unread(peer, &unused);
                }
                return answer.swap_remove(1);
            }
            _ => return error_term("badarg"),
        }
    }
}

/// Puts `text` back at the start of the node's input.
fn unread(peer: &Incarnation, text: &str) {
    let mut input = peer.erlang.io.input.lock();
    for character in text.chars().rev() {
        input.text.push_front(character);
    }
}
