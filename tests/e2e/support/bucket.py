"""An audit bucket at rclone's S3 server, which verifies signatures and checksums."""

from support import programs
from support.cluster import free_base_port

KEY, SECRET = "trail", "bucket-secret-7f3a"


class Bucket:
    def __init__(self, directory, scheme="http"):
        self.directory, self.port = directory, free_base_port()
        self.root = directory / "s3/audit"
        self.root.mkdir(parents=True)
        self.credentials = directory / "credentials"
        self.set_secret(SECRET)
        self.flags = [
            f"--audit-delivery-url={scheme}://127.0.0.1:{self.port}/audit/writ/",
            f"--audit-delivery-credentials-file={self.credentials}",
        ]

    def set_secret(self, secret):
        text = f"[default]\naws_access_key_id = {KEY}\naws_secret_access_key = {secret}\n"
        self.credentials.write_text(text)

    def serving(self, *flags):
        command = [programs.from_conda("rclone=1", "rclone"), "serve", "s3", "s3", *flags]
        command += [f"--addr=127.0.0.1:{self.port}", f"--auth-key={KEY},{SECRET}"]
        return programs.running(command, self.directory, self.port)

    def folder(self, server):
        identity = server.identity()
        return self.root / "writ" / identity["cluster_id"] / f"node-{identity['node']}"
