//! A notes service that lets Writ authenticate and authorize its clients' SigV4 requests.

#![expect(clippy::print_stdout, clippy::print_stderr, reason = "the example has no logger")]

use std::{env, net::IpAddr, sync::Arc};

use hyper::{
    Method, Request, Response, StatusCode, body::Incoming, server::conn::http1, service::service_fn,
};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::TcpListener;
use writ_client::{Check, Client, Decision, SignedRequest, Subject};

const NOTES: [(&str, &str); 2] = [("welcome", "Welcome aboard."), ("payroll", "Payday is Friday.")];
const FORWARDING_HEADERS: [&str; 3] = ["forwarded", "x-forwarded-for", "x-real-ip"];

type Error = Box<dyn std::error::Error + Send + Sync>;

#[tokio::main]
async fn main() -> Result<(), Error> {
    let listener = TcpListener::bind(format!("127.0.0.1:{}", variable("PORT", "8080"))).await?;
    let local = format!("http://{}", listener.local_addr()?);
    let notes = Arc::new(Notes::from_environment(variable("ORIGIN", &local))?);
    println!("listening on {local}");
    loop {
        let (stream, client) = listener.accept().await?;
        let notes = Arc::clone(&notes);
        let service = service_fn(move |request| {
            let notes = Arc::clone(&notes);
            async move {
                let (status, text) = notes.get(&request, client.ip()).await;
                Response::builder()
                    .status(status)
                    .header("content-type", "text/plain")
                    .body(text + "\n")
            }
        });
        let mut http = http1::Builder::new();
        tokio::spawn(http.timer(TokioTimer::new()).serve_connection(TokioIo::new(stream), service));
    }
}

struct Notes {
    writ: Client,
    account: String,
    /// This service's own origin. Writ rejects requests that were signed for another host.
    origin: String,
}

impl Notes {
    fn from_environment(origin: String) -> Result<Self, Error> {
        let api_key = env::var("WRIT_API_KEY")
            .map_err(|_| "set WRIT_API_KEY to a key from `writ api-key create`")?;
        let writ = Client::new(variable("WRIT_URL", "http://127.0.0.1:7400").split(','), &api_key)?;
        Ok(Self { writ, account: variable("ACCOUNT", "123456789012"), origin })
    }

    /// Serves `GET /notes/NAME`.
    async fn get(&self, request: &Request<Incoming>, client: IpAddr) -> (StatusCode, String) {
        let wanted = request.uri().path().strip_prefix("/notes/");
        let note = NOTES.iter().find(|(name, _)| Some(*name) == wanted);
        let Some((name, text)) = note.filter(|_| request.method() == Method::GET) else {
            return (StatusCode::NOT_FOUND, "no such note".to_owned());
        };
        let target = request.uri().path_and_query().map_or("/", |target| target.as_str());
        let url = format!("{}{target}", self.origin);
        let signed = SignedRequest::new(request.method(), url, request.headers(), b"");
        let resource = format!("arn:aws:notes::{}:note/{name}", self.account);
        let mut check = Check::new(Subject::Request(signed), "notes:GetNote", resource);
        // Behind a proxy, the peer is not the client. Without the key, the address is unknown.
        if !FORWARDING_HEADERS.iter().any(|name| request.headers().contains_key(*name)) {
            check = check.with_key("aws:SourceIp", client);
        }
        match self.writ.authorize(&check).await {
            Ok(Decision { allowed: true, principal: Some(principal), .. }) => {
                (StatusCode::OK, format!("{text} (read by {principal})"))
            }
            Ok(_) => (StatusCode::FORBIDDEN, "access denied".to_owned()),
            Err(error) => {
                eprintln!("{error}");
                (StatusCode::SERVICE_UNAVAILABLE, "authorization is unavailable".to_owned())
            }
        }
    }
}

fn variable(name: &str, default: &str) -> String {
    env::var(name).unwrap_or_else(|_| default.to_owned())
}
