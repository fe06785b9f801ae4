"""Lints and renders the Helm chart, without a cluster."""

import base64
import re
import shutil

import pytest
import yaml
from support import CHART, DEPLOY, ROOT, VERSION, sh

pytestmark = pytest.mark.skipif(
    not shutil.which("helm"),
    reason="install micromamba, or run `conda install -c conda-forge kubernetes-helm`",
)
EVERYTHING = f"-f '{DEPLOY}/tests/values.yaml'"


@pytest.mark.parametrize("options", ["", EVERYTHING], ids=["defaults", "everything"])
def test_the_chart_passes_lint(options):
    sh(f"helm lint --strict --kube-version 1.30.0 '{CHART}' {options}")


def test_the_default_images_have_the_workspace_version():
    assert f"localhost/writ:{VERSION}'" in str(render()["StatefulSet/writ-writer"])
    assert f"image: writ:{VERSION}\n" in (DEPLOY / "compose/compose.yaml").read_text()


def test_every_variable_is_a_documented_setting():
    paths = ["compose/compose.yaml", "docker/Dockerfile", "systemd/README.md"]
    text = str(render(EVERYTHING)) + "".join((DEPLOY / path).read_text() for path in paths)
    documented = re.findall(r"WRIT_\w+", (ROOT / "docs/reference/configuration.md").read_text())
    unknown = set(re.findall(r"WRIT_\w+", text)) - {*documented, "WRIT_SUBNET", "WRIT_COMMIT"}
    assert not unknown


def test_the_seeds_are_the_addresses_that_the_writers_advertise():
    objects = render("--set writers.count=5,clusterDomain=east.example")
    writer = environment(objects["StatefulSet/writ-writer"])
    address = writer["WRIT_ADVERTISE_GRPC"]
    seeds = ",".join(address.replace("$(POD_NAME)", f"writ-writer-{n}") for n in range(5))
    assert writer["WRIT_BOOTSTRAP_SEEDS"] == seeds
    assert environment(objects["Deployment/writ-replica"])["WRIT_BOOTSTRAP_SEEDS"] == seeds


def test_replicas_do_not_get_the_kek():
    assert "kek" not in str(render(EVERYTHING)["Deployment/writ-replica"]).lower()


def test_a_generated_kek_has_32_random_bytes():
    one, other = (render()["Secret/writ-kek"]["data"]["kek"] for _ in range(2))
    assert one != other
    assert len(base64.b64decode(base64.b64decode(one))) == 32


def test_referenced_secrets_are_not_generated():
    assert not [name for name in render(EVERYTHING) if name.startswith("Secret/")]


def test_an_upgrade_does_not_reset_the_autoscalers_count():
    assert "replicas" not in render(EVERYTHING)["Deployment/writ-replica"]["spec"]


def test_writers_serve_reads_when_there_are_no_replicas():
    selector = render("--set replicas.count=0")["Service/writ-read"]["spec"]["selector"]
    assert selector["app.kubernetes.io/component"] == "writer"


def test_an_empty_peer_list_does_not_open_the_port_to_all():
    objects = render(f"{EVERYTHING} --set-json 'networkPolicy.clients=[]'")
    policy = objects["NetworkPolicy/writ"]["spec"]
    assert [rule["from"] for rule in policy["ingress"]] == [
        [{"podSelector": policy["podSelector"]}]
    ]


def test_the_longest_release_name_gives_valid_object_names():
    for each in render(release="a" * 53).values():
        assert len(each["metadata"]["name"]) <= (52 if each["kind"] == "StatefulSet" else 63)


@pytest.mark.parametrize(
    ("values", "message"),
    [
        ("writer.count=3", "writer.* not allowed"),
        ("writers.count=0", "writers.count"),
        ("replicas.evictAfterSeconds=9", "evictAfterSeconds"),
        ("trustedProxies={proxy}", "trustedProxies"),
        ("seeds={a.example:7401}", "must share that secret"),
        ("replicas.autoscaling.enabled=true,replicas.autoscaling.min=11", "greater than"),
    ],
)
def test_bad_values_are_refused(values, message):
    with pytest.raises(AssertionError, match=f"(?s)Error: .*{message}"):
        render(f"--set '{values}'")


def render(options: str = "", release: str = "writ") -> dict[str, dict]:
    text = sh(f"helm template {release} '{CHART}' --kube-version 1.30.0 {options}")
    objects = filter(None, yaml.safe_load_all(text))
    return {f"{each['kind']}/{each['metadata']['name']}": each for each in objects}


def environment(workload: dict) -> dict[str, str]:
    (container,) = workload["spec"]["template"]["spec"]["containers"]
    return {variable["name"]: variable.get("value") for variable in container["env"]}
