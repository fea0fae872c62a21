# SPDX-License-Identifier: MIT
"""The MDM's LDAP client process, with a host name that has two addresses."""
import contextlib
import os
import socket
import subprocess

import pytest

from lib.access import messages
from lib.directory import BASE, BIND_DN, BIND_PASSWORD, Slapd
from lib.env import BIN, compile_shim, preload

RESOLVER = """
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <string.h>
int getaddrinfo(const char *host, const char *port, const struct addrinfo *hints, struct addrinfo **all)
{
    __typeof__(getaddrinfo) *real = dlsym(RTLD_NEXT, "getaddrinfo");
    if (!host || strcmp(host, "dc.example.test"))
        return EAI_NONAME;
    return real("127.0.0.2", port, hints, all) ?: real("127.0.0.1", port, hints, &(*all)->ai_next);
}
"""


def failed_steps(server, home):
    directory = {"bind_dn": BIND_DN, "password": BIND_PASSWORD.encode(), "base_dn": BASE, "timeout_s": 30,
                 "ca_certificates": server.ca.read_text()}
    lookup = messages()["pb.DirectoryLookup"](directory=directory, url=f"ldaps://dc.example.test:{server.ports[1]}")
    (home / "lookup").write_bytes(lookup.SerializeToString())
    with open(home / "lookup", "rb") as stdin:
        output = subprocess.check_output(["ashlar-ldap"], executable=f"{BIN}/ashlar-mdm", stdin=stdin, timeout=60,
                                         env=os.environ | {"LD_PRELOAD": preload(compile_shim(home, RESOLVER))})
    result = messages()["pb.DirectoryResult"].FromString(output)
    failed = [step.name for step in result.steps if not step.ok]
    assert bool(result.outcome) != bool(failed)
    return failed


@pytest.mark.full
@pytest.mark.parametrize("first", ["refusing", "frozen", "dropping"])
def test_the_second_address_answers(tmp_path, first):
    with contextlib.closing(Slapd(tmp_path / "slapd", name="DNS:dc.example.test")) as server, \
            socket.socket() as listener, socket.socket() as filler:
        listener.bind(("127.0.0.2", server.ports[1]))
        if first != "refusing":
            listener.listen(0)
        if first == "dropping":  # the kernel ignores SYNs while the backlog is full
            filler.connect(listener.getsockname())
        assert failed_steps(server, tmp_path) == []


@pytest.mark.full
def test_the_failure_is_that_of_the_address_that_got_furthest(tmp_path):
    with contextlib.closing(Slapd(tmp_path / "slapd", name="DNS:other.example.test")) as server:
        assert failed_steps(server, tmp_path) == ["tls"]
    assert failed_steps(server, tmp_path) == ["connect"]
