# SPDX-License-Identifier: MIT
"""What ashlar-helper refuses, and signed releases, with the real dpkg and rpm and packages of one file."""
import concurrent.futures
import fcntl
import pathlib
import platform
import shutil
import subprocess
import sys

import pytest

from lib.env import ROOT
from lib.helper import Sandbox, inventory_of
from lib.wait import wait_until

INSTANCE = "0123456789abcdef" * 2
TOKEN = f"ashlar1.sds.{'a' * 64}.{'b' * 32}@10.0.0.1:6611"
INSTALLED = "/usr/lib/ashlar/release"
SIGN = """import pathlib, sys
from release_parts import signing
key, package = map(pathlib.Path, sys.argv[1:3])
signing.sign(key, *sys.argv[3:], [package], package.parent)
print(signing.public_key(key))"""
BUILD = {
    "deb": """mkdir -m 755 root/DEBIAN
        printf 'Package: ashlar\\nVersion: %s\\nArchitecture: all\\nMaintainer: a\\nDescription: b\\n' $VERSION \
            >root/DEBIAN/control
        printf '#!/bin/sh\\ntest ! -e /broken\\n' >root/DEBIAN/postinst; chmod 755 root/DEBIAN/postinst
        dpkg-deb -Znone --build root package.deb""",
    "rpm": """printf 'Name: ashlar\\nVersion: %s\\nRelease: %s\\n' \\
            ${VERSION%-*} ${VERSION#*-} >spec
        printf 'Summary: a\\nLicense: MIT\\n%%description\\n%%files\\n%s\\n' \\
            /usr/lib/ashlar/release >>spec
        rpmbuild --quiet -bb --buildroot $PWD/root -D "_topdir $PWD/top" -D "_dbpath $PWD/db" -D "_rpmdir $PWD" \\
            -D '_rpmfilename package.rpm' spec"""}


class Release:
    def __init__(self, directory: pathlib.Path, version: str, kind: str = "deb", key: str = "key",
                 architecture: str = platform.machine()) -> None:
        here = directory / f"{version}-{key}-{architecture}"
        (here / "root/usr/lib/ashlar").mkdir(parents=True)
        (here / f"root{INSTALLED}").write_text(f"{version} {kind}\n")
        subprocess.run(["sh", "-ec", f"VERSION={version}; {BUILD[kind]}\n"
                        f"[ -e ../{key} ] || openssl genpkey -algorithm ed25519 -out ../{key}"], cwd=here, check=True)
        self.public_key = subprocess.check_output(
            [sys.executable, "-Bc", SIGN, directory / key, here / f"package.{kind}", version, architecture],
            cwd=f"{ROOT}/deploy", text=True)
        self.manifest, self.signature, self.package = (
            (here / name).read_bytes() for name in ("MANIFEST", "MANIFEST.sig", f"package.{kind}"))

    def install(self, box: Sandbox, **changed: bytes) -> str:
        """Returns the refusal, or ""."""
        manifest, signature, package = (changed.get(part, getattr(self, part))
                                        for part in ("manifest", "signature", "package"))
        result = box.ask(f"install {len(manifest)}\n".encode() + manifest + signature + package)
        return str(result.message) if result.code else ""


def pretend_installed(box: Sandbox, release: str, key: str | None) -> None:
    box.run(f"mkdir -p /usr/lib/ashlar; echo {release} >{INSTALLED}")
    if key:
        (box.root / "usr/lib/ashlar/release-key.pem").write_text(key)


def pretend_joined(box: Sandbox) -> None:
    (box.root / "etc/default/ashlar-agent").write_text(
        f"ASHLAR_SERVER_NAME=a\nASHLAR_SERVER_ADDRESS=10.0.0.2\nASHLAR_MDM=10.0.0.1\nASHLAR_SERVER_CA={'a' * 64}\n")


def version_in(box: Sandbox) -> str:
    return str(inventory_of(box.ask(b"inspect services\n")).version)


@pytest.mark.parametrize("kind", BUILD)
def test_a_signed_newer_release_is_installed_once(box: Sandbox, tmp_path: pathlib.Path, kind: str) -> None:
    release = Release(tmp_path, "0.10.0-1", kind)
    pretend_installed(box, f"0.9.0-12 {kind}", release.public_key)
    assert not release.install(box)
    inventory = inventory_of(box.ask(b"inspect services\n"))
    assert (inventory.version, inventory.package_format, inventory.architecture) == \
        ("0.10.0-1", kind, platform.machine())
    inode = (box.root / INSTALLED[1:]).stat().st_ino
    assert not release.install(box, package=b"")
    assert (box.root / INSTALLED[1:]).stat().st_ino == inode and not box.run("ls /var/lib/ashlar/helper")


def test_unsigned_altered_older_and_foreign_releases_are_refused(box: Sandbox, tmp_path: pathlib.Path) -> None:
    good, older = Release(tmp_path, "0.5.0-3"), Release(tmp_path, "0.5.0-1")
    assert "self-contained" in good.install(box)
    pretend_installed(box, "0.5.0-2 deb", None)
    assert "no signing key" in good.install(box)
    assert not inventory_of(box.ask(b"inspect services\n")).package_format
    pretend_installed(box, "0.5.0-2 deb", good.public_key)
    assert "has no signature" in good.install(box, signature=b"", package=b"")
    for unsigned in (good.install(box, signature=b""), good.install(box, signature=bytes(64)),
                     good.install(box, signature=older.signature),
                     older.install(box, manifest=older.manifest.replace(b"0.5.0-1", b"0.6.0-1")),
                     Release(tmp_path, "0.6.0-1", key="other").install(box)):
        assert "is not signed with the key" in unsigned
    for package in (good.package[:-1] + b"x", good.package[:-1], good.package + b"x", older.package, b""):
        assert "differs from the one that was signed" in good.install(box, package=package)
    assert "is older than the installed 0.5.0-2" in older.install(box)
    assert "is for riscv64" in Release(tmp_path, "0.6.0-1", architecture="riscv64").install(box)
    assert version_in(box) == "0.5.0-2" and not box.run("ls /var/lib/ashlar/helper")
    assert not good.install(box) and version_in(box) == "0.5.0-3"


def test_a_release_hands_over_to_the_next_key(box: Sandbox, tmp_path: pathlib.Path) -> None:
    handover, following = Release(tmp_path, "0.6.0-1"), Release(tmp_path, "0.7.0-1", key="next")
    pretend_installed(box, "0.5.0-1 deb", handover.public_key)
    assert "is not signed with the key" in following.install(box)
    both = subprocess.check_output([sys.executable, "-Bc", "import sys; from release_parts import signing; "
                                    "print(signing.trusted_keys(*sys.argv[1:]))", tmp_path / "key", tmp_path / "next"],
                                   cwd=f"{ROOT}/deploy", text=True)
    pretend_installed(box, "0.5.0-1 deb", both)
    assert "is not signed with the key" in Release(tmp_path, "0.7.0-1", key="other").install(box)
    assert not handover.install(box) and not following.install(box) and version_in(box) == "0.7.0-1"


def test_no_release_is_staged_where_another_account_could_swap_it(box: Sandbox, tmp_path: pathlib.Path) -> None:
    release = Release(tmp_path, "0.6.0-1")
    pretend_installed(box, "0.5.0-1 deb", release.public_key)
    for directory in ("/var/lib/ashlar", "/var/lib/ashlar/helper"):
        box.run(f"mkdir -p {directory}; chown -R 0 /var/lib/ashlar; chown 1234 {directory}")
        assert "only root can write to" in release.install(box)


def test_a_repeat_completes_an_installation_that_failed_halfway(box: Sandbox, tmp_path: pathlib.Path) -> None:
    release = Release(tmp_path, "0.6.0-1")
    pretend_installed(box, "0.5.0-1 deb", release.public_key)
    box.run("touch /broken")
    for _ in range(2):
        assert "dpkg exited with 1" in release.install(box)
    assert version_in(box) == "0.6.0-1+incomplete"
    box.run("rm /broken")
    assert not release.install(box) and version_in(box) == "0.6.0-1"
    assert box.run("dpkg-query -Wf '${Status}' ashlar") == "install ok installed"


@pytest.mark.parametrize("kind", BUILD)
def test_an_installation_waits_for_another_package_manager(box: Sandbox, tmp_path: pathlib.Path, kind: str) -> None:
    release, program, path = Release(tmp_path, "0.6.0-1", kind), "dpkg", "/var/lib/dpkg/lock-frontend"
    pretend_installed(box, f"0.5.0-1 {kind}", release.public_key)
    if kind == "rpm":
        program, path = "rpm", box.run("unset HOME; rpm --initdb; rpm --eval %_rpmlock_path").strip()
    # The lock lasts until the package manager has failed once.
    box.run(f"""printf '#!/bin/sh\\n/usr/bin/{program} "$@" || {{ touch /failed; exit 2; }}\\n' >/usr/sbin/{program}
        chmod +x /usr/sbin/{program}""")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        with (box.root / path.lstrip("/")).open("w") as lock:
            fcntl.lockf(lock, fcntl.LOCK_EX)
            outcome = pool.submit(release.install, box)
            wait_until("the first attempt", 60, (box.root / "failed").exists)
        assert not outcome.result() and version_in(box) == "0.6.0-1"


def test_requests_cannot_name_paths_flags_commands_or_units(box: Sandbox) -> None:
    lines = ["", "inspect", "inspect /dev/sda", "inspect disks ", " inspect disks", "inspect disks\0", "INSPECT disks",
             "bundle --log=/etc/shadow", "bundle /tmp/out", "enable sds", "enable tie-breaker", "enable agent",
             f"enable ssh {TOKEN}", f"enable sdt {TOKEN}", f"enable mdm {TOKEN}", f"enable sds {TOKEN} --devices",
             f"enable sds {TOKEN}\"", f"enable sds {TOKEN},$(id)", f"enable sds {TOKEN}\rX=1",
             f"restart ssh {INSTANCE}",
             f"restart sds.service {INSTANCE}", f"restart none {INSTANCE}", "restart sds", "restart sds --all",
             f"restart sds {INSTANCE}0", "install", "install 0", "install 4097", "install -1", "install /tmp/a.deb",
             "install 18446744073709551617", "sh -c id"]
    for line in lines:
        assert box.ask(f"{line}\n".encode()).message == "ashlar-helper does not know this request", line
    for request in (b"", b"inspect disks", b"a" * 2000 + b"\n"):
        assert "incomplete or too long" in box.ask(request).message


def test_enable_never_overwrites(box: Sandbox) -> None:
    request = f"enable sds {TOKEN}\n".encode()
    assert "no valid name and address" in box.ask(request).message
    pretend_joined(box)
    for setup, refusal in (("mkdir -p /var/lib/ashlar/sds; touch /var/lib/ashlar/sds/uuid", "state of an earlier"),
                           ("echo 'ASHLAR_SDS_FLAGS=\"--name mine\"' >/etc/default/ashlar-sds", "never overwritten")):
        box.run(setup)
        assert refusal in box.ask(request).message
    assert box.run("cat /etc/default/ashlar-sds; ls /var/lib/ashlar/sds") == 'ASHLAR_SDS_FLAGS="--name mine"\nuuid\n'


def test_the_agent_chooses_neither_the_ca_nor_the_mdms(box: Sandbox) -> None:
    def enable(request: str) -> str:
        return str(box.ask(f"enable {request}\n".encode(), agent).message)

    pretend_joined(box)
    agent = int(box.run("for name in ashlar ashlar-agent ashlar-gateway ashlar-mdm; do id $name >/dev/null 2>&1 || "
                        "useradd --system --user-group $name; done; id -u ashlar-agent"))
    # There is no systemd here. Only `is-enabled` fails, as for a unit that root has disabled.
    box.run("""printf '#!/bin/sh\\ntest "$1" != is-enabled\\n' >/usr/sbin/systemctl; chmod +x /usr/sbin/systemctl""")
    assert "only root may set up an MDM without a token" in enable("mdm")
    for role in ("sds", "mdm", "gateway"):
        assert "does not trust the token's CA" in enable(f"{role} ashlar1.{role}.{'c' * 64}.{'b' * 32}@10.0.0.1")
    assert not (box.root / "var/lib/ashlar").exists()

    for role in ("gateway", "mdm"):
        request = f"{role} ashlar1.{role}.{'a' * 64}.{'b' * 32}@10.0.0.66"
        assert enable(request) == "done"
        assert box.run(f"stat -c %U /var/lib/ashlar/{role}/join-token") == f"ashlar-{role}\n"
    assert "\nASHLAR_MDM=10.0.0.1,10.0.0.2:6611\n" in box.run("cat /etc/default/ashlar-gateway.generated")
    assert "--await-secure" in box.run("cat /etc/default/ashlar-mdm.generated")
    box.run("echo 'id = 2' >/var/lib/ashlar/mdm/identity")
    assert "the state of a former member" in enable(request)
    box.run("echo 'removed = yes' >>/var/lib/ashlar/mdm/identity")
    assert enable(request) == "done"
    box.run("touch /var/lib/ashlar/mdm/credentials")
    assert "was disabled" in enable(request)
    box.run("echo '# Written by `ashlar join --adopt`.' >>/etc/default/ashlar-agent")
    assert "is assigned no daemons" in enable(f"sds {TOKEN}")


@pytest.mark.parametrize("setup, own", [
    ("echo '#ASHLAR_MDM=10.0.0.1' >/etc/default/ashlar-gateway", ["gateway", "mdm"]),
    ("echo ASHLAR_MDM=10.0.0.1 >/etc/default/ashlar-gateway", ["mdm"]),
    ("mkdir -p /var/lib/ashlar/mdm; touch /etc/ashlar/gateway.json", []),
    ("mkdir -p /etc/systemd/system/ashlar-mdm.service.d", ["gateway"])])
def test_only_daemons_that_were_never_set_up_get_their_own_accounts(box: Sandbox, setup: str, own: list[str]) -> None:
    shutil.copy(f"{ROOT}/deploy/systemd/select-account", box.root)
    found = box.run(f"rm -rf /etc/default/ashlar-* /etc/systemd/system/ashlar-*; {setup}; /select-account mdm gateway; "
                    "grep -hs ^User= /etc/systemd/system/ashlar-*/account.conf || true")
    assert found.split() == [f"User=ashlar-{role}" for role in own]


def test_make_release_refuses_other_keys(tmp_path: pathlib.Path) -> None:
    subprocess.run(["openssl", "ecparam", "-genkey", "-name", "prime256v1", "-out", tmp_path / "key"], check=True)
    done = subprocess.run([f"{ROOT}/deploy/make-release", "--sign-key", tmp_path / "key", "--format=deb"],
                          capture_output=True, text=True, check=False)
    assert done.returncode == 1 and "is no Ed25519 key" in done.stderr


def test_an_installation_fails_until_the_module_is_built(box: Sandbox, tmp_path: pathlib.Path) -> None:
    release = Release(tmp_path, "0.7.0-1")
    pretend_installed(box, "0.6.0-1 deb", release.public_key)
    box.run("""mkdir -p /sys/module/ashlar_sdc; echo 0.6.0 >/sys/module/ashlar_sdc/version; cd /usr/libexec/ashlar
        printf '#!/bin/sh\\necho building; echo it does not compile; test -e /compiles\\n' >kernel-module
        chmod 755 kernel-module""")
    for _ in range(2):
        assert release.install(box) == "the kernel client is not built: it does not compile"
    inventory = inventory_of(box.ask(b"inspect services\n"))
    assert (inventory.version, inventory.module.loaded) == ("0.7.0-1+no-module", "0.6.0")
    box.run("touch /compiles")
    assert not release.install(box) and version_in(box) == "0.7.0-1"


def test_the_helper_of_a_client_refuses_server_roles_and_disks(box: Sandbox) -> None:
    pretend_joined(box)
    box.run("echo ASHLAR_SERVER_KIND=client >>/etc/default/ashlar-agent")
    box.inventory.add("sda", "GUEST")
    rest, guid = f"{'a' * 64}.{'b' * 32}@10.0.0.1", "6ba7b810-9dad-41d1-80b4-00c04fd430c8"
    for line in (f"sds ashlar1.sds.{rest}", f"sdt ashlar1.sdc.{rest} {guid} -", f"sdr ashlar1.sdr.{rest} - -"):
        assert "no role of a server" in box.ask(f"enable {line}\n".encode()).message
    for words in ("- -", f"{guid} host", guid):
        assert "does not know" in box.ask(f"enable sdc ashlar1.sdc.{rest} {words}\n".encode()).message
    assert not box.disks() and "never touched" in box.ask(b"wipe 1\n").message
