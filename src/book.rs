//! The pages of the book as doc tests.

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
    calls: "calls.md"
    programs: "programs.md"
    reading: "reading.md"
    groups: "groups.md"
    everywhere: "everywhere.md"
    faults: "faults.md"
    hosts: "hosts.md"
    reports: "reports.md"
    otp: "otp.md"
    command: "command.md"
}

#[cfg(feature = "erlang")]
pages! {
    erlang: "erlang.md"
    erlang_data: "erlang/data.md"
}

#[cfg(feature = "faults")]
pages! {
    disks: "disks.md"
    histories: "histories.md"
    nemesis: "nemesis.md"
    network: "network.md"
}
