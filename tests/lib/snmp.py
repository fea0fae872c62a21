# SPDX-License-Identifier: MIT
"""ashlar-snmp behind a real snmpd, with snmptrapd for its traps."""
import re
import subprocess

from lib.env import ROOT
from lib.gateway import spawn
from lib.ports import free_ports
from lib.wait import wait_until

MIB = f"{ROOT}/gateway/snmp/ASHLAR-MIB.txt"
USER = "-v3 -l authPriv -u monitor -a SHA-256 -A auth-secret -x AES -X priv-secret".split()


class Snmp:
    def __init__(self, cluster, home, health="ok"):
        self.cluster, self.home = cluster, home
        self.port, trap_port = free_ports(2)
        cluster.env |= {"SNMP_PERSISTENT_DIR": f"{home}/persistent", "SNMPCONFPATH": str(home), "MIBS": ""}
        user = "createUser monitor SHA-256 auth-secret AES priv-secret\n"
        (home / "trapd").write_text(f"{user}authUser log monitor priv\n")
        (home / "master").write_text(f"{user}rouser monitor priv\nmaster agentx\nagentXSocket {home}/agentx\n"
                                     f"trapsess -Ci {' '.join(USER)} udp:127.0.0.1:{trap_port}\n")
        spawn(cluster, ["/usr/sbin/snmptrapd", "-f", "-C", "-c", f"{home}/trapd", "-n", "-m", MIB, "-OQs", "-Lf",
                        f"{home}/traps", f"udp:127.0.0.1:{trap_port}"])
        wait_until("snmptrapd", 30, lambda: (home / "traps").exists() and "NET-SNMP" in self.traps())
        token = home / "state" / "join-token"
        token.parent.mkdir()
        if cluster.data().get("secure"):
            token.touch(mode=0o600)
            token.write_text(cluster.ashlar("token", "create", "--kind", "gateway", "--name", "snmp")["token"])
        self.master = self.start_master()
        wait_until("snmpd", 30, (home / "agentx").exists)
        self.agent = spawn(cluster, [f"{cluster.bin}/ashlar-snmp", "--agentx", f"{home}/agentx", "--interval", "1s",
                                     "--state-dir", str(token.parent)])
        self.wait("ashlarHealth.0", health)

    def start_master(self):
        return spawn(self.cluster, ["/usr/sbin/snmpd", "-f", "-Le", "-C", "-c", f"{self.home}/master", "-I", "-smux",
                                    f"udp:127.0.0.1:{self.port}"])

    def run(self, program, *arguments):
        return subprocess.run([program, *USER, "-m", MIB, "-OQsU", f"udp:127.0.0.1:{self.port}", *arguments],
                              env=self.cluster.env, capture_output=True, text=True, timeout=60).stdout

    def walk(self, program="snmpwalk"):
        text = self.run(program, "ASHLAR-MIB::ashlarMIB")
        assert "Wrong Type" not in text, text
        return {name: value.strip('"') for name, value in re.findall(r"^(\S+) = (.*)$", text, re.M)}

    def wait(self, name, value):
        wait_until(f"{name} = {value}", 60, lambda: self.walk().get(name) == value)

    def traps(self):
        return (self.home / "traps").read_text()

    def wait_trap(self, pattern):
        wait_until(f"a trap with {pattern}", 60, lambda: re.search(pattern, self.traps()))
