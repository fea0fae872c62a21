# SPDX-License-Identifier: MIT
"""Steps that the tests of storage and the cluster in the native API share."""
import pathlib

from lib.wait import wait_until

MIB = 1 << 20
TINY = ("--mdm", "1", "--device-size", "256MiB", "--pgs", "16")


def disk(cluster, name, size):
    path = pathlib.Path(cluster.dir, name)
    with path.open("wb") as file:
        file.truncate(size)
    return str(path)


def path_of(api, collection, name):
    return f"{collection}/{api.named(collection, name)['id']}"


def succeeds(api, outcome):
    operation = api.wait(outcome)
    assert (operation["state"], operation["percent"]) == ("succeeded", 100), operation


def wait_until_is(api, path, **wanted):
    wait_until(f"{path} to have {wanted}", 60, lambda: wanted.items() <= api.get(path).items())
