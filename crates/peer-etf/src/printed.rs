//! Parses the print requests of Erlang processes. See "The Erlang I/O Protocol" in the OTP
//! documentation.
//!
//! A request has one of four forms:
//!
//! ```text
//! {put_chars, Text}
//! {put_chars, Encoding, Text}
//! {put_chars, Module, Function, Arguments}
//! {put_chars, Encoding, Module, Function, Arguments}
//! ```

use super::reader::Reader;

/// What an Erlang process asks its group leader to print.
#[derive(Debug, PartialEq, Eq)]
pub enum PrintRequest<'a> {
    /// The text to print, as an encoded term.
    Text(&'a [u8]),
    /// The text to print is the result of this function call. The receiver of the request must make
    /// the call.
    Result {
        /// The module of the function.
        module: String,
        /// The name of the function.
        function: String,
        /// The arguments, as an encoded list.
        arguments: &'a [u8],
    },
}

impl<'a> PrintRequest<'a> {
    /// Parses an encoded I/O request. Returns `None` if it is not a `put_chars` request.
    pub fn parse(request: &'a [u8]) -> Option<Self> {
        let mut parts = Reader::new(request);
        let count = parts.tuple().ok()?;
        if parts.atom().ok()? != "put_chars" {
            return None;
        }

        let has_encoding = matches!(count, 3 | 5);
        if has_encoding {
            parts.skip().ok()?;
        }

        match count {
            2 | 3 => Some(Self::Text(parts.rest())),
            4 | 5 => {
                let module = parts.atom().ok()?.into_owned();
                let function = parts.atom().ok()?.into_owned();
                Some(Self::Result {
                    module,
                    function,
                    arguments: parts.rest(),
                })
            }
            _ => None,
        }
    }
}
