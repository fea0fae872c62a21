# SPDX-License-Identifier: MIT
"""Failover from a dead node, step by step: a real cluster, Kubernetes' objects in memory and a manual clock."""
import concurrent.futures
import itertools
import threading

import pytest

from lib.csi.api_server import ATTACHMENTS, NODES, PODS, ApiServer
from lib.csi.driver import Controller, Pod, capability, load, retried, volume_id
from lib.csi.host import NEEDS_ROOT, read, write
from lib.wait import wait_until

AFTER, STEP = 30, 5
numbers = itertools.count()


class Scene:
    """The node `a` has volumes. `b` and `c` are bystanders."""

    def __init__(self, csi, node=None):
        self.csi, self.now, self.volumes = csi, 0, {}
        self.node = node or csi.add_node(f"a{next(numbers)}")
        self.api = ApiServer(self.node.name, "b", "c")
        self.api.before = self.check_order
        self.failover = self.new_replica()

    def new_replica(self):
        cluster = load("ashlar_csi.controller.cluster").Cluster(self.csi.cluster.env["ASHLAR_GATEWAY"],
                                                                self.csi.credentials, "kubernetes")
        return load("ashlar_csi.controller.failover").Failover(cluster, self.api, AFTER, lambda: self.now)

    def attach(self, *claims, **parameters):
        for claim in claims:
            self.volumes[claim] = self.volumes.get(claim) or self.csi.create(**parameters)
            self.csi.attach(self.volumes[claim], self.node.id)
            self.api.add_attachment(claim, self.volumes[claim].volume_id, self.node.id)

    def granted(self):
        return sorted(claim for claim, volume in self.volumes.items() if self.csi.nodes_of(volume))

    def check_order(self, method, path):
        """Nothing is released before its volumes are fenced."""
        item = self.api.objects.get(path)
        if method == "DELETE" and item:
            claims = [each["persistentVolumeClaim"]["claimName"] for each in item["spec"].get("volumes", [])
                      if "persistentVolumeClaim" in each] or [item["metadata"]["name"]]
            assert not set(claims) & set(self.granted())

    def run(self, seconds):
        for _ in range(seconds // STEP):
            self.now += STEP
            self.failover.attempt(self.failover.survey)

    def state(self):
        return self.granted(), self.api.names(ATTACHMENTS), self.api.names(PODS)


@pytest.fixture(autouse=True)
def patient_calls(monkeypatch):
    """A step of the manual clock must not fail, or return before its fence is confirmed, because the host is slow."""
    monkeypatch.setattr(load("ashlar_csi.controller.failover"), "CALL_SECONDS", 120)
    monkeypatch.setattr(load("ashlar_csi.controller.attachments"), "FENCE_WAIT_SECONDS", 120)


@pytest.fixture(name="scene")
def fixture_scene(csi, caplog):
    yield Scene(csi)
    assert not [record for record in caplog.get_records("call") if "event=bug" in record.message]


def unavailable():
    errors = load("ashlar_csi.errors")
    return errors.Failure(errors.Code.UNAVAILABLE, "cut off")


@pytest.mark.parametrize("transport", ["kernel", "nvme-tcp"])
def test_volumes_are_fenced_and_released_after_the_set_time(scene, transport):
    scene.attach("data", "log", "orphan", transport=transport)
    scene.api.add_pod("db", scene.node.name, "data", "log", {"configMap": {}})
    scene.api.add_pod("web", scene.node.name, {"emptyDir": {}})
    before = scene.state()
    for status, seconds in (("True", 2 * AFTER), ("False", 2 * AFTER), ("Unknown", AFTER), ("True", STEP),
                            ("Unknown", AFTER)):
        scene.api.set_ready(status, scene.node.name)
        scene.run(seconds)
        assert scene.state() == before
    scene.run(STEP)
    assert scene.state() == ([], [], ["web"])
    assert scene.api.objects[f"{NODES}/{scene.node.name}"]["status"]["volumesInUse"] == ["kubernetes.io/csi/other^1"]
    scene.csi.attach(scene.volumes["data"], scene.csi.add_node(f"b{next(numbers)}").id)


def test_time_counts_only_while_most_nodes_live_and_can_be_observed(scene):
    def cut_off(method, path):
        raise unavailable()
    scene.attach("data")
    for name in "xyz":  # nodes without the driver do not make a majority
        scene.api.add(NODES, name)
    scene.api.set_ready("Unknown", scene.node.name, "b")
    scene.run(3 * AFTER)
    scene.api.set_ready("True", "b")
    scene.run(AFTER)
    scene.api.before = cut_off
    scene.run(STEP)
    scene.api.before = scene.check_order
    scene.run(AFTER)
    scene.now += 10 * AFTER  # the controller was paused
    scene.run(AFTER)
    assert scene.granted() == ["data"]
    scene.run(STEP)
    assert scene.granted() == []


def test_pods_that_cannot_move_keep_their_volumes(scene):
    name = scene.node.name
    scene.attach("bare", "daemon", "foreign", "inline", "shared", "free", "job-v")
    scene.api.add_pod("bare", name, "bare", owner="")
    scene.api.add_pod("daemon", name, "daemon", owner="DaemonSet")
    scene.api.add_pod("foreign", name, "foreign", "of-another-driver")
    scene.api.add_pod("inline", name, "inline", {"iscsi": {}})
    scene.api.add_pod("sharing", name, "shared", "bare")
    scene.api.add_pod("job", name, "free", {"ephemeral": {}}, owner="Job")
    scene.api.set_ready("Unknown", name)
    scene.run(AFTER + STEP)
    kept = ["bare", "daemon", "foreign", "inline"]
    assert scene.state() == ([*kept, "shared"], [*kept, "shared"], [*kept, "sharing"])


def test_a_workload_with_a_foreign_handle_is_not_fenced_in_part(scene):
    scene.attach("data")
    scene.api.add_attachment("foreign", "11111111-1111-1111-1111-111111111111/5/abcdef01", scene.node.id)
    scene.api.add_pod("db", scene.node.name, "data", "foreign")
    scene.api.set_ready("Unknown", scene.node.name)
    scene.run(3 * AFTER)
    assert scene.state() == (["data"], ["data", "foreign"], ["db"])


def test_a_pod_with_a_finalizer_fails_on_a_deleted_node(scene):
    scene.attach("data")
    scene.api.add_pod("job", scene.node.name, "data", owner="Job")
    pod = scene.api.objects[f"{PODS}/job"]
    pod["metadata"]["finalizers"] = ["batch.kubernetes.io/job-tracking"]
    scene.api.objects[f"{NODES}/b"]["spec"] = {"taints": [{"key": "node.kubernetes.io/out-of-service"}]}
    scene.api.set_ready("Unknown", scene.node.name, "b")
    scene.run(STEP)
    del scene.api.objects[f"{NODES}/{scene.node.name}"]
    scene.run(AFTER)
    assert scene.state() == ([], [], ["job"]) and pod["status"]["phase"] == "Failed"


@pytest.mark.ci
def test_io_counts_only_where_it_may_be_the_nodes(scene, monkeypatch):
    """The rates are given: failed writes on a shared volume, and those of a namesake in another Kubernetes cluster."""
    csi, west = scene.csi, Controller(scene.csi.cluster, "--cluster-name", "west")
    theirs, shared = west.create(transport="nvme-tcp"), capability(mode="MULTI_NODE_MULTI_WRITER")
    west.attach(theirs, scene.node.name)
    scene.volumes["shared"] = csi.create(using=shared, transport="nvme-tcp")
    for node in (scene.node.id, "b"):
        csi.attach(scene.volumes["shared"], node, shared)
    scene.api.add_attachment("shared", scene.volumes["shared"].volume_id, scene.node.id)
    scene.attach("data")
    rows = [{"id": volume_id(each), "iops": 0, "errors_per_s": 5} for each in (theirs, scene.volumes["shared"])]
    monkeypatch.setattr(type(csi.api), "get_io_rates", lambda *args, **kwargs: {"sdcs": [], "volumes": rows})
    scene.api.set_ready("Unknown", scene.node.name)
    scene.run(3 * AFTER)
    assert scene.api.names(ATTACHMENTS) == ["shared"]


@pytest.mark.ci
@pytest.mark.parametrize("returns", [False, True], ids=["dead", "returned"])
def test_the_controller_dies_at_each_step(scene, returns):
    """A failover either has not touched the workload, or is completed by the next controller."""
    def crash(method, path):
        if next(requests) >= fatal:
            raise unavailable()
        scene.check_order(method, path)
    name, outcomes = scene.node.name, set()
    for fatal in itertools.count():
        scene.attach("data", "log")
        scene.api.add_pod("db", name, "data", "log")
        before = scene.state()
        scene.api.set_ready("Unknown", name)
        scene.run(AFTER)
        requests, scene.api.before = itertools.count(), crash
        scene.run(STEP)
        survived = next(requests) <= fatal
        scene.api.before, scene.failover = scene.check_order, scene.new_replica()
        scene.api.set_ready("True" if returns else "Unknown", name)
        scene.run(STEP if returns else AFTER + STEP)
        assert scene.state() == ([], [], []) or returns and scene.state() == before, fatal
        outcomes.add(scene.state() == before)
        scene.api.set_ready("True", name)
        scene.run(STEP)
        if survived:
            break
    assert fatal > 12 and outcomes == {False, returns}


def test_a_slow_replica_leaves_a_later_attachment_alone(scene):
    def overtake(method, path):
        if (method, path) == ("GET", f"{ATTACHMENTS}/data"):
            scene.api.before = scene.check_order
            scene.new_replica().survey()
            assert scene.state() == ([], [], [])
            scene.api.set_ready("True", scene.node.name)
            scene.attach("data")
            scene.api.add_pod("db", scene.node.name, "data")
    scene.attach("data")
    scene.api.add_pod("db", scene.node.name, "data")
    scene.api.set_ready("Unknown", scene.node.name)
    scene.api.before = overtake
    scene.run(2 * AFTER)
    assert scene.api.before == scene.check_order and scene.state() == (["data"], ["data"], ["db"])


@pytest.mark.full
def test_nothing_is_released_while_the_mdm_cannot_fence(scene, monkeypatch):
    def lose_leader(method, path):
        if (method, path) == ("GET", f"{ATTACHMENTS}/data"):
            scene.api.before = scene.check_order
            scene.csi.cluster.control("pause", "mdm")
    monkeypatch.undo()  # here the calls must run out of time
    cluster, leader = scene.csi.cluster, scene.csi.cluster.leader()
    scene.attach("data")
    scene.api.add_pod("db", scene.node.name, "data")
    scene.api.set_ready("Unknown", scene.node.name)
    scene.api.before = lose_leader
    try:
        scene.run(AFTER + STEP)
        assert scene.api.names(PODS) == ["db"] and scene.api.names(ATTACHMENTS) == ["data"]
    finally:
        cluster.control("resume", "mdm")
    cluster.control("kill", leader)
    wait_until("the failover", 60, lambda: scene.run(STEP) or not scene.api.names(ATTACHMENTS))
    assert retried(scene.state) == ([], [], [])
    cluster.control("start", leader)


@NEEDS_ROOT
@pytest.mark.ci
def test_a_node_that_still_does_io_is_left_alone(csi, host):
    def load_volume():
        while not done.is_set():
            write(host.path(pod.target), b"x" * 4096)
    scene, done = Scene(csi, host), threading.Event()
    scene.attach("data")
    del scene.api.objects[f"{ATTACHMENTS}/data"]["metadata"]["annotations"]  # the attacher has not yet written them
    pod = Pod(csi, host, scene.volumes["data"], capability()).start()
    scene.api.add_pod("db", host.name, "data")
    scene.api.set_ready("Unknown", host.name)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        running = pool.submit(load_volume)
        try:
            for _ in range(3 * AFTER // STEP):  # on the manual clock, one sample would otherwise span the whole wait
                wait_until("the rates", 20, lambda: any(row["id"] == host.client.sdc_id and row["iops"]
                                                        for row in csi.api.get_io_rates()["sdcs"]))
                scene.run(STEP)
            assert scene.state() == (["data"], ["data"], ["db"])
        finally:
            done.set()
        running.result()
    with host.path(pod.target).open("rb"):  # as the kubelet does, so that its number cannot pass to another device
        wait_until("the failover", 30, lambda: scene.run(STEP) or not scene.granted())
        with pytest.raises(OSError, match="Input/output error"):
            write(host.path(pod.target), b"y" * 4096)
    pod.stop()
    assert read(host.path(pod.start().target), 4096) == b"x" * 4096
    pod.stop()
