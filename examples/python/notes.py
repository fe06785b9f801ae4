"""A notes service that lets Writ authenticate and authorize its clients' SigV4 requests."""

import os
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from writ_client import Client, Decision, WritError

if not os.environ.get("WRIT_API_KEY"):
    raise SystemExit("set WRIT_API_KEY to a key from `writ api-key create`")

WRIT = Client(os.environ.get("WRIT_URL", "http://127.0.0.1:7400"), os.environ["WRIT_API_KEY"])
ACCOUNT = os.environ.get("ACCOUNT", "123456789012")
TIMEOUT_SECONDS = 5
NOTES = {"welcome": "Welcome aboard.", "payroll": "Payday is Friday."}


class Handler(BaseHTTPRequestHandler):
    """Serves GET /notes/NAME."""

    timeout = TIMEOUT_SECONDS

    def do_GET(self) -> None:
        status, text = self.get_note()
        body = f"{text}\n".encode()
        self.send_response(status)
        self.send_header("Content-Type", "text/plain")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def get_note(self) -> tuple[HTTPStatus, str]:
        name = self.path.partition("?")[0].removeprefix("/notes/")
        if not self.path.startswith("/notes/") or name not in NOTES:
            return HTTPStatus.NOT_FOUND, "no such note"
        try:
            decision = self.authorize("notes:GetNote", f"arn:aws:notes::{ACCOUNT}:note/{name}")
        except WritError as error:
            self.log_error("%s", error)
            return HTTPStatus.SERVICE_UNAVAILABLE, "authorization is unavailable"
        if not decision:
            return HTTPStatus.FORBIDDEN, "access denied"
        return HTTPStatus.OK, f"{NOTES[name]} (read by {decision.principal})"

    def authorize(self, action: str, resource: str) -> Decision:
        headers = {name.lower(): self.headers.get_all(name, []) for name in self.headers}
        # With its own origin in the URL, the service rejects requests signed for other hosts.
        origin = os.environ.get("ORIGIN", f"http://127.0.0.1:{self.connection.getsockname()[1]}")
        # Behind a proxy, the peer is not the client. Without the key, the address is unknown.
        is_forwarded = headers.keys() & {"forwarded", "x-forwarded-for", "x-real-ip"}
        return WRIT.authorize(
            request={"method": self.command, "url": origin + self.path, "headers": headers},
            action=action,
            resource=resource,
            context={} if is_forwarded else {"aws:SourceIp": self.client_address[0]},
        )

    def log_request(self, code: int | str = "-", size: int | str = "-") -> None:
        """Logs nothing, because a presigned URL is a credential."""


def main() -> None:
    with ThreadingHTTPServer(("127.0.0.1", int(os.environ.get("PORT", "8080"))), Handler) as server:
        print(f"listening on http://127.0.0.1:{server.server_port}", flush=True)
        server.serve_forever()


if __name__ == "__main__":
    main()
