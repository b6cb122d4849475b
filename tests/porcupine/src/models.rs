//! Plain sequential models with the operations of the built-in checkers.

use peer::history::{KeyValueInput, Model, RegisterInput, RegisterOutput};

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Register(pub(crate) Option<u64>);

impl Model for Register {
    type Input = RegisterInput<u64>;
    type Output = RegisterOutput<u64>;

    fn apply(&mut self, input: &Self::Input) -> Self::Output {
        match *input {
            RegisterInput::CompareAndSet(old, _) if old != self.0 => {
                return RegisterOutput::Mismatch;
            }
            RegisterInput::CompareAndSet(_, new) | RegisterInput::Write(new) => self.0 = Some(new),
            RegisterInput::Delete => self.0 = None,
            _ => return self.0.map_or(RegisterOutput::Empty, RegisterOutput::Value),
        }
        RegisterOutput::Done
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Text(String);

impl Model for Text {
    type Input = KeyValueInput;
    type Output = Option<String>;

    fn apply(&mut self, input: &KeyValueInput) -> Option<String> {
        match input {
            KeyValueInput::Put(value) => self.0.clone_from(value),
            KeyValueInput::Append(value) => self.0.push_str(value),
            _ => return Some(self.0.clone()),
        }
        None
    }

    fn is_read(input: &KeyValueInput) -> bool {
        *input == KeyValueInput::Get
    }
}
