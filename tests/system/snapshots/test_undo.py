# SPDX-License-Identifier: MIT
"""A slip is undone with the command that the CLI prints, and questions are the user's choice."""
import pathlib
import re

import pytest

from lib.cluster import DevCluster
from lib.env import ROOT
from lib.native_api import Native
from lib.snapshots import MIB, assert_contents, attached, delete_everything, refused
from lib.tenants import Tenant, refusal, run_lines
from lib.terminal import run_on_terminal

pytestmark = pytest.mark.ci


@pytest.fixture(name="shared", scope="module")
def fixture_shared(tmp_path_factory):
    made = DevCluster(tmp_path_factory.mktemp("undo") / "cluster", "--secure", "--gateway", "--mdm", "1", "--sds", "2",
                      "--pgs", "16")
    yield made
    made.down()


@pytest.fixture(name="c")
def fixture_c(shared):
    run_lines(shared, "pool set pool1 --undelete-retention 0\npool set pool1 --undelete-purgeable on")
    yield shared
    for each in deleted(shared):
        shared.ashlar("volume", "purge", "--id", each["id"])
    delete_everything(shared)


def deleted(c):
    return c.ashlar("volume", "list-deleted")["deleted_volumes"]


def names(c):
    return sorted(c.ashlar("volume", "list", "--names")["volumes"])


def stamp(c, name):
    """Gives the volume contents that no other has, and returns them."""
    data = name.encode().ljust(MIB, b".")
    with attached(c, name) as disk:
        disk.pwrite(data, 0)
    return data


def create(c, name):
    c.ashlar("volume", "create", name, "--size", "1MiB")
    return stamp(c, name)


def guests(c):
    expected = {"template": create(c, "template")}
    run_lines(c, "snapshot create gold --volume template\nvolume clone gold vm1\nvolume clone gold vm2")
    expected |= {"gold": expected["template"], "vm1": stamp(c, "vm1"), "vm2": stamp(c, "vm2")}
    run_lines(c, "snapshot create vm1-nightly --volume vm1\nsnapshot create vm2-nightly --volume vm2")
    return expected | {"vm1-nightly": expected["vm1"], "vm2-nightly": expected["vm2"]}


def slip(c, line):
    done = c.run(*line.split())
    assert done.returncode == 0, done.stderr
    return done.stderr


def undo(c, notes):
    return slip(c, re.search("to undo, run `ashlar (.*?)`", notes)[1])


def typed(c, line, keys="", **env):
    return run_on_terminal([f"{c.bin}/ashlar", *line.split()], c.env | env, 60, keys)


def test_a_deleted_volume_returns(c):
    data = create(c, "mail")
    notes = slip(c, "volume delete mail")
    assert '"mail" is kept until' in notes and deleted(c)[0]["purgeable"]
    undo(c, notes)
    assert_contents(c, {"mail": data})


@pytest.mark.parametrize("line, said", [("undelete", '"mail" restored'), ("undelete --name post", '"post" restored'),
                                        ("purge", '"mail" purged')])
def test_a_volume_that_is_given_by_id_is_named(c, line, said):
    run_lines(c, "volume create mail --size 1MiB\nvolume delete mail")
    command = ("volume", *line.split(), "--id", deleted(c)[0]["id"])
    assert c.run(*command).stdout == f"volume {said}\n"
    assert refused(c, *command)


def test_a_whole_vtree_is_named_and_returns(c):
    expected = guests(c)
    notes = slip(c, "snapshot delete vm1-nightly --mode whole-vtree")
    assert not names(c) and all(f'"{name}"' in notes for name in expected)
    undo(c, notes)
    assert_contents(c, expected)
    assert c.ashlar("snapshot", "show", "vm2-nightly")["parent"] == "vm2"


@pytest.mark.parametrize("line", ["snapshot revert vm2-nightly --volume vm1", "snapshot revert vm2 --volume vm1",
                                  "volume copy vm2 vm1 --replace"])
def test_overwritten_data_returns_to_its_volume(c, line):
    expected = guests(c)
    with attached(c, "vm1") as disk:
        disk.pwrite(b"payroll!" * 512, 0)
    expected["vm1"] = b"payroll!" * 512 + expected["vm1"][4096:]
    notes = slip(c, line)
    assert_contents(c, {"vm1": expected["vm2"]})
    with attached(c, "vm1"):
        assert "unmap it first" in refused(c, "volume", "undelete", "--id", deleted(c)[0]["id"], "--in-place")
    notes = undo(c, notes)
    assert_contents(c, expected)
    assert names(c) == sorted(expected)
    undo(c, undo(c, notes))
    assert_contents(c, expected)
    slip(c, "snapshot revert vm1-nightly --volume vm1")
    assert_contents(c, {"vm1": expected["vm1-nightly"]})


def test_only_former_contents_go_back_in_place(c):
    create(c, "plain")
    slip(c, "volume delete plain")
    assert "omit --in-place" in refused(c, "volume", "undelete", "--id", deleted(c)[0]["id"], "--in-place")
    assert "needs --id" in refused(c, "volume", "undelete", "plain", "--in-place")
    assert "nothing of deletion 1" in refused(c, "volume", "undelete", "--deletion", 1)
    assert len(deleted(c)) == 1


def test_a_terminal_is_told_but_not_asked(c, tmp_path):
    run_lines(c, "volume create v --size 1MiB\nvolume map v sdc1")
    done = typed(c, "volume unmap v sdc1")
    assert done.returncode == 0 and "I/O errors" in done.stderr
    slip(c, re.search("`ashlar (.*?)`", done.stderr)[1])
    done = typed(c, "volume delete v --force --purge")
    assert (done.returncode, done.stdout) == (0, 'volume "v" deleted\n')
    assert 'the deletion of "v" cannot be undone' in done.stderr
    assert "overwrote" not in typed(c, f"mdm backup {tmp_path}/b").stderr
    assert f"overwrote the file {tmp_path}/b" in typed(c, f"mdm backup {tmp_path}/b").stderr


@pytest.mark.parametrize("options", ["--read-only --probe on --iops-limit 500 --bandwidth-limit 3MB/s",
                                     "--shared --iops-per-gib 20 --bandwidth-per-gib 2MiB/s",
                                     "--shared --iops-limit 0"])
def test_a_mapping_returns_with_its_options(c, options):
    def mappings():
        fields = ("read_only", "shared", "probe", "limits_given")
        return {each["sdc"]: [each[field] for field in fields] for each in c.ashlar("mapping", "list")["mappings"]}
    run_lines(c, "volume create v --size 1MiB")
    if "--shared" in options:
        run_lines(c, "sdc add other --guid 6f1c2d3e-0000-4000-8000-000000000001")
        run_lines(c, "volume map v other --shared --iops-limit 77")
    run_lines(c, f"volume map v sdc1 {options}")
    before = mappings()
    slip(c, re.search("`ashlar (.*?)`", typed(c, "volume unmap v sdc1").stderr)[1])
    assert mappings() == before
    run_lines(c, "volume delete v --force --purge")
    if "--shared" in options:
        run_lines(c, "sdc remove other")


def test_a_user_can_opt_in_to_questions(c):
    expected, line = guests(c), "snapshot delete vm1-nightly --mode whole-vtree"
    cluster = c.status()["cluster"]
    shown = f"{cluster['name']} ({cluster['uuid'][:8]})"
    assert re.search(rf"^Cluster +{re.escape(shown)}$", c.run("status").stdout, re.M)
    done = typed(c, line, "n\n", ASHLAR_CONFIRM="on")
    assert done.returncode == 1 and names(c) == sorted(expected)
    assert f"Cluster {shown}: " in done.stderr and all(f'"{name}"' in done.stderr for name in expected)
    assert typed(c, line, ASHLAR_CONFIRM="maybe").returncode == 2
    assert typed(c, "volume list", ASHLAR_CONFIRM="on").returncode == 0
    assert "cannot be undone" in typed(c, f"{line} --purge", "n\n", ASHLAR_CONFIRM="on").stderr
    assert typed(c, line, "y\n", ASHLAR_CONFIRM="on").returncode == 0 and not names(c)


def test_an_explicit_retention_is_a_promise(c):
    def setting():
        pool = c.ashlar("pool", "show", "pool1")
        return pool["undelete_retention_seconds"], pool["undelete_purgeable"]
    assert setting() == (86400, True)
    run_lines(c, "pool set pool1 --undelete-retention 2d --undelete-purgeable on")
    assert setting() == (2 * 86400, True)
    run_lines(c, "pool set pool1 --undelete-retention 2d\nvolume create v --size 1MiB")
    assert setting() == (2 * 86400, False)
    notes = slip(c, "volume delete v")
    assert "keeps its space" in notes and not deleted(c)[0]["purgeable"]
    undo(c, notes)


def test_a_tenant_undoes_within_its_quota_and_hands_over_nothing_deleted(c):
    t = Tenant(c, "shop", "2MiB", "--max-volumes", "1", "--max-snapshots", "1")
    run_lines(t.cli, "volume create first --size 2MiB")
    notes = slip(t.cli, "volume delete first")
    assert t.usage() == (0, 0, 0)
    run_lines(t.cli, "volume create second --size 2MiB")
    assert refusal(t.cli, "volume undelete first")[0] == "quota-exceeded"
    run_lines(t.cli, "volume delete second")
    undo(t.cli, notes)
    run_lines(t.cli, """snapshot create secret --volume first
        snapshot revert secret --volume first
        snapshot delete secret""")
    run_lines(c, "tenant release --volume first")
    assert [each["name"] for each in deleted(c)] == ["second"]
    run_lines(c, "security revoke --kind script shop-script\napi-key delete shop-key\ntenant delete shop")
    assert not deleted(c)


def test_a_tenant_that_pays_for_writable_snapshots_undoes_a_revert(c):
    t = Tenant(c, "cloud", "2MiB", "--max-volumes", "1", "--charge-snapshots", "on")
    run_lines(t.cli, "volume create v --size 2MiB\nsnapshot create s --volume v --read-only")
    assert "kept until" in undo(t.cli, slip(t.cli, "snapshot revert s --volume v"))
    assert t.usage() == (1, 1, 2)


@pytest.mark.parametrize(("name", "retention", "quota"), [("firm", "--undelete-retention 1d", 2),
                                                          ("lax", "--undelete-purgeable on", 1)])
def test_a_tenant_at_its_quota_undoes_a_revert(c, name, retention, quota):
    t = Tenant(c, name, "2MiB", "--max-volumes", "1", "--max-snapshots", str(quota))
    run_lines(c, f"pool set pool1 {retention}")
    run_lines(t.cli, "volume create v --size 2MiB\nsnapshot create s --volume v")
    notes = slip(t.cli, "snapshot revert s --volume v")
    assert refusal(t.cli, "snapshot create more --volume v")[0] == "quota-exceeded"
    undo(t.cli, undo(t.cli, notes))
    assert t.usage() == (1, quota, 2)


def test_the_api_says_what_its_operations_destroy(c):
    api = Native(c)
    operations = {each["operationId"]: (method, each) for path in api.document["paths"].values()
                  for method, each in path.items()}
    unexplained = [name for name, (method, each) in operations.items()
                   if method == "delete" and "x-destroys" not in each]
    assert not unexplained, "add these to a row of common/attr/destructive.c"
    table = pathlib.Path(ROOT, "common/attr/destructive.c").read_text()
    listed = " ".join(re.findall(r'^\t\{(?:"[a-z -]+"|NULL), "([A-Za-z ]+)", [A-Z]', table, re.M)).split()
    assert sorted(listed) == sorted(name for name, (_, each) in operations.items() if "x-destroys" in each)


def test_an_undeleted_volume_counts_in_its_quota_again(c):
    t = Tenant(c, "lab", "2MiB")
    run_lines(t.cli, "volume create v --size 2MiB")
    undo(t.cli, slip(t.cli, "volume delete v"))
    assert t.usage() == (1, 0, 2)
    assert refusal(t.cli, "volume create more --size 1MiB")[0] == "quota-exceeded"


def test_deleting_a_pool_purges_nothing_of_another(c):
    create(c, "mail")
    run_lines(c, "volume delete mail\npool create other\npool delete other")
    assert [each["name"] for each in deleted(c)] == ["mail"]
