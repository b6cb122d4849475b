//! Decides whether a report mentions that a peer was traced.
//!
//! Most servers receive a signal that they ignore, such as SIGCHLD, and the tracer nearly always
//! hides it. So a side effect of tracing is mentioned only beside a symptom that it can cause.

use peer_inspect::TracingSymptom;

use super::PeerSnapshot;

/// How runtimes and libraries word the error `EINTR`, in lower case.
const INTERRUPTION_PHRASES: [&str; 4] = [
    "eintr",
    "interrupted system call",
    "kind: interrupted",
    "operation interrupted",
];

/// What a failed test shows about one of its peers.
struct ObservedFailure<'a> {
    /// The message with which the test has failed.
    message: &'a str,
    /// The end of the peer's output.
    output: &'a str,
    has_unlocated_crash: bool,
}

impl PeerSnapshot {
    /// Returns a note on how tracing has changed the peer's behaviour, if that can explain the
    /// failure with this `message`.
    pub fn tracing_note(&self, message: &str) -> Option<String> {
        let note = self.peer.process.tracing_note()?;
        let description = self.description();
        let output = self.peer.console.tail().text();
        let failure = ObservedFailure {
            message,
            output: &output,
            has_unlocated_crash: description.crash.is_some()
                && description.crash_location.is_none(),
        };
        failure
            .shows(note.explains)
            .then(|| format!("{}: {}", self.id(), note.text))
    }
}

impl ObservedFailure<'_> {
    fn shows(&self, symptom: TracingSymptom) -> bool {
        match symptom {
            TracingSymptom::InterruptedCall => {
                mentions_interruption(self.message) || mentions_interruption(self.output)
            }
            TracingSymptom::UnlocatedCrash => self.has_unlocated_crash,
            TracingSymptom::AnyFailure => true,
        }
    }
}

fn mentions_interruption(text: &str) -> bool {
    let text = text.to_ascii_lowercase();
    INTERRUPTION_PHRASES.iter().any(|phrase| {
        text.match_indices(phrase).any(|(start, _)| {
            // `reintroduce` is no `EINTR`.
            !text[..start].ends_with(char::is_alphabetic)
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const UNRELATED: ObservedFailure<'_> = ObservedFailure {
        message: "timed out after 5s",
        output: "reintroduced a member\ntask 3 was interrupted",
        has_unlocated_crash: false,
    };

    #[test]
    fn a_hidden_side_effect_explains_no_unrelated_failure() {
        assert!(!UNRELATED.shows(TracingSymptom::InterruptedCall));
        assert!(!UNRELATED.shows(TracingSymptom::UnlocatedCrash));
        assert!(UNRELATED.shows(TracingSymptom::AnyFailure));
    }

    #[test]
    fn an_interrupted_call_shows_in_the_message_or_in_the_output() {
        let errors = [
            "read: Interrupted system call (os error 4)",
            "Error { kind: Interrupted }",
            "epoll_wait: EINTR",
        ];
        for error in errors {
            let in_message = ObservedFailure {
                message: error,
                ..UNRELATED
            };
            let in_output = ObservedFailure {
                output: error,
                ..UNRELATED
            };
            assert!(in_message.shows(TracingSymptom::InterruptedCall), "{error}");
            assert!(in_output.shows(TracingSymptom::InterruptedCall), "{error}");
        }
    }

    #[test]
    fn a_pause_of_the_tracer_explains_a_crash_without_a_location() {
        let crash = ObservedFailure {
            has_unlocated_crash: true,
            ..UNRELATED
        };
        assert!(crash.shows(TracingSymptom::UnlocatedCrash));
    }
}
