//! The pages of the book and the documentation of the macros as doc tests.

macro_rules! pages {
    ($($name:ident: $page:literal)*) => {
        $(
            #[doc = include_str!(concat!("../docs/src/", $page))]
            mod $name {}
        )*
    };
}

pages! {
    getting_started: "getting-started.md"
    failure: "failure.md"
    programs: "programs.md"
    shared_servers: "shared.md"
    groups: "groups.md"
    ci: "ci.md"
    hosts: "hosts.md"
}

#[cfg(feature = "erlang")]
pages! {
    erlang: "erlang.md"
    erlang_data: "erlang/data.md"
}

#[cfg(feature = "faults")]
pages! {
    histories: "histories.md"
}

macro_rules! macros {
    ($($name:ident)*) => {
        $(
            #[doc = include_str!(concat!("../peer-macros/src/docs/", stringify!($name), ".md"))]
            mod $name {}
        )*
    };
}

macros! {
    remote
    node_remote
    peer_test
    peer_group
    shared
    init_per_group
    end_per_group
    init_per_testcase
    end_per_testcase
    init_per_suite
    end_per_suite
}
