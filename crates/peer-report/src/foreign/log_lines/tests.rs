//! Lines in the formats of common loggers and programs.

use super::*;
use crate::foreign::log_groups;

/// Log lines that report an error, each with the message that should be extracted.
const ERRORS: &[(&str, &str)] = &[
    // tracing and env_logger
    (
        "2026-12-26T13:20:20.123456Z ERROR kv::net: no quorum",
        "kv::net: no quorum",
    ),
    (
        "\x1b[2m2026-12-26T13:20:20.1Z\x1b[0m \x1b[31mERROR\x1b[0m \x1b[2mkv\x1b[0m\x1b[2m:\x1b[0m \
         no quorum",
        "kv: no quorum",
    ),
    (
        "[2026-12-26T13:20:20Z \x1b[1m\x1b[31mERROR\x1b[0m kv::net] no quorum",
        "no quorum",
    ),
    ("ERROR no INFO from [::1]:7000", "no INFO from [::1]:7000"),
    (
        " WARN kv: accept: Too many open files (os error 24)",
        "kv: accept: Too many open files (os error 24)",
    ),
    // JSON and logfmt
    (
        r#"{"timestamp":"13:20","level":"ERROR","fields":{"message":"no quorum"},"target":"kv"}"#,
        "no quorum",
    ),
    (
        r#"{"msg": "bad \"level\": 7", "severity": "error"}"#,
        r#"bad \"level\": 7"#,
    ),
    (
        r#"{"level":50,"time":1798291913000,"msg":"no quorum"}"#,
        "no quorum",
    ),
    (
        r#"time="2026-12-26 13:20:20" level=error msg="no quorum" err=EOF"#,
        "no quorum: EOF",
    ),
    (
        r#"{"msg":"compaction of level=3 failed","level":"ERRO"}"#,
        "compaction of level=3 failed",
    ),
    // glog, zap and nginx
    (
        "E1226 13:20:20.123456    4711 raft.cc:7] no quorum",
        "no quorum",
    ),
    ("2026-12-26T13:20:20.123Z\terror\tno quorum", "no quorum"),
    (
        "2026/12/26 13:20:20 [emerg] 7#7: bind() failed",
        "bind() failed",
    ),
    // PostgreSQL
    (
        r#"2026-12-26 13:31:59.611 UTC [704] FATAL:  database "nodb" does not exist"#,
        r#"database "nodb" does not exist"#,
    ),
    (
        "2026-12-26 13:31:59.579 CEST [696] me@kv ERROR:  deadlock detected",
        "deadlock detected",
    ),
    (
        "2026-12-26 13:31:59.579 UTC [590] LOG:  could not fork: Cannot allocate memory",
        "could not fork: Cannot allocate memory",
    ),
    (
        "2026-12-26 13:31:59.579 UTC [590] LOG:  server process (PID 700) was terminated by signal \
         11",
        "server process (PID 700) was terminated by signal 11",
    ),
    // Redis
    (
        "32606:S 26 Dec 2026 13:31:49.572 # Error condition on socket for SYNC: Connection refused",
        "Error condition on socket for SYNC: Connection refused",
    ),
    (
        "32729:M 26 Dec 2026 13:31:51.432 # Failed listening on port 40165 (TCP), aborting.",
        "Failed listening on port 40165 (TCP), aborting.",
    ),
    // etcd
    (
        r#"{"level":"fatal","ts":"2026-12-26T13:31:51.492Z","caller":"etcdmain/etcd.go:271","msg":"discovery failed","error":"bind: address already in use"}"#,
        "discovery failed: bind: address already in use",
    ),
    (
        "2026-12-26 13:31:51.531990 C | etcdmain: no quorum",
        "etcdmain: no quorum",
    ),
    // Python
    ("ERROR:root:no quorum", "root:no quorum"),
    (
        "2026-12-26 13:20:20,123 - server - CRITICAL - no quorum",
        "no quorum",
    ),
    ("kv.store - ERROR - no quorum", "no quorum"),
    ("MainThread | kv | ERROR | no quorum", "no quorum"),
    ("10:00:00,123:ERROR:no quorum", "no quorum"),
    (
        "2026-12-26 10:00:00,123:kv.store:ERROR:no quorum",
        "no quorum",
    ),
    ("KeyError: 'rows'", "KeyError: 'rows'"),
    // Java
    (
        "13:20:20.123 [main] ERROR org.kv.Server - no quorum",
        "org.kv.Server - no quorum",
    ),
    (
        "13:20:20.123 [Netty Server IO thread #1] ERROR org.kv.Server - no quorum",
        "org.kv.Server - no quorum",
    ),
    ("[2026-12-26][13:20:20][kv][ERROR] no quorum", "no quorum"),
    ("2026.12.26 13:20:20.1 [ 7 ] <Error> no quorum", "no quorum"),
    ("SEVERE: no quorum", "no quorum"),
    (
        "Error: Could not find or load main class Nope",
        "Could not find or load main class Nope",
    ),
    (
        "Caused by: java.lang.ClassNotFoundException: Nope",
        "Caused by: java.lang.ClassNotFoundException: Nope",
    ),
    (
        r#"Exception in thread "main" java.io.EOFException"#,
        r#"Exception in thread "main" java.io.EOFException"#,
    ),
    // Go
    (
        r#"time=2026-12-26T10:00:00Z level=ERROR+4 msg="no quorum""#,
        "no quorum",
    ),
    (
        "panic: runtime error: index out of range [5]",
        "runtime error: index out of range [5]",
    ),
    (
        "fatal error: concurrent map writes",
        "fatal error: concurrent map writes",
    ),
    (
        "2026/12/26 13:20:20 accept tcp [::]:80: too many open files",
        "accept tcp [::]:80: too many open files",
    ),
    // Spring Boot, .NET, Serilog, ClickHouse, Consul, RabbitMQ, Monolog, Tornado and Gitea
    (
        "2027-01-03T10:00:00.451Z ERROR 7 --- [kv] [    main] org.kv.Server : no quorum",
        "org.kv.Server : no quorum",
    ),
    ("fail: Kv.Server[13]", "Kv.Server[13]"),
    ("[10:00:00 ERR] no quorum", "no quorum"),
    (
        "2027.01.03 10:00:00.422333 [ 21 ] {} <Error> Kv: no quorum",
        "Kv: no quorum",
    ),
    (
        "2027-01-03T10:00:00.007+0800 [ERROR] agent: no quorum",
        "agent: no quorum",
    ),
    (
        "2027-01-03 10:00:00.123456+00:00 [error] <0.123.0> no quorum",
        "no quorum",
    ),
    (
        "[2027-01-03 10:00:00] production.ERROR: no quorum",
        "no quorum",
    ),
    ("[E 270103 10:00:00 web:123] no quorum", "no quorum"),
    (
        "2027/01/03 10:00:00 kv.go:12:Vote() [E] no quorum",
        "no quorum",
    ),
    // syslog
    ("Jan  3 10:00:00 host kv[7]: error: no quorum", "no quorum"),
    ("Jan  3 10:00:00 host kv: error: no quorum", "no quorum"),
    ("Sun Jan  3 10:00:00 2027 failed to vote", "failed to vote"),
    // The message begins like a part of a header.
    ("error: --port is missing", "--port is missing"),
    ("error: DEBUG must be off", "DEBUG must be off"),
    ("shard s1 error: no disk", "shard s1 error: no disk"),
    ("ERROR 3 replicas are lost", "3 replicas are lost"),
    ("ERROR [::1]:7000 is down", "[::1]:7000 is down"),
    ("ERROR [Errno 2] No such file", "[Errno 2] No such file"),
    ("[ERROR] [no quorum]", "[no quorum]"),
    ("ERROR:root:votes=1", "root:votes=1"),
    // No logger
    ("** (RuntimeError) no quorum", "** (RuntimeError) no quorum"),
    ("error: no such option", "no such option"),
    ("kv: error: no such option", "no such option"),
    (
        "accept failed: Too many open files (os error 24)",
        "accept failed: Too many open files (os error 24)",
    ),
    (
        "replication failed: no quorum",
        "replication failed: no quorum",
    ),
    ("ERROR", "ERROR"),
];

const OTHERS: &[&str] = &[
    "",
    "0 errors",
    "kv.store - INFO - failed to find a cache",
    "10:00:00,123:INFO:failed to find a cache",
    r#"level=DEBUG-4 msg="failed to find a cache""#,
    "Level::ERROR: 0",
    "<!-- a < b and [error] is a tag",
    "no ERROR so far",
    "No ERROR so far",
    "error rate is 0.0",
    "compacted 7 segments, failed: 0, last error: none",
    "test result: ok. 3 passed; 0 failed; 0 ignored",
    "ErrorCount: 0",
    "2026-12-26T13:20:20.123456Z  INFO kv: retry after ERROR: Connection refused (os error 111)",
    "\x1b[2m2026-12-26T13:20:20.1Z\x1b[0m \x1b[32m INFO\x1b[0m kv: failed to find a snapshot",
    "[2026-12-26T13:20:20Z DEBUG kv] error: too many open files",
    " WARN kv: failed to reach 127.0.0.1:7001",
    r#"{"level":"info","msg":"ERROR: no quorum","error":"EOF"}"#,
    r#"{"msg":"the \"level\":\"error\" is off","level":"debug"}"#,
    r#"{"result":"error: none of these"}"#,
    r#"level=info msg="request failed: no quorum" log_level=error"#,
    "I1226 13:20:20.123456    4711 raft.cc:7] ERROR is the level",
    "2026-12-26 13:31:59.579 UTC [696] STATEMENT:  select error: from nope",
    r#"2026-12-26 13:32:01.530 UTC [590] LOG:  background worker "launcher" (PID 597) exited with exit code 1"#,
    r#"initdb: warning: enabling "trust" authentication for local connections"#,
    "32606:S 26 Dec 2026 13:31:49.570 # Server initialized",
    "32606:S 26 Dec 2026 13:31:49.570 # WARNING Memory overcommit must be enabled! Without it, a \
     background save or replication may fail under low memory condition.",
    "32606:S 26 Dec 2026 13:31:49.570 * Partial resynchronization failed: no cached master",
    r#"{"level":"warn","ts":"2026-12-26T13:31:49.633Z","caller":"auth/store.go:1380","msg":"simple token is not cryptographically signed"}"#,
    "2026-12-26 13:31:51.531690 I | etcdmain: failed to detect default host",
    "WARNING:root:error rate is high",
    r#"    raise OSError("write failed: no quorum")"#,
    "    error: Box<dyn Error>,",
    "\tat org.kv.ErrorHandler.run(ErrorHandler.java:7)",
];

/// Lines in which a level word is a name, a value or a part of a URL.
const MENTIONS: &[&str] = &[
    "2027-01-03 10:00:00,123 - error - INFO - pages loaded",
    "2027-01-03 10:00:00,123 [kv:error] [7] INFO pages loaded",
    "2027-01-03 10:00:00,123:error:INFO:pages loaded",
    "2027-01-03 10:00:00,123 [uvicorn.error] pages loaded",
    "2027-01-03 10:00:00,123 [ERROR-handler-1] pages loaded",
    "2027-01-03 10:00:00 kv::error: pages loaded",
    "2027-01-03 10:00:00 [info] ERROR: is a prefix",
    "2027-01-03 10:00:00 set level=error",
    "2027-01-03 10:00:00 status: ERROR",
    "2027-01-03 10:00:00 returns Result<Error>",
    "2027-01-03 10:00:00 [C] started",
    "C1 10:00:00 started",
    "GET /orders?filter[error]=1&levels=INFO,ERROR 200",
    "GET http://kv/search/level:ERROR 200",
    r#"127.0.0.1 - error [03/Jan/2027:10:00:00 +0000] "GET / HTTP/1.1" 200 2 "-" "ERROR""#,
    "ok: 5 fail: 0",
    "shard s1 error: none",
];

const WARNINGS: &[(&str, &str)] = &[
    // Kafka, Envoy, Cassandra, CockroachDB and Telegraf
    (
        "[2027-01-03 10:00:00,837] WARN [Controller id=1] slow disk (kafka.Log)",
        "slow disk (kafka.Log)",
    ),
    (
        "[2027-01-03 10:00:00.006][8][warning][config] [source/kv.cc:113] slow disk",
        "slow disk",
    ),
    (
        "WARN  [main] 2027-01-03 10:00:00,123 Kv.java:12 - slow disk",
        "Kv.java:12 - slow disk",
    ),
    (
        "W270103 10:00:00.323474 1 1@cli/start.go:992 ⋮ [-] 4  slow disk",
        "4  slow disk",
    ),
    ("2027-01-03T10:00:00Z W! slow disk", "slow disk"),
    ("10:00:00,123-kv-WARNING-slow disk", "slow disk"),
    (
        " WARN kv: failed to reach 127.0.0.1:7001",
        "kv: failed to reach 127.0.0.1:7001",
    ),
    ("WARNING:root:error rate is high", "root:error rate is high"),
    ("[2026-12-26T13:20:20Z WARN  kv] slow disk", "slow disk"),
    (
        "[4711] 2026/12/26 13:20:20.123456 [WRN] slow disk",
        "slow disk",
    ),
    ("2026-12-26 13:20:20 0 [Warning] slow disk", "slow disk"),
    (
        "W1226 13:20:20.123456    4711 raft.cc:7] slow disk",
        "slow disk",
    ),
    (
        "Dec 26 13:20:20.123 WARN slow disk, took: 7",
        "slow disk, took: 7",
    ),
    (r#"{"level":"warn","msg":"slow disk"}"#, "slow disk"),
    (
        "32606:M 26 Dec 2026 13:31:49.570 # Connection with replica lost.",
        "Connection with replica lost.",
    ),
    (
        "2026-12-26 13:31:59.579 UTC [590] LOG:  could not send data to client",
        "could not send data to client",
    ),
];

#[test]
fn errors_and_warnings_are_recognised_with_their_messages() {
    for (lines, level) in [(ERRORS, LogLevel::Error), (WARNINGS, LogLevel::Warning)] {
        for (line, message) in lines {
            let expected = ParsedLine {
                level,
                message: (*message).to_owned(),
                is_heading: false,
            };
            assert_eq!(ParsedLine::parse(line), expected, "{line}");
        }
    }
}

#[test]
fn a_line_that_only_mentions_an_error_is_none() {
    for line in OTHERS {
        assert_ne!(ParsedLine::parse(line).level, LogLevel::Error, "{line}");
    }
    for line in [
        "7:M 26 Dec 2026 13:31:49.570 # Server initialized",
        "7:M 26 Dec 2026 13:31:49.570 # WARNING Memory overcommit must be enabled!",
        "no WARN so far",
        "step 2 # of 3 is done",
        "Dec 26 13:20:20.123 DEBG failed to find a snapshot",
    ] {
        assert_eq!(ParsedLine::parse(line).level, LogLevel::Info, "{line}");
    }
}

#[test]
fn a_name_or_a_url_is_no_level() {
    for line in MENTIONS {
        assert_eq!(ParsedLine::parse(line).level, LogLevel::Info, "{line}");
    }
}

/// A line of `real_output.txt` with its labels.
struct Sample {
    line: String,
    level: LogLevel,
    message: &'static str,
}

fn real_output() -> Vec<Sample> {
    let mut rows = include_str!("real_output.txt")
        .lines()
        .filter(|row| !row.is_empty() && !row.starts_with('#'));

    let mut samples = Vec::new();
    while let Some(row) = rows.next() {
        let (level, line) = row.split_once(" | ").expect("a level precedes the line");
        let level = match level.trim_end() {
            "info" => LogLevel::Info,
            "warning" => LogLevel::Warning,
            "error" => LogLevel::Error,
            other => panic!("unknown level: {other}"),
        };
        let message = rows
            .next()
            .and_then(|row| row.trim_start().strip_prefix("= "))
            .expect("a message follows the line");
        samples.push(Sample {
            line: line.replace("\\e", "\x1b"),
            level,
            message,
        });
    }
    samples
}

#[test]
fn the_output_of_real_programs_has_its_levels_and_messages() {
    let samples = real_output();
    assert!(!samples.is_empty());

    for sample in samples {
        let parsed = ParsedLine::parse(&sample.line);
        assert_eq!(parsed.level, sample.level, "{}", sample.line);
        assert_eq!(parsed.message, sample.message, "{}", sample.line);
    }
}

#[test]
fn a_line_that_is_cut_or_has_a_wide_character_anywhere_is_parsed() {
    for Sample { line, .. } in real_output() {
        for (at, _) in line.char_indices().take(80) {
            let (start, end) = line.split_at(at);
            for changed in [start, end, &format!("{start}€{end}")] {
                let parsed = ParsedLine::parse(changed);
                assert!(
                    parsed.level == LogLevel::Info || !parsed.message.is_empty(),
                    "{changed}"
                );
            }
        }
    }
}

#[test]
fn lines_that_differ_only_in_a_number_keep_their_levels_when_grouped() {
    for lines in [
        ["<134>Jan  3 10:00:00 kv: up", "<131>Jan  3 10:00:00 kv: up"],
        [
            r#"{"level": 30, "msg": "up"}"#,
            r#"{"level": 50, "msg": "up"}"#,
        ],
        ["level=30 msg=up", "level=50 msg=up"],
        ["jobs failed: 0", "jobs failed: 3"],
        ["E1 10:00:00 up", "E0103 10:00:00 up"],
    ] {
        let classes = log_groups::classify(lines.into_iter());
        assert_eq!(classes[0].level, LogLevel::Info, "{}", lines[0]);
        assert_eq!(classes[1].level, LogLevel::Error, "{}", lines[1]);
    }
}

#[test]
fn days_and_workers_do_not_change_the_pattern() {
    for [first, second] in [
        [
            "[Sun Jan 03 10:00:00.1 2027] [core:error] [pid 7:tid 8] no quorum",
            "[Mon Feb 01 11:00:00.2 2027] [core:error] [pid 9] [client ::1] no quorum",
        ],
        [
            "[2027-01-03 10:00:00,123: ERROR/MainProcess] no quorum",
            "[2027-02-01 11:00:00,456: ERROR/ForkPoolWorker-2] no quorum",
        ],
        ["WARN [main] slow disk", "WARN [Test worker] slow disk"],
        [
            "WARN no backup since Sunday, 3 Jan 2027 9:00 AM",
            "WARN no backup since Monday, 1 Feb 2027 9:00 PM",
        ],
    ] {
        assert_eq!(
            message_pattern(&ParsedLine::parse(first).message),
            message_pattern(&ParsedLine::parse(second).message)
        );
    }
}

#[test]
fn the_first_line_of_a_traceback_or_a_panic_is_a_heading() {
    for line in [
        "Traceback (most recent call last):",
        "thread 'kv' (7) panicked at src/kv.rs:3:5:",
    ] {
        assert!(
            matches!(
                ParsedLine::parse(line),
                ParsedLine {
                    level: LogLevel::Error,
                    is_heading: true,
                    ..
                }
            ),
            "{line}"
        );
    }
}

#[test]
fn times_ports_and_ids_do_not_change_the_pattern() {
    let lost = message_pattern(
        "lost 127.0.0.1:7001 after 1.5s, request 6f1c2a9e-beef-4c1d-9a2b-3e5f7a8b9c0d",
    );
    assert_eq!(
        lost,
        message_pattern(
            "lost [::1]:45002 after 20ms, request 00d1f3aa-12ab-4fff-8000-abcdefabcdef"
        )
    );
    assert_ne!(
        lost,
        message_pattern("found 127.0.0.1:7001 after 1.5s, request 7")
    );
}

#[test]
fn a_structured_line_is_its_message_and_its_fields() {
    let line = r#"{"timestamp":"13:20","level":"warn","fields":{"job":7,"message":"failed","error":"no \"tea\""}}"#;
    assert_eq!(
        parse_structured(line),
        Some(("WARN".to_owned(), r#"failed: no "tea" job=7"#.to_owned()))
    );
    assert_eq!(parse_structured("INFO set level=3 msg=4"), None);
}

#[test]
fn a_time_goes_with_its_zone() {
    assert_eq!(
        without_time("2026-12-26 13:31:59.611 UTC [704] LOG:  up"),
        "[704] LOG:  up"
    );
}
