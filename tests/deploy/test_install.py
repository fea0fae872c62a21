# SPDX-License-Identifier: MIT
"""`cmake --install` into an empty root: everything is where it belongs, the units hold, and what was installed
runs as the units start it, without privileges."""
import os
import re
import select
import shlex
import shutil
import socket
import subprocess
import sys
import tempfile
import time
import unittest

sys.dont_write_bytecode = True

from lib.ports import free_ports

BUILD, CMAKE = os.environ["ASHLAR_BUILD"], os.environ["ASHLAR_CMAKE"]
UNITS = ("ashlar-mdm.service", "ashlar-sds.service", "ashlar-sdc.service", "ashlar-nbd@.service", "ashlar-vhost@.service",
         "ashlar-sdt.service", "ashlar-gateway.service", "ashlar-sdr.service", "ashlar-snmp.service",
         "ashlar-agent.service", "ashlar-export-auth.service")
NOBODY = 65534


def run(*argv, env=None, **how):
    return subprocess.run(argv, capture_output=True, text=True, timeout=120, env={**os.environ, **(env or {})}, **how)


def install(root, prefix="/usr"):
    p = run(CMAKE, "--install", BUILD, "--prefix", prefix, env={"DESTDIR": root})
    assert p.returncode == 0, p.stdout + p.stderr
    return p.stdout


class Root:
    """A root that holds an installation, removed at the end."""

    def __init__(self, prefix="/usr"):
        self.tmp = tempfile.TemporaryDirectory(prefix="ashlar-install-")
        self.dir = self.tmp.name
        os.chmod(self.dir, 0o755)
        install(self.dir, prefix)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.tmp.cleanup()

    def path(self, *parts):
        return os.path.join(self.dir, *(p.lstrip("/") for p in parts))

    def read(self, *parts):
        with open(self.path(*parts), encoding="utf-8") as f:
            return f.read()


class Files(unittest.TestCase):
    def test_everything_is_in_its_place(self):
        with Root() as root:
            for program in ("usr/bin/ashlar", "usr/sbin/ashlar-mdm", "usr/sbin/ashlar-sds"):
                p = run(root.path(program), "--version")
                self.assertEqual(p.returncode, 0, p.stderr)
                self.assertTrue(p.stdout.startswith(os.path.basename(program) + " "))
            for name in ("usr/include/ashlar.h", "usr/share/doc/ashlar/README.md", "usr/share/doc/ashlar/LICENSE",
                         "usr/share/doc/ashlar/docs/reference/cli.md", "usr/lib/sysusers.d/ashlar.conf",
                         "etc/default/ashlar-mdm", "etc/default/ashlar-sds", "etc/default/ashlar-sdc",
                         "etc/default/ashlar-nbd", "etc/default/ashlar-vhost", "usr/lib/udev/rules.d/60-ashlar.rules"):
                self.assertTrue(os.path.isfile(root.path(name)), name)
            for name in ("client.py", "transport.py", "py.typed"):
                self.assertTrue(os.path.isfile(root.path("usr/lib/python3/dist-packages/ashlar_api", name)), name)
            completed = run("bash", "--norc", "-c", """source "$1"; COMP_LINE="$2 volume cr" COMP_POINT=${#COMP_LINE}
                COMP_WORDS=($COMP_LINE) COMP_CWORD=2; _ashlar; echo "${COMPREPLY[*]}" """, "bash",
                            root.path("usr/share/bash-completion/completions/ashlar"), root.path("usr/bin/ashlar"))
            self.assertEqual(completed.stdout, "create\n", completed.stderr)

    def test_documents_that_units_name_are_there(self):
        with Root() as root:
            for unit in UNITS:
                for path in re.findall(r"^Documentation=file:(\S+)", root.read("usr/lib/systemd/system", unit), re.M):
                    self.assertTrue(os.path.isfile(root.path(path)), f"{unit}: {path}")

    def test_settings_are_kept(self):
        with Root() as root:
            with open(root.path("etc/default/ashlar-mdm"), "w", encoding="utf-8") as f:
                f.write("mine\n")
            self.assertIn("Kept:", install(root.dir))
            self.assertEqual(root.read("etc/default/ashlar-mdm"), "mine\n")

    def test_units_name_the_programs_of_their_prefix(self):
        with Root("/opt/ashlar") as root:
            for unit in UNITS:
                text = root.read("opt/ashlar/lib/systemd/system", unit)
                program = re.search(r"^ExecStart=!?(\S+)", text, re.M).group(1)
                self.assertTrue(program.startswith("/opt/ashlar/"), program)
                self.assertTrue(os.access(root.path(program), os.X_OK), program)
                self.assertIsNone(re.search(r"@[A-Z_]+@", text))

    def test_nothing_is_installed_outside_a_private_prefix(self):
        with Root("/opt/ashlar") as root:
            self.assertEqual(os.listdir(root.dir), ["opt"])
            unit = root.read("opt/ashlar/lib/systemd/system/ashlar-sds.service")
            settings = re.findall(r"^EnvironmentFile=-(\S+)", unit, re.M)
            places = ["/opt/ashlar/etc/default/ashlar-sds", "/etc/default/ashlar-sds"]
            self.assertEqual(settings, [f"{place}.generated" for place in places] + places)
            self.assertTrue(os.path.isfile(root.path(places[0])))

    def test_a_directory_has_one_owner(self):
        """systemd gives it to the unit's user at each start, also while another unit that shares it runs."""
        owner = {}
        with Root() as root:
            for unit in UNITS:
                text = root.read("usr/lib/systemd/system", unit)
                place, user = (re.search(rf"^{key}=(\S+)", text, re.M) for key in ("StateDirectory", "User"))
                user = user.group(1) if user else "root"
                self.assertEqual(owner.setdefault(place.group(1), user), user, unit)


@unittest.skipUnless(shutil.which("systemd-analyze") and os.path.isfile("/usr/lib/systemd/system/sysinit.target"),
                     "no systemd here (package systemd)")
class Units(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.root = Root()
        cls.addClassCleanup(cls.root.tmp.cleanup)
        # What units start that is no part of an installation of Ashlar: that it is there, is all that is looked at.
        os.makedirs(cls.root.path("sbin"), exist_ok=True)
        shutil.copy("/bin/true", cls.root.path("sbin/modprobe"))
        # What the units are ordered against, without what else this machine runs.
        here = cls.root.path("usr/lib/systemd/system")
        for name in os.listdir("/usr/lib/systemd/system"):
            if name.endswith((".target", ".slice", ".mount", ".socket")) or name.startswith("systemd-"):
                path = os.path.join("/usr/lib/systemd/system", name)
                if os.path.isfile(path) and not os.path.exists(os.path.join(here, name)):
                    shutil.copy(path, here)

    def complaints(self, unit):
        p = run("systemd-analyze", "verify", "--root", self.root.dir, unit)
        return "\n".join(line for line in (p.stdout + p.stderr).splitlines() if "ashlar" in line or "bad" in line)

    def test_units_hold(self):
        for unit in UNITS:
            self.assertEqual(self.complaints(unit.replace("@.", "@v1.")), "", unit)

    def test_the_helpers_units_hold(self):
        for unit in ("ashlar-helper.socket", "ashlar-helper@1.service"):
            self.assertEqual(self.complaints(unit), "", unit)

    def test_the_units_for_boot_and_shutdown_hold(self):
        for unit in ("ashlar-sdc-module.service", "ashlar-sdc-shutdown.service", "ashlar-wait.service"):
            self.assertEqual(self.complaints(unit), "", unit)

    def test_units_load_the_rdma_drivers_that_they_allow(self):
        for unit in UNITS:
            text = self.root.read("usr/lib/systemd/system", unit)
            for key in ("Wants", "After") if "char-infiniband_verbs" in text else ():
                self.assertIn(f"\n{key}=modprobe@ib_uverbs.service modprobe@rdma_ucm.service\n", text, unit)

    def test_units_that_may_use_rdma_hide_ibacm(self):
        for unit in UNITS:
            text = self.root.read("usr/lib/systemd/system", unit)
            if "/dev/infiniband/rdma_cm" in text or unit == "ashlar-sds.service":
                self.assertIn("\nInaccessiblePaths=-/run/ibacm-unix.sock -/run/ibacm.port\n", text, unit)

    def test_what_is_wrong_would_be_found(self):
        text = self.root.read("usr/lib/systemd/system/ashlar-mdm.service")
        for name, right, wrong in (("bad1", "ProtectHome=yes", "ProtectHome=perhaps"),
                                   ("bad2", "/usr/sbin/ashlar-mdm", "/usr/sbin/ashlar-mdx"),
                                   ("bad3", "RestartSec=2", "RestartAfter=2")):
            with open(self.root.path(f"usr/lib/systemd/system/{name}.service"), "w", encoding="utf-8") as f:
                f.write(text.replace(right, wrong))
            self.assertNotEqual(self.complaints(f"{name}.service"), "", wrong)


def may_use_resources():
    """CAP_SYS_RESOURCE, which root in a container mostly lacks."""
    with open("/proc/self/status", encoding="ascii") as f:
        return bool(int(re.search(r"CapEff:\s*(\w+)", f.read()).group(1), 16) >> 24 & 1)


class Service:
    """A unit's ExecStart, run as systemd would: its environment file, Type=notify, another user."""

    def __init__(self, root, unit, where, settings, instance=""):
        self.where = where
        os.makedirs(where)
        notify = os.path.join(where, "notify")
        self.sock = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.sock.bind(notify)
        for name in ("state/ashlar/mdm", "state/ashlar/sds", "state/ashlar/sdc", "state/ashlar/agent", "run/ashlar/mdm", "run/ashlar/sds",
                     "run/ashlar/nbd", "run/ashlar/vhost"):
            os.makedirs(os.path.join(where, name))
        text = root.read("usr/lib/systemd/system", unit)
        line = re.search(r"^ExecStart=(.*)$", text, re.M).group(1)
        line = line.replace("%S", f"{where}/state").replace("%t", f"{where}/run").replace("%i", instance)
        argv = []
        for word in line.split():
            argv += shlex.split(settings.get(word[1:], "")) if word.startswith("$") else [word]
        argv[0] = root.path(argv[0])
        if os.geteuid() == 0:
            given = re.search(r"^AmbientCapabilities=(.*)$", text, re.M).group(1).split() if may_use_resources() else ()
            caps = ",".join(["-all", *(f"+{cap[4:].lower()}" for cap in given)])
            argv = ["setpriv", "--reuid", str(NOBODY), "--regid", str(NOBODY), "--clear-groups", "--no-new-privs",
                    "--bounding-set", caps, "--inh-caps", caps, "--ambient-caps", caps, *argv]
            for folder, _, names in os.walk(where):
                for name in [folder] + [os.path.join(folder, n) for n in names]:
                    os.chown(name, NOBODY, NOBODY)
        with open(os.path.join(where, "log"), "wb") as log:
            self.proc = subprocess.Popen(argv, env={"PATH": os.environ["PATH"], "NOTIFY_SOCKET": notify, **settings},
                                         stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def log(self):
        with open(os.path.join(self.where, "log"), encoding="utf-8", errors="replace") as f:
            return f.read()

    def told(self, what, seconds=300):
        """The next thing that it tells its starter."""
        gone = os.pidfd_open(self.proc.pid)
        try:
            ready = select.select([self.sock, gone], [], [], seconds)[0]
        finally:
            os.close(gone)
        assert self.sock in ready, f"{self.proc.args}: ended or told nothing: {self.log()}"
        got = self.sock.recv(256).decode()
        assert got == what, f"{self.proc.args}: told {got}"

    def proc_file(self, name):
        with open(f"/proc/{self.proc.pid}/{name}", encoding="ascii") as f:
            return f.read()

    def end(self):
        self.proc.terminate()
        self.told("STOPPING=1")
        return self.proc.wait(300)

    def kill(self):
        if self.proc.poll() is None:
            self.proc.kill()
            self.proc.wait()
        self.sock.close()


class Running(unittest.TestCase):
    def setUp(self):
        self.root = Root()
        self.addCleanup(self.root.tmp.cleanup)
        port, self.raft, *self.sds_ports = free_ports(4)
        self.mdm = f"127.0.0.1:{port}"

    def service(self, unit, name, settings, instance=""):
        s = Service(self.root, unit, self.root.path("srv", name), settings, instance)
        self.addCleanup(s.kill)
        return s

    def ashlar(self, *argv):
        p = run(self.root.path("usr/bin/ashlar"), *argv, env={"ASHLAR_MDM": self.mdm})
        self.assertEqual(p.returncode, 0, f"ashlar {' '.join(argv)}: {p.stderr}")

    def start_data_server(self, number):
        name, port = f"sds{number}", self.sds_ports[number - 1]
        s = self.service("ashlar-sds.service", name,
                         {"ASHLAR_MDM": self.mdm, "ASHLAR_SDS_FLAGS": f"--name {name} --listen 127.0.0.1:{port}"})
        s.told("READY=1")
        disk = os.path.join(s.where, "disk.img")
        with open(disk, "wb") as f:
            f.truncate(256 << 20)
        if os.geteuid() == 0:
            os.chown(disk, NOBODY, NOBODY)
        self.ashlar("fault-set", "create", "--protection-domain", "pd1", "--name", f"fs{number}")
        self.ashlar("sds", "add", "--name", name, "--protection-domain", "pd1", "--fault-set", f"fs{number}",
                    "--address", f"127.0.0.1:{port}")
        self.ashlar("device", "add", "--sds", name, "--pool", "pool1", "--path", disk, "--timeout", "90")
        return s

    def test_a_system_out_of_the_units(self):
        mdm = self.service("ashlar-mdm.service", "mdm1", {
            "ASHLAR_MDM_FLAGS": f"--name mdm1 --listen {self.mdm} --raft 127.0.0.1:{self.raft}"})
        mdm.told("READY=1")
        self.ashlar("system", "create", "--name", "test", "--mdm", f"mdm1={self.mdm}/127.0.0.1:{self.raft}")
        self.ashlar("protection-domain", "create", "--name", "pd1")
        self.ashlar("pool", "create", "--protection-domain", "pd1", "--name", "pool1", "--pg-count", "16",
                    "--spare", "0%")
        servers = [self.start_data_server(n) for n in (1, 2)]
        guid = "6ba7b810-9dad-41d1-80b4-00c04fd430c8"
        self.ashlar("sdc", "add", "--name", "host1", "--guid", guid)
        self.create_when_placed()
        self.ashlar("volume", "map", "--volume", "v1", "--sdc", "host1")
        nbd = self.service("ashlar-nbd@.service", "nbd", {"ASHLAR_MDM": self.mdm, "ASHLAR_SDC_GUID": guid}, "v1")
        nbd.told("READY=1")
        with socket.socket(socket.AF_UNIX) as s:
            s.connect(os.path.join(nbd.where, "run/ashlar/nbd/v1.sock"))
            self.assertEqual(s.recv(8), b"NBDMAGIC")
        self.ashlar("volume", "create", "v2", "--size", "8MiB")
        self.ashlar("volume", "map", "v2", "host1")
        vhost = self.service("ashlar-vhost@.service", "vhost", {"ASHLAR_MDM": self.mdm, "ASHLAR_SDC_GUID": guid}, "v2")
        vhost.told("READY=1")
        with socket.socket(socket.AF_UNIX) as s:
            s.connect(os.path.join(vhost.where, "run/ashlar/vhost/v2.sock"))
            s.sendall(b"\1\0\0\0\1\0\0\0\0\0\0\0")  # GET_FEATURES
            self.assertEqual(len(s.recv(64)), 20)
        if may_use_resources():
            for service in (vhost, nbd, *servers, mdm):
                self.has_its_memory(service)
        for service in (vhost, nbd, *servers, mdm):
            self.assertEqual(service.end(), 0, service.log())

    def has_its_memory(self, service):
        """Its memory is locked, others are killed first, and the privilege that this took is given up."""
        status = service.proc_file("status")
        self.assertNotIn("memory_not_secured", service.log())
        self.assertRegex(status, r"VmLck:\s+[1-9]")
        self.assertRegex(status, r"CapPrm:\s+0+\n")
        self.assertLessEqual(int(service.proc_file("oom_score_adj")), -900)

    def create_when_placed(self):
        """A pool places its groups in a moment after it got its devices; until then volumes are refused."""
        end = time.monotonic() + 60
        while True:
            p = run(self.root.path("usr/bin/ashlar"), "volume", "create", "--pool", "pool1", "--name", "v1", "--size",
                    "16MiB", env={"ASHLAR_MDM": self.mdm})
            if p.returncode == 0:
                return
            self.assertLess(time.monotonic(), end, p.stderr)


if __name__ == "__main__":
    unittest.main()
