//! `writ health`: a readiness probe for images that have no HTTP client.

use std::time::Duration;

use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

const ANSWER_BYTES_MAX: u64 = 4096;
const ANSWER_WITHIN: Duration = Duration::from_secs(5);

/// Asks the operations listener at `address` whether its node is ready.
///
/// # Errors
/// The reason that the node is not ready or cannot be reached.
pub async fn run(address: &str) -> Result<(), String> {
    let answer = tokio::time::timeout(ANSWER_WITHIN, ask(address)).await;
    let answer = answer.unwrap_or_else(|elapsed| Err(elapsed.into()));
    let answer = answer.map_err(|error| format!("cannot reach `{address}`: {error}"))?;
    match answer.split_once("\r\n\r\n") {
        Some((head, _)) if head.starts_with("HTTP/1.1 200") => Ok(()),
        Some((head, body)) if head.starts_with("HTTP/1.1 503") => Err(body.trim_end().to_owned()),
        _ => Err(format!("`{address}` is not the operations listener of a node")),
    }
}

/// Returns the whole HTTP reply to `GET /readyz`.
pub async fn ask(address: &str) -> std::io::Result<String> {
    let mut stream = TcpStream::connect(address).await?;
    let request = format!("GET /readyz HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    let mut answer = Vec::new();
    stream.take(ANSWER_BYTES_MAX).read_to_end(&mut answer).await?;
    Ok(String::from_utf8_lossy(&answer).into_owned())
}
