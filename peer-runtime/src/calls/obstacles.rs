//! Finds what keeps a node from serving calls, for the error about a cluster that does not recover.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use peer_base::util::timeouts::format_tenths;

use super::{node_queries, object};
use crate::link::unanswered::Unanswered;
use crate::state::handle::PeerHandle;

/// A reason why the calls to a node fail, and will go on failing.
#[derive(Debug)]
pub struct Obstacle {
    node: String,
    kind: ObstacleKind,
}

#[derive(Debug)]
enum ObstacleKind {
    /// Calls ask for this object, which does not come back.
    GoneObject {
        object: String,
        remedy: &'static str,
    },
    HungCall {
        call: String,
        time: Duration,
        /// Where the function waits, if that is known.
        place: Option<String>,
        /// Whether other calls wait for the object of this one.
        keeps_object: bool,
    },
}

/// Returns the obstacles that have met the calls to `peer` in the `period` that ends now.
pub async fn find_obstacles(peer: &Arc<PeerHandle>, period: Duration) -> Vec<Obstacle> {
    let process = peer.current();
    if process.lifecycle.is_down() || peer.is_paused() {
        return Vec::new();
    }

    let mut kinds: Vec<_> = object::objects_of(peer)
        .filter(|object| object.is_missed_for_good())
        .map(|object| ObstacleKind::GoneObject {
            object: object.describe(),
            remedy: object.remedy(),
        })
        .collect();

    let now = Instant::now();
    let in_flight = process.link.calls.in_flight().into_iter();
    let still_awaited = in_flight
        .filter(|call| call.is_awaited_by_library)
        .map(|call| Unanswered {
            name: call.name,
            first_sent_at: now - call.elapsed,
            last_sent_at: now - call.elapsed,
            last_given_up_at: now,
            waited_for: call.waits_for,
        });

    let mut named = Vec::new();
    for unanswered in process
        .link
        .unanswered
        .all()
        .into_iter()
        .chain(still_awaited)
    {
        let user_of_object = unanswered.waited_for.as_ref();
        let hung = user_of_object.unwrap_or(&unanswered.name);
        if !unanswered.has_hung(period, now) || named.contains(&hung.function) {
            continue;
        }

        named.push(Arc::clone(&hung.function));
        kinds.push(ObstacleKind::HungCall {
            call: hung.with_location(),
            time: now - unanswered.first_sent_at,
            place: node_queries::locate_wait(&process, hung).await,
            keeps_object: user_of_object.is_some(),
        });
    }

    let node = || peer.id().name.to_string();
    kinds
        .into_iter()
        .map(|kind| Obstacle { node: node(), kind })
        .collect()
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "in `{}`, ", self.node)?;
        match &self.kind {
            ObstacleKind::GoneObject { object, remedy } => {
                write!(f, "{object} is gone since a restart; {remedy}")
            }
            ObstacleKind::HungCall {
                call,
                time,
                place,
                keeps_object,
            } => {
                let time = format_tenths(*time);
                write!(f, "no call to {call} has had a reply for {time}")?;
                if *keeps_object {
                    f.write_str("; later calls wait for its object")?;
                }
                if let Some(place) = place {
                    write!(f, "; it waits {place}")?;
                }
                Ok(())
            }
        }
    }
}
