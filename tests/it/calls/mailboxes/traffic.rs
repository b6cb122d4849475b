//! Heavy traffic: no message is lost, held back, or taken for output.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, mpsc};
use std::thread::{self, JoinHandle};

use peer::prelude::*;
use peer::{Address, Mailbox};
use support::{CONNECTIONS, DEADLINE, gone, last_words};

/// The size of a message that keeps the connection busy.
const NOISE_BYTES: usize = 1 << 20;

fn send_numbers(numbers: &Address<u32>) {
    for number in 0..10 {
        numbers.send(number);
    }
}

async fn receive_numbers(numbers: &Mailbox<u32>) -> peer::Result {
    for expected in 0..10 {
        assert_eq!(numbers.recv_within(DEADLINE).await?, expected);
    }
    Ok(())
}

async fn drain(noise: &Mailbox<String>) {
    while noise.recv_within(Duration::ZERO).await.is_ok() {}
}

static IS_NOISE_STOPPED: AtomicBool = AtomicBool::new(false);
static NOISE_THREADS: Mutex<Vec<JoinHandle<()>>> = Mutex::new(Vec::new());

/// Sends numbers while other threads keep the connection busy, until [`stop_noise`].
#[remote]
fn send_beside_noise(noise: Address<String>, numbers: Address<u32>) {
    IS_NOISE_STOPPED.store(false, Ordering::Relaxed);
    let (has_sent, first_message) = mpsc::channel();

    // With several threads the next message is always waiting when one has been written.
    for _ in 0..3 {
        let noise = noise.clone();
        let has_sent = has_sent.clone();
        let thread = thread::spawn(move || {
            while !IS_NOISE_STOPPED.load(Ordering::Relaxed) {
                noise.send("~".repeat(NOISE_BYTES));
                let _ = has_sent.send(());
            }
        });
        NOISE_THREADS.lock().unwrap().push(thread);
    }

    first_message.recv().unwrap();
    send_numbers(&numbers);
}

#[remote]
fn stop_noise() {
    IS_NOISE_STOPPED.store(true, Ordering::Relaxed);
    for thread in NOISE_THREADS.lock().unwrap().drain(..) {
        thread.join().unwrap();
    }
}

#[peer_test]
async fn a_busy_sender_does_not_starve_other_calls() -> peer::Result {
    for connection in CONNECTIONS {
        let peer = ct_peer!({ connection: connection }).await?;
        let noise = mailbox::<String>("noise");
        let numbers = mailbox::<u32>("numbers");

        for _ in 0..20 {
            peer.cast(send_beside_noise, (noise.address(), numbers.address()));
            let receive_noise = async { while noise.recv().await.is_ok() {} };
            // The noise ends only when the numbers have arrived, and by a call that competes with
            // it.
            let receive_and_stop = async {
                receive_numbers(&numbers).await?;
                peer.call(stop_noise, ()).timeout(DEADLINE).await?;
                peer::ok(())
            };
            tokio::select! {
                result = receive_and_stop => result?,
                () = receive_noise => panic!("the noise has ended"),
            }
            drain(&noise).await;
        }
        peer.stop().await?;
    }
    Ok(())
}

/// Sends numbers while another thread keeps the connection busy, and halts at once.
#[remote]
fn send_and_halt(noise: Address<String>, numbers: Address<u32>) {
    let (has_sent, first_message) = mpsc::channel();
    thread::spawn(move || {
        for _ in 0..100 {
            noise.send("~".repeat(NOISE_BYTES));
            let _ = has_sent.send(());
        }
    });
    first_message.recv().unwrap();

    send_numbers(&numbers);
    peer::node::halt(3);
}

#[peer_test]
async fn a_node_that_halts_has_sent_everything() -> peer::Result {
    for connection in CONNECTIONS {
        for _ in 0..3 {
            let peer = ct_peer!({ connection: connection }).await?;
            let noise = mailbox::<String>("noise");
            let numbers = mailbox::<u32>("numbers");

            peer.cast(send_and_halt, (noise.address(), numbers.address()));
            assert_eq!(gone(&peer).await, Reason::Exited(3));
            receive_numbers(&numbers).await?;
            drain(&noise).await;
        }
    }
    Ok(())
}

/// Keeps the connection busy from several threads until the node ends.
#[remote]
fn make_endless_noise(noise: Address<String>) {
    for _ in 0..4 {
        let noise = noise.clone();
        thread::spawn(move || {
            loop {
                noise.send("~".repeat(1000));
            }
        });
    }
}

#[peer_test]
async fn messages_are_never_taken_for_text() -> peer::Result {
    for connection in CONNECTIONS {
        for _ in 0..3 {
            let peer = ct_peer!({ connection: connection }).await?;
            let noise = mailbox::<String>("noise");
            peer.call(make_endless_noise, (noise.address(),)).await?;
            noise.recv().await?;
            peer.stop().await?;

            let output = last_words(&peer).await;
            assert!(output.is_empty(), "{} bytes: {output:.100}", output.len());
            drain(&noise).await;
        }
    }
    Ok(())
}

#[remote]
async fn receive_number(name: String) -> u32 {
    mailbox::<u32>(&name).recv().await.unwrap()
}

#[peer_test]
async fn a_full_mailbox_reports_dropped_messages() -> peer::Result {
    const CAPACITY: u32 = 65_536;

    let peer = ct_peer!().await?;
    for number in 0..CAPACITY + 10 {
        peer.send("full", number);
    }
    let oldest = peer.call(receive_number, ("full".to_owned(),)).await?;
    assert_eq!(oldest, 10);

    peer.stop().await?;
    let output = last_words(&peer).await;
    let note = "mailbox `full` is full: 65536 messages wait in it; from now on, each new message \
                replaces the oldest";
    assert_eq!(output.matches(note).count(), 1, "{output}");
    Ok(())
}
