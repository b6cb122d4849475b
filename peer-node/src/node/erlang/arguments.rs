//! Parses the command line with which OTP starts a peer. It mixes `erl` flags with the program's
//! own arguments.
//!
//! The words `-user peer` mark such a command line. Nothing marks the end of a flag's values, so
//! the parser must know how many values each flag of `erl` takes. All other words belong to the
//! program.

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
    pub(super) transport: ControlTransport,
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
        let marker_position = (1..args.len()).rfind(|&position| {
            word_at(args, position) == Some("-user") && word_at(args, position + 1) == Some("peer")
        })?;

        let mut parsed = Self {
            flags: Vec::new(),
            transport: ControlTransport::StandardIo,
            control_pid: None,
            args: Vec::new(),
            erl_arg_positions: Vec::new(),
        };

        let mut position = 1;
        while position < args.len() {
            let word = word_at(args, position).unwrap_or_default();
            let following = &args[position + 1..];
            // As for `erl`, all words after `-extra` belong to the program.
            if word == "-extra" && position > marker_position {
                parsed.erl_arg_positions.push(position);
                parsed.args.extend_from_slice(following);
                break;
            }

            // The count is `None` if the word is no flag of `erl`.
            let value_count = match word {
                "-user" if position == marker_position => Some(1),
                "-origin" => Some(parsed.read_origin(following)),
                _ => count_values(word, following),
            };
            if let Some(count) = value_count {
                let values = following.get(..count).unwrap_or(following);
                parsed.add_flag(position, word, values);
                position += 1 + values.len();
            } else {
                parsed.args.push(args[position].clone());
                position += 1;
            }
        }
        Some(parsed)
    }

    /// Records the flag of `erl` at `position`, with the values that follow it.
    fn add_flag(&mut self, position: usize, name: &str, values: &[OsString]) {
        self.erl_arg_positions
            .extend(position..=position + values.len());
        self.flags.push(ErlFlag {
            name: name.to_owned(),
            values: values
                .iter()
                .map(|value| value.to_string_lossy().into_owned())
                .collect(),
        });
    }

    /// Sets `control_pid` for `-origin Pid`, or `transport` for `-origin Addresses Port`.
    /// `following` are the arguments after the flag. Returns how many of them are its values.
    fn read_origin(&mut self, following: &[OsString]) -> usize {
        let pid_or_addresses = word_at(following, 0).unwrap_or_default();
        self.control_pid = decode_pid(pid_or_addresses);
        if self.control_pid.is_some() {
            return 1;
        }

        let Some(port) = word_at(following, 1).and_then(|port| port.parse().ok()) else {
            return 1;
        };
        self.transport = ControlTransport::Tcp {
            addresses: parse_addresses(pid_or_addresses, port),
            heartbeat: false,
        };
        2
    }
}

/// Returns how many of the `following` arguments are values of `flag`, or `None` if `flag` is not a
/// known flag of `erl`. The count may exceed the number of arguments.
fn count_values(flag: &str, following: &[OsString]) -> Option<usize> {
    match flag {
        "-setcookie" => {
            // `-setcookie` can also have two values: a node name, and a cookie that applies only to
            // that node.
            let names_node = word_at(following, 0).is_some_and(|node| node.contains('@'));
            if names_node && words_before_flag(following).count() >= 2 {
                Some(2)
            } else {
                Some(1)
            }
        }
        "-kernel" => {
            // The values are pairs of a parameter's name and its value.
            let pairs = words_before_flag(following).count() / 2;
            // The first two words are always values, even if one of them looks like a flag.
            Some(2 * pairs.max(1))
        }
        "-pa" | "-pz" => {
            // The first word is always a value. Further words are values if they look like
            // directories of Erlang code.
            let after_first = following.get(1..).unwrap_or_default();
            let directories = words_before_flag(after_first)
                .take_while(|word| word.ends_with("ebin") || Path::new(word).is_dir());
            Some(1 + directories.count())
        }
        _ => FIXED_ARITY_FLAGS
            .iter()
            .find(|(name, _)| *name == flag)
            .map(|(_, count)| *count),
    }
}

/// The argument at `position`, if there is one and it is UTF-8.
fn word_at(args: &[OsString], position: usize) -> Option<&str> {
    args.get(position)?.to_str()
}

/// The leading arguments, up to the first one that is a flag or is not UTF-8.
fn words_before_flag(args: &[OsString]) -> impl Iterator<Item = &str> {
    args.iter()
        .map_while(|arg| arg.to_str())
        .take_while(|word| !is_flag(word))
}

/// Decodes a pid from a base64-encoded Erlang term.
fn decode_pid(text: &str) -> Option<Pid> {
    let bytes = BASE64_STANDARD.decode(text).ok()?;
    let term = Term::from_binary(&bytes).ok()?;
    term.get().ok()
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

    fn parse_line(line: &str) -> Option<OtpCommandLine> {
        let args: Vec<_> = line.split(' ').map(OsString::from).collect();
        OtpCommandLine::parse(&args)
    }

    #[test]
    fn the_arguments_of_erl_are_separated_from_those_of_the_program() {
        let tcp = "db -sname a@localhost -detached -noinput -user peer -origin 127.0.0.1,fe80:: \
                   4000 -env A b --port 5 x";
        let tcp = parse_line(tcp).unwrap();
        assert_eq!(tcp.flags[0].values, ["a@localhost"]);
        let addresses = vec![
            "127.0.0.1:4000".parse().unwrap(),
            "[fe80::]:4000".parse().unwrap(),
        ];
        assert_eq!(
            tcp.transport,
            ControlTransport::Tcp {
                addresses,
                heartbeat: false
            }
        );
        assert_eq!(tcp.args, ["--port", "5", "x"]);
        assert_eq!(tcp.flags[5].values, ["A", "b"]);
        assert_eq!(tcp.erl_arg_positions, (1..13).collect::<Vec<_>>());

        let standard_io = parse_line("db -user peer -setcookie c").unwrap();
        assert_eq!(
            (standard_io.transport, standard_io.args.len()),
            (ControlTransport::StandardIo, 0)
        );
        assert_eq!(standard_io.flags[1].values, ["c"]);

        let lists = parse_line(
            "db -user peer -pa a/ebin / b/ebin x -kernel a 1 b 2 y -setcookie c z -extra -name n",
        )
        .unwrap();
        assert_eq!(lists.args, ["x", "y", "z", "-name", "n"]);

        // The value of `-origin` is `term_to_binary(self())` from a node `a@b`, in base64.
        let dist =
            parse_line("db -sname x -user peer -origin g1h3A2FAYgAAAAUAAAAAAAAAAQ== -setcookie c")
                .unwrap();
        assert_eq!(dist.control_pid.unwrap().to_string(), "<a@b.5.0>");
    }

    #[test]
    fn other_programs_keep_their_arguments() {
        for line in ["db", "db -user alice", "db peer -user", "db --user peer"] {
            assert_eq!(parse_line(line), None, "{line}");
        }
    }
}
