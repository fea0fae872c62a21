# SPDX-License-Identifier: MIT
"""Idempotency keys: a repeat changes nothing and gets the first outcome, on any gateway and after any failover."""
import concurrent.futures
import itertools
import random
import threading
import uuid

import pytest
import requests

from lib.access import PASSWORD, create_user
from lib.cluster import DevCluster
from lib.gateway import SMALL, second_gateway
from lib.native_api import Native
from lib.wait import wait_until

MIB = 1 << 20


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    made = DevCluster(tmp_path_factory.mktemp("repeats") / "cluster", *SMALL, "--gateway", "--secure")
    yield made
    made.down()


@pytest.fixture(scope="module")
def api(cluster):
    return Native(cluster)


@pytest.fixture(scope="module")
def other(cluster):
    """The same user, with another session on another gateway."""
    return Native(cluster, second_gateway(cluster)[1])


def volume(api, name):
    return {"name": name, "pool_id": api.named("/pools", "pool1")["id"], "size_bytes": 8 * MIB}


class Keyed:
    """One request, to be sent any number of times."""

    def __init__(self, method, path, /, **body):
        self.method, self.path, self.key = method, path, str(uuid.uuid4())
        self.input = {"params": body} if method == "DELETE" else {"json": body}

    def __call__(self, api, replayed=None):
        response = api.raw(self.method, self.path, headers={"Idempotency-Key": self.key}, **self.input)
        assert replayed in (None, "Idempotent-Replayed" in response.headers), response.text
        return response.status_code, response.json()


def twice(api, other, method, path, /, **body):
    request = Keyed(method, path, **body)
    (status, first), (again, second) = request(api, replayed=False), request(other, replayed=True)
    assert status == again and status < 300 and first.get("id") == second.get("id"), (first, second)
    assert first.get("operation_id") == second.get("operation_id")
    return first


def test_every_kind_of_change_happens_once(cluster, api, other):
    made = twice(api, other, "POST", "/volumes", **volume(api, "once"))
    path = f"/volumes/{made['id']}"
    twice(api, other, "PATCH", path, name="renamed", labels={"a": "b"})
    snapshot = twice(api, other, "POST", f"{path}/actions/snapshot")
    group = Keyed("POST", "/volumes/actions/snapshot", members=[{"volume_id": each["id"]} for each in (made, snapshot)])
    assert group(api) == group(other)
    twice(api, other, "POST", f"{path}/actions/revert", source_id=snapshot["id"])
    assert len(api.all("/volumes", vtree_id=made["vtree_id"])) == 4
    mapping = twice(api, other, "POST", "/mappings", volume_id=made["id"], sdc_id=api.named("/sdcs", "sdc1")["id"])
    assert api.wait(twice(api, other, "DELETE", f"/mappings/{mapping['id']}"))["state"] == "succeeded"
    twice(api, other, "DELETE", path, mode="whole-vtree")
    assert len(api.all("/audit-records", action="volume_delete")) == 1
    user = twice(api, other, "POST", "/users", name="once", role="Monitor", password=PASSWORD)
    twice(api, other, "DELETE", f"/users/{user['id']}")
    server = twice(api, other, "POST", "/syslog-servers", address="127.0.0.1", port=cluster.ports.getsockname()[1])
    twice(api, other, "DELETE", f"/syslog-servers/{server['id']}")


def test_a_repeat_succeeds_after_its_preconditions_have_ended(api, other):
    create = Keyed("POST", "/volumes", **volume(api, "brief"))
    made = create(api)[1]
    path = f"/volumes/{made['id']}"
    grow, take = Keyed("PATCH", path, size_bytes=16 * MIB), Keyed("POST", f"{path}/actions/clone")
    assert grow(api)[0] == 200
    clone = take(api)[1]
    revert = Keyed("POST", f"/volumes/{clone['id']}/actions/revert", source_id=made["id"])
    assert revert(api)[0] == 200
    api.patch(path, size_bytes=32 * MIB)
    assert grow(other, replayed=True)[1]["size_bytes"] == 32 * MIB
    api.delete(path)
    assert take(other, replayed=True)[1]["id"] == clone["id"]
    assert revert(other, replayed=True)[0] == 200
    for request in (create, grow):
        status, body = request(other, replayed=True)
        assert (status, body["code"], body["id"]) == (410, "gone", made["id"])
    assert not api.all("/volumes", name="brief")
    assert Keyed("DELETE", path)(api, replayed=False)[0] == 404


def test_a_refused_patch_changes_nothing_and_can_be_repeated(api, other):
    path = f"/volumes/{api.post('/volumes', **volume(api, 'source'))['id']}"
    path = f"/volumes/{api.post(f'{path}/actions/clone')['id']}"
    mapping = api.post("/mappings", volume_id=path.split("/")[-1], sdc_id=api.named("/sdcs", "sdc1")["id"])
    patch = Keyed("PATCH", path, name="first", read_only=True)
    before = api.get(path)["etag"]
    assert patch(api)[0] >= 400 and patch(other)[0] >= 400
    assert api.get(path)["etag"] == before
    api.wait(api.delete(f"/mappings/{mapping['id']}"))
    status, body = patch(other)
    assert (status, body["name"], body["read_only"]) == (200, "first", True)
    api.patch(path, name="second")
    assert patch(api, replayed=True)[1]["name"] == "second"


def test_a_repeat_is_not_refused_for_the_etag_that_it_changed(api, other):
    made = api.post("/volumes", **volume(api, "matched"))
    headers = {"Idempotency-Key": str(uuid.uuid4()), "If-Match": made["etag"]}
    for client in api, other:
        assert client.call("PATCH", f"/volumes/{made['id']}", json={"name": "once", "labels": {"a": "b"}},
                           headers=headers)["name"] == "once"
    headers["Idempotency-Key"] = str(uuid.uuid4())
    assert api.raw("DELETE", f"/volumes/{made['id']}", headers=headers).status_code == 412


def test_a_key_belongs_to_one_request_of_one_caller(cluster, api):
    first = Keyed("POST", "/volumes", **volume(api, "mine") | {"size_bytes": 1})
    assert first(api)[0] == 400
    first.input = {"json": volume(api, "mine")}
    assert first(api)[0] == 201
    first.input = {"json": dict(reversed(first.input["json"].items()))}
    assert first(api, replayed=True)[0] == 201
    second, missing = Keyed("POST", "/volumes", **volume(api, "theirs")), Keyed("DELETE", "/volumes/999999")
    second.key = missing.key = first.key
    assert second(api)[1]["code"] == missing(api)[1]["code"] == "idempotency_key_reused"
    create_user(cluster, "bob", "Configure")
    assert second(Native(cluster, login=("bob", PASSWORD)), replayed=False)[0] == 201
    user = Keyed("POST", "/users", name="carol", role="Monitor", password=PASSWORD)
    assert user(api)[0] == 201
    user.input["json"]["password"] += "!"
    assert user(api)[0] == 422
    for second.key in ("", "k" * 256, "é"):
        assert second(api)[1]["field"] == "Idempotency-Key"


@pytest.mark.parametrize("path, secret, body", [("/api-keys", "key", {"name": "secret", "role": "Monitor"}),
                                                ("/join-tokens", "token", {"kind": "sds"})])
def test_a_repeat_has_no_secret(api, other, path, secret, body):
    request = Keyed("POST", path, **body)
    first, second = request(api)[1], request(other)[1]
    assert first[secret] and second[secret] is None and "only once" in second["note"]
    assert [item["id"] for item in api.all(path, **body)] == [first["id"]] == [second["id"]]


def test_simultaneous_attempts_agree(cluster, api, other):
    path = f"/volumes/{api.post('/volumes', **volume(api, 'raced'))['id']}"
    request = Keyed("POST", f"{path}/actions/snapshot")
    clients = [Native(cluster, each.url, token=each.token) for each in (api, other) * 3]
    with concurrent.futures.ThreadPoolExecutor(len(clients)) as threads:
        outcomes = {(status, body["id"]) for status, body in threads.map(request, clients)}
    assert outcomes == {(201, item["id"]) for item in api.all("/volumes", parent_id=path.split("/")[-1])}
    assert len(outcomes) == 1


@pytest.mark.ci
def test_200_creations_through_leader_and_gateway_kills(cluster, api, other):
    count, workers = 200, 4
    body, answers, failures = volume(api, ""), [], []
    changes = [Keyed("POST", "/volumes", **body | {"name": f"v{n}", "labels": {"run": "kills"}}) for n in range(count)]
    allowance, over = threading.Semaphore(0), threading.Event()

    def work(worker, clients):
        """Stays with the gateway that gets killed, and also repeats what has succeeded."""
        for request in changes[worker::workers]:
            allowance.acquire()
            ids = []
            for client in itertools.cycle(clients):
                if len(ids) == 2 or over.is_set():
                    break
                try:
                    status, answer = request(client)
                except requests.RequestException as error:
                    status, answer = 503, error
                assert status in (201, 503), answer
                (ids if status == 201 else failures).append(answer["id"] if status == 201 else answer)
            answers.append((request.input["json"]["name"], ids))

    rng = random.Random(1)
    with concurrent.futures.ThreadPoolExecutor(workers) as threads:
        running = [threads.submit(work, n, [Native(cluster, each.url, token=each.token) for each in (api, other)])
                   for n in range(workers)]
        try:
            for batch, victims in enumerate((["leader"], ["gateway"], ["leader", "gateway"], ["leader"], ["gateway"])):
                leader = wait_until("a leader", 60, cluster.leader)
                names = [leader if victim == "leader" else victim for victim in victims]
                goal = 40 * batch + rng.randrange(2, 10)
                allowance.release(40)
                wait_until("creations", 120, lambda goal=goal: len(answers) >= goal or any(
                    job.done() and job.result() for job in running), pause=0.002)
                cluster.control("kill", *names)
                cluster.control("start", *names)
            for job in running:
                job.result(180)
        finally:
            over.set()
            allowance.release(count)
    print(len(failures), "attempts failed")
    listed = {item["name"]: item["id"] for item in other.all("/volumes", labels="run=kills")}
    assert len(listed) == count and dict(answers) == {name: [id_, id_] for name, id_ in listed.items()}
    assert len([r for r in other.all("/audit-records", action="volume_add") if "kills" in r["detail"]]) == count
