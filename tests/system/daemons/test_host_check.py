# SPDX-License-Identifier: MIT
"""`ashlar host check`, and the daemons without io_uring or the RDMA libraries.

Each host is a private mount namespace with its own /sys, /lib/modules and sysctl files; no real setting changes.
"""
import json
import os
import platform
import re
import subprocess

import pytest

from lib.env import BIN
from lib.no_io_uring import denied
from lib.ports import free_ports
from lib.startup import Sds

GUID = "11111111-2222-3333-4444-555555555555"
HOST = """
put() { mkdir -p "$(dirname "$1")"; printf -- "$2" >"$1"; }
hide() { for path; do [ ! -d "$path" ] || mount -t tmpfs none "$path"; done; }
sysctl() { hide /proc/sys/kernel; put /proc/sys/kernel/io_uring_disabled $1; put /proc/sys/kernel/io_uring_group -1
    put /proc/sys/kernel/random/boot_id 11111111-2222-3333-4444-555555555555; }
no_rdma_libraries() { mount --bind /dev/null "$(/sbin/ldconfig -p | sed -n 's/.*librdmacm.so.1 .*=> //p' | head -1)"; }
hide /sys /lib/modules /var/lib /usr/src
"""
SECURE_BOOT = r"put /sys/firmware/efi/efivars/SecureBoot-8be4df61-93ca-11d2-aa0d-00e098032b8c '\6\0\0\0\%d';"
KEYS = "put /var/lib/dkms/mok.pub 'our\\0key'; put /sys/firmware/efi/mok-variables/MokListRT 'first\\0%s\\0last';"
PORT = "put /sys/class/infiniband/mlx5_0/ports/1/state '%s';"


def on_host(setup, *argv):
    return ["unshare", "--map-root-user", "--mount", "sh", "-ec", f'{HOST}{setup}\nexec "$@"', "sh", *map(str, argv)]


def run(argv):
    return subprocess.run(argv, capture_output=True, text=True, timeout=60, check=False)


def check(*roles, setup="", prefix=()):
    done = run(on_host(setup, *prefix, f"{BIN}/ashlar", "host", "check", "--json", *(f"--role={r}" for r in roles)))
    assert done.stdout, done.stderr
    report = json.loads(done.stdout)
    assert done.returncode == (not report["ok"]) == any(row["state"] == "failed" for row in report["checks"])
    assert all((row["remedy"] is None) == (row["state"] == "ok") for row in report["checks"])
    return {row["name"]: f"{row['state']}: {row['detail']}; {row['remedy']}" for row in report["checks"]}


def test_roles_select_the_checks():
    assert list(check("mdm", "gateway", prefix=denied())) == ["clock", "state_space"]
    assert list(check("mdm", "sds")) == ["io_uring", "locked_memory", "rdma", "clock", "state_space"]
    everything = check()
    assert len(everything) == 10 and everything["io_uring"].startswith("ok")
    assert everything["kernel_headers"].startswith("warning")
    refused = run([f"{BIN}/ashlar", "host", "check", "--role", "tape", "--role", "sds"])
    assert refused.returncode == 2 and "gateway" in refused.stderr


def test_the_text_has_the_remedy():
    done = run([*denied(), f"{BIN}/ashlar", "host", "check", "--role", "sds"])
    assert done.returncode == 1
    assert re.match(r"io_uring +failed +io_uring is forbidden.*\n +remedy: +allow io_uring_setup", done.stdout)


@pytest.mark.parametrize("error, setup, words", [
    ("EPERM", "sysctl 2", "sysctl kernel.io_uring_disabled=0"), ("EPERM", "sysctl 1", "kernel.io_uring_group"),
    ("EPERM", "sysctl 0", "seccomp profile"), ("EACCES", "", "SELinux"), ("ENOSYS", "", "CONFIG_IO_URING"),
    ("EINVAL", "", "Linux 5.19"), ("ENOMEM", "", "ulimit -l"), ("EMFILE", "", "Too many open files")])
def test_each_refusal_of_io_uring_has_its_remedy(error, setup, words):
    result = check("sdc", setup=setup, prefix=denied(error))["io_uring"]
    assert result.startswith("failed") and words in result


def test_root_is_told_that_the_service_account_has_no_io_uring(tmp_path):
    (tmp_path / "passwd").write_text("ashlar:x:777:778::/:/bin/false\n")
    setup = f"mount --bind {tmp_path}/passwd /etc/passwd; sysctl 1;"
    assert re.match("failed.*kernel.io_uring_group", check("sds", setup=setup)["io_uring"])
    assert check("sds", setup=f"{setup} put /proc/sys/kernel/io_uring_group 778")["io_uring"].startswith("ok")


@pytest.mark.parametrize("daemon", ["sds", "sdc", "sdt", "sdr", "nbd", "vhost"])
def test_a_daemon_without_io_uring_names_the_setting(tmp_path, daemon):
    common, address = ["--mdm", "127.0.0.1:1", "--state-dir", tmp_path], f"127.0.0.1:{free_ports(1)[0]}"
    front_end = ["ashlar", daemon, "--volume", "v1", "--guid", GUID, "--socket", tmp_path / "socket", *common]
    program, *options = {"sds": Sds(tmp_path).argv, "sdt": ["ashlar-sdt", "--iscsi", address, "--guid", GUID, *common],
                         "sdc": ["ashlar-sdc", "--guid", GUID, *common],
                         "sdr": ["ashlar-sdr", "--listen", address, *common]}.get(daemon, front_end)
    done = run(on_host("sysctl 2", *denied(), f"{BIN}/{program}", *options))
    assert done.returncode > 0 and "`sysctl kernel.io_uring_disabled=0`" in done.stderr, done.stderr


@pytest.mark.skipif("asan" in BIN, reason="ASan ignores memory locking")
def test_a_low_limit_of_locked_memory_warns():
    assert re.match(r"warning.*limit 4096 KiB.*ulimit -l", check("sds", setup="ulimit -l 4096")["locked_memory"])


def test_kernel_headers_and_dkms():
    kernel = platform.release()
    missing = check("sdc", setup="hide /usr/sbin")
    assert re.match(f"failed.*apt install linux-headers-{re.escape(kernel)}", missing["kernel_headers"])
    assert re.match("failed.*apt install dkms", missing["dkms"])
    assert f"dnf install kernel-devel-{kernel}" in check(
        "sdc", setup="hide /etc; put /etc/redhat-release Rocky")["kernel_headers"]
    present = check("sdc", setup="mkdir -p /lib/modules; hide /lib/modules /usr/sbin; put /usr/sbin/dkms x; "
                                 f"put /lib/modules/{kernel}/build/Makefile x")
    assert present["kernel_headers"].startswith("ok") and present["dkms"].startswith("ok")
    assert check("sdc", setup="mkdir -p /sys/module/ashlar_sdc")["kernel_headers"].startswith("warning")
    assert re.match("failed.*Linux 6.1 or later", check("sdc", prefix=["setarch", "--uname-2.6"])["kernel_headers"])


def test_a_module_that_was_not_built():
    version = run([f"{BIN}/ashlar", "version"]).stdout.split()[1]
    setup = (f"hide /usr/sbin; put /usr/sbin/dkms x; put /usr/src/ashlar-sdc-{version}/dkms.conf x;"
             f"put /lib/modules/{platform.release()}/modules.dep 'kernel/loop.ko:\\nupdates/dkms/%s.ko.xz:\\n'")
    assert re.match("failed.*not built.*kernel-module install", check("sdc", setup=setup % "zfs")["dkms"])
    assert check("sdc", setup=setup % "ashlar_sdc")["dkms"].startswith("ok")
    built = setup % "ashlar_sdc" + "; cd /lib/modules; mkdir -p 2.6.1/kernel 99.1.0/build /sys/module/ashlar_sdc;"
    assert check("sdc", setup=built)["dkms"].startswith("ok"), "an older kernel, and headers alone"
    newer = "mkdir -p 99.9.0/kernel 99.10.0/kernel 99.11.0/kernel; put 99.11.0/modules.dep extra/ashlar_sdc.ko:"
    assert re.match("failed.*for Linux 99.10.0, 99.9.0, which", check("sdc", setup=built + newer)["dkms"])
    registered = f"{built} mkdir -p /var/lib/dkms/ashlar-sdc/{version}"
    assert re.match("warning.*older release", check("sdc", setup=registered)["dkms"])
    assert check("sdc", setup=f"{registered}/{platform.release()}")["dkms"].startswith("ok")


@pytest.mark.parametrize("adapter, loaded, expected", [
    (False, "sdc", "ok"), (True, "", "ok"), (True, "sdc", "warning.*cannot use RDMA"), (True, "sdc rdma", "ok")])
def test_the_rdma_module(adapter, loaded, expected):
    setup = (PORT % "1: DOWN") * adapter + f"for name in {loaded}; do mkdir -p /sys/module/ashlar_$name; done"
    assert re.match(expected, check("sdc", setup=setup)["rdma_module"])


@pytest.mark.parametrize("setup, expected", [
    ("", "ok.*unsigned"), (SECURE_BOOT % 0, "ok.*unsigned"), (SECURE_BOOT % 1, "warning.*cannot be read"),
    (SECURE_BOOT % 1 + KEYS % "our", "failed.*mokutil --import /var/lib/dkms/mok.pub"),
    (SECURE_BOOT % 1 + KEYS % "our\\0key", "ok.*is enrolled"),
    (SECURE_BOOT % 1 + KEYS % "other" + "mkdir -p /sys/module/ashlar_sdc", "ok.*is loaded"),
    (KEYS % "other" + "put /sys/kernel/security/lockdown 'none [integrity]'", "failed"),
    (KEYS % "other" + "put /sys/module/module/parameters/sig_enforce Y", "failed")])
def test_secure_boot(setup, expected):
    assert re.match(expected, check("sdc", setup=setup)["secure_boot"])


@pytest.mark.parametrize("setup, expected", [
    ("no_rdma_libraries", "ok: no adapter"), (PORT % "1: DOWN", "warning: no port is active"),
    (PORT % "4: ACTIVE" + "no_rdma_libraries", "warning.*librdmacm.so.1.*apt install"),
    (PORT % "4: ACTIVE" + "put /sys/class/infiniband/mlx5_0/node_type '4: RNIC'", "warning: iWARP.*RoCE"),
    (PORT % "4: ACTIVE" + "hide /dev", "warning.*modprobe rdma_ucm"),
    (PORT % "4: ACTIVE" + "hide /dev; put /dev/infiniband/rdma_cm x", "warning.*no provider")])
def test_rdma(setup, expected):
    assert re.match(expected, check("sds", setup=setup)["rdma"])


@pytest.mark.parametrize("node, expected", [(1, "; mlx5_0 is on NUMA node 1 (CPUs 8-15)"), (-1, "")])
def test_the_numa_node_of_an_adapter(tmp_path, node, expected):
    provider = tmp_path / "provider.so"
    subprocess.run(["cc", "-shared", "-fPIC", "-xc", "-", "-o", provider], check=True,
                   input=b"void *ibv_get_device_list(int *count) { *count = 1; return 0; }")
    setup = PORT % "4: ACTIVE" + rf"""hide /dev; put /dev/infiniband/rdma_cm x; cd /sys/class/infiniband/mlx5_0
        put device/numa_node '{node}\n'; put device/local_cpulist '8-15\n'
        export LD_PRELOAD={provider} ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0"""
    assert check("sds", setup=setup)["rdma"] == f"ok: 1 of 1 ports are active{expected}; None"


def test_a_target_node_needs_no_adapter():
    assert check("sdt", setup="hide /dev")["nvme_rdma"].startswith("ok: no usable adapter")


def test_an_sds_with_an_adapter_but_no_rdma_libraries_listens_on_tcp(tmp_path):
    sds = Sds(tmp_path)
    program, *options = sds.with_("--listen", "192.0.2.1:7072")
    setup = ("no_rdma_libraries; hide /dev; put /dev/infiniband/rdma_cm x; ip link set lo up;"
             "ip address add 192.0.2.1/24 dev lo")
    argv = on_host(setup, f"{BIN}/{program}", *options)
    with subprocess.Popen([argv[0], "--net", *argv[1:]], stderr=subprocess.PIPE, text=True) as daemon:
        try:
            assert "librdmacm.so.1" in next(line for line in daemon.stderr if "event=rdma_unavailable" in line)
            connect = "import socket; socket.create_connection(('192.0.2.1', 7072), 30)"
            subprocess.run(["nsenter", "-t", str(daemon.pid), "--user", "--preserve-credentials", "--net",
                            "/usr/bin/python3", "-c", connect], check=True)
        finally:
            daemon.kill()


@pytest.mark.parametrize("program", ["ashlar", "ashlar-sds", "ashlar-sdc", "ashlar-sdt", "ashlar-sdr"])
def test_no_program_links_the_rdma_libraries(program):
    linked = run(["ldd", os.path.join(BIN, program)]).stdout
    assert "liburing" in linked and not re.search("ibverbs|rdmacm", linked)
