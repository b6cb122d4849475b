use super::*;
use crate::formula::SECOND;

const LIMITS: ReplyLimits = ReplyLimits {
    patience: 2 * SECOND,
    has_time_for_replies: true,
    has_time_for_possible_data: true,
};
const POLL: u64 = 40;
const QUERY: u64 = 90;

fn request(size: u64) -> Observation {
    Observation {
        sent: size,
        has_received: false,
        reply: Reply::Missing,
        age: 0,
    }
}

const PART_OF_REPLY: Observation = Observation {
    sent: 0,
    has_received: true,
    reply: Reply::Begun,
    age: 0,
};

#[derive(Default)]
struct Client {
    connection: ConnectionState,
    server: ServerRecord,
}

impl Client {
    /// Plays one step, with `events` at these milliseconds. Returns after how many milliseconds the
    /// step goes ahead, and why.
    fn step(&mut self, limits: ReplyLimits, events: &[(i64, Observation)]) -> (i64, Decision) {
        for millis in 0.. {
            let now = millis * MILLISECOND;
            for (_, seen) in events.iter().filter(|(at, _)| *at == millis) {
                self.connection.observe(*seen, &mut self.server, now);
            }
            match self.connection.decide(&mut self.server, limits, now) {
                Decision::Wait(_) => {}
                decision => return (millis, decision),
            }
        }
        unreachable!()
    }

    /// Sends a request on a new connection. Its reply comes in parts at these milliseconds.
    fn ask(&mut self, size: u64, parts: &[i64]) -> (i64, Decision) {
        self.connection = ConnectionState::Idle;
        let mut events = vec![(0, request(size))];
        events.extend(parts.iter().map(|at| (*at, PART_OF_REPLY)));
        self.step(LIMITS, &events)
    }
}

#[test]
fn a_server_that_answers_is_awaited_each_time_and_hardly_longer() {
    let mut client = Client::default();
    let mut total = 0;
    for _ in 0..100 {
        let (waited, decision) = client.ask(QUERY, &[1500]);
        assert!(waited >= 1500 && decision == Decision::GoOn, "{waited}");
        total += waited;
    }
    assert!(total < 153_000, "{total}");
}

#[test]
fn the_pause_within_a_reply_is_learned() {
    let mut client = Client::default();
    for _ in 0..100 {
        assert!(client.ask(QUERY, &[10, 310]).0 > 310);
    }
    for _ in 0..100 {
        client.ask(QUERY, &[10]);
    }
    assert!(client.ask(QUERY, &[10]).0 < 20);
}

#[test]
fn long_polls_take_three_times_the_patience_and_leave_other_requests_time() {
    let mut client = Client::default();
    let waited = LIMITS.patience;
    assert_eq!(client.ask(POLL, &[]), (2000, Decision::Miss { waited }));

    let mut total = 2000;
    for _ in 0..200 {
        total += client.ask(POLL, &[]).0;
        let (waited, decision) = client.ask(QUERY, &[400]);
        assert!(waited >= 400 && decision == Decision::GoOn, "{waited}");
    }
    assert!(total < 6500, "{total}");
}

#[test]
fn a_server_that_hangs_four_times_is_still_awaited() {
    let mut client = Client::default();
    for _ in 0..4 {
        client.ask(QUERY, &[]);
    }
    assert_eq!(client.ask(QUERY, &[300]).1, Decision::GoOn);
}

#[test]
fn a_loop_of_answered_long_polls_ends_at_the_limit() {
    let next_poll = Observation {
        has_received: true,
        ..request(POLL)
    };
    let events: Vec<_> = (0..20).map(|index| (index * 300, next_poll)).collect();
    assert_eq!(Client::default().step(LIMITS, &events).0, 2000);
}

#[test]
fn a_one_way_connection_is_awaited_less_and_less_until_it_answers() {
    let mut client = Client::default();
    client.ask(POLL, &[]);
    let total: i64 = (1..100)
        .map(|size| client.step(LIMITS, &[(0, request(size))]).0)
        .sum();
    assert!(total < 2000, "{total}");

    client.step(LIMITS, &[(0, PART_OF_REPLY)]);
    assert_eq!(client.step(LIMITS, &[(0, request(700))]).0, 500);
}

#[test]
fn a_request_is_awaited_after_data_that_needed_no_reply() {
    let mut client = Client::default();
    for _ in 0..50 {
        client.step(LIMITS, &[(0, request(9))]);
        let events = [(0, request(QUERY)), (300, PART_OF_REPLY)];
        assert_eq!(client.step(LIMITS, &events).1, Decision::GoOn);
    }
}

#[test]
fn the_latency_of_a_socket_without_counters_is_learned() {
    let datagram = Observation {
        reply: Reply::Unknown,
        ..request(1)
    };
    let mut client = Client::default();
    let mut total = 0;
    for _ in 0..100 {
        let (waited, _) = client.step(LIMITS, &[(0, datagram), (300, PART_OF_REPLY)]);
        assert!(waited >= 300, "{waited}");
        total += waited;
    }
    assert!(total < 33_000, "{total}");
}

#[test]
fn a_connection_that_closes_during_the_wait_has_had_its_reply() {
    let mut client = Client::default();
    client
        .connection
        .observe(request(QUERY), &mut client.server, 0);
    client
        .connection
        .close(&mut client.server, 10 * MILLISECOND);
    assert!(client.server.answers_promptly());
}

#[test]
fn an_old_request_and_pushed_data_are_not_awaited() {
    let old_request = Observation {
        age: 3 * SECOND,
        ..request(POLL)
    };
    for seen in [old_request, PART_OF_REPLY] {
        assert_eq!(
            Client::default().step(LIMITS, &[(0, seen)]),
            (0, Decision::GoOn)
        );
    }
}

#[test]
fn a_server_is_prompt_if_it_answers_soon_and_nearly_always() {
    let out_of_time = |is_prompt| Decision::OutOfTime { is_prompt };
    let no_time = ReplyLimits {
        has_time_for_replies: false,
        ..LIMITS
    };
    let decide = |client: &mut Client| {
        client.connection = ConnectionState::Idle;
        client.step(no_time, &[(0, request(QUERY))]).1
    };

    let mut client = Client::default();
    client.ask(QUERY, &[10]);
    assert_eq!(decide(&mut client), out_of_time(true));

    client.ask(POLL, &[]);
    assert_eq!(decide(&mut client), out_of_time(false));

    let mut polling_client = Client::default();
    polling_client.ask(POLL, &[1000]);
    assert_eq!(decide(&mut polling_client), out_of_time(false));
}
