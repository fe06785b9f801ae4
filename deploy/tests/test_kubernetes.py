"""Installs the chart on a real Kubernetes and disrupts it under load. The tests run in order."""

import contextlib
import json
import os
import re
import threading
import time
from pathlib import Path

import boto3
import pytest
import yaml
from load import Load
from support import (
    CHART,
    DEPLOY,
    LOGS,
    ROOT,
    VERSION,
    blocks,
    build_image,
    eventually,
    healthy,
    ids,
    import_program,
    run_tour,
    sh,
    start_docker,
    use_key,
)

DATA = "/var/lib/writ/data"
DOMAIN = "writ.svc.cluster.local"
WRITERS = [f"writ-writer-{number}.writ-peers.{DOMAIN}" for number in range(3)]


@pytest.fixture(scope="module", autouse=True)
def kubernetes(sandbox, figures):
    docker = start_docker(sandbox, "--bridge=none --iptables=false")
    figures["image size"] = build_image(f"localhost/writ:{VERSION}")
    import_program("localhost/pause:1", "busybox", "sleep", "inf")
    sh(f"docker tag localhost/writ:{VERSION} localhost/writ:next")
    sh("docker save -o images.tar localhost/writ localhost/pause")
    docker.terminate()
    docker.wait()
    sh(f"""
        {DEPLOY}/tests/kubernetes-node images.tar
        kubectl create namespace writ
        kubectl label namespace writ pod-security.kubernetes.io/enforce=restricted
        kubectl config set-context --current --namespace writ
    """)
    threading.Thread(target=keep_pod_logs, daemon=True).start()
    yield
    sh(f"kubectl get pods,pvc,events -o wide > {LOGS}/objects.log")


@pytest.fixture(scope="module")
def load(figures):
    read = f"writ-read.{DOMAIN}"
    load = Load(f"http://writ.{DOMAIN}:7400", f"http://{read}:7400", f"{read}:7401")
    yield load
    figures["load"] = str(load)


def test_helm_install_and_its_notes_give_a_working_cluster(figures):
    started = time.monotonic()
    notes = sh(f"helm install writ {CHART}").split("NOTES:")[1]
    sh("\n".join(line for line in notes.splitlines() if line.startswith("    ")))
    use_key((Path.home() / "root.env").read_text())
    caller = boto3.client("sts", endpoint_url=f"http://writ.{DOMAIN}:7400").get_caller_identity()
    figures["helm install to first answer"] = f"{time.monotonic() - started:.1f} s"
    assert caller["Account"] == "123456789012"
    sh(blocks(CHART / "README.md", "Connect")[0])
    settle()
    sh("helm test writ")


def test_the_readme_tour_works():
    run_tour([f"{writer}:7400" for writer in WRITERS])


def test_the_api_server_accepts_the_optional_values():
    sh(f"""
        helm template other {CHART} -f {DEPLOY}/tests/values.yaml --set podMonitor.enabled=false |
            kubectl create --dry-run=server --validate=strict -f -
    """)


def test_a_deleted_leader_returns_as_the_same_member(load):
    before = settle()
    with load:
        sh(f"kubectl delete pod {leader_pod(before)}")
        assert ids(settle()) == ids(before)
    assert_nothing_lost(load)


def test_a_writer_that_loses_its_volume_joins_as_a_new_member(load):
    before = settle()
    with load:
        # The first seed is the writer most likely to found a second cluster.
        sh("kubectl delete pvc/data-writ-writer-0 pod/writ-writer-0")
        after = settle()
    assert after["cluster_id"] == before["cluster_id"]
    assert len(ids(after) - ids(before)) == 1
    assert_nothing_lost(load)


def test_replicas_scale_to_three_and_back(load):
    with load:
        upgrade("replicas.count=3")
        settle(replicas=3)
        upgrade("replicas.count=1")
        await_pods(4)
        # A replica that left only by eviction would block this wait for a minute.
        sh("writ wait")
        settle()
    assert_nothing_lost(load)


def test_a_rolling_upgrade_fails_no_call(load):
    with load:
        # Without eviction, the old replica must leave by itself while the writers restart.
        upgrade("image.tag=next,replicas.evictAfterSeconds=0")
        settle()
    assert {pod["spec"]["containers"][0]["image"] for pod in pods()} == {"localhost/writ:next"}
    assert_nothing_lost(load)


def test_writers_scale_to_five(load):
    with load:
        upgrade("writers.count=5,replicas.evictAfterSeconds=15")
        settle(writers=5)
    assert_nothing_lost(load)


def test_a_replica_that_dies_without_leaving_is_evicted(load):
    (replica,) = (pod for pod in pods() if "replica" in pod["metadata"]["name"])
    container = replica["status"]["containerStatuses"][0]["containerID"].split("//")[1]
    # A stopped process cannot handle SIGTERM.
    sh(f"ctr -n k8s.io task kill --signal SIGSTOP {container}")
    sh(f"kubectl delete pod {replica['metadata']['name']} --grace-period=1")
    settle(writers=5)
    assert_nothing_lost(load)


def test_a_writer_is_removed_as_the_readme_says(load):
    nodes = settle(writers=5)["nodes"]
    (last,) = (node for node in nodes if node["grpc_address"].startswith("writ-writer-4."))
    sh(f"writ node remove {last['node']} --endpoint {WRITERS[0]}:7401")
    upgrade("writers.count=4")
    sh("kubectl delete pvc data-writ-writer-4")
    settle(writers=4)
    assert_nothing_lost(load)


def test_rendered_manifests_cannot_replace_the_generated_key():
    with pytest.raises(AssertionError, match="immutable"):
        sh(f"helm template writ {CHART} -s templates/secrets.yaml | kubectl apply -f -")


def test_a_reinstall_with_tls_and_a_referenced_key_keeps_the_data(load, monkeypatch):
    before = settle(writers=4)
    sh(f"""
        helm uninstall writ --cascade foreground --wait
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
    restore = (DEPLOY / "helm/restore.yaml").read_text()
    claim = restore.split("---")[0].replace("data-writ-writer-0", "writ-backups")
    writers = yaml.safe_load(values_in(CHART / "README.md"))["writers"]
    (Path.home() / "claim.yaml").write_text(claim)
    (Path.home() / "backups.yaml").write_text(yaml.dump({"writers": writers}))
    sh(f"kubectl create -f claim.yaml; helm upgrade writ {CHART} --reuse-values -f backups.yaml")
    backups = eventually(lambda: sh(f"ls {sandbox}/kubernetes/volumes/*/*.backup")).split()
    sh("""
        helm uninstall writ --cascade foreground --wait
        kubectl delete pvc -l app.kubernetes.io/instance=writ
    """)
    (Path.home() / "restore.yaml").write_text(restore.replace("BACKUP_FILE", Path(backups[0]).name))
    sh(blocks(CHART / "README.md", "Restore a backup")[0])
    sh(f"helm install writ {CHART} --set kek.existingSecret=own-kek --wait")
    connect("writ")
    settle()
    assert_nothing_lost(load)


def test_three_releases_form_one_cluster_with_the_documented_values():
    (Path.home() / "region.yaml").write_text(values_in(ROOT / "docs/operate/deployment.md"))
    secrets = blocks(CHART / "README.md", "Secrets")[0].replace("-n writ", "-n $region")
    sh(f"""
        helm uninstall writ
        for region in east west north; do
            kubectl create namespace $region
            {secrets}
            helm install writ {CHART} -n $region -f region.yaml --set region=$region
        done
        kubectl -n east rollout status statefulset/writ-writer
    """)
    writ = "kubectl -n east exec writ-writer-0 -- writ"
    use_key(sh(f"{writ} account create 123456789012 --as-node {DATA} --endpoint 127.0.0.1:7401"))
    connect("east")
    regions = {node["region"] for node in healthy(writers=3, replicas=3)["nodes"]}
    assert regions == {"east", "west", "north"}


def values_in(document: Path) -> str:
    return re.search(r"```yaml\n(.*?)```", document.read_text(), re.DOTALL)[1]


def connect(namespace: str) -> None:
    """Points the `writ` command at another cluster."""
    sh(f"""
        kubectl -n {namespace} exec writ-writer-0 -- writ node ca {DATA} > ca.pem
        writ context add {namespace} --ca-file ca.pem --no-discover \
            --endpoint writ.{namespace}.svc.cluster.local:7401
        writ context use {namespace}
    """)


def upgrade(values: str) -> None:
    sh(f"helm upgrade writ {CHART} --reuse-values --set {values} --wait --timeout 8m")


def pods() -> list[dict]:
    return json.loads(sh("kubectl get pods -l app.kubernetes.io/component -o json"))["items"]


def await_pods(count: int) -> None:
    """Waits for exactly `count` pods, all ready. No container may have crashed."""

    def check() -> list[dict]:
        found = [pod["status"].get("containerStatuses", [{}])[0] for pod in pods()]
        assert [container.get("ready") for container in found] == [True] * count
        return found

    assert [each["lastState"] for each in eventually(check) if each["restartCount"]] == []


def settle(writers: int = 3, replicas: int = 1) -> dict:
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
