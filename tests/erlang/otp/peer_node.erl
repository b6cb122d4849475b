%% What README.md asks of the Rust node, in Erlang: it lets the suite run with Erlang peers.
-module(peer_node).
-compile({no_auto_import, [exit/1]}).
-export([echo/1, sum/1, print/1, wait_for_message/1, panic/1, exit/1, block/1, hang/0, throw_later/1]).

echo(Term) ->
    Term.

sum(Numbers) ->
    lists:all(fun is_integer/1, Numbers) orelse error(badarg, [Numbers]),
    lists:sum(Numbers).

print(Text) ->
    io:put_chars([Text, $\n]).

wait_for_message(To) ->
    spawn(fun() -> receive Message -> send(To, {self(), Message}) end end).

%% `-origin` with one word: distribution carries the message. Otherwise the control connection does.
send(To, Message) ->
    case init:get_argument(origin) of
        {ok, [[_]]} -> To ! Message;
        _ -> group_leader() ! {message, To, Message}
    end.

panic(Text) ->
    error({rust_panic, Text}).

hang() ->
    timer:sleep(infinity).

throw_later(Reason) ->
    throw(Reason).

exit(Status) ->
    halt(Status).

block(Milliseconds) ->
    Process = os:getpid(),
    os:cmd(io_lib:format("(sleep ~p; kill -CONT ~s) >/dev/null 2>&1 & kill -STOP ~s", [Milliseconds / 1000, Process, Process])),
    ok.
