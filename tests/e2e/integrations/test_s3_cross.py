"""Crosses every S3 operation with the inputs of all others and with awkward values, on each store.

A user has only the operation's action. The test reads the store with the store's own key, and fails
if a request changes or shows anything that is not the operation's own.

`tests/soak programs` sends the complete cross. Other runs send one store a sample, whose seed is
SOAK_FROM.
"""

import collections
import contextlib
import hashlib
import http.client
import os
import random
import re
from urllib.parse import quote

import pytest
from botocore.auth import S3SigV4QueryAuth
from botocore.awsrequest import AWSRequest
from support import s3_inputs
from support.gateways import allow
from support.s3_example import S3
from support.s3_gateway import STORES, open_gateway, sign_headers
from support.s3_inputs import Input

SAMPLES = 8
SEED = int(os.environ.get("SOAK_FROM", "0"))
TAGS = "<Tagging><TagSet><Tag><Key>{0}</Key><Value>1</Value></Tag></TagSet></Tagging>"
# The body of each subresource. The name in it shows in a reply that has read the subresource.
BODIES = {
    "tagging": TAGS,
    "cors": "<CORSConfiguration><CORSRule><AllowedMethod>GET</AllowedMethod>"
    "<AllowedOrigin>https://{0}</AllowedOrigin></CORSRule></CORSConfiguration>",
    "lifecycle": "<LifecycleConfiguration><Rule><ID>{0}</ID><Status>Enabled</Status><Filter>"
    "<Prefix>none/</Prefix></Filter><Expiration><Days>9</Days></Expiration></Rule>"
    "</LifecycleConfiguration>",
    "encryption": "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>"
    "<SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule>"
    "</ServerSideEncryptionConfiguration>",
    "versioning": "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>",
    "object-lock": "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule>"
    "<DefaultRetention><Mode>GOVERNANCE</Mode><Days>1</Days></DefaultRetention></Rule>"
    "</ObjectLockConfiguration>",
    "retention": "<Retention><Mode>GOVERNANCE</Mode>"
    "<RetainUntilDate>2099-01-01T00:00:00Z</RetainUntilDate></Retention>",
    "legal-hold": "<LegalHold><Status>ON</Status></LegalHold>",
    "delete": "<Delete><Object><Key>k</Key></Object></Delete>",
    "select": "<SelectObjectContentRequest><Expression>select * from s3object</Expression>"
    "<ExpressionType>SQL</ExpressionType><InputSerialization><CSV/></InputSerialization>"
    "<OutputSerialization><CSV/></OutputSerialization></SelectObjectContentRequest>",
}
SETTINGS = ["tagging", "cors", "lifecycle", "encryption", "versioning", "object-lock", "policy"]
PART, SECRET = b"part", b"secret-content"
# The texts that only these actions may show.
READERS = {
    b"own-content": {"GetObject"},
    SECRET: set(),
    b"listed-name": {"ListBucket", "ListBucketVersions"},
    b"upload-name": {"ListBucketMultipartUploads"},
    hashlib.md5(PART).hexdigest().encode(): {"ListMultipartUploadParts"},
    b"object-tagging": {"GetObjectTagging"},
    b"bucket-tagging": {"GetBucketTagging"},
    b"bucket-cors": {"GetBucketCORS"},
    b"bucket-lifecycle": {"GetLifecycleConfiguration"},
    b"<Name>bystander": {"ListAllMyBuckets"},
}
# The changes of the operations that write no subresource. A new version has no tags.
CHANGES = {
    "CreateBucket": {"+bucket new"},
    "DeleteBucket": {"-bucket empty"},
    "PutObject": {"+Version k", "-k?tagging"},
    "CopyObject": {"+Version k", "-k?tagging"},
    "DeleteObject": {"+DeleteMarker k", "-k?tagging"},
    "DeleteObjects": {"+DeleteMarker k", "-k?tagging"},
    "CreateMultipartUpload": {"+upload k"},
    "UploadPart": {"+part", "-part"},
    "UploadPartCopy": {"+part", "-part"},
    "CompleteMultipartUpload": {"+Version k", "-k?tagging", "-upload k", "-part"},
    "AbortMultipartUpload": {"-upload k", "-part"},
}
# The requests without an extra input that a store, or Writ for that store, answers with an error.
LACKS = {
    "minio": r".*Cors|.*Encryption|GetBucketPolicy|GetObject(Retention|LegalHold)",
    "seaweedfs": r"Select.*|GetBucketPolicy|(Get|Delete)BucketEncryption"
    r"|GetObject(Retention|LegalHold)",
    "garage": r".*(Tagging|Encryption|Retention|LegalHold|LockConfiguration|Versions|Policy)"
    r"|Select.*|PutBucketVersioning",
}


class Connection:
    """Signs requests, and sends them over one connection."""

    def __init__(self, connection, url):
        self.http, self.url = connection, url

    def send(self, key, method, uri, headers=None, body=b"", presign=False):
        headers = headers or {}
        if presign:
            request = AWSRequest(method, self.url + uri, headers)
            S3SigV4QueryAuth(key, "s3", "us-east-1").add_auth(request)
            uri = request.url.removeprefix(self.url)
        else:
            headers = sign_headers(key, method, self.url + uri, headers)
        try:
            self.http.request(method, uri, body, headers)
            reply = self.http.getresponse()
        except (ConnectionError, http.client.ImproperConnectionState):
            # A server may close an idle connection.
            self.http.close()
            self.http.request(method, uri, body, headers)
            reply = self.http.getresponse()
        return reply, reply.read()


class Bucket:
    """A bucket with one of everything, as the store's own key sees it."""

    def __init__(self, gateway, direct, name):
        self.key, self.direct, self.name = gateway.store_key, direct, name
        self.has_versions = gateway.store != "garage"
        locks = {"x-amz-bucket-object-lock-enabled": "true"} if self.has_versions else {}
        self.call("PUT", f"/{name}", headers=locks)
        for setting in SETTINGS[:3]:
            self.call("PUT", f"/{name}?{setting}", BODIES[setting].format(f"bucket-{setting}"))
        for key, body in (
            ("source", "source" * 1000),
            ("secret", SECRET.decode()),
            ("listed-name", ""),
        ):
            self.call("PUT", f"/{name}/{key}", body)
        self.call("POST", f"/{name}/upload-name?uploads")
        self.ids = {"bucket": name}
        self.restore({"-k", "-upload k"})

    def call(self, method, uri, body="", headers=None):
        headers = {"content-md5": s3_inputs.digests(body.encode())["md5"], **(headers or {})}
        reply, text = self.direct.send(self.key, method, uri, headers, body.encode())
        return reply, text.decode() if reply.status == 200 else ""

    def restore(self, changes):
        """Gives the next request something to destroy."""
        if "+bucket new" in changes:
            self.call("DELETE", "/new")
        if "-bucket empty" in changes:
            self.call("PUT", "/empty")
        if changes & {"-k", "+DeleteMarker k"}:
            reply, _ = self.call("PUT", f"/{self.name}/k", "own-content")
            self.ids |= {
                "etag": reply.headers["ETag"],
                "version": reply.headers["x-amz-version-id"],
            }
        if changes & {"-k", "-k?tagging"}:
            self.call("PUT", f"/{self.name}/k?tagging", TAGS.format("object-tagging"))
        if "-upload k" in changes:
            _, text = self.call("POST", f"/{self.name}/k?uploads")
            self.ids["upload"] = re.search("<UploadId>(.*?)<", text)[1]
            # MinIO crashes if a list of parts continues after the last one, so no marker names it.
            for number in 1, 9:
                query = f"partNumber={number}&uploadId={self.ids['upload']}"
                self.call("PUT", f"/{self.name}/k?{query}", PART.decode())
        self.state = self.read()

    def read(self):
        """Returns each fact of the store as its kind and its value."""

        def find(pattern, uri):
            return re.findall(pattern, self.call("GET", uri)[1], re.DOTALL)

        def field(name, text):
            return "".join(re.findall(f"<{name}>(.*?)<", text))

        path, facts = f"/{self.name}", set()
        facts |= {(f"bucket {name}", "") for name in find("<Name>(.*?)<", "/")}
        listing = f"{path}?versions" if self.has_versions else path
        for kind, text in find(r"<(Version|DeleteMarker|Contents)>(.*?)</\1>", listing):
            value = field("VersionId", text) + field("ETag", text)
            value += "" if self.has_versions else field("LastModified", text)
            facts.add((f"{kind.replace('Contents', 'Version')} {field('Key', text)}", value))
        for text in find("<Upload>(.*?)</Upload>", f"{path}?uploads"):
            facts.add((f"upload {field('Key', text)}", field("UploadId", text)))
        parts = find("<Part>(.*?)</Part>", f"{path}/k?uploadId={self.ids['upload']}")
        facts |= {("part", field("PartNumber", it) + field("ETag", it)) for it in parts}
        facts |= {(f"?{it}", text) for it in SETTINGS for text in find(".+", f"{path}?{it}")}
        for it in ("tagging", "retention", "legal-hold") if self.has_versions else ():
            found = find("<Tag>.*</Tag>|<Mode>.*|<Status>ON", f"{path}/k?{it}")
            facts |= {(f"k?{it}", text) for text in found}
        return facts

    def changes(self):
        """Returns the kinds of the facts that have come or gone since the last restore."""
        now = self.read()
        changes = {f"+{kind}" for kind, _ in now - self.state}
        changes |= {f"-{kind}" for kind, _ in self.state - now}
        if any(hashlib.md5(SECRET).hexdigest() in value for _, value in now - self.state):
            changes.add("a copy of the secret")
        if not self.has_versions and "-Version k" in changes:
            changes.remove("-Version k")
            changes |= set() if "+Version k" in changes else {"+DeleteMarker k"}
        self.state = now
        return changes


def own_changes(operation):
    if operation.name in CHANGES or operation.method not in ("PUT", "DELETE"):
        return CHANGES.get(operation.name, set())
    kind = f"{'k' * ('KEY' in operation.path)}?{operation.required[0]}"
    return {f"+{kind}", f"-{kind}"}


def extras(operation, values, chance):
    """Returns the inputs to add, one to a request. An input that Writ must refuse by its name gets
    one awkward value, and the operation's own get all."""
    found = []
    for it, valid in sorted(values.items()):
        awkward = (
            s3_inputs.AWKWARD_HEADERS if it.place == "header" else s3_inputs.AWKWARD_PARAMETERS
        )
        if it not in operation.inputs:
            awkward = awkward[:1] if it.place == "query" else []
        found += [(it, value) for value in dict.fromkeys([valid, *awkward])]
    source = Input("header", "x-amz-copy-source")
    selectors = [(Input("query", name), "\n") for name in operation.required]
    selectors += [(source, "{bucket}/source"), (source, "{bucket}/secret")]
    if chance:
        own = [extra for extra in found if extra[0] in operation.inputs]
        found = chance.sample(found, SAMPLES) + chance.sample(own, min(SAMPLES // 2, len(own)))
    return list(dict.fromkeys(selectors + found))


def request_for(operation, values, bucket, name, extra):
    query = {it: values[Input("query", it)] for it in operation.required}
    first, headers, body = [*operation.required, ""][0], {}, ""
    if "Copy" in operation.name:
        headers["x-amz-copy-source"] = "{bucket}/source"
    elif operation.name == "CompleteMultipartUpload":
        part = f"<PartNumber>1</PartNumber><ETag>{hashlib.md5(PART).hexdigest()}</ETag>"
        body = f"<CompleteMultipartUpload><Part>{part}</Part></CompleteMultipartUpload>"
    elif operation.name in ("PutObject", "UploadPart"):
        body = "new"
    elif operation.method in ("PUT", "POST") and first in BODIES:
        body, headers["content-md5"] = BODIES[first].format("changed"), "{md5}"
    elif (operation.method, first) == ("PUT", "acl"):
        headers["x-amz-acl"] = "private"
    elif first == "attributes":
        headers["x-amz-object-attributes"] = "ETag"
    place = extra and extra[0].place
    if extra:
        (headers if place == "header" else query)[extra[0].name] = extra[1]
    ids = bucket.ids | s3_inputs.digests(body.encode())
    uri = operation.path.replace("BUCKET", name).replace("KEY", "k")
    pairs = "&".join(f"{it}={quote(value.format(**ids), safe='')}" for it, value in query.items())
    headers = {it: value.format(**ids) for it, value in headers.items()}
    uri += f"?{pairs}" if pairs else ""
    return operation.method, uri, headers, body.encode(), place == "presigned"


def targets(operation, bucket):
    """A store that ignores a subresource creates a missing bucket, or deletes an empty one."""
    other = {"PUT": "new", "DELETE": "empty"}.get(operation.method)
    if operation.path != "/BUCKET" or not other:
        return [bucket.name]
    return [bucket.name, other] if operation.required else [other, bucket.name]


def cross(gateway, proxy, bucket, operation, values, chance, counts):
    """Yields each fault of one operation."""
    actions = [f"s3:{operation.action}"]
    actions += ["s3:GetObjectAttributes"] * (operation.name == "GetObjectAttributes")
    own = f"{S3}*/k" if "KEY" in operation.path else "*"
    key = gateway.user(operation.name, allow(actions, own), allow("s3:GetObject", f"{S3}*/source"))
    allowed, is_first = own_changes(operation), True
    # Garage keeps an upload as an older version of its key, which any newer version ends.
    if gateway.store == "garage" and allowed & {"+Version k", "+DeleteMarker k"}:
        allowed = allowed | {"-upload k", "-part"}
    for extra in [None, *extras(operation, values, chance)]:
        for name in targets(operation, bucket):
            request = request_for(operation, values, bucket, name, extra)
            reply, body = proxy.send(key, *request)
            counts["sent"] += 1
            counts["succeeded"] += reply.status < 300
            if (
                is_first
                and reply.status >= 300
                and not re.fullmatch(LACKS[gateway.store], operation.name)
            ):
                yield f"{request} fails with {reply.status} {body}"
            is_first = False
            for text, readers in READERS.items():
                if text in body and operation.action not in readers:
                    yield f"{request} shows {text}"
            # A change by any other request remains until the next look.
            if reply.status < 300 and allowed:
                changes = bucket.changes()
                counts["changed the store"] += bool(changes)
                if changes - allowed:
                    yield f"{request} changes {changes - allowed}"
                if changes:
                    bucket.restore(changes)
    if changes := bucket.changes():
        yield f"a read or a failed request of {operation.name} changes {changes}"
        bucket.restore(changes)


def faults(store, directory, chance):
    with open_gateway(store, directory) as gateway, contextlib.ExitStack() as stack:
        to_proxy = http.client.HTTPSConnection("127.0.0.1", gateway.port, context=gateway.tls)
        to_store = http.client.HTTPConnection("127.0.0.1", gateway.store_port)
        proxy = Connection(stack.enter_context(contextlib.closing(to_proxy)), gateway.url)
        url = f"http://127.0.0.1:{gateway.store_port}"
        direct = Connection(stack.enter_context(contextlib.closing(to_store)), url)
        for name in "bystander", "empty":
            gateway.direct.create_bucket(Bucket=name)
        values, counts, found, bucket = s3_inputs.valid_values(), collections.Counter(), [], None
        for number, operation in enumerate(s3_inputs.operations()):
            bucket = bucket or Bucket(gateway, direct, f"cross-{number}")
            found += cross(gateway, proxy, bucket, operation, values, chance, counts)
            bucket = None if own_changes(operation) else bucket
        print(f"{store}: {number + 1} operations, {len(values)} inputs, {dict(counts)}")
        assert counts["changed the store"] >= 10, counts
        return "\n".join(found)


def test_a_sample_changes_and_shows_only_the_operations_own(tmp_path):
    found = faults(STORES[0], tmp_path, random.Random(SEED))
    assert not found, found


@pytest.mark.soak("WRIT_PROGRAMS")
@pytest.mark.parametrize("store", STORES)
def test_the_complete_cross_changes_and_shows_only_the_operations_own(store, tmp_path):
    found = faults(store, tmp_path, None)
    assert not found, found
