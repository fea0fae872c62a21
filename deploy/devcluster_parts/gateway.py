# SPDX-License-Identifier: MIT
"""The optional gateway of a dev cluster, with a generated password."""
import os
import pathlib
import secrets
import subprocess

from . import security
from .state import Cluster, Refused

NAME = "gateway"
USER = "admin"
PORT_OFFSET = 43


def run(argv: list[str], stdin: str = "", **env: str) -> None:
    try:
        subprocess.run(argv, input=stdin, capture_output=True, text=True, check=True, timeout=60, env=os.environ | env)
    except FileNotFoundError as error:
        raise Refused(f"--gateway needs {argv[0]}, which is missing") from error
    except subprocess.CalledProcessError as error:
        raise Refused(error.stderr.strip()) from error


def home(cluster: Cluster) -> pathlib.Path:
    return pathlib.Path(cluster.dir, NAME)


def program(cluster: Cluster) -> list[str]:
    users = [] if cluster.data.get("secure") else ["--credentials", f"{home(cluster)}/gateway.json"]
    return [os.path.join(cluster.data["bin"], "ashlar-gateway"), "--state-dir", f"{home(cluster)}/state", *users]


def add(cluster: Cluster, scheme: str) -> None:
    """Creates the credentials and adds the node, without starting it."""
    directory = home(cluster)
    directory.mkdir(mode=0o700, exist_ok=True)
    password = secrets.token_hex(8)
    (directory / "password").write_text(password)
    if not cluster.data.get("secure"):
        run([*program(cluster), "--set-user", USER], password)
    if scheme == "https":
        run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes",
             "-days", "365", "-subj", "/CN=localhost", "-addext", "subjectAltName=IP:127.0.0.1,DNS:localhost",
             "-keyout", f"{directory}/key.pem", "-out", f"{directory}/cert.pem"])
    cluster.nodes[NAME] = {"kind": NAME, "scheme": scheme, "ip": "127.0.0.1", "pid": 0, "dir": str(directory),
                           "port": cluster.data["base_port"] + PORT_OFFSET, "log": f"{directory}/log"}


def create_user(cluster: Cluster) -> None:
    """In a secure cluster, the gateway's login is a cluster user."""
    if NAME in cluster.nodes:
        run([os.path.join(cluster.data["bin"], "ashlar"), "user", "create", USER, "--role", "SuperUser", "--mdm",
             cluster.mdm_list()], (home(cluster) / "password").read_text(), **security.environment(cluster))


def command(cluster: Cluster) -> list[str]:
    node = cluster.node(NAME)
    argv = [*program(cluster), "--listen", f"{node['ip']}:{node['port']}", "--mdm", cluster.mdm_list()]
    if node["scheme"] == "https":
        argv += ["--tls-cert", f"{node['dir']}/cert.pem", "--tls-key", f"{node['dir']}/key.pem"]
    return argv


def environment(cluster: Cluster) -> dict[str, str]:
    node = cluster.nodes.get(NAME)
    if not node:
        return {}
    result = {"ASHLAR_GATEWAY": f"{node['scheme']}://{node['ip']}:{node['port']}", "ASHLAR_GATEWAY_USER": USER,
              "ASHLAR_GATEWAY_PASSWORD": (home(cluster) / "password").read_text()}
    if node["scheme"] == "https":
        result["ASHLAR_GATEWAY_CA"] = f"{node['dir']}/cert.pem"
    return result
