//! Who may talk to whom.

use std::sync::Arc;

use rpc::{
    client::{self, Dialer, ServerName, Target, Trust},
    tls::{ANY_NODE, CONNECTION_CALLS_MAX, Identity, node_name},
    v1::reads_client::ReadsClient,
};
use rustls::{
    ClientConfig, RootCertStore,
    pki_types::{CertificateDer, pem::PemObject as _},
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
    task::JoinSet,
};
use tokio_rustls::TlsConnector;
use wire::v1::QueryRequest;

use crate::cluster::{Ca, Running};

/// What a client gets that knows this: the fingerprint that the server saw, or `refused`.
async fn call(
    server: &Running,
    trust: Trust,
    name: ServerName,
    identity: Option<Identity>,
) -> String {
    let target = Target { address: server.address.to_string(), trust, name, identity };
    let Ok(channel) = client::connect(&target).await else { return "refused".to_owned() };
    match ReadsClient::new(channel).query(QueryRequest::default()).await {
        Ok(reply) => format!("seen {}", String::from_utf8(reply.into_inner().xml).unwrap()),
        // TLS 1.3 tells a client that its certificate is refused only after its own handshake.
        Err(_) => "refused".to_owned(),
    }
}

fn node(node: u32) -> ServerName {
    ServerName::Node { node, cluster_id: "c1".to_owned() }
}

#[tokio::test]
async fn a_server_is_believed_only_by_its_ca_and_its_name() {
    let (ca, other) = (Ca::new(), Ca::new());
    let server =
        Running::start(&ca.identity(&[&node_name(1, "c1"), ANY_NODE, "localhost"]), &ca.pem());
    let cases = [
        (Trust::Ca(ca.pem()), ServerName::AnyNode, "seen "),
        (Trust::Ca(ca.pem()), node(1), "seen "),
        (Trust::Ca(ca.pem()), node(2), "refused"),
        (Trust::Ca(other.pem()), ServerName::AnyNode, "refused"),
        (Trust::CaHash(ca.hash()), ServerName::AnyNode, "seen "),
        (Trust::CaHash(ca.hash()), node(2), "refused"),
        (Trust::CaHash(other.hash()), ServerName::AnyNode, "refused"),
        (Trust::CaHash(String::new()), ServerName::AnyNode, "refused"),
    ];
    for (trust, name, expected) in cases {
        let what = format!("{trust:?} {name:?}");
        assert_eq!(call(&server, trust, name, None).await, expected, "{what}");
    }
    server.stop().await;
}

#[tokio::test]
async fn the_right_ca_beside_a_foreign_certificate_proves_nothing() {
    let (ca, other) = (Ca::new(), Ca::new());
    let foreign = other.identity(&[ANY_NODE]);
    let chain_pem = foreign.chain_pem.clone() + &ca.pem();
    let server = Running::start(&Identity { chain_pem, ..foreign }, &ca.pem());
    let seen = call(&server, Trust::CaHash(ca.hash()), ServerName::AnyNode, None).await;
    assert_eq!(seen, "refused");
    server.stop().await;
}

#[tokio::test]
async fn a_client_certificate_is_optional_but_must_be_the_clusters() {
    let (ca, other) = (Ca::new(), Ca::new());
    let identity = ca.identity(&[&node_name(2, "c1"), ANY_NODE]);
    let server = Running::start(&ca.identity(&[ANY_NODE]), &ca.pem());
    let trust = || Trust::Ca(ca.pem());
    let seen = call(&server, trust(), ServerName::AnyNode, Some(identity)).await;
    assert_eq!(seen.len(), "seen ".len() + 64, "{seen}");
    let foreign = other.identity(&[&node_name(2, "c1"), ANY_NODE]);
    assert_eq!(call(&server, trust(), ServerName::AnyNode, Some(foreign)).await, "refused");
    server.stop().await;
}

/// Makes a call over a new connection, which `relay` takes and passes on to the server. Gives the
/// fingerprint that the server saw and the bytes that it sent.
async fn relayed_call(dialer: &Dialer, relay: &TcpListener, server: &Running) -> (Vec<u8>, u64) {
    let call = async {
        let mut client = ReadsClient::new(dialer.connect().await.unwrap());
        client.query(QueryRequest::default()).await.unwrap().into_inner().xml
    };
    let pass_on = async {
        let (mut near, _) = relay.accept().await.unwrap();
        let mut far = TcpStream::connect(server.address).await.unwrap();
        let ((mut near_in, mut near_out), (far_in, mut far_out)) = (near.split(), far.split());
        let mut counted = far_in.take(u64::MAX);
        // The call's end closes the connection, in order or not.
        tokio::select! {
            _ = tokio::io::copy(&mut near_in, &mut far_out) => {}
            _ = tokio::io::copy(&mut counted, &mut near_out) => {}
        }
        u64::MAX - counted.limit()
    };
    tokio::join!(call, pass_on)
}

#[tokio::test]
async fn who_dials_again_is_shown_no_certificates_and_is_known_as_before() {
    let ca = Ca::new();
    let server = Running::start(&ca.identity(&[ANY_NODE]), &ca.pem());
    let relay = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let target = Target {
        address: relay.local_addr().unwrap().to_string(),
        trust: Trust::Ca(ca.pem()),
        name: ServerName::AnyNode,
        identity: Some(ca.identity(&[&node_name(2, "c1")])),
    };
    let dialer = Dialer::new(&target).unwrap();
    let (seen, bytes) = relayed_call(&dialer, &relay, &server).await;
    let (seen_again, bytes_again) = relayed_call(&dialer, &relay, &server).await;
    assert_eq!((seen.len(), &seen), (64, &seen_again));
    let certificate = CertificateDer::from_pem_slice(ca.pem().as_bytes()).unwrap();
    assert!(bytes_again + (certificate.len() as u64) < bytes, "{bytes_again} after {bytes}");
    server.stop().await;
}

/// The settings that a server opens an HTTP/2 connection with: numbers and values.
async fn settings(server: &Running, ca: &Ca) -> Vec<(u16, u32)> {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_slice(ca.pem().as_bytes()).unwrap()).unwrap();
    let mut tls = ClientConfig::builder_with_provider(https::provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    tls.alpn_protocols = vec![b"h2".to_vec()];
    let stream = TcpStream::connect(server.address).await.unwrap();
    let name = ANY_NODE.try_into().unwrap();
    let mut stream = TlsConnector::from(Arc::new(tls)).connect(name, stream).await.unwrap();
    let empty_settings = [0, 0, 0, 4, 0, 0, 0, 0, 0];
    stream.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await.unwrap();
    stream.write_all(&empty_settings).await.unwrap();
    let mut head = [0; 9];
    stream.read_exact(&mut head).await.unwrap();
    assert_eq!((head[0], head[1], head[3]), (0, 0, 4), "a short frame of settings comes first");
    let mut body = vec![0; head[2].into()];
    stream.read_exact(&mut body).await.unwrap();
    let settings = body.as_chunks().0.iter();
    let read = |[a, b, c, d, e, f]: &[u8; 6]| {
        (u16::from_be_bytes([*a, *b]), u32::from_be_bytes([*c, *d, *e, *f]))
    };
    settings.map(read).collect()
}

#[tokio::test]
async fn a_connection_has_so_many_calls_open_and_the_others_wait() {
    const MAX_CONCURRENT_STREAMS: u16 = 3;
    let ca = Ca::new();
    let server = Running::start(&ca.identity(&[ANY_NODE]), &ca.pem());
    let announced = settings(&server, &ca).await;
    let limit = (MAX_CONCURRENT_STREAMS, CONNECTION_CALLS_MAX);
    assert!(announced.contains(&limit), "{announced:?}");
    let channel = server.channel(&ca).await;
    let mut calls = JoinSet::new();
    for _ in 0..2 * CONNECTION_CALLS_MAX {
        let mut client = ReadsClient::new(channel.clone());
        calls.spawn(async move { client.query(QueryRequest::default()).await.is_ok() });
    }
    assert!(calls.join_all().await.into_iter().all(|answered| answered));
    server.stop().await;
}
