%% A Rust executable as the peer of Erlang's own `peer` module. README.md lists what the executable must offer.
%%
%% PEER_NODE names the executable: an absolute path, or a name to look up in PATH. The default is `erl`, which checks the suite itself.
%% The groups are control connections. The cases run one after another, since many of them measure time or capture output.
-module(rust_peer_SUITE).
-compile([export_all, nowarn_export_all]).
-include_lib("common_test/include/ct.hrl").

suite() ->
    [{timetrap, {minutes, 1}}, {ct_hooks, [?MODULE]}].

%% Every run of a case in OTP's peer_SUITE: the groups it is in, its name there, and its name here or the reason why it cannot apply.
otp_cases() ->
    All = [dist, tcp, standard_io],
    Alternative = [tcp, standard_io],
    Process = "kills a process inside the Erlang VM",
    Release = "starts an older Erlang/OTP",
    [{[dist], errors, rejects_bad_options},
     {[dist], dist, ends_with_its_distribution},
     {[dist], peer_down_crash, crash_on_node_down},
     {[dist], peer_down_continue, continue_on_node_down},
     {[dist], peer_down_boot, fails_to_boot_without_epmd},
     {[dist], dist_up_down, distribution_down_and_up},
     {[dist], dist_localhost, two_host_names},
     {[dist], post_process_args, arguments_through_a_shell},
     {[dist_seq], dist_io_redirect, output_over_distribution},
     {[dist_seq], peer_down_crash_tcp, crash_on_tcp_closed},
     {Alternative, basic, calls_and_messages},
     {Alternative, peer_states, states},
     {Alternative, cast, casts},
     {Alternative, detached, messages_and_output},
     {Alternative, dyn_peer, becomes_distributed},
     {Alternative, stop_peer, stops_while_main_sleeps},
     {Alternative, io_redirect, output},
     {Alternative, multi_node, four_at_once},
     {Alternative, duplicate_name, name_taken},
     {[standard_io], init_debug, init_debug},
     {All, attached, attached},
     {[standard_io], attached_cntrl_channel_handler_crash, attached},
     {All, shutdown_halt, stop_by_halt},
     {All, shutdown_halt_timeout, stop_by_halt_times_out},
     {All, shutdown_stop, stop_by_init},
     {All, shutdown_stop_timeout, stop_by_init_times_out},
     {All, shutdown_close, stop_by_close},
     {[remote], ssh, over_ssh},
     {[dist, tcp], attached_cntrl_channel_handler_crash, {cannot, Process}},
     {All, cntrl_channel_handler_crash, {cannot, Process}},
     {All, cntrl_channel_handler_crash_old_release, {cannot, Release}},
     {[compatibility], old_release, {cannot, Release}}].

%% The cases that OTP's suite does not have.
more_cases() ->
    All = [dist, tcp, standard_io],
    [{All, started_by_ct_peer},
     {All, terms},
     {All, full_buffers},
     {All, long_calls},
     {All, errors_have_lines},
     {All, functions_as_values},
     {All, exit_status},
     {All, prints_during_calls},
     {All, raw_bytes_during_calls},
     {[dist], messages_over_distribution},
     {[tcp, standard_io], casts_do_not_delay_calls},
     {[tcp], twenty_at_once},
     {[remote], like_ssh}].

all() ->
    [{group, Group} || {Group, _, _} <- groups()].

groups() ->
    [{Group, [], lists:uniq([Case || {Groups, _, Case} <- otp_cases(), is_atom(Case), lists:member(Group, Groups)]
                            ++ [Case || {Groups, Case} <- more_cases(), lists:member(Group, Groups)])}
     || Group <- [dist, dist_seq, tcp, standard_io, remote]].

init_per_suite(Config) ->
    is_alive() orelse error("start ct_run with -sname"),
    is_list(program()) orelse error("PEER_NODE names no executable"),
    %% Small and quick Erlang VMs. A Rust node ignores the variable.
    Flags = os:getenv("ERL_FLAGS", ""),
    os:putenv("ERL_FLAGS", Flags ++ " +S 1:1 +SDcpu 1:1 +SDio 1"),
    [{flags, Flags} | Config].

end_per_suite(Config) ->
    os:putenv("ERL_FLAGS", ?config(flags, Config)).

init_per_group(tcp, Config) ->
    [{connection, 0} | Config];
init_per_group(Group, Config) when Group =:= standard_io; Group =:= remote ->
    [{connection, standard_io} | Config];
init_per_group(_, Config) ->
    [{connection, dist} | Config].

end_per_group(_, _) ->
    ok.

%% ---- Distribution is the control connection ----

rejects_bad_options(_) ->
    Start = fun(Options) -> {error, Reason, _} = raised(fun() -> peer:start(Options) end), Reason end,
    {invalid_arg, none} = Start(#{args => none}),
    {invalid_arg, $a} = Start(#{args => "a string"}),
    {invalid_arg, [nested]} = Start(#{args => ["fine", [nested]]}),
    {exec, none} = Start(#{name => "n", exec => none}),
    {exec, none} = Start(#{name => "n", exec => {none, []}}),
    {exec, none} = Start(#{name => "n", exec => {program(), [none]}}),
    not_alive = Start(#{exec => program()}).

%% The only case whose peer reads its cookie from the file.
ends_with_its_distribution(_) ->
    {ok, Control, Node} = peer:start_link(#{name => peer:random_name(), exec => program()}),
    Node = erpc:call(Node, erlang, node, []),
    Process = erpc:call(Node, os, getpid, []),
    {error, noconnection, _} = raised(fun() -> peer:call(Control, erlang, node, []) end),
    Monitor = monitor(process, Control),
    true = net_kernel:disconnect(Node),
    normal = down(Monitor, 500),
    {exit, {noproc, _}, _} = raised(fun() -> peer:get_state(Control) end),
    within(2000, fun() -> process_state(Process) =:= ended end).

crash_on_node_down(Config) ->
    {_, Control, Node} = start(Config, #{peer_down => crash}),
    Node = erpc:call(Node, erlang, node, []),
    {error, noconnection, _} = raised(fun() -> peer:call(Control, erlang, node, []) end),
    unlink(Control),
    Monitor = monitor(process, Control),
    true = net_kernel:disconnect(Node),
    {nodedown, Node} = down(Monitor, 2000).

continue_on_node_down(Config) ->
    {_, Control, Node} = start(Config, #{peer_down => continue}),
    ok = erpc:cast(Node, erlang, halt, []),
    within(500, fun() -> peer:get_state(Control) =:= {down, {nodedown, Node}} end),
    ok = peer:stop(Control).

fails_to_boot_without_epmd(_) ->
    Start = fun() -> start(standard_io, #{name => peer:random_name(), args => ["-no_epmd"]}) end,
    {exit, {boot_failed, {exit_status, 1}}, _} = raised(Start).

distribution_down_and_up(_) ->
    Peer = {_, Control, Node} = start({{127, 0, 0, 1}, 0}, #{name => peer:random_name()}),
    true = net_kernel:connect_node(Node),
    true = net_kernel:disconnect(Node),
    Node = call(Peer, erlang, node, []),
    true = net_kernel:connect_node(Node),
    Node = erpc:call(Node, erlang, node, []),
    ok = peer:stop(Control).

two_host_names(Config) ->
    {ok, Host} = inet:gethostname(),
    {_, Control1, Node1} = start(Config, #{host => "localhost"}),
    {_, Control2, Node2} = start(Config, #{host => Host}),
    [_, "localhost"] = string:split(atom_to_list(Node1), "@"),
    true = erpc:call(Node1, net_kernel, connect_node, [Node2]),
    true = lists:member(Node2, erpc:call(Node1, erlang, nodes, [connected])),
    ok = peer:stop(Control1),
    ok = peer:stop(Control2).

%% The shell splits the arguments again. OTP 25 has no `post_process_args`; there the shell itself joins them.
arguments_through_a_shell(Config) ->
    Shell = os:find_executable("sh"),
    Options = case has_option(post_process_args) of
        true -> #{exec => {Shell, ["-c", program()]}, post_process_args => fun(["-c" | Rest]) -> ["-c", lists:append(lists:join(" ", Rest))] end};
        false -> #{exec => {Shell, ["-c", "$0 $*", program()]}}
    end,
    {_, Control, Node} = start(Config, Options),
    Node = erpc:call(Node, erlang, node, []),
    ok = peer:stop(Control).

messages_over_distribution(Config) ->
    {_, Control, Node} = start(Config, #{}),
    Task = erpc:call(Node, peer_node, wait_for_message, [self()]),
    Node = node(Task),
    Monitor = monitor(process, Task),
    Task ! hello,
    receive {Task, hello} -> ok after 5000 -> error(no_answer) end,
    normal = down(Monitor, 5000),
    noproc = down(monitor(process, Task), 5000),
    ok = peer:stop(Control).

%% The order is free: main runs beside the calls.
output_over_distribution(Config) ->
    ct:capture_start(),
    {_, Control, Node} = start(Config, #{args => main(print, "main.")}),
    ok = erpc:call(Node, io, format, [user, "user.", []]),
    ok = erpc:call(Node, erlang, apply, [io, format, ["call."]]),
    %% There is no connection that could carry this.
    ok = peer:send(Control, init, {stop, stop}),
    Text = printed(fun(Text) -> length(Text) >= length("main.user.call.") end),
    ok = peer:stop(Control),
    ct:capture_stop(),
    ["call", "main", "user"] = lists:sort(string:lexemes(Text, ".")).

%% The peer must not connect to the origin on its own.
crash_on_tcp_closed(_) ->
    Before = nodes(connected),
    Peer = {_, Control, Node} = start(0, #{name => peer:random_name(), peer_down => crash}),
    Node = call(Peer, erlang, node, []),
    Before = nodes(connected),
    unlink(Control),
    Monitor = monitor(process, Control),
    ok = erpc:cast(Node, erlang, halt, [0]),
    tcp_closed = down(Monitor, 5000).

%% ---- An alternative connection: TCP or standard I/O ----

calls_and_messages(Config) ->
    Peer = {_, Control, _} = start(Config, #{}),
    nonode@nohost = call(Peer, erlang, node, []),
    {throw, ball, _} = raised(Peer, erlang, throw, [ball]),
    true = call(Peer, code, add_path, [directory()]),
    exchange_messages(Peer),
    ok = peer:stop(Control),
    false = is_process_alive(Control).

%% A Rust node boots in milliseconds: the shell keeps it `booting` long enough to look.
states(Config) ->
    Late = {os:find_executable("sh"), ["-c", "sleep 0.2; exec \"$0\" \"$@\"", program()]},
    {ok, Control} = peer:start_link(options(Config, #{exec => Late, wait_boot => {self(), booted}, peer_down => continue})),
    booting = peer:get_state(Control),
    receive {booted, {started, nonode@nohost, Control}} -> ok end,
    running = peer:get_state(Control),
    peer:cast(Control, erlang, halt, []),
    Reason = case ?config(connection, Config) of standard_io -> {exit_status, 0}; 0 -> tcp_closed end,
    within(1000, fun() -> peer:get_state(Control) =:= {down, Reason} end),
    ok = peer:stop(Control).

casts(Config) ->
    Peer = {_, Control, _} = start(Config, #{}),
    undefined = call(Peer, application, get_env, [kernel, fruit]),
    ok = peer:cast(Control, application, set_env, [kernel, fruit, apple]),
    %% A call may overtake a cast: each has a process of its own, in Erlang, too.
    within(1000, fun() -> call(Peer, application, get_env, [kernel, fruit]) =:= {ok, apple} end),
    ok = peer:stop(Control).

%% What a call printed has reached the origin when the call returns.
messages_and_output(Config) ->
    Peer = {_, Control, _} = start(Config, #{}),
    exchange_messages(Peer),
    ct:capture_start(),
    ok = call(Peer, io, format, ["first."]),
    ok = call(Peer, erlang, apply, [io, format, ["second."]]),
    ok = call(Peer, peer_node, print, [<<"third.">>]),
    ok = peer:stop(Control),
    ct:capture_stop(),
    "first.second.third.\n" = text().

becomes_distributed(Config) ->
    Peer = {_, Control, nonode@nohost} = start(Config, #{}),
    Node = list_to_atom(peer:random_name() ++ "@forced.host"),
    {ok, _} = call(Peer, net_kernel, start, [[Node, longnames]]),
    Node = call(Peer, erlang, node, []),
    exchange_messages(Peer),
    ok = peer:stop(Control).

stops_while_main_sleeps(Config) ->
    Peer = {_, Control, _} = start(Config, #{name => peer:random_name(), args => main(sleep, 60000)}),
    Process = call(Peer, os, getpid, []),
    ok = peer:stop(Control),
    within(5000, fun() -> process_state(Process) =:= ended end).

output(Config) ->
    Peer = {_, Control, _} = start(Config, #{}),
    Before = nodes(connected),
    ct:capture_start(),
    ok = call(Peer, io, format, [user, "first.", []]),
    ok = call(Peer, erlang, apply, [io, format, ["second."]]),
    ct:capture_stop(),
    "first.second." = text(),
    Before = nodes(connected),
    ok = peer:stop(Control).

four_at_once(Config) ->
    Controls = [begin
        {ok, Control} = peer:start_link(options(Config, #{name => peer:random_name(), wait_boot => {self(), booted}})),
        Control
    end || _ <- lists:seq(1, 4)],
    Nodes = [receive {booted, {started, Node, Control}} -> Node end || Control <- Controls],
    4 = length(lists:usort(Nodes)),
    [ok = peer:stop(Control) || Control <- Controls].

name_taken(Config) ->
    Name = peer:random_name(),
    {_, Control, _} = start(Config, #{name => Name}),
    {exit, {boot_failed, {exit_status, 1}}, _} = raised(fun() -> start(standard_io, #{name => Name}) end),
    running = peer:get_state(Control),
    ok = peer:stop(Control).

init_debug(Config) ->
    ct:capture_start(),
    {_, Control, _} = start(Config, #{args => ["-init_debug"]}),
    Text = printed(fun(Text) -> length(Text) > 20 end),
    ok = peer:stop(Control),
    ct:capture_stop(),
    "{progress,preloaded}" ++ _ = Text.

%% An origin that starts the peer in a terminal: `run_erl` makes one.
attached(Config) ->
    has_option(detached) orelse throw({skip, "this Erlang/OTP has no option `detached`"}),
    Directory = filename:join(?config(priv_dir, Config), peer:random_name()),
    ok = filelib:ensure_path(Directory),
    Quote = fun(Arguments) -> lists:append(lists:join(" ", ["'" ++ Argument ++ "'" || Argument <- Arguments])) end,
    Options = options(Config, #{exec => {os:find_executable("run_erl"), [program()]}, detached => false,
                                post_process_args => fun(Arguments) -> [Directory ++ "/", Directory, Quote(Arguments)] end}),
    case ?config(connection, Config) of
        standard_io ->
            {error, {detached, _}, _} = raised(fun() -> peer:start(Options) end);
        _ ->
            {ok, Control, _} = peer:start(Options),
            ok = peer:stop(Control)
    end.

%% ---- Stopping a peer that hangs ----

stop_by_halt(Config) ->
    stop_blocked(Config, halt, 500, waits, 1000).

stop_by_halt_times_out(Config) ->
    stop_blocked(Config, {halt, 1000}, 5000, gives_up, 1500).

stop_by_init(Config) ->
    stop_blocked(Config, infinity, 500, waits, 2000).

stop_by_init_times_out(Config) ->
    stop_blocked(Config, 1000, 5000, gives_up, 2500).

stop_by_close(Config) ->
    stop_blocked(Config, close, 5000, gives_up, 200).

%% The peer hangs for Block more milliseconds when `peer:stop` begins. `peer:stop` takes at most Most of them;
%% if it `waits`, it does not return before the peer runs again.
stop_blocked(Config, Shutdown, Block, Expected, Most) ->
    Options = #{name => peer:random_name(), shutdown => Shutdown, args => ["-hidden"]},
    Peer = {_, Control, Node} = start(Config, Options),
    Process = call(Peer, os, getpid, []),
    Runs = erlang:monotonic_time(millisecond) + 500 + Block,
    ok = erpc:cast(Node, peer_node, block, [500 + Block]),
    timer:sleep(500),
    stopped = process_state(Process),
    Begin = erlang:monotonic_time(millisecond),
    ok = peer:stop(Control),
    End = erlang:monotonic_time(millisecond),
    ct:log("peer:stop took ~p ms", [End - Begin]),
    true = End - Begin =< Most,
    Expected =:= gives_up orelse (true = End >= Runs),
    Shutdown =:= close orelse (false = lists:member(Node, nodes(connected))),
    %% The peer notices the lost connection as soon as it runs.
    _ = os:cmd("kill -CONT " ++ Process),
    within(5000, fun() -> process_state(Process) =:= ended end).

%% ---- Another machine ----

%% The client starts a server for this one connection, so the case needs no port and no keys of the user.
over_ssh(Config) ->
    filelib:is_file("/usr/sbin/sshd") orelse throw({skip, "openssh-server is not installed"}),
    Key = filename:join(?config(priv_dir, Config), "key"),
    "" = os:cmd("ssh-keygen -q -t ed25519 -N '' -f " ++ Key),
    %% Only root needs this directory, and only root can create it.
    _ = file:make_dir("/run/sshd"),
    Server = "/usr/sbin/sshd -i -f /dev/null -o StrictModes=no -h " ++ Key ++ " -o AuthorizedKeysFile=" ++ Key ++ ".pub",
    Options = ["BatchMode=yes", "StrictHostKeyChecking=no", "UserKnownHostsFile=/dev/null", "ProxyCommand=" ++ Server],
    Client = ["-F", "/dev/null", "-i", Key | ["-o" ++ Option || Option <- Options]],
    %% The home of the run keeps the cookie out of that of the user.
    Command = ["localhost", "env", "PEER_OTP=1", "HOME=" ++ os:getenv("HOME") | command()],
    named_localhost(Config, {os:find_executable("ssh"), Client ++ Command}).

%% What ssh does to a command: other directory, other environment, arguments joined by spaces.
like_ssh(Config) ->
    Shell = os:find_executable("sh"),
    named_localhost(Config, {Shell, ["-c", "cd / && exec env -i PATH=\"$PATH\" HOME=\"$HOME\" sh -c \"$*\"", "sh" | command()]}).

named_localhost(Config, Exec) ->
    Name = peer:random_name(),
    Peer = {_, Control, _} = start(Config, #{exec => Exec, name => Name, host => "localhost"}),
    Node = call(Peer, erlang, node, []),
    Node = list_to_atom(Name ++ "@localhost"),
    ok = peer:stop(Control).

%% The peer must find the same epmd.
command() ->
    ["env"] ++ ["ERL_EPMD_PORT=" ++ Port || Port <- [os:getenv("ERL_EPMD_PORT")], Port =/= false] ++ [program()].

%% ---- More than OTP's suite has ----

%% Common Test's own macro. Under `-cover` it also prepares the peer for cover, and stops it in another way.
started_by_ct_peer(Config) ->
    Options = case ?config(connection, Config) of dist -> #{}; Connection -> #{connection => Connection} end,
    {ok, Control, Node} = ?CT_PEER(Options#{exec => program()}),
    "rust_peer_SUITE-started_by_ct_peer-" ++ _ = atom_to_list(Node),
    6 = erpc:call(Node, peer_node, sum, [[1, 2, 3]]),
    Process = erpc:call(Node, os, getpid, []),
    ok = peer:stop(Control),
    within(5000, fun() -> process_state(Process) =:= ended end).

terms(Config) ->
    Peer = {_, Control, _} = start(Config, #{}),
    [case call(Peer, peer_node, echo, [Term]) of
        Term -> ok;
        Other -> error({Term, became, Other})
    end || Term <- [
        [], {}, #{}, "", <<>>, 0, -1, 255, 256, 1 bsl 31, -(1 bsl 31), 1 bsl 63, -(1 bsl 64), 1 bsl 3000, 0.1, -1.0e300,
        true, undefined, '', 'an atom', 'häuser', '日本', list_to_atom(lists:duplicate(255, $ü)),
        "text", "日本", [1, 2, 3], [1 | 2], [[], [a | b]], lists:seq(1, 70000), <<"bytes", 0, 255>>, <<5:3>>, binary:copy(<<"0123456789abcdef">>, 65536),
        {a, {b, [c]}}, list_to_tuple(lists:seq(1, 300)), #{a => #{"k" => 1}, 1 => 2, 1.0 => 3},
        self(), make_ref(), hd(erlang:ports()), fun lists:map/2, fun(X) -> {X, Config} end
    ]],
    6 = call(Peer, peer_node, sum, [[1, 2, 3]]),
    60000 = call(Peer, peer_node, sum, [[10000, 20000, 30000]]),
    ok = peer:stop(Control).

%% The origin writes far more than the buffers hold before it reads a reply.
full_buffers(Config) ->
    is_erlang() andalso throw({skip, "this case checks the threads of a Rust peer"}),
    Peer = {_, Control, _} = start(Config, #{}),
    Bytes = binary:copy(<<7>>, case ?config(connection, Config) of standard_io -> 500; _ -> 30000 end),
    ok = sys:suspend(Control),
    Callers = [spawn_monitor(fun() -> Bytes = call(Peer, peer_node, echo, [Bytes]) end) || _ <- lists:seq(1, 1000)],
    %% All calls are in the queue of the control process before the first reply.
    Queued = fun Queued(Caller) -> lists:member(process_info(Caller, status), [{status, waiting}, undefined]) orelse Queued(Caller) end,
    [Queued(Caller) || {Caller, _} <- Callers],
    ok = sys:resume(Control),
    [receive {'DOWN', Monitor, process, _, Reason} -> normal = Reason end || {_, Monitor} <- Callers],
    ok = peer:stop(Control).

%% Calls that never return hold up no other.
long_calls(Config) ->
    Peer = {_, Control, _} = start(Config, #{}),
    [begin
         spawn(fun() -> try call(Peer, peer_node, hang, []) catch _:_ -> stopped end end),
         [N = call(Peer, peer_node, echo, [N]) || N <- lists:seq(1, 20)]
     end || _ <- lists:seq(1, 5)],
    ok = peer:stop(Control).

errors_have_lines(Config) ->
    Peer = {_, Control, _} = start(Config, #{}),
    {error, {rust_panic, <<"é"/utf8>>}, [{peer_node, panic, _, Place} | _]} = raised(Peer, peer_node, panic, [<<"é"/utf8>>]),
    Extension = case is_erlang() of true -> ".erl"; false -> ".rs" end,
    Extension = filename:extension(?config(file, Place)),
    true = ?config(line, Place) > 0,
    {error, badarg, [{peer_node, sum, _, _} | _]} = raised(Peer, peer_node, sum, [[none]]),
    {error, undef, [{peer_node, no_such_function, [1, two], _} | _]} = raised(Peer, peer_node, no_such_function, [1, two]),
    {throw, ball, _} = raised(Peer, peer_node, throw_later, [ball]),
    {exit, reason, _} = raised(Peer, erlang, exit, [reason]),
    6 = call(Peer, peer_node, sum, [[1, 2, 3]]),
    ok = peer:stop(Control).

%% `fun M:F/A` names a function of the peer. A closure is code that only an Erlang VM can run.
functions_as_values(Config) ->
    Peer = {_, Control, _} = start(Config, #{}),
    6 = call(Peer, erlang, apply, [fun peer_node:sum/1, [[1, 2, 3]]]),
    Closure = fun() -> Config end,
    case is_erlang() of
        true -> Config = call(Peer, erlang, apply, [Closure, []]);
        false -> {error, {badfun, Closure}, _} = raised(Peer, erlang, apply, [Closure, []])
    end,
    6 = call(Peer, peer_node, sum, [[1, 2, 3]]),
    ok = peer:stop(Control).

exit_status(Config) ->
    {Connection, Control, Node} = start(Config, #{peer_down => continue}),
    case Connection of
        dist -> erpc:cast(Node, peer_node, exit, [3]);
        _ -> peer:cast(Control, peer_node, exit, [3])
    end,
    Reason = case Connection of dist -> {nodedown, Node}; 0 -> tcp_closed; standard_io -> {exit_status, 3} end,
    within(2000, fun() -> peer:get_state(Control) =:= {down, Reason} end),
    ok = peer:stop(Control).

prints_during_calls(Config) ->
    Peer = {_, Control, _} = start(Config, #{}),
    ct:capture_start(),
    during_calls(Peer, fun() -> [ok = call(Peer, peer_node, print, [<<"é"/utf8>>]) || _ <- lists:seq(1, 100)] end),
    Text = printed(fun(Text) -> length(Text) >= 200 end),
    ct:capture_stop(),
    Text = lists:append(lists:duplicate(100, "é\n")),
    ok = peer:stop(Control).

%% Bytes that are not UTF-8, or only half a character, from the peer and from a child of it.
raw_bytes_during_calls(Config) ->
    is_erlang() andalso throw({skip, "an Erlang peer loses these bytes, or its connection breaks (erlang/otp#6911)"}),
    Peer = {_, Control, _} = start(Config, #{}),
    ct:capture_start(),
    Sources = [{From, Descriptor} || From <- [node, child], Descriptor <- [1, 2]],
    during_calls(Peer, fun() ->
        [ok = call(Peer, peer_node, print_bytes, [From, Descriptor, Bytes])
         || {From, Descriptor} <- Sources, Bytes <- [<<"é"/utf8>>, <<16#FE>>, <<16#C3>>, <<"\n">>]]
    end),
    %% One character in two writes, with a call between them.
    [ok = call(Peer, peer_node, print_bytes, [node, 1, Bytes]) || Bytes <- [<<"<", 16#C3>>, <<16#A9, ">\n">>]],
    Text = printed(fun(Text) -> string:find(Text, ">\n") =/= nomatch end),
    ct:capture_stop(),
    Shown = [16#E9, 16#FFFD, 16#FFFD, $\n],
    Text = lists:append(lists:duplicate(4, Shown)) ++ "<é>\n",
    ok = peer:stop(Control).

%% A peer that does not acknowledge at once makes the origin's socket wait 40 ms for each pair.
casts_do_not_delay_calls(Config) ->
    is_erlang() andalso ?config(connection, Config) =:= 0 andalso throw({skip, "an Erlang peer needs 44 ms for each pair over TCP"}),
    Peer = {_, Control, _} = start(Config, #{}),
    {Microseconds, _} = timer:tc(fun() -> [begin
        ok = peer:cast(Control, peer_node, echo, [N]),
        N = call(Peer, peer_node, echo, [N])
    end || N <- lists:seq(1, 1000)] end),
    ct:log("1000 pairs took ~p ms", [Microseconds div 1000]),
    %% With the delay, they take 44 s.
    true = Microseconds < 20000000,
    ok = peer:stop(Control).

%% erlang/otp#11061: with Erlang peers some of these never boot. All have the same name; `start_distribution false` keeps it unused.
twenty_at_once() ->
    [{timetrap, {minutes, 5}}].

twenty_at_once(Config) ->
    Options = options(Config, #{name => "nonode", host => "nohost", args => ["-kernel", "start_distribution", "false"]}),
    Rounds = case is_erlang() of true -> 1; false -> 50 end,
    [begin
        Starts = [spawn_monitor(fun() ->
            {ok, Control, nonode@nohost} = peer:start_link(Options),
            exit(peer:stop(Control))
        end) || _ <- lists:seq(1, 20)],
        [{Round, ok} = {Round, down(Monitor, 30000)} || {_, Monitor} <- Starts]
    end || Round <- lists:seq(1, Rounds)].

%% ---- Helpers ----

program() ->
    os:find_executable(os:getenv("PEER_NODE", "erl")).

is_erlang() ->
    filename:basename(program()) =:= "erl".

%% Does this release of Erlang/OTP know the start option? Older ones ignore unknown options.
has_option(Option) ->
    {_, Code, _} = code:get_object_code(peer),
    {ok, {_, [{atoms, Atoms}]}} = beam_lib:chunks(Code, [atoms]),
    lists:keymember(Option, 2, Atoms).

directory() ->
    filename:dirname(code:which(?MODULE)).

%% Arguments for the program's `main`. Erlang's counterpart is `-eval`.
main(print, Text) ->
    case is_erlang() of true -> ["-eval", "io:format(\"" ++ Text ++ "\")."]; false -> ["--print", Text] end;
main(sleep, Milliseconds) ->
    Number = integer_to_list(Milliseconds),
    case is_erlang() of true -> ["-eval", "timer:sleep(" ++ Number ++ ")."]; false -> ["--sleep", Number] end.

%% The first argument is a test's configuration, or the connection itself.
options(Config, Options) when is_list(Config) ->
    options(?config(connection, Config), Options);
options(Connection, Options) ->
    Basic = case Connection of dist -> #{name => peer:random_name()}; _ -> #{connection => Connection} end,
    Arguments = ["-pa", directory(), "-setcookie", atom_to_list(erlang:get_cookie()), "-connect_all", "false"],
    maps:merge(Basic#{exec => program()}, Options#{args => Arguments ++ maps:get(args, Options, [])}).

start(Config, Options) when is_list(Config) ->
    start(?config(connection, Config), Options);
start(Connection, Options) ->
    {ok, Control, Node} = peer:start_link(options(Connection, Options)),
    {Connection, Control, Node}.

call({dist, _, Node}, Module, Function, Arguments) ->
    erpc:call(Node, Module, Function, Arguments, 5000);
call({_, Control, _}, Module, Function, Arguments) ->
    peer:call(Control, Module, Function, Arguments).

raised(Peer, Module, Function, Arguments) ->
    raised(fun() -> call(Peer, Module, Function, Arguments) end).

%% The exception that Fun raises. `erpc` wraps errors and exits.
raised(Fun) ->
    try Fun() of
        Value -> error({returned, Value})
    catch
        error:{exception, Reason, Stack} -> {error, Reason, Stack};
        exit:{exception, Reason} -> {exit, Reason, []};
        Class:Reason:Stack -> {Class, Reason, Stack}
    end.

exchange_messages(Peer = {_, Control, _}) ->
    Task = call(Peer, peer_node, wait_for_message, [self()]),
    ok = peer:send(Control, Task, hello),
    receive {Task, hello} -> ok after 5000 -> error(no_answer) end.

%% Makes 1000 calls while another process runs Fun.
during_calls(Peer, Fun) ->
    {_, Monitor} = spawn_monitor(Fun),
    [N = call(Peer, peer_node, echo, [N]) || N <- lists:seq(1, 1000)],
    normal = down(Monitor, 30000).

%% What was captured since the last look.
text() ->
    unicode:characters_to_list(ct:capture_get()).

%% Everything captured, as soon as Enough(Text), or after two seconds.
printed(Enough) ->
    printed(Enough, text(), 200).

printed(Enough, Text, Left) ->
    case Left =:= 0 orelse Enough(Text) of
        true -> Text;
        false -> timer:sleep(10), printed(Enough, Text ++ text(), Left - 1)
    end.

down(Monitor, Milliseconds) ->
    receive {'DOWN', Monitor, process, _, Reason} -> Reason after Milliseconds -> error(still_alive) end.

within(Milliseconds, Check) ->
    within(Check, erlang:monotonic_time(millisecond) + Milliseconds, Milliseconds).

within(Check, Deadline, Milliseconds) ->
    case {Check(), erlang:monotonic_time(millisecond) < Deadline} of
        {true, _} -> ok;
        {false, true} -> timer:sleep(10), within(Check, Deadline, Milliseconds);
        {false, false} -> error({not_within, Milliseconds, ms})
    end.

%% Of a process of the operating system: runs, stopped or ended.
process_state(Process) ->
    case file:read_file("/proc/" ++ Process ++ "/stat") of
        {ok, Line} ->
            case lists:last(binary:split(Line, <<") ">>, [global])) of
                <<"T", _/binary>> -> stopped;
                <<"Z", _/binary>> -> ended;
                _ -> runs
            end;
        {error, _} -> ended
    end.

%% ---- This module is also its own Common Test hook: it prints what failed and what was skipped ----

init(_, _) ->
    {ok, []}.

on_tc_fail(_, Case, Reason, Lines) ->
    [{"FAILED", Case, Reason} | Lines].

on_tc_skip(_, Case, {_, Reason}, Lines) ->
    [{"skipped", Case, Reason} | Lines].

terminate(Lines) ->
    io:format(user, "~n~nPeers: ~ts, started by Erlang/OTP ~s~n", [program(), erlang:system_info(otp_release)]),
    [io:format(user, "~s ~0tp: ~ts~n", [What, Case, readable(Reason)]) || {What, Case, Reason} <- lists:reverse(Lines)],
    Cannot = [{Group, Case, Why} || {Groups, Case, {cannot, Why}} <- otp_cases(), Group <- Groups],
    Total = length([Group || {Groups, _, _} <- otp_cases(), Group <- Groups]),
    io:format(user, "~b of the ~b cases in OTP's peer_SUITE cannot apply to a Rust node:~n", [length(Cannot), Total]),
    [io:format(user, "  ~s ~s: ~s~n", [Group, Case, Why]) || {Group, Case, Why} <- Cannot].

readable({Reason, [{_, _, _, _} | _] = Stack}) ->
    Lines = [integer_to_list(Line) || {?MODULE, _, _, Place} <- Stack, {line, Line} <- Place],
    io_lib:format("line ~s: ~0tP", [lists:join(", called from ", Lines), Reason, 40]);
readable(Reason) ->
    case io_lib:char_list(Reason) of true -> Reason; false -> io_lib:format("~0tP", [Reason, 40]) end.
