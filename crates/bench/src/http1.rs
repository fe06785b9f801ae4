//! An HTTP/1.1 client that sends prepared bytes, so that it costs less than any server it measures.

use bytes::Bytes;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

use crate::error::Error;

const HEADERS_MAX: usize = 32;
const READ_BYTES: usize = 16 << 10;
const TOKEN_HEADER: &str = "x-writ-consistency-token";

/// One connection, with one request at a time.
pub(crate) struct Connection {
    stream: TcpStream,
    buffer: Vec<u8>,
}

/// A reply with the status 200.
pub(crate) struct Reply<'a> {
    pub(crate) token: Option<String>,
    pub(crate) body: &'a [u8],
}

/// The parts of a reply's head that the client reads.
#[derive(Debug, PartialEq, Eq)]
struct Head {
    status: u16,
    token: Option<String>,
    body: std::ops::Range<usize>,
}

/// Returns the bytes of a POST request. `headers` must include `host`.
pub(crate) fn post<'a>(
    path: &str,
    headers: impl IntoIterator<Item = (&'a str, &'a [u8])>,
    body: &[u8],
) -> Bytes {
    let mut bytes =
        format!("POST {path} HTTP/1.1\r\ncontent-length: {}\r\n", body.len()).into_bytes();
    for (name, value) in headers {
        bytes.extend([name.as_bytes(), b": ", value, b"\r\n"].concat());
    }
    [&bytes, b"\r\n".as_slice(), body].concat().into()
}

pub(crate) async fn connect(address: &str) -> Result<TcpStream, Error> {
    let stream = TcpStream::connect(address).await;
    let stream = stream.map_err(|error| Error::Io("connect to a server", error))?;
    stream.set_nodelay(true).map_err(|error| Error::Io("set up a connection", error))?;
    Ok(stream)
}

impl Connection {
    pub(crate) async fn open(address: &str) -> Result<Self, Error> {
        Ok(Self { stream: connect(address).await?, buffer: Vec::new() })
    }

    /// Returns true if the server has closed the idle connection.
    pub(crate) fn is_closed(&self) -> bool {
        self.stream.try_read(&mut [0]).is_ok()
    }

    /// Sends a request and reads its reply. Any status but 200 is an error.
    pub(crate) async fn exchange(&mut self, request: &[u8]) -> Result<Reply<'_>, Error> {
        self.stream.write_all(request).await.map_err(|error| Error::Io("send a request", error))?;
        self.buffer.clear();
        let Head { status, token, body } = loop {
            self.read().await?;
            if let Some(head) = Head::parse(&self.buffer)? {
                break head;
            }
        };
        while self.buffer.len() < body.end {
            self.read().await?;
        }
        let body = &self.buffer[body];
        if status != 200 {
            return Err(Error::Refused { status, body: String::from_utf8_lossy(body).into() });
        }
        Ok(Reply { token, body })
    }

    async fn read(&mut self) -> Result<(), Error> {
        self.buffer.reserve(READ_BYTES);
        match self.stream.read_buf(&mut self.buffer).await {
            Ok(0) => Err(Error::Protocol("the server closed the connection".to_owned())),
            read => read.map(drop).map_err(|error| Error::Io("read a reply", error)),
        }
    }
}

impl Head {
    /// Returns `None` if the head is incomplete.
    fn parse(bytes: &[u8]) -> Result<Option<Self>, Error> {
        let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
        let mut reply = httparse::Response::new(&mut headers);
        let parsed = reply.parse(bytes).map_err(|error| Error::Protocol(error.to_string()))?;
        let httparse::Status::Complete(start) = parsed else { return Ok(None) };
        let header = |name: &str| {
            let found = reply.headers.iter().find(|header| header.name.eq_ignore_ascii_case(name));
            str::from_utf8(found?.value).ok()
        };
        let length: usize = header("content-length")
            .and_then(|text| text.parse().ok())
            .ok_or_else(|| Error::Protocol("a reply has no content-length".to_owned()))?;
        let (status, token) = (reply.code.unwrap_or_default(), header(TOKEN_HEADER));
        Ok(Some(Self { status, token: token.map(str::to_owned), body: start..start + length }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_head_needs_its_last_byte_and_a_length() {
        let head = b"HTTP/1.1 403 Forbidden\r\nContent-Length: 2\r\n\r\n";
        for cut in 0..head.len() {
            assert_eq!(Head::parse(&head[..cut]).unwrap(), None);
        }
        let expected = Head { status: 403, token: None, body: head.len()..head.len() + 2 };
        assert_eq!(Head::parse(head).unwrap(), Some(expected));
        assert!(Head::parse(b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n").is_err());
    }
}
