"""Inspects node certificates with TLS libraries other than the server's."""

import datetime
import socket
import ssl
from pathlib import Path

import grpc
from cryptography import x509


def saved(directory: Path) -> x509.Certificate:
    return x509.load_pem_x509_certificate((directory / "node.pem").read_bytes())


def served(address: str, ca: str) -> x509.Certificate:
    """Returns the certificate of a gRPC port, verified by OpenSSL."""
    context = ssl.create_default_context(cadata=ca)
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    host, port = address.split(":")
    with (
        socket.create_connection((host, int(port)), 30) as tcp,
        context.wrap_socket(tcp, server_hostname="writ") as tls,
    ):
        return x509.load_der_x509_certificate(tls.getpeercert(binary_form=True))


def call(address: str, ca: str, method: str, message: bytes = b"", identity: tuple = ()) -> bytes:
    """Makes an unsigned call, verified by BoringSSL. `identity` is a key and its chain."""
    credentials = grpc.ssl_channel_credentials(ca.encode(), *identity)
    options = [("grpc.ssl_target_name_override", "writ")]
    with grpc.secure_channel(address, credentials, options) as channel:
        return channel.unary_unary(method)(message, timeout=30)


def assert_clients_accept(address: str, ca: str, identity: tuple = ()) -> None:
    served(address, ca)
    call(address, ca, "/grpc.health.v1.Health/Check", identity=identity)


def has_expired(certificate: x509.Certificate) -> bool:
    now = datetime.datetime.now(datetime.UTC)
    return certificate.not_valid_after_utc < now - datetime.timedelta(seconds=1)
