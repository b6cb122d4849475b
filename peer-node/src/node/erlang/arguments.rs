//! Parses the command line with which OTP starts a peer. It mixes `erl` flags with the program's
//! own arguments.

use std::ffi::OsString;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;

use base64::prelude::{BASE64_STANDARD, Engine as _};

use crate::distribution::flags::{ErlFlag, is_flag};
use crate::protocol::wire::message::ControlTransport;
use crate::term::{Pid, Term};

/// The parsed command line of a peer that OTP started.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct OtpCommandLine {
    /// The flags of `erl`.
    pub(super) flags: Vec<ErlFlag>,
    pub(super) connect: ControlTransport,
    /// The pid of the controlling Erlang process in the origin. Set only if the control connection
    /// uses Erlang distribution as its transport.
    pub(super) control_pid: Option<Pid>,
    /// The arguments that are meant for this executable, not for `erl`.
    pub(super) args: Vec<OsString>,
    /// The positions of the arguments that are meant for `erl`. They are hidden from main.
    pub(super) erl_arg_positions: Vec<usize>,
}

/// The known flags of `erl` that take a fixed number of values, each with that number. Unknown
/// flags are passed on to main.
const FIXED_ARITY_FLAGS: [(&str, usize); 18] = [
    ("-detached", 0),
    ("-hidden", 0),
    ("-init_debug", 0),
    ("-no_epmd", 0),
    ("-nocookie", 0),
    ("-noinput", 0),
    ("-noshell", 0),
    ("-peer_detached", 0),
    ("-args_file", 1),
    ("-connect_all", 1),
    ("-dist_listen", 1),
    ("-epmd_module", 1),
    ("-erl_epmd_port", 1),
    ("-name", 1),
    ("-proto_dist", 1),
    ("-sname", 1),
    ("-start_epmd", 1),
    ("-env", 2),
];

impl OtpCommandLine {
    /// Parses the process arguments. Returns `None` if they do not start an OTP peer.
    pub(super) fn parse(args: &[OsString]) -> Option<Self> {
        let text = |at: usize| args.get(at).and_then(|arg| arg.to_str());
        let user = (1..args.len())
            .rev()
            .find(|at| text(*at) == Some("-user") && text(at + 1) == Some("peer"))?;
        let words_from = |first: usize| (first..).map_while(text).take_while(|word| !is_flag(word));
        let (flags, program, consumed) = Default::default();
        let mut found = Self {
            flags,
            connect: ControlTransport::StandardIo,
            control_pid: None,
            args: program,
            erl_arg_positions: consumed,
        };
        let mut at = 1;
        while at < args.len() {
            let flag = text(at).unwrap_or_default();
            let values = match flag {
                "-user" if at == user => 1,
                // `-setcookie` can also have two values: a node name, and a cookie that applies
                // only to that node.
                "-setcookie" if text(at + 1).is_some_and(|node| node.contains('@')) => {
                    words_from(at + 1).count().clamp(1, 2)
                }
                "-setcookie" => 1,
                "-kernel" => (words_from(at + 1).count() / 2).max(1) * 2,
                "-pa" | "-pz" => {
                    let is_code = |word: &&str| word.ends_with("ebin") || Path::new(word).is_dir();
                    1 + words_from(at + 2).take_while(is_code).count()
                }
                "-extra" if at > user => {
                    found.erl_arg_positions.push(at);
                    found.args.extend_from_slice(&args[at + 1..]);
                    break;
                }
                "-origin" => {
                    let port = text(at + 2).and_then(|port| port.parse().ok());
                    let value = text(at + 1).unwrap_or_default();
                    found.control_pid = decode_pid(value);
                    match port.filter(|_| found.control_pid.is_none()) {
                        Some(port) => {
                            found.connect = ControlTransport::Tcp {
                                addresses: parse_addresses(value, port),
                                heartbeat: false,
                            };
                            2
                        }
                        None => 1,
                    }
                }
                _ => match FIXED_ARITY_FLAGS.iter().find(|(fixed, _)| *fixed == flag) {
                    Some((_, values)) => *values,
                    None => {
                        found.args.push(args[at].clone());
                        at += 1;
                        continue;
                    }
                },
            };
            let end = (at + values + 1).min(args.len());
            let values = args[at + 1..end]
                .iter()
                .map(|value| value.to_string_lossy().into_owned())
                .collect();
            found.flags.push(ErlFlag {
                name: flag.to_owned(),
                values,
            });
            found.erl_arg_positions.extend(at..end);
            at = end;
        }
        Some(found)
    }
}

/// Decodes a pid from a base64-encoded Erlang term.
fn decode_pid(text: &str) -> Option<Pid> {
    Term::from_binary(&BASE64_STANDARD.decode(text).ok()?)
        .ok()?
        .get()
        .ok()
}

/// Parses the origin's comma-separated list of IP addresses, and adds `port` to each. Entries that
/// are not valid IP addresses are skipped.
fn parse_addresses(list: &str, port: u16) -> Vec<SocketAddr> {
    let ips = list.split(',').filter_map(|ip| ip.parse::<IpAddr>().ok());
    ips.map(|ip| SocketAddr::new(ip, port)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(line: &str) -> Option<OtpCommandLine> {
        OtpCommandLine::parse(&line.split(' ').map(OsString::from).collect::<Vec<_>>())
    }

    #[test]
    fn the_arguments_of_erl_are_separated_from_those_of_the_program() {
        let tcp = "db -sname a@localhost -detached -noinput -user peer -origin 127.0.0.1,fe80:: \
                   4000 -env A b --port 5 x";
        let tcp = found(tcp).unwrap();
        assert_eq!(tcp.flags[0].values, ["a@localhost"]);
        let addresses = vec![
            "127.0.0.1:4000".parse().unwrap(),
            "[fe80::]:4000".parse().unwrap(),
        ];
        assert_eq!(
            tcp.connect,
            ControlTransport::Tcp {
                addresses,
                heartbeat: false
            }
        );
        assert_eq!(tcp.args, ["--port", "5", "x"]);
        assert_eq!(tcp.flags[5].values, ["A", "b"]);
        assert_eq!(tcp.erl_arg_positions, (1..13).collect::<Vec<_>>());
        let standard_io = found("db -user peer -setcookie c").unwrap();
        assert_eq!(
            (standard_io.connect, standard_io.args.len()),
            (ControlTransport::StandardIo, 0)
        );
        assert_eq!(standard_io.flags[1].values, ["c"]);
        let lists = found(
            "db -user peer -pa a/ebin / b/ebin x -kernel a 1 b 2 y -setcookie c z -extra -name n",
        )
        .unwrap();
        assert_eq!(lists.args, ["x", "y", "z", "-name", "n"]);
        // The value of `-origin` is `term_to_binary(self())` from a node `a@b`, in base64.
        let dist =
            found("db -sname x -user peer -origin g1h3A2FAYgAAAAUAAAAAAAAAAQ== -setcookie c")
                .unwrap();
        assert_eq!(dist.control_pid.unwrap().to_string(), "<a@b.5.0>");
    }

    #[test]
    fn other_programs_keep_their_arguments() {
        for line in ["db", "db -user alice", "db peer -user", "db --user peer"] {
            assert_eq!(found(line), None, "{line}");
        }
    }
}
