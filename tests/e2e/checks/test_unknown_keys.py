"""A resource's keys and a user's groups are known, absent or unknown, in checks and at routes."""

from types import SimpleNamespace

import pytest
from support.check_clients import Grpc
from support.cluster import START_SECONDS, eventually
from support.gateways import allow, deny
from support.token_site import ORDER, has, open_token_site, probes, route

SECRET, GROUPS = "aws:ResourceTag/secret", "writ:PrincipalGroups"
IS_SECRET = {"StringEquals": {SECRET: "yes"}}
UUID = "0b9f6c1e-7a52-4d38-9e41-5c2a8f3d6b70"


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with open_token_site(tmp_path_factory.mktemp("site"), {"web": 'name_claim = "sub"'}) as site:
        site.ada = site.user("ada")
        yield site


@pytest.fixture(scope="module")
def grpc(site):
    client = Grpc(
        SimpleNamespace(directory=site.servers.directory, grpc=lambda _: site.replica.grpc), 2
    )
    with client.channel:
        yield client


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ({}, None),
        ({"strict": True}, None),
        ({"strict": True, "context": {SECRET: ["yes"]}}, True),
        ({"strict": True, "context": {SECRET: ["no"]}}, False),
        ({"strict": True, "context": {SECRET: []}}, False),
        ({"strict": True, "absent": [SECRET.upper()]}, False),
        ({"strict": True, "absent": ["aws:ResourceTag/*"]}, False),
        ({"strict": True, "absent": ["shop:*"]}, None),
        ({"strict": True, "absent": ["*"], "context": {SECRET: ["yes"]}}, True),
        ({"unknown": [SECRET]}, None),
        ({"unknown": [SECRET], "absent": ["*"]}, None),
        ({"unknown": [SECRET], "context": {SECRET: ["no"]}}, None),
        ({"context": {SECRET: ["yes"], SECRET.lower(): ["no"]}}, None),
        ({"context": {SECRET: ["yes", "no"]}}, None),
    ],
    ids=str,
)
def test_http_and_grpc_read_a_key_alike_and_name_an_unknown_one(site, grpc, fields, expected):
    site.permit_user("ada", *probes(IS_SECRET))
    assert site.truth({"principal": site.ada.arn}, **fields) is expected
    http = site.http.check(site.ada.arn, "shop:GetOrder", explain=True, **fields)
    context = [{"key": key, "values": values} for key, values in fields.get("context", {}).items()]
    check = {"principal": site.ada.arn, "action": "shop:GetOrder", "resource": ORDER, **fields}
    reply = grpc.call("Check", site.gateway.api_key, check | {"context": context, "explain": True})
    verdicts = grpc.pool.FindEnumTypeByName("writ.v1.Verdict").values_by_number
    assert verdicts[reply.verdict].name == f"VERDICT_{http['verdict'].upper()}"
    for keys in http["explanation"]["contested_keys"], reply.explanation.contested_keys:
        assert [key.lower() for key in keys] == ([SECRET.lower()] if expected is None else [])


def test_a_caller_over_http_may_declare_every_omitted_key_absent(site):
    site.permit_user("ada", *probes(IS_SECRET))
    assert site.truth({"principal": site.ada.arn}, strict=False) is False


def test_a_computed_number_is_compared_by_its_value(site):
    site.permit_user("ada", *probes({"NumericLessThan": {"shop:Amount": 100}}))
    for amount, expected in [
        (0.1 + 0.2, True),
        (1e-30, True),
        (99.99999999999999, True),
        (100.00000000000001, False),
        (1e18, None),
        ("abc", None),
    ]:
        assert site.truth(site.token(), context={"shop:Amount": amount}) is expected, amount


def test_a_proxy_does_not_take_a_rows_tags_as_absent(site):
    site.permit_user("ada", *probes(IS_SECRET))
    assert site.forward(site.token()).status_code == 403
    add_route(site, "/plain/1", route("/plain/{id}", 'absent = ["aws:ResourceTag/*"]'))
    add_route(site, "/orders", route("/orders", f'absent = ["{SECRET}"]', resource="orders"))


def test_a_typed_variable_has_one_spelling(site):
    denied = [f"arn:aws:shop:::order/{id}" for id in (3, UUID)]
    site.permit_user("ada", allow("shop:*"), deny("shop:*", denied))
    add_route(site, "/int/4", route("/int/{id:int}") + route("/uuid/{id:uuid}"))
    token = site.token()
    assert site.forward(token, f"/uuid/{UUID[:-1]}1").status_code == 200
    for kind, spellings in [
        ("int", ["3", "03", "+3", "%2B3", "3.0", "3%20", "-0", str(2**64 + 3)]),
        ("uuid", [UUID, UUID.upper(), UUID.replace("-", ""), f"urn:uuid:{UUID}"]),
    ]:
        for spelling in spellings:
            assert site.forward(token, f"/{kind}/{spelling}").status_code == 403, spelling


def test_a_text_variable_has_no_other_spelling(site):
    site.permit_user("ada", allow("shop:*", "arn:aws:shop:::order/017"))
    assert site.forward(site.token(), "/orders/017").status_code == 403
    add_route(site, "/text/017", route("/text/{id:text}"))


def test_x_original_url_may_only_repeat_the_request(site):
    site.permit_user("ada", allow("shop:*"))
    statuses = {"/orders/1": 200, "/orders/1?a=b": 200, "/orders/2": 403, "/orders/1?a=c": 403}
    for url, status in statuses.items():
        reply = site.forward(site.token(), "/orders/1?a=b", {"X-Original-URL": url})
        assert reply.status_code == status, url


def test_a_users_groups_follow_a_rename_and_a_removal(site):
    shared = {"StringEquals": {"shop:Team": [f"${{{GROUPS}}}", "${writ:PrincipalGroupIds}"]}}
    user = site.user("lin", *probes(shared))
    subjects = {"principal": user.arn}, site.token("lin"), user.api_key
    red, blue = (site.iam.create_group(GroupName=it)["Group"]["GroupId"] for it in ("red", "blue"))

    def expect(*teams):
        for subject in subjects:
            plan = site.plan(subject, {"shop:Team": "team"}, action="shop:Refund")
            assert set(plan["parameters"]) == set(teams)
            for team in "red", "pink", red:
                value = site.truth(subject, strict=True, context={"shop:Team": team})
                assert value is (team in teams)

    for group in "red", "blue":
        site.iam.add_user_to_group(GroupName=group, UserName="lin")
    expect("red", red, "blue", blue)
    site.iam.update_group(GroupName="red", NewGroupName="pink")
    expect("pink", red, "blue", blue)
    site.iam.remove_user_from_group(GroupName="pink", UserName="lin")
    expect("blue", blue)


def test_a_caller_cannot_set_or_remove_a_users_groups(site):
    statements = probes(has(GROUPS))
    user = {"principal": site.user("kim", *statements).arn}
    site.role("worker", *statements)
    role = {"principal": site.iam.get_role(RoleName="worker")["Role"]["Arn"]}
    for subject in user, site.token("kim"), role:
        for key in GROUPS, GROUPS.upper():
            forged = {"action": "shop:Refund", "context": {key: ["contractors"]}}
            assert not site.check(subject, **forged)["allowed"]
            assert site.plan(subject, **forged)["kind"] == "none"
    site.iam.create_group(GroupName="contractors")
    site.iam.add_user_to_group(GroupName="contractors", UserName="kim")
    for fields in {"context": {GROUPS: []}}, {"context": {GROUPS: "a"}}, {"absent": [GROUPS]}:
        assert site.truth(user, **fields) is True


def test_a_granted_group_ends_with_its_grant_even_without_a_writer(site):
    user = {"principal": site.user("max", *probes(has(GROUPS, "oncall"))).arn}
    site.iam.create_group(GroupName="oncall")
    grant = "--user", "max", "--group", "oncall"
    site.writer.writ("grant", *grant, "--for", "1h")
    assert site.truth(user) is True
    site.writer.writ("grant", "end", *grant)
    assert site.truth(user) is False
    site.writer.writ("grant", *grant, "--for", "2s")
    site.writer.kill()
    eventually(lambda: not site.check(user, "shop:Refund")["allowed"], START_SECONDS, "the end")
    assert site.plan(user, action="shop:Refund")["kind"] == "none"
    site.writer.start().ready()


def add_route(site, uri, rules):
    """Adds rules to the settings, and expects that they let ada get `uri`."""
    with (site.servers.directory / "writ.toml").open("a") as file:
        file.write(rules)
    eventually(lambda: site.forward(site.token(), uri).ok, START_SECONDS, f"an allow for {uri}")
