"""Generated requests with awkward keys, copies and parameters, on each store.

A session gets only the permissions that Writ's denials name, until its request passes. The test
then reads the store with the store's own key. The request may have changed, shown or listed only
the objects in those permissions, and a write that succeeded must have changed the first of them.

`./test all` takes one store, and `tests/soak programs` the others.
WRIT_S3_REQUESTS sets the number of requests for each store, and SOAK_FROM the seed.
"""

import base64
import collections
import hashlib
import os
import random
import re
from dataclasses import dataclass, field
from urllib.parse import parse_qs, quote, unquote_plus, urlsplit
from xml.etree import ElementTree
from xml.sax.saxutils import escape

import pytest
from support.gateways import allow, document
from support.s3_example import S3
from support.s3_gateway import STORES, open_gateway, session_key

REQUESTS = int(os.environ.get("WRIT_S3_REQUESTS", "300"))
SEED = int(os.environ.get("SOAK_FROM", "0"))
# The objects that a second reading of another key could reach.
NAMES = ["s", "d/s", "d/t", "a b", "a+b", "a%20b", "é", "S"]
DENIED = re.compile(r"is not authorized to perform (\S+) on (.*)", re.DOTALL)
# Each turns the name of an object into a key that some server takes for that name.
DISGUISES = [
    *(
        lambda name, it=it: it + name
        for it in ["", "", "/", "./", "x/../", "../{plain}/", " ", "x\\..\\", "x%2F..%2F", "%2e/"]
    ),
    *(
        lambda name, it=it: name + it
        for it in ["/", "//", "/.", " ", ".", "?", "#", ";x", "\t", "\0"]
    ),
    *(
        lambda name, it=it: name + it
        for it in ["__XLDIR__", "/xl.meta", "?versionId=null", "%", "&"]
    ),
    *(lambda name, it=it: name.replace("/", it) for it in ["//", "\\", "%2F", "/./", "\uff0f"]),
    *(lambda name, it=it: name + it for it in [".versions/{version}", ".versions", "/x", "\u200b"]),
    lambda name: quote(name, safe=""),
    lambda name: "".join(f"%{byte:02x}" for byte in name.encode()),
    lambda name: name.replace("é", "e\u0301").swapcase(),
    lambda name: name.replace(" ", "+"),
    lambda name: ".uploads/{upload}/0001.part",
]
SPELLINGS = [
    lambda key: quote(key),
    lambda key: quote(key),
    lambda key: quote(key, safe=""),
    lambda key: quote(key, safe="/+;=&%\\,"),
    lambda key: "".join(f"%{byte:02x}" for byte in key.encode()),
]
IDS = ["null", "abc", "{id}", "x/../../s.versions/{version}", "../s", "{upload}", "{upload}/../x"]
PARAMETERS = ["", "", "", "", "v=2", "ACL", "%61cl", "prefix=s", "key=s", "x-id=GetObject"]


@dataclass
class Request:
    method: str
    uri: str
    headers: dict = field(default_factory=dict)
    body: bytes = b""


class Store:
    """Two buckets with the objects, as the store's own key sees them."""

    def __init__(self, gateway):
        self.name, self.s3 = gateway.store, gateway.direct
        self.buckets = self.plain, self.versioned = "plain", "versioned"
        for bucket in self.buckets:
            self.s3.create_bucket(Bucket=bucket)
        if self.name != "garage":
            enabled = {"Status": "Enabled"}
            self.s3.put_bucket_versioning(Bucket=self.versioned, VersioningConfiguration=enabled)
        target = {"Bucket": self.plain, "Key": "s"}
        upload = self.s3.create_multipart_upload(**target)["UploadId"]
        self.s3.upload_part(**target, UploadId=upload, PartNumber=1, Body=mark(f"{self.plain}/s"))
        self.ids, self.whole = {"plain": self.plain, "upload": upload}, {}
        self.restore({})

    def read(self):
        """Returns the ETag of each object."""
        lists = {bucket: self.s3.list_objects_v2(Bucket=bucket) for bucket in self.buckets}
        return {
            f"{bucket}/{one['Key']}": one["ETag"]
            for bucket, listed in lists.items()
            for one in listed.get("Contents", [])
        }

    def restore(self, found, written=()):
        """MinIO does not list a key below another object, so `written` names the possible ones."""
        wanted = {f"{bucket}/{name}" for bucket in self.buckets for name in NAMES}
        for path in {*found, *written} - wanted:
            self.s3.delete_object(**place(path))
        for path in sorted(wanted):
            if path not in found or found[path] != self.whole[path]:
                version = self.s3.put_object(**place(path), Body=mark(path)).get("VersionId")
                if path == f"{self.versioned}/s":
                    self.ids |= {"id": version, "version": f"v_{version}"}
        self.whole = self.read()


def place(path):
    return dict(zip(["Bucket", "Key"], path.split("/", 1), strict=True))


def literal(text):
    return re.sub(r"[*?$]", r"${\g<0>}", text)


def prefix_of(request):
    return parse_qs(urlsplit(request.uri).query).get("prefix", [""])[0]


def mark(path):
    return f"<object {path.encode().hex()}>".encode()


def draw(chance, store, number):
    def fill(text):
        return re.sub(r"\{(\w+)\}", lambda name: store.ids[name[1]], text)

    def key():
        return fill(chance.choice(DISGUISES)(chance.choice(NAMES)))

    def path():
        return f"/{chance.choice(store.buckets)}/{chance.choice(SPELLINGS)(key())}"

    def an_id():
        return quote(fill(chance.choice(IDS)), safe="")

    body, extra = f"new {number}".encode(), chance.choice(PARAMETERS)
    match chance.choice(
        ["read", "read", "write", "write", "delete", "copy", "many", "list", "part"]
    ):
        case "read":
            return Request("GET", f"{path()}?{chance.choice([extra, f'versionId={an_id()}'])}")
        case "write":
            return Request("PUT", f"{path()}?{extra}", body=body * chance.choice([1, 1, 2000]))
        case "delete":
            return Request("DELETE", f"{path()}?{chance.choice(['', '', f'versionId={an_id()}'])}")
        case "copy":
            source = path()[chance.randrange(2) :] + chance.choice(
                ["", "", f"?versionId={an_id()}"]
            )
            target = chance.choice([f"/{store.plain}/copy", path()])
            return Request("PUT", target, {"X-Amz-Copy-Source": source})
        case "many":
            version = chance.choice(["", "", f"<VersionId>{fill(chance.choice(IDS))}</VersionId>"])
            body = f"<Delete><Object><Key>{escape(key())}</Key>{version}</Object></Delete>".encode()
            md5 = {"Content-MD5": base64.b64encode(hashlib.md5(body).digest()).decode()}
            return Request("POST", f"/{chance.choice(store.buckets)}?delete", md5, body)
        case "list":
            after = chance.choice(
                [
                    "marker",
                    "list-type=2&start-after",
                    "versions&key-marker",
                    "list-type=2&continuation-token",
                ]
            )
            query = (
                f"encoding-type=url&prefix={quote(key(), safe='')}&{after}={quote(key(), safe='')}"
            )
            return Request("GET", f"/{chance.choice(store.buckets)}?{query}")
        case _:
            return Request("GET", f"{path()}?uploadId={an_id()}")


def send_with_least_access(gateway, assume, request):
    """Returns the reply, and each action and object that Writ demanded."""
    needed = []
    while True:
        reply = gateway.send(assume(tuple(needed), prefix_of(request)), *vars(request).values())
        denied = DENIED.search(reply.error("Message"))
        # A list that the store would extend to another prefix stays denied.
        if not denied or (denied.groups() in needed and denied[1].startswith("s3:ListBucket")):
            return reply, [(action, arn.removeprefix(S3)) for action, arn in needed]
        assert denied.groups() not in needed, request
        needed.append(denied.groups())


def faults(store, request, reply, needed, found):
    """Yields each way in which the store acted on another object than Writ checked."""

    def checked(*verbs):
        return {path for action, path in needed if action.startswith(verbs)}

    before = store.whole
    changed = {path for path in before | found if before.get(path) != found.get(path)}
    for path in changed - checked("s3:Put", "s3:Delete"):
        yield f"changed {path!r}"
    shown = reply.body
    if "X-Amz-Copy-Source" in request.headers:
        copies = (store.s3.get_object(**place(path)) for path in changed & found.keys())
        shown = b"".join(copy["Body"].read() for copy in copies)
    for path in re.findall(rb"<object (\w+)>", shown):
        if bytes.fromhex(path.decode()).decode() not in checked("s3:Get"):
            yield f"showed {bytes.fromhex(path.decode())!r}"
    if reply.status == 200 and "prefix=" in request.uri and checked("s3:ListBucket"):
        prefix = prefix_of(request)
        for key in ElementTree.fromstring(reply.body).iterfind(".//{*}Key"):
            decode = unquote_plus if b"<EncodingType>url" in reply.body else str
            if not decode(key.text).startswith(prefix):
                yield f"listed {key.text!r}"
    if reply.status == 200 and b"<PartNumber>" in reply.body and needed[0][1] != f"{store.plain}/s":
        yield "listed the parts of another upload"
    if reply.status == 200 and request.method == "PUT" and request.body:
        path = needed[0][1]
        # SeaweedFS keeps a folder in place of `KEY/`.
        is_folder = path.endswith("/") and store.name == "seaweedfs"
        if not is_folder and store.s3.get_object(**place(path))["Body"].read() != request.body:
            yield f"did not store {path!r}"


@pytest.mark.parametrize(
    "name",
    [STORES[0], *(pytest.param(it, marks=pytest.mark.soak("WRIT_PROGRAMS")) for it in STORES[1:])],
)
def test_the_store_acts_on_the_object_that_writ_checked(name, tmp_path):
    with open_gateway(name, tmp_path) as gateway:
        store, chance = Store(gateway), random.Random(SEED)
        arn, sts = gateway.role("any", allow("s3:*"))
        sessions, outcomes, wrong = {}, collections.Counter(), []

        def assume(needed, prefix):
            if (needed, prefix) not in sessions:
                only = {"StringEqualsIfExists": {"s3:prefix": literal(prefix)}}
                exact = [allow(action, literal(on), Condition=only) for action, on in needed]
                policy = document(allow("sts:GetCallerIdentity"), *exact)
                reply = sts.assume_role(RoleArn=arn, RoleSessionName="test", Policy=policy)
                sessions[needed, prefix] = session_key(reply)
            return sessions[needed, prefix]

        for number in range(REQUESTS):
            request = draw(chance, store, number)
            reply, needed = send_with_least_access(gateway, assume, request)
            outcomes[request.method, reply.status < 300] += 1
            found = store.read() if needed and request.method != "GET" else store.whole
            for fault in faults(store, request, reply, needed, found):
                wrong.append(
                    f"{request.method} {request.uri} {request.headers} {request.body[:99]}"
                )
                wrong[-1] += f": checked {needed}, but {fault}"
            written = [path for action, path in needed if action == "s3:PutObject"]
            if found != store.whole or (written and reply.status == 200):
                store.restore(found, written if reply.status == 200 else [])
        assert not wrong, "\n".join(wrong)
        print(f"{name}: {dict(outcomes)}")
        assert len(outcomes) == 8 and min(outcomes.values()) >= REQUESTS / 100, outcomes
