//! The order in which the peers of an ending scope stop: the reverse of their start, as under an
//! OTP supervisor.
//!
//! A peer can depend on those whose start had returned before its own began. So it stops before
//! those.

use std::ops::Range;
use std::pin::Pin;
use std::task::Poll;
use std::time::Instant;

use peer_base::util::sort;

use crate::control::boot::Start;
use crate::control::peer::Peer;

/// From the first poll of a start until it has returned its peer. `None` if it has not returned.
pub(crate) type StartInterval = Option<Range<Instant>>;

/// Passes the span of `start` to `record`.
pub(crate) fn record_start_interval(
    mut start: Start,
    record: impl FnOnce(&Peer, StartInterval) + Send + 'static,
) -> Start {
    Start::new(async move {
        let (began, mut early, mut is_first) = (Instant::now(), None, true);
        // The first poll never returns a peer. So joined starts overlap, even if one of them is
        // very quick.
        let started = std::future::poll_fn(|cx| {
            match (
                early
                    .take()
                    .unwrap_or_else(|| Pin::new(&mut start).poll(cx)),
                std::mem::take(&mut is_first),
            ) {
                (ready @ Poll::Ready(Ok(_)), true) => {
                    early = Some(ready);
                    cx.waker().wake_by_ref();
                    Poll::Pending
                }
                (polled, _) => polled,
            }
        });
        started
            .await
            .inspect(|peer| record(peer, Some(began..Instant::now())))
    })
}

/// Returns the sets of peers that stop together, in order.
pub(crate) fn group_into_batches<T>(mut peers: Vec<(T, StartInterval)>) -> Vec<Vec<T>> {
    let unfinished = peers
        .extract_if(.., |(_, span)| span.is_none())
        .map(|(peer, _)| peer)
        .collect();
    sort::by_key(&mut peers, |(_, span)| span.as_ref().map(|span| span.start));
    // Each step has the time at which the first of its starts returned.
    let mut steps: Vec<(Vec<T>, Instant)> = Vec::new();
    for (peer, span) in peers
        .into_iter()
        .filter_map(|(peer, span)| Some((peer, span?)))
    {
        match steps.last_mut() {
            Some((together, returned)) if span.start < *returned => {
                together.push(peer);
                *returned = span.end.min(*returned);
            }
            _ => steps.push((vec![peer], span.end)),
        }
    }
    let all =
        std::iter::once(unfinished).chain(steps.into_iter().rev().map(|(together, _)| together));
    all.filter(|together| !together.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_peer_stops_before_each_one_that_had_started_earlier() {
        let zero = Instant::now();
        let span =
            |from, to| Some(zero + Duration::from_secs(from)..zero + Duration::from_secs(to));
        let peers = [
            ("quick", span(2, 3)),
            ("db", span(0, 1)),
            ("booting", None),
            ("slow", span(1, 9)),
            ("client", span(4, 5)),
        ];
        assert_eq!(
            group_into_batches(peers.into()),
            [&["booting"][..], &["client"], &["slow", "quick"], &["db"]]
        );
    }
}
