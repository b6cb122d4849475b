use super::*;
use crate::output::crashes::{Fate, Kind, Report};

fn panic(incidents: &Incidents, line: usize) {
    let location = Some(format!("src/kv.rs:{line}:1"));
    let report = Report {
        kind: Kind::Panic,
        fate: Fate::Survives,
        location,
        message: "no quorum".to_owned(),
    };
    incidents.add(Incident::Printed(Arc::new(PrintedCrash::new(
        "kv".into(),
        None,
        report,
    ))));
}

fn lines(incidents: &Incidents) -> Vec<String> {
    incidents
        .settle(Context::Test, |_| false)
        .iter()
        .map(ToString::to_string)
        .collect()
}

#[test]
fn each_receipt_excuses_one_panic_in_either_order() {
    let incidents = Incidents::new(Policy::default());
    incidents.panic_received("kv", "src/kv.rs:1:1");
    [1, 1, 2]
        .into_iter()
        .for_each(|line| panic(&incidents, line));
    incidents.panic_received("kv", "src/kv.rs:2:1");
    assert_eq!(
        lines(&incidents),
        ["`kv` panicked at src/kv.rs:1:1: no quorum"]
    );
    assert!(lines(&incidents).is_empty(), "an incident is reported once");
}

#[test]
fn a_flood_of_received_panics_neither_fills_the_memory_nor_hides_another_panic() {
    let incidents = Incidents::new(Policy::default());
    for number in 0..5_000 {
        panic(&incidents, if number == 2_500 { 2 } else { 1 });
        incidents.panic_received("kv", "src/kv.rs:1:1");
    }
    assert!(incidents.list.lock().entries.len() <= 8 * KEPT);
    assert_eq!(
        lines(&incidents),
        ["`kv` panicked at src/kv.rs:2:1: no quorum"]
    );
}

#[test]
fn a_shared_policy_applies_only_to_the_time_of_its_test() {
    let group = Incidents::new(Policy::default());
    group.opened();
    panic(&group, 1);
    let since = group.list.lock().entries[0].added + std::time::Duration::from_nanos(1);
    while Instant::now() < since {}
    panic(&group, 2);
    group.share(since, |_, _| {
        Some(Sharer {
            test: "writes".into(),
            policy: Policy::default().allowing(&[Warning::Panic]),
        })
    });
    assert_eq!(lines(&group), ["`kv` panicked at src/kv.rs:1:1: no quorum"]);
}

#[test]
fn a_broken_wait_excuses_no_other_panic_of_a_peer_after_its_test_has_ended() {
    let incidents = Incidents::new(Policy::default());
    incidents.break_wait("kv");
    panic(&incidents, 1);
    incidents.hand_over(Handover {
        at: Instant::now(),
        policy: Policy::default(),
        shared: Vec::new(),
    });
    let ended = Instant::now();
    while Instant::now() == ended {}
    panic(&incidents, 2);
    assert_eq!(
        lines(&incidents),
        ["`kv` panicked at src/kv.rs:2:1: no quorum"]
    );
}
