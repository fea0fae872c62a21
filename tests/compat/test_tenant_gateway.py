# SPDX-License-Identifier: MIT
"""A gateway of 0.5.0 would show a tenant everything, so the MDM refuses tenants that come through it."""
from collections.abc import Callable

import requests
from mixed import NEW, MixedCluster, wait_until

from lib.access import PASSWORD
from lib.native_api import PREFIX, Native


def test_an_old_gateway_serves_only_the_operator(cluster_of: Callable[[str], MixedCluster]) -> None:
    c = cluster_of("0.5.0")
    c.up(mdms=1, sdss=2, secure=True, options=("--gateway",))
    c.volume("private")
    for name in "mdm1", "sds1", "sds2", "gateway":
        c.restart(name, NEW)
    assert "ashlar system upgrade" in c.attempt("tenant", "create", "shop", build=NEW).stderr
    c.upgrade()
    api = Native(c)
    principal = {"role": "Monitor", "tenant_id": api.post("/tenants", name="shop")["id"]}
    api.post("/users", name="bob", password=PASSWORD, **principal)
    tokens = api.post("/api-keys", name="key", **principal)["key"], Native(c, login=("bob", PASSWORD)).token
    assert [Native(c, token=token).all("/volumes") for token in tokens] == [[], []]

    def get(path: str, user: str, secret: str) -> requests.Response:
        return api.session.get(api.url + path, auth=(user, secret), timeout=60)
    api.session.close()
    c.restart("gateway", c.old)
    wait_until("the old gateway", 30, lambda: "private" in get(f"{PREFIX}/volumes", "", api.token).text)
    for path in f"{PREFIX}/volumes", "/api/types/Volume/instances", "/metrics":
        assert [get(path, "", token).status_code for token in tokens] == [401, 401]
    for path in "/api/login", "/metrics":
        assert "too old for tenants" in get(path, "bob", PASSWORD).text
