"""Crosses every kind of credential with every revocation and every entry.

Each row gets a new user, role and instance with one credential of each kind. It names the
credentials that its revocation ends. All others must go on working.
"""

import hashlib
import json
import re
import secrets
import time
from types import SimpleNamespace

import grpc
import pytest
import requests
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from support import certificates
from support.agents import ENROL, create_profile, proof
from support.calls import MEMBER, TASK, allow, of
from support.client_requests import SERVICE, create_api_key
from support.cluster import PORTS_PER_CLUSTER, START_SECONDS, Credentials, dev_cluster, eventually
from support.console_pages import policy, signed_in
from support.entries import ROUTES, SERVICES, Entries, Jwt, UserHeader
from support.federation import anonymous, attributes, provider
from support.issuer import Issuer, encode
from support.operations import create_key, over_http
from support.peer import message
from support.people import SELF_SERVICE, add_person, link_fields
from support.restored import succeeds
from support.saml_idp import IdentityProvider
from support.sign_in import ADMINISTRATOR, PASSWORD, Client, add_role, add_user, find

ISSUER = Issuer("https://idp.example.com")
WRITER, REPLICA = 2, 4

OF_KEY = {"access key", "session", "federated user", "root session", "delegate", "link"}
OF_PASSWORD = {"console", "switched role", "login"}
CHAINED_SUBJECT = {"chained web identity", "delegate of a chain"}
OF_SUBJECT = {"web identity", "saml"} | CHAINED_SUBJECT
ASSUMED = {"role", "chained role", "scoped role", "switched role", "join token of role"}
ASSUMED |= {"link of role"}
API_KEYS = {"api key", "operations key"}
TOKENS = {"join token", "enrolment token"}
REQUEST = {"pending request"}
OF_USER = OF_KEY | OF_PASSWORD | ASSUMED | TOKENS | API_KEYS | {"jwt of user", "user header"}
OF_USER |= REQUEST
UNRELATED = {"other subject", "instance", "root link"}
# An approval is an ordinary grant, so it outlasts its approver.
OF_GRANT = {"granted role", "chain of a granted role", "approved role"}
ROLE_JWTS = {"jwt of role", "jwt of stranger"}
EVERY_KIND = OF_USER | OF_SUBJECT | OF_GRANT | UNRELATED | ROLE_JWTS
LONG_TERM = API_KEYS | {"access key", "user header"}
# No session key protects a provider's own tokens.
JWTS = {"jwt of user"} | ROLE_JWTS

ENDS = {
    "disable": OF_USER,
    "disable_in_console": OF_USER,
    "deactivate_through_scim": OF_USER,
    "delete_in_console": OF_USER,
    "delete_through_scim": OF_USER,
    "disable_and_enable": OF_USER - LONG_TERM,
    "undelete_user_and_enable": OF_USER - {"user header"},
    "undelete_revoked_role": ASSUMED | OF_SUBJECT | {"other subject"} | ROLE_JWTS,
    "delete_access_key": OF_KEY,
    "delete_api_key": {"api key"},
    "revoke_operations_key": {"operations key"},
    "delete_password": OF_PASSWORD,
    "change_trust_policy": ROLE_JWTS,
    "revoke_role_sessions": ASSUMED | OF_SUBJECT | {"other subject"} | ROLE_JWTS,
    "revoke_subject": OF_SUBJECT | ROLE_JWTS,
    "revoke_subject_of_later_role": CHAINED_SUBJECT,
    "end_grant": OF_GRANT,
    "remove_granted_membership": OF_GRANT,
    "revoke_tokens": TOKENS,
    "revoke_instance": {"instance"},
    "set_root_password": {"root link"},
    "revoke_all_sessions": EVERY_KIND
    - LONG_TERM
    - TOKENS
    - REQUEST
    - JWTS
    - {"join token of role"},
}


def token_rules():
    """The audience `users` maps to users, and each row's name to its role, also as a fallback."""
    arn = "arn:aws:iam::123456789012:oidc-provider/idp.example.com"
    fallback = 'name_claim="sub", claims={new="true"}, fallback_role'
    mappings = [("users", 'name_claim="sub"')]
    mappings += [(name, f'{key}="{name}"') for name in ENDS for key in (fallback, "role")]
    rules = (
        f'{{provider="{arn}", audience="{audience}", services=["shop"], {mapping}}}'
        for audience, mapping in mappings
    )
    return f"[{','.join(rules)}]"


@pytest.fixture(scope="module")
def site(tmp_path_factory, nothing_from_this_machine):
    directory = tmp_path_factory.mktemp("writ")
    keys = directory / "keys.json"
    keys.write_text(json.dumps(ISSUER.keys.set()))
    env = {"WRIT_WEB_IDENTITY_KEY_FILES": f"{ISSUER.url}={keys}", "WRIT_GATEWAYS_ROUTES": ROUTES}
    env |= {"WRIT_GATEWAYS_SERVICES": SERVICES, "WRIT_GATEWAYS_TOKENS": token_rules()}
    with dev_cluster(directory, env) as cluster:
        iam, idp = cluster.iam(1), IdentityProvider(directory)
        printed = succeeds(cluster.writ("account", "create", MEMBER, "--endpoint", cluster.grpc(1)))
        member = Credentials(*re.findall(r"=(\S+)", printed))
        template = of(cluster, "iam", 1, member).create_policy(
            PolicyName="template", PolicyDocument=allow("iam:GetUser")
        )
        iam.enable_organizations_root_credentials_management()
        saml = iam.create_saml_provider(Name="corp", SAMLMetadataDocument=idp.metadata)
        chained = add_role(cluster, "chained", {"AWS": cluster.account_id}, "sts:AssumeRole")
        iam.attach_role_policy(RoleName="chained", PolicyArn=ADMINISTRATOR)
        create_profile(iam, "web")
        iam.create_group(GroupName="oncall")
        iam.put_group_policy(GroupName="oncall", PolicyName="p", PolicyDocument=allow("sts:*"))
        add_user(cluster, "admin")
        oidc = provider(cluster, ISSUER)
        for audience in "users", *ENDS:
            iam.add_client_id_to_open_id_connect_provider(
                OpenIDConnectProviderArn=oidc, ClientID=audience
            )
        gateway_key = create_api_key(cluster, "gateway", "*")
        yield SimpleNamespace(
            cluster=cluster,
            iam=iam,
            idp=idp,
            member=member,
            template=template["Policy"]["Arn"],
            providers=[oidc, saml["SAMLProviderArn"]],
            chained=chained,
            gateway_key=gateway_key,
            entries={number: Entries(cluster, number, gateway_key) for number in (WRITER, REPLICA)},
        )


@pytest.mark.parametrize("revocation", ENDS)
def test_a_revocation_ends_exactly_its_credentials(site, revocation):
    row = Row(site, revocation)
    assert set(row.secrets) | set(row.others) == EVERY_KIND
    site.cluster.wait()
    # This also fills the caches that the revocation must invalidate.
    for entries in site.entries.values():
        assert [kind for kind, secret in row.secrets.items() if not entries.any(secret)] == []

    getattr(row, revocation)()
    revoked = time.time()
    site.cluster.wait()

    accepted = {(kind, "its own entry"): works() for kind, works in row.others.items()}
    for kind, secret in row.secrets.items():
        accepted[kind, "writer"] = site.entries[WRITER].any(secret)
        accepted |= {(kind, name): it for name, it in site.entries[REPLICA].all(secret).items()}
    wrong = {case: it for case, it in accepted.items() if it == (case[0] in ENDS[revocation])}
    assert wrong == {}
    # In this second, the next row's token could be that of a user that this row has deleted.
    eventually(lambda: int(time.time()) > revoked, START_SECONDS, "the next second")


@pytest.mark.parametrize(
    "revocation",
    [
        *(name for name in ENDS if ENDS[name] >= REQUEST),
        "delete_password",
        "set_password",
        "invite",
    ],
)
def test_a_link_ends_with_the_access_of_the_user_that_it_is_for(site, revocation):
    """A link replaces a password, so a row's own user cannot have one."""
    user = User(site, f"invited-{revocation}")
    works = user.invite()
    site.cluster.wait()
    assert works()
    getattr(user, revocation)()
    site.cluster.wait()
    assert not works()


class User:
    """One user, and the revocations that need nothing else."""

    def __init__(self, site, name):
        self.site, self.cluster, self.iam, self.name = site, site.cluster, site.iam, name
        self.user = {"UserName": name}
        self.user_id = self.iam.create_user(**self.user)["User"]["UserId"]

    def call(self, operation, key=None, **fields):
        status, reply = over_http(
            self.cluster.endpoint(1), operation, key or self.cluster.administrator, fields
        )
        assert status == 200, reply
        return reply

    def invite(self, key=None):
        """Creates a link, and returns a function that tries it."""
        fields = link_fields(self.call("CreateSignInLink", key, user=self.name)["url"])

        def works():
            status = Client(self.cluster, WRITER).get("set-password", **fields).status_code
            assert status in (200, 403)
            return status == 200

        return works

    def writ(self, *arguments, key=None):
        endpoint, env = ("--endpoint", self.cluster.grpc(1)), key and key.environment()
        return succeeds(self.cluster.writ(*arguments, *endpoint, env=env)).strip()

    def scim(self, method, **body):
        url = f"{self.cluster.endpoint(1)}/scim/v2/Users/{self.user_id}"
        headers = {"Authorization": f"Bearer {self.site.gateway_key}"}
        assert requests.request(method, url, json=body or None, headers=headers, timeout=60).ok

    def disable(self):
        self.writ("user", "disable", self.name)

    def disable_in_console(self):
        assert signed_in(self.cluster, "admin").post("users/disable", **self.user).is_redirect

    def deactivate_through_scim(self):
        schemas = ["urn:ietf:params:scim:api:messages:2.0:PatchOp"]
        change = {"op": "replace", "path": "active", "value": False}
        self.scim("PATCH", schemas=schemas, Operations=[change])

    def delete_in_console(self):
        admin = signed_in(self.cluster, "admin")
        assert admin.post("users/delete", **self.user, confirm=self.name).is_redirect

    def delete_through_scim(self):
        self.scim("DELETE")

    def disable_and_enable(self):
        self.disable()
        self.writ("user", "enable", self.name)

    def undelete_user_and_enable(self):
        self.delete_through_scim()
        self.writ("undelete", f"user/{self.name}", "--yes")
        self.writ("user", "enable", self.name)

    def set_password(self):
        self.iam.update_login_profile(**self.user, Password=PASSWORD)

    def delete_password(self):
        self.iam.delete_login_profile(**self.user)


class Row(User):
    """One user, role and instance of the same name, with their credentials and revocations."""

    def __init__(self, site, name):
        super().__init__(site, name)
        self.iam.attach_user_policy(**self.user, PolicyArn=ADMINISTRATOR)
        self.iam.create_login_profile(**self.user, Password=PASSWORD)
        self.key = Credentials.of(self.iam.create_access_key(**self.user)["AccessKey"])
        made = self.iam.create_service_specific_credential(**self.user, ServiceName=SERVICE)
        self.api_key = made["ServiceSpecificCredential"]
        # `secrets` work at every entry. `others` have one entry each, which a function tries.
        self.secrets = {"access key": self.key, "api key": self.api_key["ServiceCredentialSecret"]}
        self.secrets["jwt of user"] = Jwt(ISSUER.token(sub=name, aud="users"))
        self.secrets["jwt of role"] = Jwt(ISSUER.token(sub="alice", aud=name))
        self.secrets["jwt of stranger"] = Jwt(ISSUER.token(sub="alice", aud=name, new=True))
        self.secrets["user header"] = UserHeader(name)
        key = self.secrets["operations key"] = create_key(self.cluster, name)
        self.operations_key_id = key.split("_")[1]
        self.others = {}
        self.start_sessions(self.create_role())
        self.delegate("delegate", self.key)
        self.delegate("delegate of a chain", self.secrets["chained web identity"])
        self.start_granted_sessions()
        self.sign_in()
        self.create_tokens()
        self.ask_and_approve()
        self.others["link"] = User(site, f"{name}-new").invite(self.key)
        self.others["link of role"] = User(site, f"{name}-newer").invite(self.secrets["role"])

    def create_role(self):
        actions = ["sts:AssumeRoleWithWebIdentity", "sts:AssumeRoleWithSAML"]
        trust = policy(
            {"Effect": "Allow", "Principal": {"Federated": self.site.providers}, "Action": actions},
            {"Effect": "Allow", "Principal": {"AWS": self.cluster.account_id}, "Action": "sts:*"},
        )
        role = self.iam.create_role(RoleName=self.name, AssumeRolePolicyDocument=trust)["Role"]
        self.iam.attach_role_policy(RoleName=self.name, PolicyArn=ADMINISTRATOR)
        return role["Arn"]

    def start_sessions(self, role):
        def keep(kind, reply):
            self.secrets[kind] = Credentials.of(reply["Credentials"])
            return of(self.cluster, "sts", 1, self.secrets[kind])

        own, unsigned = of(self.cluster, "sts", 1, self.key), anonymous(self.cluster, 1)
        first, second = (
            {"RoleArn": it, "RoleSessionName": "work"} for it in (role, self.site.chained)
        )
        keep("session", own.get_session_token())
        keep("federated user", own.get_federation_token(Name="guest"))
        keep("root session", own.assume_root(TargetPrincipal=MEMBER, TaskPolicyArn={"arn": TASK}))
        session = keep("role", own.assume_role(**first))
        keep("chained role", session.assume_role(**second))
        keep("scoped role", session.get_scoped_credentials(DurationSeconds=900))
        for kind, subject in [("other subject", "bob"), ("web identity", "alice")]:
            token = ISSUER.token(sub=subject)
            session = keep(
                kind, unsigned.assume_role_with_web_identity(**first, WebIdentityToken=token)
            )
        keep("chained web identity", session.assume_role(**second))
        named = {"RoleArn": role, "PrincipalArn": self.site.providers[1]}
        assertion = self.site.idp.response(attributes(named), "alice")
        keep("saml", unsigned.assume_role_with_saml(**named, SAMLAssertion=assertion))

    def start_granted_sessions(self):
        """Another user gets these, because this row's user needs no grant."""
        self.helper = {"UserName": f"{self.name}-helper"}
        self.iam.create_user(**self.helper)
        key = Credentials.of(self.iam.create_access_key(**self.helper)["AccessKey"])
        self.grant = ("--user", self.helper["UserName"], "--group", "oncall")
        self.writ("grant", *self.grant, "--for", "2h")
        for kind in "granted role", "chain of a granted role":
            sts = of(self.cluster, "sts", 1, key)
            reply = sts.assume_role(RoleArn=self.site.chained, RoleSessionName="help")
            key = self.secrets[kind] = Credentials.of(reply["Credentials"])

    def ask_and_approve(self):
        """This row's user approves another user's request, and leaves its own pending."""
        ask = {"group": "oncall", "duration_seconds": 7200, "reason": "on call"}
        self.asker = add_person(self.cluster, f"{self.name}-asker", SELF_SERVICE)
        other, own = (
            {"id": self.call("RequestAccess", key, **ask)["request"]["id"]}
            for key in (self.asker.key, self.key)
        )
        self.call("ApproveAccessRequest", self.key, **other)
        self.secrets["approved role"] = self.asker.assume(self.site.chained).key

        def can_be_approved():
            endpoint, root = self.cluster.endpoint(WRITER), self.cluster.administrator
            status, reply = over_http(endpoint, "ApproveAccessRequest", root, own)
            assert status == 200 or "`void`" in reply["message"], reply
            return status == 200

        self.others["pending request"] = can_be_approved

    def delegate(self, kind, key):
        request = of(self.cluster, "iam", 1, self.site.member).create_delegation_request(
            OwnerAccountId=self.cluster.account_id,
            Description="Reads users",
            Permissions={"PolicyTemplateArn": self.site.template},
            RequestorWorkflowId=key.access_key_id,
            NotificationChannel=f"arn:aws:sns:us-east-1:{MEMBER}:requests",
            SessionDuration=900,
        )["DelegationRequestId"]
        approver = of(self.cluster, "iam", 1, key)
        approver.associate_delegation_request(DelegationRequestId=request)
        approver.accept_delegation_request(DelegationRequestId=request)
        approver.send_delegation_token(DelegationRequestId=request)
        sts = of(self.cluster, "sts", 1, self.site.member)
        traded = sts.get_delegated_access_token(TradeInToken=request)
        self.secrets[kind] = Credentials.of(traded["Credentials"])

    def sign_in(self):
        browser, verifier = signed_in(self.cluster, self.name), secrets.token_urlsafe(32)
        challenge = encode(hashlib.sha256(verifier.encode()).digest())
        approved = browser.post("cli", decision="approve", challenge=challenge)
        form = {"code": find(approved, "//*[@id='code']//code"), "verifier": verifier}
        login = Client(self.cluster).send("POST", "cli/token", data=form).json()
        parts = ("access_key_id", "secret_access_key", "session_token")
        self.secrets["login"] = Credentials(*(login[part] for part in parts))
        switched = browser.copy(1)
        chosen = {"account": self.cluster.account_id, "roleName": self.name}
        assert switched.post("switch-role", **chosen).is_redirect
        self.others["console"] = lambda: browser.copy(WRITER).name() is not None
        # A browser whose role session has ended may fall back to its user.
        self.others["switched role"] = lambda: "/" in (switched.copy(WRITER).name() or "")

    def create_tokens(self):
        self.join_token = self.writ("token", "create", "--role=replica", key=self.key)
        of_role = self.writ("token", "create", "--role=replica", key=self.secrets["role"])
        self.others["join token"] = lambda: admits(self.cluster, self.join_token)
        self.others["join token of role"] = lambda: admits(self.cluster, of_role)
        used, unused = (
            self.writ("instance", "register", name, "--instance-profile=web", key=self.key)
            for name in (self.name, f"{self.name}-pending")
        )
        self.secrets["instance"] = enrol(self.cluster, 1, used)
        self.others["enrolment token"] = lambda: enrol(self.cluster, WRITER, unused) is not None

        link = self.writ("account", "root-link", MEMBER, key=self.site.member)
        self.root_link = {"token": link.partition("token=")[2]}
        page = Client(self.cluster, WRITER)
        self.others["root link"] = lambda: page.get("root-setup", **self.root_link).ok

    def undelete_revoked_role(self):
        self.revoke_role_sessions()
        self.iam.detach_role_policy(RoleName=self.name, PolicyArn=ADMINISTRATOR)
        self.iam.delete_role(RoleName=self.name)
        self.writ("undelete", f"role/{self.name}", "--yes")

    def delete_access_key(self):
        self.iam.delete_access_key(**self.user, AccessKeyId=self.key.access_key_id)

    def delete_api_key(self):
        name = "ServiceSpecificCredentialId"
        self.iam.delete_service_specific_credential(**self.user, **{name: self.api_key[name]})

    def revoke_operations_key(self):
        self.writ("api-key", "revoke", self.operations_key_id, "--user", self.name)

    def change_trust_policy(self):
        nobody = policy({"Effect": "Deny", "Principal": {"AWS": "*"}, "Action": "sts:AssumeRole"})
        self.iam.update_assume_role_policy(RoleName=self.name, PolicyDocument=nobody)

    def revoke_role_sessions(self):
        self.writ("role", "revoke-sessions", self.name)

    def revoke_subject(self):
        self.writ("role", "revoke-sessions", self.name, "--subject", "alice")

    def revoke_subject_of_later_role(self):
        self.writ("role", "revoke-sessions", "chained", "--subject", "alice")

    def end_grant(self):
        self.writ("grant", "end", *self.grant)
        self.writ("grant", "end", "--user", self.asker.name, "--group", "oncall")

    def remove_granted_membership(self):
        self.iam.remove_user_from_group(GroupName="oncall", **self.helper)
        self.iam.remove_user_from_group(GroupName="oncall", UserName=self.asker.name)

    def revoke_tokens(self):
        self.writ("token", "revoke", self.join_token)
        self.writ("instance", "revoke", f"{self.name}-pending")

    def revoke_instance(self):
        self.writ("instance", "revoke", self.name)

    def set_root_password(self):
        typed = {"email": "root@example.com", "password": PASSWORD, "confirm": PASSWORD}
        assert Client(self.cluster).post("root-setup", **self.root_link, **typed).is_redirect

    def revoke_all_sessions(self):
        self.writ("keys", "rotate", "session", "--revoke-sessions")
        # The command waits for writers only.
        replica, session = self.site.entries[REPLICA], self.secrets["session"]
        eventually(lambda: not replica.check(session), START_SECONDS, "the replica's new key")


def admits(cluster, token):
    """Joins as a read replica that never starts, and removes that node again."""
    unsigned = x509.CertificateSigningRequestBuilder().subject_name(x509.Name([]))
    signed = unsigned.sign(ec.generate_private_key(ec.SECP256R1()), hashes.SHA256())
    request = message("JoinRequest")(
        token=token,
        role="ROLE_REPLICA",
        grpc_address=f"127.0.0.1:{cluster.base_port + PORTS_PER_CLUSTER - 1}",
        certificate_request=signed.public_bytes(serialization.Encoding.DER),
        feature_level=1000,
    )
    ca = succeeds(cluster.writ("node", "ca", cluster.node(1).data_dir))
    call = (cluster.grpc(1), ca, "/writ.v1.Join/Join", request.SerializeToString())
    try:
        reply = message("JoinReply").FromString(certificates.call(*call))
    except grpc.RpcError as refused:
        assert "the join token" in refused.details()
        return False
    succeeds(cluster.writ("node", "remove", reply.node, "--endpoint", cluster.grpc(1)))
    return True


def enrol(cluster, number, token):
    """Returns the instance's first session, or None if the node refuses the token."""
    form = proof(token, Ed25519PrivateKey.generate(), ENROL)
    reply = requests.post(cluster.endpoint(number), form, timeout=60)
    assert reply.status_code < 500, reply.text
    parts = dict(re.findall(r"<(\w+)>([^<]+)</", reply.text))
    return Credentials.of(parts) if reply.ok else None
