//! The table and the targets of this bench.

use support::bench::marks::{Mark, at_most};
use support::bench::table::{Row, compared};

const fn least(
    text: &'static str,
    figure: &'static str,
    against: &'static str,
    factor: f64,
) -> Mark {
    Mark {
        text,
        figure,
        against: Some(against),
        factor,
        unit: "x",
        at_least: true,
    }
}

const fn megabytes(text: &'static str, figure: &'static str, most: f64) -> Mark {
    Mark {
        text,
        figure,
        against: None,
        factor: most,
        unit: " MB",
        at_least: false,
    }
}

pub(crate) const MARKS: [Mark; 20] = [
    Mark {
        text: "output of an idle peer: at most 200 µs",
        figure: "idle_output",
        against: None,
        factor: 200.0,
        unit: " µs",
        at_least: false,
    },
    at_most("boot: at most 3x floor", "boot_stdio", "floor_boot", 3.0),
    least(
        "calls per second, standard I/O: at least 3x OTP's",
        "calls_per_s_stdio",
        "otp_calls_per_s_stdio",
        3.0,
    ),
    least(
        "calls per second, TCP: at least 3x OTP's",
        "calls_per_s_tcp",
        "otp_calls_per_s_tcp",
        3.0,
    ),
    at_most(
        "1 MiB on standard I/O: at most 1.5x floor",
        "echo_1MiB_stdio",
        "floor_echo_1MiB_stdio",
        1.5,
    ),
    at_most(
        "1 MiB on TCP: at most 2x floor",
        "echo_1MiB_tcp",
        "floor_echo_1MiB_tcp",
        2.0,
    ),
    at_most(
        "1 MiB as `Vec<u8>`, standard I/O: at most 1.2x bytes",
        "echo_1MiB_vec_u8_stdio",
        "echo_1MiB_stdio",
        1.2,
    ),
    at_most(
        "1 MiB as `Vec<u8>`, TCP: at most 1.2x bytes",
        "echo_1MiB_vec_u8_tcp",
        "echo_1MiB_tcp",
        1.2,
    ),
    at_most(
        "500 peers: at most 1.5x floor",
        "500_peers",
        "floor_500_processes",
        1.5,
    ),
    at_most(
        "async closure, one CPU: at most 1.2x async `#[remote]`",
        "async_closure_1cpu",
        "async_remote_1cpu",
        1.2,
    ),
    at_most(
        "async closure: at most 1.2x async `#[remote]`",
        "async_closure",
        "async_remote",
        1.2,
    ),
    at_most(
        "synchronous closure, one CPU: at most 1.2x async `#[remote]`",
        "sync_closure_1cpu",
        "async_remote_1cpu",
        1.2,
    ),
    at_most(
        "synchronous closure: at most 1.2x async `#[remote]`",
        "sync_closure",
        "async_remote",
        1.2,
    ),
    at_most(
        "`Remote::with`, one CPU: at most 1.2x async `#[remote]`",
        "remote_with_1cpu",
        "async_remote_1cpu",
        1.2,
    ),
    at_most(
        "`Remote::with`: at most 1.2x async `#[remote]`",
        "remote_with",
        "async_remote",
        1.2,
    ),
    // The ratio of the costs is the inverse of the ratio of the rates.
    at_most(
        "async closure, 64 callers: at most 1.2x async `#[remote]`",
        "async_remote_per_s",
        "async_closure_per_s",
        1.2,
    ),
    at_most(
        "memory after 100,000 handles: at most 1.1x that after 1,000",
        "handles_100000_memory",
        "handles_1000_memory",
        1.1,
    ),
    megabytes(
        "1 GB of output in lines of 100 bytes: at most 50 MB",
        "output_lines_100",
        50.0,
    ),
    megabytes(
        "1 GB of output in lines of 10 bytes: at most 50 MB",
        "output_lines_10",
        50.0,
    ),
    megabytes(
        "1 GB of output in one line: at most 50 MB",
        "output_one_line",
        50.0,
    ),
];

pub(crate) fn rows() -> Vec<Row> {
    let row = |label: &str, figure: &str, floor: &str| {
        let (label, mut columns) = compared(label, figure, &format!("floor_{floor}"));
        columns.push(format!("otp_{figure}"));
        (label, columns)
    };
    let mut rows = Vec::new();
    for (label, figure, floor) in [
        ("boot", "boot_*", "boot"),
        ("call, 32 bytes, one CPU", "call_*_1cpu", "call_*_1cpu"),
        ("call, 32 bytes", "call_*", "call_*"),
        (
            "calls per second, 64 callers",
            "calls_per_s_*",
            "calls_per_s_*",
        ),
        ("1 MiB echoed", "echo_1MiB_*", "echo_1MiB_*"),
    ] {
        for (kind, connection) in [("stdio", "standard I/O"), ("tcp", "TCP")] {
            rows.push(row(
                &format!("{label}, {connection}"),
                &figure.replace('*', kind),
                &floor.replace('*', kind),
            ));
        }
    }
    rows.extend([
        row("stop, until the process is reaped", "stop", ""),
        row(
            "500 peers started, called once, stopped",
            "500_peers",
            "500_processes",
        ),
        row("resident memory of an idle node", "idle_memory", ""),
        row("the same after a call of 1 MiB", "idle_memory_1", ""),
        row("the same after 30 such calls", "idle_memory_30", ""),
        row(
            "memory for 1 GB of output, lines of 100 bytes",
            "output_lines_100",
            "",
        ),
        row("the same, lines of 10 bytes", "output_lines_10", ""),
        row("the same, one line", "output_one_line", ""),
    ]);
    rows
}

/// The rows of the part `closures`, which has other baselines than the floor.
pub(crate) fn closure_rows() -> Vec<Row> {
    let mut rows = Vec::new();
    for (binding, suffix) in [(", one CPU", "_1cpu"), ("", "")] {
        for (label, figure) in [
            ("async closure", "async_closure"),
            ("synchronous closure", "sync_closure"),
            ("`Remote::with`", "remote_with"),
        ] {
            rows.push(compared(
                &format!("{label}{binding}"),
                &format!("{figure}{suffix}"),
                &format!("async_remote{suffix}"),
            ));
        }
    }
    rows.extend([
        compared(
            "async closures per second, 64 callers",
            "async_closure_per_s",
            "async_remote_per_s",
        ),
        compared(
            "memory after 100,000 handles, and after 1,000",
            "handles_100000_memory",
            "handles_1000_memory",
        ),
        compared(
            "threads after 100,000 handles, and after 1,000",
            "handles_100000_threads",
            "handles_1000_threads",
        ),
    ]);
    rows
}
