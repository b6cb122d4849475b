//! A client of the Language Server Protocol, with one open file.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::ops::Range;
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};

use serde_json::{Value, json};

/// The errors by which a server says that it has dropped a request, and wants it again.
const RETRY_CODES: [i64; 2] = [-32801, -32802];

/// A running rust-analyzer. Positions are byte offsets in the open file, which must be ASCII.
pub(super) struct Editor {
    server: Child,
    output: BufReader<ChildStdout>,
    uri: String,
    text: String,
    /// The last number that a request or a version of the file has got.
    counter: u64,
}

impl Editor {
    /// Starts the server in the package `root`, waits until it has loaded that package, and opens
    /// `file`.
    pub(super) fn start(program: &Path, root: &Path, file: &Path, settings: &Value) -> Self {
        let mut server = Command::new(program)
            .current_dir(root)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut editor = Self {
            output: BufReader::new(server.stdout.take().unwrap()),
            server,
            uri: format!("file://{}", file.display()),
            text: std::fs::read_to_string(file).unwrap(),
            counter: 0,
        };

        let parameters = json!({
            "rootUri": format!("file://{}", root.display()),
            "initializationOptions": settings,
            "capabilities": {
                "experimental": { "serverStatusNotification": true },
                "textDocument": {
                    "hover": { "contentFormat": ["markdown"] },
                    "completion": { "completionItem": { "snippetSupport": true } },
                    "diagnostic": {},
                },
            },
        });
        editor.request("initialize", &parameters).unwrap();
        editor.notify("initialized", &json!({}));
        editor.wait_until_loaded();

        let document =
            json!({ "uri": editor.uri, "languageId": "rust", "version": 0, "text": editor.text });
        editor.notify("textDocument/didOpen", &json!({ "textDocument": document }));
        editor
    }

    /// Replaces the text of the open file, without saving it.
    pub(super) fn set_text(&mut self, text: &str) {
        self.text = text.to_owned();
        self.counter += 1;
        let change = json!({
            "textDocument": { "uri": self.uri, "version": self.counter },
            "contentChanges": [{ "text": text }],
        });
        self.notify("textDocument/didChange", &change);
    }

    /// Returns the ranges that a rename at `offset` would change, in order. Like an editor, it
    /// first asks whether that name can be renamed.
    pub(super) fn rename(&mut self, offset: usize) -> Result<Vec<Range<usize>>, String> {
        let mut parameters = self.position(offset);
        self.request("textDocument/prepareRename", &parameters)?;
        parameters["newName"] = json!("renamed");
        let answer = self.request("textDocument/rename", &parameters)?;

        let mut ranges = Vec::new();
        for change in answer["documentChanges"]
            .as_array()
            .ok_or(answer.to_string())?
        {
            if change["textDocument"]["uri"] != self.uri {
                return Err(format!("it changes another file: {change}"));
            }
            for edit in change["edits"].as_array().unwrap() {
                let range = &edit["range"];
                ranges.push(self.offset(&range["start"])..self.offset(&range["end"]));
            }
        }
        ranges.sort_by_key(|range| range.start);
        Ok(ranges)
    }

    /// Returns the text that each completion at `offset` would insert.
    pub(super) fn completions(&mut self, offset: usize) -> Vec<String> {
        let answer = self.request("textDocument/completion", &self.position(offset));
        strings(&answer.unwrap()["items"], "/textEdit/newText")
    }

    /// Returns the Markdown of the hover at `offset`, which is empty if there is none.
    pub(super) fn hover(&mut self, offset: usize) -> String {
        let answer = self.request("textDocument/hover", &self.position(offset));
        let markdown = &answer.unwrap()["contents"]["value"];
        markdown.as_str().unwrap_or_default().to_owned()
    }

    /// Returns the messages of the server's own diagnostics.
    pub(super) fn diagnostics(&mut self) -> Vec<String> {
        let parameters = json!({ "textDocument": { "uri": self.uri } });
        let answer = self.request("textDocument/diagnostic", &parameters);
        strings(&answer.unwrap()["items"], "/message")
    }

    /// Returns the labels of everything in the file that the editor offers to run.
    pub(super) fn runnables(&mut self) -> Vec<String> {
        let parameters = json!({ "textDocument": { "uri": self.uri } });
        let answer = self.request("experimental/runnables", &parameters);
        strings(&answer.unwrap(), "/label")
    }

    fn position(&self, offset: usize) -> Value {
        let before = &self.text[..offset];
        let line_start = before.rfind('\n').map_or(0, |newline| newline + 1);
        json!({
            "textDocument": { "uri": self.uri },
            "position": { "line": before.matches('\n').count(), "character": offset - line_start },
        })
    }

    fn offset(&self, position: &Value) -> usize {
        let number = |key: &str| usize::try_from(position[key].as_u64().unwrap()).unwrap();
        let lines_before = self.text.split_inclusive('\n').take(number("line"));
        lines_before.map(str::len).sum::<usize>() + number("character")
    }

    fn wait_until_loaded(&mut self) {
        loop {
            let message = self.receive();
            if message["method"] == "experimental/serverStatus"
                && message["params"]["quiescent"] == true
            {
                assert_ne!(message["params"]["health"], "error", "{message}");
                return;
            }
        }
    }

    fn request(&mut self, method: &str, parameters: &Value) -> Result<Value, String> {
        loop {
            self.counter += 1;
            let id = self.counter;
            self.send(
                &json!({ "jsonrpc": "2.0", "id": id, "method": method, "params": parameters }),
            );

            let mut answer = self.receive();
            while answer["id"] != id || answer.get("method").is_some() {
                answer = self.receive();
            }
            match answer["error"]["code"].as_i64() {
                None => return Ok(answer["result"].take()),
                Some(code) if RETRY_CODES.contains(&code) => {}
                Some(_) => return Err(answer["error"]["message"].to_string()),
            }
        }
    }

    fn notify(&mut self, method: &str, parameters: &Value) {
        self.send(&json!({ "jsonrpc": "2.0", "method": method, "params": parameters }));
    }

    fn send(&mut self, message: &Value) {
        let body = message.to_string();
        let input = self.server.stdin.as_mut().unwrap();
        write!(input, "Content-Length: {}\r\n\r\n{body}", body.len()).unwrap();
    }

    fn receive(&mut self) -> Value {
        let mut length = None;
        for header in self.output.by_ref().lines() {
            let header = header.unwrap();
            if header.is_empty() {
                break;
            }
            if let Some(number) = header.strip_prefix("Content-Length: ") {
                length = number.parse().ok();
            }
        }

        let mut body = vec![0; length.expect("the server has ended")];
        self.output.read_exact(&mut body).unwrap();
        serde_json::from_slice(&body).unwrap()
    }
}

impl Drop for Editor {
    fn drop(&mut self) {
        // Both fail only if the server has already ended.
        let _ = self.server.kill();
        let _ = self.server.wait();
    }
}

/// Returns the string at the JSON pointer `field` in each element of `list`, which may be null.
fn strings(list: &Value, field: &str) -> Vec<String> {
    let elements = list.as_array().into_iter().flatten();
    elements
        .map(|element| element.pointer(field).unwrap().as_str().unwrap().to_owned())
        .collect()
}
