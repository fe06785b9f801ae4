"""Lints and renders the Helm chart, without a cluster."""

import base64
import json
import re
import shutil
from pathlib import Path

import pytest
import yaml
from support import (
    CHART,
    DEPLOY,
    GIT,
    RELEASED_VERSION,
    RELEASES,
    ROOT,
    VERSION,
    restore_manifest,
    sh,
    unpack_released_chart,
    values_in,
)

pytestmark = pytest.mark.skipif(
    not shutil.which("helm"),
    reason="install micromamba, or run `conda install -c conda-forge kubernetes-helm`",
)
EVERYTHING = f"-f '{DEPLOY}/tests/values.yaml'"
STATIC = "replicas.static=true,replicas.storage.enabled=true"
APART = (
    "--set writers.spread.zones=DoNotSchedule,writers.spread.hosts=DoNotSchedule,"
    "replicas.spread.hosts=DoNotSchedule"
)
PLAINTEXT = "--set tls.allowPlaintext=true"
REPLICAS = re.compile("(Deployment|StatefulSet)/writ-replica")


def documented(path: Path, title: str) -> str:
    """The options that pass the values of a document's section."""
    return f"-f - <<'END'\n{values_in(path, title)}END"


@pytest.mark.parametrize("options", ["", EVERYTHING], ids=["defaults", "everything"])
def test_the_chart_passes_lint(options):
    sh(f"helm lint --strict --kube-version 1.30.0 '{CHART}' {options}")


def test_the_default_images_have_the_workspace_version():
    assert f"localhost/writ:{VERSION}'" in str(render()["StatefulSet/writ-writer"])
    assert f"image: writ:{VERSION}\n" in (DEPLOY / "compose/compose.yaml").read_text()
    for example in ("restore.yaml", "sidecar.yaml"):
        assert f"image: localhost/writ:{VERSION}\n" in (CHART.parent / example).read_text()


def test_every_variable_is_a_documented_setting():
    paths = ["compose/compose.yaml", "docker/Dockerfile", "systemd/README.md"]
    paths += ["systemd/writ.service", "helm/sidecar.yaml", "helm/writ/templates/_pod.tpl"]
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


def test_only_the_writers_certificates_have_the_names_for_writes():
    objects = render("--set tls.names={iam.example.com},tls.replicaNames={checks.example.com} -n a")
    writer = environment(objects["StatefulSet/writ-writer"])
    names, replicas = (set(writer[f"WRIT_TLS_{it}NAMES"].split(",")) for it in ("", "REPLICA_"))
    assert {"writ.a.svc.cluster.local", "writ.a.svc", "iam.example.com"} <= names - replicas
    assert "writ-read.a.svc.cluster.local" in names & replicas
    assert {"checks.example.com", "*.writ-replica-peers.a.svc.cluster.local"} <= replicas
    assert "NAMES" not in str(objects["Deployment/writ-replica"])


@pytest.mark.parametrize(("options", "value"), [("", "false"), (PLAINTEXT, "true")])
def test_pods_serve_plain_http_only_on_request(options, value):
    objects = render(options)
    for workload in objects["StatefulSet/writ-writer"], objects["Deployment/writ-replica"]:
        assert environment(workload)["WRIT_TLS_ALLOW_PLAINTEXT"] == value


def test_an_upgrade_changes_to_tls_only_in_a_step_of_its_own(chart, released):
    set_live(chart, render(chart=released))
    with pytest.raises(AssertionError, match=r"set tls\.allowPlaintext=true"):
        render("--is-upgrade", chart=chart)
    render("--is-upgrade --set tls.existingSecret=own", chart=chart)
    set_live(chart, render(f"--is-upgrade {PLAINTEXT}", chart=chart))
    render("--is-upgrade", chart=chart)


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


@pytest.mark.parametrize("options", ["", "--set replicas.storage.enabled=true"])
def test_the_longest_release_name_gives_valid_object_names(options):
    for each in render(options, release="a" * 53).values():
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
        (
            "writers.count=0,replicas.count=0,seeds={a:1},bootstrap.existingSecret=b",
            "needs replicas",
        ),
        ("writers.removedDownTo=1", "raise it to 3"),
        ("replicas.leaseMs=60000", "replicas.leaseMs must be shorter"),
        ("profile.leaseMs=10000,replicas.evictAfterSeconds=10", "profile.leaseMs must be shorter"),
        ("ingress.enabled=true,ingress.host=iam.example.com", "plain HTTP"),
        ("ingress.enabled=true", "needs ingress.host"),
        ("writers.service.loadBalancerSourceRanges={10.0.0.0/8}", "needs the type"),
        (r"writers.podLabels.app\.kubernetes\.io/component=db", "cannot replace"),
        ("kek.command=/bin/key,kek.existingSecret=own", "only one of"),
        ("profile.services={s3,iam}", "cannot list iam"),
        ("profile.services={a,b,c,d,e,f},profile.regions={x,y,z}", "more than 16 pairs"),
        ("auditDelivery.url=https://s3.example.com/audit", "needs auditDelivery.existingSecret"),
        ("archive.url=https://s3.example.com/archive", "needs archive.existingSecret"),
        ("archive.url=https://s3.example.com/archive,archive.existingClaim=own", "only one of"),
        ("archive.url=/var/lib/writ/archive", "archive.url"),
        ("profile.deadline=writers", "profile.deadline"),
        ("profile.staticFor=forever", "profile.staticFor"),
        ("profile.name=compatible", "remove profile.name"),
        ("profile.deadline=all,writers.count=2", "either of two writers"),
        ("profile.staticFor=12h,replicas.static=true", "needs replicas.storage.enabled"),
        (STATIC, "needs profile.staticFor"),
        (f"{STATIC},profile.staticFor=off", "needs profile.staticFor"),
        (f"{STATIC},profile.staticFor=12h,replicas.leaseMs=500", "only one of"),
        (f"{STATIC},profile.staticFor=12h,replicas.autoscaling.enabled=true", "only one of"),
    ],
)
def test_bad_values_are_refused(values, message):
    with pytest.raises(AssertionError, match=f"(?s)Error: .*{message}"):
        render(f"--set '{values}'")


@pytest.mark.parametrize(
    "values",
    [
        "writers.count=1",
        "replicas.leaseMs=59999",
        "replicas.leaseMs=60000,replicas.evictAfterSeconds=0",
        "writers.service.type=LoadBalancer",
        f"{STATIC},profile.staticFor=unlimited",
        f"{STATIC},profile.staticFor=1h30m",
        f"{STATIC},writers.count=0,seeds={{a:1}},bootstrap.existingSecret=b",
    ],
)
def test_values_next_to_bad_ones_are_accepted(values):
    render(f"--set '{values}'")


def test_a_new_install_has_the_profile_and_a_spare_replica():
    objects = render()
    writer = environment(objects["StatefulSet/writ-writer"])
    assert writer["WRIT_PROFILE_LEASE_MS"] == "5000"
    assert "" not in writer.values()
    assert objects["Deployment/writ-replica"]["spec"]["replicas"] == 2


def test_the_production_values_limit_replicas_and_deliver_the_audit_trail():
    objects = render(documented(CHART / "README.md", "Production values"))
    assert environment(objects["StatefulSet/writ-writer"])["WRIT_PROFILE_SERVICES"] == "s3"
    for name in ("StatefulSet/writ-writer", "Deployment/writ-replica"):
        file = Path(environment(objects[name])["WRIT_AUDIT_DELIVERY_CREDENTIALS_FILE"])
        mounts = pod(objects[name])["containers"][0]["volumeMounts"]
        assert str(file.parent) in [mount["mountPath"] for mount in mounts]


def test_only_writers_get_the_archive_and_its_files():
    assert "archive" not in str(render()).lower()
    objects = render(EVERYTHING)
    assert "archive" not in str(objects["Deployment/writ-replica"]).lower()
    writer = objects["StatefulSet/writ-writer"]
    settings = environment(writer)
    assert settings["WRIT_ARCHIVE_URL"] == "https://s3.example.com/archive"
    assert settings["WRIT_ARCHIVE_REGION"] == "eu-west-1"
    for key, name in {"aws": "CREDENTIALS", "ca": "CA"}.items():
        file = Path(settings[f"WRIT_ARCHIVE_{name}_FILE"])
        assert {"key": key, "path": file.name} in volume_of(writer, file)["secret"]["items"]
    assert objects["NetworkPolicy/writ"]["spec"]["policyTypes"] == ["Ingress"]


def test_a_service_account_can_replace_the_secret_of_a_bucket():
    urls = "archive.url=https://s3.example.com/a,auditDelivery.url=https://s3.example.com/b"
    writer = render(f"--set serviceAccount.create=true,{urls}")["StatefulSet/writ-writer"]
    assert {"WRIT_ARCHIVE_URL", "WRIT_AUDIT_DELIVERY_URL"} <= set(environment(writer))
    assert not re.search("credentials|CREDENTIALS", str(writer))


def test_a_claim_alone_turns_the_archive_on():
    writer = render("--set archive.existingClaim=own")["StatefulSet/writ-writer"]
    volume = volume_of(writer, Path(environment(writer)["WRIT_ARCHIVE_URL"]))
    assert volume["persistentVolumeClaim"] == {"claimName": "own"} and "readOnly" not in volume


@pytest.mark.parametrize("without", ["bucket", "claim"])
def test_the_restore_job_has_exactly_the_volumes_of_its_source(without):
    _, job = yaml.safe_load_all(restore_manifest(without))
    (container,) = pod(job)["containers"]
    paths = re.findall(r"/\S+", " ".join(container["args"]))
    used = {volume_of(job, Path(path))["name"] for path in paths}
    assert len(used) == len(container["volumeMounts"]) == len(pod(job)["volumes"]) == 3


def test_each_choice_for_outages_reaches_only_its_nodes():
    assert not re.search("DEADLINE|STATIC", str(render()))
    objects = render(documented(CHART / "README.md", "A deadline for all"))
    assert environment(objects["StatefulSet/writ-writer"])["WRIT_PROFILE_DEADLINE"] == "all"
    assert objects["Service/writ-peers"]["spec"]["publishNotReadyAddresses"]
    objects = render(documented(CHART / "README.md", "Static replicas"))
    writer, replica = (
        environment(objects[f"StatefulSet/writ-{it}"]) for it in ("writer", "replica")
    )
    assert (writer["WRIT_PROFILE_STATIC_FOR"], replica["WRIT_CHECKS_STATIC"]) == ("12h", "true")
    assert "WRIT_CHECKS_STATIC" not in writer


def test_the_optional_values_reach_their_objects():
    digest = f"sha256:{'a' * 64}"
    objects = render(f"{EVERYTHING} --set image.digest={digest}")
    writers = objects["StatefulSet/writ-writer"]
    images = [each["image"] for each in pod(writers)["initContainers"] + pod(writers)["containers"]]
    assert images == ["localhost/prepare", f"localhost/other@{digest}", "localhost/logs"]
    assert writers["spec"]["template"]["metadata"]["labels"]["team"] == "identity"
    assert environment(writers)["WRIT_PROFILE_ACCOUNTS"] == "012345678901"
    accounts = [name for name in objects if name.startswith("ServiceAccount/")]
    assert accounts == [f"ServiceAccount/{pod(writers)['serviceAccountName']}"]
    assert pod(objects["Deployment/writ-replica"])["serviceAccountName"] == "own"
    assert objects["Service/writ"]["spec"]["loadBalancerSourceRanges"] == ["10.0.0.0/8"]


def test_the_ingress_leads_to_the_writers_console():
    objects = render(documented(CHART / "README.md", "Ingress"))
    (rule,) = objects["Ingress/writ"]["spec"]["rules"]
    assert rule["http"]["paths"][0]["backend"]["service"]["name"] == "writ"
    writer = environment(objects["StatefulSet/writ-writer"])
    assert writer["WRIT_CONSOLE_URL"] == f"https://{rule['host']}"


def test_an_extra_variable_replaces_an_optional_setting():
    objects = render("--set-string 'extraEnv[0].name=WRIT_PROFILE_LEASE_MS,extraEnv[0].value=4000'")
    assert str(objects["StatefulSet/writ-writer"]).count("WRIT_PROFILE_LEASE_MS") == 1


def test_a_kek_command_replaces_the_secret():
    objects = render("--set 'kek.command=/tools/key get'")
    assert environment(objects["StatefulSet/writ-writer"])["WRIT_KEK_COMMAND"] == "/tools/key get"
    # The generated secret is random base64, which holds "kek" in about one run of 800.
    del objects["Secret/writ-bootstrap"]["data"]
    assert str(objects).lower().count("kek") == 1


def test_persistent_replicas_keep_their_address_and_membership():
    objects = render("--set replicas.storage.enabled=true,replicas.autoscaling.enabled=true")
    replicas = objects["StatefulSet/writ-replica"]
    service = objects[f"Service/{replicas['spec']['serviceName']}"]["metadata"]["name"]
    assert environment(replicas)["WRIT_ADVERTISE_GRPC"].startswith(f"$(POD_NAME).{service}.")
    assert not re.search("LEAVE_ON_STOP|emptyDir", str(replicas))
    assert "Deployment" not in str(objects)


def test_the_writers_affinity_can_be_turned_off_for_a_load_balancer():
    assert render()["Service/writ"]["spec"]["sessionAffinity"] == "ClientIP"
    service = render(documented(CHART / "README.md", "A load balancer"))["Service/writ"]["spec"]
    assert (service["type"], service["sessionAffinity"]) == ("LoadBalancer", "None")


@pytest.mark.parametrize(
    ("options", "writers", "replicas"),
    [
        ("", {}, {}),
        (APART, {"zone": 3, "hostname": 3}, {"hostname": 2}),
        (f"{APART},writers.count=5,replicas.count=9", {"zone": 3, "hostname": 3}, {"hostname": 2}),
        (f"{APART},writers.count=1,replicas.count=0", {"zone": 1, "hostname": 1}, {"hostname": 1}),
        (f"{APART},writers.spread.minZones=2", {"zone": 2, "hostname": 3}, {"hostname": 2}),
        ("--set writers.spread.minZones=3", {}, {}),
        (documented(CHART / "README.md", "Production values"), {"zone": 3, "hostname": 3}, {}),
    ],
    ids=["default", "apart", "many", "few", "two zones", "preferred", "production"],
)
def test_a_required_spread_demands_enough_zones_and_machines(options, writers, replicas):
    objects = render(options)
    assert min_domains(objects["StatefulSet/writ-writer"]) == writers
    assert min_domains(objects["Deployment/writ-replica"]) == replicas


def test_the_spread_counts_no_tainted_machine_and_no_pod_that_a_rollout_ends():
    objects = render(APART)
    for name, keys in (
        ("StatefulSet/writ-writer", None),
        ("Deployment/writ-replica", ["pod-template-hash"]),
    ):
        rules = pod(objects[name])["topologySpreadConstraints"]
        found = [(it.get("nodeTaintsPolicy"), it.get("matchLabelKeys")) for it in rules]
        assert found == [("Honor", keys)] * 2


# Later charts demand the zones themselves.
@pytest.mark.parametrize("released", ["55342988", "5e397654", "74595422"], indirect=True)
def test_an_upgrade_demands_no_zone_that_the_release_did_without(chart, released):
    set_live(chart, render(APART, chart=released))
    upgraded = render(f"--is-upgrade {PLAINTEXT} {APART}", chart=chart)
    assert not min_domains(upgraded["StatefulSet/writ-writer"])
    assert not min_domains(upgraded["Deployment/writ-replica"])
    asked = render(f"--is-upgrade {PLAINTEXT} {APART},writers.spread.minZones=3", chart=chart)
    assert min_domains(asked["StatefulSet/writ-writer"]) == {"zone": 3}
    for live in render(APART), render(chart=released):
        set_live(chart, live)
        writers = render(f"--is-upgrade {PLAINTEXT} {APART}", chart=chart)[
            "StatefulSet/writ-writer"
        ]
        assert min_domains(writers) == {"zone": 3, "hostname": 3}


@pytest.mark.parametrize("role", ["writer", "replica"])
def test_a_pod_that_is_not_ready_does_not_block_a_drain(role):
    budget = render()[f"PodDisruptionBudget/writ-{role}"]["spec"]
    assert budget["unhealthyPodEvictionPolicy"] == "AlwaysAllow"


def test_a_replica_without_a_volume_requests_its_disk_space():
    def requests(options: str) -> dict:
        workload = next(it for name, it in render(options).items() if REPLICAS.fullmatch(name))
        return pod(workload)["containers"][0]["resources"]["requests"]

    assert requests("") == {"cpu": "250m", "memory": "1Gi", "ephemeral-storage": "12Gi"}
    own = "--set replicas.resources.requests.ephemeral-storage=3Gi"
    assert requests(own)["ephemeral-storage"] == "3Gi"
    assert "ephemeral-storage" not in requests("--set replicas.storage.enabled=true")
    assert "ephemeral" not in str(render()["StatefulSet/writ-writer"])
    assert sidecar()["resources"]["requests"]["ephemeral-storage"]
    objects = render(documented(CHART / "README.md", "Production values"))
    data = volume_of(objects["Deployment/writ-replica"], Path("/var/lib/writ"))
    assert data["emptyDir"] == {"sizeLimit": "20Gi"}


@pytest.mark.parametrize(
    ("options", "drain_ms"), [("", 5000), ("--set reconnectSeconds=30", 30000)]
)
def test_the_grace_period_covers_the_drain_and_the_stop(options, drain_ms):
    objects = render(options)
    for workload in objects["StatefulSet/writ-writer"], objects["Deployment/writ-replica"]:
        assert environment(workload)["WRIT_HEALTH_DRAIN_MS"] == str(drain_ms)
        sleep = pod(workload)["containers"][0]["lifecycle"]["preStop"]["sleep"]["seconds"]
        assert pod(workload)["terminationGracePeriodSeconds"] >= sleep + drain_ms / 1000 + 40


def test_a_stalled_node_leaves_rotation_soon_and_is_not_killed():
    def seconds(probe: dict) -> int:
        return probe.get("periodSeconds", 10) * probe.get("failureThreshold", 3)

    objects = render()
    workloads = objects["StatefulSet/writ-writer"], objects["Deployment/writ-replica"]
    for container in sidecar(), *(pod(each)["containers"][0] for each in workloads):
        # A node reports its stall after ten seconds.
        assert 10 + seconds(container["readinessProbe"]) < 15
        assert container["livenessProbe"]["httpGet"]["path"] == "/livez"
        assert seconds(container["livenessProbe"]) >= 60


def test_a_region_of_replicas_has_no_writer_and_no_kek():
    objects = render(documented(ROOT / "docs/operate/deployment.md", "A region of replicas only"))
    assert pod(objects["StatefulSet/writ-replica"])
    assert not re.search("'writer'|kek", str(objects))


def test_a_parent_chart_turns_the_dependency_on_and_off(chart):
    parent = chart.with_name("shop")
    parent.mkdir()
    dependency = values_in(CHART / "README.md", "Use as a dependency")
    (parent / "Chart.yaml").write_text(f"apiVersion: v2\nname: shop\nversion: 1.0.0\n{dependency}")
    sh("helm dependency build --skip-refresh", cwd=parent)
    assert "StatefulSet/shop-writ-writer" in render("--set writ.enabled=true", "shop", parent)
    assert not render("--set writ.enabled=false", "shop", parent)


@pytest.mark.parametrize(
    "counts", [(3, 1), (3, 2, 1), (2, 1), (4, 2), (5, 4, 3, 2), (7, 4), (1, 0)], ids=str
)
def test_the_step_that_loses_the_quorum_needs_confirmed_removals(chart, counts):
    *accepted, last = (f"{EVERYTHING} --is-upgrade --set writers.count={n}" for n in counts)
    for options in accepted:
        set_live(chart, render(options, chart=chart))
    with pytest.raises(AssertionError, match="could lose the quorum"):
        render(last, chart=chart)
    set_live(chart, render(f"{last},writers.removedDownTo={counts[-1]}", chart=chart))
    render(last, chart=chart)


def test_a_deadline_for_all_needs_a_majority_during_the_restarts_of_a_scale_down(chart):
    options = "--is-upgrade --set profile.deadline=all,writers.count="
    for count in 5, 4:
        set_live(chart, render(f"{options}{count}", chart=chart))
    with pytest.raises(AssertionError, match="could lose the quorum"):
        render(f"{options}3", chart=chart)
    render(f"{options}3,writers.removedDownTo=3", chart=chart)


def test_an_upgrade_cannot_rename_the_writers(chart):
    set_live(chart, render())
    with pytest.raises(AssertionError, match="set fullnameOverride=writ"):
        render("--is-upgrade --set fullnameOverride=iam", chart=chart)
    render("--is-upgrade", "other", chart)


def test_no_kek_is_generated_for_existing_data(chart):
    objects = render() | {"PersistentVolumeClaim/data-writ-writer-1": {"spec": {}}}
    set_live(chart, objects)
    assert render(chart=chart)["Secret/writ-kek"] == objects.pop("Secret/writ-kek")
    set_live(chart, objects)
    with pytest.raises(AssertionError, match="cannot open the data"):
        render(chart=chart)


@pytest.mark.parametrize(
    ("released", "options"),
    [
        *((release, "") for release in RELEASES),
        # Later charts refuse these values for a new installation.
        ("55342988", "--set writers.service.type=LoadBalancer,replicas.leaseMs=60000"),
    ],
    indirect=["released"],
)
def test_values_reused_from_the_release_change_only_the_version_and_tls(chart, released, options):
    before = render(options, chart=released)
    set_live(chart, before)
    shutil.copy(released / "values.yaml", chart)
    after = render(f"--is-upgrade {PLAINTEXT} {options}", chart=chart)
    for objects, own in (after, "WRIT_TLS_"), (before, "WRIT_PROFILE_NAME"):
        for each in objects.values():
            if each["kind"] in ("StatefulSet", "Deployment"):
                node = pod(each)["containers"][0]
                node["env"] = [it for it in node["env"] if not it["name"].startswith(own)]
                # These fields only take machines and pods out of the spread's count.
                for rule in pod(each)["topologySpreadConstraints"]:
                    rule.pop("nodeTaintsPolicy", None)
                    rule.pop("matchLabelKeys", None)
    assert before.keys() == after.keys()
    for name, old in before.items():
        spec = json.loads(json.dumps(old.get("spec")).replace(RELEASED_VERSION, VERSION))
        assert (after[name].get("spec"), after[name].get("data")) == (spec, old.get("data"))


def test_new_values_work_on_top_of_reused_ones(chart, released):
    shutil.copy(released / "values.yaml", chart)
    for options in (EVERYTHING, "--set profile.name=production,replicas.storage.enabled=true"):
        assert not re.search(": None|: ''|<nil>", str(render(options, chart=chart)))


def test_new_defaults_change_no_immutable_field(released):
    before, after = render(chart=released), render("--set writers.podLabels.team=identity")
    fields = ("selector", "serviceName", "podManagementPolicy", "volumeClaimTemplates", "clusterIP")
    for name, old in before.items():
        for field in fields:
            assert after[name].get("spec", {}).get(field) == old.get("spec", {}).get(field)


@pytest.fixture
def chart(tmp_path) -> Path:
    """A copy that the test may change."""
    return shutil.copytree(CHART, tmp_path / "writ")


@pytest.fixture(params=RELEASES)
def released(request, tmp_path) -> Path:
    """A release's chart, in a directory with the name of its commit."""
    if not sh(f"{GIT} rev-parse --quiet --verify {request.param} || true"):
        pytest.skip(f"this checkout lacks the commit {request.param}")
    return unpack_released_chart(request.param, tmp_path)


def set_live(chart: Path, objects: dict[str, dict]) -> None:
    """Makes a copy of the chart find these objects in place of a cluster's."""
    sets = [each for name, each in objects.items() if name.startswith("StatefulSet/")]
    (chart / "live.json").write_text(json.dumps(objects | {"StatefulSet/": {"items": sets}}))
    (chart / "templates/_live.tpl").write_text("""
        {{- define "writ.live" -}}
        {{ (first .).Files.Get "live.json" | fromJson | dig (slice . 2 | join "/") dict | toJson }}
        {{- end }}
    """)


def render(options: str = "", release: str = "writ", chart: Path = CHART) -> dict[str, dict]:
    text = sh(f"helm template {release} '{chart}' --kube-version 1.30.0 {options}")
    objects = filter(None, yaml.safe_load_all(text))
    return {f"{each['kind']}/{each['metadata']['name']}": each for each in objects}


def pod(workload: dict) -> dict:
    return workload["spec"]["template"]["spec"]


def sidecar() -> dict:
    deployment = next(yaml.safe_load_all((DEPLOY / "helm/sidecar.yaml").read_text()))
    return pod(deployment)["initContainers"][0]


def min_domains(workload: dict) -> dict[str, int]:
    rules = [it for it in pod(workload)["topologySpreadConstraints"] if "minDomains" in it]
    return {it["topologyKey"].split("/")[1]: it["minDomains"] for it in rules}


def volume_of(workload: dict, path: Path) -> dict:
    """The fields of the mount that holds a path, and those of its volume."""
    mounts = pod(workload)["containers"][0]["volumeMounts"]
    (mount,) = [it for it in mounts if path.is_relative_to(it["mountPath"])]
    (volume,) = [it for it in pod(workload)["volumes"] if it["name"] == mount["name"]]
    return mount | volume


def environment(workload: dict) -> dict[str, str]:
    return {each["name"]: each.get("value") for each in pod(workload)["containers"][0]["env"]}
