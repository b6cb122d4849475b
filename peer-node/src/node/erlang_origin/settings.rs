//! What the flags of `erl` mean for a Rust node: its name, its cookie and its ports.

use std::fs;
use std::io::{self, Write};
use std::net::Ipv4Addr;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Duration;

use peer_base::util::name;
use peer_base::util::timeouts::SHORTEST_TICKTIME;
use rand::RngExt;
use rand::rand_core::UnwrapErr;
use rand::rngs::SysRng;

use crate::diag::error::Error;
use crate::distribution::flags::{self, ErlFlag, FlagsError};
use crate::distribution::{self, EPMD_PORT, NodeOptions};

const COOKIE_FILE: &str = ".erlang.cookie";

/// Why this node cannot join a cluster.
#[derive(Debug, thiserror::Error)]
pub(in crate::node) enum ClusterJoinError {
    #[error("`{flag} {value}` has an invalid value")]
    InvalidValue { flag: String, value: String },
    #[error("a Rust node does not support `{flag} {other}`, only `{only}`")]
    Unsupported {
        flag: &'static str,
        other: String,
        only: &'static str,
    },
    #[error("cannot register the name `{0}`, because `-no_epmd` is set")]
    NoEpmd(String),
    #[error("a Rust node cannot have the dynamic name `undefined`")]
    DynamicName,
    #[error("a long node name needs a domain, and this machine has none: set the option `host`")]
    NoDomain,
    #[error("cannot read `{0}`: {1}")]
    Cookie(PathBuf, io::Error),
    #[error("the node is already distributed")]
    AlreadyJoined,
    #[error(transparent)]
    Start(Error),
}

pub(in crate::node) struct ErlSettings {
    /// The flags from all sources, in the order in which `erl` reads them.
    flags: Vec<ErlFlag>,
    /// The flags of the command line alone.
    command_line_flags: Vec<ErlFlag>,
}

impl ErlSettings {
    /// Combines the command line flags with the flags from environment variables and argument
    /// files.
    pub(in crate::node) fn read(given: Vec<ErlFlag>) -> Result<Self, FlagsError> {
        let variable = |name| flags::parse(&std::env::var(name).unwrap_or_default(), name);
        let [before, after, last] = flags::FLAG_VARIABLES.map(variable);
        Ok(Self {
            flags: flags::expand_args_files([before?, given.clone(), after?, last?].concat())?,
            command_line_flags: given,
        })
    }

    /// The values of each occurrence of a flag.
    pub(in crate::node) fn occurrences(&self, name: &str) -> impl Iterator<Item = &[String]> {
        self.flags
            .iter()
            .filter(move |flag| flag.name == name)
            .map(|flag| &flag.values[..])
    }

    pub(in crate::node) fn has_flag(&self, name: &str) -> bool {
        self.occurrences(name).next().is_some()
    }

    /// Returns the value of a flag or a kernel parameter. If it occurs several times, the first
    /// value wins, as in `erl`. The exception is `net_ticktime`: it has a default in `erl`, so its
    /// last value wins.
    fn value<T: FromStr>(&self, name: &str) -> Result<Option<T>, ClusterJoinError> {
        let parameters = self
            .occurrences("-kernel")
            .flat_map(|values| values.as_chunks().0);
        let parameters = parameters
            .filter(|[key, _]| key == name)
            .map(|[_, value]| value);
        let mut values = self
            .occurrences(name)
            .filter_map(<[_]>::first)
            .chain(parameters);
        let value = if name == "net_ticktime" {
            values.last()
        } else {
            values.next()
        };
        let invalid = |value: &str| ClusterJoinError::InvalidValue {
            flag: name.to_owned(),
            value: value.to_owned(),
        };
        value
            .map(|value| value.parse().map_err(|_| invalid(value)))
            .transpose()
    }

    /// Returns the full name of the node, or `None` if the node starts without distribution.
    /// `origin` is the name of the origin, if it is known.
    pub(in crate::node) fn node_name(
        &self,
        origin: Option<&str>,
    ) -> Result<Option<String>, ClusterJoinError> {
        let flag = self
            .command_line_flags
            .iter()
            .chain(&self.flags)
            .find(|flag| matches!(&*flag.name, "-sname" | "-name"));
        match flag {
            Some(ErlFlag { name: flag, values })
                if self.value("start_distribution")? != Some(false) =>
            {
                full_name(
                    values.first().map_or("", String::as_str),
                    flag == "-name",
                    origin,
                )
                .map(Some)
            }
            _ => Ok(None),
        }
    }

    /// The options with which the node joins its cluster.
    pub(in crate::node) fn node_options(
        &self,
        name: &str,
    ) -> Result<NodeOptions, ClusterJoinError> {
        for (flag, only) in [
            ("-proto_dist", "inet_tcp"),
            ("-epmd_module", "erl_epmd"),
            ("epmd_module", "erl_epmd"),
        ] {
            if let Some(other) = self.value::<String>(flag)?.filter(|value| value != only) {
                return Err(ClusterJoinError::Unsupported { flag, other, only });
            }
        }
        if self.has_flag("-no_epmd") {
            return Err(ClusterJoinError::NoEpmd(name.to_owned()));
        }
        let epmd_port = std::env::var("ERL_EPMD_PORT")
            .ok()
            .and_then(|port| port.parse().ok())
            .unwrap_or(EPMD_PORT);
        let mut options = distribution::node()
            .name(name)
            .epmd_port(epmd_port)
            .cookie(self.cookie()?);
        if let Some(seconds) = self.value::<u32>("net_ticktime")? {
            options = options.ticktime(Duration::from_secs(seconds.into()).max(SHORTEST_TICKTIME));
        }
        for values in self.occurrences("-setcookie") {
            if let [node, cookie] = values {
                options.cookies.push((node.clone(), cookie.clone()));
            }
        }
        let listen = &mut options.listen;
        listen.is_off = self.value("-dist_listen")? == Some(false);
        listen.interface = self
            .value("inet_dist_use_interface")?
            .map(|ListenInterface(ip)| ip.into());
        let last = self.value("inet_dist_listen_max")?;
        listen.ports = self
            .value("inet_dist_listen_min")?
            .map(|first| first..=last.unwrap_or(first));
        listen.node_port = self
            .value("-erl_epmd_port")?
            .or(self.value("erl_epmd_node_listen_port")?)
            .filter(|port| *port != 0);
        Ok(options)
    }

    fn cookie(&self) -> Result<String, ClusterJoinError> {
        let is_cookie = |flag: &&ErlFlag| flag.name == "-setcookie" && flag.values.len() == 1;
        match self
            .flags
            .iter()
            .chain(&self.command_line_flags)
            .rfind(is_cookie)
        {
            Some(flag) => Ok(flag.values[0].clone()),
            None if self.has_flag("-nocookie") => Ok("nocookie".to_owned()),
            None => read_or_create_user_cookie(),
        }
    }
}

/// An address as Erlang writes it: `{127,0,0,1}`, `loopback` or `any`.
struct ListenInterface(Ipv4Addr);

impl FromStr for ListenInterface {
    type Err = std::net::AddrParseError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "loopback" => Ok(Self(Ipv4Addr::LOCALHOST)),
            "any" => Ok(Self(Ipv4Addr::UNSPECIFIED)),
            _ => text
                .replace(['{', '}', ' '], "")
                .replace(',', ".")
                .parse()
                .map(Self),
        }
    }
}

/// Returns `name@host`. If `name` has no host part, this machine's host name is used.
pub(in crate::node) fn full_name(
    name: &str,
    is_long: bool,
    origin: Option<&str>,
) -> Result<String, ClusterJoinError> {
    let (name, host) = name.split_once('@').unwrap_or((name, ""));
    let host = match host {
        _ if name == "undefined" => return Err(ClusterJoinError::DynamicName),
        "" if is_long => qualified_host(origin).ok_or(ClusterJoinError::NoDomain)?,
        "" => name::short_host_name(),
        host => host.to_owned(),
    };
    Ok(format!("{name}@{host}"))
}

/// The name of this machine with its domain.
fn qualified_host(origin: Option<&str>) -> Option<String> {
    let short = name::short_host_name();
    let lines = |path| -> Vec<Vec<String>> {
        let words = |line: &str| {
            line.split_whitespace()
                .take_while(|word| !word.starts_with('#'))
                .map(str::to_owned)
                .collect()
        };
        fs::read_to_string(path)
            .unwrap_or_default()
            .lines()
            .map(words)
            .collect()
    };
    let second_word = |path, word: &str| {
        lines(path)
            .into_iter()
            .find(|line| line.iter().any(|its| its == word))?
            .get(1)
            .cloned()
    };
    // If the origin runs on this machine, prefer the host part of its name. The origin may have
    // found the domain through DNS.
    let of_origin = origin
        .and_then(|node| node.split_once('@'))
        .map(|(_, host)| host.to_owned());
    let candidates = [
        of_origin.filter(|host| host.starts_with(&format!("{short}."))),
        second_word("/etc/resolv.conf", "domain").map(|domain| format!("{short}.{domain}")),
        Some(name::full_host_name()),
        second_word("/etc/hosts", &short),
    ];
    candidates
        .into_iter()
        .flatten()
        .find(|host| host.contains('.'))
}

/// Reads the user's default Erlang cookie from `.erlang.cookie`. Creates the file if it does not
/// exist yet.
fn read_or_create_user_cookie() -> Result<String, ClusterJoinError> {
    let directory = |name| {
        std::env::var_os(name)
            .filter(|path| !path.is_empty())
            .map(PathBuf::from)
    };
    let config = directory("XDG_CONFIG_HOME").or_else(|| Some(directory("HOME")?.join(".config")));
    let directories = [
        directory("HOME"),
        config.map(|config| config.join("erlang")),
    ];
    let files: Vec<_> = directories
        .into_iter()
        .flatten()
        .map(|directory| directory.join(COOKIE_FILE))
        .collect();
    let random = format!("{:032X}", UnwrapErr(SysRng).random::<u128>());
    if let Some(file) = files
        .first()
        .filter(|_| !files.iter().any(|file| file.exists()))
    {
        // Creating the file fails if another node created it first, or if the home directory is
        // read-only. If no file exists afterwards, only this node knows the random cookie.
        let _ = create_atomically(file, &random);
    }
    let Some(file) = files.iter().find(|file| file.exists()) else {
        return Ok(random);
    };
    let cookie =
        fs::read_to_string(file).map_err(|error| ClusterJoinError::Cookie(file.clone(), error))?;
    Ok(cookie.trim().to_owned())
}

/// Atomically creates a file that only its owner can read, so that no other node sees it half
/// written.
fn create_atomically(file: &Path, text: &str) -> io::Result<()> {
    let draft = file.with_extension(name::random_name("cookie"));
    let mut opened = fs::OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o400)
        .open(&draft)?;
    let linked = opened
        .write_all(text.as_bytes())
        .and_then(|()| fs::hard_link(&draft, file));
    fs::remove_file(draft).and(linked)
}
