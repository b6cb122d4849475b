//! Pieces of evidence for tests. Each has a node, and a line of `kv.rs` by which a test recognises
//! it.

use std::time::Duration;

use peer_base::diag::hang::{
    ChainEnd, CycleEscape, HangEvidence, PartyActivity, UnansweredRequest, WaitChain, WaitCycle,
    WaitKind, WaitParty,
};
use peer_base::diag::location::Location;
use peer_base::diag::node_id::NodeId;
use peer_base::diag::trace::{UserFrame, UserTrace};

use super::evidence::{Call, Evidence, Exit, Panic, Relation, Role, Symptom};
use crate::facts::place::Place;

fn line(line: u32) -> Location {
    Location {
        file: "kv.rs".into(),
        line,
        column: None,
    }
}

pub(crate) fn party(node: &str, at: u32, state: PartyActivity) -> WaitParty {
    let trace = UserTrace {
        callee: None,
        frames: vec![UserFrame {
            function: String::new(),
            location: Some(line(at)),
        }],
    };
    WaitParty {
        node: NodeId::named(node),
        is_thread: false,
        trace,
        state,
        computed: None,
        link: None,
    }
}

pub(crate) fn chain(node: &str, at: u32, state: PartyActivity) -> WaitChain {
    WaitChain {
        parties: vec![party(node, at, state)],
        end: ChainEnd::Unknown,
    }
}

pub(crate) fn request(node: &str, chain: WaitChain) -> UnansweredRequest {
    UnansweredRequest {
        node: NodeId::named(node),
        port: 80,
        port_name: None,
        is_answered: false,
        ended: None,
        waited: Some(Duration::from_secs(3)),
        chain,
        age: None,
    }
}

pub(crate) fn cycle(node: &str, at: u32, way_out: Option<CycleEscape>) -> WaitCycle {
    let members = vec![party(node, at, PartyActivity::Waits(Some(WaitKind::Lock)))];
    WaitCycle {
        members,
        waiters: Vec::new(),
        way_out,
        holds_up_request: false,
        age: None,
    }
}

pub(crate) fn panic(node: &str, at: u32, seconds: u64, role: Role) -> Panic {
    let (node, before, message) = (
        NodeId::named(node),
        Duration::from_secs(seconds),
        String::new(),
    );
    Panic {
        node,
        location: line(at),
        raised_at: None,
        lacks_backtrace: false,
        message,
        before,
        status: None,
        role,
        replies: 0,
    }
}

pub(crate) fn crash(node: &str, at: u32) -> Exit {
    Exit {
        node: NodeId::named(node),
        what: format!("went down at {at}"),
        status: "SIGABRT".into(),
        location: Some(line(at)),
        before: Duration::ZERO,
        is_crash: true,
        may_follow_panic: true,
        relation: Relation::Linked,
    }
}

pub(crate) fn time_out(hang: HangEvidence) -> Evidence {
    Evidence {
        symptom: Symptom {
            has_waited: true,
            ..Symptom::default()
        },
        hang,
        ..Evidence::default()
    }
}

pub(crate) fn long_poll() -> HangEvidence {
    HangEvidence {
        requests: vec![request(
            "a",
            chain("a", 70, PartyActivity::Waits(Some(WaitKind::Message))),
        )],
        ..HangEvidence::default()
    }
}

/// A call of `get` that has timed out.
pub(crate) fn call(node: &str, at: u32) -> Call {
    let chain = chain(node, at, PartyActivity::Waits(None));
    let place = Place::of(&chain.parties[0].trace);
    Call {
        node: NodeId::named(node),
        function: "get".to_owned(),
        place,
        chain,
        is_awaited: true,
        is_named: true,
    }
}
