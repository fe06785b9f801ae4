"""Names in place of ARNs, lifetimes with `--for`, and an `--endpoint` that is not a gRPC one."""

import json
import time

import pytest
from support.calls import allow
from support.check_clients import make_user
from support.cluster import free_base_port
from support.restored import fails
from support.statements import policy, trusts

USAGE, DENIED, UNAVAILABLE = 2, 4, 7
QUESTION = ("--action", "shop:Get", "--resource", "*")


@pytest.fixture(scope="module")
def arns(cluster):
    """Only the roles may `shop:Get`. A user and a role are both named `twin`."""
    iam, found = cluster.iam(1, prefix="~all"), {}
    trust = policy(trusts({"AWS": cluster.account_id}))
    for name in ["operator", "twin"]:
        role = iam.create_role(RoleName=name, Path="/r&d/", AssumeRolePolicyDocument=trust)
        iam.put_role_policy(RoleName=name, PolicyName="p", PolicyDocument=allow("shop:Get"))
        found[f"role/{name}"] = role["Role"]["Arn"]
    for name in ["ada", "twin"]:
        found[f"user/{name}"] = iam.create_user(UserName=name)["User"]["Arn"]
    for name in ["reports", "readonlyaccess"]:
        made = iam.create_policy(PolicyName=name, Path="/team/", PolicyDocument=allow("shop:List"))
        found[name] = made["Policy"]["Arn"]
    return found


def caller(cluster, name, *actions):
    _, key = make_user(cluster.iam(1, prefix="~all"), name, {"Action": list(actions)})
    return key.environment()


def test_a_roles_name_works_as_a_principal(cluster, arns):
    for command in [("check", *QUESTION), ("plan", *QUESTION), ("access", "what-can")]:
        by_name, by_arn = (
            cluster.writ(*command, "--principal", it) for it in ["operator", arns["role/operator"]]
        )
        assert (by_name.returncode, by_name.stdout, by_name.stderr) == (0, by_arn.stdout, "")


def test_a_name_of_a_user_and_a_role_is_refused_until_it_has_a_prefix(cluster, arns):
    def check(name):
        return cluster.writ("check", "--principal", name, *QUESTION)

    done = check("twin")
    assert done.returncode == USAGE
    assert arns["user/twin"] in done.stderr and arns["role/twin"] in done.stderr
    assert [check("user/twin").returncode, check("role/twin").returncode] == [DENIED, 0]
    assert "no role is named `ada`" in check("role/ada").stderr


def test_a_caller_that_may_read_one_kind_of_principal_is_told_of_the_other(cluster, arns):
    def check(name, env):
        return cluster.writ("check", "--principal", name, *QUESTION, env=env)

    users = caller(cluster, "reads-users", "writ:Check", "iam:GetUser")
    done = check("twin", users)
    assert done.returncode == DENIED and "taking `twin` as the user" in done.stderr
    assert check("user/twin", users).stderr == ""
    assert "give its ARN" in check("operator", users).stderr
    assert check(arns["role/operator"], users).returncode == 0
    roles = caller(cluster, "reads-roles", "writ:Check", "iam:GetRole")
    done = check("twin", roles)
    assert done.returncode == USAGE and "write `role/twin`" in done.stderr
    assert check("role/twin", roles).returncode == 0


def test_a_policys_name_finds_its_path_and_its_owner(cluster, arns):
    def grant(name, env=None):
        return cluster.writ("grant", "--user", "ada", "--policy", name, "--for", "1h", env=env)

    assert f"granted {arns['reports']} to" in grant("Reports").stdout
    assert "granted arn:aws:iam::aws:policy/PowerUserAccess to" in grant("PowerUserAccess").stdout
    assert "no managed policy is named `report`" in grant("report").stderr
    done = grant("ReadOnlyAccess")
    assert done.returncode == USAGE and arns["readonlyaccess"] in done.stderr
    assert "arn:aws:iam::aws:policy/ReadOnlyAccess" in done.stderr
    env = caller(cluster, "grantor", "iam:AttachUserPolicy", "writ:WaitForPropagation")
    done = grant("reports", env)
    assert done.returncode == 1 and "give its ARN" in done.stderr
    assert grant(arns["readonlyaccess"], env).returncode == 0


@pytest.mark.parametrize(
    "flags", ["--role operator --attach", "--role operator --boundary", "--to v1 --policy"]
)
def test_compare_takes_a_policys_name(cluster, arns, flags):
    by_name, by_arn = (
        cluster.writ("access", "compare", *flags.split(), it) for it in ["reports", arns["reports"]]
    )
    assert (by_name.returncode, by_name.stdout) == (0, by_arn.stdout), by_name.stderr


def test_for_sets_the_lifetime_of_a_join_token(cluster):
    assert cluster.writ("token", "create", "--for", "1d12h").returncode == 0
    [token] = json.loads(cluster.writ("token", "list", "-o", "json").stdout)["tokens"]
    assert token["expires_ms"] / 1000 == pytest.approx(time.time() + 36 * 3600, abs=120)


@pytest.mark.parametrize(
    ("arguments", "step"),
    [
        ("token create --valid=2h", "`--valid` was removed: use `--for`"),
        ("instance register a --valid-for 2h", "`--valid-for` was removed: use `--for`"),
        ("api-key create --user a --valid-days 2", "`--valid-days` was removed: use `--for`"),
        ("agent --duration-s 900", "`--duration-s` was removed: use `--for`"),
        ("token list -o json-object", "`json-object` was removed: use `-o json`"),
        ("status --output=json-object", "`json-object` was removed: use `-o json`"),
    ],
)
def test_a_removed_flag_or_value_names_its_upgrade_step(cluster, arguments, step):
    fails(cluster.writ(*arguments.split()), step, USAGE)


def test_the_agent_refuses_its_removed_variable(cluster, tmp_path):
    flags = ("--endpoint", cluster.endpoint(1), "--state-dir", tmp_path)
    done = cluster.writ("agent", *flags, env={"WRIT_AGENT_DURATION_S": "900"})
    fails(done, "use `WRIT_AGENT_FOR`", USAGE)


@pytest.mark.parametrize("command", ["status", "wait", "doctor", "watch", "token list"])
def test_an_http_endpoint_is_wrong_usage_and_the_error_names_the_grpc_address(cluster, command):
    url = cluster.endpoint(1)
    for endpoint in [url, url.removeprefix("http://"), url.replace("http", "https") + "/"]:
        done = cluster.writ(*command.split(), "--endpoint", endpoint)
        assert (done.returncode, done.stdout) == (USAGE, ""), done.stderr
        assert done.stderr.count(cluster.grpc(1).removeprefix("https://")) == 1
        assert "no node answered" not in done.stderr and done.stderr.count("\n") == 1


def test_an_http_endpoint_is_wrong_usage_for_a_call_as_a_node(cluster):
    flags = ("--as-node", cluster.node(1).data_dir, "--endpoint", cluster.endpoint(1))
    done = cluster.writ("token", "list", *flags)
    assert done.returncode == USAGE and "gRPC address, by default port 7401" in done.stderr


@pytest.mark.parametrize("command", ["status", "wait", "doctor", "watch"])
def test_a_closed_port_is_unavailable_and_the_error_gives_the_cause_once(cluster, command):
    address = f"127.0.0.1:{free_base_port()}"
    done = cluster.writ(command, "--endpoint", address)
    start = f"writ: no node answered: cannot connect to `{address}`: Connection refused"
    assert done.returncode == UNAVAILABLE and done.stderr.startswith(start), done.stderr
    assert done.stderr.count("refused") == 1
