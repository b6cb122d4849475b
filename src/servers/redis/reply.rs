//! Reads the replies of Redis.

use std::io::{self, BufRead, ErrorKind, Read};

/// The values of a reply, one on each line, or the server's error.
pub(super) type RedisReply = Result<String, String>;

/// Reads one reply of RESP 2, and flattens its arrays.
pub(super) fn read_reply(input: &mut dyn BufRead) -> io::Result<RedisReply> {
    let mut values = Vec::new();
    let mut missing = 1_u64;
    let mut is_error = false;
    while missing > 0 {
        missing -= 1;
        let mut line = String::new();
        input.take(1 << 16).read_line(&mut line)?;
        let line = line.strip_suffix("\r\n").ok_or(ErrorKind::UnexpectedEof)?;
        let (kind, rest) = line.split_at_checked(1).ok_or(ErrorKind::InvalidData)?;
        is_error |= kind == "-";
        match (kind, rest.parse::<u32>().map(u64::from)) {
            ("+" | "-" | ":", _) => values.push(rest.to_owned()),
            ("$" | "*", _) if rest == "-1" => values.push(String::new()),
            ("*", Ok(length)) => missing = missing.saturating_add(length),
            ("$", Ok(length)) => {
                let mut bytes = Vec::new();
                input.take(length).read_to_end(&mut bytes)?;
                input.read_exact(&mut [0; 2])?;
                values.push(String::from_utf8_lossy(&bytes).into_owned());
            }
            _ => return Err(ErrorKind::InvalidData.into()),
        }
    }

    let text = values.join("\n");
    Ok(if is_error { Err(text) } else { Ok(text) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_reply_counts() {
        let reply = b"*3\r\n:1\r\n*2\r\n$-1\r\n+OK\r\n$3\r\na\r\n\r\n";
        assert_eq!(
            read_reply(&mut &reply[..]).unwrap().unwrap(),
            "1\n\nOK\na\r\n"
        );
        assert!((0..reply.len()).all(|end| read_reply(&mut &reply[..end]).is_err()));
        assert_eq!(
            read_reply(&mut &b"-ERR no\r\n"[..]).unwrap().unwrap_err(),
            "ERR no"
        );
        assert!(read_reply(&mut &b"HTTP/1.1 400\r\n"[..]).is_err());
    }
}
