%% Writes terms, and compares them with what Rust has made of them: `terms.escript FOLDER COUNT`.
%% A file is a sequence of binaries, each behind its length.
-mode(compile).

main([Folder, Count]) ->
    Terms = fixed() ++ [random(4) || _ <- lists:seq(1, list_to_integer(Count))],
    Options = [O || O <- options(), is_known(O)],
    Encode = fun({I, Term}) -> term_to_binary(Term, lists:nth(I rem length(Options) + 1, Options)) end,
    write(Folder, "terms", lists:map(Encode, lists:enumerate(Terms))),
    io:format("written~n"),
    "go\n" = io:get_line(""),
    compare(Terms, [binary_to_term(Binary) || Binary <- read(Folder, "terms.again")]),
    Data = [Term || Term <- Terms, is_data(Term)],
    compare(Data, [parse(Text) || Text <- read(Folder, "texts")]),
    write(Folder, "values.again", [term_to_binary(binary_to_term(Binary)) || Binary <- read(Folder, "values")]),
    io:format("OTP ~s: ~b terms and ~b texts are equal~n", [erlang:system_info(otp_release), length(Terms), length(Data)]).

options() ->
    [[], [{minor_version, 0}], [{minor_version, 1}], [{minor_version, 2}], [compressed],
     [{compressed, 9}, {minor_version, 1}], [deterministic], [deterministic, compressed]].

is_known(Options) ->
    try is_binary(term_to_binary([], Options)) catch error:badarg -> false end.

compare([], []) -> ok;
compare([Term | Terms], [Again | More]) when Term =:= Again -> compare(Terms, More);
compare([Term | _], [Again | _]) ->
    io:format("~0tp~nbecame~n~0tp~n", [Term, Again]),
    halt(1).

write(Folder, Name, Binaries) ->
    ok = file:write_file(filename:join(Folder, Name), [<<(byte_size(B)):32, B/binary>> || B <- Binaries]).

read(Folder, Name) ->
    {ok, Bytes} = file:read_file(filename:join(Folder, Name)),
    [B || <<Size:32, B:Size/binary>> <= Bytes].

parse(Text) ->
    {ok, Tokens, _} = erl_scan:string(unicode:characters_to_list(Text) ++ "."),
    {ok, Term} = erl_parse:parse_term(Tokens),
    Term.

%% Whether the text of a term is the term.
is_data(Term) when is_pid(Term); is_port(Term); is_reference(Term); is_function(Term) -> false;
is_data([Head | Tail]) -> is_data(Head) andalso is_data(Tail);
is_data(Term) when is_tuple(Term) -> is_data(tuple_to_list(Term));
is_data(Term) when is_map(Term) -> is_data(maps:to_list(Term));
is_data(_) -> true.

fixed() ->
    Local = length(nodes()),
    [0, 255, 256, -1, 1 bsl 31 - 1, 1 bsl 31, -(1 bsl 31), -(1 bsl 31) - 1, 1 bsl 63 - 1, 1 bsl 63, -(1 bsl 63),
     -(1 bsl 63) - 1, 1 bsl 64, 1 bsl 128 - 1, -(1 bsl 127), 1 bsl 2040 - 1, -(1 bsl 2040), 1 bsl 20000,
     0.0, -0.0, 0.1, 1.0e22, 1.7976931348623157e308, 2.2250738585072014e-308, 5.0e-324, 1.0e-7,
     '', ok, 'Not plain', 'é', 'ж', 'maybe', 'else', list_to_atom(lists:duplicate(255, 16#1F600)),
     <<>>, <<"é"/utf8>>, <<255>>, <<5:3>>, <<1, 0:1>>, binary:copy(<<7>>, 70000),
     [], "abc", "é", [1000, 2000], [0], lists:duplicate(65535, $a), lists:duplicate(65536, $a), [a | b], [1, 2 | 3],
     {}, {{}}, list_to_tuple(lists:seq(1, 255)), list_to_tuple(lists:seq(1, 256)),
     #{}, #{1 => a, 1.0 => b}, maps:from_list([{I, {I}} || I <- lists:seq(1, 1000)]), #{#{} => #{[] => {}}},
     lists:foldl(fun(I, Term) -> {I, [Term]} end, [], lists:seq(1, 250)),
     self(), {pid, [self()]}, make_ref(), alias(), hd(erlang:ports()), fun lists:map/2, fun(X) -> X + Local end,
     binary_to_term(<<131, 88, 119, 3, "a@b", 1:32, 2:32, 3:32>>), binary_to_term(<<131, 103, 100, 3:16, "a@b", 1:32, 2:32, 3>>),
     binary_to_term(<<131, 120, 119, 3, "a@b", (1 bsl 40):64, 3:32>>), binary_to_term(<<131, 90, 3:16, 119, 3, "a@b", 3:32, 4:96>>)].

%% A term of at most so many levels.
random(0) ->
    case rand:uniform(12) of
        1 -> rand:uniform(256) - 1;
        2 -> rand:uniform(1 bsl 32) - (1 bsl 31);
        3 -> rand:uniform(1 bsl rand:uniform(300)) - (1 bsl rand:uniform(300));
        4 -> finite(rand:bytes(8));
        5 -> list_to_atom(characters(3, "az09_@Q é\n'\\"));
        6 -> lists:nth(rand:uniform(6), [ok, true, undefined, 'end', 'Z', nil]);
        7 -> rand:bytes(rand:uniform(20));
        8 -> <<(rand:uniform(1 bsl 19)):19>>;
        9 -> characters(10, "ab\"\\\n\0\e é日" ++ [127, 16#1F600]);
        10 -> unicode:characters_to_binary(characters(10, "ab\"\\\n\0\e é日"));
        11 -> [];
        12 -> lists:nth(rand:uniform(3), [self(), make_ref(), fun erlang:send/2])
    end;
random(Levels) ->
    Items = [random(rand:uniform(Levels) - 1) || _ <- lists:seq(1, rand:uniform(4))],
    case rand:uniform(6) of
        1 -> Items;
        2 -> list_to_tuple(Items);
        3 -> maps:from_list([{Item, random(0)} || Item <- Items]);
        4 -> Items ++ random(0);
        5 -> [rand:uniform(256) - 1 || _ <- Items];
        6 -> random(0)
    end.

finite(<<Float/float>>) -> Float;
finite(_) -> 0.5.

characters(Longest, From) ->
    [lists:nth(rand:uniform(length(From)), From) || _ <- lists:seq(1, rand:uniform(Longest + 1) - 1)].
