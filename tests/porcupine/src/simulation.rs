//! Seeded histories of concurrent clients and a store that may be faulty.

use peer::history::{KeyValueInput, Model, RegisterInput};
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};

use crate::events::Event;
use crate::models::{Register, Text};

/// A model for which a simulation can make up requests.
pub trait Simulated: Model {
    /// A request to a key in this state. `kind` is below 10.
    fn request(&self, kind: u8, value: u64) -> Self::Input;
}

impl Simulated for Register {
    fn request(&self, kind: u8, value: u64) -> RegisterInput<u64> {
        match kind {
            0 => RegisterInput::Delete,
            1..3 => RegisterInput::CompareAndSet(self.0, value),
            3..6 => RegisterInput::Write(value),
            _ => RegisterInput::Read,
        }
    }
}

impl Simulated for Text {
    fn request(&self, kind: u8, value: u64) -> KeyValueInput {
        // With few values, some are empty or parts of others.
        let value = format!("{value:o}").replace('0', "").replace('3', "1é");
        match kind {
            0 => KeyValueInput::Put(value),
            1..6 => KeyValueInput::Append(value),
            _ => KeyValueInput::Get,
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub struct Simulation {
    pub seed: u64,
    pub operations: usize,
    pub clients: usize,
    pub keys: usize,
    pub values: u64,
    /// The chance that a client gives up, before its request is executed and again after that.
    pub unknown: f64,
    /// The chance that the store forgets a request after its reply, and that it denies one that it
    /// has executed.
    pub wrong: f64,
}

#[derive(Clone)]
enum Phase<M: Model> {
    Idle,
    /// The request for this key is on its way.
    Sent(usize, M::Input),
    /// The reply is on its way.
    Executed(M::Output),
}

impl Simulation {
    pub fn run<M: Simulated>(self) -> Vec<Event<M>> {
        let mut random = Xoshiro256PlusPlus::seed_from_u64(self.seed);
        let mut store = vec![M::default(); self.keys];
        let mut phases = vec![Phase::<M>::Idle; self.clients];
        let mut events = Vec::new();
        // A request whose client has given up, and which the store may still execute.
        let mut late: Option<(usize, M::Input)> = None;
        let mut invoked = 0;

        while invoked < self.operations {
            let arrived = late.take_if(|_| random.random_bool(0.05));
            if let Some((key, input)) = arrived {
                store[key].apply(&input);
            }

            let client = random.random_range(0..self.clients);
            let gives_up = random.random_bool(self.unknown);
            let is_wrong = random.random_bool(self.wrong);
            match std::mem::replace(&mut phases[client], Phase::Idle) {
                Phase::Idle => {
                    let key = random.random_range(0..self.keys);
                    let kind = random.random_range(0..10);
                    let value = random.random_range(0..self.values);
                    let input = store[key].request(kind, value);
                    events.push(Event::Invoke(client, key.to_string(), input.clone()));
                    phases[client] = Phase::Sent(key, input);
                    invoked += 1;
                }
                Phase::Sent(key, input) if gives_up => late = Some((key, input)),
                Phase::Sent(key, input) if is_wrong => {
                    // The store replies, but forgets the change.
                    let output = store[key].clone().apply(&input);
                    phases[client] = Phase::Executed(output);
                }
                Phase::Sent(key, input) => {
                    let output = store[key].apply(&input);
                    phases[client] = Phase::Executed(output);
                }
                Phase::Executed(_) if gives_up => {}
                Phase::Executed(_) if is_wrong => events.push(Event::Fail(client)),
                Phase::Executed(output) => events.push(Event::Ok(client, output)),
            }
        }
        events
    }
}
