#!/usr/bin/env escript
%% Measures the peers of OTP's own `peer` module: `peers.escript NODE`. Each line is a name, a figure and its unit.
%% `erl_...` are Erlang nodes, and `rust_...` are nodes of the executable NODE.

%% `peers.escript turns CONNECTION` times calls to `erl` for each line of input, and prints their median in microseconds.
main(["turns", Kind]) ->
    {Peer, _} = start(#{connection => case Kind of "tcp" -> {{127, 0, 0, 1}, 0}; "standard_io" -> standard_io end}),
    turns(Peer);
main([Node]) ->
    ok = io:setopts([{encoding, unicode}]),
    {ok, _} = net_kernel:start(['bench-origin@localhost', shortnames]),
    [measure([{"erl_" ++ Kind, Options, erlang}, {"rust_" ++ Kind, Options#{exec => {Node, []}}, rust}])
     || {Kind, Options} <- [{"standard_io", #{connection => standard_io}}, {"tcp", #{connection => {{127, 0, 0, 1}, 0}}}, {"dist", #{}}]].

turns(Peer) ->
    "\n" = io:get_line(""),
    Times = [element(1, timer:tc(peer, call, [Peer, erlang, abs, [1]])) || _ <- lists:seq(1, 250)],
    io:format("~w~n", [median(Times)]),
    turns(Peer).

%% All in turns, since the machine is not always as fast, and the scheduler moves processes between CPUs.
measure(Kinds) ->
    Boot = fun({_, Options, _}) ->
        {Time, {Peer, _}} = timer:tc(fun() -> start(Options) end),
        peer:stop(Peer),
        [Time]
    end,
    print("_boot", 1000, "ms", in_turns(9, Boot, Kinds)),
    Peers = [{Name, start(Options), Options, Module} || {Name, Options, Module} <- Kinds],
    Abs = fun({_, Peer, Options, Module}) ->
        M = case Module of erlang -> erlang; rust -> bench end,
        [element(1, timer:tc(fun() -> call(Peer, Options, M, abs, [1]) end)) || _ <- lists:seq(1, 250)]
    end,
    in_turns(2, Abs, Peers),
    print("_call", 1, "µs", in_turns(60, Abs, Peers)),
    Megabyte = binary:copy(<<"0123456789abcdef">>, 65536),
    Echo = fun({_, Peer, Options, Module}) ->
        {M, F} = case Module of erlang -> {binary, copy}; rust -> {bench, echo} end,
        {Time, Megabyte} = timer:tc(fun() -> call(Peer, Options, M, F, [Megabyte]) end),
        [Time]
    end,
    print("_1MiB", 1000, "ms", in_turns(9, Echo, Peers)),
    [peer:stop(Peer) || {_, {Peer, _}, _, _} <- Peers].

start(#{connection := _} = Options) -> started(peer:start_link(Options));
start(Options) -> started(peer:start_link(Options#{host => "localhost", name => peer:random_name()})).

started({ok, Peer, Node}) -> {Peer, Node}.

call({Peer, _}, #{connection := _}, M, F, A) -> peer:call(Peer, M, F, A, infinity);
call({_, Node}, _, M, F, A) -> erpc:call(Node, M, F, A).

%% The name of each kind, with the times of all its rounds.
in_turns(Rounds, Time, Kinds) ->
    Times = [{element(1, Kind), Time(Kind)} || _ <- lists:seq(1, Rounds), Kind <- Kinds],
    [{element(1, Kind), lists:append(proplists:get_all_values(element(1, Kind), Times))} || Kind <- Kinds].

print(What, Divisor, Unit, Kinds) ->
    [io:format("~s ~w ~ts~n", [Name ++ What, median(Times) / Divisor, Unit]) || {Name, Times} <- Kinds].

median(List) -> lists:nth((length(List) + 1) div 2, lists:sort(List)).
