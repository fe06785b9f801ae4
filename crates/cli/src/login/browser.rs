//! Opens the browser and receives the code, on a loopback port (RFC 8252) or from standard input.
//!
//! **Invariants.** Only a request with the login's random `state` ends the wait.

use std::{
    io::{self, BufRead as _, Read as _},
    net::Ipv4Addr,
    process::{Command, Stdio},
    sync::OnceLock,
    time::Duration,
};

use http::{Request, Response};
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use tokio::{
    net::{TcpListener, TcpStream},
    task::JoinSet,
};

use super::refused;
use crate::{Environment, Error};

/// Browsers open spare connections and leave them idle, so several are served at once.
const CONNECTIONS_MAX: usize = 32;
const REQUEST_WITHIN: Duration = Duration::from_secs(10);
const CODE_BYTES_MAX: u64 = 8192;

/// The listener to which the approval page sends the browser.
pub(super) struct Callback {
    listener: TcpListener,
    pub(super) port: u16,
    pub(super) state: String,
}

impl Callback {
    pub(super) async fn listen(state: String) -> Result<Self, Error> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.map_err(cannot_listen)?;
        Ok(Self { port: listener.local_addr().map_err(cannot_listen)?.port(), listener, state })
    }

    pub(super) async fn code(self) -> Result<String, Error> {
        let mut connections = JoinSet::new();
        loop {
            tokio::select! {
                accepted = self.listener.accept(), if connections.len() < CONNECTIONS_MAX => {
                    let (stream, _) = accepted.map_err(cannot_listen)?;
                    connections.spawn(serve(stream, self.state.clone()));
                }
                Some(served) = connections.join_next() => match served.ok().flatten() {
                    Some(code) if code.is_empty() => return Err(refused("the request was denied")),
                    Some(code) => return Ok(code),
                    None => {}
                },
            }
        }
    }
}

/// Starts the program that `BROWSER` names, or the desktop's default browser.
pub(super) fn open(link: &str, environment: &Environment) -> io::Result<()> {
    let default = if cfg!(target_os = "macos") { "open" } else { "xdg-open" };
    let mut command = Command::new(environment.get("BROWSER").unwrap_or(default));
    command.arg(link).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    command.spawn().map(drop)
}

pub(super) async fn pasted_code() -> Result<String, Error> {
    let (sender, receiver) = tokio::sync::oneshot::channel();
    // After a time-out, the runtime would wait for a read on one of its own threads.
    std::thread::spawn(move || {
        let mut line = String::new();
        let read = io::stdin().lock().take(CODE_BYTES_MAX).read_line(&mut line);
        sender.send(read.ok().map(|_| line.trim().to_owned()))
    });
    let code = receiver.await.ok().flatten().filter(|code| !code.is_empty());
    code.ok_or_else(|| Error::Usage("expected the code on standard input".to_owned()))
}

/// Answers one request. Returns its code, which is empty after a denial, if its state is correct.
async fn serve(stream: TcpStream, state: String) -> Option<String> {
    let received = OnceLock::new();
    let service = service_fn(|request: Request<Incoming>| {
        // Both values are base64url, which needs no decoding.
        let pairs = request.uri().query().unwrap_or_default().split('&');
        let value = |start: &str| pairs.clone().find_map(|pair| pair.strip_prefix(start));
        let (status, text) = if value("state=") != Some(state.as_str()) {
            (404, "This link does not belong to the running writ login.")
        } else if received.get_or_init(|| value("code=").unwrap_or_default().to_owned()).is_empty()
        {
            (200, "You denied the request. You can close this tab.")
        } else {
            (200, "You approved the request. Close this tab and return to your terminal.")
        };
        let response = Response::builder().status(status).header("cache-control", "no-store");
        std::future::ready(response.header("content-type", "text/html").body(page(text)))
    });
    let connection =
        http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), service);
    // The code counts even if the browser does not read the response.
    let _closed = tokio::time::timeout(REQUEST_WITHIN, connection).await;
    received.get().cloned()
}

fn page(text: &str) -> String {
    format!(
        "<!doctype html><html lang=en><meta name=color-scheme content='light dark'>\
         <link rel=icon href='data:,'><title>writ login</title>\
         <main style='font:1.1rem system-ui;margin:20vh 2rem;text-align:center'>\
         <h1>Writ</h1><p>{text}</p></main>"
    )
}

fn cannot_listen(error: io::Error) -> Error {
    refused(format!("cannot listen on 127.0.0.1 ({error}); use --no-browser"))
}
