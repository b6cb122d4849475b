//! The traits of every public type, also of those that earlier releases have.

use std::error::Error as StdError;
use std::ffi::{OsStr, OsString};
use std::fmt::{Debug, Display};
use std::future::Future;
use std::hash::Hash;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use peer::*;
use serde::de::DeserializeOwned;
use serde::Serialize;

/// Compiles if each type has its traits. The caller names the lifetime that the traits can use.
macro_rules! implements {
    ($lifetime:lifetime; $($type:ty: [$($traits:tt)+];)+) => {
        $(const _: () = {
            #[allow(clippy::extra_unused_lifetimes)]
            const fn has_traits<$lifetime, T: ?Sized + $($traits)+>() {}
            has_traits::<$type>();
        };)+
    };
}

implements! {
    'a;
    node::Node: [Send + Sync + Unpin + Debug];
    node::Origin: [Send + Sync + Unpin + Clone + Debug];
    Barrier: [Send + Sync + Unpin + Future + Debug];
    Address<u8>: [Send + Sync + Unpin + Serialize + DeserializeOwned + Clone + Debug];
    Mailbox<u8>: [Send + Sync + Unpin + Debug];
    Recipient: [Send + Sync + Unpin + Clone + Debug + From<&'a str> + From<String> + From<&'a Address<u8>>
        + From<Address<u8>>];
    BootNotice: [Send + Sync + Unpin + Clone + Debug];
    BootNotices: [Send + Sync + Unpin + Debug + Default];
    BootNotify: [Send + Sync + Unpin + Clone + Debug];
    Connection: [Send + Sync + Unpin + Copy + Debug + Default + Eq];
    Crashes: [Send + Sync + Unpin + Copy + Debug + Eq];
    EnvValue: [Send + Sync + Unpin + Clone + Debug + Eq + From<Option<String>> + From<&'a str> + From<String>
        + From<&'a String> + From<&'a OsStr> + From<OsString> + From<&'a Path> + From<PathBuf>];
    Exec: [Send + Sync + Unpin + Clone + Debug + Eq + Hash + Display + From<&'a str> + From<String>
        + From<&'a String> + From<&'a Path> + From<PathBuf> + From<&'a PathBuf> + From<&'a OsStr> + From<OsString>
        + From<(String, Vec<String>)>];
    Host: [Send + Sync + Unpin + Clone + Debug + Eq + Hash + FromStr + Display];
    Input: [Send + Sync + Unpin + Copy + Debug + Default + Eq];
    InvalidHost: [Send + Sync + Unpin + Clone + Eq + StdError];
    PeerDown: [Send + Sync + Unpin + Copy + Debug + Default + Eq];
    Ready: [Send + Sync + Unpin + Clone + Debug + Eq + Default + Display];
    Shutdown: [Send + Sync + Unpin + Copy + Debug + Default + Eq + Display];
    Signal: [Send + Sync + Unpin + Copy + Debug + Eq + Serialize + DeserializeOwned + Display];
    StartOptions: [Send + Sync + Unpin + Clone + Default + From<()> + From<[String; 1]> + From<Vec<OsString>>
        + Display + Debug];
    WaitBoot: [Send + Sync + Unpin + Clone + Debug + Default + Display];
    Error: [Send + Sync + Unpin + Clone + StdError];
    Failure: [Send + Sync + Unpin + From<std::io::Error> + Display + Debug];
    RemotePanic: [Send + Sync + Unpin + Clone + Debug + Serialize + DeserializeOwned + Eq + Display];
    Reason: [Send + Sync + Unpin + Clone + Debug + Eq + Serialize + DeserializeOwned + Display];
    PeerState: [Send + Sync + Unpin + Clone + Debug + Eq + Display];
    Member: [Send + Sync + Unpin + Clone + Debug];
    Rank: [Send + Sync + Unpin + Clone + Debug];
    TestStatus: [Send + Sync + Unpin + Clone + Debug + Eq + Display];
    Call<u8>: [Send + Sync + Unpin + Future + Debug];
    Line: [Send + Sync + Unpin + Clone + Eq + Display + Debug + PartialEq<str> + PartialEq<&'a str>];
    LinePattern: [Send + Unpin + From<String> + From<&'a str> + From<&'a String> + Debug];
    LineWait: [Send + Unpin + Future + Debug];
    Peer: [Send + Sync + Unpin + Clone + Debug];
    Start: [Send + Unpin + Future + Debug];
    Stop: [Send + Unpin + Future + Debug];
    Entered: [Unpin + Debug];
    Nodes: [Send + Sync + Unpin + Clone + Debug + Deref<Target = [Peer]> + IntoIterator<Item = Peer>];
    Scope: [Send + Sync + Unpin + Clone + Debug];
}

#[cfg(feature = "optional")]
mod optional {
    use std::future::IntoFuture;

    use peer::erlang::{Signal, *};

    use super::*;

    implements! {
        'a;
        Erlang: [Send + Sync + Unpin + Clone + Default + Eq + Debug + Display];
        Class: [Send + Sync + Unpin + Copy + Debug + Eq + Display];
        Exception: [Send + Sync + Unpin + Clone + Debug + PartialEq + Display];
        Caller: [Send + Sync + Unpin + Clone + Debug + Eq + Serialize + DeserializeOwned];
        Node: [Send + Sync + Unpin + Debug];
        NodeEvent: [Send + Sync + Unpin + Clone + Debug + Eq];
        NodeMonitor: [Send + Sync + Unpin + Debug];
        NodeOptions: [Send + Sync + Unpin + Clone + Debug];
        Process: [Send + Sync + Unpin + Debug];
        RemoteCall<u8>: [Send + Sync + Unpin + IntoFuture + Debug];
        Signal: [Send + Sync + Unpin + Clone + Debug + PartialEq];
        Eval<u8>: [Send + Sync + Unpin + IntoFuture + Debug];
        Atom: [Send + Sync + Unpin + Display + Debug + Clone + Ord + Hash + Serialize + DeserializeOwned
            + PartialEq<str> + PartialEq<&'a str>];
        Charlist: [Send + Sync + Unpin + Clone + Debug + Default + Eq + Hash + Serialize + DeserializeOwned];
        InvalidTerm: [Send + Sync + Unpin + Clone + Eq + StdError];
        NoneAsNil<u8>: [Send + Sync + Unpin + Copy + Debug + Default + Eq + Hash + Serialize + DeserializeOwned];
        Pairs: [Send + Sync + Unpin + Debug + Clone + PartialEq];
        Pid: [Send + Sync + Unpin + Debug + Clone + Eq + Hash + Serialize + DeserializeOwned + Display];
        Reference: [Send + Sync + Unpin + Debug + Clone + Eq + Hash + Serialize + DeserializeOwned + Display];
        Term: [Send + Sync + Unpin + Display + Debug + Clone + Eq + Serialize + DeserializeOwned];
        Recipient: [From<Pid>];
    }
}

#[cfg(feature = "faults")]
mod faults {
    use std::future::IntoFuture;

    use peer::history::*;
    use peer::nemesis::*;

    use super::*;

    implements! {
        'a;
        Client<KeyValue>: [Send + Sync + Unpin + Clone + Debug];
        Invocation<KeyValue>: [Send + Sync + Unpin + Debug];
        History<KeyValue>: [Send + Sync + Unpin + Default + Clone + Debug];
        KeyValue: [Send + Sync + Unpin + Debug + Checker];
        KeyValueInput: [Send + Sync + Unpin + Clone + Debug + Eq + Serialize + DeserializeOwned];
        RegisterInput<u8>: [Send + Sync + Unpin + Clone + Debug + Eq + Serialize + DeserializeOwned];
        RegisterOutput<u8>: [Send + Sync + Unpin + Clone + Debug + Eq + Serialize + DeserializeOwned];
        Registers<u8>: [Send + Sync + Unpin + Debug + Checker];
        Set<u8>: [Send + Sync + Unpin + Debug + Checker];
        SetInput<u8>: [Send + Sync + Unpin + Clone + Debug + Eq + Serialize + DeserializeOwned];
        Verdict: [Send + Sync + Unpin + Clone + Debug + Eq];
        Nemesis<'static>: [Unpin + Debug];
        Fault: [Send + Sync + Unpin + Clone + Debug];
        Endpoint: [Send + Sync + Unpin + Copy + Debug + Eq + Hash + Display + Endpoints];
        Link: [Send + Sync + Unpin + Debug + IntoFuture];
        Net: [Send + Sync + Unpin + Clone + Debug];
        NetFault: [Send + Sync + Unpin + Clone + Debug];
        FileLoss: [Send + Sync + Unpin + Clone + Debug + Display];
        PowerLoss: [Send + Sync + Unpin + Clone + Debug + Display];
        Disk: [Send + Sync + Unpin + Clone + Debug];
        Peer: [Endpoints];
        Nodes: [Endpoints];
    }
}
