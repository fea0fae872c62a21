# SPDX-License-Identifier: MIT
"""The MDM that `ashlar init` starts is closed to other hosts until it is secure."""
import os
import pathlib
import subprocess

import pytest

from lib.env import BIN
from lib.namespace import is_possible

# The route's source address decides whether the CLI comes from the MDM's host.
SCRIPT = """
ip link set lo up; ip address add 10.9.0.1 dev lo; ip address add 10.9.0.2 dev lo
come_from() { ip route replace table local local 10.9.0.1 dev lo src $1; }
start() { ashlar-mdm --name $1 --listen $2 --raft $2 --state-dir $1 --run-dir run $3 2>$1.log & }
create="ashlar system create --name c --timeout 30 --mdm m=10.9.0.1:6611/10.9.0.1:9011"
export ASHLAR_MDM=10.9.0.1 ASHLAR_CREDENTIALS=none
"""


def run(directory: pathlib.Path, script: str) -> str:
    if not is_possible():
        pytest.skip("it needs a network namespace")
    done = subprocess.run(["unshare", "--net", "--pid", "--kill-child", "sh", "-ec", SCRIPT + script], cwd=directory,
                          env={"PATH": f"{BIN}:/usr/sbin:/usr/bin"}, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          text=True, timeout=120, check=False)
    assert done.returncode == 0, done.stdout
    return done.stdout


def test_other_hosts_are_refused_until_security_is_enforced(tmp_path: pathlib.Path) -> None:
    output = run(tmp_path, """
        start m 10.9.0.1 --await-secure
        come_from 10.9.0.2; if $create; then exit 1; fi
        come_from 10.9.0.1; $create
        come_from 10.9.0.2; if ashlar protection-domain create pd --timeout 2; then exit 1; fi
        come_from 10.9.0.1; ASHLAR_CREDENTIALS=m/credentials $create --secure
        token=$(ASHLAR_CREDENTIALS=m/credentials ashlar token create --kind script --name s --role Monitor)
        come_from 10.9.0.2; echo $token | ashlar security join --token-file - --out s.pem
        ASHLAR_CREDENTIALS=s.pem ashlar mdm list""")
    assert output.count("serves only root on its own host") == 2


@pytest.mark.skipif(os.geteuid() != 0, reason="it needs a second user")
@pytest.mark.parametrize("address", ["10.9.0.1", "[::1]"])
def test_local_users_are_refused(tmp_path: pathlib.Path, address: str) -> None:
    output = run(tmp_path, f"""
        set -f; start m {address} --await-secure
        export ASHLAR_MDM='{address}:6611'
        create="system create --name c --timeout 30 --mdm m={address}:6611/{address}:9011"
        as_user() {{ setpriv --reuid 1234 --regid 1234 --clear-groups /proc/self/fd/3 "$@" 3<$(command -v ashlar); }}
        if as_user $create; then exit 1; fi
        ashlar $create
        if as_user protection-domain create pd --timeout 2; then exit 1; fi
        ashlar protection-domain create pd""")
    assert output.count("serves only root on its own host") == 2, output


def test_a_member_that_somebody_else_added_gets_no_key(tmp_path: pathlib.Path) -> None:
    output = run(tmp_path, """
        start m 10.9.0.1; start other 10.9.0.2
        $create
        ashlar mdm add --name other --address 10.9.0.2:6611 --raft 10.9.0.2:9011 --timeout 30
        if ASHLAR_CREDENTIALS=m/credentials $create --secure; then exit 1; fi
        test ! -e other/credentials""")
    assert '"other" at 10.9.0.2:6611 was added by another client' in output
