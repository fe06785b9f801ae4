"""Installs the chart on a real Kubernetes and disrupts it under load. The tests run in order."""

import contextlib
import json
import os
import socket
import threading
import time
import urllib.error
import urllib.request
from collections.abc import Iterator
from functools import partial
from ipaddress import ip_address
from pathlib import Path

import boto3
import pytest
import yaml
from load import POLICY, Load
from support import (
    CHART,
    DEPLOY,
    LOGS,
    RELEASED_VERSION,
    ROOT,
    VERSION,
    blocks,
    build_image,
    eventually,
    healthy,
    ids,
    import_program,
    profile,
    restore_manifest,
    run_tour,
    sh,
    start_docker,
    unpack_released_chart,
    use_key,
    values_in,
)

DATA = "/var/lib/writ/data"
DEPLOYMENT = ROOT / "docs/operate/deployment.md"
DOMAIN = "writ.svc.cluster.local"
WRITERS = [f"writ-writer-{number}.writ-peers.{DOMAIN}" for number in range(3)]
# The release to upgrade from. `deploy/test` sets the variable.
RELEASE = os.environ["WRIT_RELEASE"]
OUTAGE_SECONDS = 300
CA_FILE = Path.home() / "ca.pem"
# Most tests call pods by their IP addresses, which no certificate has.
PLAINTEXT = "tls.allowPlaintext=true"


@pytest.fixture(scope="module", autouse=True)
def kubernetes(sandbox, figures):
    docker = start_docker(sandbox, "--bridge=none --iptables=false")
    figures["image size"] = build_image(f"localhost/writ:{VERSION}")
    import_program("localhost/pause:1", "busybox", "sleep", "inf")
    sh(f"docker tag localhost/writ:{VERSION} localhost/writ:next")
    import_program("localhost/shop:1", "busybox", "sh", "-c", "trap exit TERM; sleep inf & wait")
    sh(f'{DEPLOY}/docker/build "$WRIT_RELEASED_BIN" localhost/writ:{RELEASED_VERSION}')
    sh("docker save -o images.tar localhost/writ localhost/pause localhost/shop")
    docker.terminate()
    docker.wait(timeout=120)
    sh(f"{DEPLOY}/tests/kubernetes-node images.tar", seconds=600)
    sh("""
        kubectl create namespace writ
        kubectl label namespace writ pod-security.kubernetes.io/enforce=restricted
        kubectl config set-context --current --namespace writ
    """)
    threading.Thread(target=keep_pod_logs, daemon=True).start()
    yield
    sh(f"kubectl get pods,pvc,events -A -o wide > {LOGS}/objects.log")


@pytest.fixture(scope="module")
def load(figures):
    load = load_on("writ")
    yield load
    figures["load"] = str(load)


def test_helm_install_and_its_notes_give_a_working_cluster(figures):
    started = time.monotonic()
    notes = sh(f"helm install writ {CHART}").split("NOTES:")[1]
    sh("\n".join(line for line in notes.splitlines() if line.startswith("    ")))
    use_key((Path.home() / "root.env").read_text())
    # kube-proxy routes a Service only some time after its pods are ready.
    eventually(lambda: socket.create_connection((f"writ.{DOMAIN}", 7400), 5).close(), seconds=15)
    sts = partial(boto3.client, "sts", verify=str(CA_FILE))
    caller = sts(endpoint_url=f"https://writ.{DOMAIN}:7400").get_caller_identity()
    figures["helm install to first answer"] = f"{time.monotonic() - started:.1f} s"
    assert caller["Account"] == "123456789012"
    sh(blocks(CHART / "README.md", "Connect")[0])
    settle()
    sh("helm test writ")
    assert profile() == "production"
    for host in f"writ-read.{DOMAIN}", *WRITERS:
        assert (
            sts(endpoint_url=f"https://{host}:7400").get_caller_identity()["Arn"] == caller["Arn"]
        )


def test_pods_serve_plain_http_on_request():
    upgrade(PLAINTEXT)
    settle()
    assert boto3.client("sts", endpoint_url=f"http://writ.{DOMAIN}:7400").get_caller_identity()


def test_the_readme_tour_works():
    run_tour([f"{writer}:7400" for writer in WRITERS])


def test_the_api_server_accepts_the_optional_values():
    sh(f"""
        helm template other {CHART} -f {DEPLOY}/tests/values.yaml --set podMonitor.enabled=false |
            kubectl create --dry-run=server --validate=strict -f -
    """)


def test_a_replica_that_is_cut_off_past_its_eviction_allows_nothing_revoked():
    user = User("writ", "revoked")
    replica = replica_pods()[0]
    address = replica["status"]["podIP"]
    assert user.check_at(address) == "allowed"
    with cut_off(f"-s {address}", f"-d {address}"):
        healthy(writers=3, replicas=1)
        user.revoke()
        assert {user.check_at(address) for _ in range(50)} == {"unavailable"}
        assert user.check_at(f"writ-read.{DOMAIN}") == "denied"
    answers = set()

    def rejoined():
        answers.add(user.check_at(address))
        assert "denied" in answers

    eventually(rejoined)
    assert "allowed" not in answers
    # Its container has restarted, which `settle` would take for a crash.
    delete(f"pod/{replica['metadata']['name']}")
    settle()


def test_no_check_fails_while_two_writers_are_down_for_five_minutes(figures):
    before = settle()
    leader = leader_pod(before)
    follower, survivor = sorted({writer.split(".")[0] for writer in WRITERS} - {leader})
    stayer, leaver, load = User("writ", "stayer"), User("writ", "leaver"), load_on("writ")
    replicas = [pod["status"]["podIP"] for pod in replica_pods()]

    def http_check():
        assert stayer.check_at(f"writ-read.{DOMAIN}") == "allowed"

    load.repeated = [load.read, load.check, http_check]
    with load:
        with lost(leader, follower):
            end = time.monotonic() + OUTAGE_SECONDS
            while time.monotonic() < end:
                assert not load.failures, "\n".join(load.failures)
                # The Service would hide one replica that refuses.
                assert {leaver.check_at(address) for address in replicas} == {"allowed"}
                time.sleep(1)
            iam = boto3.client("iam", endpoint_url=f"http://{survivor}.writ-peers.{DOMAIN}:7400")
            iam.delete_user_policy(UserName=leaver.name, PolicyName="read")
            for address in replicas:
                leaver.await_answer(address, "denied", seconds=5)
        assert ids(settle()) == ids(before)
    figures["load while two writers were down"] = str(load)


def test_checks_go_on_while_the_replicas_are_drained(load):
    before = ids(settle())
    with load.without_retries(CA_FILE):
        for pod in replica_pods():
            name = pod["metadata"]["name"]
            eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}}
            path = f"/api/v1/namespaces/writ/pods/{name}/eviction"
            # The disruption budget refuses the second eviction until a successor is ready.
            eventually(
                partial(sh, f"kubectl create --raw {path} -f - <<< '{json.dumps(eviction)}'")
            )
        assert len(before - ids(settle())) == 2


def test_the_sidecar_answers_its_application_and_leaves_with_it():
    user = User("writ", "shop")
    sh(blocks(CHART / "README.md", "A replica as a sidecar")[0], cwd=CHART.parent)
    check = f"""
        kubectl exec deployment/shop -c shop -- busybox sh -c 'wget -qO- "$@" "$CHECK_URL"' - \
            --header 'Authorization: Bearer {user.key}' --post-data '{user.question}'
    """
    assert json.loads(sh(check))["allowed"]
    user.revoke()
    assert not json.loads(sh(check))["allowed"]
    sh("kubectl delete -f sidecar.yaml --cascade=foreground", cwd=CHART.parent)
    assert "fenced" not in sh("writ wait")
    settle()


@pytest.mark.parametrize(
    ("values", "message"),
    [
        ("writers.count=1", "could lose the quorum"),
        ("fullnameOverride=iam", "would replace all writers"),
        ("kek.key=missing", "cannot open the data"),
    ],
)
def test_an_upgrade_that_would_break_the_cluster_is_refused(values, message):
    with pytest.raises(AssertionError, match=message):
        upgrade(values)


def test_a_deleted_leader_returns_as_the_same_member(load):
    before = settle()
    with load.without_retries(CA_FILE):
        delete(f"pod/{leader_pod(before)}")
        assert ids(settle()) == ids(before)
    assert_nothing_lost(load)


def test_a_writer_that_loses_its_volume_joins_as_a_new_member(load):
    before = settle()
    with load:
        # The first seed is the writer most likely to found a second cluster.
        delete("pvc/data-writ-writer-0 pod/writ-writer-0")
        after = settle()
    assert after["cluster_id"] == before["cluster_id"]
    assert len(ids(after) - ids(before)) == 1
    (old,) = ids(before) - ids(after)
    assert f"may still serve: node {old}" in sh("! writ wait --timeout 1s 2>&1")
    sh(f"writ node remove {old} --stopped")
    assert "may still serve" not in sh("writ wait 2>&1")
    assert_nothing_lost(load)


def test_replicas_scale_to_three_and_back(load):
    with load:
        upgrade("replicas.count=3")
        settle(replicas=3)
        upgrade("replicas.count=2")
        await_pods(5)
        # A replica that left only by eviction would be fenced for a minute.
        assert "fenced" not in sh("writ wait")
        settle()
    assert_nothing_lost(load)


def test_a_rolling_upgrade_fails_no_call(load):
    before = load.reconnects
    with load.without_retries(CA_FILE):
        # Without eviction, the old replica must leave by itself while the writers restart.
        upgrade("image.tag=next,replicas.evictAfterSeconds=0")
        settle()
    # A node that closed an idle connection without notice would fail a call only now and then.
    assert load.reconnects > before
    assert images() == {"localhost/writ:next"}
    assert_nothing_lost(load)


def test_writers_scale_to_five(load):
    with load:
        upgrade("writers.count=5,replicas.evictAfterSeconds=15")
        settle(writers=5)
    assert_nothing_lost(load)


def test_a_replica_that_dies_without_leaving_is_evicted(load):
    replica = replica_pods()[0]
    container = replica["status"]["containerStatuses"][0]["containerID"].split("//")[1]
    # A stopped process cannot handle SIGTERM.
    sh(f"ctr -n k8s.io task kill --signal SIGSTOP {container}")
    delete(f"pod/{replica['metadata']['name']}", "--grace-period=1")
    settle(writers=5)
    assert_nothing_lost(load)


def test_a_writer_is_removed_as_the_readme_says(load):
    nodes = settle(writers=5)["nodes"]
    (last,) = (node for node in nodes if node["grpc_address"].startswith("writ-writer-4."))
    sh(f"writ node remove {last['node']} --endpoint {WRITERS[0]}:7401")
    upgrade("writers.count=4,writers.removedDownTo=4")
    sh("kubectl delete pvc data-writ-writer-4")
    settle(writers=4)
    assert "may still serve" not in sh("writ wait 2>&1")
    assert_nothing_lost(load)


def test_rendered_manifests_cannot_replace_the_generated_key():
    with pytest.raises(AssertionError, match="immutable"):
        sh(f"helm template writ {CHART} -s templates/secrets.yaml | kubectl apply -f -")


def test_a_reinstall_with_tls_and_a_referenced_key_keeps_the_data(load, monkeypatch):
    before = settle(writers=4)
    uninstall()
    sh(f"""
        kubectl delete secret writ-kek
        kubectl create secret generic own-kek --from-file=kek
        openssl req -x509 -newkey rsa:2048 -nodes -keyout tls.key -out tls.crt -subj /CN=writ \
            -addext subjectAltName=DNS:writ.{DOMAIN}
        kubectl create secret tls api --cert tls.crt --key tls.key
        helm install writ {CHART} --wait --set writers.count=4,replicas.evictAfterSeconds=15 \
            --set kek.existingSecret=own-kek,tls.existingSecret=api
    """)
    assert settle(writers=4)["cluster_id"] == before["cluster_id"]
    monkeypatch.setenv("AWS_CA_BUNDLE", str(Path.home() / "tls.crt"))
    load.assert_stored_at(f"https://writ.{DOMAIN}:7400")


def test_a_scheduled_backup_restores_the_cluster_after_all_volumes_are_lost(load, sandbox):
    restore = restore_manifest(without="bucket")
    claim = next(yaml.safe_load_all(restore)) | {"metadata": {"name": "writ-backups"}}
    (Path.home() / "claim.yaml").write_text(json.dumps(claim))
    (Path.home() / "backups.yaml").write_text(values_in(CHART / "README.md", "Backups"))
    sh(f"kubectl create -f claim.yaml; helm upgrade writ {CHART} --reuse-values -f backups.yaml")
    backups = eventually(lambda: sh(f"ls {sandbox}/kubernetes/volumes/*/*.backup")).split()
    lose_volumes_and_restore(restore.replace("BACKUP_FILE", Path(backups[0]).name), load)


def test_the_archive_restores_the_cluster_after_all_volumes_are_lost(load):
    upgrade("archive.existingClaim=writ-backups")
    with load:
        settle()
    sh("writ wait --stage archived")
    restore = restore_manifest(without="bucket")
    lose_volumes_and_restore(restore.replace("/backups/BACKUP_FILE", "--archive=/backups"), load)


def lose_volumes_and_restore(manifest: str, load: Load) -> None:
    uninstall()
    sh("kubectl delete pvc -l app.kubernetes.io/instance=writ")
    (Path.home() / "restore.yaml").write_text(manifest)
    sh(blocks(CHART / "README.md", "Restore a backup")[0])
    sh(f"helm install writ {CHART} --set kek.existingSecret=own-kek,{PLAINTEXT} --wait")
    connect("writ")
    sh("writ node confirm-old-stopped")
    settle()
    assert profile() == "production"
    assert_nothing_lost(load)


def test_three_releases_form_one_cluster_with_the_documented_values():
    (Path.home() / "region.yaml").write_text(values_in(DEPLOYMENT, "Run in several regions"))
    secrets = blocks(CHART / "README.md", "Secrets")[0].replace("-n writ", "-n $region")
    sh(f"""
        helm uninstall writ --ignore-not-found
        for region in east west north; do
            kubectl create namespace $region
            {secrets}
            helm install writ {CHART} -n $region -f region.yaml \
                --set region=$region,replicas.count=1,{PLAINTEXT}
        done
        kubectl -n east rollout status statefulset/writ-writer
    """)
    create_account("east")
    regions = {node["region"] for node in healthy(writers=3, replicas=3)["nodes"]}
    assert regions == {"east", "west", "north"}


def test_a_region_of_persistent_replicas_restarts_while_it_is_cut_off():
    (Path.home() / "south.yaml").write_text(values_in(DEPLOYMENT, "A region of replicas only"))
    sh(f"""
        kubectl create namespace south
        kubectl config set-context --current --namespace south
        kubectl create secret generic own-bootstrap --from-file=secret
        helm install writ {CHART} -f south.yaml --set replicas.resources.requests.cpu=100m --wait
        helm test writ
    """)
    before = healthy(writers=3, replicas=5)
    user = User("east", "traveller")
    url = "https://writ-read.south.svc.cluster.local:7400"
    assert boto3.client("sts", endpoint_url=url, verify=str(CA_FILE)).get_caller_identity()
    upgrade(PLAINTEXT)
    await_pods(2)
    user.await_answer("writ-read.south.svc.cluster.local", "allowed")
    replica = "writ-replica-0.writ-replica-peers.south.svc.cluster.local"
    # Pod addresses rise, so the range holds this region's pods and their successors.
    first = min(ip_address(pod["status"]["podIP"]) for pod in pods())
    with cut_off(*(f"-m iprange --{end}-range {first}-10.244.0.254" for end in ("src", "dst"))):
        delete("pod/writ-replica-0")
        user.await_answer(replica, "unavailable")
    user.await_answer(replica, "allowed")
    await_pods(2)
    assert ids(healthy(writers=3, replicas=5)) == ids(before)


def test_an_upgrade_from_the_release_fails_no_call_and_keeps_the_profile(figures):
    install_alone("released", unpack_released_chart(RELEASE, Path.home()))
    before = settle(replicas=2)
    with load_on("released") as load:
        upgrade(PLAINTEXT)
        settle(replicas=2)
        assert images() == {f"localhost/writ:{VERSION}"}
        assert profile() == "production"
        helm_upgrade(f"--reset-values --set {PLAINTEXT}")
        assert settle()["cluster_id"] == before["cluster_id"]
        assert profile() == "production"
    figures["load during the upgrade"] = str(load)
    assert_nothing_lost(load)


def test_a_cluster_with_a_deadline_for_all_rolls_stops_and_returns():
    install_alone("deadline", CHART, values_in(CHART / "README.md", "A deadline for all"))
    settle()
    with load_on("deadline"):
        upgrade("image.tag=next")
        before = settle()
    user = User("deadline", "ada")
    survivor = "writ-writer-0.writ-peers.deadline.svc.cluster.local"
    with lost("writ-writer-1", "writ-writer-2"):
        user.await_answer(survivor, "unavailable")
        sh("kubectl wait --for=condition=Ready=false pod/writ-writer-0")
        emergency = blocks(CHART / "README.md", "An emergency")[0]
        sh(emergency.replace("-n writ", "-n deadline"))
        user.await_answer("writ.deadline.svc.cluster.local", "allowed")
        sh(f"kubectl exec writ-writer-0 -- writ node serve-stale --end --data-dir {DATA}")
        user.await_answer(survivor, "unavailable")
        # All writers get new addresses, and must find each other while none is ready.
        delete("pod/writ-writer-0")
    assert ids(settle()) == ids(before)
    user.await_answer("writ-read.deadline.svc.cluster.local", "allowed")


def test_static_replicas_restart_without_any_writer_and_scale_down():
    install_alone("static", CHART, values_in(CHART / "README.md", "Static replicas"))
    before = settle()
    user = User("static", "ada")
    sh("""
        kubectl scale statefulset/writ-writer --replicas=0
        kubectl wait --for=delete pod -l app.kubernetes.io/component=writer --timeout=2m
    """)
    delete("pod writ-replica-0 writ-replica-1")
    await_pods(2)
    user.await_answer("writ-read.static.svc.cluster.local", "allowed")
    sh("kubectl scale statefulset/writ-writer --replicas=3")
    assert ids(settle()) == ids(before)

    upgrade("replicas.count=1")
    await_pods(4)
    (last,) = (it for it in before["nodes"] if it["grpc_address"].startswith("writ-replica-1."))
    sh(f"kubectl delete pvc data-writ-replica-1; writ node remove {last['node']} --stopped")
    settle(replicas=1)
    assert "may still serve" not in sh("writ wait 2>&1")


class User:
    """A user that checks its own access with an API key, which a replica verifies by itself."""

    def __init__(self, namespace: str, name: str):
        self.name = name
        url = f"http://writ.{namespace}.svc.cluster.local:7400/~all/"
        self.iam = boto3.client("iam", endpoint_url=url)
        arn = self.iam.create_user(UserName=name)["User"]["Arn"]
        read = json.dumps(POLICY)
        for policy, text in {
            "read": read,
            "check": read.replace("s3:GetObject", "writ:Check"),
        }.items():
            self.iam.put_user_policy(UserName=name, PolicyName=policy, PolicyDocument=text)
        self.key = sh(f"writ api-key create --user {name}")
        self.question = json.dumps({"principal": arn, "action": "s3:GetObject", "resource": "*"})
        sh("writ wait")

    def revoke(self) -> None:
        self.iam.delete_user_policy(UserName=self.name, PolicyName="read")

    def check_at(self, host: str) -> str:
        headers = {"Authorization": f"Bearer {self.key}"}
        request = urllib.request.Request(
            f"http://{host}:7400/v1/check", self.question.encode(), headers
        )
        try:
            with urllib.request.urlopen(request, timeout=15) as reply:
                return "allowed" if json.load(reply)["allowed"] else "denied"
        except urllib.error.HTTPError as error:
            if error.code != 503:
                raise
            return "unavailable"

    def await_answer(self, host: str, expected: str, seconds: float = 120) -> None:
        def check() -> None:
            assert self.check_at(host) == expected

        eventually(check, seconds)


@contextlib.contextmanager
def cut_off(*matches: str) -> Iterator[None]:
    """Drops the matching packets between pods. The tests and the kubelet still reach every pod."""
    for match in matches:
        sh(f"iptables -I FORWARD {match} -j DROP")
    try:
        yield
    finally:
        for match in matches:
            sh(f"iptables -D FORWARD {match} -j DROP")


@contextlib.contextmanager
def lost(*names: str) -> Iterator[None]:
    """Ends pods as the loss of their machines would: in silence, and without a successor."""

    def states() -> list[dict]:
        return [pod["status"] for pod in pods() if pod["metadata"]["name"] in names]

    def are_pending() -> None:
        assert [state["phase"] for state in states()] == ["Pending"] * len(names)

    addresses = ",".join(state["podIP"] for state in states())
    sh("kubectl cordon sandbox")
    try:
        with cut_off(f"-s {addresses}", f"-d {addresses}"):
            delete(f"pod {' '.join(names)}", "--grace-period=1")
            eventually(are_pending)
            yield
            are_pending()
    finally:
        sh("kubectl uncordon sandbox")


def install_alone(namespace: str, chart: Path, values: str = "") -> None:
    """Deletes the other releases first, because the node has no CPU for the requests of more."""
    # Some released charts lack the value, and all of them serve plain HTTP.
    plaintext = "tls: {allowPlaintext: true}\n" if chart == CHART else ""
    (Path.home() / "values.yaml").write_text(values + plaintext)
    if releases := json.loads(sh("helm list --all-namespaces -o json")):
        sh(f"kubectl delete namespace {' '.join(each['namespace'] for each in releases)}")
    sh(f"""
        kubectl create namespace {namespace}
        kubectl config set-context --current --namespace {namespace}
        helm install writ {chart} -f values.yaml --wait
    """)
    create_account(namespace)


def load_on(namespace: str) -> Load:
    write, read = (f"{name}.{namespace}.svc.cluster.local" for name in ("writ", "writ-read"))
    return Load(f"http://{write}:7400", f"http://{read}:7400", f"{read}:7401")


def create_account(namespace: str) -> None:
    writ = f"kubectl -n {namespace} exec writ-writer-0 -- writ"
    use_key(sh(f"{writ} account create 123456789012 --as-node {DATA} --endpoint 127.0.0.1:7401"))
    connect(namespace)


def connect(namespace: str) -> None:
    """Points the `writ` command at another cluster. A restore changes the CA in a namespace."""
    context = f"{namespace}-{os.urandom(4).hex()}"
    sh(f"""
        kubectl -n {namespace} exec writ-writer-0 -- writ node ca {DATA} > ca.pem
        writ context add {context} --ca-file ca.pem --no-discover \
            --endpoint writ.{namespace}.svc.cluster.local:7401
        writ context use {context}
    """)


def uninstall() -> None:
    """`helm uninstall --wait` can fail before its timeout, while the writers still stop."""

    def is_gone() -> None:
        assert pods() == []

    sh("helm uninstall writ")
    eventually(is_gone)


def upgrade(values: str) -> None:
    helm_upgrade(f"--reuse-values --set {values}")


def helm_upgrade(options: str) -> None:
    sh(f"helm upgrade writ {CHART} {options} --wait --timeout 8m", seconds=540)


def delete(objects: str, options: str = "") -> None:
    """Deletes objects, and waits until each is gone or has a successor with its name.

    kubectl 1.34 waits by name. If a StatefulSet replaces a pod just before kubectl starts to watch
    it, kubectl waits a week for the deletion of the successor.
    """

    def uids() -> set[str]:
        columns = "--no-headers -o custom-columns=:metadata.uid"
        return set(sh(f"kubectl get {objects} --ignore-not-found {columns}", seconds=60).split())

    def are_gone() -> None:
        assert not old & uids(), f"{objects} did not end"

    old = uids()
    sh(f"kubectl delete {objects} {options} --wait=false", seconds=60)
    eventually(are_gone)


def pods() -> list[dict]:
    return json.loads(sh("kubectl get pods -l app.kubernetes.io/component -o json"))["items"]


def replica_pods() -> list[dict]:
    return [pod for pod in pods() if "replica" in pod["metadata"]["name"]]


def images() -> set[str]:
    return {pod["spec"]["containers"][0]["image"] for pod in pods()}


def await_pods(count: int) -> None:
    """Waits for exactly `count` pods, all ready. No container may have crashed."""

    def check() -> list[dict]:
        found = [pod["status"].get("containerStatuses", [{}])[0] for pod in pods()]
        assert [container.get("ready") for container in found] == [True] * count
        return found

    assert [each["lastState"] for each in eventually(check) if each["restartCount"]] == []


def settle(writers: int = 3, replicas: int = 2) -> dict:
    await_pods(writers + replicas)
    return healthy(writers, replicas)


def leader_pod(status: dict) -> str:
    (leader,) = (node for node in status["nodes"] if node["node"] == status["leader"])
    return leader["grpc_address"].split(".")[0]


def assert_nothing_lost(load: Load) -> None:
    sh("writ wait")
    for pod in pods():
        load.assert_stored_at(f"http://{pod['status']['podIP']}:7400")


def keep_pod_logs() -> None:
    """Hard-links each container's log, because the kubelet deletes it with the pod."""
    while True:
        with contextlib.suppress(FileNotFoundError):
            for log in LOGS.glob("pods/*/*/*.log"):
                with contextlib.suppress(FileExistsError):
                    os.link(log, LOGS / "_".join(log.parts[-3:]))
        time.sleep(1)
