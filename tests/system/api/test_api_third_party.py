# SPDX-License-Identifier: MIT
"""Standard tools accept the OpenAPI document, and a client that one of them generates works. They come from npm."""
import json
import os
import pathlib
import shutil
import subprocess

import pytest

from lib.env import BIN, ROOT
from lib.namespace import host_network
from lib.native_api import Native
from lib.replication import SMALL

pytestmark = pytest.mark.full


def run(directory, *argv, **env):
    done = subprocess.run(argv, cwd=directory, env=os.environ | env, capture_output=True, text=True, timeout=1200,
                          check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.fixture(scope="module")
def project(tmp_path_factory):
    directory = tmp_path_factory.mktemp("third-party") / "project"
    shutil.copytree(pathlib.Path(__file__).with_name("third_party"), directory)
    with host_network():
        if not shutil.which("npm"):
            run(directory, f"{ROOT}/deploy/packages/install", "console")
        run(directory, "npm", "ci", "--prefer-offline", "--ignore-scripts", "--no-audit", "--no-fund")
    (directory / "openapi.json").write_text(run(directory, f"{BIN}/ashlar-gateway", "--openapi"))
    return directory


def test_a_validator_accepts_the_document(project):
    run(project, "node", "-e", "require('@apidevtools/swagger-parser').validate('openapi.json')")


def test_a_generated_client_provisions_publishes_replicates_and_deletes(project, make_cluster, tmp_path):
    run(project, "node_modules/.bin/openapi-ts", "--input", "./openapi.json", "--output", "api")
    run(project, "node_modules/.bin/tsc", "--strict", "--target", "es2022", "--module", "commonjs", "flow.ts")
    options = (*SMALL, "--secure", "--gateway", "--sdr", "1")
    main, dr = make_cluster(*options, "--targets", "1"), make_cluster(*options)
    for name in ("sds1", "sds2", "sds3"):
        with (tmp_path / f"{name}.img").open("wb") as disk:
            disk.truncate(2 << 30)
    apis = {"MAIN": Native(main), "DR": Native(dr)}
    env = {f"{name}_URL": api.url for name, api in apis.items()} | {
        f"{name}_TOKEN": api.token for name, api in apis.items()}
    assert json.loads(run(project, "node", "flow.js", DISKS=str(tmp_path), **env)) == [3, True, "served", 8 << 20]
    for api in apis.values():
        assert [pool["name"] for pool in api.all("/pools")] == ["pool1"] and len(api.all("/devices")) == 3
        assert not any(api.all(path) for path in ("/volumes", "/targets", "/replication-groups", "/peers"))
