//! A notes service that lets Writ authenticate and authorize its clients' SigV4 requests.

#![expect(clippy::print_stdout, clippy::print_stderr, reason = "the example has no logger")]

use std::{collections::BTreeMap, env, net::IpAddr, sync::Arc, time::Duration};

use hyper::{
    Method, Request, Response, StatusCode, body::Incoming, server::conn::http1, service::service_fn,
};
use hyper_util::rt::{TokioIo, TokioTimer};
use serde_json::{Value, json};
use tokio::net::TcpListener;

const TIMEOUT: Duration = Duration::from_secs(5);
const NOTES: [(&str, &str); 2] = [("welcome", "Welcome aboard."), ("payroll", "Payday is Friday.")];

type Error = Box<dyn std::error::Error + Send + Sync>;

#[tokio::main]
async fn main() -> Result<(), Error> {
    let listener = TcpListener::bind(format!("127.0.0.1:{}", variable("PORT", "8080"))).await?;
    let local = format!("http://{}", listener.local_addr()?);
    let writ = Arc::new(Writ::from_environment(variable("ORIGIN", &local))?);
    println!("listening on {local}");
    loop {
        let (stream, client) = listener.accept().await?;
        let writ = Arc::clone(&writ);
        let service = service_fn(move |request| {
            let writ = Arc::clone(&writ);
            async move {
                let (status, text) = get_note(&writ, &request, client.ip()).await;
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

/// Serves `GET /notes/NAME`.
async fn get_note(
    writ: &Writ,
    request: &Request<Incoming>,
    client: IpAddr,
) -> (StatusCode, String) {
    let wanted = request.uri().path().strip_prefix("/notes/");
    let note = NOTES.iter().find(|(name, _)| Some(*name) == wanted);
    let Some((name, text)) = note.filter(|_| request.method() == Method::GET) else {
        return (StatusCode::NOT_FOUND, "no such note".to_owned());
    };
    let resource = format!("arn:aws:notes::{}:note/{name}", writ.account);
    match writ.authorize(request, client, "notes:GetNote", &resource).await {
        Ok(Some(principal)) => (StatusCode::OK, format!("{text} (read by {principal})")),
        Ok(None) => (StatusCode::FORBIDDEN, "access denied".to_owned()),
        Err(error) => {
            eprintln!("Writ gave no decision: {error}");
            (StatusCode::SERVICE_UNAVAILABLE, "authorization is unavailable".to_owned())
        }
    }
}

/// A client of Writ's `/v1/authorize`.
struct Writ {
    http: reqwest::Client,
    url: String,
    api_key: String,
    account: String,
    /// This service's own origin. Writ rejects requests that were signed for another host.
    origin: String,
}

impl Writ {
    fn from_environment(origin: String) -> Result<Self, Error> {
        let _already_installed = rustls::crypto::ring::default_provider().install_default();
        let base = variable("WRIT_URL", "http://127.0.0.1:7400");
        Ok(Self {
            // A proxy from the environment must not see the API key.
            http: reqwest::Client::builder().no_proxy().timeout(TIMEOUT).build()?,
            url: format!("{}/v1/authorize", base.trim_end_matches('/')),
            api_key: env::var("WRIT_API_KEY")
                .map_err(|_| "set WRIT_API_KEY to a key from `writ api-key create`")?,
            account: variable("ACCOUNT", "123456789012"),
            origin,
        })
    }

    /// Returns the client's ARN if Writ allows the request, or `None` if Writ denies it.
    async fn authorize(
        &self,
        request: &Request<Incoming>,
        client: IpAddr,
        action: &str,
        resource: &str,
    ) -> Result<Option<String>, Error> {
        let mut headers = BTreeMap::new();
        for name in request.headers().keys() {
            // SigV4 joins the values of a repeated header with commas.
            let values = request.headers().get_all(name).iter();
            let values: Vec<_> =
                values.map(|value| String::from_utf8_lossy(value.as_bytes())).collect();
            headers.insert(name.as_str(), values.join(","));
        }
        let path = request.uri().path_and_query().map_or("/", |path| path.as_str());
        let (method, url) = (request.method().as_str(), format!("{}{path}", self.origin));
        let question = json!({
            "request": { "method": method, "url": url, "headers": headers },
            "action": action,
            "resource": resource,
            "resource_account": self.account,
            "context": { "aws:SourceIp": client.to_string(), "aws:SecureTransport": "false" },
        });
        let reply = self
            .http
            .post(&self.url)
            .bearer_auth(&self.api_key)
            .header("content-type", "application/json")
            .body(question.to_string())
            .send()
            .await?;
        let decision: Value = serde_json::from_slice(&reply.error_for_status()?.bytes().await?)?;
        let principal = decision["principal"].as_str().map(str::to_owned);
        Ok(principal.filter(|_| decision["allowed"] == true))
    }
}

fn variable(name: &str, default: &str) -> String {
    env::var(name).unwrap_or_else(|_| default.to_owned())
}
